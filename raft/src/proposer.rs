//! Commands in, outcomes out: one serial task per node that turns what many ask at once into few large entries.
//!
//! ```text
//!   clients of this node --+                      leads:   seal --> [entry, entry] --> openraft --> outcomes
//!                          +--> queue --> waiting <
//!   forwarded by peers  ---+                      follows: [`forward`] ==stream==> the leader's queue
//!                                                 neither: wait for a leader, or for the deadline
//! ```
//!
//! While [`WRITES_IN_FLIGHT`] writes are under way, what comes gathers: group commit without a timer. A command is answered
//! exactly once. Whether one that was not answered may have happened is kept in its [`Phase`]: as long as it only waited,
//! certainly not; after it was handed to the log or to a leader, perhaps, unless whoever had it says no. After a change of
//! leader a command of unknown fate is proposed again if it carries a request id (the machine answers a repetition with
//! the first outcome), and otherwise reported as lost. A later try that is refused says nothing about the earlier one, so from
//! then on no answer claims that nothing happened.
//!
//! A command whose turn won't come in its caller's time is refused at once, by the [`pace`] at which the queue empties. So is a large one for which
//! there is no [`room`] in memory.
//!
//! Permissions are checked before a command comes here (`node`, `rights`).

pub(crate) mod answer;
pub(crate) mod batch;
pub(crate) mod forward;
pub(crate) mod pace;
pub(crate) mod room;
mod run;

use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, mpsc, oneshot};
use tokio::time::Instant;
use zyflow_machine::command::Command;
use zyflow_machine::outcome::Outcome;

use crate::error::ProposeError;

pub(crate) use run::Proposer;

/// Writes under way at once. Measured (`./x bench propose_cost`): with one, the log idles while the outcome travels; more
/// than two only make entries smaller.
pub const WRITES_IN_FLIGHT: usize = 2;
/// Records that the commands of one write may change before it takes no further one. It keeps writes short where commands are large, so that the
/// queue moves evenly and its [`pace`] can be known.
pub const CHANGES_PER_WRITE_MAX: usize = 1024;
/// The same for one entry. A node has all rows of an entry decoded at once; this many still fit the processor's cache.
pub const CHANGES_PER_ENTRY_MAX: usize = 256;
/// Bytes of the commands of one write before it takes no further one: 2 MiB. They are encoded and sealed on the consensus thread, without a pause.
pub const BYTES_PER_WRITE_MAX: usize = 2 << 20;
/// Entries in one write.
pub const ENTRIES_PER_WRITE_MAX: usize = 4;
/// Bytes of an entry before it is sealed, past which its commands are spread over more entries: 1 MiB.
pub const ENTRY_BYTES_TARGET: usize = 1 << 20;
/// Proposals that wait in the queue; past this, proposing waits.
pub const PROPOSALS_QUEUED_MAX: usize = 8192;
/// Proposals that the proposer holds because it can't pass them on.
pub const PROPOSALS_WAITING_MAX: usize = 8192;
/// How long a refused proposal rests before it is tried again, unless the leader changes before.
pub(crate) const RETRY_PAUSE: Duration = Duration::from_millis(10);

/// One command on its way.
#[derive(Debug)]
pub(crate) struct Proposal {
    pub(crate) command: Command,
    pub(crate) ticket: Ticket,
}

/// Everything about a proposal but its command.
#[derive(Debug)]
pub(crate) struct Ticket {
    pub(crate) since: Instant,
    pub(crate) deadline: Instant,
    pub(crate) phase: Arc<Phase>,
    pub(crate) share: room::Share,
    pub(crate) reply: Reply,
}

/// Whom to answer.
#[derive(Debug)]
pub(crate) enum Reply {
    /// A caller in this process.
    Client(oneshot::Sender<Result<Outcome, ProposeError>>),
    /// A peer that forwarded it.
    Peer {
        /// The peer's name for it.
        number: u64,
        /// To the stream of answers.
        answers: mpsc::UnboundedSender<(u64, Answer)>,
        /// One of those that bound how much a peer may have under way.
        _permit: OwnedSemaphorePermit,
    },
}

/// How a proposal ended.
#[derive(Debug)]
pub(crate) enum Answer {
    /// The machine decided.
    Outcome(Outcome),
    /// This node doesn't lead. Only for peers: this node's own proposals wait.
    NotLeader,
    /// It failed.
    Error(ProposeError),
}

impl Ticket {
    /// Answers; the caller may be gone. An error of the last try says nothing of an earlier one whose answer was lost.
    pub(crate) fn answer(self, answer: Answer) {
        let answer = match answer {
            Answer::Error(error) if self.phase.is_in_doubt() => Answer::Error(error.after_a_lost_try()),
            Answer::NotLeader if self.phase.is_in_doubt() => {
                Answer::Error(ProposeError::Lost { reason: "this node stopped leading".to_owned() })
            }
            Answer::Outcome(_) | Answer::NotLeader | Answer::Error(_) => answer,
        };
        match (self.reply, answer) {
            (Reply::Client(tx), Answer::Outcome(outcome)) => drop(tx.send(Ok(outcome))),
            (Reply::Client(tx), Answer::Error(error)) => drop(tx.send(Err(error))),
            (Reply::Client(tx), Answer::NotLeader) => {
                drop(tx.send(Err(ProposeError::Lost { reason: "this node stopped leading".to_owned() })));
            }
            (Reply::Peer { number, answers, .. }, answer) => drop(answers.send((number, answer))),
        }
    }

