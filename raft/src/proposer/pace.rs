//! How fast the proposer's queue empties, and so whether a command's turn comes in its caller's time.
//!
//! ```text
//!   commands waiting  |      /\/\/\        the queue stands: what leaves it meanwhile is all that this node can do
//!                     |_____/      \____
//!                           ^ begin    ^ rest
//! ```
//! Only a queue that stands tells how much can be done: while it empties between writes, a slow trickle only means that little is
//! asked for. So a burst into an idle node is never refused, and what it can't do in time is told so when the time is up.
//!
//! A follower's own queue doesn't stand, because the leader refuses quickly. So a follower repeats the leader's refusal for a moment, and spares both of
//! them the work of forwarding.
//!
//! Pure: the time is an argument.

use std::time::Duration;

use tokio::time::Instant;

use crate::error::ProposeError;
use crate::network::wire::len_u64;

/// A queue has to stand for so long before anything is concluded from it: several writes, and longer than a slow sync.
const STANDING_MIN: Duration = Duration::from_millis(250);
/// What is older than this counts half: the pace follows a load that changes within seconds.
const HALF_LIFE: Duration = Duration::from_secs(2);
/// The longest that a follower repeats the leader's refusal.
const REPEATED_MAX: Duration = Duration::from_millis(100);

/// The pace at which the queue of one node empties.
#[derive(Debug, Default)]
pub(crate) struct Pace {
    /// Since when it stands, or half of that time where it was long.
    since: Option<Instant>,
    /// Commands that left it since then.
    left: usize,
    /// How many wait.
    waiting: usize,
    /// How long a write takes from the queue to the answers at least: the shortest of the last ones.
    write: Duration,
    repeated: Option<Repeated>,
}

/// The leader's refusal, as a follower repeats it.
#[derive(Debug)]
struct Repeated {
    refusal: ProposeError,
    /// Whoever waits longer than this may still have their turn.
    patience: Duration,
    until: Instant,
}

impl Pace {
    /// Notes that `left` commands were passed on and `waiting` couldn't be.
    pub(crate) fn passed_on(&mut self, left: usize, waiting: usize, now: Instant) {
        self.waiting = waiting;
        if waiting == 0 {
            self.rest();
            return;
        }
        let since = *self.since.get_or_insert(now);
        self.left += left;
        let stood = now.saturating_duration_since(since);
        if stood > 2 * HALF_LIFE {
            self.since = Some(since + stood / 2);
            self.left /= 2;
        }
    }

    /// Notes that a write was answered.
    pub(crate) fn wrote(&mut self, took: Duration) {
        // It grows by a quarter with each longer one, so that large writes in between refuse nobody whom a small one would serve.
        self.write = if self.write.is_zero() { took } else { took.min(self.write + self.write / 4) };
    }

    /// The queue is empty, or stands for a reason that says nothing about the pace: nobody leads, or the leader may not write.
    pub(crate) fn rest(&mut self) {
        (self.since, self.left, self.waiting) = (None, 0, 0);
    }

    /// Notes how the leader has refused a command that could take `patience`, while `own` others of this node were with it.
    pub(crate) fn leader_refused(&mut self, refusal: &ProposeError, patience: Duration, own: usize, now: Instant) {
        let ProposeError::Overloaded { backlog, .. } = *refusal else { return };
        // Far shorter than the leader's queue, which so never runs empty; and a node that isn't the cause keeps its chance at the leader.
        let percent = u32::try_from(len_u64(own).min(backlog) * 100 / backlog.max(1)).unwrap_or(100);
        let until = now + (patience / 16).min(REPEATED_MAX) * percent / 100;
        self.repeated = Some(Repeated { refusal: refusal.clone(), patience: patience + patience / 8, until });
    }

    /// Why a new command that may take `patience` needn't even be looked at.
    pub(crate) fn early_refusal(&self, patience: Duration, now: Instant) -> Option<ProposeError> {
        match &self.repeated {
            Some(repeated) if now < repeated.until && patience <= repeated.patience => Some(repeated.refusal.clone()),
            Some(_) | None => self.refusal_of_new(self.waiting, patience, now),
        }
    }

    /// Why a command isn't let into the queue behind `ahead` others.
    pub(crate) fn refusal_of_new(&self, ahead: usize, patience: Duration, now: Instant) -> Option<ProposeError> {
        // The pace varies: a queue that is filled to the last moment has many answers come just too late.
        self.refusal(ahead, patience * 3 / 4, now)
    }

    /// Why a command behind `ahead` others that may take `patience` is refused now; `None`: its turn may come in time.
    pub(crate) fn refusal(&self, ahead: usize, patience: Duration, now: Instant) -> Option<ProposeError> {
        let stood = now.saturating_duration_since(self.since?);
        if stood < STANDING_MIN {
            return None;
        }
        let room = patience.saturating_sub(self.write);
        let served = self.left.saturating_mul(millis(room)) / millis(stood).max(1);
        // Even where nothing left the queue for a while, the next moment may be better than the last.
        let is_late = if self.left == 0 { room < stood } else { served <= ahead };
        (is_late || room.is_zero()).then(|| self.overloaded(ahead, served))
    }

