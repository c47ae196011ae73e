//! The machine that a checkout is on, as its rules see it: a folder, git in it, what is remembered between runs, and a clock.
//!
//! The engine gives the real ones. The model gives some in memory, and drives the same rules through a million schedules.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use tokio::time::Instant;

use crate::base::{Binding, Loaded, Record, StoreError};
use crate::beneath::{Entry, MadeFolder, Place};
use crate::git::missing::Missing;
use crate::git::output::{Conversion, ObjectId};
use crate::git::source::{Before, Source};
use crate::git::{GitError, Head, LastSeen, Others, Traces};
use crate::globs::Globs;
use crate::path::FilePath;
use crate::plan::{Input, Step, plan};
use crate::scan::{Found, Scanned, Stamp, Walk};
use crate::watch::Mode;
use crate::write::{WriteError, Written};

/// What a machine is made of.
pub(crate) trait Host {
    /// The checkout's folder.
    type Disk: Disk;
    /// What is remembered.
    type Memory: Memory;
    /// Git, where the folder lies in a repository.
    type Git: Repository;
    /// The clock.
    type Clock: Clock;

    /// Whether the repository that holds the folder is still this one; `None` = there is still none.
    fn is_same_repository(&self, known: Option<&Self::Git>) -> bool;

    /// The repository that holds the folder now.
    fn open_repository(&self) -> Option<Self::Git>;

    /// Whether a person wants the checkout left alone now.
    fn is_paused(&self) -> bool;

    /// In the git workflow, the files to sync.
    fn only(&self) -> Option<std::sync::Arc<crate::repo::LiveFiles>> {
        None
    }

    /// What to do about a file. The model puts faults in the place of this.
    fn plan(&self, input: &Input<'_>) -> Step {
        plan(input)
    }
}

/// Times.
pub(crate) trait Clock {
    /// A moment to wait for others from.
    fn now(&self) -> Instant;

    /// The time of day, which may jump: for people, and to compare with times that files have.
    fn time(&self) -> SystemTime;
}

/// The checkout's folder, and the one that holds what was replaced in it.
pub(crate) trait Disk {
    /// What the checkout's path names now.
    fn place(&self) -> Place;

    /// What tells this folder from another one that is put in its place, also after a restart.
    fn identity(&self) -> io::Result<String>;

    /// Whether two names that differ only in letter case are one there.
    fn ignores_case(&self) -> io::Result<bool>;

    /// Whether something came or went in the folder itself within this time.
    fn moved_within(&self, time: Duration) -> bool;

    /// What lies in a folder of the checkout.
    fn entries(&self, folder: &str) -> io::Result<Vec<Entry>>;

    /// Whether a folder stands where a path leads.
    fn is_folder(&self, path: &FilePath) -> bool;

    /// What a file is like by its metadata; `None` = there is none.
    fn stamp(&self, path: &FilePath) -> Option<Stamp>;

    /// What stands at a path.
    fn look(&self, path: &FilePath) -> Found;

    /// All folders and files that the globs are about, in these folders and below them.
    fn walk(&self, globs: &Globs, from: &[String]) -> io::Result<Walk>;

    /// Whether somebody who can be seen has the file of this name and stamp open for writing.
    fn is_open_for_writing(&self, name: &str, stamp: Stamp) -> bool;

    /// Replaces a file that held `scanned`.
    fn replace(&mut self, path: &FilePath, scanned: &Scanned, bytes: &[u8]) -> Result<Written, WriteError>;

    /// Makes what is missing of a file's folder. Gives what was made.
    fn make_folder(&self, path: &FilePath) -> Result<Vec<MadeFolder>, WriteError>;

    /// Removes a folder if it is still the one that was made, and empty. Whether it did.
    fn remove_folder(&self, folder: &MadeFolder) -> io::Result<bool>;

    /// Makes a file, where there must be none.
    fn create(&self, path: &FilePath, bytes: &[u8]) -> Result<Written, WriteError>;

    /// Takes a file away that held `scanned`.
    fn remove(&mut self, path: &FilePath, scanned: &Scanned) -> Result<Written, WriteError>;

    /// Where replaced files are kept.
    fn keep(&self) -> &Path;

    /// The names of replaced files.
    fn kept(&self) -> io::Result<Vec<String>>;

    /// What a replaced file holds now.
    fn look_at_kept(&self, name: &str) -> Found;

    /// What a replaced file is like by its metadata.
    fn kept_stamp(&self, name: &str) -> Option<Stamp>;

    /// Removes a replaced file.
    fn drop_kept(&self, name: &str) -> io::Result<()>;

    /// Notes in the name of a replaced file that its content, of this digest, is accounted for. Gives the new name.
    fn account(&self, name: &str, path: &FilePath, digest: &[u8; 32]) -> io::Result<String>;

    /// Puts a temporary file that an earlier run left in a folder to the replaced ones. Gives its name there.
    fn put_away(&self, folder: &str, name: &str, path: &FilePath) -> io::Result<String>;

    /// Whether there are hints.
    fn hints(&self) -> &Mode;

