//! Which entries take so long that the heartbeats and acknowledgements on the consensus thread must not wait for them.

use zyflow_machine::command::{BlockOp, Body, Command, TaskField};
use zyflow_machine::id::RecordId;
use zyflow_machine::record::RowKind;
use zyflow_storage::tables::{self, Tables, TablesError};
use zyflow_storage::types::{Entry, EntryPayload};

/// Bytes of an entry that are opened, decoded and applied within some ten milliseconds. To hand an entry to another thread and back costs a
/// hundredth of one.
const SHORT_ENTRY_BYTES: usize = 64 << 10;

/// Bytes of an entry that are applied in less than a millisecond. Usual saves and single commands are below this, so they reach a follower's
/// checkouts without a change of threads.
const TINY_ENTRY_BYTES: usize = 2 << 10;

/// Before it is opened: by its size.
pub(super) fn is_large(entry: &Entry) -> bool {
    sealed_bytes(entry) > SHORT_ENTRY_BYTES
}

/// Whether writers would notice it if a follower applied this before it acknowledged the next entry.
pub(super) fn would_delay_answers(entry: &Entry) -> bool {
    sealed_bytes(entry) > TINY_ENTRY_BYTES
}

fn sealed_bytes(entry: &Entry) -> usize {
    match &entry.payload {
        EntryPayload::Normal(sealed) => sealed.0.len(),
        EntryPayload::Blank | EntryPayload::Membership(_) => 0,
    }
}

/// By what its commands do: few bytes may change a whole state, or ask for things that only SQLite has.
pub(super) fn takes_long(entry: &tables::Entry, tables: &Tables) -> Result<bool, TablesError> {
    let tables::EntryPayload::Batch(batch) = &entry.payload else { return Ok(false) };
    for Command { body, .. } in &batch.commands {
        if reads_or_changes_much(body, tables)? {
            return Ok(true);
        }
    }
    Ok(false)
}

fn reads_or_changes_much(body: &Body, tables: &Tables) -> Result<bool, TablesError> {
    let is_far = |kind: RowKind, parent: RecordId| Ok(!tables.has_children_at_hand(kind, parent)?);
    match body {
        Body::Rollback { .. } | Body::DeleteChange { .. } | Body::MoveChange { .. } | Body::Forget(_) => Ok(true),
        Body::CreateChange { project, ops, .. } => Ok(ops.iter().any(walks) || is_far(RowKind::Change, *project)?),
        Body::Edit { change, ops, .. } => {
            Ok(ops.iter().any(walks) || (ops.iter().any(needs_neighbours) && is_far(RowKind::Block, *change)?))
        }
        Body::SetTask { fields, .. } | Body::Claim { fields, .. } => Ok(fields.iter().any(is_blockers)),
        Body::Expecting { body, .. } | Body::Checked { body, .. } => reads_or_changes_much(body, tables),
        Body::Group { bodies } => {
            for body in bodies {
                if reads_or_changes_much(body, tables)? {
                    return Ok(true);
                }
            }
            Ok(false)
        }
        Body::OpenSession
        | Body::CloseSession
        | Body::CreateProject { .. }
        | Body::Release { .. }
        | Body::Comment { .. }
        | Body::CreatePoint { .. }
        | Body::RemovePoint { .. }
        | Body::SetPolicy { .. }
        | Body::SetRetention { .. }
        | Body::Compact { .. }
        | Body::RaiseLevel { .. }
        | Body::SetRights { .. } => Ok(false),
    }
}

/// Whether it looks at what a task waits for, at what that waits for, and so on.
fn walks(op: &BlockOp) -> bool {
    matches!(op, BlockOp::SetBlockers { .. })
        || matches!(op, BlockOp::SetFields { fields, .. } if fields.iter().any(is_blockers))
}

fn is_blockers(field: &TaskField) -> bool {
    matches!(field, TaskField::BlockedBy(_))
}

/// Whether it makes a place between two blocks: then all places of the change have to be known.
fn needs_neighbours(op: &BlockOp) -> bool {
    matches!(op, BlockOp::Insert { .. } | BlockOp::Move { .. } | BlockOp::Revive { .. })
}
