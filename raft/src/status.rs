//! What a node knows of itself and its cluster, for people and for whoever routes to it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use openraft::ServerState;
use openraft::async_runtime::watch::WatchReceiver;
use tokio::sync::watch;
use tokio::time::Instant;
use zyflow_stdx::error_chain;
use zyflow_storage::types::{NodeId, NodeInfo};

use crate::config::millis;
use crate::fatal::panicked;
use crate::readiness::Progress;
use crate::shared::{Route, Shared, stopped};

/// How often the published status follows numbers that move all the time.
const STATUS_INTERVAL: Duration = Duration::from_millis(100);

/// What a node is at the moment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Role {
    /// Accepts commands and replicates them, and a majority answers it.
    Leader,
    /// Votes, and follows the leader.
    Follower,
    /// Asks for votes, or was elected and hears no majority.
    Candidate,
    /// Follows without a vote; also a node that belongs to no cluster yet.
    #[default]
    Learner,
    /// Doesn't take part any more.
    Stopped,
}

impl Role {
    fn of(state: ServerState) -> Self {
        match state {
            ServerState::Leader => Self::Leader,
            ServerState::Follower => Self::Follower,
            ServerState::Candidate => Self::Candidate,
            ServerState::Learner => Self::Learner,
            ServerState::Shutdown => Self::Stopped,
        }
    }
}

/// What a node knows of itself and its cluster. Indexes are 0 where there is nothing yet.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Status {
    /// This node.
    pub node_id: NodeId,
    /// What it is.
    pub role: Role,
    /// Who leads; none where no majority was heard of within an election timeout.
    pub leader: Option<NodeId>,
    /// The term of its vote.
    pub term: u64,
    /// Its last entry.
    pub last_log_index: u64,
    /// The last entry that it knows to be committed.
    pub committed: u64,
    /// The last entry that it has applied.
    pub applied: u64,
    /// The last entry that is durable in its own log.
    pub durable: u64,
    /// The last entry that its newest snapshot covers.
    pub snapshot: u64,
    /// The last entry that its log no longer has.
    pub purged: u64,
    /// Voters and their addresses.
    pub voters: BTreeMap<NodeId, String>,
    /// Learners and their addresses.
    pub learners: BTreeMap<NodeId, String>,
    /// Where clients reach each member, as far as anybody said.
    pub api_addresses: BTreeMap<NodeId, String>,
    /// Who was removed; their ids are never used again.
    pub removed: BTreeSet<NodeId>,
    /// Whether a change of voters was begun and isn't finished.
    pub is_changing: bool,
    /// Leaders only: the last entry that each member is known to have.
    pub matched: BTreeMap<NodeId, u64>,
    /// Leaders only: how long ago a quorum confirmed it.
    pub millis_since_quorum_ack: Option<u64>,
    /// Whether a majority has answered the leader within an election timeout, as far as this node can tell.
    pub has_quorum: bool,
    /// Why a write sent to this node can't commit now.
    pub write_obstacle: Option<String>,
    /// Why it serves nothing any more: it has failed, or is out of service.
    pub fatal: Option<String>,
}

impl Shared {
    /// The status now.
    pub(crate) fn status(&self) -> Status {
        let raft = self.raft.metrics();
        let raft = raft.borrow_watched().clone();
        let membership = raft.membership_config.membership();
        let addresses = |ids: Vec<NodeId>| {
            ids.into_iter()
                .map(|id| (id, membership.get_node(&id).map_or_else(String::new, |node| node.address.clone())))
                .collect()
        };
        let api = |(id, node): (&NodeId, &NodeInfo)| (!node.api.is_empty()).then(|| (*id, node.api.clone()));
        let index = |id: Option<zyflow_storage::types::LogId>| id.map_or(0, |id| id.index);
        let has_quorum = self.has_quorum();
        let role = match Role::of(raft.state) {
            // What openraft said last isn't so any more: it may have panicked.
            _ if self.fatal.borrow().is_some() => Role::Stopped,
            // It may have been replaced already.
            Role::Leader if !has_quorum => Role::Candidate,
            role @ (Role::Leader | Role::Follower | Role::Candidate | Role::Learner | Role::Stopped) => role,
        };
        Status {
            node_id: self.config.node_id,
            role,
            leader: raft.current_leader.filter(|_| has_quorum),
            term: raft.current_term,
            last_log_index: raft.last_log_index.unwrap_or(0),
            committed: index(raft.local_committed),
            applied: self.tables.applied().borrow().0,
            durable: self.log.durable_watermark().borrow().unwrap_or(0),
            snapshot: index(raft.snapshot),
            purged: index(raft.purged),
            voters: addresses(membership.voter_ids().collect()),
            learners: addresses(membership.non_write_voter_ids().collect()),
            api_addresses: membership.nodes().filter_map(api).collect(),
            removed: self.removed.borrow().clone(),
            is_changing: membership.get_joint_config().len() > 1,
            matched: self.matched(),
            millis_since_quorum_ack: raft.last_quorum_acked.map(|_| millis(self.quorum_silence())),
            has_quorum,
            write_obstacle: self.write_obstacle(),
            fatal: self.failure(),
        }
    }
}

