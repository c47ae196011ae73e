//! A barrier with a timeout for the checkouts of one process, which hear of an edit at the same moment. Much of what each does about it comes after its
//! file has the new text: syncs of folders, the record, the echo. That waits until the others have their text too.
//!
//! To the rules this is a slow disk. A crash meanwhile finds the intent, as at any other moment of a write.

use std::collections::BTreeMap;
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// That of this process. Nobody waits longer than twenty checkouts take on a slow machine.
pub(super) static BARRIER: Barrier = Barrier::new(Duration::from_millis(20));

/// Knows the checkouts that may have a new text to put in place.
pub(super) struct Barrier {
    /// When each party registered, by numbers that rise.
    parties: Mutex<BTreeMap<u64, Instant>>,
    opened: Condvar,
    /// A party that takes longer has a slow disk or much to do, and holds up nobody.
    timeout: Duration,
}

/// A checkout that the others wait for, until it arrives or is dropped.
pub(super) struct Party<'a> {
    barrier: &'a Barrier,
    number: u64,
}

impl Barrier {
    const fn new(timeout: Duration) -> Self {
        Self { parties: Mutex::new(BTreeMap::new()), opened: Condvar::new(), timeout }
    }

    pub(super) fn register(&self) -> Party<'_> {
        let mut parties = self.parties();
        let number = parties.last_key_value().map_or(0, |(last, _)| last + 1);
        parties.insert(number, Instant::now());
        drop(parties);
        Party { barrier: self, number }
    }

    fn parties(&self) -> MutexGuard<'_, BTreeMap<u64, Instant>> {
        self.parties.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn is_closed(&self, parties: &BTreeMap<u64, Instant>) -> bool {
        parties.last_key_value().is_some_and(|(_, youngest)| youngest.elapsed() < self.timeout)
    }
}

impl Party<'_> {
    /// Its text is in place: waits for the others.
    pub(super) fn arrive_and_wait(self) {
        let barrier = self.barrier;
        drop(self);
        drop(
            barrier.opened.wait_timeout_while(barrier.parties(), barrier.timeout, |parties| barrier.is_closed(parties)),
        );
    }
}

impl Drop for Party<'_> {
    fn drop(&mut self) {
        let mut parties = self.barrier.parties();
        parties.remove(&self.number);
        let is_closed = self.barrier.is_closed(&parties);
        drop(parties);
        if !is_closed {
            self.barrier.opened.notify_all();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};

    use super::*;

    /// Far more than a loaded machine needs.
    const DEADLINE: Duration = Duration::from_secs(20);

    fn passes_before_the_timeout(party: Party<'_>) {
        let began = Instant::now();
        party.arrive_and_wait();
        assert!(began.elapsed() < DEADLINE / 2, "only the timeout has ended the wait");
    }

    #[test]
    fn a_party_that_was_dropped_is_not_waited_for() {
        let barrier = Barrier::new(DEADLINE);
        let (first, last) = (barrier.register(), barrier.register());
        drop(last);
        passes_before_the_timeout(first);
    }

    #[test]
    fn the_first_goes_on_when_the_last_is_done() {
        let (barrier, is_done) = (Barrier::new(DEADLINE), AtomicBool::new(false));
        for _ in 0..100 {
            is_done.store(false, Ordering::SeqCst);
            let (first, last) = (barrier.register(), barrier.register());
            std::thread::scope(|scope| {
                let waiting = scope.spawn(|| {
                    passes_before_the_timeout(first);
                    assert!(is_done.load(Ordering::SeqCst));
                });
                while barrier.parties().len() == 2 && !waiting.is_finished() {
                    std::thread::yield_now();
                }
                is_done.store(true, Ordering::SeqCst);
                drop(last);
            });
        }
    }

    #[test]
    fn a_party_that_hangs_is_waited_for_once() {
        let barrier = Barrier::new(Duration::from_millis(5));
        let _hung = barrier.register();
        barrier.register().arrive_and_wait();
        assert!(!barrier.is_closed(&barrier.parties()));
    }
}
