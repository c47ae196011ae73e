//! Do the others hold the same state? Digests at exactly one revision, and what a difference means.
//!
//! ```text
//!   own digests at revision R --- judge ----> Same | Disputed: somebody differs | Outvoted: a majority agrees on another
//!                                   ^
//!   voters' digests at R -----------+    asked over the peer protocol, each waits until it has applied R
//! ```
//! One node alone can't tell who is wrong, so only a majority of all voters that agrees on another value makes a node stop. It has to be a
//! majority of programs that know the same level as this one, and they have to disagree about the records: sessions hold what clients were
//! told to the letter, which no node should stop for.
//!
//! Deliberately not here: when to ask, and what else is done about it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use tokio::time::{Instant, timeout_at};
use tracing::{debug, error};
use zyflow_machine::id::Revision;
use zyflow_machine::{Digest, Level};
use zyflow_storage::tables::Digests;
use zyflow_storage::types::NodeId;

use crate::config::millis;
use crate::consensus::Consensus;
use crate::network::peers::Lane;
use crate::network::proto;
use crate::shared::Shared;

/// What the others' digests say about one's own.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// Nobody who answered has another.
    Same,
    /// These have another, and are no majority that agrees on it.
    Disputed(BTreeSet<NodeId>),
    /// These are a majority of the voters, and have one and the same other digest.
    Outvoted(BTreeSet<NodeId>),
}

/// What another node says of its state at the same revision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PeerDigests {
    /// Of all records; `None` = it is of the first release, which only tells the other one.
    pub rows: Option<Digest>,
    /// Of all records and sessions.
    pub whole: Digest,
    /// The highest level that its program knows.
    pub knows: Level,
}

impl PeerDigests {
    fn differs_from(&self, own: Digests) -> bool {
        self.rows.map_or(self.whole != own.whole, |rows| rows != own.rows)
    }
}

/// What `others` say about `own`, of which only voters count.
#[must_use]
pub fn judge(own: Digests, others: &BTreeMap<NodeId, PeerDigests>, voters: &BTreeSet<NodeId>) -> Verdict {
    let differing = others.iter().filter(|(node, said)| voters.contains(node) && said.differs_from(own));
    let differing: BTreeMap<NodeId, PeerDigests> = differing.map(|(node, said)| (*node, *said)).collect();
    let mut by_rows: BTreeMap<Digest, BTreeSet<NodeId>> = BTreeMap::new();
    for (node, said) in differing.iter().filter(|(_, said)| said.knows == Level::NEWEST) {
        if let Some(rows) = said.rows {
            by_rows.entry(rows).or_default().insert(*node);
        }
    }
    match by_rows.into_values().find(|nodes| nodes.len() > voters.len() / 2) {
        Some(majority) => Verdict::Outvoted(majority),
        None if differing.is_empty() => Verdict::Same,
        None => Verdict::Disputed(differing.into_keys().collect()),
    }
}

impl Consensus {
    /// The digests of the other voters at exactly this revision, as far as they have it and answer by the deadline.
    pub async fn digests_of_others(&self, revision: Revision, deadline: Instant) -> BTreeMap<NodeId, PeerDigests> {
        let shared = &self.inner.shared;
        let own = shared.config.node_id;
        let voters = shared.status().voters.into_iter().filter(|(node, _)| *node != own);
        let asking = voters.map(|(node, address)| async move {
            let digests = ask(shared, node, &address, revision, deadline).await;
            digests.map(|digests| (node, digests))
        });
        join_all(asking).await.into_iter().flatten().collect()
    }

    /// All voters.
    #[must_use]
    pub fn voters(&self) -> BTreeSet<NodeId> {
        self.inner.shared.voters()
    }

    /// Takes this node out of service for good, because its state can't be believed: it hands leadership over, takes no part any more, and
    /// refuses proposals and every read. Unlike with a fatal error its process stays, so that people can look.
    pub async fn quarantine(&self, reason: String) {
        error!(reason, "this node's state is inconsistent: it has stopped serving");
        self.hand_over().await;
        self.inner.shared.out_of_service.send_replace(Some(reason.into()));
    }
}

