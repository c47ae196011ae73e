//! Counts the checkouts of a machine and their files by how they stand, for metrics.
//!
//! What somebody has chosen (a pause, another branch, a write policy, a sparse checkout) is counted apart from what has failed, so that an alert
//! can tell them apart. The engine says which it is only in the words of its reasons; `tests/operations/metrics.rs` and
//! `tests/operations/isolation.rs` hold those that are looked for here.

use zyflow_checkout::{CheckoutStatus, FileState};

/// In the reason of a checkout whose thread is stuck in a call of its disk.
const HUNG: &str = "waiting for its disk";

/// In the reason of a file that its checkout may not write.
const WRITE_POLICY: &str = "the write policy is `";

/// In the reason of a file that git leaves out.
const SPARSE: &str = "`git sparse-checkout`";

/// How many checkouts are in each state. Files are counted in those that run, as the others don't look at theirs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Census {
    /// Checkouts whose files are being read for the first time.
    pub starting: usize,
    /// Checkouts that sync.
    pub running: usize,
    /// Checkouts that keep still for a person or for git.
    pub paused: usize,
    /// Checkouts that can't run, and are tried again.
    pub stopped: usize,
    /// Checkouts whose disk doesn't answer.
    pub hung: usize,
    /// Files that should be in agreement with the cluster, and aren't yet.
    pub files_unsynced: usize,
    /// Files that can't be synced as they are.
    pub files_parked: usize,
    /// Files that aren't written on purpose. The cluster has all their edits.
    pub files_behind: usize,
}

impl Census {
    /// The number of checkouts by the name of their state; each is in one.
    #[must_use]
    pub fn by_state(&self) -> [(&'static str, usize); 5] {
        [
            ("starting", self.starting),
            ("running", self.running),
            ("paused", self.paused),
            ("stopped", self.stopped),
            ("hung", self.hung),
        ]
    }

    /// The number of all checkouts.
    #[must_use]
    pub fn checkouts(&self) -> usize {
        self.by_state().iter().map(|(_, count)| count).sum()
    }

    pub(crate) fn count(&mut self, status: &CheckoutStatus) {
        match (&status.stopped, &status.paused) {
            (_, Some(reason)) if reason.contains(HUNG) => self.hung += 1,
            (Some(_), _) => self.stopped += 1,
            (None, Some(_)) => self.paused += 1,
            (None, None) if !status.is_ready => self.starting += 1,
            (None, None) => {
                self.running += 1;
                status.files.iter().for_each(|file| self.count_file(&file.state));
            }
        }
    }

    fn count_file(&mut self, state: &FileState) {
        match state {
            FileState::Synced => {}
            FileState::Unsynced(reason) if reason.contains(WRITE_POLICY) => self.files_behind += 1,
            FileState::Parked(reason) if reason.contains(SPARSE) => self.files_behind += 1,
            FileState::Parked(_) => self.files_parked += 1,
            FileState::Unknown
            | FileState::Syncing
            | FileState::Unsynced(_)
            | FileState::NeedsTake
            | FileState::DeletionPending
            | FileState::DeletionHeld => self.files_unsynced += 1,
        }
    }
}
