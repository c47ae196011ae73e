//! What is read from the state of a node when somebody asks for its metrics.

use std::time::Duration;

use metrics::{IntoF64, counter, describe_counter, describe_gauge, gauge, with_local_recorder};
use metrics_exporter_prometheus::PrometheusBuilder;
use zyflow_crypto::Validity;
use zyflow_raft::{Counts, Role, Status};
use zyflow_supervisor::Census;

use crate::transport::breaker::Breaker;

/// The state, as far as metrics tell of it.
#[derive(Debug, Clone, Default)]
pub struct Readings {
    /// What consensus knows of itself.
    pub status: Status,
    /// What it has counted.
    pub counts: Counts,
    /// Last index whose rows are in SQLite.
    pub flushed: u64,
    /// Row changes that SQLite is behind.
    pub backlog_ops: usize,
    /// The longest that work on the consensus thread has waited of late.
    pub consensus_delay: Duration,
    /// Free bytes on the log's disk.
    pub disk_free_bytes: u64,
    /// The checkouts of this node, and their files.
    pub census: Census,
    /// 0 where nobody's digest differs from this node's, 1 where somebody's does, 2 where a majority's does.
    pub digest_alarm: u64,
    /// Newest revision whose digest was compared with other nodes'.
    pub digest_compared: u64,
    /// Newest revision whose digest was computed again from SQLite.
    pub digest_recomputed: u64,
    /// Oldest revision that can be read.
    pub horizon: u64,
    /// Bytes of answers that are kept in memory.
    pub answers_bytes: u64,
    /// How long this node's certificate is still good.
    pub certificate_left: Duration,
    /// How long it is good from end to end.
    pub certificate_life: Duration,
    /// How long the CA's is still good; `None` = its file can't be read.
    pub ca_certificate_left: Option<Duration>,
    /// Whether there is a shared cache that isn't asked for a while.
    pub is_shared_cache_broken: bool,
    /// Those of the outside services that this node uses.
    pub breakers: Vec<Breaker>,
    /// When a backup from this node was last stored, in seconds since 1970; 0 if never.
    pub last_backup: u64,
    /// The last check of the vault failed.
    pub is_vault_failing: bool,
    /// The life of the vault's token at that check.
    pub vault_token_life: Option<Duration>,
}

impl Readings {
    /// Sets what is told of this node's certificate and the CA's.
    #[must_use]
    pub fn with_certificates(self, own: &Validity, ca: Option<Validity>) -> Self {
        let now = std::time::SystemTime::now();
        let (certificate_left, certificate_life) = (own.left(now), own.life());
        Self { certificate_left, certificate_life, ca_certificate_left: ca.map(|ca| ca.left(now)), ..self }
    }

    /// As lines of Prometheus' text format. Nothing is remembered from one time to the next, so that a member that has left is gone from here too.
    pub(super) fn render(&self) -> String {
        let recorder = PrometheusBuilder::new().build_recorder();
        with_local_recorder(&recorder, || {
            for (name, help, value) in self.gauges() {
                describe_gauge!(name, help);
                gauge!(name).set(value);
            }
            for (name, help, value) in self.counters() {
                describe_counter!(name, help);
                counter!(name).absolute(value);
            }
            self.set_lags();
            self.set_breakers();
            self.set_checkouts();
            describe_gauge!("zyflow_build_info", "1, with the version of the program");
            gauge!("zyflow_build_info", "version" => env!("CARGO_PKG_VERSION")).set(1.0);
            let process = metrics_process::Collector::default();
            process.describe();
            process.collect();
        });
        recorder.handle().render()
    }

    fn set_breakers(&self) {
        const STATE: &str = "zyflow_breaker_state";
        describe_gauge!(STATE, "1 for the state that the breaker of an outside service is in, otherwise 0");
        for breaker in &self.breakers {
            let now = breaker.state();
            for state in Breaker::STATES {
                gauge!(STATE, "service" => breaker.service, "state" => state).set(bit(state == now));
            }
        }
    }

    fn set_checkouts(&self) {
        const IN_STATE: &str = "zyflow_checkouts_in_state";
        describe_gauge!(IN_STATE, "Checkouts of this node that are starting, running, paused, stopped or hung");
        for (state, count) in self.census.by_state() {
            gauge!(IN_STATE, "state" => state).set(size(count));
        }
    }

