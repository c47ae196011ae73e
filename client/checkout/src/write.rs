//! Replacing, making and removing a file so that no byte of a user is ever lost.
//!
//! ```text
//!   tmp (ours) ──fsync──┐                     ┌── file = ours
//!                       ├─ renameat2 EXCHANGE ┤
//!   file (scanned?) ────┘                     └── tmp  = whatever stood there: look at it
//!                                                   as scanned      -> keep it linked, watch it 30 s
//!                                                   another text    -> keep it; the engine merges it
//!                                                   not mergeable   -> swap it back
//! ```
//!
//! The temporary lies in the keep, outside of the work tree, so that no `git add .` trips over it; only a file that is new is made beside
//! its place, to inherit what the folder gives. A reader sees the old or the new file, never a part or a gap. A writer may still hold the old inode open, so it stays linked
//! outside the work tree ([`Keep`]) until nobody has written to it for a while.
//!
//! Where the file system can't exchange, [`Way::LinkThenRename`] links the old inode first and renames over it: then a program that
//! *renames* its save into place within the microseconds between check and rename loses it; nothing else differs. Where it can't
//! link either, nothing is written.

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use cap_fs_ext::MetadataExt as _;
use cap_std::fs::{File, Metadata};
use parking_lot::Mutex;
use zyflow_machine::planted::{Bug, is_planted};

use crate::beneath::{Folder, MadeFolder, Root};
use crate::git::{Git, Place};
use crate::path::{FilePath, TEMPORARY_PREFIX};
use crate::platform;
use crate::scan::{Found, Scanned, Stamp, read};

/// Most names tried for a temporary or a kept file before giving up.
const NAMES_MAX: u32 = 1000;

/// Where replaced files are kept, in git's own folder.
const KEEP_IN_GIT: &str = "zyflow";

/// And in a checkout that has none, or has it on another disk.
const KEEP_IN_ROOT: &str = ".zyflow-replaced";

/// Why nothing was written. The file is as it was; the engine tries again later.
#[derive(Debug, thiserror::Error)]
pub enum WriteError {
    /// The file has no write permission: somebody wants it left alone.
    #[error("the file is read-only: chmod u+w lets it be synced")]
    ReadOnly,
    /// The new file couldn't be given the owner of the old one.
    #[error(
        "cannot preserve the file's owner (user {uid}, group {gid}): make it writable for a shared group, or run `zyflow agent start` as that user"
    )]
    Owner {
        /// The old file's user.
        uid: u32,
        /// The old file's group.
        gid: u32,
    },
    /// Neither exchange nor link.
    #[error("the file system can neither swap nor link files, so a write could lose an edit")]
    NoSwap,
    /// Any other failure: no space, read-only folder.
    #[error("{action}: {source}")]
    Io {
        /// What was being done.
        action: &'static str,
        /// What the file system said.
        #[source]
        source: io::Error,
    },
}

fn failed(action: &'static str) -> impl FnOnce(io::Error) -> WriteError {
    move |source| WriteError::Io { action, source }
}

/// How a file can be replaced here.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Way {
    /// Both change places at one moment: `renameat2` with `RENAME_EXCHANGE`.
    Exchange,
    /// The fallback: hard link of the old inode, then rename over it.
    LinkThenRename,
}

/// What became of a write.
#[derive(Debug)]
pub enum Written {
    /// The file holds the new bytes, and what it held before is what was scanned; that lies in the keep under this name.
    Done {
        /// Name in the keep; `None` where there was no file.
        kept: Option<String>,
    },
    /// The file holds the new bytes, and what it held before was *not* what was scanned: it must be merged.
    Displaced {
        /// Name in the keep.
        kept: String,
    },
    /// The file isn't what was scanned: nothing was written, look again.
    Changed,
}

/// The folder that holds replaced files, on the checkout's file system: git's own, or else one in the checkout. It is made once it is needed, and
/// again where somebody has deleted it.
#[derive(Debug)]
pub struct Keep {
    path: PathBuf,
    folder: Mutex<Option<Arc<Folder>>>,
}

