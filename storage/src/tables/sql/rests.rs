//! When a long script rests, so that commits have the processors of a small machine.
//!
//! A low priority isn't enough there: the kernel wakes the threads of a commit on the processors that are free, and so crowds them together
//! beside the script.
//!
//! It rests for as long as commits keep coming, so a few of them cost it little. However many come, it works a tenth of the time, and
//! [`SHARE_MAX`] or half of its time limit in all.

use std::time::{Duration, Instant};

use tokio::sync::watch;
use zyflow_machine::id::Revision;

/// A machine with more processors has enough for the scripts and for the threads of a commit.
const PROCESSORS_MAX: usize = 4;

/// Until then a script doesn't rest: most are over by then, and somebody waits for them.
const LONG_AFTER: Duration = Duration::from_millis(250);

/// Time that rests leave to a script at least, if that is no more than half of its limit: enough to count some hundred thousand tasks.
const SHARE_MAX: Duration = Duration::from_secs(5);

/// One rest: longer than a client that writes without a pause takes from one commit to the next.
const REST: Duration = Duration::from_millis(15);

/// Rests that may follow each other.
const IN_A_ROW_MAX: u32 = 3;

/// It works at least this long after them.
const WORK: Duration = Duration::from_millis(5);

/// The rests of one script.
#[derive(Debug)]
pub(super) struct Rests {
    applied: watch::Receiver<Revision>,
    not_before: Instant,
    in_a_row: u32,
    /// How long it may still rest in all.
    left: Duration,
}

impl Rests {
    /// For a script that begins now and may take `limit`; `None` on a large machine.
    pub(super) fn where_needed(applied: watch::Receiver<Revision>, limit: Duration) -> Option<Self> {
        let is_small = std::thread::available_parallelism().is_ok_and(|count| count.get() <= PROCESSORS_MAX);
        is_small.then(|| Self::new(applied, limit, Instant::now()))
    }

    fn new(applied: watch::Receiver<Revision>, limit: Duration, now: Instant) -> Self {
        let left = limit.saturating_sub(SHARE_MAX.min(limit / 2));
        Self { applied, not_before: now + LONG_AFTER, in_a_row: 0, left }
    }

    /// How long to rest now, if an entry was applied since the last rest began.
    pub(super) fn due(&mut self, now: Instant) -> Option<Duration> {
        if now < self.not_before {
            return None;
        }
        let left = self.left.checked_sub(REST)?;
        if self.in_a_row < IN_A_ROW_MAX && self.applied.has_changed().unwrap_or(false) {
            self.applied.mark_unchanged();
            (self.in_a_row, self.left) = (self.in_a_row + 1, left);
            return Some(REST);
        }
        if self.in_a_row > 0 {
            (self.in_a_row, self.not_before) = (0, now + WORK);
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Milliseconds that a script with a limit of `limit_ms` has worked after `until_ms`, while there is a commit every `every_ms`.
    fn worked_ms(limit_ms: u64, every_ms: u64, until_ms: u64) -> u64 {
        let (applied, begun) = (watch::Sender::new(Revision(0)), Instant::now());
        let mut rests = Rests::new(applied.subscribe(), Duration::from_millis(limit_ms), begun);
        let (mut now_ms, mut worked_ms) = (0, 0);
        while now_ms < until_ms {
            let revision = Revision(now_ms / every_ms);
            applied.send_if_modified(|old| std::mem::replace(old, revision) != revision);
            if let Some(rest) = rests.due(begun + Duration::from_millis(now_ms)) {
                now_ms += u64::try_from(rest.as_millis()).unwrap();
            } else {
                (now_ms, worked_ms) = (now_ms + 1, worked_ms + 1);
            }
        }
        worked_ms
    }

    #[test]
    fn a_script_gives_way_to_commits_early_and_keeps_its_share() {
        for (what, limit_ms, every_ms, until_ms, expected) in [
            ("nothing is committed", 60_000, u64::MAX, 60_000, 60_000..=60_000),
            ("a short script", 10_000, 1, 250, 250..=250),
            ("the first seconds of a long one", 60_000, 1, 2_250, 440..=460),
            ("all of it", 60_000, 1, 60_000, 6_000..=6_300),
            ("the usual limit", 10_000, 1, 10_000, 5_000..=5_015),
            ("a short limit", 2_000, 1, 2_000, 1_000..=1_015),
            ("ten commits a second", 60_000, 100, 60_000, 50_000..=52_000),
        ] {
            let worked = worked_ms(limit_ms, every_ms, until_ms);
            assert!(expected.contains(&worked), "{what}: it has worked for {worked} ms");
        }
    }
}
