//! What the tasks of one node share, and the questions that all of them ask: who leads, is there a quorum, may we write.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;
use openraft::{Instant as _, Raft, ServerState};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::watch;
use tokio::time::Instant;
use zyflow_crypto::KeyRing;
use zyflow_storage::snapshot::SnapshotStore;
use zyflow_storage::tables::Tables;
use zyflow_storage::types::{NodeId, TypeConfig};

use crate::applier::Applier;
use crate::config::ConsensusConfig;
use crate::delay::Delays;
use crate::error::{Fate, ProposeError, Reach, ReadError};
use crate::forget::Renewing;
use crate::keys::KeyHolder;
use crate::log::LogWatch;
use crate::metrics::Counters;
use crate::network::peers::Peers;
use crate::proposer::pace::Pace;
use crate::proposer::room::Room;

/// A node offers itself as leader only with this part more than its reserve free, so that two nodes at the limit don't hand to and fro.
const ROOM_MARGIN: u64 = 8;

/// One per node, behind an `Arc`.
pub(crate) struct Shared {
    pub(crate) config: ConsensusConfig,
    pub(crate) raft: Raft<TypeConfig, Applier>,
    pub(crate) tables: Tables,
    pub(crate) snapshots: SnapshotStore,
    pub(crate) ring: Arc<KeyRing>,
    pub(crate) log: Arc<dyn LogWatch>,
    pub(crate) peers: Arc<Peers>,
    pub(crate) counters: Arc<Counters>,
    /// Who was removed, as of the newest applied entry.
    pub(crate) removed: watch::Sender<BTreeSet<NodeId>>,
    pub(crate) fatal: watch::Sender<Option<Arc<str>>>,
    /// Why this node serves nothing any more though its process stays: its state can't be believed, or it was removed.
    pub(crate) out_of_service: watch::Sender<Option<Arc<str>>>,
    /// How fast the proposer's queue empties.
    pub(crate) pace: Mutex<Pace>,
    /// The memory that waiting commands take.
    pub(crate) room: Room,
    /// How long work on this thread has waited.
    pub(crate) delays: Delays,
    /// The log up to here, and the snapshots under older keys, shall go as soon as they can; 0 = none of it.
    pub(crate) renewing: Arc<Renewing>,
    /// What this node waits for before it has forgotten everything.
    pub(crate) waits_for: Mutex<String>,
    /// Who answers questions for data keys.
    pub(crate) keys: OnceLock<Arc<dyn KeyHolder>>,
}

/// Where commands and reads go.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Route {
    /// This node leads.
    Here,
    /// Another one does.
    There {
        /// Which.
        node: NodeId,
        /// Where it is.
        address: String,
    },
    /// Nobody is known to.
    Nowhere,
}

impl Shared {
    /// Who leads, as far as this node knows.
    pub(crate) fn route(&self) -> Route {
        let metrics = self.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        match metrics.current_leader {
            Some(leader) if leader == self.config.node_id => match metrics.state {
                ServerState::Leader => Route::Here,
                ServerState::Learner | ServerState::Follower | ServerState::Candidate | ServerState::Shutdown => {
                    Route::Nowhere
                }
            },
            Some(node) => match metrics.membership_config.membership().get_node(&node) {
                Some(info) => Route::There { node, address: info.address.clone() },
                None => Route::Nowhere,
            },
            None => Route::Nowhere,
        }
    }

    /// All voters, also those of a membership that is being left.
    pub(crate) fn voters(&self) -> BTreeSet<NodeId> {
        let metrics = self.raft.server_metrics();
        metrics.borrow_watched().membership_config.membership().voter_ids().collect()
    }

    /// Whether a majority has answered the leader that this node knows within an election timeout, and that leader this node.
    pub(crate) fn has_quorum(&self) -> bool {
        let limit = self.quorum_timeout();
        let silence = match self.route() {
            Route::Nowhere => None,
            Route::There { node, .. } => {
                let told = self.peers.quorum_silence(node).unwrap_or_default();
                self.peers.silence(node).map(|silence| silence.max(told))
            }
            Route::Here => Some(self.quorum_silence()),
        };
        silence.is_some_and(|silence| silence <= limit)
    }

    /// How long a majority may be silent before the quorum counts as lost.
    pub(crate) fn quorum_timeout(&self) -> Duration {
        self.config.election_timeout_max + self.peers.distances.farthest(&self.voters()) * 2
    }

