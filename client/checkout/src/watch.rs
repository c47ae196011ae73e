//! Hints from the operating system that something may have changed. The only file that names `notify`.
//!
//! A hint says "look again", never what happened: the digest decides. Only the order of hints says more, as it is that of what happened: a file that
//! changed while git didn't hold its lock wasn't changed by git. Folders are watched, not files, since a save by rename ends a
//! watch on the file. What the kernel drops, what doesn't fit our queue and what a network file system never tells is made up for
//! by a full scan. Where watches run out, or the file system is a remote one, there are no hints, and the engine polls.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use notify::event::{AccessKind, AccessMode, CreateKind, ModifyKind, RemoveKind, RenameMode};
use notify::{Config, ErrorKind, Event, EventKind, EventKindMask, RecommendedWatcher, RecursiveMode, Watcher as _};
use tokio::sync::mpsc;

use crate::git::INDEX_LOCK;
use crate::platform::{is_out_of_watches, remote_file_system};

/// Most hints that wait for the engine: a quarter of the kernel's default queue. More than that is a full scan anyway.
const HINTS_MAX: usize = 4096;

/// What the kernel is asked to tell. Not that a file was opened: every reader in the folder would wake a thread here, and a search could fill the queue.
const CHANGES: EventKindMask = EventKindMask::CORE.union(EventKindMask::ACCESS_CLOSE);

/// Something may have changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Hint {
    /// A file was closed after writing, or moved in: it is whole.
    Settled(PathBuf),
    /// A file was made, changed or removed: it may be half written.
    Touched(PathBuf),
    /// A folder came or went.
    Folder(PathBuf),
    /// Git took the lock that this is: it may write the work tree from now on.
    Locked(PathBuf),
    /// It let go of the lock.
    Unlocked(PathBuf),
    /// Hints were lost: look at everything.
    Rescan,
}

/// Whether there are hints.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Mode {
    /// The kernel tells.
    Watching,
    /// It doesn't, for this reason: look at everything every now and then.
    Polling(String),
}

/// Watches folders.
pub struct Watcher {
    inner: Option<RecommendedWatcher>,
    mode: Mode,
    watched: BTreeSet<PathBuf>,
    hints: mpsc::Receiver<Hint>,
    is_overflown: Arc<AtomicBool>,
}

impl Watcher {
    /// A watcher of nothing yet. `root` tells the file system.
    #[must_use]
    pub fn new(root: &Path) -> Self {
        let (tx, hints) = mpsc::channel(HINTS_MAX);
        let is_overflown = Arc::new(AtomicBool::new(false));
        let mut watcher = Self { inner: None, mode: Mode::Watching, watched: BTreeSet::new(), hints, is_overflown };
        if let Some(name) = remote_file_system(root) {
            watcher.poll(format!("{name} doesn't report changes made elsewhere"));
            return watcher;
        }
        let overflown = watcher.is_overflown.clone();
        let handler = move |event: notify::Result<Event>| {
            for hint in hints_of(event) {
                if tx.try_send(hint).is_err() {
                    overflown.store(true, Ordering::Release);
                }
            }
        };
        match RecommendedWatcher::new(handler, Config::default().with_event_kinds(CHANGES)) {
            Ok(inner) => watcher.inner = Some(inner),
            Err(error) => watcher.poll(reason(&error)),
        }
        watcher
    }

    /// A watcher that hears nothing, to show that scans find everything.
    #[cfg(test)]
    pub(crate) fn deaf() -> Self {
        let (_, hints) = mpsc::channel(1);
        let is_overflown = Arc::new(AtomicBool::new(false));
        Self { inner: None, mode: Mode::Polling("deaf".to_owned()), watched: BTreeSet::new(), hints, is_overflown }
    }

    /// Whether there are hints.
    #[must_use]
    pub fn mode(&self) -> &Mode {
        &self.mode
    }

    /// Watches these folders from now on; `is_all` = and no others. The new ones of them: what was made in one before it was watched gave no
    /// hint, so it must be looked into once more.
    pub fn watch(&mut self, folders: &BTreeSet<PathBuf>, is_all: bool) -> BTreeSet<PathBuf> {
        let mut new = BTreeSet::new();
        let Some(inner) = &mut self.inner else { return new };
        if is_all {
            for gone in self.watched.difference(folders) {
                // A folder that is gone took its watch along.
                if let Err(error) = inner.unwatch(gone) {
                    tracing::trace!(%error, folder = %gone.display(), "watch had ended already");
                }
            }
            self.watched.retain(|folder| folders.contains(folder));
        }
        for folder in folders {
            if self.watched.contains(folder) {
                continue;
            }
            match inner.watch(folder, RecursiveMode::NonRecursive) {
                Ok(()) => {
                    self.watched.insert(folder.clone());
                    new.insert(folder.clone());
                }
                Err(error) if setting_for_more(&error).is_some() => {
                    self.poll(reason(&error));
                    return BTreeSet::new();
                }
                // Gone meanwhile, or not readable: the periodic walk sees to it.
                Err(error) => tracing::debug!(%error, folder = %folder.display(), "folder is not watched"),
            }
        }
        new
    }

    /// Whether a folder is watched.
    #[must_use]
    pub fn is_watched(&self, folder: &Path) -> bool {
        self.watched.contains(folder)
    }

