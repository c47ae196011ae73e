//! The machine that a checkout runs on. The engine supplies the real one, and the model one in memory.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use tokio::time::Instant;

use crate::base::StateStore;
use crate::beneath::{Entry, MadeFolder, Place};
use crate::git::Repository;
use crate::globs::{FileFilter, Globs};
use crate::path::FilePath;
use crate::reconcile::{Input, Step, reconcile};
use crate::scan::{Found, Scanned, Stamp, Walk};
use crate::watch::Mode;
use crate::write::{WriteError, Written};

/// A machine's folder, state store, git and clock.
pub trait Host {
    /// The checkout's folder.
    type Disk: Disk;
    /// The checkout state.
    type Store: StateStore;
    /// A git repository.
    type Git: Repository;
    /// The clock.
    type Clock: Clock;

    /// Whether the folder's repository, or its absence, is unchanged.
    fn is_same_repository(&self, known: Option<&Self::Git>) -> bool;

    /// The repository that holds the folder now.
    fn open_repository(&self) -> Option<Self::Git>;

    /// Whether the user has paused the checkout.
    fn is_paused(&self) -> bool;

    /// In the git workflow, the files to sync.
    fn only(&self) -> Option<std::sync::Arc<dyn FileFilter>> {
        None
    }

    /// The model overrides this to inject faults.
    fn reconcile(&self, input: &Input<'_>) -> Step {
        reconcile(input)
    }
}

/// An opened [`Host`].
pub struct Parts<H: Host> {
    pub host: H,
    pub disk: H::Disk,
    pub store: H::Store,
    pub git: Option<H::Git>,
    pub clock: H::Clock,
}

/// The time.
pub trait Clock {
    /// Monotonic time.
    fn now(&self) -> Instant;

    /// Wall-clock time, for display and for comparing with file times.
    fn time(&self) -> SystemTime;
}

/// The checkout's folder, and the folder of its replaced files.
pub trait Disk {
    /// What the checkout's path names now.
    fn place(&self) -> Place;

    /// Distinguishes this folder from a replacement, also across restarts.
    fn identity(&self) -> io::Result<String>;

    /// Whether file names ignore letter case.
    fn ignores_case(&self) -> io::Result<bool>;

    /// Whether an entry of the top folder was added or removed within this time.
    fn moved_within(&self, time: Duration) -> bool;

    /// Lists a folder.
    fn entries(&self, folder: &str) -> io::Result<Vec<Entry>>;

    /// Whether a path is a folder.
    fn is_folder(&self, path: &FilePath) -> bool;

    /// A file's metadata, if it exists.
    fn stamp(&self, path: &FilePath) -> Option<Stamp>;

    /// Reads a file.
    fn look(&self, path: &FilePath) -> Found;

    /// Finds the matching folders and files in and below these folders.
    fn walk(&self, globs: &Globs, from: &[String]) -> io::Result<Walk>;

    /// Whether a visible process has the file open for writing.
    fn is_open_for_writing(&self, name: &str, stamp: Stamp) -> bool;

    /// Replaces a file that held `scanned`.
    fn replace(&mut self, path: &FilePath, scanned: &Scanned, bytes: &[u8]) -> Result<Written, WriteError>;

    /// Creates a file's missing folders, and returns them.
    fn make_folder(&self, path: &FilePath) -> Result<Vec<MadeFolder>, WriteError>;

    /// Removes a folder if it is still the one that was made, and empty. Whether it did.
    fn remove_folder(&self, folder: &MadeFolder) -> io::Result<bool>;

    /// Creates a file that must not exist.
    fn create(&self, path: &FilePath, bytes: &[u8]) -> Result<Written, WriteError>;

    /// Removes a file that held `scanned`.
    fn remove(&mut self, path: &FilePath, scanned: &Scanned) -> Result<Written, WriteError>;

    /// Where replaced files are kept.
    fn keep(&self) -> &Path;

    /// The names of replaced files.
    fn kept(&self) -> io::Result<Vec<String>>;

    /// Reads a replaced file.
    fn look_at_kept(&self, name: &str) -> Found;

    /// A replaced file's metadata.
    fn kept_stamp(&self, name: &str) -> Option<Stamp>;

    /// Removes a replaced file.
    fn drop_kept(&self, name: &str) -> io::Result<()>;

    /// Renames a replaced file to record that this digest is merged. Returns the new name.
    fn account(&self, name: &str, path: &FilePath, digest: &[u8; 32]) -> io::Result<String>;

    /// Moves a leftover temporary file to the replaced files. Returns its name there.
    fn put_away(&self, folder: &str, name: &str, path: &FilePath) -> io::Result<String>;

    /// Whether file events are available.
    fn hints(&self) -> &Mode;

    /// Watches these folders, and no others if `is_all`. Returns the newly watched ones.
    fn watch(&mut self, folders: &BTreeSet<PathBuf>, is_all: bool) -> BTreeSet<PathBuf>;

    /// Whether a folder is watched.
    fn is_watched(&self, folder: &Path) -> bool;

    /// Drops the watch of a folder that was replaced.
    fn forget(&mut self, folder: &Path);
}