    /// Why a command whose turn has come isn't begun any more: a write takes longer than its caller waits.
    pub(crate) fn refusal_of_late(&self, patience: Duration, now: Instant) -> Option<ProposeError> {
        let stood = now.saturating_duration_since(self.since?);
        (stood >= STANDING_MIN && patience <= self.write).then(|| self.overloaded(self.waiting, self.left))
    }

    /// The verdict on a command whose time ran out in the queue; `None`: not because of the queue.
    pub(crate) fn verdict(&self) -> Option<ProposeError> {
        self.since.map(|_| self.overloaded(self.waiting, self.left))
    }

    fn overloaded(&self, ahead: usize, served: usize) -> ProposeError {
        ProposeError::Overloaded { backlog: len_u64(ahead.max(self.waiting)), limit: len_u64(served) }
    }
}

fn millis(duration: Duration) -> usize {
    usize::try_from(duration.as_millis()).unwrap_or(usize::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// A queue that has stood for a second, while 1000 commands left it and 5000 waited.
    fn standing() -> (Pace, Instant) {
        let (mut pace, began) = (Pace::default(), Instant::now());
        pace.passed_on(0, 5000, began);
        for at in 1..=10 {
            pace.passed_on(100, 5000, began + SECOND / 10 * at);
        }
        (pace, began + SECOND)
    }

    #[test]
    fn a_turn_that_comes_in_time_is_waited_for() {
        let (pace, now) = standing();
        assert_eq!(pace.refusal(5000, 6 * SECOND, now), None);
        assert_eq!(pace.refusal(0, SECOND / 10, now), None);
    }

    #[test]
    fn a_turn_that_comes_too_late_is_refused_at_once() {
        let (pace, now) = standing();
        let refusal = Some(ProposeError::Overloaded { backlog: 5000, limit: 4000 });
        assert_eq!(pace.refusal(5000, 4 * SECOND, now), refusal);
    }

    #[test]
    fn the_write_itself_is_counted() {
        let (mut pace, now) = standing();
        pace.wrote(SECOND);
        assert_eq!(pace.refusal(5000, 7 * SECOND, now), None);
        assert!(pace.refusal(5000, 6 * SECOND, now).is_some());
        assert!(pace.refusal(0, SECOND / 2, now).is_some(), "it would be answered too late");
        pace.wrote(SECOND / 10);
        pace.wrote(SECOND);
        assert_eq!(pace.refusal(0, SECOND / 2, now), None, "a small write takes less");
    }

    #[test]
    fn a_burst_into_an_idle_node_is_taken() {
        let (mut pace, now) = (Pace::default(), Instant::now());
        assert_eq!(pace.refusal(8000, SECOND, now), None);
        pace.passed_on(100, 8000, now);
        assert_eq!(pace.refusal(8000, SECOND, now + STANDING_MIN / 2), None);
        assert!(pace.verdict().is_some(), "whose time runs out in it is told that too much waits");
        pace.passed_on(8000, 0, now + SECOND);
        assert_eq!((pace.refusal(8000, SECOND, now + 2 * SECOND), pace.verdict()), (None, None));
    }

    #[test]
    fn what_the_queue_would_refuse_is_refused_early() {
        let (mut pace, now) = standing();
        assert!(pace.early_refusal(6 * SECOND, now).is_some());
        assert_eq!(pace.early_refusal(7 * SECOND, now), None);
        pace.rest();
        assert_eq!(pace.early_refusal(6 * SECOND, now), None);
    }

    #[test]
    fn a_follower_that_fills_the_leaders_queue_repeats_its_refusal_for_a_moment() {
        let (mut pace, now) = (Pace::default(), Instant::now());
        let refusal = ProposeError::Overloaded { backlog: 1000, limit: 900 };
        pace.leader_refused(&refusal, 2 * SECOND, 1000, now);
        assert_eq!(pace.early_refusal(2 * SECOND, now + REPEATED_MAX / 2), Some(refusal));
        assert_eq!(pace.early_refusal(3 * SECOND, now), None, "who waits longer asks the leader");
        assert_eq!(pace.early_refusal(2 * SECOND, now + REPEATED_MAX), None);
    }

    #[test]
    fn a_follower_repeats_neither_the_load_of_others_nor_other_refusals() {
        let (mut pace, now) = (Pace::default(), Instant::now());
        pace.leader_refused(&ProposeError::Overloaded { backlog: 1000, limit: 900 }, 2 * SECOND, 3, now);
        assert_eq!(pace.early_refusal(2 * SECOND, now), None);
        pace.leader_refused(&ProposeError::DiskFull { free: 1, needed: 2 }, 2 * SECOND, 1000, now);
        assert_eq!(pace.early_refusal(2 * SECOND, now), None);
    }

    #[test]
    fn the_pace_follows_the_load() {
        let (mut pace, mut now) = standing();
        for _ in 0..100 {
            now += SECOND / 10;
            pace.passed_on(1000, 5000, now);
        }
        assert_eq!(pace.refusal(5000, SECOND, now), None, "ten thousand a second by now");
    }
}
