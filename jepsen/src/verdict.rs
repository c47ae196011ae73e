//! What a checker says of a history.

use serde::{Deserialize, Serialize};

/// Whether something holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Holds {
    /// It was checked, and it does.
    Yes,
    /// It can't be said: what the check is about didn't happen, or it took too long. Never a pass.
    Unknown,
    /// It doesn't: `counterexample` shows why.
    No,
}

impl Holds {
    /// As a terminal shows it: what doesn't hold stands out.
    #[must_use]
    pub fn word(self) -> &'static str {
        match self {
            Self::Yes => "yes",
            Self::Unknown => "unknown",
            Self::No => "NO",
        }
    }
}

/// The answer of one checker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Verdict {
    /// The checker's name.
    pub checker: String,
    /// What it found.
    pub holds: Holds,
    /// One sentence about it.
    pub reason: String,
    /// The smallest part of the history that shows the violation: indices of its entries.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub counterexample: Vec<u64>,
}
