//! Which of this leader's heartbeats each member has answered: the proof, for a read, that it still leads.
//!
//! openraft keeps such a record too, but it matches answers to appends by log id. An append without entries has the id of the one before it, so a
//! late answer to that one counts for both, and seems to be as new as the second. A leader that was replaced meanwhile would serve a stale read.
//! Here an answer counts only for the heartbeat that it answers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};

use tokio::sync::watch;
use tokio::time::Instant;
use zyflow_storage::types::NodeId;

/// When a heartbeat was sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Sent {
    pub(crate) term: u64,
    /// The newest round of reads that had begun. A clock can't tell that: it may show one time before and after.
    pub(crate) round: u64,
    pub(crate) at: Instant,
}

/// See the module.
#[derive(Debug, Default)]
pub(crate) struct Confirmations {
    round: AtomicU64,
    newest: watch::Sender<BTreeMap<NodeId, Sent>>,
}

impl Confirmations {
    /// Begins a round of reads, and gives its number.
    pub(crate) fn begin_round(&self) -> u64 {
        self.round.fetch_add(1, Ordering::SeqCst) + 1
    }

    /// For a heartbeat that is about to be sent.
    pub(crate) fn stamp(&self, term: u64) -> Sent {
        Sent { term, round: self.round.load(Ordering::SeqCst), at: Instant::now() }
    }

    /// A member has answered that heartbeat, and knew of no other leader.
    pub(crate) fn hear(&self, node: NodeId, sent: Sent) {
        self.newest.send_modify(|newest| {
            let known = newest.entry(node).or_insert(sent);
            *known = sent.max(*known);
        });
    }

    /// Waits until a majority of each set of voters has answered a heartbeat that `counts`. The `leader` needn't.
    pub(crate) async fn by_majority(
        &self,
        leader: NodeId,
        voters: &[BTreeSet<NodeId>],
        counts: impl Fn(&Sent) -> bool,
    ) {
        let is_confirmed = |newest: &BTreeMap<NodeId, Sent>| {
            let confirms = |node: &&NodeId| **node == leader || newest.get(node).is_some_and(&counts);
            voters.iter().all(|voters| voters.iter().filter(confirms).count() > voters.len() / 2)
        };
        // The sender is this struct's own.
        drop(self.newest.subscribe().wait_for(is_confirmed).await);
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[test]
    fn it_takes_a_majority_of_the_old_voters_and_of_the_new_ones() {
        let (all, voters) = (Confirmations::default(), [BTreeSet::from([1, 2, 3]), BTreeSet::from([3, 4, 5])]);
        let (early, round) = (all.stamp(7), all.begin_round());
        let is_confirmed = || all.by_majority(1, &voters, |sent| sent.round >= round).now_or_never().is_some();
        all.hear(3, all.stamp(7));
        all.hear(4, early);
        assert!(!is_confirmed());
        all.hear(4, all.stamp(7));
        all.hear(4, early);
        assert!(is_confirmed());
    }
}
