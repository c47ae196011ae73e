//! How far the log is cut: up to the newest snapshot but for its newest entries, unless a member still needs more of it.
//!
//! ```text
//!   log  |--- covered by the snapshot ---|-- newest, kept --|
//!             ^ a member is here: it waits for less than a snapshot costs, or answers and is on its way
//! ```
//! A node that joins gets a snapshot, and then what was written meanwhile: where that was cut already, it would begin anew with the next
//! snapshot, and under load never end. What is kept for others is bounded by its length and by the disk.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;
use tokio::sync::watch;
use tokio::time::timeout;
use tracing::info;
use zyflow_storage::types::NodeId;

use crate::shared::{Shared, stopped};

/// How often it is looked.
const LOOK: Duration = Duration::from_secs(1);

/// Whoever hasn't answered for so long is away: some thirty heartbeats.
const SILENCE_MAX: Duration = Duration::from_secs(5);

/// Bytes of the log that are kept for members that answer: an hour of steady work, some minutes of full load.
const KEPT_BYTES_MAX: u64 = 4 << 30;

/// The log is kept for others only while this many times the reserve of the disk is free.
const RESERVES_FREE: u64 = 2;

/// What is known of the log and of who needs it.
#[derive(Debug)]
struct Look {
    /// Up to here it is cut already.
    purged: u64,
    /// Up to here it would be cut.
    goal: u64,
    /// The last entry that each member has, and whether it answers.
    members: BTreeMap<NodeId, (u64, bool)>,
    /// Bytes of an entry, on the average.
    entry_bytes: u64,
    snapshot_bytes: u64,
    has_room: bool,
}

impl Look {
    /// Whether a member needs what would be cut, and it is worth it.
    fn is_needed(&self) -> bool {
        self.has_room
            && self.members.values().any(|(has, answers)| {
                // Who lacks what is cut already gets a snapshot, and then the log that there still is.
                let bytes = self.goal.saturating_sub(self.purged.max(*has)).saturating_mul(self.entry_bytes);
                let is_worth_it = if *answers {
                    bytes <= KEPT_BYTES_MAX
                } else {
                    // For who is away a snapshot does as well, once it isn't much longer than the log.
                    *has >= self.purged && bytes <= self.snapshot_bytes / 2
                };
                *has < self.goal && is_worth_it
            })
    }
}

/// Cuts the log until the node stops.
pub(crate) async fn cut(shared: Arc<Shared>, mut stop: watch::Receiver<bool>) {
    // openraft may take its time.
    let mut asked = 0;
    while timeout(LOOK, stopped(&mut stop)).await.is_err() {
        let (snapshot, purged) = {
            let metrics = shared.raft.metrics();
            let metrics = metrics.borrow_watched();
            (metrics.snapshot.map_or(0, |id| id.index), metrics.purged.map_or(0, |id| id.index))
        };
        let renewed = shared.renewing.up_to().min(snapshot);
        let goal = snapshot.saturating_sub(shared.config.entries_kept).max(renewed);
        let mut look = look(&shared, purged, goal);
        if shared.renewing.forgotten.load(Ordering::Relaxed) > purged {
            // Who is away gets a snapshot: the log has what nobody may read any more.
            look.members.retain(|_, (_, answers)| *answers);
        }
        if goal <= purged.max(asked) || look.is_needed() {
            continue;
        }
        asked = goal;
        info!(from = purged, to = goal, "cutting the log");
        if let Err(error) = shared.raft.trigger().purge_log(goal).await {
            tracing::debug!(%error, "cannot trim the log: consensus has stopped");
            return;
        }
    }
}

fn look(shared: &Shared, purged: u64, goal: u64) -> Look {
    let answers = |node| shared.peers.silence(node).is_some_and(|silence| silence < SILENCE_MAX);
    let others = shared.matched().into_iter().filter(|(node, _)| *node != shared.config.node_id);
    Look {
        purged,
        goal,
        members: others.map(|(node, has)| (node, (has, answers(node)))).collect(),
        entry_bytes: shared.counters.entry_bytes(),
        // Where it can't be read, the node has other worries.
        snapshot_bytes: shared.snapshots.newest_bytes().unwrap_or_default(),
        has_room: shared.log.free_space() / RESERVES_FREE >= shared.config.disk_free_bytes_min,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn look(members: &[(NodeId, u64, bool)]) -> Look {
        Look {
            purged: 0,
            goal: 100_000,
            members: members.iter().map(|(node, has, answers)| (*node, (*has, *answers))).collect(),
            entry_bytes: 300,
            snapshot_bytes: 12 << 20,
            has_room: true,
        }
    }

    #[test]
    fn the_log_stays_for_who_joins_and_for_who_was_away_a_moment() {
        assert!(!look(&[]).is_needed());
        assert!(!look(&[(2, 100_000, true), (3, 100_001, true)]).is_needed(), "both have it");
        assert!(look(&[(2, 100_000, true), (4, 0, true)]).is_needed(), "node 4 joins");
        assert!(look(&[(2, 90_000, false)]).is_needed(), "3 MB of log");
    }

    #[test]
    fn it_does_not_stay_for_ever() {
        assert!(!look(&[(2, 70_000, false)]).is_needed(), "a snapshot does as well");
        let long = Look { goal: 20_000_000, ..look(&[(4, 0, true)]) };
        assert!(!long.is_needed(), "too long");
        let old = Look { purged: 50_000_000, goal: 50_020_000, ..look(&[(4, 0, true)]) };
        assert!(old.is_needed(), "node 4 gets a snapshot, and needs what follows it");
        assert!(
            !Look { members: [(4, (0, false))].into(), ..old }.is_needed(),
            "it is away, and gets another snapshot"
        );
        let full = Look { has_room: false, ..look(&[(4, 0, true), (2, 90_000, false)]) };
        assert!(!full.is_needed(), "the disk is nearly full");
    }
}