impl Keep {
    /// That of the checkout at `path`: in git's folder where files can be renamed from there, else in the checkout itself. Two mounts of one disk
    /// have the same device number, and the kernel renames nothing between them.
    #[must_use]
    pub fn of(root: &Root, path: &Path, git: Option<&Path>) -> Self {
        let mut name = blake3::hash(path.as_os_str().as_encoded_bytes()).to_hex().to_string();
        name.truncate(16);
        let in_git = git.map(|git| git.join(KEEP_IN_GIT).join(name));
        let is_near = |path: &PathBuf| {
            let opened = fs_err::create_dir_all(path).and_then(|()| Folder::open(path));
            opened.and_then(|folder| reaches(&folder, root)).unwrap_or_else(|error| {
                tracing::debug!(path = %path.display(), %error, "replaced files can't be kept there");
                false
            })
        };
        let path = in_git.filter(is_near).unwrap_or_else(|| path.join(KEEP_IN_ROOT));
        Self { path, folder: Mutex::default() }
    }

    /// Makes the folder where it isn't there. Says whether it is another one than before.
    ///
    /// # Errors
    /// It can't be made.
    pub fn make(&self) -> io::Result<bool> {
        let before = self.folder.lock().clone();
        let now = self.folder()?;
        Ok(before.is_none_or(|before| !Arc::ptr_eq(&before, &now)))
    }

    /// The folder; made where it isn't there.
    fn folder(&self) -> io::Result<Arc<Folder>> {
        let mut known = self.folder.lock();
        if let Some(folder) = known.as_ref().filter(|folder| folder.is_there()) {
            return Ok(Arc::clone(folder));
        }
        fs_err::create_dir_all(&self.path)?;
        let folder = Arc::new(Folder::open(&self.path)?);
        *known = Some(Arc::clone(&folder));
        Ok(folder)
    }

    /// The folder, if there is one.
    fn found(&self) -> Option<Arc<Folder>> {
        if self.path.is_dir() { self.folder().ok() } else { None }
    }

    /// Takes over what an earlier release kept, and what was kept in the checkout at `path` before it was a git work tree.
    ///
    /// # Errors
    /// As [`Keep::take_over`].
    pub fn take_over_all(&self, path: &Path, of_first_release: &Path) -> io::Result<()> {
        self.take_over(of_first_release)?;
        let in_root = path.join(KEEP_IN_ROOT);
        if in_root == self.path { Ok(()) } else { self.take_over(&in_root) }
    }

    /// Moves what lies in an earlier folder here, and removes that. What can't be moved stays there.
    ///
    /// # Errors
    /// The earlier folder can't be read.
    pub fn take_over(&self, earlier: &Path) -> io::Result<()> {
        let folder = match Folder::open(earlier) {
            Ok(folder) => folder,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            Err(error) => return Err(error),
        };
        for entry in folder.entries()? {
            let taken = self.folder().and_then(|keep| rename_new(&folder, &entry.name, &keep, &entry.name));
            if let Err(error) = taken {
                tracing::warn!(file = %earlier.join(&entry.name).display(), %error, "a replaced file stays where it is");
            }
        }
        // Not empty: what is left was told.
        drop(fs_err::remove_dir(earlier));
        Ok(())
    }

    /// Where it is.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The names in it.
    ///
    /// # Errors
    /// When it can't be read.
    pub fn names(&self) -> io::Result<Vec<String>> {
        let Some(folder) = self.found() else { return Ok(Vec::new()) };
        let files = folder.entries()?.into_iter().filter(|entry| entry.is_utf8 && !entry.is_folder);
        Ok(files.map(|entry| entry.name).collect())
    }

    /// What a kept file holds now.
    #[must_use]
    pub fn read(&self, name: &str) -> Found {
        self.found().map_or(Found::Absent, |folder| read(&folder, name))
    }

    /// What a kept file is like now; `None` = it isn't there or can't be looked at.
    #[must_use]
    pub fn stamp(&self, name: &str) -> Option<Stamp> {
        self.found()?.metadata(name).ok().flatten().as_ref().map(Stamp::from)
    }

