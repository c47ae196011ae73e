//! How this node takes part: who it is, its timing and its limits. Validated once, at the start.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use openraft::{Config, SnapshotPolicy};
use zyflow_crypto::Lineage;
use zyflow_storage::types::NodeId;

use crate::clock::{Clock, SystemClock};
use crate::error::StartError;
use crate::metrics::Timings;

/// The longest round trip between nodes that is waited for: the far side of the earth by satellite.
pub const DISTANCE_MAX: Duration = Duration::from_secs(1);
/// How often a leader shows that it lives.
pub const HEARTBEAT: Duration = Duration::from_millis(150);
/// Shortest silence of the leader after which a follower campaigns: five heartbeats.
pub const ELECTION_TIMEOUT_MIN: Duration = Duration::from_millis(800);
/// A leader that hears no majority for this long has lost its quorum. Half of it is the lease.
pub const ELECTION_TIMEOUT_MAX: Duration = Duration::from_millis(1200);
/// Entries between two snapshots, at least: at about 64 commands an entry this is a few minutes of full load. Where a snapshot is large, the log
/// has to grow as much before the next one.
pub const SNAPSHOT_ENTRIES: u64 = 20_000;
/// Entries that stay in the log below a snapshot, so that a follower that was away briefly needs no snapshot.
pub const ENTRIES_KEPT: u64 = 5_000;
/// Entries in one append message. Their bytes are bounded by the log reader and by the message limit.
pub const APPEND_ENTRIES_MAX: u64 = 64;
/// Rows that may wait for SQLite before this node, as leader, accepts no more commands: half of what the tables hold, some
/// tenths of a second of SQLite's work.
pub const BACKLOG_OPS_MAX: usize = 16_384;
/// A node without a log votes for nobody whose log is longer: either it has never been reached, or it has lost its log and with it its votes,
/// and would elect whoever asks, also one that lacks what was acknowledged. Above what a cluster is begun with, where nobody has a log yet.
pub const EMPTY_VOTES_MAX: u64 = 1_024;
/// How long a snapshot may take to travel and be installed: the largest over a slow link. A peer that is gone shows by its connection.
pub const SNAPSHOT_TIMEOUT: Duration = Duration::from_hours(24);

/// Everything that a node brings with it into its cluster.
#[derive(Clone)]
pub struct ConsensusConfig {
    /// This node's number.
    pub node_id: NodeId,
    /// The cluster's name, as in the certificates.
    pub cluster: String,
    /// The history that its entries belong to.
    pub lineage: Lineage,
    /// Where the other nodes reach this one: `host:port`.
    pub advertise: String,
    /// Where clients reach it: `host:port`; empty = nobody said.
    pub api: String,
    /// Where snapshots are built and received.
    pub snapshots: PathBuf,
    /// See [`HEARTBEAT`].
    pub heartbeat: Duration,
    /// See [`ELECTION_TIMEOUT_MIN`].
    pub election_timeout_min: Duration,
    /// See [`ELECTION_TIMEOUT_MAX`].
    pub election_timeout_max: Duration,
    /// The expected round trip between nodes. It extends the lease, and is a lower bound for measured round trips.
    pub distance: Duration,
    /// See [`SNAPSHOT_ENTRIES`].
    pub snapshot_entries: u64,
    /// See [`ENTRIES_KEPT`].
    pub entries_kept: u64,
    /// See [`EMPTY_VOTES_MAX`].
    pub empty_votes_max: u64,
    /// See [`BACKLOG_OPS_MAX`].
    pub backlog_ops_max: usize,
    /// Below this much free disk proposals are refused, see [`zyflow_storage::log::FREE_BYTES_MIN`].
    pub disk_free_bytes_min: u64,
    /// Writes under way at once, see [`crate::proposer::WRITES_IN_FLIGHT`].
    pub writes_in_flight: usize,
    /// What stamps commands.
    pub clock: Arc<dyn Clock>,
    /// Entries are applied, and snapshots looked for, built and installed, by the task that needs them, and never on another thread: only for
    /// simulations, whose time stands still meanwhile.
    pub snapshots_inline: bool,
    /// Who is told how long things take.
    pub timings: Timings,
}

