//! Looking at the disk: which synced files there are, and what one of them holds right now.
//!
//! Never follows a link, never writes, never decides. A file that changes while it is read is [`Found::Unstable`]: look again.

use std::io::{self, Read};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use cap_fs_ext::MetadataExt as _;
use cap_std::fs::{File, Metadata};
use zyflow_spec::{DecodeError, Encoding, FILE_BYTES_MAX, decode, has_conflict_markers};

use crate::beneath::{Entry, Folder, Root};
use crate::globs::Globs;
use crate::path::{FilePath, TEMPORARY_PREFIX};
use crate::platform;

/// Most folders that one checkout walks through and watches: 65,536, those of a tree of 500,000 files. Where the system gives fewer inotify
/// watches, it is polled.
pub const FOLDERS_MAX: usize = 65_536;

/// Most names that aren't UTF-8 that are told, a bound on the status: 32.
pub const UNNAMEABLE_MAX: usize = 32;

/// Most files that one checkout syncs, a bound on memory: 16,384.
pub const FILES_MAX: usize = 16_384;

/// A file that was changed longer ago can be known by its metadata: a minute.
const SETTLED_AFTER: Duration = Duration::from_mins(1);

/// Enough of a file's metadata to see that it changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stamp {
    device: u64,
    inode: u64,
    /// Size in bytes.
    pub bytes: u64,
    modified: (i64, i64),
    changed: (i64, i64),
}

impl Stamp {
    /// Whether the file was changed last so long before this moment that a later change would show: clocks of file systems are coarse, and what
    /// is written through a mapping gets its time late.
    #[must_use]
    pub fn is_old(&self, now: SystemTime) -> bool {
        let now = now.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        u64::try_from(self.changed.0).is_ok_and(|changed| changed + SETTLED_AFTER.as_secs() < now)
    }

    /// The stamp of a file in memory, changed last so long after 1970.
    #[cfg(any(test, feature = "simulation"))]
    #[must_use]
    pub fn in_memory(inode: u64, bytes: u64, changed: Duration) -> Self {
        let changed = (i64::try_from(changed.as_secs()).unwrap_or(i64::MAX), i64::from(changed.subsec_nanos()));
        Self { device: 0, inode, bytes, modified: changed, changed }
    }

    /// Whether it is of the file with this device and inode.
    #[must_use]
    pub fn is_of(&self, device: u64, inode: u64) -> bool {
        (self.device, self.inode) == (device, inode)
    }
}

impl From<&Metadata> for Stamp {
    fn from(metadata: &Metadata) -> Self {
        Self {
            device: metadata.dev(),
            inode: metadata.ino(),
            bytes: metadata.len(),
            modified: modified(metadata),
            changed: platform::changed(metadata),
        }
    }
}

/// The time that a file shows, in seconds and nanoseconds since 1970: negative before that.
fn modified(metadata: &Metadata) -> (i64, i64) {
    let Ok(time) = metadata.modified().map(cap_std::time::SystemTime::into_std) else { return (0, 0) };
    let parts = |time: Duration| (i64::try_from(time.as_secs()).unwrap_or(i64::MAX), i64::from(time.subsec_nanos()));
    match time.duration_since(UNIX_EPOCH) {
        Ok(since) => parts(since),
        Err(before) => {
            let (seconds, nanos) = parts(before.duration());
            (-seconds, -nanos)
        }
    }
}

/// What stands at a path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Found {
    /// Nothing.
    Absent,
    /// A file that can't be synced as it is. It is left alone.
    Parked(Parked),
    /// It changed while it was read.
    Unstable,
    /// Another program has it for itself: it can be read once that lets go.
    Locked,
    /// A text.
    Text(Scanned),
}

/// A file's text as it stood at one moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scanned {
    /// Its bytes.
    pub bytes: Vec<u8>,
    /// Their BLAKE3.
    pub digest: [u8; 32],
    /// The canonical text.
    pub text: String,
    /// How the file writes it.
    pub encoding: Encoding,
    /// The file's metadata then.
    pub stamp: Stamp,
    /// It has other names: hard links.
    pub is_linked: bool,
}

/// Why a file isn't synced.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Parked {
    /// Not text, or too much of it.
    #[error(transparent)]
    Undecodable(#[from] DecodeError),
    /// A link, a folder, a pipe, a device.
    #[error("not a regular file: links, pipes and devices are not synced")]
    NotAFile,
    /// Somebody is resolving a merge by hand.
    #[error("has conflict markers: resolve them to resume syncing")]
    ConflictMarkers,
    /// It can't be opened.
    #[error("can't be read: {0}")]
    Unreadable(String),
    /// What is remembered of it is damaged.
    #[error("{0}")]
    DamagedState(String),
}

/// What stands at `path`.
#[must_use]
pub fn look(root: &Root, path: &FilePath) -> Found {
    let folder = match root.folder_of(path) {
        Ok(folder) => folder,
        Err(error) => return failed(&error),
    };
    read(&folder, path.split().1)
}

/// What stands in `folder` under `name`.
#[must_use]
pub fn read(folder: &Folder, name: &str) -> Found {
    match folder.metadata(name) {
        Ok(None) => return Found::Absent,
        Ok(Some(metadata)) if !metadata.is_file() => return Found::Parked(Parked::NotAFile),
        Ok(Some(metadata)) if metadata.len() > limit() => return too_large(metadata.len()),
        Ok(Some(_)) => {}
        Err(error) => return failed(&error),
    }
    match folder.read(name).and_then(read_stable) {
        Ok(Content::Whole(bytes, metadata)) => decoded(bytes, Stamp::from(&*metadata), metadata.nlink() > 1),
        Ok(Content::Changing) => Found::Unstable,
        Ok(Content::NotAFile) => Found::Parked(Parked::NotAFile),
        Err(error) => failed(&error),
    }
}