    /// Removes a kept file.
    ///
    /// # Errors
    /// Whatever the file system says.
    pub fn remove(&self, name: &str) -> io::Result<()> {
        self.folder()?.unlink(name)
    }

    /// Moves an entry of `folder` here.
    ///
    /// # Errors
    /// Whatever the file system says; the entry is where it was then.
    pub fn take(&self, folder: &Folder, name: &str, path: &FilePath) -> io::Result<String> {
        let keep = self.folder()?;
        for nth in 0..NAMES_MAX {
            let kept = format!("{}-{nth}", path.hash());
            match rename_new(folder, name, &keep, &kept) {
                Ok(()) => return Ok(kept),
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
                Err(error) => return Err(error),
            }
        }
        Err(io::Error::new(io::ErrorKind::AlreadyExists, "too many replaced files are kept"))
    }
}

impl Keep {
    /// Notes in the name of a kept file that its content, of this digest, is accounted for; a restart then knows it too. Gives the
    /// new name.
    ///
    /// # Errors
    /// Whatever the file system says; the file has its old name then.
    pub fn account(&self, name: &str, path: &FilePath, digest: &[u8; 32]) -> io::Result<String> {
        let keep = self.folder()?;
        for nth in 0..NAMES_MAX {
            let accounted = Self::accounted_name(path, nth, digest);
            match rename_new(&keep, name, &keep, &accounted) {
                Ok(()) => return Ok(accounted),
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
                Err(error) => return Err(error),
            }
        }
        Err(io::Error::new(io::ErrorKind::AlreadyExists, "too many replaced files are kept"))
    }

    /// The name of a kept file whose content, of this digest, is accounted for.
    #[must_use]
    pub fn accounted_name(path: &FilePath, nth: u32, digest: &[u8; 32]) -> String {
        format!("{}-{nth}-{}", path.hash(), short(digest))
    }

    /// Whether the name of a kept file says that content of this digest is accounted for.
    #[must_use]
    pub fn is_accounted(name: &str, digest: &[u8; 32]) -> bool {
        name.splitn(3, '-').nth(2).is_some_and(|noted| noted == short(digest))
    }
}

/// Deletes what is kept of replaced files of a checkout that is watched no more, but for what holds an edit that nobody has seen.
///
/// # Errors
/// Whatever the file system says.
pub fn forget_replaced(path: &Path) -> io::Result<()> {
    let git = Place::discover(path).map(|place| Git::new(place, path));
    let keep = Keep::of(&Root::open(path)?, path, git.as_ref().map(Git::dir));
    for name in keep.names()? {
        if let Found::Text(text) = keep.read(&name)
            && Keep::is_accounted(&name, &text.digest)
        {
            keep.remove(&name)?;
        }
    }
    Ok(())
}

/// A checkout that isn't watched any more has no folder of ours, unless something is in it.
impl Drop for Keep {
    fn drop(&mut self) {
        drop(fs_err::remove_dir(&self.path));
        if let Some(in_git) = self.path.parent().filter(|parent| parent.ends_with(KEEP_IN_GIT)) {
            drop(fs_err::remove_dir(in_git));
        }
    }
}

/// Whether files can be renamed from `folder` into `root`, found out by doing it with an empty one.
fn reaches(folder: &Folder, root: &Root) -> io::Result<bool> {
    let (to, name) = (root.folder("")?, format!("{TEMPORARY_PREFIX}probe-{}", std::process::id()));
    folder
        .create_new(&name)
        .map(drop)
        .or_else(|error| if error.kind() == io::ErrorKind::AlreadyExists { Ok(()) } else { Err(error) })?;
    let renamed = folder.dir().rename(&name, to.dir(), &name);
    to.unlink(&name).or_else(|error| if renamed.is_ok() { Err(error) } else { Ok(()) })?;
    folder.unlink(&name)?;
    // Whether anything may be written there at all is the business of each write.
    Ok(!renamed.is_err_and(|error| error.kind() == io::ErrorKind::CrossesDevices))
}

/// Enough of a digest to know a text again among those of one file.
fn short(digest: &[u8; 32]) -> String {
    let mut hex = blake3::Hash::from_bytes(*digest).to_hex().to_string();
    hex.truncate(16);
    hex
}

