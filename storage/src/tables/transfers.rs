//! Corrects the list of a file's blocks for the tasks that have moved between files.
//!
//! `head.parent` is written once, and the overlay lists a record under one parent. Each [`Transfer`] names a task for
//! which either may be wrong, so those are read one by one.

use std::sync::Arc;

use zyflow_machine::id::RecordId;
use zyflow_machine::record::{RowKind, Transfer};
use zyflow_machine::view::Stored;

use super::TablesError;
use super::siblings::{Family, Siblings};
use super::view::TablesView;

impl TablesView {
    /// The tasks that have ever moved into or out of a family, also after this view's revision.
    pub(crate) fn transferred(&self, (kind, parent): Family) -> Result<Vec<RecordId>, TablesError> {
        if kind != RowKind::Block {
            return Ok(Vec::new());
        }
        let attachments = self.advanced()?.siblings((RowKind::Attachment, parent))?;
        Ok(attachments.live().filter_map(|(key, _)| Transfer::task_of(key)).collect())
    }

    /// Places or removes each of those tasks, and returns the ones that are in the family at this revision.
    pub(crate) fn place_transferred(
        &self,
        family: Family,
        siblings: &mut Siblings,
    ) -> Result<Vec<(RecordId, Arc<Stored>)>, TablesError> {
        let mut present = Vec::new();
        for id in self.transferred(family)? {
            siblings.remove(id);
            if let Some(stored) = self.version_at(id, self.revision())?.filter(|stored| stored.parent == family.1) {
                siblings.set(id, &stored.order, stored.record.is_some());
                present.push((id, stored));
            }
        }
        Ok(present)
    }
}
