//! Every metric of a node by name, in one place, and how each comes about. docs/monitoring.md says what to do with them.
//!
//! ```text
//!   state, when it is asked for (`readings`)     ─┐
//!   counted as it happens: calls, errors, saves  ─┼─▶ GET /metrics
//!   timed by raft and storage, by a [`Histogram`] ─┘
//! ```
//! What can be read from the state is read when somebody asks, so it can't drift from the state and costs nothing between.
//!
//! Names follow the conventions of Prometheus: `zyflow_` first, the unit last, `_total` for what only grows. The values of labels are texts of this
//! program, or numbers of members, and never anything that a caller sent: so no metric can grow without bound, or hold what somebody wrote.
//! Every counter is there from the start, at 0: Prometheus sees no increase in the first value of a series.

mod components;
mod readings;

use std::collections::BTreeMap;
use std::sync::{LazyLock, OnceLock};
use std::time::{Duration, Instant, SystemTime};

use metrics::{Counter, Histogram, counter, describe_counter, describe_histogram, histogram};
use metrics_exporter_prometheus::{PrometheusBuilder, PrometheusHandle};
use tokio::sync::watch;
use tonic::codegen::http::HeaderMap;
use tracing::{Event, Level as LogLevel, Subscriber};
use tracing_subscriber::layer::{Context, Layer};
use zyflow_api::ApiError;
use zyflow_api::v1::ErrorCode;
use zyflow_machine::command::Body;
use zyflow_machine::outcome::Outcome;
use zyflow_machine::record::{Conflict, ConflictClass};

pub use readings::Readings;

use crate::transport::calls::CALLS;
use components::{COMPONENTS, component};

const PROPOSALS: &str = "zyflow_proposals_total";
const ANSWERS: &str = "zyflow_cached_answers_total";
const CONFLICTS: &str = "zyflow_conflicts_total";
const ERRORS: &str = "zyflow_errors_total";
const WARNINGS: &str = "zyflow_warnings_total";
const REQUEST_ERRORS: &str = "zyflow_request_errors_total";
const SPANS: &str = "zyflow_spans_total";

const COUNTERS: [(&str, &str); 7] = [
    (SPANS, "Spans of traces, by whether they were sent to the collector or dropped"),
    (PROPOSALS, "Commands answered on this node, by result"),
    (ANSWERS, "Lookups and writes in the response caches, by level and result"),
    (CONFLICTS, "Conflicts recorded while this node was the leader, by class and state"),
    (ERRORS, "Errors that need an operator, by component"),
    (WARNINGS, "Failures that this node works around, by component"),
    (REQUEST_ERRORS, "Calls of the API that were answered with an error, by operation and gRPC code"),
];

const COMMANDS: &str = "zyflow_command_duration_seconds";
const REQUESTS: &str = "zyflow_request_duration_seconds";
const SYNC: &str = "zyflow_sync_duration_seconds";
const LOG_SYNC: &str = "zyflow_log_fsync_duration_seconds";
const TABLES_COMMIT: &str = "zyflow_tables_commit_duration_seconds";
const RAFT_COMMIT: &str = "zyflow_raft_commit_duration_seconds";

const HISTOGRAMS: [(&str, &str); 6] = [
    (COMMANDS, "From receiving a command on this node to its outcome, by kind of command"),
    (REQUESTS, "Time until the response to an API call starts, by operation"),
    (SYNC, "Edits of files: from a save to its proposal and to its commit, and from the leader to other checkouts"),
    (LOG_SYNC, "Each fsync of the log"),
    (TABLES_COMMIT, "Each transaction that writes applied changes to SQLite"),
    (RAFT_COMMIT, "While leading: from writing entries to applying them, once a majority has them on disk"),
];

/// Upper bounds of the histograms, in seconds: from the sync of a fast disk to an edit that waited for somebody to close a file.
const BUCKETS: [f64; 16] =
    [0.000_5, 0.001, 0.002_5, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0, 60.0];

/// How often what was timed is added up: until then each time takes 16 bytes.
const UPKEEP: Duration = Duration::from_secs(1);

/// Metrics that are the same but for one label, by its value. Those of every command and call are found here, since asking the recorder takes longer than
/// what is counted.
type ByLabel<M> = LazyLock<BTreeMap<&'static str, OnceLock<M>>>;

