//! Moves a task to another file of its project, under its id. Since level 5.

use std::sync::Arc;

use super::{Decided, first_status, known};
use crate::command::NewBlock;
use crate::event::Fact;
use crate::id::RecordId;
use crate::level::Level;
use crate::record::{Attached, OrderKey, RowKind, Transfer};
use crate::scratch::Scratch;
use crate::view::{Stored, View};

/// Whether a block of the change `from` may move to `to`.
pub(super) fn is_allowed<V: View>(scratch: &Scratch<'_, V>, from: RecordId, to: RecordId) -> Decided<bool, V> {
    let project = |change| scratch.get(change).map(|stored| stored.map(|stored| stored.parent));
    Ok(scratch.level() >= Level(5) && project(from)? == project(to)? && super::git::overlay(scratch, from)?.is_none())
}

/// Makes `change` the task's file, if it isn't, and returns its newest version. The caller restores its fields.
///
/// The events are a deletion and an insertion, which watchers and agents of every release understand.
pub(super) fn move_to<V: View>(
    scratch: &mut Scratch<'_, V>,
    task: RecordId,
    change: RecordId,
    order: &OrderKey,
    block: &NewBlock,
) -> Decided<Arc<Stored>, V> {
    let old = known(scratch, RowKind::Block, task)?;
    if old.parent == change {
        return Ok(old);
    }
    if old.record.is_some() {
        scratch.change(task, &old, Fact::BlockDeleted)?;
    }
    let deleted = known(scratch, RowKind::Block, task)?;
    let fact = Fact::BlockInserted { change, order: order.clone(), block: block.clone(), status: first_status(block) };
    scratch.change(task, &deleted, fact)?;
    scratch.attach(old.parent, Attached::Transfer(Transfer { task, order: OrderKey(old.order.clone()) }))?;
    scratch.attach(change, Attached::Transfer(Transfer { task, order: order.clone() }))?;
    known(scratch, RowKind::Block, task)
}

/// The last position in `change` of a task that has left it.
pub(super) fn former_place<V: View>(scratch: &Scratch<'_, V>, change: RecordId, task: RecordId) -> Decided<Vec<u8>, V> {
    let transfer = Transfer::of(scratch.attached(change, &Transfer::key(task))?);
    Ok(transfer.ok_or_else(|| super::invalid(format!("block {task} is not in change {change}")))?.order.0)
}