    /// Whether it came from a peer.
    pub(crate) fn is_forwarded(&self) -> bool {
        matches!(self.reply, Reply::Peer { .. })
    }

    /// Whether nobody waits for the answer any more.
    pub(crate) fn is_abandoned(&self) -> bool {
        match &self.reply {
            Reply::Client(tx) => tx.is_closed(),
            Reply::Peer { answers, .. } => answers.is_closed(),
        }
    }
}

/// How far a proposal got, shared by the task that has it and the caller that waits.
///
/// ```text
///                  +------- withdraw: that try did nothing -------+
///                  v                                              |
///   +--------> waiting --------------- submit ---------------> submitted
///   |              |                                              |
///   |              +-- abandon, if not in doubt --> abandoned     |
///   +----------- lose: its answer is lost, in doubt for ever -----+
/// ```
#[derive(Debug, Default)]
pub(crate) struct Phase(AtomicU8);

/// A try is under way.
const SUBMITTED: u8 = 1;
/// The answer to a try was lost: whatever becomes of later ones, it may have happened.
const IN_DOUBT: u8 = 2;
/// The caller was told that it won't happen.
const ABANDONED: u8 = 4;

impl Phase {
    /// It is being handed on, from now on it may happen. `false`: the caller was told that it won't.
    pub(crate) fn submit(&self) -> bool {
        let submitted = |phase| (phase != ABANDONED).then_some(phase | SUBMITTED);
        let moved = self.0.fetch_update(Ordering::AcqRel, Ordering::Acquire, submitted);
        assert!(moved.is_ok_and(|before| before & SUBMITTED == 0) || moved == Err(ABANDONED), "one try at a time");
        moved.is_ok()
    }

    /// It came back, and this try certainly did nothing.
    pub(crate) fn withdraw(&self) {
        let before = self.0.fetch_and(!SUBMITTED, Ordering::AcqRel);
        assert!(before & SUBMITTED != 0, "only a try that is under way is withdrawn");
    }

    /// It came back, and whether this try did anything isn't known.
    pub(crate) fn lose(&self) {
        let before = self.0.swap(IN_DOUBT, Ordering::AcqRel);
        assert!(before & SUBMITTED != 0, "only a try that is under way is lost");
    }

    /// The caller gives up. `true`: it certainly won't happen.
    pub(crate) fn abandon(&self) -> bool {
        self.0.compare_exchange(0, ABANDONED, Ordering::AcqRel, Ordering::Acquire).is_ok()
    }

    /// Whether it may have happened, now or by an earlier try.
    pub(crate) fn may_have_happened(&self) -> bool {
        self.0.load(Ordering::Acquire) & (SUBMITTED | IN_DOUBT) != 0
    }

    /// Whether the answer to an earlier try was lost.
    pub(crate) fn is_in_doubt(&self) -> bool {
        self.0.load(Ordering::Acquire) & IN_DOUBT != 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::Fate;

    #[test]
    fn a_caller_that_gave_up_in_time_is_told_the_truth() {
        let phase = Phase::default();
        assert!(phase.abandon());
        assert!(!phase.submit(), "it must not happen any more");
    }

    #[test]
    fn what_was_handed_on_may_happen_until_it_came_back() {
        let phase = Phase::default();
        assert!(phase.submit());
        assert!(!phase.abandon() && phase.may_have_happened());
        phase.withdraw();
        assert!(!phase.may_have_happened() && phase.abandon());
    }

    #[test]
    fn a_second_try_that_did_nothing_does_not_answer_for_the_first() {
        let phase = Phase::default();
        assert!(phase.submit());
        phase.lose();
        assert!(phase.submit());
        phase.withdraw();
        assert!(phase.may_have_happened() && !phase.abandon(), "the first try may have happened");
    }

    #[tokio::test]
    async fn a_refusal_after_a_lost_try_is_told_as_doubt() {
        let refusals = [
            ProposeError::DiskFull { free: 1, needed: 2 },
            ProposeError::Overloaded { backlog: 2, limit: 1 },
            ProposeError::ClockAhead { ahead: Duration::from_hours(1) },
            ProposeError::NoQuorum { reach: crate::error::Reach::default(), fate: Fate::Nothing },
            ProposeError::DeadlineExceeded { waited: Duration::from_secs(1), fate: Fate::Nothing },
            ProposeError::Stopping(Fate::Nothing),
        ];
        for refusal in refusals {
            let (reply, answered) = oneshot::channel();
            let phase = Arc::new(Phase::default());
            assert!(phase.submit());
            phase.lose();
            let now = Instant::now();
            let ticket =
                Ticket { since: now, deadline: now, phase, share: room::Share::default(), reply: Reply::Client(reply) };
            ticket.answer(Answer::Error(refusal));
            let told = answered.await.unwrap().unwrap_err().to_string();
            assert!(!told.contains(&Fate::Nothing.to_string()) && told.contains(&Fate::Unknown.to_string()), "{told}");
        }
    }
}