    /// Forgets that a folder is watched: it was replaced by another of the same name.
    pub fn forget(&mut self, folder: &Path) {
        // They stand in order, those below a folder right behind it.
        let below = self.watched.range(folder.to_owned()..).take_while(|watched| watched.starts_with(folder));
        for gone in below.cloned().collect::<Vec<_>>() {
            self.watched.remove(&gone);
        }
    }

    fn poll(&mut self, reason: String) {
        tracing::warn!(reason, "file changes are found by polling");
        self.inner = None;
        self.watched.clear();
        self.mode = Mode::Polling(reason);
    }

    /// The next hint.
    pub async fn next(&mut self) -> Hint {
        if self.is_overflown.swap(false, Ordering::AcqRel) {
            return Hint::Rescan;
        }
        match self.hints.recv().await {
            Some(hint) => hint,
            None => std::future::pending().await,
        }
    }

    /// A hint that is there already.
    pub fn try_next(&mut self) -> Option<Hint> {
        self.hints.try_recv().ok()
    }
}

fn hints_of(event: notify::Result<Event>) -> Vec<Hint> {
    let event = match event {
        Ok(event) => event,
        Err(error) => {
            tracing::warn!(%error, "watching failed; rescanning everything");
            return vec![Hint::Rescan];
        }
    };
    if event.need_rescan() {
        return vec![Hint::Rescan];
    }
    if let (Some(path), Some(hint)) = (event.paths.first(), hint_of_lock(event.kind))
        && path.ends_with(INDEX_LOCK)
    {
        return vec![hint(path.clone())];
    }
    let hint: fn(PathBuf) -> Hint = match event.kind {
        EventKind::Access(AccessKind::Close(AccessMode::Write))
        | EventKind::Modify(ModifyKind::Name(RenameMode::To | RenameMode::Both)) => Hint::Settled,
        EventKind::Create(CreateKind::Folder) | EventKind::Remove(RemoveKind::Folder) => Hint::Folder,
        EventKind::Create(_) | EventKind::Remove(_) | EventKind::Modify(_) | EventKind::Any | EventKind::Other => {
            Hint::Touched
        }
        EventKind::Access(_) => return Vec::new(),
    };
    event.paths.into_iter().map(hint).collect()
}

/// What it means if this happens to git's lock.
fn hint_of_lock(kind: EventKind) -> Option<fn(PathBuf) -> Hint> {
    match kind {
        EventKind::Create(_) => Some(Hint::Locked),
        EventKind::Remove(_) | EventKind::Modify(ModifyKind::Name(RenameMode::From)) => Some(Hint::Unlocked),
        EventKind::Modify(_) | EventKind::Access(_) | EventKind::Any | EventKind::Other => None,
    }
}

/// What gives more watches, if there are none left.
fn setting_for_more(error: &notify::Error) -> Option<&'static str> {
    if let ErrorKind::Io(error) = &error.kind {
        return is_out_of_watches(error);
    }
    matches!(error.kind, ErrorKind::MaxFilesWatch).then_some("fs.inotify.max_user_watches")
}

fn reason(error: &notify::Error) -> String {
    match setting_for_more(error) {
        Some(setting) => format!("{error}; raise it with `sysctl {setting}=1048576` and restart"),
        None => error.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use notify::event::Flag;

    use super::*;

    /// The kernel's own overflow, as notify tells it: that needs a limit of the whole machine to be lowered to happen for real.
    #[test]
    fn an_overflow_of_the_kernels_queue_asks_for_a_look_at_everything() {
        let overflow = Event::new(EventKind::Other).set_flag(Flag::Rescan);
        assert_eq!(hints_of(Ok(overflow)), [Hint::Rescan]);
        assert_eq!(hints_of(Err(notify::Error::generic("broken"))), [Hint::Rescan]);
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn the_kernel_tells_of_writers_and_not_of_readers() {
        use std::os::unix::fs::MetadataExt as _;

        // inotify(7)
        const IN_ACCESS: u32 = 0x01;
        const IN_CLOSE_WRITE: u32 = 0x08;
        const IN_CLOSE_NOWRITE: u32 = 0x10;
        const IN_OPEN: u32 = 0x20;

        let folder = tempfile::tempdir().unwrap();
        let mut watcher = Watcher::new(folder.path());
        assert_eq!(watcher.watch(&BTreeSet::from([folder.path().to_owned()]), true).len(), 1);
        let inode = format!(" ino:{:x} ", folder.path().metadata().unwrap().ino());
        let open = fs_err::read_dir("/proc/self/fdinfo").unwrap();
        let told: String = open.filter_map(|entry| fs_err::read_to_string(entry.ok()?.path()).ok()).collect();
        let watch = told.lines().find(|line| line.starts_with("inotify") && line.contains(&inode)).unwrap();
        let mask = watch.split(' ').find_map(|part| part.strip_prefix("mask:")).unwrap();
        let mask = u32::from_str_radix(mask, 16).unwrap();
        assert_eq!(mask & (IN_ACCESS | IN_CLOSE_WRITE | IN_CLOSE_NOWRITE | IN_OPEN), IN_CLOSE_WRITE, "{watch}");
    }
}
