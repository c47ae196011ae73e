//! The core of the `git` workflow: turns what a checkout has read from git into one atomic update of the cluster.
//!
//! It compares states, and never asks which git command ran. It does no IO and reads no clock.
//!
//! ```text
//!   trunk     old trunk, new trunk, cluster  -> a three-way merge of each file
//!   report    merge base, branch             -> marks and drafts in the file's overlay
//!   pending   trunk, cluster                 -> the edits that git doesn't have yet
//! ```
//! `identity` decides which lines and files are the same across these versions, and `file` turns a new version into
//! operations. The stored state is described in [`zyflow_machine::record::Overlay`].

mod file;
mod identity;
mod pending;
mod project;
mod report;
mod state;
mod trunk;

use zyflow_api::v1::git_request::Operation;
use zyflow_machine::command::GitUpdate;
use zyflow_machine::id::ClusterTime;
use zyflow_machine::view::View;

pub use project::Project;

/// Why an operation can't be planned.
#[derive(Debug, thiserror::Error)]
pub enum Error<E> {
    /// The state can't be read.
    #[error(transparent)]
    View(#[from] E),
    /// The project has another workflow.
    #[error("the project doesn't use the git workflow: see `zyflow project set --help`")]
    NotGit,
    /// Another checkout has moved the trunk record.
    #[error("the trunk record has changed")]
    Outdated,
    /// The request is malformed or too large.
    #[error("{0}")]
    Invalid(String),
}

type Result<T, V> = std::result::Result<T, Error<<V as View>::Error>>;

impl<V: View> Project<'_, V> {
    /// Plans an operation that `person` sent. Returns `None` if there is nothing to change.
    ///
    /// # Errors
    /// See [`Error`].
    pub fn plan(mut self, operation: &Operation, person: &str, now: ClusterTime) -> Result<Option<GitUpdate>, V> {
        match operation {
            Operation::State(_) | Operation::Overview(_) | Operation::Preview(_) => {}
            Operation::Configure(settings) => self.configure(settings)?,
            _ if !self.settings.git_workflow => return Err(Error::NotGit),
            Operation::Advance(advance) => self.advance(advance)?,
            Operation::Report(report) => self.report(report, person, now)?,
            Operation::End(end) => self.end(end, now)?,
            Operation::Discard(discard) => self.discard(&discard.changes)?,
        }
        Ok(Some(self.update).filter(|update| !(update.files.is_empty() && update.attachments.is_empty())))
    }
}