fn by_label<M>(labels: impl IntoIterator<Item = &'static str>) -> BTreeMap<&'static str, OnceLock<M>> {
    labels.into_iter().map(|label| (label, OnceLock::new())).collect()
}

static COMMAND_TIMES: ByLabel<Histogram> = LazyLock::new(|| by_label(KINDS));
static REQUEST_TIMES: ByLabel<Histogram> = LazyLock::new(|| by_label(CALLS.iter().map(|call| call.path)));
static RESULTS: ByLabel<Counter> = LazyLock::new(|| by_label(OUTCOMES));

/// What can come of a command.
const OUTCOMES: [&str; 5] = ["accepted", "stale", "rejected", "duplicate", "error"];

pub(crate) fn outcome_label(outcome: &Outcome) -> &'static str {
    match outcome {
        Outcome::Accepted { .. } => "accepted",
        Outcome::Stale { .. } => "stale",
        Outcome::Rejected(_) => "rejected",
        Outcome::Duplicate(_) => "duplicate",
    }
}

/// Where answers are kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Level {
    /// In this node's memory.
    Memory,
    /// In the Redis that nodes share.
    Shared,
}

/// What came of looking for an answer, or of keeping one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AnswerResult {
    /// It was there.
    Hit,
    /// It wasn't.
    Miss,
    /// Nobody was asked: there is no connection, or the breaker is open.
    Skipped,
    /// Asking failed, or took too long.
    Error,
    /// What was there isn't ours, or was altered.
    Damaged,
    /// It is kept from now on.
    Kept,
    /// It couldn't be kept.
    Unkept,
}

/// How far an edit of a file has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stage {
    /// A command for it was proposed. Counted from the save.
    Proposed,
    /// It was accepted. Counted from the save.
    Committed,
    /// It stands in a file of another checkout. Counted from when the leader had it.
    Written,
}

/// The process's recorder.
#[derive(Debug, Clone)]
pub struct Metrics {
    handle: PrometheusHandle,
}

