//! Opening files beneath a root and never outside of it, by `cap-std`: the root is a capability, and the kernel itself
//! (`openat2`, `RESOLVE_BENEATH`) refuses whatever would lead out, also where a link is put in the way between a check and a use.
//!
//! On top of that no link is followed at all, not even to a place beneath the root: each component is opened by itself with
//! `O_NOFOLLOW`. Two paths never name one file then, and a link of the user is never written through. (Where there is no
//! `openat2`, cap-std walks by hand; then a link that leads to a place beneath may be followed, and never one that leads out.)

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use cap_fs_ext::{DirExt as _, FollowSymlinks, MetadataExt as _, OpenOptionsFollowExt as _, OpenOptionsSyncExt as _};
use cap_std::fs::{Dir, File, FileType, Metadata, OpenOptions};

use crate::path::{FilePath, TEMPORARY_PREFIX};
use crate::platform;

/// What stands where a folder was opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Place {
    /// The folder that was opened.
    Same,
    /// Another folder.
    Other,
    /// None.
    Gone,
}

/// The root of a checkout.
#[derive(Debug)]
pub struct Root {
    dir: Dir,
    path: PathBuf,
}

impl Root {
    /// Opens the root itself; its own path may lead over links.
    ///
    /// # Errors
    /// When it isn't a folder that can be read.
    pub fn open(path: &Path) -> io::Result<Self> {
        Ok(Self { dir: platform::open_folder(path)?, path: path.to_owned() })
    }

    /// Where it is.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// What the path names now.
    #[must_use]
    pub fn place(&self) -> Place {
        match (self.dir.dir_metadata(), platform::identity_at(&self.path)) {
            (Ok(opened), Ok(named)) if (opened.dev(), opened.ino()) == named => Place::Same,
            (Ok(_), Ok(_)) if self.path.is_dir() => Place::Other,
            (_, _) => Place::Gone,
        }
    }

    /// Whether something came or went in the folder itself within this time.
    #[must_use]
    pub fn moved_within(&self, time: Duration) -> bool {
        let modified = self.path.metadata().and_then(|metadata| metadata.modified()).ok();
        modified.is_some_and(|modified| modified.elapsed().is_ok_and(|age| age < time))
    }

    /// What tells this folder from another one that is put in its place, also after a restart: its inode and when it was made, as inodes are used
    /// again.
    ///
    /// # Errors
    /// When it can't be looked at.
    pub fn identity(&self) -> io::Result<String> {
        identity(&self.dir)
    }

    /// The same of whatever folder is at a path; `None` = there is none.
    #[must_use]
    pub fn identity_at(path: &Path) -> Option<String> {
        Self::open(path).and_then(|root| root.identity()).ok()
    }

    /// Whether two names that differ only in letter case are one here. Where the folder is empty, a name is tried.
    ///
    /// # Errors
    /// When it can't be looked at.
    pub fn ignores_case(&self) -> io::Result<bool> {
        let entries = self.folder("")?.entries()?;
        let names: BTreeSet<&str> =
            entries.iter().filter(|entry| entry.is_utf8).map(|entry| entry.name.as_str()).collect();
        let other_case = |name: &str| {
            let other: String = name.chars().map(swap_case).collect();
            (other != name).then_some(other)
        };
        let known = names.iter().find_map(|name| Some((*name, other_case(name)?)));
        if let Some((name, other)) = known {
            return Ok(!names.contains(other.as_str()) && self.is_one(name, &other));
        }
        let tried = format!("{TEMPORARY_PREFIX}case-{}", std::process::id());
        if let Err(error) = self.dir.create(&tried) {
            // A full or a read-only disk is no reason to leave the folder alone: whatever is written there later says so itself.
            tracing::debug!(%error, "cannot test whether an empty folder ignores letter case");
            return Ok(false);
        }
        let is_one = other_case(&tried).is_some_and(|other| self.is_one(&tried, &other));
        self.dir.remove_file(&tried)?;
        Ok(is_one)
    }

