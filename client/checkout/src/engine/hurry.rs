//! The checkouts of one process hear of an edit at the same moment. Much of what each does about it comes after its file has the new text: syncs of
//! folders, the record, the echo. That waits until the others have their text too (docs/figures.md#bounds).
//!
//! To the rules this is a slow disk. A crash meanwhile finds the intent, as at any other moment of a write.

use std::collections::BTreeMap;
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// Those of this process. Nobody waits longer than twenty checkouts take on a slow machine.
pub(super) static HURRIES: Hurries = Hurries::new(Duration::from_millis(20));

/// The checkouts that may have a new text to put in place.
pub(super) struct Hurries {
    /// Since when, by numbers that rise.
    since: Mutex<BTreeMap<u64, Instant>>,
    ended: Condvar,
    /// One that takes longer has a slow disk or much to do, and holds up nobody.
    longest: Duration,
}

/// One of them, until it is dropped.
pub(super) struct Hurry<'a> {
    all: &'a Hurries,
    number: u64,
}

impl Hurries {
    const fn new(longest: Duration) -> Self {
        Self { since: Mutex::new(BTreeMap::new()), ended: Condvar::new(), longest }
    }

    pub(super) fn begin(&self) -> Hurry<'_> {
        let mut since = self.since();
        let number = since.last_key_value().map_or(0, |(last, _)| last + 1);
        since.insert(number, Instant::now());
        drop(since);
        Hurry { all: self, number }
    }

    fn since(&self) -> MutexGuard<'_, BTreeMap<u64, Instant>> {
        self.since.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn is_any(&self, since: &BTreeMap<u64, Instant>) -> bool {
        since.last_key_value().is_some_and(|(_, youngest)| youngest.elapsed() < self.longest)
    }
}

impl Hurry<'_> {
    /// Its text is in place: waits for the others.
    pub(super) fn give_way(self) {
        let all = self.all;
        drop(self);
        drop(all.ended.wait_timeout_while(all.since(), all.longest, |since| all.is_any(since)));
    }
}

impl Drop for Hurry<'_> {
    fn drop(&mut self) {
        let mut since = self.all.since();
        since.remove(&self.number);
        let is_any = self.all.is_any(&since);
        drop(since);
        if !is_any {
            self.all.ended.notify_all();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};

    use super::*;

    /// Longer than any run of the tests.
    const FOR_EVER: Duration = Duration::from_hours(24);

    #[test]
    fn one_that_is_alone_goes_on() {
        let all = Hurries::new(FOR_EVER);
        drop(all.begin());
        all.begin().give_way();
        assert!(all.since().is_empty());
    }

    #[test]
    fn the_first_goes_on_when_the_last_is_done() {
        let (all, is_done) = (Hurries::new(FOR_EVER), AtomicBool::new(false));
        for _ in 0..100 {
            is_done.store(false, Ordering::SeqCst);
            let (first, last) = (all.begin(), all.begin());
            std::thread::scope(|scope| {
                scope.spawn(|| {
                    first.give_way();
                    assert!(is_done.load(Ordering::SeqCst));
                });
                while all.since().len() == 2 {
                    std::thread::yield_now();
                }
                is_done.store(true, Ordering::SeqCst);
                drop(last);
            });
        }
    }

    #[test]
    fn one_that_hangs_is_waited_for_once() {
        let all = Hurries::new(Duration::from_millis(5));
        let _hung = all.begin();
        all.begin().give_way();
        assert!(!all.is_any(&all.since()));
    }
}
