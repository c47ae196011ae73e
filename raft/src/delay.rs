//! How long work on the consensus thread waits for its turn: heartbeats, votes and every commit wait as long.
//!
//! A timer that rings every 100 ms says how late it was. What holds the thread longer belongs on another one.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

use crate::shared::{Shared, stopped};

/// How often it is looked.
const EVERY: Duration = Duration::from_millis(100);

/// Delays are told for one to two of these.
const SPAN: Duration = Duration::from_mins(1);

/// The longest delay of late.
#[derive(Debug, Default)]
pub(crate) struct Delays {
    spans: Mutex<Spans>,
}

#[derive(Debug, Default)]
struct Spans {
    begun: Option<Instant>,
    now: Duration,
    before: Duration,
}

impl Delays {
    fn add(&self, delay: Duration, at: Instant) {
        let mut spans = self.spans.lock();
        if spans.begun.is_none_or(|begun| at.duration_since(begun) >= SPAN) {
            *spans = Spans { begun: Some(at), now: Duration::ZERO, before: spans.now };
        }
        spans.now = spans.now.max(delay);
    }

    /// The longest of the last minute, or of a little more.
    pub(crate) fn longest(&self) -> Duration {
        let spans = self.spans.lock();
        spans.now.max(spans.before)
    }
}

/// Looks until the node stops.
pub(crate) async fn measure(shared: Arc<Shared>, mut stop: watch::Receiver<bool>) {
    loop {
        let due = Instant::now() + EVERY;
        tokio::select! {
            () = stopped(&mut stop) => return,
            () = sleep_until(due) => shared.delays.add(due.elapsed(), Instant::now()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_longest_is_told_for_a_minute_at_least() {
        let (delays, start) = (Delays::default(), Instant::now());
        assert_eq!(delays.longest(), Duration::ZERO);
        let at = |seconds, ms| delays.add(Duration::from_millis(ms), start + Duration::from_secs(seconds));
        at(0, 3);
        at(59, 40);
        at(60, 2);
        assert_eq!(delays.longest(), Duration::from_millis(40));
        at(119, 5);
        assert_eq!(delays.longest(), Duration::from_millis(40));
        at(120, 1);
        assert_eq!(delays.longest(), Duration::from_millis(5));
    }
}
