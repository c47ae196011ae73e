//! Each project's events, encoded once for all agents that follow it.
//!
//! ```text
//!   apply ─▶ bus of the tables ─▶ here: rows by project, one message a revision ─▶ feed of a project ─┬─▶ ann's laptop
//!                                                                                                     └─▶ bob's
//! ```
//! Nothing waits for a follower. One that falls behind the feed is told that something is missing, and reads what has changed from the state
//! (`services/sync`); the same where a revision is too large for one message, or where a snapshot was installed or the cluster's level has risen, which are on no bus.
//!
//! It runs on a thread of its own: encoding keeps nothing else from its work.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use prost::Message;
use tokio::sync::broadcast::error::TryRecvError;
use tokio::sync::{broadcast, watch};
use tokio::time::Instant;
use zyflow_api::v1::FollowResponse;
use zyflow_api::v1::follow_response::{Block, Change as Followed, Item, Records};
use zyflow_machine::Level;
use zyflow_machine::event::Fact;
use zyflow_machine::id::{RecordId, Revision};
use zyflow_machine::record::{Attached, Record, RowKind};
use zyflow_machine::view::{Stored, View};
use zyflow_raft::{Consensus, Role};
use zyflow_storage::tables::{Outline, Recorded, Row, Tables};

use crate::telemetry::metrics::Metrics;

/// Messages that wait for the slowest follower of a project.
const WAITING_MAX: usize = 256;

/// The largest message: what waits for slow followers takes 16 MiB a project at most.
pub(crate) const PIECE_BYTES_MAX: usize = 64 * 1024;

/// Changes of which it is remembered in which project they are: some dozen bytes each.
const KNOWN_MAX: usize = 100_000;

/// While nobody follows, this thread wakes at most so often, and not for each entry. The bus holds many times as much.
const UNFOLLOWED_REST: Duration = Duration::from_millis(20);

/// How often it is looked whether this node still hears of a majority.
const LISTEN_INTERVAL: Duration = Duration::from_secs(1);

/// A node that has known of no quorum for so long sends its followers to others: a few elections.
const WITHOUT_QUORUM_MAX: Duration = Duration::from_secs(5);

/// What a feed says.
#[derive(Clone, Debug)]
pub(crate) enum Piece {
    /// A revision in which something changed.
    Records {
        /// Which.
        revision: Revision,
        /// A whole [`FollowResponse`].
        message: Bytes,
    },
    /// Something isn't on the feed: the state has it.
    Missing,
}

/// See the module. Clones are the same.
#[derive(Clone)]
pub(crate) struct Feeds(Arc<Inner>);

struct Inner {
    tables: Tables,
    consensus: Consensus,
    /// By project; one without followers goes.
    open: Mutex<BTreeMap<RecordId, broadcast::Sender<Piece>>>,
    /// Everything up to here is on the feeds.
    said: watch::Sender<Revision>,
    /// Why this node is no good for followers, if so.
    unfit: watch::Sender<Option<String>>,
}

impl Feeds {
    /// Feeds of what these tables hold. They say nothing until [`Feeds::run`].
    pub(crate) fn new(consensus: Consensus, tables: Tables) -> Self {
        let said = watch::Sender::new(*tables.applied().borrow());
        let (open, unfit) = (Mutex::default(), watch::Sender::new(None));
        Self(Arc::new(Inner { tables, consensus, open, said, unfit }))
    }

    /// What happens in a project from now on. A view of the state that is taken after this call has everything that isn't on the feed.
    pub(crate) fn of(&self, project: RecordId) -> broadcast::Receiver<Piece> {
        let mut open = self.open();
        open.retain(|_, feed| feed.receiver_count() > 0);
        open.entry(project).or_insert_with(|| broadcast::Sender::new(WAITING_MAX)).subscribe()
    }

    /// Up to which revision everything is on the feeds.
    pub(crate) fn said(&self) -> watch::Receiver<Revision> {
        self.0.said.subscribe()
    }

    /// Why this node is no good for followers.
    pub(crate) fn unfit(&self) -> watch::Receiver<Option<String>> {
        self.0.unfit.subscribe()
    }

