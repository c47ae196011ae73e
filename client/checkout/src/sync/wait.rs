//! The reasons why a file can't be synced at once. Every part returns them as its error.

use std::time::Duration;

use tokio::time::Instant;
use zyflow_machine::id::Revision;

use crate::cluster::ClusterError;
use crate::git::GitError;
use crate::status::FileState;
use crate::write::WriteError;

/// The polling interval for conditions that raise no event.
pub(super) const RECHECK: Duration = Duration::from_millis(500);

/// What a file waits for. Any event about it ends a wait early, except for [`Wait::Response`].
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Wait {
    /// This time. Its status doesn't change.
    Until(Instant),
    /// This time, with this status.
    Hold(Instant, FileState),
    /// An event, with this status.
    Event(FileState),
    /// This revision to be applied locally.
    Revision(Revision),
    /// The response to its command.
    Response,
    /// A backoff after this failure.
    Retry(String),
}

impl Wait {
    pub(super) fn parked(reason: &(impl ToString + ?Sized)) -> Self {
        Self::Event(FileState::Parked(reason.to_string()))
    }
}

impl From<ClusterError> for Wait {
    fn from(error: ClusterError) -> Self {
        Self::Retry(error.to_string())
    }
}

impl From<GitError> for Wait {
    fn from(error: GitError) -> Self {
        Self::Retry(error.to_string())
    }
}

impl From<WriteError> for Wait {
    fn from(error: WriteError) -> Self {
        Self::Retry(error.to_string())
    }
}
