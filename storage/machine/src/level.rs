//! Levels: what the cluster's members have agreed to understand.
//!
//! Nodes of different releases run in one cluster while it is upgraded, and must decide alike all the time. So nothing new is used
//! because a program knows it, but because the replicated state has reached the level since which it exists:
//!
//! ```text
//!   level 1   the state says nothing      everything that the first release knows
//!   level 2   Body::RaiseLevel, BlockOp::Revive, headers of the machine that name a level
//!   level 3   rights: Kind::Principal, Body::SetRights and Checked, when rights changed last in the machine's header
//!   level 4   Body::Forget, conflicts, comments and points that are said anew, when something was forgotten last in the machine's header,
//!             packed rows in the tables
//!   level 5   idempotency keys: sessions that open with their first accepted command; extensions of commands,
//!             attachments of records; finishing a task ends its claim; a budget for cycle checks
//! ```
//!
//! Rules, for whoever adds a command, a field, a limit, a rule of deciding or a text that the machine makes:
//! - It exists since the next level, and is decided on only where [`crate::Machine::level`] has got there.
//! - What a lower level decides never changes, not even a word: `tests/decisions` holds every level to that.
//! - Its format has a version number of its own, so that a program which doesn't know it stops and says so.
//!
//! Who raises the level, and when, is the node's business (docs/decisions.md#21).

use serde::{Deserialize, Serialize};
use std::fmt;

/// A level of the replicated state. It only goes up.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Level(pub u16);

impl Level {
    /// What the first release knows, and what a state has that says nothing.
    pub const FIRST: Self = Self(1);
    /// The highest that this program knows.
    pub const NEWEST: Self = Self(5);
}

impl Default for Level {
    fn default() -> Self {
        Self::FIRST
    }
}

impl fmt::Display for Level {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}
