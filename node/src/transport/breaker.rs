//! Circuit breakers: whether an outside service that may be slow or gone is asked at all. None stands between nodes.
//!
//! ```text
//!             FAILURES_MAX failures in a row                 the pause is over
//!   closed ───────────────────────────────▶ open ───────────────────────────────▶ trying
//!     ▲                                      ▲                                       │ one is let through
//!     │                                      └────────── it failed: twice the pause ─┤
//!     └────────────────────────────────────────────────────────────── it succeeded ──┘
//! ```

use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::time::{Instant, sleep};
use tracing::{info, warn};
use zyflow_stdx::Backoff;

/// Failures in a row after which nobody is let through: so many calls wait in vain.
const FAILURES_MAX: u32 = 3;

/// First pause.
const PAUSE_MIN: Duration = Duration::from_secs(1);

/// Longest pause: how long after its return a server is found again.
const PAUSE_MAX: Duration = Duration::from_secs(30);

/// How often somebody who waits for a breaker looks at it.
const LOOK_INTERVAL: Duration = Duration::from_millis(100);

/// The breaker of one service. Clones share it.
#[derive(Clone, Debug)]
pub struct Breaker {
    /// What metrics and `zyflow status` call the service.
    pub service: &'static str,
    circuit: Arc<Mutex<Circuit>>,
}

impl Breaker {
    /// What [`Breaker::state`] can say.
    pub const STATES: [&str; 3] = ["closed", "open", "half-open"];

    pub(crate) fn new(service: &'static str) -> Self {
        Self { service, circuit: Arc::new(Mutex::new(Circuit::new())) }
    }

    /// Whether the service may be asked now. Whoever is told so has to report how it went.
    pub(crate) fn lets_through(&self) -> bool {
        self.circuit().lets_through(Instant::now())
    }

    /// Waits until it may.
    pub(crate) async fn until_let_through(&self) {
        while !self.lets_through() {
            sleep(LOOK_INTERVAL).await;
        }
    }

    /// The service has answered, or somebody says that it will.
    pub(crate) fn close(&self) {
        let mut circuit = self.circuit();
        if circuit.is_open() {
            info!(service = self.service, "a breaker is closed again");
        }
        circuit.succeeded();
    }

    /// The service has failed, or took too long. Gives whether that opened the breaker.
    pub(crate) fn failed(&self, reason: &str) -> bool {
        let opened = self.circuit().failed(Instant::now());
        opened
            .inspect(|pause| {
                warn!(service = self.service, reason, ?pause, "a service keeps failing; its circuit breaker is open");
            })
            .is_some()
    }

    /// Opens the breaker at once, after a failure that won't pass by itself.
    pub(crate) fn open_for(&self, pause: Duration) {
        self.circuit().state = State::Open { until: Instant::now() + pause };
    }

    /// Whether the service isn't asked as usual.
    pub(crate) fn is_open(&self) -> bool {
        self.circuit().is_open()
    }

    /// One of [`Breaker::STATES`].
    #[must_use]
    pub fn state(&self) -> &'static str {
        let [closed, open, half_open] = Self::STATES;
        match self.circuit().state {
            State::Closed { .. } => closed,
            State::Open { until } if Instant::now() < until => open,
            State::Open { .. } | State::Trying => half_open,
        }
    }

    fn circuit(&self) -> MutexGuard<'_, Circuit> {
        self.circuit.lock()
    }
}

/// The rules, pure: time is an argument.
#[derive(Debug)]
struct Circuit {
    state: State,
    backoff: Backoff,
}

/// Where a breaker stands.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    /// All are let through; so many failed in a row.
    Closed { failures: u32 },
    /// Nobody is, until then.
    Open { until: Instant },
    /// One is on its way.
    Trying,
}

impl Circuit {
    fn new() -> Self {
        Self { state: State::Closed { failures: 0 }, backoff: Backoff::new(PAUSE_MIN, PAUSE_MAX) }
    }

    /// Whether somebody may go now; each who is told so reports how it went.
    fn lets_through(&mut self, now: Instant) -> bool {
        match self.state {
            State::Closed { .. } => true,
            State::Open { until } if now >= until => {
                self.state = State::Trying;
                true
            }
            State::Open { .. } | State::Trying => false,
        }
    }

    /// It went well.
    fn succeeded(&mut self) {
        *self = Self::new();
    }

    /// It failed, or took too long. Gives the pause where that opened the breaker.
    fn failed(&mut self, now: Instant) -> Option<Duration> {
        match self.state {
            State::Closed { failures } if failures + 1 < FAILURES_MAX => {
                self.state = State::Closed { failures: failures + 1 };
                return None;
            }
            // Those that were on their way when it opened say nothing new.
            State::Open { .. } => return None,
            State::Closed { .. } | State::Trying => {}
        }
        let pause = self.backoff.next_delay();
        self.state = State::Open { until: now + pause };
        Some(pause)
    }

    /// Whether nobody is let through as usual.
    fn is_open(&self) -> bool {
        !matches!(self.state, State::Closed { .. })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn opened(now: Instant) -> Circuit {
        let mut breaker = Circuit::new();
        let pauses: Vec<_> = (0..FAILURES_MAX).map(|_| breaker.failed(now)).collect();
        assert_eq!(pauses, [None, None, Some(PAUSE_MIN)]);
        breaker
    }

    #[test]
    fn it_opens_after_failures_in_a_row_and_not_for_single_ones() {
        let now = Instant::now();
        let mut breaker = Circuit::new();
        for _ in 0..10 {
            breaker.failed(now);
            breaker.failed(now);
            assert!(breaker.lets_through(now) && !breaker.is_open());
            breaker.succeeded();
        }
        assert!(!opened(now).lets_through(now));
    }

    #[test]
    fn one_tries_after_the_pause_and_decides_for_all() {
        let now = Instant::now();
        let mut breaker = opened(now);
        let later = now + PAUSE_MIN;
        assert!(!breaker.lets_through(later.checked_sub(Duration::from_millis(1)).unwrap()));
        assert!(breaker.lets_through(later) && !breaker.lets_through(later), "one, and one only");
        breaker.succeeded();
        assert!(breaker.lets_through(later) && breaker.lets_through(later) && !breaker.is_open());
    }

    #[test]
    fn pauses_double_up_to_a_limit_and_late_failures_dont_count() {
        let mut now = Instant::now();
        let mut breaker = opened(now);
        assert_eq!(breaker.failed(now), None, "that one was on its way");
        let mut pause = PAUSE_MIN;
        for _ in 0..10 {
            now += pause;
            assert!(breaker.lets_through(now));
            pause = (pause * 2).min(PAUSE_MAX);
            assert_eq!(breaker.failed(now), Some(pause));
        }
        assert_eq!(pause, PAUSE_MAX);
    }
}
