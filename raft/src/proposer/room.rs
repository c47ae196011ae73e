//! How much memory the commands take that this node has let in and not yet answered.
//!
//! The [`pace`](super::pace) limits what waits by its callers' time, and the queue by number. Neither bounds memory where commands are large and callers
//! patient. Small commands aren't counted here: their number bounds them, and a flood of large ones must not keep a claim from being renewed.

use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};
use zyflow_machine::command::{Body, Command};
use zyflow_machine::format;

use crate::error::ProposeError;

/// Bytes of large commands from which on no further one is let in: 64 MiB, enough to keep dozens of writes full.
const HELD_BYTES_MAX: usize = 64 << 20;

/// Bytes of a command that isn't counted: a full queue of these takes as much as the large ones may.
const SMALL_BYTES_MAX: usize = HELD_BYTES_MAX / (super::PROPOSALS_QUEUED_MAX + super::PROPOSALS_WAITING_MAX);

/// Bytes that one change of a command takes in memory besides its encoded ones, roughly.
const CHANGE_BYTES: usize = 128;

/// The room of one node.
#[derive(Clone, Debug, Default)]
pub(crate) struct Room(Arc<Mutex<Held>>);

#[derive(Debug, Default)]
struct Held {
    commands: u64,
    bytes: usize,
}

/// The size of one command. Its room is free again when this is dropped.
#[derive(Debug, Default)]
pub(crate) struct Share {
    /// How many records it changes; also an empty command counts as one.
    pub(crate) changes: usize,
    /// What it takes in memory, roughly.
    pub(crate) bytes: usize,
    counted_in: Option<Room>,
}

impl Room {
    /// Lets a command in. The last one may pass the limit, so that the largest has the same chance as any other.
    ///
    /// # Errors
    /// [`ProposeError::Overloaded`], with the number of large commands that wait.
    pub(crate) fn take(&self, command: &Command) -> Result<Share, ProposeError> {
        let changes = changes_in(&command.body).max(1);
        let bytes = format::encoded_len(command) + changes * CHANGE_BYTES;
        if bytes <= SMALL_BYTES_MAX {
            return Ok(Share { changes, bytes, counted_in: None });
        }
        let mut held = self.held();
        if held.bytes >= HELD_BYTES_MAX {
            return Err(ProposeError::Overloaded { backlog: held.commands, limit: held.commands });
        }
        held.commands += 1;
        held.bytes += bytes;
        Ok(Share { changes, bytes, counted_in: Some(self.clone()) })
    }

    fn held(&self) -> MutexGuard<'_, Held> {
        self.0.lock()
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        if let Some(room) = &self.counted_in {
            let mut held = room.held();
            held.commands -= 1;
            held.bytes -= self.bytes;
        }
    }
}

/// How many records a command changes, as far as it shows that itself.
#[expect(clippy::wildcard_enum_match_arm, reason = "an estimate")]
fn changes_in(body: &Body) -> usize {
    match body {
        Body::Checked { body, .. } | Body::Expecting { body, .. } => changes_in(body),
        Body::Group { bodies } => bodies.iter().map(changes_in).sum(),
        Body::CreateChange { blocks, ops, .. } => 1 + blocks.len() + ops.len(),
        Body::Edit { ops, .. } => ops.len(),
        _ => 1,
    }
}
