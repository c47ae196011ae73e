//! Keeps a leader without a quorum from blocking elections.
//!
//! A follower votes for no other node while it receives heartbeats, yet a connected majority may need its vote. So a
//! voter gets no heartbeat while its last response is much newer than the last response of a majority. The voters
//! that are missing from that majority still get theirs, so the leader recovers as soon as they respond.
//!
//! openraft's `quorum_loss_probe_interval` is not used: it counts from the sending of a heartbeat, and would silence a
//! healthy leader once a round trip takes more than half the lease.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::Instant;
use zyflow_storage::types::NodeId;

/// When each peer last responded to a call from this node.
#[derive(Debug, Default)]
pub(crate) struct Responses {
    newest: BTreeMap<NodeId, Instant>,
    /// Two sets while the membership changes.
    voters: Vec<BTreeSet<NodeId>>,
    timeout: Duration,
}

impl Responses {
    /// Sets the voters, and how long a majority of them may be silent.
    pub(crate) fn configure(&mut self, voters: Vec<BTreeSet<NodeId>>, timeout: Duration) {
        (self.voters, self.timeout) = (voters, timeout);
    }

    pub(crate) fn record(&mut self, node: NodeId, now: Instant) {
        self.newest.insert(node, now);
    }

    pub(crate) fn has_responded_since(&self, node: NodeId, since: Instant) -> bool {
        self.newest.get(&node).is_some_and(|newest| *newest >= since)
    }

    /// Whether `leader` must withhold its heartbeats from `node`.
    pub(crate) fn is_ahead_of_quorum(&self, leader: NodeId, node: NodeId) -> bool {
        let Some(since) = self.newest.get(&node).and_then(|newest| newest.checked_sub(self.timeout)) else {
            return false;
        };
        let keeps_up = |voter: &&NodeId| **voter == leader || self.has_responded_since(**voter, since);
        self.voters.iter().any(|voters| voters.contains(&node))
            && self.voters.iter().any(|voters| voters.iter().filter(keeps_up).count() <= voters.len() / 2)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_takes_a_majority_of_the_old_voters_and_of_the_new_ones() {
        let (mut responses, start, second) = (Responses::default(), Instant::now(), Duration::from_secs(1));
        responses.configure(vec![BTreeSet::from([1, 2, 3]), BTreeSet::from([3, 4, 5])], second);
        let mut withheld_after = |nodes: &[NodeId], seconds: u32| {
            for node in nodes {
                responses.record(*node, start + second * seconds);
            }
            (2..=6).filter(|node| responses.is_ahead_of_quorum(1, *node)).collect::<Vec<_>>()
        };
        assert_eq!(withheld_after(&[2, 3, 4, 5], 0), [0; 0]);
        assert_eq!(withheld_after(&[3, 6], 2), [3], "a learner blocks no election");
        assert_eq!(withheld_after(&[4], 9), [4], "node 3 is asked again");
        assert_eq!(withheld_after(&[3], 9), [0; 0]);
    }
}
