//! The rows of an entry as the writer needs them: side by side in two buffers.
//!
//! A row lies in a dozen allocations. Apply has just made them, so it encodes them from the processor's cache; the writer would have to fetch
//! each from memory (docs/decisions.md#4).

use std::ops::Range;

use zyflow_machine::id::{EventId, RecordId};
use zyflow_machine::record::Retention;

use super::codec::append_body;
use super::entry::{Change, text_bytes};
use super::flush::{moves, status_of};

/// Room for a body besides its texts.
const USUAL_BYTES: usize = 160;

/// See the module.
pub(crate) struct Encoded {
    /// One for each row, in their order.
    pub(crate) columns: Vec<Columns>,
    /// Not sealed yet.
    pub(crate) bodies: Vec<u8>,
    /// The retention from here on, where the entry is about that.
    pub(crate) retention: Option<Retention>,
}

/// What SQLite has of a row in clear, and where its body lies.
pub(crate) struct Columns {
    pub(crate) version: EventId,
    pub(crate) id: RecordId,
    pub(crate) previous: Option<EventId>,
    pub(crate) status: Option<u8>,
    pub(crate) is_live: bool,
    pub(crate) is_moved: bool,
    pub(crate) body: Range<usize>,
}

impl Encoded {
    pub(crate) fn of(change: &Change) -> Self {
        // A new text stands in the record and in the fact.
        let room = change.rows.iter().map(|row| USUAL_BYTES + 2 * text_bytes(&row.stored)).sum();
        let mut bodies = Vec::with_capacity(room);
        let columns = change.rows.iter().map(|row| {
            let start = bodies.len();
            append_body(&mut bodies, row);
            Columns {
                version: row.stored.version,
                id: row.id,
                previous: row.previous,
                status: status_of(row.stored.record.as_ref()),
                is_live: row.stored.record.is_some(),
                is_moved: moves(&row.fact),
                body: start..bodies.len(),
            }
        });
        let retention = change.rows.iter().rev().find_map(|row| row.retention());
        Self { columns: columns.collect(), bodies, retention }
    }
}
