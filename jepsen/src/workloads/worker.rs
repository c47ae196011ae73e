//! One client of a workload: it does one operation after the other, at its pace, and writes down how each ended.
//!
//! An operation whose outcome nobody knows ends as `info`; the worker goes on under a new process number, as it may still take effect.

use std::sync::Arc;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde_json::Value;
use tokio::time::{Instant, Interval, MissedTickBehavior, interval_at};
use zyflow_api::v1::ErrorCode;
use zyflow_client::read::{Consistency, Read};
use zyflow_client::{Client, ClientError, Code, Session};
use zyflow_machine::command::Body;
use zyflow_machine::id::Revision;
use zyflow_machine::outcome::{Outcome, Reject};

use super::Workload;
use super::scene::{NodeClients, Scene};
use crate::history::{End, Kind, Process, Recorder};

/// How long a worker waits for one answer. Shorter than most faults, so that operations do end in doubt.
const ANSWER_WITHIN: Duration = Duration::from_secs(2);

/// The same for final reads: nothing disturbs them any more, but a node may still have much to apply.
const LAST_WITHIN: Duration = Duration::from_secs(20);

/// What an operation was answered.
#[derive(Debug)]
pub(super) struct Done {
    /// As it is written down.
    pub(super) value: Value,
    /// The revision of the write, or the one that the read is of.
    pub(super) revision: Option<Revision>,
}

/// Why an operation wasn't done, or may not have been.
#[derive(Debug)]
pub(super) enum Failure {
    /// What it was based on has changed.
    Stale,
    /// Somebody else has the task.
    Held,
    /// Whoever asked may not.
    Forbidden,
    /// It certainly had no effect, for this reason.
    Nothing(String),
    /// It may have had one, or may yet have it.
    Unknown(String),
}

/// How an operation ended.
pub(super) type Answer = Result<Done, Failure>;

impl Failure {
    /// Of something that changes nothing.
    pub(super) fn of_read(error: &ClientError) -> Self {
        if error.code() == Code::Denied { Self::Forbidden } else { Self::Nothing(error.to_string()) }
    }

    /// Of something that may have been done.
    fn of_write(error: &ClientError) -> Self {
        let is_in_doubt = match error {
            ClientError::Deadline { may_apply, .. } => *may_apply,
            // These codes are of a try that reached a log, or may have.
            ClientError::Service { error, .. } => {
                [ErrorCode::NoQuorum, ErrorCode::Deadline, ErrorCode::Stopping, ErrorCode::NodeFailed]
                    .contains(&error.code)
            }
            ClientError::Unreachable { .. }
            | ClientError::FateUnknown { .. }
            | ClientError::RefusedInDoubt { .. }
            | ClientError::Protocol { .. } => true,
            ClientError::Profile(_)
            | ClientError::Certificate(_)
            | ClientError::Address { .. }
            | ClientError::NoSuchNode { .. } => false,
        };
        if is_in_doubt { Self::Unknown(error.to_string()) } else { Self::of_read(error) }
    }

    fn of_reject(reject: &Reject) -> Self {
        if matches!(reject, Reject::Claimed { .. }) { Self::Held } else { Self::Nothing(reject.to_string()) }
    }

    /// What it is called in a history.
    fn told(self) -> (Kind, String) {
        match self {
            Self::Stale => (Kind::Fail, "stale".to_owned()),
            Self::Held => (Kind::Fail, "held".to_owned()),
            Self::Forbidden => (Kind::Fail, "forbidden".to_owned()),
            Self::Nothing(reason) => (Kind::Fail, reason),
            Self::Unknown(reason) => (Kind::Info, reason),
        }
    }
}

/// What a proposal did.
pub(super) struct Accepted {
    /// The entry that holds it.
    pub(super) revision: Revision,
}

/// See the module.
pub(super) struct Worker {
    scene: Arc<Scene>,
    recorder: Recorder,
    process: u64,
    node: u64,
    client: Client,
    session: Session,
    within: Duration,
    pace: Interval,
    doing: &'static str,
    /// For its choices, the same for each run with one seed.
    pub(super) random: StdRng,
}

impl Worker {
    /// The `slot`-th of `count` workers of a workload. Their nodes go round, and every other one asks nobody but its node, unless all fail over.
    pub(super) fn new(scene: &Arc<Scene>, workload: Workload, slot: usize, count: usize) -> Self {
        let node = &scene.nodes[slot % scene.nodes.len()];
        let asks_others = scene.failover || (slot / scene.nodes.len() + slot).is_multiple_of(2);
        let client = if asks_others { &node.all } else { &node.only };
        Self::made(scene, workload, (node, client.clone()), slot, scene.period(workload, count))
    }

