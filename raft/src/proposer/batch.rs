//! Proposals into sealed entries.

use std::collections::HashSet;
use std::sync::Arc;

use tracing::error;
use zyflow_crypto::{KeyRing, Lineage, PLAINTEXT_BYTES_MAX, Purpose};
use zyflow_machine::command::{Batch, Command};
use zyflow_machine::format;
use zyflow_machine::id::{ClusterTime, RecordId};
use zyflow_stdx::error_chain;
use zyflow_storage::types::Payload;

use super::{Answer, ENTRY_BYTES_TARGET, Proposal, Ticket};
use crate::error::ProposeError;
use crate::metrics::Counters;
use crate::network::wire::len_u64;

/// One entry, sealed, and who waits for its outcomes. The commands stay for the case that the entry comes back.
pub(crate) struct SealedBatch {
    pub(crate) payload: Payload,
    pub(crate) commands: Vec<Command>,
    pub(crate) tickets: Vec<Ticket>,
}

impl SealedBatch {
    /// Takes it apart again.
    pub(crate) fn into_proposals(self) -> impl Iterator<Item = Proposal> {
        self.commands.into_iter().zip(self.tickets).map(|(command, ticket)| Proposal { command, ticket })
    }
}

/// What seals.
pub(crate) struct Sealer {
    pub(crate) ring: Arc<KeyRing>,
    pub(crate) lineage: Lineage,
    pub(crate) counters: Arc<Counters>,
}

impl Sealer {
    /// Seals proposals, in order, into one entry or, where they are large or may not share one, into several. A command that fits no
    /// entry is answered here.
    pub(crate) fn seal(&self, proposals: Vec<Proposal>, stamped: ClusterTime) -> Vec<SealedBatch> {
        let mut sealed = Vec::with_capacity(1);
        let mut sharing = Sharing::default();
        let (mut commands, mut tickets) = (Vec::with_capacity(proposals.len()), Vec::with_capacity(proposals.len()));
        for Proposal { command, ticket } in proposals {
            if !sharing.admits(&command) {
                let batch = Batch { stamped, commands: std::mem::take(&mut commands) };
                self.seal_into(&mut sealed, batch, std::mem::take(&mut tickets));
            }
            commands.push(command);
            tickets.push(ticket);
        }
        self.seal_into(&mut sealed, Batch { stamped, commands }, tickets);
        sealed
    }

    fn seal_into(&self, sealed: &mut Vec<SealedBatch>, mut batch: Batch, mut tickets: Vec<Ticket>) {
        if batch.commands.is_empty() {
            return;
        }
        let bytes = format::encode_batch(&batch);
        if bytes.len() > ENTRY_BYTES_TARGET && batch.commands.len() > 1 {
            let half = batch.commands.len() / 2;
            let rest = Batch { stamped: batch.stamped, commands: batch.commands.split_off(half) };
            let rest_tickets = tickets.split_off(half);
            self.seal_into(sealed, batch, tickets);
            self.seal_into(sealed, rest, rest_tickets);
            return;
        }
        if bytes.len() > PLAINTEXT_BYTES_MAX {
            let (bytes, limit) = (len_u64(bytes.len()), len_u64(PLAINTEXT_BYTES_MAX));
            refuse(tickets, &ProposeError::TooLarge { bytes, limit });
            return;
        }
        let entry_id = uuid::Uuid::new_v4().into_bytes();
        match zyflow_crypto::seal(&self.ring, Purpose::Entry, &self.lineage, &entry_id, &bytes) {
            Ok(envelope) => {
                self.counters.entries_sealed.add(1);
                self.counters.commands_sealed.add(tickets.len());
                self.counters.bytes_sealed.add(envelope.len());
                sealed.push(SealedBatch { payload: Payload(envelope.into()), commands: batch.commands, tickets });
            }
            Err(error) => {
                let reason = error_chain(&error);
                error!(reason, "sealing an entry failed");
                refuse(tickets, &ProposeError::Fatal(reason));
            }
        }
    }
}

/// The entry that is being filled, as far as it decides who may join it (see `zyflow_machine::command`).
#[derive(Default)]
struct Sharing {
    changed: HashSet<RecordId>,
    is_complete: bool,
}

impl Sharing {
    /// Whether the command joins the entry; `false` = the next entry begins with it. The first one's answer is of no account.
    fn admits(&mut self, command: &Command) -> bool {
        let mut joins = !self.is_complete && !command.body.begins_entry() && !command.has_steps();
        // All of them are noted before the answer: a command may name one record twice.
        let mut named = Vec::new();
        command.body.for_each_changed(&mut |record| named.push(record));
        joins &= !named.iter().any(|record| self.changed.contains(record));
        if !joins {
            self.changed.clear();
        }
        self.changed.extend(named);
        self.is_complete = command.body.ends_entry() || command.has_steps();
        joins
    }
}

fn refuse(tickets: Vec<Ticket>, error: &ProposeError) {
    for ticket in tickets {
        ticket.answer(Answer::Error(error.clone()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zyflow_machine::command::{Author, Body, Expected, Scope};
    use zyflow_machine::id::Revision;

    fn task(number: u64) -> RecordId {
        RecordId::from_u64(number)
    }

    fn release(number: u64) -> Body {
        Body::Release { task: task(number), holder: None }
    }

    /// How many commands the entries hold that `bodies` are divided into.
    fn divided(bodies: impl IntoIterator<Item = Body>) -> Vec<usize> {
        let mut sharing = Sharing::default();
        let mut entries: Vec<usize> = Vec::new();
        for body in bodies {
            let joins = sharing.admits(&Command { request: None, author: Author::default(), body, extension: None });
            match entries.last_mut().filter(|_| joins) {
                Some(last) => *last += 1,
                None => entries.push(1),
            }
        }
        entries
    }

    #[test]
    fn commands_on_different_tasks_share_an_entry() {
        assert_eq!(divided((1..=100).map(release)), [100]);
    }

    #[test]
    fn commands_on_one_task_dont() {
        assert_eq!(divided([1, 2, 1, 3, 2, 4, 4].map(release)), [2, 4, 1]);
        let group = |tasks: &[u64]| Body::Group { bodies: tasks.iter().copied().map(release).collect() };
        assert_eq!(divided([group(&[1, 1]), release(2), group(&[3, 2])]), [2, 1], "a group may change a task twice");
    }

    #[test]
    fn nothing_stands_behind_what_proves_more_than_it_names() {
        let all = || Body::Rollback { scope: Scope::All, to: Revision(1), expected: None };
        let expecting = |number| Body::Expecting {
            expected: vec![Expected { record: task(9), revision: Revision(1) }],
            body: Box::new(release(number)),
        };
        assert_eq!(divided([release(1), all(), release(2), release(3)]), [1, 1, 2]);
        assert_eq!(divided([release(1), expecting(2), release(3), release(4)]), [2, 2]);
    }
}