    fn is_one(&self, name: &str, other: &str) -> bool {
        let identity = |name| self.dir.symlink_metadata(name).map(|found| (found.dev(), found.ino())).ok();
        identity(name).is_some_and(|found| identity(other) == Some(found))
    }

    /// Opens a folder beneath the root (empty = the root).
    ///
    /// # Errors
    /// `NotFound`, `ELOOP` or `ENOTDIR` where a component is a link, and whatever the file system says.
    pub fn folder(&self, folder: &str) -> io::Result<Folder> {
        Ok(self.walk(folder, false)?.0)
    }

    /// Opens a folder beneath the root and makes what is missing of it, which is told as well.
    ///
    /// # Errors
    /// As [`Root::folder`].
    pub fn make_folder(&self, folder: &str) -> io::Result<(Folder, Vec<MadeFolder>)> {
        self.walk(folder, true)
    }

    /// Removes a folder if it is still the one that was made, and empty. Whether it did.
    ///
    /// # Errors
    /// Whatever the file system says, but for a folder that isn't empty.
    pub fn remove_folder(&self, folder: &MadeFolder) -> io::Result<bool> {
        if identity(&self.folder(&folder.path)?.dir)? != folder.identity {
            return Ok(false);
        }
        let (above, name) = folder.path.rsplit_once('/').unwrap_or(("", &folder.path));
        match self.folder(above)?.dir.remove_dir(name) {
            Ok(()) => Ok(true),
            Err(error) if error.kind() == io::ErrorKind::DirectoryNotEmpty => Ok(false),
            Err(error) => Err(error),
        }
    }

    fn walk(&self, folder: &str, is_made: bool) -> io::Result<(Folder, Vec<MadeFolder>)> {
        let (mut dir, mut path, mut made) = (self.dir.try_clone()?, String::new(), Vec::new());
        for part in folder.split('/').filter(|part| !part.is_empty()) {
            let is_new = is_made
                && match dir.create_dir(part) {
                    Ok(()) => true,
                    Err(error) if error.kind() == io::ErrorKind::AlreadyExists => false,
                    Err(error) => return Err(error),
                };
            let opened = platform::open_beneath(&dir, part)?;
            if is_new {
                platform::inherit(&dir, &opened, 0o7777)?;
                platform::sync_folder(&dir)?;
            }
            dir = opened;
            path += if path.is_empty() { "" } else { "/" };
            path += part;
            if is_new {
                made.push(MadeFolder { path: path.clone(), identity: identity(&dir)? });
            }
        }
        Ok((Folder { dir }, made))
    }

    /// Finds the folder of a synced file, for lookups only: [`Folder::sync`] fails on it. It takes fewer calls than opening each folder on the way.
    ///
    /// # Errors
    /// As [`Root::folder`].
    pub fn folder_of(&self, path: &FilePath) -> io::Result<Folder> {
        let mut parts = path.split().0.split('/').filter(|part| !part.is_empty());
        let first = parts.next().map_or_else(|| self.dir.try_clone(), |part| self.dir.open_dir_nofollow(part))?;
        Ok(Folder { dir: parts.try_fold(first, |dir, part| dir.open_dir_nofollow(part))? })
    }
}

/// A letter in the other case; any that isn't ASCII stays, as one letter of a name is enough to see what a folder does.
fn swap_case(letter: char) -> char {
    if letter.is_ascii_lowercase() { letter.to_ascii_uppercase() } else { letter.to_ascii_lowercase() }
}

/// A folder that was made for a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MadeFolder {
    /// Its path beneath the root.
    pub path: String,
    /// What tells it from another one that somebody has made in its place.
    pub identity: String,
}