    /// How far each other member is behind, as only the leader knows.
    fn set_lags(&self) {
        const LAG: &str = "zyflow_raft_member_lag_entries";
        let Status { node_id, role, last_log_index, voters, learners, matched, .. } = &self.status;
        if *role != Role::Leader {
            return;
        }
        describe_gauge!(LAG, "Leaders only: entries of the log that each other member isn't known to have");
        for member in voters.keys().chain(learners.keys()).filter(|member| *member != node_id) {
            let has = matched.get(member).copied().unwrap_or_default();
            gauge!(LAG, "member" => member.to_string()).set(number(last_log_index.saturating_sub(has)));
        }
    }

    fn gauges(&self) -> Vec<(&'static str, &'static str, f64)> {
        let status = &self.status;
        let mut gauges = vec![
            ("zyflow_raft_term", "The Raft term", number(status.term)),
            ("zyflow_raft_is_leader", "1 if this node is the leader, otherwise 0", bit(status.role == Role::Leader)),
            (
                "zyflow_raft_has_leader",
                "1 if there is a leader with a quorum, otherwise 0",
                bit(status.leader.is_some()),
            ),
            (
                "zyflow_backup_last_success_timestamp_seconds",
                "When a backup from this node was last stored, or 0",
                number(self.last_backup),
            ),
            (
                "zyflow_vault_failing",
                "1 if the vault would not give this node its data key",
                bit(self.is_vault_failing),
            ),
            (
                "zyflow_vault_token_ttl_seconds",
                "The life of the vault's token at its last renewal, or 0",
                self.vault_token_life.unwrap_or_default().as_secs_f64(),
            ),
            ("zyflow_raft_can_commit", "1 if a write can commit, otherwise 0", bit(status.write_obstacle.is_none())),
            ("zyflow_log_last_index", "Last index in the log", number(status.last_log_index)),
            ("zyflow_log_committed_index", "Last index known to be committed", number(status.committed)),
            ("zyflow_applied_revision", "Last index applied in memory", number(status.applied)),
            ("zyflow_log_durable_index", "Last index fsynced on this node", number(status.durable)),
            ("zyflow_flushed_revision", "Last index whose rows are in SQLite", number(self.flushed)),
            ("zyflow_backlog_rows", "Row changes that aren't in SQLite yet", size(self.backlog_ops)),
            (
                "zyflow_consensus_delay_seconds",
                "Longest wait for the consensus thread within the last minute",
                self.consensus_delay.as_secs_f64(),
            ),
            ("zyflow_disk_free_bytes", "Free bytes on the log's disk", number(self.disk_free_bytes)),
            ("zyflow_checkouts", "Checkouts of this node, in whatever state", size(self.census.checkouts())),
            (
                "zyflow_files_unsynced",
                "Files of running checkouts that wait to be sent, to be written, or for a decision",
                size(self.census.files_unsynced),
            ),
            (
                "zyflow_files_parked",
                "Files of running checkouts that can't be synced as they are",
                size(self.census.files_parked),
            ),
            (
                "zyflow_files_behind",
                "Files of running checkouts that aren't written, because of the write policy or a sparse checkout",
                size(self.census.files_behind),
            ),
            (
                "zyflow_digest_alarm",
                "0: all digests agree; 1: another node's digest differs; 2: a majority's digest differs from this node's",
                number(self.digest_alarm),
            ),
            (
                "zyflow_digest_compared_revision",
                "Newest revision whose digest was compared with other nodes'",
                number(self.digest_compared),
            ),
            (
                "zyflow_digest_recomputed_revision",
                "Newest revision whose digest was computed again from SQLite",
                number(self.digest_recomputed),
            ),
            ("zyflow_horizon_revision", "Oldest revision that can be read", number(self.horizon)),
            ("zyflow_cached_answers_bytes", "Bytes in the in-memory response cache", number(self.answers_bytes)),
            (
                "zyflow_certificate_left_seconds",
                "Seconds until this node's certificate expires",
                self.certificate_left.as_secs_f64(),
            ),
            (
                "zyflow_certificate_life_seconds",
                "Lifetime of this node's certificate in seconds",
                self.certificate_life.as_secs_f64(),
            ),
            (
                "zyflow_shared_cache_is_broken",
                "1 while the shared cache isn't used because it fails, otherwise 0",
                bit(self.is_shared_cache_broken),
            ),
            (
                "zyflow_raft_appends_in_flight_max",
                "Most append requests in flight to one node",
                number(self.counts.appends_in_flight_max),
            ),
        ];
        if let Some(left) = self.ca_certificate_left {
            let help = "Seconds until the certificate of the cluster's CA expires";
            gauges.push(("zyflow_ca_certificate_left_seconds", help, left.as_secs_f64()));
        }
        gauges
    }

