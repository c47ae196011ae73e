//! Whether a write can commit. The leader observes this, and reports it to its followers with each append.

use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;
use tokio::time::Instant;

use crate::shared::{Route, Shared};

/// A leader that makes no progress for this long is not ready. A commit on a very slow disk takes about 2 s.
const STALL_MAX: Duration = Duration::from_secs(5);

/// What this node has observed as the leader of one term.
#[derive(Default)]
pub(crate) struct Progress {
    term: u64,
    committed: Option<u64>,
    /// When the lease was last valid. openraft accepts writes only then.
    leased: Option<Instant>,
    /// When an entry last committed, or none was waiting.
    advanced: Option<Instant>,
}

impl Progress {
    /// Takes a sample and publishes the result, if this node leads.
    pub(crate) fn sample(&mut self, shared: &Shared) {
        if shared.route() != Route::Here {
            return;
        }
        let (term, last, committed) = {
            let metrics = shared.raft.metrics();
            let metrics = metrics.borrow_watched();
            (metrics.current_term, metrics.last_log_index, metrics.local_committed.map(|id| id.index))
        };
        if term != self.term {
            *self = Self { term, committed, ..Self::default() };
        }
        if std::mem::replace(&mut self.committed, committed) != committed || committed == last {
            self.advanced = Some(Instant::now());
        }
        if self.advanced.is_some() && shared.quorum_silence() < shared.config.lease() {
            self.leased = Some(Instant::now());
        }
        let obstacle = shared.hindrance().map(|error| error.to_string()).or_else(|| self.stall().map(str::to_owned));
        *shared.peers.leader_obstacle.lock() = obstacle;
    }

    fn stall(&self) -> Option<&'static str> {
        let is_recent = |time: Option<Instant>| time.is_some_and(|time| time.elapsed() < STALL_MAX);
        if !is_recent(self.advanced) {
            Some("the leader is waiting for a majority to store its entries")
        } else if !is_recent(self.leased) {
            Some("the nodes respond too slowly to accept writes; raise limits.round_trip on every node")
        } else {
            None
        }
    }
}

impl Shared {
    /// Why a write sent to this node can't commit now.
    pub(crate) fn write_obstacle(&self) -> Option<String> {
        if self.has_quorum() {
            self.peers.leader_obstacle.lock().clone()
        } else {
            Some("no leader with a quorum is known".to_owned())
        }
    }
}