    /// How long no majority has answered this node, which leads. One that was elected a moment ago has the votes of one.
    pub(crate) fn quorum_silence(&self) -> Duration {
        let own = self.config.node_id;
        if self.voters().iter().eq([&own]) {
            return Duration::ZERO;
        }
        let metrics = self.raft.metrics();
        let acked = metrics.borrow_watched().last_quorum_acked;
        acked.map(|acked| acked.elapsed()).or_else(|| self.peers.quorum_silence(own)).unwrap_or_default()
    }

    /// Leaders only: the newest entry that each member is known to have.
    pub(crate) fn matched(&self) -> BTreeMap<NodeId, u64> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        metrics.replication.iter().flatten().map(|(node, id)| (*node, id.map_or(0, |id| id.index))).collect()
    }

    /// The pace of the proposer's queue, for a moment.
    pub(crate) fn pace(&self) -> MutexGuard<'_, Pace> {
        self.pace.lock()
    }

    /// Who answers.
    pub(crate) fn reach(&self) -> Reach {
        self.peers.reach(self.voters())
    }

    /// Why this node serves nothing any more: it has failed, or it is out of service.
    pub(crate) fn failure(&self) -> Option<String> {
        let reason = |of: &watch::Sender<Option<Arc<str>>>| of.borrow().as_ref().map(ToString::to_string);
        reason(&self.fatal).or_else(|| reason(&self.out_of_service))
    }

    /// Waits until this node is out of service, and gives the reason. Never ends where it isn't.
    pub(crate) async fn left_service(&self) -> String {
        let mut out_of_service = self.out_of_service.subscribe();
        match out_of_service.wait_for(Option::is_some).await.map(|reason| reason.as_ref().map(ToString::to_string)) {
            Ok(Some(reason)) => reason,
            // The sender is this struct's own.
            Ok(None) | Err(_) => std::future::pending().await,
        }
    }

    /// Why a proposal was not answered in time.
    pub(crate) fn verdict(&self, fate: Fate, proposed: Instant) -> ProposeError {
        if let Some(reason) = self.failure() {
            return ProposeError::Fatal(reason);
        }
        if !self.has_quorum() {
            return ProposeError::NoQuorum { reach: self.reach(), fate };
        }
        // What never left a queue that stands was one too many.
        let overloaded = if fate == Fate::Nothing { self.pace().verdict() } else { None };
        overloaded.unwrap_or_else(|| ProposeError::DeadlineExceeded { waited: proposed.elapsed(), fate })
    }

    /// Why a read was not served in time.
    pub(crate) fn read_verdict(&self) -> ReadError {
        if let Some(reason) = self.failure() {
            return ReadError::Fatal(reason);
        }
        if self.has_quorum() { ReadError::DeadlineExceeded } else { ReadError::NoQuorum(self.reach()) }
    }

    /// What keeps this leader from sealing an entry now.
    pub(crate) fn obstacle(&self) -> Option<ProposeError> {
        let (backlog, limit) = (self.tables.backlog_ops(), self.config.backlog_ops_max);
        let overloaded = || {
            use crate::network::wire::len_u64;
            (backlog > limit).then(|| ProposeError::Overloaded { backlog: len_u64(backlog), limit: len_u64(limit) })
        };
        self.hindrance().or_else(overloaded)
    }

    /// What keeps this leader from sealing an entry, and might not keep another one.
    pub(crate) fn hindrance(&self) -> Option<ProposeError> {
        let (free, needed) = (self.log.free_space(), self.config.disk_free_bytes_min);
        if free < needed {
            return Some(ProposeError::DiskFull { free, needed });
        }
        self.clock_ahead(self.config.node_id).map(|ahead| ProposeError::ClockAhead { ahead })
    }

    /// Whether this node's disk has room for writes, should it lead.
    pub(crate) fn has_room(&self) -> bool {
        let needed = self.config.disk_free_bytes_min;
        self.log.free_space() >= needed.saturating_add(needed / ROOM_MARGIN)
    }

    /// By how much a node's clock is ahead of a majority, if that is too much.
    pub(crate) fn clock_ahead(&self, node: NodeId) -> Option<Duration> {
        let own = (self.config.node_id, self.peers.now_ms());
        self.peers.clocks.ahead(node, own, &self.voters(), Instant::now())
    }
}

/// Waits until the node stops, or whoever could say so is gone.
pub(crate) async fn stopped(stop: &mut watch::Receiver<bool>) {
    drop(stop.wait_for(|stop| *stop).await);
}