    fn open(&self) -> MutexGuard<'_, BTreeMap<RecordId, broadcast::Sender<Piece>>> {
        // A map whose every step leaves it whole.
        self.0.open.lock()
    }

    /// Fills the feeds until the node stops.
    pub(crate) async fn run(self, mut stopped: watch::Receiver<bool>) {
        // In this order: what is applied in between is heard twice and not never.
        let bus = self.0.tables.subscribe();
        let mut applied = self.0.tables.applied();
        let said = *applied.borrow_and_update();
        self.0.said.send_replace(said);
        let mut heard =
            Heard { feeds: self.clone(), bus, next: None, said, level: Level::FIRST, projects: BTreeMap::new() };
        let mut quorum_seen = Instant::now();
        let mut listen = tokio::time::interval(LISTEN_INTERVAL);
        loop {
            tokio::select! {
                changed = applied.changed() => {
                    if changed.is_err() {
                        return;
                    }
                    let now = *applied.borrow_and_update();
                    heard.up_to(now);
                    if self.open().is_empty() {
                        tokio::time::sleep(UNFOLLOWED_REST).await;
                    }
                }
                _ = listen.tick() => self.look_at_quorum(&mut quorum_seen),
                // An error means that the sender is gone, which is a stop too.
                _ = stopped.wait_for(|stop| *stop) => return,
            }
        }
    }

    fn look_at_quorum(&self, seen: &mut Instant) {
        let status = self.0.consensus.status();
        if status.has_quorum {
            *seen = Instant::now();
        }
        let reason = match status.fatal {
            Some(reason) => Some(format!("this node has stopped serving ({reason}): follow another one")),
            None if seen.elapsed() > WITHOUT_QUORUM_MAX => {
                Some("this node has no quorum, so it may miss edits: follow another one".to_owned())
            }
            None => None,
        };
        self.0.unfit.send_if_modified(|known| {
            let is_news = *known != reason;
            *known = reason;
            is_news
        });
    }
}

/// Where the feeds stand.
struct Heard {
    feeds: Feeds,
    bus: broadcast::Receiver<Arc<Recorded>>,
    /// Taken from the bus too early.
    next: Option<Arc<Recorded>>,
    said: Revision,
    /// The cluster's level, as far as followers were sent to look at it.
    level: Level,
    /// Of changes the projects that they are in, as far as it was asked for.
    projects: BTreeMap<RecordId, RecordId>,
}

impl Heard {
    /// Puts everything on the feeds that was applied up to `applied`. It is on the bus before it counts as applied.
    fn up_to(&mut self, applied: Revision) {
        while self.said < applied {
            match self.next.take().map_or_else(|| self.bus.try_recv(), Ok) {
                Ok(change) if change.revision() <= self.said => {}
                // After a snapshot: not before it counts as applied, so that whoever begins now has it in the state.
                Ok(change) if change.revision() > applied => {
                    self.next = Some(change);
                    self.missing();
                    self.said = applied;
                }
                Ok(change) => {
                    self.count_conflicts(&change);
                    if change.revision().0 != self.said.0 + 1 {
                        self.missing();
                    }
                    self.hear(&change);
                    self.said = change.revision();
                }
                // Seen by the revisions that are left out.
                Err(TryRecvError::Lagged(_)) => {}
                Err(TryRecvError::Empty | TryRecvError::Closed) => {
                    self.missing();
                    self.said = applied;
                }
            }
        }
        let level = self.feeds.0.tables.level();
        if std::mem::replace(&mut self.level, level) != level {
            self.missing();
        }
        self.feeds.0.said.send_replace(self.said);
    }

    /// The leader counts for all, so that the sum over the nodes is the number of conflicts.
    fn count_conflicts(&self, change: &Recorded) {
        for (at, _) in change.outlines().iter().enumerate().filter(|(_, row)| row.kind == RowKind::Conflict) {
            let row = change.row(at);
            if let (Some(Fact::ConflictRecorded(_)), Some(Record::Conflict(conflict))) = (&row.fact, &row.stored.record)
                && self.feeds.0.consensus.status().role == Role::Leader
            {
                Metrics::count_conflict(conflict);
            }
        }
    }

    fn missing(&self) {
        for feed in self.feeds.open().values() {
            // Nobody listens: nobody misses it.
            let _ = feed.send(Piece::Missing);
        }
    }

    fn hear(&mut self, change: &Recorded) {
        let open: Vec<(RecordId, broadcast::Sender<Piece>)> =
            self.feeds.open().iter().map(|(project, feed)| (*project, feed.clone())).collect();
        if open.is_empty() {
            return;
        }
        let mut rows: BTreeMap<RecordId, Vec<usize>> = BTreeMap::new();
        for (at, row) in change.outlines().iter().enumerate() {
            if row.kind == RowKind::Attachment
                && row.parent == RecordId::ROOT
                && matches!(Attached::of(&change.row(at).stored), Some(Attached::Redactions(_)))
            {
                // Only a new `begin` reports a `forget`.
                return open.iter().for_each(|(_, feed)| drop(feed.send(Piece::Missing)));
            }
            if let Some(project) = self.project_of(row) {
                rows.entry(project).or_default().push(at);
            }
        }
        for (project, feed) in open {
            if let Some(rows) = rows.get(&project) {
                let _ = feed.send(piece(change.revision(), rows.iter().map(|at| change.row(*at))));
            }
        }
    }