fn limit() -> u64 {
    u64::try_from(FILE_BYTES_MAX).expect("invariant: the limit is 1 MiB")
}

fn too_large(bytes: u64) -> Found {
    let bytes = usize::try_from(bytes).unwrap_or(usize::MAX);
    Found::Parked(DecodeError::TooLarge { bytes, limit: FILE_BYTES_MAX }.into())
}

/// What an open file gave.
enum Content {
    /// All of it, its metadata being the same before and after.
    Whole(Vec<u8>, Box<Metadata>),
    /// It changed while it was read.
    Changing,
    /// Since it was looked at, something else than a file was put there: a pipe would have to be waited for.
    NotAFile,
}

fn read_stable(mut file: File) -> io::Result<Content> {
    let metadata = file.metadata()?;
    if !metadata.is_file() {
        return Ok(Content::NotAFile);
    }
    let before = Stamp::from(&metadata);
    let mut bytes = Vec::with_capacity(usize::try_from(before.bytes.min(limit())).unwrap_or(0));
    // One byte over the limit shows that it grew past it; nothing unbounded is read.
    (&mut file).take(limit() + 1).read_to_end(&mut bytes)?;
    let after = file.metadata()?;
    Ok(if before == Stamp::from(&after) { Content::Whole(bytes, Box::new(after)) } else { Content::Changing })
}

/// What a file holds that has these bytes.
#[must_use]
pub fn decoded(bytes: Vec<u8>, stamp: Stamp, is_linked: bool) -> Found {
    match decode(&bytes) {
        Ok((text, _)) if has_conflict_markers(&text) => Found::Parked(Parked::ConflictMarkers),
        Ok((text, encoding)) => {
            let digest = *blake3::hash(&bytes).as_bytes();
            Found::Text(Scanned { bytes, digest, text, encoding, stamp, is_linked })
        }
        Err(error) => Found::Parked(error.into()),
    }
}

fn failed(error: &io::Error) -> Found {
    if error.kind() == io::ErrorKind::NotFound {
        Found::Absent
    } else if platform::is_refused_link(error) {
        Found::Parked(Parked::NotAFile)
    } else if platform::is_held(error) {
        Found::Locked
    } else {
        Found::Parked(Parked::Unreadable(error.to_string()))
    }
}

/// What a walk found.
#[derive(Debug, Default)]
pub struct Walk {
    /// Folders that may hold synced files, the root (`""`) first.
    pub folders: Vec<String>,
    /// Entries whose path is synced, files or not, each with its metadata.
    pub files: Vec<(FilePath, Option<Stamp>)>,
    /// Our own temporaries that lie about: folder and name.
    pub temporaries: Vec<(String, String)>,
    /// There was more than [`FOLDERS_MAX`] or [`FILES_MAX`].
    pub is_cut: bool,
    /// Folders that couldn't be read, each with the reason.
    pub unreadable: Vec<(String, String)>,
    /// Entries that would be synced if their name were UTF-8, as well as they can be shown; at most [`UNNAMEABLE_MAX`].
    pub unnameable: Vec<String>,
}

/// All folders and files that the globs are about, in these folders and below them (`""` is the root).
///
/// # Errors
/// When the root itself can't be read.
pub fn walk(root: &Root, globs: &Globs, from: &[String]) -> io::Result<Walk> {
    let mut walk = Walk::default();
    let mut pending = from.to_vec();
    while let Some(folder) = pending.pop() {
        if walk.folders.len() >= FOLDERS_MAX || walk.files.len() >= FILES_MAX {
            walk.is_cut = true;
            break;
        }
        match root.folder(&folder).and_then(|open| open.entries().map(|entries| (open, entries))) {
            Ok((open, entries)) => sort_entries(&folder, &open, entries, globs, &mut pending, &mut walk),
            Err(error) if folder.is_empty() => return Err(error),
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            Err(error) => walk.unreadable.push((folder.clone(), error.to_string())),
        }
        walk.folders.push(folder);
    }
    Ok(walk)
}

fn sort_entries(
    folder: &str,
    open: &Folder,
    entries: Vec<Entry>,
    globs: &Globs,
    pending: &mut Vec<String>,
    walk: &mut Walk,
) {
    // A nested worktree is ignored too, but its files belong to its branch.
    if globs.only.is_some() && !folder.is_empty() && entries.iter().any(|entry| entry.name == ".git") {
        return;
    }
    for Entry { name, is_utf8, is_folder } in entries.into_iter().rev() {
        let path = if folder.is_empty() { name.clone() } else { format!("{folder}/{name}") };
        if !is_utf8 {
            let is_meant = if is_folder {
                globs.is_folder(&path)
            } else {
                FilePath::parse(&path).is_ok_and(|path| globs.is_file(&path))
            };
            if is_meant && walk.unnameable.len() < UNNAMEABLE_MAX {
                walk.unnameable.push(path);
            }
        } else if name.starts_with(TEMPORARY_PREFIX) {
            // A folder of ours has replaced files, which are looked at by themselves.
            if !is_folder {
                walk.temporaries.push((folder.to_owned(), name));
            }
        } else if is_folder && globs.is_folder(&path) {
            pending.push(path);
        } else if let Ok(path) = FilePath::parse(&path)
            && globs.is_file(&path)
        {
            let stamp = open.metadata(path.split().1).ok().flatten().as_ref().map(Stamp::from);
            walk.files.push((path, stamp));
        }
    }
}