/// The recorder couldn't be installed.
#[derive(Debug, thiserror::Error)]
#[error("the metrics recorder can't be installed: {0}")]
pub struct InstallError(#[from] metrics_exporter_prometheus::BuildError);

impl Metrics {
    /// Installs the process's recorder and describes every metric. What is counted or timed before is lost; unless it `measures`, everything is.
    ///
    /// # Errors
    /// Where another recorder is installed already.
    pub fn install(measures: bool) -> Result<Self, InstallError> {
        if !measures {
            return Ok(Self { handle: PrometheusBuilder::new().build_recorder().handle() });
        }
        let handle = PrometheusBuilder::new().set_buckets(&BUCKETS)?.install_recorder()?;
        for (name, text) in COUNTERS {
            describe_counter!(name, text);
        }
        for (name, text) in HISTOGRAMS {
            describe_histogram!(name, text);
        }
        register();
        Ok(Self { handle })
    }

    /// Adds up what was timed until the node stops.
    pub async fn keep(self, mut stopped: watch::Receiver<bool>) {
        let mut upkeep = tokio::time::interval(UPKEEP);
        loop {
            tokio::select! {
                _ = upkeep.tick() => self.handle.run_upkeep(),
                // An error means that the sender is gone, which is a stop too.
                _ = stopped.wait_for(|stop| *stop) => return,
            }
        }
    }

    /// Counts one answered command; `result` is one of a small fixed set.
    pub fn count_proposal(result: &'static str) {
        if let Some(counter) = RESULTS.get(result) {
            counter.get_or_init(|| counter!(PROPOSALS, "result" => result)).increment(1);
        }
    }

    /// Counts spans that were `sent` or `dropped`.
    pub(crate) fn count_spans(result: &'static str, spans: usize) {
        counter!(SPANS, "result" => result).increment(u64::try_from(spans).unwrap_or(u64::MAX));
    }

    /// Counts what came of a cache.
    pub(crate) fn count_answer(level: Level, result: AnswerResult) {
        answers(level, result).increment(1);
    }

    /// Counts a recorded conflict, unless it only records an overwritten edit.
    pub(crate) fn count_conflict(conflict: &Conflict) {
        conflicts(conflict.class, conflict.settled.is_some()).increment((!conflict.is_overwrite()).into());
    }

    /// Notes how long an edit of a file took.
    pub(crate) fn time_sync(stage: Stage, took: Duration) {
        sync_times(stage).record(took);
    }

    /// The same from a time of day on. Clocks of two machines differ: what seems to come from the future took no time.
    pub(crate) fn time_sync_since(stage: Stage, since: SystemTime) {
        Self::time_sync(stage, SystemTime::now().duration_since(since).unwrap_or_default());
    }

    /// Times a command until what comes back is dropped.
    pub(crate) fn time_command(body: &Body) -> Timed {
        let kind = kind(body);
        let time = COMMAND_TIMES.get(kind);
        Timed::new(time.map(|time| time.get_or_init(|| histogram!(COMMANDS, "command" => kind))))
    }

    /// Times a call of the API until what comes back is dropped.
    pub(crate) fn time_request(path: &'static str) -> Timed {
        let time = REQUEST_TIMES.get(path);
        Timed::new(time.map(|time| time.get_or_init(|| histogram!(REQUESTS, "operation" => operation(path)))))
    }

    /// Counts a call that was answered with an error, if these headers say so.
    pub(crate) fn count_if_refused(path: &'static str, headers: &HeaderMap) {
        let code = tonic::Status::from_header_map(headers).map_or(tonic::Code::Ok, |status| status.code());
        Self::count_request_error(path, code);
    }

    /// Counts a call that was answered so.
    pub(crate) fn count_request_error(path: &'static str, code: tonic::Code) {
        if code != tonic::Code::Ok {
            request_errors(path, code).increment(1);
        }
    }

    /// Is told how long each sync of the log takes.
    pub fn log_sync() -> Histogram {
        histogram!(LOG_SYNC)
    }

    /// Is told how long each transaction of the tables takes.
    pub fn tables_commit() -> Histogram {
        histogram!(TABLES_COMMIT)
    }

    /// Is told how long entries take on the leader.
    pub fn raft_commit() -> Histogram {
        histogram!(RAFT_COMMIT)
    }

    /// The page that Prometheus reads.
    #[must_use]
    pub fn render(&self, readings: &Readings) -> String {
        self.handle.render() + &readings.render()
    }
}

/// Makes the series of what happens seldom, so that its first time shows as an increase.
fn register() {
    use AnswerResult::{Damaged, Error, Hit, Kept, Miss, Skipped, Unkept};
    use ConflictClass::{Data, Dependency, Permission, Schema, Structure, Version};
    for result in OUTCOMES {
        counter!(PROPOSALS, "result" => result).increment(0);
    }
    for result in ["sent", "dropped"] {
        Metrics::count_spans(result, 0);
    }
    for result in [Hit, Miss] {
        answers(Level::Memory, result).increment(0);
    }
    for result in [Hit, Miss, Skipped, Error, Damaged, Kept, Unkept] {
        answers(Level::Shared, result).increment(0);
    }
    for class in [Data, Structure, Version, Dependency, Permission, Schema] {
        for is_settled in [false, true] {
            conflicts(class, is_settled).increment(0);
        }
    }
    for component in COMPONENTS {
        for name in [ERRORS, WARNINGS] {
            counter!(name, "component" => *component).increment(0);
        }
    }
    for error in (1..).map_while(|number| ErrorCode::try_from(number).ok()) {
        let code = tonic::Status::from(ApiError::new(error, "")).code();
        for call in &CALLS {
            request_errors(call.path, code).increment(0);
        }
    }
    for stage in [Stage::Proposed, Stage::Committed, Stage::Written] {
        drop(sync_times(stage));
    }
}

fn answers(level: Level, result: AnswerResult) -> Counter {
    let level = match level {
        Level::Memory => "memory",
        Level::Shared => "shared",
    };
    let result = match result {
        AnswerResult::Hit => "hit",
        AnswerResult::Miss => "miss",
        AnswerResult::Skipped => "skipped",
        AnswerResult::Error => "error",
        AnswerResult::Damaged => "damaged",
        AnswerResult::Kept => "kept",
        AnswerResult::Unkept => "unkept",
    };
    counter!(ANSWERS, "level" => level, "result" => result)
}

fn conflicts(class: ConflictClass, is_settled: bool) -> Counter {
    let state = if is_settled { "settled" } else { "open" };
    counter!(CONFLICTS, "class" => format!("{class:?}").to_lowercase(), "state" => state)
}

fn request_errors(path: &'static str, code: tonic::Code) -> Counter {
    counter!(REQUEST_ERRORS, "operation" => operation(path), "code" => format!("{code:?}"))
}

fn sync_times(stage: Stage) -> Histogram {
    let stage = match stage {
        Stage::Proposed => "proposed",
        Stage::Committed => "committed",
        Stage::Written => "written",
    };
    histogram!(SYNC, "stage" => stage)
}

/// Something that is under way, and timed until this is dropped.
pub(crate) struct Timed {
    time: Option<&'static Histogram>,
    since: Instant,
    count: usize,
}

impl Timed {
    fn new(time: Option<&'static Histogram>) -> Self {
        Self { time, since: Instant::now(), count: 1 }
    }

    /// It stands for so many that take the same time.
    pub(crate) fn times(mut self, count: usize) -> Self {
        self.count = count;
        self
    }
}

impl Drop for Timed {
    fn drop(&mut self) {
        if let Some(time) = self.time {
            time.record_many(self.since.elapsed(), self.count);
        }
    }
}

/// A call without the name of its package: `Query/Query`.
fn operation(path: &'static str) -> &'static str {
    path.rsplit_once('.').map_or(path, |(_package, name)| name)
}

/// What [`kind`] says.
const KINDS: [&str; 20] = [
    "session",
    "create-project",
    "create-change",
    "move-change",
    "delete-change",
    "edit",
    "set-task",
    "claim",
    "release",
    "comment",
    "create-point",
    "remove-point",
    "set-policy",
    "group",
    "rollback",
    "set-retention",
    "compact",
    "raise-level",
    "set-rights",
    "forget",
];

/// What a command is, however it is wrapped.
pub(crate) fn kind(body: &Body) -> &'static str {
    match body {
        Body::OpenSession | Body::CloseSession => "session",
        Body::CreateProject { .. } => "create-project",
        Body::CreateChange { .. } => "create-change",
        Body::MoveChange { .. } => "move-change",
        Body::DeleteChange { .. } => "delete-change",
        Body::Edit { .. } => "edit",
        Body::SetTask { .. } => "set-task",
        Body::Claim { .. } => "claim",
        Body::Release { .. } => "release",
        Body::Comment { .. } => "comment",
        Body::CreatePoint { .. } => "create-point",
        Body::RemovePoint { .. } => "remove-point",
        Body::SetPolicy { .. } => "set-policy",
        Body::Group { .. } => "group",
        Body::Rollback { .. } => "rollback",
        Body::SetRetention { .. } => "set-retention",
        Body::Compact { .. } => "compact",
        Body::RaiseLevel { .. } => "raise-level",
        Body::SetRights { .. } => "set-rights",
        Body::Forget(_) => "forget",
        Body::Expecting { body, .. } | Body::Checked { body, .. } => kind(body),
    }
}

/// Counts what is logged as an error or a warning, by where in the program that is. Each is logged once, where it is handled.
#[derive(Debug, Clone, Copy, Default)]
pub struct CountErrors;

impl<S: Subscriber> Layer<S> for CountErrors {
    fn on_event(&self, event: &Event<'_>, _context: Context<'_, S>) {
        let metadata = event.metadata();
        let name = match *metadata.level() {
            LogLevel::ERROR => ERRORS,
            LogLevel::WARN => WARNINGS,
            _ => return,
        };
        counter!(name, "component" => component(metadata.target())).increment(1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;
    use tracing_subscriber::layer::SubscriberExt;
    use zyflow_machine::command::{Author, Command, Expected};
    use zyflow_machine::id::{RecordId, Revision};

    #[test]
    fn a_command_is_named_after_what_it_does_however_it_is_wrapped() {
        let release = Body::Release { task: RecordId::from_u64(7), holder: None };
        let expected = vec![Expected { record: RecordId::from_u64(7), revision: Revision(1) }];
        let command = Command { request: None, author: Author::default(), body: release.clone(), extension: None };
        assert_eq!(kind(&command.body), "release");
        assert_eq!(kind(&Body::Expecting { expected, body: Box::new(release) }), "release");
        assert_eq!(KINDS.iter().collect::<BTreeSet<_>>().len(), KINDS.len());
    }

    #[test]
    fn moved_modules_keep_their_released_labels() {
        let modules = ["zyflow_node::grpc::keys", "zyflow_node::pki::data_keys::vault", "zyflow_node::jobs::audit"];
        assert_eq!(modules.map(component), ["node/services", "node/keys", "node/audit"]);
    }

    #[test]
    fn errors_are_counted_by_the_part_that_logs_them() {
        let recorder = PrometheusBuilder::new().build_recorder();
        let subscriber = tracing_subscriber::registry().with(CountErrors);
        metrics::with_local_recorder(&recorder, || {
            tracing::subscriber::with_default(subscriber, || {
                tracing::error!(target: "zyflow_raft::network::client", "no answer");
                tracing::error!(target: "zyflow_raft::network::gate", "a stranger");
                tracing::warn!(target: "openraft", "slow");
                tracing::warn!(target: "zyflow_raft::networking", "of a module that isn't listed");
                tracing::warn!(target: "h2::proto", "of a library that isn't listed");
                tracing::info!("nothing to count");
            });
        });
        let page = recorder.handle().render();
        assert!(page.contains(r#"zyflow_errors_total{component="raft/network"} 2"#), "{page}");
        assert!(page.contains(r#"zyflow_warnings_total{component="openraft"} 1"#), "{page}");
        assert!(page.contains(r#"zyflow_warnings_total{component="raft"} 1"#), "{page}");
        assert!(page.contains(r#"zyflow_warnings_total{component="other"} 1"#), "{page}");
        assert_eq!(page.lines().filter(|line| !line.is_empty() && !line.starts_with('#')).count(), 4, "{page}");
    }
}