impl Shared {
    /// Notes for the followers when a majority last answered this node, while it leads.
    fn note_quorum(&self) {
        let acked = match self.route() {
            Route::Here => Instant::now().checked_sub(self.quorum_silence()),
            Route::There { .. } | Route::Nowhere => None,
        };
        self.peers.note_quorum(self.config.node_id, acked);
        let members = Arc::clone(&self.raft.server_metrics().borrow_watched().membership_config);
        let (voters, timeout) = (members.membership().get_joint_config().clone(), self.quorum_timeout());
        self.peers.responses.lock().configure(voters, timeout);
    }
}

/// Publishes the status: at once when the leader, the membership or the fatal reason changes, else a few times a second.
/// Also tells the connections where the members are and whether this leader has a majority, and notes openraft's own end, a panic too, as
/// the fatal reason, if nothing said it before.
pub(crate) async fn publish(shared: Arc<Shared>, status: watch::Sender<Status>, mut stop: watch::Receiver<bool>) {
    let mut server = shared.leadership();
    let mut progress = Progress::default();
    let mut fatal = shared.fatal.subscribe();
    let mut interval = tokio::time::interval(STATUS_INTERVAL);
    interval.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    let mut led_term = None;
    loop {
        let mut has_ended = false;
        let is_over = tokio::select! {
            changed = server.changed() => { has_ended = changed.is_err(); has_ended }
            changed = fatal.changed() => changed.is_err(),
            _ = interval.tick() => false,
            () = stopped(&mut stop) => true,
        };
        let running = shared.raft.metrics().borrow_watched().running_state.clone();
        if !*stop.borrow() && shared.out_of_service.borrow().is_none() {
            match running {
                Err(failure) => {
                    crate::fatal::set(&shared.fatal, || format!("consensus stopped: {}", error_chain(&failure)));
                }
                // It says why it ends, unless it panics.
                Ok(()) if has_ended => crate::fatal::set(&shared.fatal, || panicked("consensus")),
                Ok(()) => {}
            }
        }
        shared.note_quorum();
        progress.sample(&shared);
        let now = shared.status();
        if now.leader.is_some() && led_term.replace(now.term).is_some_and(|before| before != now.term) {
            shared.counters.leader_changes.add(1);
        }
        let voters: BTreeSet<NodeId> = now.voters.keys().copied().collect();
        shared.note_members(&voters.iter().chain(now.learners.keys()).copied().collect());
        let members = now.voters.iter().chain(&now.learners);
        shared.peers.learn_addresses(members.map(|(id, address)| (*id, address.clone())).collect());
        status.send_if_modified(|known| {
            let is_new = *known != now;
            *known = now;
            is_new
        });
        if is_over {
            break;
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::future::BoxFuture;
    use futures::stream::{BoxStream, StreamExt};
    use zyflow_crypto::{DataKey, KeyId, KeyRing, Lineage, LocalKey};
    use zyflow_storage::layout::Layout;
    use zyflow_storage::log::{Identity, LogConfig, LogStore};
    use zyflow_storage::tables::{Tables, TablesConfig};

    use super::*;
    use crate::net::{Inbound, Io, Net, NetError};
    use crate::{Consensus, ConsensusConfig};

    /// Nobody else is there.
    struct Alone;

    impl Net for Alone {
        fn incoming(&self) -> BoxStream<'static, Inbound> {
            futures::stream::pending().boxed()
        }

        fn connect(&self, _node: NodeId, _address: String) -> BoxFuture<'static, Result<Box<dyn Io>, NetError>> {
            Box::pin(std::future::pending())
        }
    }

    async fn start(folder: &std::path::Path) -> Consensus {
        let lineage = Lineage([7; 16]);
        let layout = Layout::create(&folder.join("data"), lineage, 1).unwrap();
        std::fs::remove_dir(layout.log_dir()).unwrap();
        let mut config = LogConfig::new(layout.log_dir(), Identity { lineage: lineage.0, node: 1 });
        config.warm = false;
        LogStore::init(&config).unwrap();
        let log = LogStore::open(&config).unwrap();
        let ring = Arc::new(KeyRing::new(DataKey::new(KeyId(1), [0x42; 32].into())));
        let key = Arc::new(LocalKey::create_or_load(&layout.node_key_file(), &ring).unwrap());
        let tables = TablesConfig::new(layout.tables_dir(), lineage);
        let tables = Tables::open(tables, key, log.durable_watermark()).unwrap();
        let config = ConsensusConfig::new(1, "team".into(), lineage, "localhost:1".into(), layout.snapshots_dir());
        Consensus::start_over(config, log, tables, ring, Arc::new(Alone)).await.unwrap()
    }

    #[tokio::test]
    async fn a_panic_inside_consensus_is_a_failure_of_the_node() {
        let folder = tempfile::tempdir().unwrap();
        let consensus = start(folder.path()).await;
        assert_eq!(consensus.status().fatal, None);
        let ended = consensus.inner.shared.raft.with_raft_state(|_| panic!("a bug")).await;
        assert!(ended.is_err());
        let mut fatal = consensus.fatal();
        let failed = tokio::time::timeout(Duration::from_secs(20), fatal.wait_for(Option::is_some)).await;
        assert!(failed.is_ok_and(|failed| failed.is_ok()), "nobody noticed");
        let status = consensus.status();
        assert!(status.fatal.is_some_and(|reason| reason.contains("consensus")));
        assert_eq!(status.role, Role::Stopped);
        consensus.halt().await;
    }
}
