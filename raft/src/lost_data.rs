//! Notices a node that comes back under its old id without what it had: an empty data folder, or an old copy of one.
//!
//! ```text
//!   leader, candidate -- "you had the log up to 117" --> node: has it? else it has lost its data, says why, and takes no part any more
//!   leader            -- "1 had 119, 2 had 117, 3 had 119" --> everybody remembers, for when they lead
//! ```
//! Such a node has forgotten entries that count as stored on a majority, and votes. Counted again, it could help to elect somebody who lacks
//! what was acknowledged. So it is refused before openraft hears of it, and joins under a new id.
//!
//! What each member had is remembered by all, in memory only. Where all were restarted nobody knows, and a voter without a log is taken for one
//! that was never reached: it gets the log, and votes only then ([`EMPTY_VOTES_MAX`](crate::config::EMPTY_VOTES_MAX)).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use openraft::async_runtime::watch::WatchReceiver;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::watch;
use tonic::Status;
use tracing::error;
use zyflow_storage::types::{NodeId, Vote};

use crate::network::proto;
use crate::shared::Shared;

/// Up to where each member has had the log.
#[derive(Debug, Default)]
pub(crate) struct LogEnds(Mutex<Known>);

#[derive(Debug, Default)]
struct Known {
    /// What the members answered this node while it led: under which vote, and their last entry that was the same as here.
    answered: BTreeMap<NodeId, (Vote, u64)>,
    /// The last entry that each had and that was committed. Nothing takes it back.
    kept: BTreeMap<NodeId, u64>,
}

impl Known {
    fn keep(&mut self, node: NodeId, index: u64) {
        let kept = self.kept.entry(node).or_insert(index);
        *kept = index.max(*kept);
    }
}

impl LogEnds {
    fn known(&self) -> MutexGuard<'_, Known> {
        self.0.lock()
    }

    /// A member answered this leader that it has everything up to this entry.
    pub(crate) fn hear(&self, node: NodeId, vote: &Vote, matching: u64) {
        let mut known = self.known();
        let answered = known.answered.entry(node).or_insert((*vote, matching));
        *answered = if answered.0 == *vote { (*vote, matching.max(answered.1)) } else { (*vote, matching) };
    }

    /// This leader knows that everything up to this entry is committed.
    pub(crate) fn commit(&self, node: NodeId, vote: &Vote, committed: u64) {
        let mut known = self.known();
        if let Some((_, answered)) = known.answered.get(&node).filter(|(under, _)| under == vote).copied() {
            known.keep(node, answered.min(committed));
        }
    }

    /// Whether a member that says it lacks an entry told this same leader before that it has it.
    pub(crate) fn contradict(&self, node: NodeId, vote: &Vote, lacking: u64) -> bool {
        let mut known = self.known();
        let answered = known.answered.get(&node).filter(|(under, had)| under == vote && *had >= lacking).copied();
        if let Some((_, had)) = answered {
            known.keep(node, had);
        }
        answered.is_some()
    }

    /// Notes that a member has had a committed entry.
    pub(crate) fn note(&self, node: NodeId, index: u64) {
        self.known().keep(node, index);
    }

    /// The last committed entry that a member has had, as far as this node knows.
    pub(crate) fn of(&self, node: NodeId) -> Option<u64> {
        self.known().kept.get(&node).copied()
    }

    /// What this node knows of all members, for the others.
    pub(crate) fn all(&self) -> Vec<proto::MemberLog> {
        self.known().kept.iter().map(|(node, had)| proto::MemberLog { node: *node, had: *had }).collect()
    }

    /// What a leader knows of all members.
    pub(crate) fn learn(&self, members: &[proto::MemberLog]) {
        let mut known = self.known();
        for member in members {
            known.keep(member.node, member.had);
        }
    }

    /// Forgets those who are no members any more.
    pub(crate) fn retain(&self, members: &BTreeSet<NodeId>) {
        let mut known = self.known();
        known.answered.retain(|node, _| members.contains(node));
        known.kept.retain(|node, _| members.contains(node));
    }
}

