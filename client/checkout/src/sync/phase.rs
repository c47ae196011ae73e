//! The state machine of one file. All its transitions are here.
//!
//! ```text
//!                                    ┌─▶ Synced ─────────────────────────┐
//!   Unread ─▶ due: a pass ends in ───┼─▶ Waiting ────── timer ───────────┤ or any event
//!                ▲                   ├─▶ Behind ─────── revision applied ┤ about the file
//!                │                   └─▶ InFlight ───── response only ───┤
//!                └───────────────────────────────────────────────────────┘
//! ```

use tokio::time::Instant;
use zyflow_machine::id::Revision;

use super::wait::Wait;
use crate::config::Timing;
use crate::status::FileState;

/// The backoff grows to 32 times the first pause.
const RETRY_DOUBLINGS_MAX: u32 = 5;

#[derive(Clone, Debug, PartialEq, Eq)]
enum Phase {
    Unread,
    Synced,
    Waiting(FileState),
    Behind(Revision),
    InFlight,
}

/// A file's phase, and the time of its next pass.
#[derive(Debug)]
pub(super) struct Progress {
    phase: Phase,
    due: Option<Instant>,
    retries: u32,
}

impl Progress {
    pub(super) fn new(now: Instant) -> Self {
        Self { phase: Phase::Unread, due: Some(now), retries: 0 }
    }

    pub(super) fn status(&self) -> &FileState {
        match &self.phase {
            Phase::Unread => &FileState::Unknown,
            Phase::Synced => &FileState::Synced,
            Phase::Waiting(status) => status,
            Phase::Behind(_) | Phase::InFlight => &FileState::Syncing,
        }
    }

    pub(super) fn is_synced(&self) -> bool {
        self.phase == Phase::Synced
    }

    pub(super) fn is_failing(&self) -> bool {
        self.retries > 0
    }

    /// Whether it has waited through every step of the backoff.
    pub(super) fn is_backed_off(&self) -> bool {
        self.retries > RETRY_DOUBLINGS_MAX + 1
    }

    pub(super) fn due(&self) -> Option<Instant> {
        self.due.filter(|_| self.phase != Phase::InFlight)
    }

    pub(super) fn awaited_revision(&self) -> Option<Revision> {
        if let Phase::Behind(revision) = self.phase { Some(revision) } else { None }
    }

    /// Schedules a pass for this time at the latest.
    pub(super) fn schedule(&mut self, at: Instant) {
        self.due = Some(self.due.map_or(at, |due| due.min(at)));
    }

    pub(super) fn unschedule(&mut self) {
        self.due = None;
    }

    /// The awaited response or revision has arrived.
    pub(super) fn resume(&mut self) {
        self.phase = Phase::Waiting(FileState::Syncing);
    }

    pub(super) fn reset_backoff(&mut self) {
        self.retries = 0;
    }

    /// Takes the result of a pass or of a response.
    pub(super) fn advance(&mut self, result: Result<(), Wait>, now: Instant, timing: &Timing) {
        let next = match result {
            Ok(()) => {
                self.reset_backoff();
                Phase::Synced
            }
            Err(Wait::Until(at)) => return self.schedule(at),
            Err(Wait::Hold(at, status)) => {
                self.schedule(at);
                Phase::Waiting(status)
            }
            Err(Wait::Event(status)) => Phase::Waiting(status),
            Err(Wait::Revision(revision)) => Phase::Behind(revision),
            Err(Wait::Response) => Phase::InFlight,
            Err(Wait::Retry(reason)) => {
                self.due = Some(now + timing.retry * 2_u32.pow(self.retries.min(RETRY_DOUBLINGS_MAX)));
                self.retries = self.retries.saturating_add(1);
                Phase::Waiting(FileState::Unsynced(reason))
            }
        };
        if self.phase != Phase::InFlight {
            self.phase = next;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_gets_no_pass_until_its_response_arrives() {
        let (now, timing) = (Instant::now(), Timing::default());
        let mut progress = Progress::new(now);
        for result in [Err(Wait::Response), Ok(()), Err(Wait::Retry(String::new())), Err(Wait::Until(now))] {
            progress.advance(result, now, &timing);
            assert_eq!((progress.due(), progress.status()), (None, &FileState::Syncing));
        }
        progress.resume();
        assert_eq!(progress.due(), Some(now));
    }
}
