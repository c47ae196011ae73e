//! The machine that a checkout really is on: its folder, SQLite, git and the clock.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use tokio::sync::watch;
use tokio::time::Instant;

use super::barrier::Party;
use super::{ControlRequests, Error, Seams};
use crate::base::Store;
use crate::beneath::{Entry, MadeFolder, Place, Root};
use crate::config::Config;
use crate::git::{self, Git};
use crate::globs::FileFilter;
use crate::globs::Globs;
use crate::path::FilePath;
use crate::scan::{Found, Scanned, Stamp, Walk, look, walk};
use crate::sync::host::{Clock, Disk, Host, Parts};
use crate::watch::{Mode, Watcher};
use crate::write::{Keep, Way, WriteError, Writer, Written};

/// Where the first release kept them, in the state folder.
const KEEP_OF_FIRST_RELEASE: &str = "replaced";

/// This machine.
pub(super) struct Here {
    root: PathBuf,
    control: watch::Receiver<ControlRequests>,
    only: Option<Arc<dyn FileFilter>>,
    seams: Seams,
}

/// A folder of this machine, and where its replaced files go.
pub(super) struct Folder {
    root: Root,
    keep: Keep,
    /// Tells what changes in it.
    pub(super) watcher: Watcher,
    /// From news of the cluster until a file has them, or the step ends.
    pub(super) party: Cell<Option<Party<'static>>>,
    seams: Seams,
}

/// The clock of this machine.
pub(super) struct Now;

/// Opens a checkout's folder, state and repository.
pub(super) fn open_parts(
    config: &Config,
    root: Root,
    control: watch::Receiver<ControlRequests>,
    only: Option<Arc<dyn FileFilter>>,
    seams: Seams,
) -> Result<Parts<Here>, Error> {
    let in_root = || config.root.clone();
    let store = Store::open(&config.state_dir, &config.lineage, config.seal.clone());
    let store = store.map_err(|source| Error::Store { root: in_root(), source })?;
    let git = git::Place::discover(&config.root).map(|place| open_git(place, &config.root, &seams));
    // Both places are where the texts are in clear anyway: the state folder has none.
    let keep = Keep::of(&root, &config.root, git.as_ref().map(Git::dir));
    let taken = keep.take_over_all(&config.root, &config.state_dir.join(KEEP_OF_FIRST_RELEASE));
    taken.map_err(|source| Error::Keep { root: in_root(), source })?;
    let watcher = make_watcher(&config.root, &seams);
    let disk = Folder { root, keep, watcher, party: Cell::default(), seams: seams.clone() };
    // Branches and commits don't concern ignored files.
    let git = git.filter(|_| only.is_none());
    Ok(Parts { host: Here { root: in_root(), control, only, seams }, disk, store, git, clock: Now })
}

impl Here {
    fn place(&self) -> Option<git::Place> {
        git::Place::discover(&self.root).filter(|_| self.only.is_none())
    }
}

impl Host for Here {
    type Disk = Folder;
    type Store = Store;
    type Git = Git;
    type Clock = Now;

    fn is_same_repository(&self, known: Option<&Git>) -> bool {
        self.place().as_ref() == known.map(Git::place)
    }

    fn open_repository(&self) -> Option<Git> {
        self.place().map(|place| open_git(place, &self.root, &self.seams))
    }

    fn only(&self) -> Option<Arc<dyn FileFilter>> {
        self.only.clone()
    }

    fn is_paused(&self) -> bool {
        self.control.borrow().is_paused
    }
}

impl Clock for Now {
    fn now(&self) -> Instant {
        Instant::now()
    }

    fn time(&self) -> SystemTime {
        SystemTime::now()
    }
}

impl Disk for Folder {
    fn place(&self) -> Place {
        self.root.place()
    }

    fn identity(&self) -> io::Result<String> {
        self.root.identity()
    }

    fn ignores_case(&self) -> io::Result<bool> {
        self.root.ignores_case()
    }

    fn moved_within(&self, time: Duration) -> bool {
        self.root.moved_within(time)
    }

    fn entries(&self, folder: &str) -> io::Result<Vec<Entry>> {
        self.root.folder(folder)?.entries()
    }

    fn is_folder(&self, path: &FilePath) -> bool {
        self.root.path().join(path.as_str()).symlink_metadata().is_ok_and(|entry| entry.is_dir())
    }

    fn stamp(&self, path: &FilePath) -> Option<Stamp> {
        let folder = self.root.folder_of(path).ok()?;
        folder.metadata(path.split().1).ok().flatten().as_ref().map(Stamp::from)
    }

    fn look(&self, path: &FilePath) -> Found {
        look(&self.root, path)
    }

    fn walk(&self, globs: &Globs, from: &[String]) -> io::Result<Walk> {
        #[cfg(test)]
        self.seams.walks.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
        walk(&self.root, globs, from)
    }