/// Takes a node out of service for good, unless it is already; whether this did it.
pub(crate) fn leave_service(out_of_service: &watch::Sender<Option<Arc<str>>>, reason: &str) -> bool {
    out_of_service.send_if_modified(|known| {
        let is_first = known.is_none();
        if is_first {
            *known = Some(reason.into());
        }
        is_first
    })
}

/// Why a node that has lost its data serves nothing, for people.
fn reason(node: NodeId, had: u64) -> String {
    format!(
        "it has lost its data: it had the log up to entry {had}, and doesn't have that any more. Run `zyflow cluster remove {node}`, and let the \
         machine join again under a new id"
    )
}

/// Whether a member refuses a call because it has lost its data.
pub(crate) fn is_loss(status: &Status) -> bool {
    status.code() == tonic::Code::FailedPrecondition
}

impl Shared {
    /// The last entry that is safe here, in the log or in a snapshot. Never less than what this node has told anybody.
    fn log_end(&self) -> Option<u64> {
        let durable = *self.log.durable_watermark().borrow();
        // While a snapshot is installed, the log may be shorter than it was before; what openraft has accepted isn't.
        let metrics = self.raft.metrics();
        let (snapshot, accepted) = {
            let metrics = metrics.borrow_watched();
            (metrics.snapshot.map(|id| id.index), metrics.last_log_index)
        };
        // Revision 0 is that of an empty state.
        let applied = Some(self.tables.applied().borrow().0).filter(|applied| *applied > 0);
        durable.max(snapshot).max(accepted).max(applied)
    }

    /// Holds what others know of this node's log against what is here. One that has lost a part of it leaves service.
    pub(crate) fn check_log_end(&self, had: Option<u64>) -> Result<(), Status> {
        let Some(had) = had.filter(|had| self.log_end() < Some(*had)) else { return Ok(()) };
        let node = self.config.node_id;
        let reason = reason(node, had);
        if leave_service(&self.out_of_service, &reason) {
            error!(reason, "this node has stopped serving and voting");
        }
        // The only refusal with this code, see `is_loss`.
        Err(Status::failed_precondition(reason))
    }

    /// Notes which members there are.
    pub(crate) fn note_members(&self, members: &BTreeSet<NodeId>) {
        if !members.is_empty() {
            self.peers.log_ends.retain(members);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_was_committed_is_held_against_a_node() {
        let (log_ends, vote) = (LogEnds::default(), Vote::new_committed(3, 1));
        log_ends.commit(2, &vote, 9);
        assert_eq!(log_ends.of(2), None, "it has answered nothing yet");
        log_ends.hear(2, &vote, 12);
        log_ends.hear(2, &vote, 11);
        log_ends.commit(2, &vote, 9);
        assert_eq!(log_ends.of(2), Some(9));
        // Under the next vote it may have lost 10 to 12 to another leader.
        let next = Vote::new_committed(5, 1);
        log_ends.commit(2, &next, 20);
        log_ends.hear(2, &next, 10);
        log_ends.commit(2, &next, 20);
        assert_eq!(log_ends.of(2), Some(10));
    }

    #[test]
    fn a_member_contradicts_itself_only_towards_the_same_leader() {
        let (log_ends, vote) = (LogEnds::default(), Vote::new_committed(3, 1));
        log_ends.hear(2, &vote, 12);
        assert!(!log_ends.contradict(2, &vote, 13));
        assert!(!log_ends.contradict(2, &Vote::new_committed(5, 1), 12));
        assert!(!log_ends.contradict(3, &vote, 12));
        assert_eq!(log_ends.of(2), None);
        assert!(log_ends.contradict(2, &vote, 12));
        assert_eq!(log_ends.of(2), Some(12));
    }

    #[test]
    fn what_one_knows_all_learn_until_the_member_is_gone() {
        let (leader, other) = (LogEnds::default(), LogEnds::default());
        leader.note(2, 7);
        leader.note(3, 8);
        other.note(2, 9);
        other.learn(&leader.all());
        assert_eq!((other.of(2), other.of(3)), (Some(9), Some(8)));
        other.retain(&BTreeSet::from([2]));
        assert_eq!((other.of(2), other.of(3)), (Some(9), None));
    }
}