/// Renames to a name that must be free.
fn rename_new(from: &Folder, name: &str, to: &Folder, new: &str) -> io::Result<()> {
    platform::rename_new(from.dir(), name, to.dir(), new)
}

/// Writes files of one checkout.
pub struct Writer<'a> {
    /// The checkout's root.
    pub root: &'a Root,
    /// Where replaced files go.
    pub keep: &'a Keep,
    /// How to replace.
    pub way: Way,
    /// Called right before a swap: where tests let another writer in.
    pub before_swap: &'a dyn Fn(&FilePath),
    /// Called when a swap has displaced nothing new, before it is made durable. It may wait.
    pub after_swap: &'a dyn Fn(),
}

impl Writer<'_> {
    /// Makes what is missing of a file's folder. Gives what was made.
    ///
    /// # Errors
    /// [`WriteError`]
    pub fn make_folder(&self, path: &FilePath) -> Result<Vec<MadeFolder>, WriteError> {
        Ok(self.root.make_folder(path.split().0).map_err(failed("make the folder"))?.1)
    }

    /// Replaces the file at `path`, which held `scanned`, by `bytes`.
    ///
    /// # Errors
    /// [`WriteError`]; the file is as it was.
    pub fn replace(&self, path: &FilePath, scanned: &Scanned, bytes: &[u8]) -> Result<Written, WriteError> {
        let (folder_path, name) = path.split();
        let folder = self.root.folder(folder_path).map_err(failed("open the folder"))?;
        let Some(metadata) = folder.metadata(name).map_err(failed("inspect the file"))? else {
            return Ok(Written::Changed);
        };
        let is_changed = |now: &Metadata| Stamp::from(now) != scanned.stamp && !is_planted(Bug::NoSecondLook);
        if is_changed(&metadata) {
            return Ok(Written::Changed);
        }
        if metadata.permissions().readonly() {
            return Err(WriteError::ReadOnly);
        }
        let keep = self.keep.folder().map_err(failed("make the folder for replaced files"))?;
        let temporary = temporary(&keep, path, bytes, Some((&folder, &metadata, name)))?;
        // That has waited for the disk, perhaps for long.
        if folder.metadata(name).is_ok_and(|now| now.as_ref().is_none_or(is_changed)) {
            discard(&keep, &temporary, bytes);
            return Ok(Written::Changed);
        }
        (self.before_swap)(path);
        let swapped = match self.way {
            Way::Exchange => self.exchange(path, (&keep, &folder), &temporary, scanned, bytes),
            Way::LinkThenRename => self.link_then_rename(path, (&keep, &folder), &temporary, scanned),
        };
        if swapped.is_err() || matches!(swapped, Ok(Written::Changed)) {
            discard(&keep, &temporary, bytes);
        }
        swapped
    }

    fn exchange(
        &self,
        path: &FilePath,
        (keep, folder): (&Folder, &Folder),
        temporary: &str,
        scanned: &Scanned,
        bytes: &[u8],
    ) -> Result<Written, WriteError> {
        if is_planted(Bug::FileInParts) {
            write_in_parts(folder, path.split().1, bytes).map_err(failed("write in place"))?;
        }
        match platform::exchange(keep.dir(), temporary, folder.dir(), path.split().1) {
            Ok(()) => {}
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Written::Changed),
            Err(error) if error.kind() == io::ErrorKind::Unsupported => {
                return self.link_then_rename(path, (keep, folder), temporary, scanned);
            }
            Err(error) => return Err(failed("swap the file")(error)),
        }
        if is_planted(Bug::NoSecondLook) {
            keep.unlink(temporary).map_err(failed("drop the replaced file"))?;
            return Ok(Written::Done { kept: None });
        }
        let came_out = read(keep, temporary);
        if let Found::Parked(_) = came_out {
            return self.swap_back(path, (keep, folder), temporary, bytes);
        }
        if matches!(&came_out, Found::Text(text) if text.digest == scanned.digest) {
            (self.after_swap)();
            sync_swap(keep, folder)?;
            let kept = self.keep.account(temporary, path, &scanned.digest).map_err(failed("keep the replaced file"))?;
            return Ok(Written::Done { kept: Some(kept) });
        }
        Ok(Written::Displaced { kept: self.put_away(path, (keep, folder), temporary)? })
    }

    /// Makes a swap durable and gives what came out of it its name in the keep.
    fn put_away(&self, path: &FilePath, (keep, folder): (&Folder, &Folder), name: &str) -> Result<String, WriteError> {
        sync_swap(keep, folder)?;
        self.keep.take(keep, name, path).map_err(failed("keep the replaced file"))
    }

    /// What came out can't be merged (not UTF-8, too large, conflict markers): it goes back, and what *then* comes out is ours
    /// unless somebody saved yet again.
    fn swap_back(
        &self,
        path: &FilePath,
        (keep, folder): (&Folder, &Folder),
        temporary: &str,
        bytes: &[u8],
    ) -> Result<Written, WriteError> {
        platform::exchange(keep.dir(), temporary, folder.dir(), path.split().1)
            .map_err(failed("swap the file back"))?;
        match read(keep, temporary) {
            Found::Text(text) if text.bytes == bytes => Ok(Written::Changed),
            Found::Text(_) | Found::Unstable | Found::Locked | Found::Parked(_) => {
                Ok(Written::Displaced { kept: self.put_away(path, (keep, folder), temporary)? })
            }
            Found::Absent => Ok(Written::Changed),
        }
    }

    fn link_then_rename(
        &self,
        path: &FilePath,
        (keep, folder): (&Folder, &Folder),
        temporary: &str,
        scanned: &Scanned,
    ) -> Result<Written, WriteError> {
        let name = path.split().1;
        let link = format!("{temporary}-old");
        match folder.dir().hard_link(name, keep.dir(), &link) {
            Ok(()) => {}
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Written::Changed),
            Err(error) if platform::is_no_link_here(&error) => return Err(WriteError::NoSwap),
            Err(error) => return Err(failed("link the old file")(error)),
        }
        match rename_over(path, (keep, folder), temporary, &link, scanned) {
            Ok(true) => Ok(Written::Done { kept: Some(self.put_away(path, (keep, folder), &link)?) }),
            // A link that stays makes the file one that has two names, which nobody replaces.
            Ok(false) => keep.unlink(&link).map(|()| Written::Changed).map_err(failed("drop a link")),
            Err(error) => {
                keep.unlink(&link).map_err(failed("drop a link"))?;
                Err(error)
            }
        }
    }

    /// Makes the file at `path`, which must not exist; folders too.
    ///
    /// # Errors
    /// [`WriteError`]; there is no file then.
    pub fn create(&self, path: &FilePath, bytes: &[u8]) -> Result<Written, WriteError> {
        let (folder_path, name) = path.split();
        let (folder, _) = self.root.make_folder(folder_path).map_err(failed("make the folder"))?;
        let temporary = temporary(&folder, path, bytes, None)?;
        (self.before_swap)(path);
        match rename_new(&folder, &temporary, &folder, name) {
            Ok(()) => {
                folder.sync().map_err(failed("sync the folder"))?;
                Ok(Written::Done { kept: None })
            }
            Err(error) => {
                discard(&folder, &temporary, bytes);
                if error.kind() == io::ErrorKind::AlreadyExists {
                    Ok(Written::Changed)
                } else {
                    Err(failed("name the new file")(error))
                }
            }
        }
    }

    /// Removes the file at `path`, which held `scanned`.
    ///
    /// # Errors
    /// [`WriteError`]; the file is as it was.
    pub fn remove(&self, path: &FilePath, scanned: &Scanned) -> Result<Written, WriteError> {
        let (folder_path, name) = path.split();
        let folder = self.root.folder(folder_path).map_err(failed("open the folder"))?;
        (self.before_swap)(path);
        let kept = match self.keep.take(&folder, name, path) {
            Ok(kept) => kept,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Written::Changed),
            Err(error) => return Err(failed("remove the file")(error)),
        };
        folder.sync().map_err(failed("sync the folder"))?;
        if matches!(self.keep.read(&kept), Found::Text(text) if text.digest == scanned.digest) {
            return Ok(Written::Done { kept: Some(kept) });
        }
        // Somebody saved meanwhile: give it back, unless there is a newer one already.
        let keep = self.keep.folder().map_err(failed("open the folder of replaced files"))?;
        match rename_new(&keep, &kept, &folder, name) {
            Ok(()) => Ok(Written::Changed),
            Err(_) => Ok(Written::Displaced { kept }),
        }
    }
}