impl ConsensusConfig {
    /// The configuration of a node with the defaults of this module.
    #[must_use]
    pub fn new(node_id: NodeId, cluster: String, lineage: Lineage, advertise: String, snapshots: PathBuf) -> Self {
        Self {
            node_id,
            cluster,
            lineage,
            advertise,
            api: String::new(),
            snapshots,
            heartbeat: HEARTBEAT,
            election_timeout_min: ELECTION_TIMEOUT_MIN,
            election_timeout_max: ELECTION_TIMEOUT_MAX,
            distance: Duration::ZERO,
            snapshot_entries: SNAPSHOT_ENTRIES,
            entries_kept: ENTRIES_KEPT,
            empty_votes_max: EMPTY_VOTES_MAX,
            backlog_ops_max: BACKLOG_OPS_MAX,
            disk_free_bytes_min: zyflow_storage::log::FREE_BYTES_MIN,
            writes_in_flight: crate::proposer::WRITES_IN_FLIGHT,
            clock: Arc::new(SystemClock),
            snapshots_inline: false,
            timings: Timings::default(),
        }
    }

    /// How long after a heartbeat a follower votes for no other node, and the leader accepts writes.
    ///
    /// One heartbeat is in flight at a time, so the newest acknowledged one was sent up to two round trips ago.
    pub(crate) fn lease(&self) -> Duration {
        (self.election_timeout_max / 2).max((self.distance + self.heartbeat) * 2)
    }

    /// The part of the lease that reads rely on. It allows for clocks that differ in speed by a tenth, and for nodes
    /// that are configured with a shorter distance.
    pub(crate) fn read_lease(&self) -> Duration {
        self.election_timeout_max / 2 * 9 / 10
    }

    /// How long after a heartbeat the first follower campaigns.
    pub(crate) fn election_timeout(&self, round_trip: Duration) -> Duration {
        (self.election_timeout_min + round_trip).max(self.lease() + self.heartbeat)
    }

    /// The same for openraft.
    pub(crate) fn to_openraft(&self) -> Result<Arc<Config>, StartError> {
        if self.writes_in_flight == 0 {
            return Err(StartError::Config("writes_in_flight must be at least 1".to_owned()));
        }
        let lease = self.lease();
        let config = Config {
            cluster_name: self.cluster.clone(),
            heartbeat_interval: millis(self.heartbeat),
            // `elections.rs` has the election timer. openraft uses the maximum as the lease.
            enable_elect: false,
            election_timeout_min: millis(self.election_timeout_min / 2),
            election_timeout_max: millis(lease),
            install_snapshot_timeout: millis(SNAPSHOT_TIMEOUT),
            max_payload_entries: APPEND_ENTRIES_MAX,
            snapshot_policy: SnapshotPolicy::LogsSinceLast(self.snapshot_entries),
            // The log is cut by `trim.rs`, which knows who needs it.
            max_in_snapshot_log_to_keep: u64::MAX,
            // A node that lost unsynced entries must not resume a term in which it may have sent others under the same ids.
            enable_leader_restore: Some(false),
            // A node that was cut off must not raise the term when it comes back.
            enable_pre_vote: Some(true),
            // A follower whose log shrank lost what it had promised: that is for people to decide.
            allow_log_reversion: Some(false),
            backoff: Some("50ms 100ms 200ms ..1s".to_owned()),
            ..Config::default()
        };
        config.validate().map(Arc::new).map_err(|error| StartError::Config(error.to_string()))
    }
}

/// Whole milliseconds, as openraft takes them.
pub(crate) fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    pub(crate) fn config() -> ConsensusConfig {
        ConsensusConfig::new(1, "team".into(), Lineage([7; 16]), "localhost:1".into(), "snapshots".into())
    }

    #[test]
    fn the_defaults_hold_together_and_are_the_safe_ones() {
        let config = config().to_openraft().expect("valid");
        assert_eq!(config.enable_leader_restore, Some(false));
        assert_eq!(config.enable_pre_vote, Some(true));
        assert_eq!(config.allow_log_reversion, Some(false));
        assert_eq!(config.election_timeout_max, 600, "the lease of both releases");
    }

    #[test]
    fn distance_extends_the_lease_but_not_for_reads() {
        let far = ConsensusConfig { distance: DISTANCE_MAX, ..config() };
        assert!(far.lease() > DISTANCE_MAX * 2 && far.election_timeout(Duration::ZERO) > far.lease());
        assert!(far.read_lease() < config().lease());
    }

    #[test]
    fn what_does_not_hold_together_is_refused() {
        let slow = ConsensusConfig { heartbeat: Duration::from_secs(9), ..config() };
        assert!(matches!(slow.to_openraft(), Err(StartError::Config(_))));
        let idle = ConsensusConfig { writes_in_flight: 0, ..config() };
        assert!(matches!(idle.to_openraft(), Err(StartError::Config(_))));
    }
}