fn identity(dir: &Dir) -> io::Result<String> {
    let metadata = dir.dir_metadata()?;
    // Some file systems don't know when it was made.
    let made = metadata.created().ok().map(cap_std::time::SystemTime::into_std);
    let made = made.and_then(|made| made.duration_since(UNIX_EPOCH).ok()).unwrap_or_default();
    Ok(format!("{}-{}", metadata.ino(), made.as_nanos()))
}

/// An open folder.
#[derive(Debug)]
pub struct Folder {
    dir: Dir,
}

impl Folder {
    /// For what goes from one folder to another.
    pub(crate) fn dir(&self) -> &Dir {
        &self.dir
    }

    /// Opens a folder by a path that may lead over links: for folders of our own.
    ///
    /// # Errors
    /// When it isn't a folder that can be read.
    pub fn open(path: &Path) -> io::Result<Self> {
        Root::open(path).map(|root| Self { dir: root.dir })
    }

    /// Opens a file of this folder for reading. A pipe that was put there is opened without waiting for its writer.
    ///
    /// # Errors
    /// `ELOOP` for a link, and whatever the file system says.
    pub fn read(&self, name: &str) -> io::Result<File> {
        let mut options = OpenOptions::new();
        options.read(true).follow(FollowSymlinks::No).nonblock(true);
        self.dir.open_with(name, &options)
    }

    /// Makes a new file of this folder for reading and writing; an existing one is an error.
    ///
    /// # Errors
    /// `AlreadyExists`, and whatever the file system says.
    pub fn create_new(&self, name: &str) -> io::Result<File> {
        let mut options = OpenOptions::new();
        options.read(true).write(true).create_new(true).follow(FollowSymlinks::No);
        self.dir.open_with(name, &options)
    }

    /// Gives a new file of this folder its habits: who may read and write here may do so with the file, and it belongs to the same user where that
    /// can be given.
    ///
    /// # Errors
    /// Whatever the file system says.
    pub fn adopt(&self, file: &File) -> io::Result<()> {
        platform::inherit(&self.dir, file, 0o666)
    }

    /// Looks at an entry of this folder without opening what it is; `None` = there is none.
    ///
    /// # Errors
    /// Whatever the file system says, but for `NotFound`.
    pub fn metadata(&self, name: &str) -> io::Result<Option<Metadata>> {
        match self.dir.symlink_metadata(name) {
            Ok(metadata) => Ok(Some(metadata)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Removes an entry; one that is gone already is no error.
    ///
    /// # Errors
    /// Whatever the file system says.
    pub fn unlink(&self, name: &str) -> io::Result<()> {
        match self.dir.remove_file(name) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            other => other,
        }
    }

    /// Whether it still has a name.
    #[must_use]
    pub fn is_there(&self) -> bool {
        self.dir.dir_metadata().is_ok_and(|found| found.nlink() > 0)
    }

    /// Makes the folder's entries durable.
    ///
    /// # Errors
    /// Whatever the file system says.
    pub fn sync(&self) -> io::Result<()> {
        platform::sync_folder(&self.dir)
    }

    /// What lies in this folder, by name.
    ///
    /// # Errors
    /// Whatever the file system says.
    pub fn entries(&self) -> io::Result<Vec<Entry>> {
        let mut out = Vec::new();
        for entry in self.dir.entries()? {
            let entry = entry?;
            let kind = entry.file_type()?;
            // Some file systems don't say it with the name.
            let is_folder = kind.is_dir() || (kind == FileType::unknown() && entry.metadata()?.is_dir());
            let name = entry.file_name();
            let is_utf8 = name.to_str().is_some();
            out.push(Entry { name: name.to_string_lossy().into_owned(), is_utf8, is_folder });
        }
        out.sort();
        Ok(out)
    }
}

/// One name in a folder.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Entry {
    /// The name; where it isn't UTF-8, as well as it can be shown.
    pub name: String,
    /// Whether `name` is the name itself.
    pub is_utf8: bool,
    /// Whether it is itself a folder (a link to one isn't).
    pub is_folder: bool,
}

#[cfg(test)]
mod tests;