    /// One that asks a single node, for final reads.
    pub(super) fn last(scene: &Arc<Scene>, workload: Workload, node: &NodeClients) -> Self {
        let made = Self::made(scene, workload, (node, node.only.clone()), 0, Duration::from_millis(1));
        Self { within: LAST_WITHIN, ..made }
    }

    /// One that acts as somebody else.
    pub(super) fn of(scene: &Arc<Scene>, workload: Workload, client: Client, slot: usize, count: usize) -> Self {
        let node = &scene.nodes[slot % scene.nodes.len()];
        Self::made(scene, workload, (node, client), slot, scene.period(workload, count))
    }

    fn made(
        scene: &Arc<Scene>,
        workload: Workload,
        (node, client): (&NodeClients, Client),
        slot: usize,
        period: Duration,
    ) -> Self {
        let process = scene.new_process();
        let mut random = StdRng::seed_from_u64(scene.seed.wrapping_mul(1_000_003).wrapping_add(process));
        let first = Instant::now() + period.mul_f64(random.random_range(0.0..1.0));
        let mut pace = interval_at(first, period);
        pace.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Self {
            scene: Arc::clone(scene),
            recorder: scene.recorder.of(workload.name()),
            process,
            node: node.id,
            session: Session::new(client.clone(), format!("jepsen-{}-{slot}", workload.name()), slot),
            client,
            within: ANSWER_WITHIN,
            pace,
            doing: "",
            random,
        }
    }

    /// Waits until it is time for the next operation; false = it is over.
    pub(super) async fn turn(&mut self) -> bool {
        let is_on = tokio::select! {
            biased;
            () = self.scene.stopped.cancelled() => false,
            _ = self.pace.tick() => true,
        };
        // Others who share this client have followed hints to the leader meanwhile.
        if let Some(endpoint) = self.client.endpoint_of(self.node).filter(|_| !self.scene.failover) {
            let _ = self.client.prefer(endpoint);
        }
        is_on
    }

    /// An operation begins.
    pub(super) fn invoke(&mut self, function: &'static str, value: Value) {
        self.doing = function;
        self.recorder.invoke(Process::Client(self.process), Some(self.node), function, value);
    }

    /// The operation that was invoked last has ended; `asked` is written down where there is no answer.
    pub(super) fn end(&mut self, asked: Value, answer: Answer) {
        let end = match answer {
            Ok(done) => End { kind: Kind::Ok, value: done.value, revision: done.revision.map(|at| at.0), error: None },
            Err(failure) => {
                let (kind, reason) = failure.told();
                End { kind, value: asked, revision: None, error: Some(reason) }
            }
        };
        let is_lost = end.kind == Kind::Info;
        self.recorder.end(Process::Client(self.process), Some(self.node), self.doing, end);
        if is_lost {
            self.process = self.scene.new_process();
        }
    }

    /// Something was seen without being asked for.
    pub(super) fn note(&self, function: &'static str, value: Value, revision: Option<Revision>) {
        let end = End { kind: Kind::Ok, value, revision: revision.map(|at| at.0), error: None };
        self.recorder.end(Process::Client(self.process), Some(self.node), function, end);
    }

    /// The client that it asks with.
    pub(super) fn client(&self) -> &Client {
        &self.client
    }

    /// A read of everything that was acknowledged before.
    pub(super) fn newest(&self) -> Read {
        Read { consistency: Consistency::Linearizable, at: None, within: self.within }
    }

    /// A read of the state as it was at that revision.
    pub(super) fn as_of(&self, revision: Revision) -> Read {
        Read { consistency: Consistency::AtLeast(revision), at: Some(revision), within: self.within }
    }

    /// Asks for a change, until it is decided or time is up.
    pub(super) async fn propose(&self, body: Body) -> Result<Accepted, Failure> {
        match self.session.propose(body, self.within).await {
            Ok(Outcome::Accepted { revision, .. }) => Ok(Accepted { revision }),
            Ok(Outcome::Stale { .. }) => Err(Failure::Stale),
            Ok(Outcome::Rejected(reject)) => Err(Failure::of_reject(&reject)),
            Ok(Outcome::Duplicate(_)) => Err(Failure::Unknown("a session never answers with a duplicate".to_owned())),
            Err(error) => Err(Failure::of_write(&error)),
        }
    }
}