async fn ask(
    shared: &Arc<Shared>,
    node: NodeId,
    address: &str,
    revision: Revision,
    deadline: Instant,
) -> Option<PeerDigests> {
    if shared.failure().is_some() {
        return None;
    }
    let mut client = shared.peers.client(node, address, Lane::Pulse);
    let patience = deadline.saturating_duration_since(Instant::now());
    let request = proto::DigestRequest {
        from: shared.config.node_id,
        to: node,
        revision: revision.0,
        timeout_ms: millis(patience / 2),
    };
    let reply = match timeout_at(deadline, client.digest(request)).await {
        Ok(Ok(reply)) => reply.into_inner(),
        Ok(Err(status)) => {
            shared.peers.note_refusal(node, &status);
            debug!(node, %status, "cannot get a node's digest");
            return None;
        }
        Err(_elapsed) => return None,
    };
    let digest = |bytes: Bytes| <[u8; 32]>::try_from(bytes.as_ref()).ok().map(Digest::from_bytes);
    let knows = Level(u16::try_from(reply.knows).unwrap_or(u16::MAX)).max(Level::FIRST);
    Some(PeerDigests { rows: reply.rows.and_then(digest), whole: digest(reply.digest?)?, knows })
}

impl Shared {
    /// The answer to another node that asks.
    pub(crate) async fn digests_for_peer(&self, revision: Revision, patience: Duration) -> Option<Digests> {
        let mut applied = self.tables.applied();
        let reached = applied.wait_for(|applied| *applied >= revision);
        let is_there = timeout_at(Instant::now() + patience, reached).await.is_ok_and(|reached| reached.is_ok());
        // A node that has failed has no digest to tell.
        if is_there { self.tables.digests_at(revision).ok().flatten() } else { None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn digest(seed: u8) -> Digest {
        Digest::from_bytes([seed; 32])
    }

    /// Of a program like this one.
    fn says(seed: u8) -> PeerDigests {
        PeerDigests { rows: Some(digest(seed)), whole: digest(seed), knows: Level::NEWEST }
    }

    fn judged(others: &[(NodeId, PeerDigests)], voters: &[NodeId]) -> Verdict {
        let own = Digests { rows: digest(0), whole: digest(0) };
        judge(own, &others.iter().copied().collect(), &voters.iter().copied().collect())
    }

    fn check(others: &[(NodeId, u8)], voters: &[NodeId]) -> Verdict {
        let others: Vec<_> = others.iter().map(|(node, seed)| (*node, says(*seed))).collect();
        judged(&others, voters)
    }

    #[test]
    fn programs_that_know_other_levels_stop_nobody() {
        let first = PeerDigests { rows: None, whole: digest(9), knows: Level::FIRST };
        assert_eq!(judged(&[(2, first), (3, first)], &[1, 2, 3]), Verdict::Disputed([2, 3].into()));
        let newer = PeerDigests { knows: Level(Level::NEWEST.0 + 1), ..says(9) };
        assert_eq!(judged(&[(2, newer), (3, newer)], &[1, 2, 3]), Verdict::Disputed([2, 3].into()));
        assert_eq!(judged(&[(2, newer), (3, says(9))], &[1, 2, 3]), Verdict::Disputed([2, 3].into()));
    }

    #[test]
    fn what_clients_were_told_in_other_words_is_no_difference() {
        let reworded = PeerDigests { whole: digest(9), ..says(0) };
        assert_eq!(judged(&[(2, reworded), (3, reworded)], &[1, 2, 3]), Verdict::Same);
    }

    #[test]
    fn a_majority_of_all_voters_has_to_agree_on_another() {
        assert_eq!(check(&[(2, 9), (3, 9)], &[1, 2, 3]), Verdict::Outvoted([2, 3].into()));
        assert_eq!(check(&[(2, 9), (3, 9), (4, 0)], &[1, 2, 3, 4]), Verdict::Disputed([2, 3].into()));
        assert_eq!(check(&[(2, 9), (3, 9), (4, 9)], &[1, 2, 3, 4, 5]), Verdict::Outvoted([2, 3, 4].into()));
    }

    #[test]
    fn without_one_it_is_a_dispute() {
        assert_eq!(check(&[(2, 9), (3, 8)], &[1, 2, 3]), Verdict::Disputed([2, 3].into()));
        assert_eq!(check(&[(2, 9)], &[1, 2, 3]), Verdict::Disputed([2].into()), "the third doesn't answer");
        assert_eq!(check(&[(2, 9)], &[1, 2]), Verdict::Disputed([2].into()), "one of two is no majority");
    }

    #[test]
    fn learners_and_silence_say_nothing() {
        assert_eq!(check(&[], &[1, 2, 3]), Verdict::Same);
        assert_eq!(check(&[(2, 0), (3, 0)], &[1, 2, 3]), Verdict::Same);
        assert_eq!(check(&[(4, 9), (5, 9)], &[1, 2, 3]), Verdict::Same);
        // A learner that differs is outvoted like any other node.
        assert_eq!(check(&[(1, 9), (2, 9)], &[1, 2, 3]), Verdict::Outvoted([1, 2].into()));
    }
}
