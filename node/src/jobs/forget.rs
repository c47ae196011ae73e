//! Forgetting a text, from the question who has it to the last node that had it.
//!
//! ```text
//!   zyflow forget ─▶ one node:   1. which live records have it? each is changed, as if somebody had edited it; until none has
//!                                2. an entry: no older version has it from here on
//!   then each node:              its SQLite, its log and snapshots, and what its checkouts remember; then the text itself is deleted
//! ```
//! A node that is away does its part when it is back: from the log, or with a snapshot that hasn't the text.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use tracing::{info, warn};
use zyflow_api::ApiError;
use zyflow_api::v1::ErrorCode;
use zyflow_machine::Level;
use zyflow_machine::command::{Author, Body, Command, Forget};
use zyflow_machine::forget::Texts;
use zyflow_machine::id::{RecordId, Revision};
use zyflow_machine::limits::FORGOTTEN_RECORDS_MAX;
use zyflow_machine::outcome::Outcome;
use zyflow_raft::{Consensus, Consistency, NodeId, Standing};
use zyflow_stdx::error_chain;
use zyflow_stdx::time::wall_clock_ms;
use zyflow_storage::tables::{Tables, TextsFound};

use crate::api_error::{read_error, tables_error};
use crate::auth::{Asker, Rights};
use crate::checkouts::{Checkouts, still_remembering};

/// How often a node looks how far it is.
const LOOK: Duration = Duration::from_millis(500);

/// How often it is looked anew who has the text, where somebody writes it again meanwhile.
const ROUNDS_MAX: usize = 10;

/// Since when there is this.
const SINCE: Level = Level(4);

/// Looks after what this node has to forget, until it stops.
pub async fn keep(
    consensus: Consensus,
    tables: Tables,
    checkouts: Arc<Checkouts>,
    files: Handle,
    mut stopped: watch::Receiver<bool>,
) {
    let mut applied = tables.applied();
    let mut told = BTreeMap::new();
    let mut done = Revision::default();
    loop {
        tokio::select! {
            _ = stopped.wait_for(|stop| *stop) => return,
            () = sleep(LOOK) => {}
        }
        let by = tables.forgotten();
        if by <= done {
            // Nothing to look at until something is applied.
            tokio::select! {
                _ = stopped.wait_for(|stop| *stop) => return,
                _ = applied.changed() => continue,
            }
        }
        let (texts, is_written) = tables.forgetting();
        if !is_written {
            continue;
        }
        match consensus.renew_since(by).await {
            Ok(true) => {}
            Ok(false) => continue,
            Err(reason) => {
                warn!(reason, "redacted text is still in older snapshots");
                continue;
            }
        }
        if texts.is_empty() {
            // It was done before the last start, or came with a snapshot.
            done = by;
            continue;
        }
        let left = still_remembering(&checkouts, by).await;
        let waits_for = left.iter().map(|(root, reason)| format!("checkout {}: {reason}", root.display()));
        consensus.say_what_is_waited_for(waits_for.collect::<Vec<_>>().join("; "));
        if !left.is_empty() {
            if told != left {
                warn!(checkouts = ?left, "checkouts still contain redacted text");
                told = left;
            }
            continue;
        }
        let writer = tables.clone();
        match files.spawn_blocking(move || writer.let_go_of_forgotten(by)).await {
            Ok(Ok(())) => {
                info!(revision = by.0, "the text redacted by this revision is gone from this node");
                done = by;
            }
            Ok(Err(error)) => warn!(error = %error_chain(&error), "cannot delete redacted text"),
            Err(error) => warn!(%error, "cannot delete redacted text"),
        }
    }
}

/// What came of it.
#[derive(Debug, Default)]
pub(crate) struct Forgot {
    /// Live records that had the texts.
    pub(crate) live: u64,
    /// Older versions that had them.
    pub(crate) past: u64,
    /// The first revision that had them.
    pub(crate) first: Option<Revision>,
    /// From here on nobody reads them; `None` = nothing was forgotten.
    pub(crate) at: Option<Revision>,
}