/// Makes a swap between two folders durable.
fn sync_swap(keep: &Folder, folder: &Folder) -> Result<(), WriteError> {
    folder.sync().and_then(|()| keep.sync()).map_err(failed("sync the folder"))
}

/// Renames over the file that has the name `link` as well, if it is still the one that was scanned.
fn rename_over(
    path: &FilePath,
    (keep, folder): (&Folder, &Folder),
    temporary: &str,
    link: &str,
    scanned: &Scanned,
) -> Result<bool, WriteError> {
    let name = path.split().1;
    let is_as_scanned = matches!(read(keep, link), Found::Text(text) if text.digest == scanned.digest);
    let linked = keep.metadata(link).map_err(failed("inspect the old file"))?;
    let current = folder.metadata(name).map_err(failed("inspect the file"))?;
    let is_same_inode = matches!((&linked, &current), (Some(a), Some(b)) if a.ino() == b.ino());
    if !is_as_scanned || !is_same_inode {
        return Ok(false);
    }
    keep.dir().rename(temporary, folder.dir(), name).map_err(failed("rename over the file"))?;
    Ok(true)
}

/// Drops our own temporary. If it can't be dropped, or isn't ours any more, it is left for the next start, which looks into it.
fn discard(folder: &Folder, temporary: &str, bytes: &[u8]) {
    let is_ours = matches!(read(folder, temporary), Found::Text(text) if text.bytes == bytes);
    if is_ours && let Err(error) = folder.unlink(temporary) {
        tracing::warn!(%error, temporary, "a temporary file could not be removed");
    }
}