    /// The project that a row is in, if a checkout looks at it at all.
    fn project_of(&mut self, row: &Outline) -> Option<RecordId> {
        match row.kind {
            RowKind::Project => Some(row.id),
            RowKind::Change => Some(row.parent),
            RowKind::Block => {
                let change = row.parent;
                if let Some(project) = self.projects.get(&change) {
                    return Some(*project);
                }
                // Where it can't be read the node stops, and everybody follows another one.
                let project = self.feeds.0.tables.view(None).ok()?.get(change).ok()??.parent;
                if self.projects.len() >= KNOWN_MAX {
                    self.projects.clear();
                }
                self.projects.insert(change, project);
                Some(project)
            }
            RowKind::Conflict
            | RowKind::Comment
            | RowKind::Point
            | RowKind::Retention
            | RowKind::Restore
            | RowKind::Attachment
            | RowKind::Principal => None,
        }
    }
}

fn piece(revision: Revision, rows: impl Iterator<Item = Arc<Row>>) -> Piece {
    let mut records = Records { revision: revision.0, ..Records::default() };
    let mut bytes = 0;
    for row in rows {
        // The project may be gone or have another workflow, and only a new `begin` can say so.
        if row.stored.kind == RowKind::Project {
            // Whoever looks at the state is told that it is gone.
            return Piece::Missing;
        }
        bytes += add(&mut records, row.id, &row.stored);
        if bytes > PIECE_BYTES_MAX {
            return Piece::Missing;
        }
    }
    Piece::Records { revision, message: message(Item::Records(records)) }
}

/// A whole message.
pub(crate) fn message(item: Item) -> Bytes {
    FollowResponse { item: Some(item) }.encode_to_vec().into()
}

/// Adds a record as it is now, if followers are told of its kind. About as many bytes does it take.
pub(crate) fn add(records: &mut Records, id: RecordId, stored: &Stored) -> usize {
    match (stored.kind, &stored.record) {
        (RowKind::Project, Some(Record::Project(project))) => {
            let record = zyflow_api::v1::ProjectRecord::from(project.clone());
            let bytes = record.encoded_len();
            records.project = Some(record);
            bytes
        }
        (RowKind::Change, record) => {
            let path = String::from_utf8_lossy(&stored.order).into_owned();
            let followed = Followed { id: id.to_u64(), path, deleted: record.is_none() };
            let bytes = followed.encoded_len();
            records.changes.push(followed);
            bytes
        }
        (RowKind::Block, record) => {
            let record = match record {
                Some(Record::Block(block)) => Some(block.clone().into()),
                _ => None,
            };
            let block = Block { id: id.to_u64(), change: stored.parent.to_u64(), record };
            let bytes = block.encoded_len();
            records.blocks.push(block);
            bytes
        }
        _ => 0,
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::timeout;
    use zyflow_machine::outcome::Outcome;

    use super::*;
    use crate::test_node::{LoneNode, PATIENCE};

    /// An agent that doesn't hear of it goes on with the commands of the first level, and these give a pasted task a new id.
    #[tokio::test]
    async fn followers_begin_again_when_the_level_rises() {
        let node = LoneNode::start().await;
        let feeds = Feeds::new(node.consensus.clone(), node.tables.clone());
        let (_stop, stopped) = watch::channel(false);
        let (running, runtime) = (feeds.clone(), tokio::runtime::Handle::current());
        tokio::task::spawn_blocking(move || runtime.block_on(running.run(stopped)));
        let until_said = async |revision: Revision| {
            timeout(PATIENCE, feeds.said().wait_for(|said| *said >= revision)).await.unwrap().unwrap();
        };
        let (made, project) = node.project("web").await;
        until_said(made).await;
        let mut feed = feeds.of(project);

        let raised = node.consensus.raise_level(Level::NEWEST, Instant::now() + PATIENCE).await.unwrap();
        let Outcome::Accepted { revision, .. } = raised else { panic!("not accepted: {raised:?}") };
        until_said(revision).await;
        assert!(matches!(feed.try_recv(), Ok(Piece::Missing)));

        until_said(node.project("shop").await.0).await;
        assert!(matches!(feed.try_recv(), Err(TryRecvError::Empty)), "once is enough");
    }
}
