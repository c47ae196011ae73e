//! The queries that live sync sends to git.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use super::ask::GitError;
use super::missing::Missing;
use super::output::{Conversion, ObjectId};
use super::source::{Before, Source};
use super::{Head, Traces};
use crate::path::FilePath;

/// A file that is gone, and when it was seen last.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LastSeen {
    /// The file.
    pub path: FilePath,
    /// The commit that HEAD named then.
    pub commit: Option<ObjectId>,
    /// When that was, in seconds since 1970; `None` = before this run.
    pub at: Option<u64>,
}

/// The files about which the same question will come, so that it is asked for all at once; looked for only where git has to be asked.
pub type Others<'a> = &'a dyn Fn() -> Vec<FilePath>;

/// A git repository. If git fails, the result is an error, never "no".
#[doc(hidden)]
pub trait Repository {
    /// The folders in which something changes whenever git does something to this work tree.
    fn folders(&self) -> Vec<PathBuf>;

    /// Whether this is one of them.
    fn is_folder(&self, folder: &Path) -> bool;

    /// What git did last.
    fn traces(&mut self) -> Traces;

    /// What git is in the middle of, if anything.
    fn operation(&mut self) -> Option<&'static str>;

    /// The current HEAD.
    fn head(&mut self) -> &Head;

    /// Why HEAD is unknown. Its last known value still applies.
    fn head_failure(&self) -> Option<&GitError>;

    /// Clears the cached answers about the work tree.
    fn work_tree_moved(&mut self);

    /// Whether the branch `old` was renamed to `new`. `false` if git fails, which keeps the checkout paused.
    fn is_renamed(&mut self, old: &str, new: &str) -> bool;

    /// What git says of files that are gone from the work tree.
    fn missing(&mut self, files: &[LastSeen]) -> Result<BTreeMap<FilePath, Missing>, GitError>;

    /// What wrote the text at `path`. The answers for `others` are fetched and cached too.
    fn source(&mut self, path: &FilePath, others: Others<'_>) -> Result<Source, GitError>;

    /// Whether HEAD's text was committed here since `before`. Fails without a reflog.
    fn is_committed_here(&mut self, path: &FilePath, before: Before<'_>, others: Others<'_>) -> Result<bool, GitError>;

    /// Whether `bytes` at `path` are what HEAD has there, after git's filters; `None` = HEAD has nothing there.
    fn is_clean(&mut self, path: &FilePath, bytes: &[u8]) -> Result<Option<bool>, GitError>;

    /// Whether a sparse checkout leaves `path` out of the work tree.
    fn is_hidden(&mut self, path: &FilePath, others: Others<'_>) -> Result<bool, GitError>;

    /// The canonical text of a file in a commit, if it has one.
    fn text_at(&mut self, commit: &str, path: &FilePath, others: Others<'_>) -> Result<Option<String>, GitError>;

    /// Whether the index has the file's current stamp. Any save changes it.
    fn is_as_known(&mut self, path: &FilePath) -> Result<bool, GitError>;

    /// The merge bases of `commit` and the branches that HEAD has gained since.
    fn forks(&mut self, commit: &str) -> Result<Vec<ObjectId>, GitError>;

    /// The blob that git would store for `bytes` at `path`.
    fn stored_as(&mut self, path: &FilePath, bytes: &[u8]) -> Result<ObjectId, GitError>;

    /// How git converts the file between the work tree and a commit.
    fn conversion(&mut self, path: &FilePath, others: Others<'_>) -> Result<Conversion, GitError>;
}
