//! Limits work that grows with the size of a checkout to a tenth of the time.

use tokio::time::Instant;

/// The pause, as a multiple of the work's duration.
const PAUSE_FACTOR: u32 = 9;

/// When the work may run again.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Throttle {
    until: Option<Instant>,
}

impl Throttle {
    pub(crate) fn is_over(self, now: Instant) -> bool {
        self.until.is_none_or(|until| until <= now)
    }

    /// Records that the work ran between these times.
    pub(crate) fn after(&mut self, start: Instant, end: Instant) {
        self.until = Some(end + (end - start) * PAUSE_FACTOR);
    }

    pub(crate) fn until(self) -> Option<Instant> {
        self.until
    }
}
