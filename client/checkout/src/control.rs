//! The user's requests to a running checkout.

use crate::reconcile::Take;

/// Levels and counters, so that repeated requests need no queue.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ControlRequests {
    /// Read and write nothing.
    pub is_paused: bool,
    /// The number of rescans requested.
    pub rescans: u64,
    /// How often held deletions were confirmed.
    pub confirmed_deletions: u64,
    /// What to do with files that differ from the cluster's on the first sync.
    pub take: Option<Take>,
}
