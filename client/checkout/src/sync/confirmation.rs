//! Creates a rollback point before held deletions are released. Each deletion is its own command, and often too small
//! for the cluster to create one.

use std::collections::BTreeSet;

use tokio::time::Instant;
use zyflow_machine::command::Body;
use zyflow_machine::id::Revision;
use zyflow_machine::outcome::Outcome;

use super::file::File;
use super::files::Files;
use crate::cluster::ClusterError;
use crate::path::FilePath;
use crate::status::FileState;

#[derive(Debug, Default)]
pub(super) struct Confirmation {
    waiting: BTreeSet<FilePath>,
    /// The files whose point is being created.
    in_flight: BTreeSet<FilePath>,
    due: Option<Instant>,
    refusal: Option<String>,
}

impl Confirmation {
    pub(super) fn due(&self) -> Option<Instant> {
        self.due.filter(|_| self.in_flight.is_empty())
    }

    /// Confirms the deletions that are held now.
    pub(super) fn start(&mut self, files: &Files, now: Instant) {
        self.waiting.extend(files.paths(|file| is_held(file) && !self.in_flight.contains(&file.path)));
        (self.due, self.refusal) = (Some(now), None);
    }

    /// The command to send, if one is due.
    pub(super) fn command(&mut self, files: &Files, project: &str, at: Revision, now: Instant) -> Option<Body> {
        self.due().filter(|due| *due <= now)?;
        (self.due, self.in_flight) = (None, std::mem::take(&mut self.waiting));
        self.in_flight.retain(|path| files.get(path).is_some_and(is_held));
        (!self.in_flight.is_empty()).then(|| Body::CreatePoint {
            name: format!("before-deletion-{at}"),
            at: Some(at),
            note: format!("{} files of {project} were deleted in a checkout", self.in_flight.len()),
            is_automatic: true,
        })
    }

    /// Returns the files that may be deleted now.
    pub(super) fn on_response(
        &mut self,
        result: Result<Outcome, ClusterError>,
        files: &Files,
        retry_at: Instant,
    ) -> Vec<FilePath> {
        let mut paths = std::mem::take(&mut self.in_flight);
        match result {
            Ok(Outcome::Accepted { .. }) => return files.paths(|file| is_held(file) && paths.contains(&file.path)),
            Ok(Outcome::Rejected(reject)) => self.refusal = Some(reject.message()),
            // A second point does no harm.
            Ok(_) | Err(_) => {
                self.waiting.append(&mut paths);
                self.due = Some(retry_at);
            }
        }
        Vec::new()
    }

    pub(super) fn note(&self, files: &Files) -> Option<String> {
        let reason = self.refusal.as_ref().filter(|_| files.iter().any(is_held))?;
        Some(format!(
            "cannot create a rollback point before the confirmed deletions: {reason}; fix that and confirm them again"
        ))
    }
}

fn is_held(file: &File) -> bool {
    *file.progress.status() == FileState::DeletionHeld
}
