//! Entries on their way into one transaction.
//!
//! The machine's header and the sessions must be those of the last entry in the transaction. Saving them with every entry
//! would cost more than the rows; so entries are gathered in an open group, and the machine is saved once, at the moment
//! when the group is closed and before the next entry is applied.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use zyflow_machine::id::{RecordId, SessionId};

use super::body::Front;
use super::forget::Forgetting;
use super::recorded::{Outline, Recorded};
use super::state::SavedState;

/// Counted for an entry besides its rows, so that entries without rows fill a group too.
const OPS_PER_ENTRY: usize = 1;

/// Entries that are still being gathered.
pub(crate) struct OpenGroup {
    pub(crate) entries: Vec<Arc<Recorded>>,
    pub(crate) size: Size,
    pub(crate) since: Instant,
}

/// Entries that go into one transaction, with all that moves with them.
pub(crate) struct Group {
    pub(crate) entries: Vec<Arc<Recorded>>,
    pub(crate) size: Size,
    pub(crate) state: SavedState,
    /// Sessions that changed; `None` = deleted.
    pub(crate) sessions: Vec<(SessionId, Option<Vec<u8>>)>,
    /// All that is to be forgotten, where one of the entries says so.
    pub(crate) forgetting: Option<Vec<Forgetting>>,
}

impl Group {
    /// Its rows, in version order.
    pub(crate) fn rows(&self) -> impl Iterator<Item = GroupRow<'_>> {
        self.entries.iter().flat_map(|entry| entry.outlines().iter().map(move |outline| GroupRow { entry, outline }))
    }

    /// What it does to each record, in the order of their ids.
    pub(crate) fn heads(&self) -> Vec<NewHead<'_>> {
        let mut heads = Vec::with_capacity(self.size.ops);
        heads.extend(self.rows().map(|newest| {
            let Outline { id, previous, is_moved, .. } = *newest.outline;
            NewHead { id, newest, is_new: previous.is_none(), is_moved }
        }));
        // Stable: the rows of one record stay in version order.
        heads.sort_by_key(|head| head.id);
        heads.dedup_by(|later, kept| {
            let is_same = later.id == kept.id;
            if is_same {
                (kept.newest, kept.is_moved) = (later.newest, kept.is_moved || later.is_moved);
            }
            is_same
        });
        heads
    }
}

/// What a group does to the head of one record.
pub(crate) struct NewHead<'a> {
    pub(crate) id: RecordId,
    pub(crate) newest: GroupRow<'a>,
    pub(crate) is_new: bool,
    pub(crate) is_moved: bool,
}

/// A row of a group.
#[derive(Clone, Copy)]
pub(crate) struct GroupRow<'a> {
    entry: &'a Recorded,
    pub(crate) outline: &'a Outline,
}

impl<'a> GroupRow<'a> {
    pub(crate) fn body(self) -> &'a [u8] {
        self.entry.body(self.outline)
    }

    pub(crate) fn front(self) -> Front<'a> {
        self.entry.front(self.outline)
    }
}

/// How much is waiting.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Size {
    pub(crate) ops: usize,
    pub(crate) bytes: usize,
}

impl Size {
    pub(crate) fn of(entry: &Recorded) -> Self {
        Self { ops: OPS_PER_ENTRY + entry.outlines().len(), bytes: entry.bytes() }
    }

    pub(crate) fn plus(self, other: Self) -> Self {
        Self { ops: self.ops + other.ops, bytes: self.bytes + other.bytes }
    }

    pub(crate) fn minus(self, other: Self) -> Self {
        Self { ops: self.ops - other.ops, bytes: self.bytes - other.bytes }
    }
}

/// The same for those who ask without locking.
#[derive(Debug, Default)]
pub(crate) struct ShownSize {
    ops: AtomicUsize,
    bytes: AtomicUsize,
}

impl ShownSize {
    pub(crate) fn show(&self, size: Size) {
        self.ops.store(size.ops, Ordering::Relaxed);
        self.bytes.store(size.bytes, Ordering::Relaxed);
    }

    pub(crate) fn read(&self) -> Size {
        Size { ops: self.ops.load(Ordering::Relaxed), bytes: self.bytes.load(Ordering::Relaxed) }
    }
}
