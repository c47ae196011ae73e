//! A task that was deleted comes back: the same record again, with its runtime fields, and with its claim while the lease lasts.
//!
//! ```text
//!   deleted by `base`, and the history has it       there again under its id, worded and marked as its line is now
//!   deleted or back again after `base`              stale: two proposers saw one task come back, or somebody deletes it once more
//!   anything else: let go of, elsewhere, not gone   a new block, as an insert makes it
//! ```
//! Since level 5, it may come back in another file of its project.
//!
//! Either way one id joins those that the edit created, so a proposer needn't know which of them it will be.

use super::{Edit, Progress, block_of, status_after};
use crate::command::{Anchor, NewBlock, TaskField};
use crate::decide::task::{check_transition, set_blockers};
use crate::decide::transfer;
use crate::decide::{Decided, check_new_block, first_status};
use crate::event::Fact;
use crate::id::{RecordId, Revision};
use crate::record::{Block, KIND_TASK, OrderKey, RowKind, TaskFields};
use crate::scratch::Scratch;
use crate::view::{Stored, View};
use std::collections::BTreeSet;

/// A task that was deleted.
struct Gone {
    id: RecordId,
    /// What it was last.
    block: Block,
}

impl Edit<'_> {
    pub(super) fn revive<V: View>(
        &self,
        scratch: &mut Scratch<'_, V>,
        progress: &mut Progress,
        id: RecordId,
        after: Anchor,
        new: &NewBlock,
    ) -> Decided<(), V> {
        check_new_block(new)?;
        let mut known = scratch.get(id)?.filter(|stored| stored.kind == RowKind::Block);
        if let Some(other) = known.as_ref().filter(|stored| stored.parent != self.change)
            && (other.record.is_some() || !transfer::is_allowed(scratch, other.parent, self.change)?)
        {
            known = None;
        }
        if let Some(stored) = &known
            && stored.version.revision() > self.base
        {
            progress.stale_at(id, "existence", stored.version);
            return Ok(());
        }
        let order = progress.places.insert(scratch, after)?;
        let gone = match known.filter(|stored| stored.record.is_none() && new.kind == KIND_TASK) {
            Some(stored) => gone(scratch, id, &stored)?,
            None => None,
        };
        if let Some(gone) = gone {
            return self.bring_back(scratch, progress, gone, order, new);
        }
        let fact = Fact::BlockInserted { change: self.change, order, block: new.clone(), status: first_status(new) };
        progress.created.push(scratch.create(fact)?);
        Ok(())
    }

    fn bring_back<V: View>(
        &self,
        scratch: &mut Scratch<'_, V>,
        progress: &mut Progress,
        Gone { id, block }: Gone,
        order: OrderKey,
        new: &NewBlock,
    ) -> Decided<(), V> {
        let Some(task) = &block.task else { return Ok(()) };
        let status = status_after(&block.mark.value, &new.mark, task.status.value, None);
        check_transition(scratch, id, &block, task.status.value, status)?;
        let unset = TaskFields::default();
        // Blockers are set below, since they may close a circle by now.
        let is_kept = |field: &TaskField| !matches!(field, TaskField::Status(_) | TaskField::BlockedBy(_));
        let values = task.values().into_iter().filter(is_kept).chain([TaskField::Status(status)]);
        let fields = values.filter(|field| !unset.has(field)).collect();
        let stored = transfer::move_to(scratch, id, self.change, &order, new)?;
        scratch.change(id, &stored, Fact::BlockRestored { order, block: new.clone(), fields })?;
        progress.created.push(id);
        if let Some(claim) = task.claim.value.clone().filter(|claim| claim.holds_at(self.cause.now)) {
            let now = scratch.get(id)?.unwrap_or(stored);
            scratch.change(id, &now, Fact::Claimed { claim, fields: Vec::new(), mark: None })?;
        }
        let on = task.blocked_by.value.clone();
        if block.change == self.change {
            return self.restore_blockers(scratch, progress, id, on);
        }
        progress.moved_blockers.push((id, on));
        Ok(())
    }

    pub(super) fn restore_blockers<V: View>(
        &self,
        scratch: &mut Scratch<'_, V>,
        progress: &mut Progress,
        id: RecordId,
        mut on: BTreeSet<RecordId>,
    ) -> Decided<(), V> {
        if !on.is_empty()
            && let Some(now) = scratch.get(id)?
            && let Some(task) = block_of(&now).and_then(|block| block.task.as_ref())
        {
            on.extend(&task.blocked_by.value);
            progress.conflicts.extend(set_blockers(scratch, self.cause.author, self.change, id, &now, on)?);
        }
        Ok(())
    }
}

/// What a deleted block was last; `None` where that was no task, or where one entry made and deleted it.
fn gone<V: View>(scratch: &Scratch<'_, V>, id: RecordId, stored: &Stored) -> Decided<Option<Gone>, V> {
    let before = Revision(stored.version.revision().0.saturating_sub(1));
    let last = scratch.get_at(id, before)?;
    let block = last.as_deref().and_then(block_of).filter(|block| block.task.is_some()).cloned();
    Ok(block.map(|block| Gone { id, block }))
}