    fn is_open_for_writing(&self, name: &str, stamp: Stamp) -> bool {
        #[cfg(test)]
        if self.seams.is_blind {
            return false;
        }
        crate::platform::is_open_for_writing(name, stamp)
    }

    fn replace(&mut self, path: &FilePath, scanned: &Scanned, bytes: &[u8]) -> Result<Written, WriteError> {
        self.watch_keep();
        self.writer(|writer| writer.replace(path, scanned, bytes))
    }

    fn make_folder(&self, path: &FilePath) -> Result<Vec<MadeFolder>, WriteError> {
        self.writer(|writer| writer.make_folder(path))
    }

    fn remove_folder(&self, folder: &MadeFolder) -> io::Result<bool> {
        self.root.remove_folder(folder)
    }

    fn create(&self, path: &FilePath, bytes: &[u8]) -> Result<Written, WriteError> {
        self.writer(|writer| writer.create(path, bytes))
    }

    fn remove(&mut self, path: &FilePath, scanned: &Scanned) -> Result<Written, WriteError> {
        self.watch_keep();
        self.writer(|writer| writer.remove(path, scanned))
    }

    fn keep(&self) -> &Path {
        self.keep.path()
    }

    fn kept(&self) -> io::Result<Vec<String>> {
        self.keep.names()
    }

    fn look_at_kept(&self, name: &str) -> Found {
        self.keep.read(name)
    }

    fn kept_stamp(&self, name: &str) -> Option<Stamp> {
        self.keep.stamp(name)
    }

    fn drop_kept(&self, name: &str) -> io::Result<()> {
        self.keep.remove(name)
    }

    fn account(&self, name: &str, path: &FilePath, digest: &[u8; 32]) -> io::Result<String> {
        self.keep.account(name, path, digest)
    }

    fn put_away(&self, folder: &str, name: &str, path: &FilePath) -> io::Result<String> {
        self.keep.take(&self.root.folder(folder)?, name, path)
    }

    fn hints(&self) -> &Mode {
        self.watcher.mode()
    }

    fn watch(&mut self, folders: &BTreeSet<PathBuf>, is_all: bool) -> BTreeSet<PathBuf> {
        self.watcher.watch(folders, is_all)
    }

    fn is_watched(&self, folder: &Path) -> bool {
        self.watcher.is_watched(folder)
    }

    fn forget(&mut self, folder: &Path) {
        self.watcher.forget(folder);
    }
}

impl Folder {
    /// The keep is made with the first write. Unwatched, it would hide who still writes to a replaced file, and one half of each swap: the other
    /// half looks like a file that somebody is busy with.
    fn watch_keep(&mut self) {
        // Where it can't be made, the write says why.
        let is_new = self.keep.make().unwrap_or(false);
        let path = self.keep.path().to_owned();
        if is_new {
            self.watcher.forget(&path);
        }
        if !self.watcher.is_watched(&path) {
            self.watcher.watch(&BTreeSet::from([path]), false);
        }
    }

    fn writer<T>(&self, act: impl FnOnce(&Writer<'_>) -> Result<T, WriteError>) -> Result<T, WriteError> {
        act(&Writer {
            root: &self.root,
            keep: &self.keep,
            way: self.seams.way(),
            before_swap: &|path| self.seams.before_swap(path),
            after_swap: &|| {
                if let Some(party) = self.party.take() {
                    party.arrive_and_wait();
                }
            },
        })
    }
}

#[cfg_attr(
    not(test),
    expect(clippy::unused_self, clippy::missing_const_for_fn, reason = "only tests let the world interfere")
)]
impl Seams {
    fn way(&self) -> Way {
        #[cfg(test)]
        let way = self.way.unwrap_or(Way::Exchange);
        #[cfg(not(test))]
        let way = Way::Exchange;
        way
    }

    fn before_swap(&self, path: &FilePath) {
        #[cfg(test)]
        self.before_swap.iter().for_each(|seam| seam(path));
        #[cfg(not(test))]
        let _ = path;
    }
}

#[cfg(not(test))]
fn open_git(place: git::Place, root: &Path, _seams: &Seams) -> Git {
    Git::new(place, root)
}

#[cfg(test)]
fn open_git(place: git::Place, root: &Path, seams: &Seams) -> Git {
    let mut git = Git::new(place, root);
    if let Some((program, answer_max)) = &seams.git {
        git.use_program(program, *answer_max);
    }
    git
}

#[cfg(not(test))]
fn make_watcher(root: &Path, _seams: &Seams) -> Watcher {
    Watcher::new(root)
}

#[cfg(test)]
fn make_watcher(root: &Path, seams: &Seams) -> Watcher {
    if seams.is_deaf { Watcher::deaf() } else { Watcher::new(root) }
}
