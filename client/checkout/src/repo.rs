//! A checkout in the `git` workflow: reads a repository, and tells the cluster what its trunk and branches contain.
//!
//! ```text
//!   plumbing ─▶ snapshot ─┬─▶ trunk   commits after the record ──┬─▶ session ─▶ the node, which merges (zyflow-git)
//!                         └─▶ report  differences from the base ─┘
//! ```
//! It stores no texts and no history: every pass compares git with the cluster's record. `driver` runs passes in the
//! background, and commands run them through [`Worktree`]. Only commands write files that git tracks or would add.

mod copies;
mod driver;
mod ignores;
mod marker;
mod plumbing;
mod report;
mod session;
mod snapshot;
mod status;
mod trunk;
mod watches;
mod worktree;

pub(crate) use driver::Driver;
pub use ignores::Ignores;
pub use ignores::LiveFiles;
pub use marker::Marker;
pub use plumbing::Plumbing;
pub use session::{Link, Session};
pub use worktree::Worktree;

pub use crate::path::COPIES;

/// Why a repository can't be synced or edited.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Git failed.
    #[error(transparent)]
    Git(#[from] crate::git::GitError),
    /// The cluster refused a request, or did not answer.
    #[error(transparent)]
    Cluster(#[from] crate::ClusterError),
    /// A file can't be read or written.
    #[error(transparent)]
    File(#[from] std::io::Error),
    /// The repository's state doesn't allow it at present.
    #[error("{0}")]
    Waiting(String),
}

type Result<T> = std::result::Result<T, Error>;

/// Removes what a checkout has left in a repository.
pub fn forget(root: &std::path::Path) {
    if let Some(marker) = Marker::find(root).filter(|marker| marker.root == root)
        && let Err(error) = marker.remove().and_then(|()| copies::remove(&marker))
    {
        tracing::warn!(root = %root.display(), %error, "the files of the git workflow can't be removed");
    }
}

/// A hash that is the same on every machine, and never 0.
fn digest(parts: &impl serde::Serialize) -> u64 {
    let hash = blake3::hash(&postcard::to_allocvec(parts).expect("invariant: texts can be serialized"));
    hash.as_bytes().first_chunk().copied().map_or(0, u64::from_le_bytes).max(1)
}
