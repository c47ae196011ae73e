//! Applies the response to a file's command. An accepted text becomes a version. Every case ends in a [`Wait`] for
//! the next pass, which alone decides that the file is in sync.

use std::collections::BTreeSet;

use tokio::time::Instant;
use zyflow_machine::Level;
use zyflow_machine::command::{BlockOp, Body};
use zyflow_machine::id::{RecordId, Revision};
use zyflow_machine::outcome::{Outcome, Reject};
use zyflow_spec::{Known, align, parse_known};

use super::components::Components;
use super::file::File;
use super::file_moves;
use super::files::Files;
use super::history::text_at;
use super::host::Host;
use super::wait::Wait;
use crate::base::Flight;
use crate::cluster::{Cluster, ClusterError};
use crate::path::FilePath;
use crate::reconcile::By;
use crate::text::KnownText;

pub(super) struct Completion<'a, C, H: Host> {
    pub(super) shared: &'a mut Components<C, H>,
    pub(super) file: &'a mut File,
    pub(super) others: &'a mut Files,
    pub(super) now: Instant,
}

impl<C: Cluster, H: Host> Completion<'_, C, H> {
    pub(super) fn run(mut self, result: Result<Outcome, ClusterError>) -> Wait {
        let (Components { remote, outbox, .. }, path) = (&mut *self.shared, &self.file.path);
        let wait = match result {
            Ok(Outcome::Accepted { revision, created }) => {
                return self
                    .accepted(revision, &created)
                    .err()
                    .unwrap_or_else(|| self.shared.remote.after(revision, self.now));
            }
            Ok(Outcome::Stale { revision, .. }) => remote.after(revision, self.now),
            Ok(Outcome::Rejected(Reject::SessionExpired | Reject::RequestTooOld { .. })) => {
                tracing::warn!(path = path.as_str(), "a proposal's outcome is unknown; merging the file again");
                outbox.close_session();
                Wait::Until(self.now)
            }
            Ok(Outcome::Rejected(reject)) => {
                let reason = refusal(path, &reject);
                remote.relist();
                remote.refusals.refused(path, &reject, &reason);
                Wait::Retry(reason)
            }
            Ok(Outcome::Duplicate(_)) => unreachable!("the outbox unwraps duplicates"),
            Err(ClusterError::Refused(reason)) => Wait::Retry(reason),
            // The outcome is unknown, so the command is resent.
            Err(error) => return error.into(),
        };
        self.drop_command().err().unwrap_or(wait)
    }

    fn drop_command(&mut self) -> Result<(), Wait> {
        self.file.record.flight = None;
        self.shared.state.save(self.file)
    }

    fn accepted(&mut self, revision: Revision, created: &[RecordId]) -> Result<(), Wait> {
        let Some(flight) = self.file.record.flight.clone() else { return Ok(()) };
        if let Body::DeleteChange { change, .. } = flight.body {
            return self.deleted(change, revision);
        }
        if let Some((change, from, to)) = file_moves::of_command(&flight.body).filter(|_| flight.text.is_none()) {
            return self.moved(change, from, to);
        }
        let change = if let Body::Edit { change, .. } = flight.body { Some(change) } else { created.first().copied() };
        let text = change.map_or(Ok(None), |change| self.text_with_ids(&flight, change, revision, created))?;
        let Some((change, text)) = change.zip(text) else {
            tracing::error!(path = self.file.path.as_str(), %revision, "merging an accepted text again");
            return self.drop_command();
        };
        self.track_tasks(&flight, change, &text);
        let (Components { env, state, remote, replaced, .. }, file) = (&mut *self.shared, &mut *self.file);
        // The list may be newer than this response.
        if remote.set_change(&file.path, change, false) {
            remote.relist();
        }
        file.record.flight = None;
        file.progress.reset_backoff();
        if let Some(name) = &flight.displaced {
            replaced.on_accepted(&env.disk, name, &text);
            file.record.add_crossing_version(change, text);
        } else {
            file.record.add_version(change, text, By::Writer);
            file.is_watched = true;
        }
        state.save_synced(file)
    }

    /// If the outcome doesn't give all ids, the text is aligned with the cluster's.
    fn text_with_ids(
        &self,
        flight: &Flight,
        change: RecordId,
        revision: Revision,
        created: &[RecordId],
    ) -> Result<Option<KnownText>, Wait> {
        if let Some(text) = flight.named_text(created, revision) {
            return Ok(Some(text));
        }
        if self.shared.remote.applied() < revision {
            return Err(Wait::Revision(revision));
        }
        let Some(result) = text_at(&*self.shared.env.cluster, change, revision)? else { return Ok(None) };
        let parsed = parse_known(flight.text.as_deref().unwrap_or_default(), &result.blocks);
        let blocks = align(&result.blocks, &parsed)
            .into_iter()
            .zip(parsed.blocks)
            .map(|(id, block)| Some(Known { id: id?, block }));
        Ok(blocks.collect::<Option<_>>().map(|blocks| KnownText { revision, blocks }))
    }

    fn track_tasks(&mut self, flight: &Flight, change: RecordId, text: &KnownText) {
        let (Body::Edit { ops, .. } | Body::CreateChange { ops, .. }) = &flight.body else { return };
        if self.shared.env.cluster.level() >= Level(5) {
            let deleted: BTreeSet<_> = ops
                .iter()
                .filter_map(|op| if let BlockOp::Delete { block } = op { Some(block) } else { None })
                .collect();
            let removed = self
                .file
                .record
                .base()
                .into_iter()
                .flat_map(|base| &base.blocks)
                .filter(|line| deleted.contains(&line.id));
            // The files that a folder is bound with are not pasted.
            let is_saved = self.file.record.base().is_some() || !self.file.is_original;
            let added =
                text.blocks.iter().zip(&flight.ids).filter(|(_, id)| is_saved && id.is_none()).map(|(line, _)| line);
            self.shared.task_moves.record(change, text.revision, removed, added, self.now);
        }
    }

    /// The record goes at once: if a rollback restores the change, the missing file must not delete it again.
    fn deleted(&mut self, change: RecordId, revision: Revision) -> Result<(), Wait> {
        let (Components { state, remote, deletions, task_moves, .. }, file) = (&mut *self.shared, &mut *self.file);
        tracing::info!(path = file.path.as_str(), "deletion was accepted");
        task_moves.record(
            change,
            revision,
            file.record.base().into_iter().flat_map(|base| &base.blocks),
            [].iter(),
            self.now,
        );
        remote.set_change(&file.path, remote.change_at(&file.path).unwrap_or(change), true);
        if remote.applied() > revision {
            remote.relist();
        }
        deletions.cancel(&file.path);
        file.record.flight = None;
        file.mark_synced();
        state.remove(file)
    }

    /// The file takes over the versions of its old path.
    fn moved(&mut self, change: RecordId, from: &str, to: &str) -> Result<(), Wait> {
        tracing::info!(from, to, "the file's change was moved");
        let (old, record) = (self.others.named(from), &mut self.file.record);
        if let Some((_, versions)) = old.and_then(|old| old.record.agreed()) {
            (record.change, record.versions) = (Some(change), versions.to_vec());
        }
        let old = old.map(|old| old.path.clone());
        if to == self.file.path.as_str() {
            self.shared.remote.set_change(&self.file.path, change, false);
        } else {
            self.file.moved_to = record.change.map(|_| to.to_owned());
        }
        self.shared.remote.relist();
        self.drop_command()?;
        let Components { env, state, deletions, .. } = self.shared;
        if let Some(path) = old {
            deletions.cancel(&path);
            self.others.update(&path, |old| {
                let result = state.remove(old);
                old.advance(result, self.now, &env.config.timing);
            });
        }
        Ok(())
    }
}

fn refusal(path: &FilePath, reject: &Reject) -> String {
    if let Reject::Exists { name, .. } = reject
        && name != path.as_str()
    {
        return format!(
            "its name differs from `{name}`, which is synced, only by upper and lower case: rename one of them"
        );
    }
    reject.message()
}
