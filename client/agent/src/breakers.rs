//! The breakers of the nodes that a project is followed at. They keep no time of their own: their pause is the backoff of `follow`.
//!
//! ```text
//!            the connection fails           the pause is over
//!   closed ───────────────────────▶ open ───────────────────────▶ half-open
//!     ▲                              ▲                               │ its turn comes
//!     │                              └────────── it fails again ─────┤
//!     └───────────────────────────────────────── it answers ─────────┘
//! ```

use std::collections::BTreeMap;

/// Where the breaker of a node stands, from good to bad.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum State {
    /// Nothing speaks against the node.
    #[default]
    Closed,
    /// Its last connection failed, and the next one finds out.
    HalfOpen,
    /// Its last connection failed, and none is made during the pause.
    Open,
}

impl State {
    /// As nodes name those of their own breakers.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Closed => "closed",
            Self::HalfOpen => "half-open",
            Self::Open => "open",
        }
    }
}

/// Those that aren't closed, by the address of their node.
#[derive(Debug, Default)]
pub(super) struct Breakers(BTreeMap<String, State>);

impl Breakers {
    pub(super) fn state(&self, address: &str) -> State {
        self.0.get(address).copied().unwrap_or_default()
    }

    /// A connection has failed, and a pause begins.
    pub(super) fn failed(&mut self, address: &str) {
        self.0.insert(address.to_owned(), State::Open);
        self.set_all(State::Open);
    }

    pub(super) fn end_pause(&mut self) {
        self.set_all(State::HalfOpen);
    }

    pub(super) fn answered(&mut self, address: &str) {
        self.0.remove(address);
    }

    fn set_all(&mut self, state: State) {
        self.0.values_mut().for_each(|old| *old = state);
    }
}
