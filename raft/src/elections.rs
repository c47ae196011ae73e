//! When this node may stand for election, where the others are far away.
//!
//! openraft begins an election anew after half a second or less, and lets all followers begin within that time. Where a vote takes as long to arrive,
//! each election is given up before its answers come, and all stand at once and vote for themselves. So there the followers take turns:
//!
//! ```text
//!   leader silent ── lease ──│ first follower: a round trip for each vote ──│ second ──│ third
//! ```
//! Near nodes elect as openraft does.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, timeout};
use zyflow_storage::types::NodeId;

use crate::shared::{Shared, stopped};

/// Where a round trip takes less, votes arrive before others stand.
const FAR: Duration = Duration::from_millis(50);
/// How often it is looked at whose turn it is.
const LOOK: Duration = Duration::from_millis(25);
/// The same where all are near.
const LOOK_NEAR: Duration = Duration::from_secs(1);

/// Allows and forbids elections, until the node stops.
pub(crate) async fn take_turns(shared: Arc<Shared>, mut stop: watch::Receiver<bool>) {
    let begun = Instant::now();
    let mut was_allowed = true;
    loop {
        let distance = shared.peers.distances.farthest_confirmed(&shared.voters());
        let is_allowed = distance < FAR || is_our_turn(&shared, distance, begun);
        if is_allowed != was_allowed {
            shared.raft.runtime_config().elect(is_allowed);
            was_allowed = is_allowed;
        }
        let pause = if distance < FAR { LOOK_NEAR } else { LOOK };
        if timeout(pause, stopped(&mut stop)).await.is_ok() {
            return;
        }
    }
}

fn is_our_turn(shared: &Shared, distance: Duration, begun: Instant) -> bool {
    let own = shared.config.node_id;
    let (leader, heard) = shared.peers.last_leader().unwrap_or((own, begun));
    let voters = shared.voters();
    let others: Vec<NodeId> = voters.into_iter().filter(|voter| *voter != leader || leader == own).collect();
    let nth = others.iter().position(|voter| *voter == own).and_then(|nth| u32::try_from(nth).ok()).unwrap_or_default();
    let since = shared.peers.last_campaign().map_or(heard, |campaign| campaign.max(heard));
    // Whoever is before has begun by then at the latest, and its votes have arrived.
    let turn = shared.config.election_timeout_max + distance * 3 / 2;
    let is_answered =
        shared.peers.last_campaign().is_none_or(|campaign| campaign.elapsed() >= distance + distance / 4 + LOOK);
    is_answered && since.elapsed() >= turn * nth
}
