//! Marks the tasks that have moved into or out of a file. Since level 5.
//!
//! Storage indexes a record under the parent that it was created with. These marks name the few records for which that
//! index may be wrong, so they are never deleted.

use serde::{Deserialize, Serialize};

use super::{Attached, OrderKey, RowKind};
use crate::id::RecordId;
use crate::view::View;

const KEY_PREFIX: &[u8] = b"transfer/";

/// A task that belongs or belonged to this change, and at another time to another one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Transfer {
    /// The task.
    pub task: RecordId,
    /// Its position when it arrived or left. Edits may still use it as an anchor.
    pub order: OrderKey,
}

impl Transfer {
    pub(crate) fn key(task: RecordId) -> Vec<u8> {
        [KEY_PREFIX, task.to_string().as_bytes()].concat()
    }

    /// The task that an attachment with this key marks, if it is an [`Attached::Transfer`].
    #[must_use]
    pub fn task_of(key: &[u8]) -> Option<RecordId> {
        str::from_utf8(key.strip_prefix(KEY_PREFIX)?).ok()?.parse().ok()
    }

    /// The tasks that have moved into or out of a change.
    ///
    /// # Errors
    /// If the view can't be read.
    pub fn all<V: View>(view: &V, change: RecordId) -> Result<Vec<RecordId>, V::Error> {
        Ok(view.children(RowKind::Attachment, change)?.iter().filter_map(|(key, _)| Self::task_of(key)).collect())
    }

    pub(crate) fn of(attached: Option<Attached>) -> Option<Self> {
        if let Some(Attached::Transfer(transfer)) = attached { Some(transfer) } else { None }
    }
}
