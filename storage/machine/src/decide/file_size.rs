//! Keeps every file within the size that checkouts can read. Since level 5.

use super::Decided;
use crate::limits::{self, check};
use crate::record::{Attached, Record, RowKind};
use crate::scratch::Scratch;
use crate::view::View;

/// The size of a file is stored from this many bytes on. Smaller files are quick to measure.
const STORED_FROM_BYTES: usize = 8 << 10;

/// Updates the sizes of the files that the command has changed. If `is_enforced`, none may grow past the limit.
pub(super) fn update<V: View>(scratch: &mut Scratch<'_, V>, is_enforced: bool) -> Decided<(), V> {
    for (change, growth) in scratch.take_growth() {
        let mut size = 0;
        if let Some(Attached::FileSize(before)) = scratch.attached(change, Attached::FILE_SIZE_KEY)? {
            size = before.saturating_add_signed(growth);
        } else if growth > 0 {
            for (_, block) in scratch.children(RowKind::Block, change)? {
                size += scratch.get(block)?.map_or(0, |block| block.record.as_ref().map_or(0, Record::file_bytes));
            }
        }
        if is_enforced && growth > 0 {
            check("bytes of a file", size, limits::FILE_BYTES_MAX)?;
        }
        let stored = (size >= STORED_FROM_BYTES).then_some(Attached::FileSize(size));
        scratch.set_attachment(change, Attached::FILE_SIZE_KEY.to_vec(), stored)?;
    }
    Ok(())
}