    fn counters(&self) -> [(&'static str, &'static str, u64); 18] {
        let counts = &self.counts;
        [
            (
                "zyflow_raft_leader_changes_total",
                "Times that a leader was elected, after the first one that this node knew",
                counts.leader_changes,
            ),
            ("zyflow_raft_proposals_total", "Commands of this node's own clients and checkouts", counts.proposals),
            ("zyflow_raft_forwarded_in_total", "Commands that other nodes sent to this one", counts.forwarded_in),
            ("zyflow_raft_forwarded_out_total", "Commands that this node sent to the leader", counts.forwarded_out),
            ("zyflow_raft_retries_total", "Commands that were proposed again after a change of leader", counts.retries),
            ("zyflow_raft_entries_sealed_total", "Entries that this node wrote as the leader", counts.entries_sealed),
            ("zyflow_raft_commands_sealed_total", "Commands in the entries that it wrote", counts.commands_sealed),
            ("zyflow_raft_sealed_bytes_total", "Bytes of the entries that it wrote", counts.bytes_sealed),
            ("zyflow_raft_entries_applied_total", "Entries that were applied here", counts.entries_applied),
            ("zyflow_raft_applied_bytes_total", "Bytes of the entries that were applied here", counts.bytes_applied),
            ("zyflow_raft_reads_total", "Linearizable reads", counts.reads),
            ("zyflow_raft_read_rounds_total", "Quorum checks for linearizable reads", counts.read_rounds),
            ("zyflow_raft_appends_sent_total", "Append requests sent", counts.appends_sent),
            ("zyflow_raft_appends_answered_total", "Append requests acknowledged", counts.appends_answered),
            (
                "zyflow_raft_calls_refused_total",
                "Peer calls refused as unauthorized or malformed",
                counts.calls_refused,
            ),
            ("zyflow_raft_snapshots_sent_total", "Snapshots sent to other nodes", counts.snapshots_sent),
            ("zyflow_raft_snapshots_installed_total", "Snapshots received and installed", counts.snapshots_installed),
            ("zyflow_raft_snapshots_resumed_total", "Snapshot transfers that were resumed", counts.snapshots_resumed),
        ]
    }
}

/// Exact up to 2^53; a gauge needs no more.
fn number(value: u64) -> f64 {
    Duration::from_secs(value).into_f64()
}

fn size(value: usize) -> f64 {
    number(u64::try_from(value).unwrap_or(u64::MAX))
}

fn bit(is: bool) -> f64 {
    if is { 1.0 } else { 0.0 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_leader_says_how_far_others_are_behind_and_only_of_members() {
        let members = |ids: &[u64]| ids.iter().map(|id| (*id, String::new())).collect();
        let status = Status {
            node_id: 1,
            role: Role::Leader,
            last_log_index: 50,
            voters: members(&[1, 2, 3]),
            learners: members(&[4]),
            matched: [(1, 50), (2, 48), (3, 50), (9, 7)].into(),
            ..Status::default()
        };
        let mut readings = Readings { status, ..Readings::default() };
        let lags = |readings: &Readings| {
            let page = readings.render();
            let mut lags: Vec<String> =
                page.lines().filter(|line| line.starts_with("zyflow_raft_member_lag")).map(str::to_owned).collect();
            lags.sort();
            lags
        };
        let of = |member: u64, lag: u64| format!("zyflow_raft_member_lag_entries{{member=\"{member}\"}} {lag}");
        assert_eq!(lags(&readings), [of(2, 2), of(3, 0), of(4, 50)]);
        readings.status.learners.clear();
        assert_eq!(lags(&readings), [of(2, 2), of(3, 0)]);
        readings.status.role = Role::Follower;
        assert_eq!(lags(&readings), [""; 0]);
    }
}
