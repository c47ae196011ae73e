//! Counts the checkouts of a machine and their files by how they stand, for metrics.
//!
//! What somebody has chosen (a pause, another branch, a write policy, a sparse checkout) is counted apart from what has failed, so that an alert
//! can tell them apart.

use zyflow_checkout::{CheckoutStatus, FileState};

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
            _ if status.is_hung => self.hung += 1,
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
            _ if state.is_behind_on_purpose() => self.files_behind += 1,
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
