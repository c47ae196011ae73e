//! When a long script rests, so that commits have the processors of a small machine.
//!
//! A low priority isn't enough there: the kernel wakes the threads of a commit on the processors that are free, and so crowds them together
//! beside the script (docs/figures.md#hangs).

use std::time::{Duration, Instant};

use tokio::sync::watch;
use zyflow_machine::id::Revision;

/// A machine with more processors has enough for the scripts and for the threads of a commit.
const PROCESSORS_MAX: usize = 4;

/// Until then a script doesn't rest: rests count against its time, and this is all that a usual one has.
const LONG_AFTER: Duration = Duration::from_secs(10);

/// It works at least this long between two rests, however much is committed.
const WORK: Duration = Duration::from_millis(5);

const REST: Duration = Duration::from_millis(50);

/// The rests of one script.
#[derive(Debug)]
pub(super) struct Rests {
    applied: watch::Receiver<Revision>,
    not_before: Instant,
}

impl Rests {
    /// For a script that begins now; `None` on a large machine.
    pub(super) fn where_needed(applied: watch::Receiver<Revision>) -> Option<Self> {
        let is_small = std::thread::available_parallelism().is_ok_and(|count| count.get() <= PROCESSORS_MAX);
        is_small.then(|| Self { applied, not_before: Instant::now() + LONG_AFTER })
    }

    /// How long to rest now, if an entry was applied since the last rest began.
    pub(super) fn due(&mut self, now: Instant) -> Option<Duration> {
        if now < self.not_before || !self.applied.has_changed().unwrap_or(false) {
            return None;
        }
        self.applied.mark_unchanged();
        self.not_before = now + REST + WORK;
        Some(REST)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_long_script_rests_and_only_for_commits_and_it_works_in_between() {
        let (applied, begun) = (watch::Sender::new(Revision(1)), Instant::now());
        let long = begun + LONG_AFTER;
        let mut rests = Rests { applied: applied.subscribe(), not_before: long };
        applied.send_replace(Revision(2));
        assert_eq!([begun, long].map(|now| rests.due(now)), [None, Some(REST)]);
        applied.send_replace(Revision(3));
        assert_eq!([REST, REST + WORK, REST * 9].map(|later| rests.due(long + later)), [None, Some(REST), None]);
    }
}