    /// Asks for hints about these folders; `is_all` = and no others. Those of them for which there were none before.
    fn watch(&mut self, folders: &BTreeSet<PathBuf>, is_all: bool) -> BTreeSet<PathBuf>;

    /// Whether there are hints about a folder.
    fn is_watched(&self, folder: &Path) -> bool;

    /// Another folder stands there now, of which there are no hints.
    fn forget(&mut self, folder: &Path);
}

/// What is remembered between runs. Each change of it is durable when the call ends.
pub(crate) trait Memory {
    /// What the checkout is bound to, if it is.
    fn binding(&self, project: &str) -> Result<Option<Binding>, StoreError>;

    /// Remembers what the checkout is bound to.
    fn bind(&self, binding: &Binding) -> Result<(), StoreError>;

    /// Which folder was synced last; `None` = that was never stored.
    fn folder(&self) -> Option<String>;

    /// Remembers which folder is synced.
    fn remember_folder(&self, folder: &str) -> io::Result<()>;

    /// What is remembered of every file.
    fn load(&self) -> Result<Loaded, StoreError>;

    /// Remembers this of a file.
    fn save(&self, path: &FilePath, record: &Record) -> Result<(), StoreError>;

    /// Forgets a file.
    fn remove(&self, path: &FilePath) -> Result<(), StoreError>;

    /// The folder that was made at this path for a file, if one was.
    fn made_folder(&self, path: &str) -> Result<Option<MadeFolder>, StoreError>;

    /// Remembers a folder that was made for a file.
    fn remember_made(&self, folder: &MadeFolder) -> Result<(), StoreError>;

    /// Forgets a folder that was made for a file.
    fn forget_made(&self, path: &str) -> Result<(), StoreError>;
}

/// What git is asked. No answer is an error, which never counts as "no".
pub(crate) trait Repository {
    /// The folders in which something changes whenever git does something to this work tree.
    fn folders(&self) -> Vec<PathBuf>;

    /// Whether this is one of them.
    fn is_folder(&self, folder: &Path) -> bool;

    /// What git did last.
    fn traces(&mut self) -> Traces;

    /// What git is in the middle of, if anything.
    fn operation(&mut self) -> Option<&'static str>;

    /// Where HEAD stands.
    fn head(&mut self) -> &Head;

    /// Why it isn't known where HEAD stands; what was known before holds on.
    fn head_failure(&self) -> Option<&GitError>;

    /// Git was at work: what is known of files in the work tree is void.
    fn work_tree_moved(&mut self);

    /// Whether the branch `old` was renamed to `new`, which is checked out. Where git doesn't say, the answer is no: the checkout stays paused
    /// then, with the names of both.
    fn is_renamed(&mut self, old: &str, new: &str) -> bool;

    /// What git says of files that are gone from the work tree.
    fn missing(&mut self, files: &[LastSeen]) -> Result<BTreeMap<FilePath, Missing>, GitError>;

    /// Who put the text at `path` that stands there. The answers about `others` are asked for along with it, and hold until
    /// [`Repository::work_tree_moved`].
    fn source(&mut self, path: &FilePath, others: Others<'_>) -> Result<Source, GitError>;

    /// Whether the text that HEAD has at `path` was committed from here since HEAD named `before`. It is an error where git keeps no reflog.
    fn is_committed_here(&mut self, path: &FilePath, before: Before<'_>, others: Others<'_>) -> Result<bool, GitError>;

    /// Whether `bytes` at `path` are what HEAD has there, after git's filters; `None` = HEAD has nothing there.
    fn is_clean(&mut self, path: &FilePath, bytes: &[u8]) -> Result<Option<bool>, GitError>;

    /// Whether a sparse checkout leaves `path` out of the work tree.
    fn is_hidden(&mut self, path: &FilePath, others: Others<'_>) -> Result<bool, GitError>;

    /// The canonical text that a commit has at `path`, as it is stored; `None` = nothing there, or no text. Those of `others` are asked for
    /// along with it.
    fn text_at(&mut self, commit: &str, path: &FilePath, others: Others<'_>) -> Result<Option<String>, GitError>;

    /// Whether the file at `path` is still the one that git knows: it wrote it, or has looked at it since and found nothing new. A file that
    /// somebody has saved since then isn't, whatever its text.
    fn is_as_known(&mut self, path: &FilePath) -> Result<bool, GitError>;

    /// The commits at which what HEAD has beyond `commit` begins: where a branch that was merged had left, or `commit` itself.
    fn forks(&mut self, commit: &str) -> Result<Vec<ObjectId>, GitError>;

    /// The blob that git would store for `bytes` at `path`.
    fn stored_as(&mut self, path: &FilePath, bytes: &[u8]) -> Result<ObjectId, GitError>;

    /// What git changes of a text at `path` on its way between the work tree and a commit. The answers about `others` are asked for along
    /// with it, and hold until [`Repository::work_tree_moved`].
    fn conversion(&mut self, path: &FilePath, others: Others<'_>) -> Result<Conversion, GitError>;
}
