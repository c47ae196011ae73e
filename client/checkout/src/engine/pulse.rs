//! Lets others see that a checkout's thread is stuck in a call of its disk, which it can't say itself.

use parking_lot::{Mutex, MutexGuard};
use std::future::poll_fn;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// No step of the engine takes this long on a disk that works.
const STUCK_AFTER: Duration = Duration::from_secs(15);

/// Since when the thread has been at one step; `None` while it waits for an event.
#[derive(Clone, Debug, Default)]
pub(super) struct Pulse(Arc<Mutex<Option<Instant>>>);

impl Pulse {
    /// Runs `work`, and notes when each of its steps begins and ends.
    pub(super) fn watch<T>(&self, work: impl Future<Output = T>) -> impl Future<Output = T> {
        let mut work = Box::pin(work);
        poll_fn(move |context| {
            *self.since() = Some(Instant::now());
            let polled = work.as_mut().poll(context);
            *self.since() = None;
            polled
        })
    }

    pub(super) fn why_stuck(&self) -> Option<String> {
        let waited = self.since().map(|since| since.elapsed()).filter(|waited| *waited >= STUCK_AFTER)?;
        Some(format!("waiting for its disk or network drive for {} s; sync resumes when it responds", waited.as_secs()))
    }

    fn since(&self) -> MutexGuard<'_, Option<Instant>> {
        self.0.lock()
    }
}
