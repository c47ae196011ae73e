//! The state of a project with the `git` workflow (docs/decisions.md#35).
//!
//! ```text
//!   project ── Trunk       the last trunk commit that was taken in
//!           ── Branch ...  one for each branch that reports
//!   change  ── TrunkFile   its text on the trunk, with ids: the base of the next merge
//!           ── Overlay     what each branch has ticked and drafted in it
//! ```
//! A change's own blocks are its text on the trunk, plus edits that are pending for git, plus drafts.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{Attached, Status};
use crate::command::NewBlock;
use crate::id::{ClusterTime, RecordId};
use crate::view::View;

/// Identifies one branch of one clone.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct BranchId(pub u64);

/// The branch that says what is done.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trunk {
    /// The remote's URL in a normal form, or the id of a clone without a remote.
    pub repository: String,
    /// The branch's name.
    pub branch: String,
    /// A person chose the branch, so the remote's default doesn't matter.
    pub is_chosen: bool,
    /// The oldest known commit, which related repositories share.
    pub root: String,
    /// The last commit that was taken in; empty before the first.
    pub commit: String,
    /// The latest commits that changed task files, abbreviated, by ascending numbers.
    pub milestones: BTreeMap<u64, String>,
    /// Counts the updates of this record, for compare-and-set.
    pub sequence: u64,
    /// The sequence when a commit was last completed. The next milestone is one more.
    pub completed: u64,
    /// Only some files of a later commit were taken in.
    pub is_partial: bool,
    /// The `.gitignore` files that can affect task files, by path from the project's folder: `../.gitignore` is above it.
    pub ignores: BTreeMap<String, String>,
}

/// A branch that has reported.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Branch {
    /// Its id.
    pub id: BranchId,
    /// The id of its clone.
    pub clone: String,
    /// Its name.
    pub name: String,
    /// Who reported.
    pub person: String,
    /// The repository that it is pushed to; empty if none.
    pub pushed_to: String,
    /// Its last commit.
    pub tip: String,
    /// A hash of the report's files.
    pub digest: u64,
    /// When the report last changed.
    pub updated: ClusterTime,
    /// Why the report no longer counts.
    pub ended: Option<Ending>,
    /// The changes whose overlays have its work.
    pub changes: BTreeSet<RecordId>,
}

/// Why a report no longer counts. It counts again once its files change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Ending {
    /// A person dismissed it.
    Dismissed,
    /// It was not pushed, and idle for too long.
    Expired,
    /// Its remote branch was deleted.
    Gone,
}

/// A file as it is on the trunk.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrunkFile {
    /// Its blocks. One that the cluster never had has the id [`RecordId::ROOT`].
    pub lines: Vec<(RecordId, NewBlock)>,
}

/// How a change relates to the trunk and to branches. Every change that comes from git has one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Overlay {
    /// Its path in git.
    pub path: String,
    /// The paths that it had on the trunk before, which older branches still use.
    pub former_paths: BTreeSet<String>,
    /// The trunk has the file.
    pub is_on_trunk: bool,
    /// The tasks that are ticked on the trunk, with the milestone that ticked them; 0 if every clone has it.
    pub merged: BTreeMap<RecordId, u64>,
    /// The milestones that added tasks to the trunk.
    pub added: BTreeMap<RecordId, u64>,
    /// The blocks that exist only because a branch has them.
    pub drafts: BTreeSet<RecordId>,
    /// Deleted tasks that may return, with a hash of their titles, oldest first.
    pub withdrawn: Vec<(RecordId, u64)>,
    /// What each branch has done.
    pub work: BTreeMap<BranchId, Work>,
    /// The statuses that reports have set, each with the one it replaced.
    pub shown: BTreeMap<RecordId, (Status, Status)>,
    /// Until when the queue holds back tasks whose ticks were withdrawn.
    pub held: BTreeMap<RecordId, ClusterTime>,
}

/// How one branch's version of a file differs from its merge base.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Work {
    /// Who reported.
    pub person: String,
    /// The branch's name.
    pub branch: String,
    /// The file's path there.
    pub path: String,
    /// A hash of both versions.
    pub digest: u64,
    /// The statuses that the branch has given to tasks.
    pub marks: BTreeMap<RecordId, Status>,
    /// Those of the marks that have reached the trunk. They don't count again after a revert.
    pub retired: BTreeSet<RecordId>,
    /// The blocks that it has added, with hashes of their texts.
    pub lines: BTreeMap<RecordId, u64>,
}

impl Trunk {
    /// The attachment's key.
    pub const KEY: &[u8] = b"trunk";
}

impl TrunkFile {
    /// The attachment's key.
    pub const KEY: &[u8] = b"trunk-file";
}

impl BranchId {
    /// The key of the branch's attachment.
    #[must_use]
    pub fn key(self) -> Vec<u8> {
        [b"branch".as_slice(), &self.0.to_be_bytes()].concat()
    }
}

impl Work {
    /// The status that the branch gives a task, unless that has reached the trunk.
    #[must_use]
    pub fn unmerged(&self, task: RecordId) -> Option<Status> {
        self.marks.get(&task).copied().filter(|_| !self.retired.contains(&task))
    }

    /// Whether the branch has finished a task, merged or not.
    #[must_use]
    pub fn has_finished(&self, task: RecordId) -> bool {
        self.marks.get(&task).is_some_and(|status| !status.is_open())
    }
}

impl Overlay {
    pub(crate) const KEY: &[u8] = b"overlay";

    /// Reads the overlay of a change.
    ///
    /// # Errors
    /// If the view can't be read.
    pub fn read<V: View>(view: &V, change: RecordId) -> Result<Option<Self>, V::Error> {
        Ok(Self::of(Attached::read(view, change, Self::KEY)?))
    }

    pub(crate) fn of(attached: Option<Attached>) -> Option<Self> {
        if let Some(Attached::Overlay(overlay)) = attached { Some(*overlay) } else { None }
    }

    /// The branch that has got furthest with a task, and its status there.
    #[must_use]
    pub fn furthest(&self, task: RecordId) -> Option<(&Work, Status)> {
        self.work.values().filter_map(|work| Some((work, work.unmerged(task)?))).max_by_key(|(_, status)| *status)
    }

    /// Where a task's unmerged work is, such as ``finished by ann on `users`, not merged``.
    #[must_use]
    pub fn describe(&self, task: RecordId) -> Option<String> {
        let (work, verb) = match self.furthest(task) {
            Some((work, Status::Done | Status::Review)) => (work, "finished"),
            Some((work, Status::Cancelled | Status::Archived)) => (work, "cancelled"),
            Some((work, Status::Todo | Status::InProgress | Status::Blocked)) => (work, "started"),
            None => (
                self.work.values().find(|work| self.drafts.contains(&task) && work.lines.contains_key(&task))?,
                "drafted",
            ),
        };
        Some(format!("{verb} by {} on `{}`, not merged", work.person, work.branch))
    }

    /// Whether a block's existence or status follows from reports, so that a rollback must leave it alone.
    pub(crate) fn governs(&self, block: RecordId) -> bool {
        self.drafts.contains(&block) || self.shown.contains_key(&block)
    }
}