/// The file that a new one replaces.
type Like<'a> = (&'a Folder, &'a Metadata, &'a str);

/// A durable temporary with `bytes`, and with the mode, owner and attributes of the file that it is going to replace.
fn temporary(folder: &Folder, path: &FilePath, bytes: &[u8], like: Option<Like<'_>>) -> Result<String, WriteError> {
    for nth in 0..NAMES_MAX {
        let name = format!("{TEMPORARY_PREFIX}{}-{nth}", path.hash());
        let mut file = match folder.create_new(&name) {
            Ok(file) => file,
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => continue,
            Err(error) => return Err(failed("make a temporary file")(error)),
        };
        let adopted = if like.is_none() { folder.adopt(&file) } else { Ok(()) };
        let filled = adopted.map_err(failed("set the mode")).and_then(|()| fill(&mut file, bytes, like));
        if let Err(error) = filled {
            folder.unlink(&name).map_err(failed("drop a temporary file"))?;
            return Err(error);
        }
        return Ok(name);
    }
    Err(failed("make a temporary file")(io::ErrorKind::AlreadyExists.into()))
}

/// See [`Bug::FileInParts`].
fn write_in_parts(folder: &Folder, name: &str, bytes: &[u8]) -> io::Result<()> {
    let mut options = cap_std::fs::OpenOptions::new();
    let mut file = folder.dir().open_with(name, options.write(true).truncate(true))?;
    let (first, rest) = bytes.split_at(bytes.len() / 2);
    file.write_all(first)?;
    // A reader may come now, and that is the bug.
    std::thread::sleep(std::time::Duration::from_millis(20));
    file.write_all(rest)
}

fn fill(file: &mut File, bytes: &[u8], like: Option<Like<'_>>) -> Result<(), WriteError> {
    file.write_all(bytes).map_err(failed("write a temporary file"))?;
    if let Some((folder, metadata, name)) = like {
        let old = folder.read(name).map_err(failed("open the file"))?;
        platform::become_like(file, &old, metadata)?;
    }
    file.sync_all().map_err(failed("sync a temporary file"))
}
