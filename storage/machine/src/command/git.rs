//! The step that takes in a trunk commit or a branch's report. Only nodes propose it: they do the merging.

use serde::{Deserialize, Serialize};

use super::{BlockOp, NewConflict};
use crate::id::{RecordId, Revision};
use crate::record::{Attached, Overlay, TrunkFile};

/// Updates files and their git state together. It is stale if any of them has changed since `base`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GitUpdate {
    /// The project.
    pub project: RecordId,
    /// The revision that the update was planned at.
    pub base: Revision,
    /// Applied in order.
    pub files: Vec<FileUpdate>,
    /// The project's attachments by key; `None` deletes one. A [`placeholder`] in them is the n-th of `files`.
    pub attachments: Vec<(Vec<u8>, Option<Attached>)>,
}

/// The new state of one change. A [`placeholder`] in its attachments is the n-th block that `ops` insert or revive.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileUpdate {
    /// `None` creates a change.
    pub change: Option<RecordId>,
    /// Where the change is afterwards, even if it was deleted; `None` deletes it.
    pub path: Option<String>,
    /// The edit of its text.
    pub ops: Vec<BlockOp>,
    /// What the merge could not unite.
    pub conflicts: Vec<NewConflict>,
    /// Its new text on the trunk, if that has changed.
    pub trunk: Option<TrunkFile>,
    /// `None` detaches the change from git.
    pub overlay: Option<Overlay>,
    /// Withdrawn ticks may be back soon, as after a stash, so the queue should wait.
    pub holds_withdrawn: bool,
}

/// Stands for the n-th record that a step creates. No real record has revision 0.
#[must_use]
pub fn placeholder(nth: usize) -> RecordId {
    RecordId::from_u64(u64::try_from(nth).map_or(0, |nth| nth + 1))
}