/// Takes texts out of the state and its history, for somebody who may; `only_look` changes nothing.
pub(crate) async fn forget(
    rights: &Rights,
    asker: &Asker,
    files: &Handle,
    texts: Texts,
    only_look: bool,
    deadline: Instant,
) -> Result<Forgot, ApiError> {
    let (consensus, tables) = (rights.consensus(), rights.tables());
    if tables.level() < SINCE {
        let message =
            "`forget` needs a higher cluster level: see `zyflow cluster upgrade`, and add `--now` to skip the wait";
        return Err(ApiError::new(ErrorCode::Upgrade, message));
    }
    let mut forgot = Forgot::default();
    let propose = async |records: Vec<RecordId>, before: Revision| {
        let author = Author { name: String::new(), clock_ms: wall_clock_ms() };
        let body = Body::Forget(Forget { texts: texts.clone(), records, before });
        match rights.propose(asker, &Command { request: None, author, body, extension: None }, deadline).await? {
            Outcome::Accepted { revision, .. } => Ok(revision),
            Outcome::Rejected(reject) => Err(ApiError::new(ErrorCode::Invalid, reject.message())),
            other @ (Outcome::Stale { .. } | Outcome::Duplicate(_)) => {
                Err(ApiError::new(ErrorCode::NodeFailed, format!("unexpected answer: {other:?}")))
            }
        }
    };
    // What was acknowledged elsewhere counts too.
    consensus.read_barrier(Consistency::Linearizable, deadline).await.map_err(|error| read_error(&error))?;
    for round in 0..ROUNDS_MAX {
        let found = look(tables, files, texts.clone()).await?;
        if round == 0 {
            forgot.live = u64::try_from(found.live.len()).unwrap_or(u64::MAX);
            (forgot.past, forgot.first) = (found.past, found.first);
            refuse_named(&found)?;
        }
        if only_look || (found.live.is_empty() && found.past == 0) {
            return Ok(forgot);
        }
        let mut reached = found.at;
        for records in found.live.chunks(FORGOTTEN_RECORDS_MAX) {
            reached = propose(records.to_vec(), Revision::default()).await?;
        }
        if found.live.is_empty() {
            reached = propose(Vec::new(), found.at).await?;
            forgot.at = Some(reached);
        }
        let barrier = consensus.read_barrier(Consistency::AtLeast(reached), deadline).await;
        barrier.map_err(|error| read_error(&error))?;
    }
    let message = "the text keeps being written again: find its author with `zyflow log`, then repeat the command";
    Err(ApiError::new(ErrorCode::Precondition, message))
}

async fn look(tables: &Tables, files: &Handle, texts: Texts) -> Result<TextsFound, ApiError> {
    let tables = tables.clone();
    let looked = files.spawn_blocking(move || tables.find_texts(&texts)).await;
    let looked = looked.map_err(|error| ApiError::new(ErrorCode::NodeFailed, error.to_string()))?;
    looked.map_err(|error| tables_error(&error))
}

/// A name can't be taken out of what is called so: others find it by that.
fn refuse_named(found: &TextsFound) -> Result<(), ApiError> {
    let Some((kind, name)) = found.named.first() else { return Ok(()) };
    let what = kind.noun();
    let message = format!(
        "a {what} has the text in its name, `{name}`, so nothing was changed: rename or remove it first, then repeat the command"
    );
    Err(ApiError::new(ErrorCode::Precondition, message))
}

/// Whether a node still has something that was forgotten.
pub(crate) enum Has {
    Nothing,
    Something(String),
    /// It doesn't answer.
    Unknown(String),
}

/// Which nodes still have something that was forgotten by a revision, and why.
pub(crate) async fn left(consensus: &Consensus, own: NodeId, by: Revision) -> BTreeMap<NodeId, Has> {
    let said = |how: Result<Standing, String>| match how {
        Err(silent) => Has::Unknown(format!("{silent}; it deletes the text when it is back")),
        Ok(how) if how.applied < by => Has::Something("it hasn't applied that revision yet".to_owned()),
        Ok(how) if how.is_forgetting && how.waits_for.is_empty() => {
            Has::Something("it is still deleting the text".to_owned())
        }
        Ok(how) if how.is_forgetting => Has::Something(how.waits_for),
        Ok(_) => Has::Nothing,
    };
    let asking = consensus
        .others()
        .into_iter()
        .map(|(node, address)| async move { (node, said(consensus.standing_of(node, &address).await)) });
    join_all(asking).await.into_iter().chain([(own, said(Ok(consensus.standing())))]).collect()
}
