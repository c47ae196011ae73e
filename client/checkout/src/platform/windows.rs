//! What Windows has. Compiled, and not shipped: nobody has run it yet.

use std::fs::{self, File as StdFile};
use std::io;
use std::os::windows::fs::MetadataExt as _;
use std::os::windows::process::CommandExt as _;
use std::path::{Component, Path, Prefix};
use std::process::Command;
use std::time::UNIX_EPOCH;

use cap_fs_ext::{DirExt as _, MetadataExt as _};
use cap_std::ambient_authority;
use cap_std::fs::{Dir, File, Metadata};

use crate::write::WriteError;

/// `CREATE_NEW_PROCESS_GROUP` and `CREATE_NO_WINDOW`.
const OWN_GROUP_NO_WINDOW: u32 = 0x0800_0200;

/// Opens a folder by a path that may lead over links.
pub(crate) fn open_folder(path: &Path) -> io::Result<Dir> {
    Dir::open_ambient_dir(path, ambient_authority())
}

/// Opens a folder of a folder, and no link to one.
pub(crate) fn open_beneath(dir: &Dir, name: &str) -> io::Result<Dir> {
    dir.open_dir_nofollow(name)
}

/// NTFS keeps a journal of names, and has no call for this.
#[expect(clippy::unnecessary_wraps, reason = "other systems may fail")]
pub(crate) fn sync_folder(_dir: &Dir) -> io::Result<()> {
    Ok(())
}

/// The volume and the number of what is at a path.
pub(crate) fn identity_at(path: &Path) -> io::Result<(u64, u64)> {
    open_folder(path)?.dir_metadata().map(|found| (found.dev(), found.ino()))
}

/// When a file was written last, in seconds and nanoseconds since 1970: it isn't told when its metadata changed.
pub(crate) fn changed(metadata: &Metadata) -> (i64, i64) {
    let written = metadata.modified().ok().and_then(|time| time.into_std().duration_since(UNIX_EPOCH).ok());
    let written = written.unwrap_or_default();
    (i64::try_from(written.as_secs()).unwrap_or(i64::MAX), written.subsec_nanos().into())
}

/// Enough of a file to see that it was replaced or changed: when it was made, and when it was written.
pub(crate) fn changed_at(metadata: &fs::Metadata) -> (u64, (i64, i64)) {
    (metadata.creation_time(), (metadata.last_write_time().cast_signed(), 0))
}

/// A folder gives its new entries its own access list by itself.
#[expect(clippy::unnecessary_wraps, reason = "other systems may fail")]
pub(crate) fn inherit<F>(_folder: &Dir, _new: F, _mask: u32) -> io::Result<()> {
    Ok(())
}

/// The access list comes from the folder, as it did for the old file.
#[expect(clippy::unnecessary_wraps, reason = "other systems may fail")]
pub(crate) fn become_like(_new: &File, _old: &File, _metadata: &Metadata) -> Result<(), WriteError> {
    Ok(())
}

/// There is no call for it.
pub(crate) fn exchange(_from: &Dir, _name: &str, _to: &Dir, _new: &str) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

/// There is one, and cap-std doesn't have it: the plain way does the same.
pub(super) fn rename_new(_from: &Dir, _name: &str, _to: &Dir, _new: &str) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Whether a file system can't link files, by what it said to that: `ERROR_INVALID_FUNCTION`, `ERROR_NOT_SUPPORTED`.
pub(crate) fn is_no_link_here(error: &io::Error) -> bool {
    matches!(error.raw_os_error(), Some(1 | 50))
}

/// Whether a path wasn't opened because there is a link in it (`ERROR_STOPPED_ON_SYMLINK`), or no folder where one must be.
pub(crate) fn is_refused_link(error: &io::Error) -> bool {
    error.raw_os_error() == Some(681) || error.kind() == io::ErrorKind::NotADirectory
}

/// Whether another program has the file for itself now: `ERROR_SHARING_VIOLATION`, `ERROR_LOCK_VIOLATION`.
pub(crate) fn is_held(error: &io::Error) -> bool {
    matches!(error.raw_os_error(), Some(32 | 33))
}

/// There is no setting for more.
pub(crate) fn is_out_of_watches(_error: &io::Error) -> Option<&'static str> {
    None
}

/// A folder can't be locked.
pub(super) fn lock_folder(_folder: &Path, _is_shared: bool) -> io::Result<Option<StdFile>> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Has a program begin apart from this one's console.
pub(crate) fn has_own_group(command: &mut Command) {
    command.creation_flags(OWN_GROUP_NO_WINDOW);
}

/// Ends the program whose process has this number, and all that it has started.
pub(crate) fn end_with_descendants(process: u32) {
    let ended = Command::new("taskkill").args(["/T", "/F", "/PID", &process.to_string()]).output();
    tracing::debug!(?ended, "killed an unresponsive program");
}

/// The name of a file system that changes without telling the system here: a share of another machine.
pub(crate) fn remote_file_system(root: &Path) -> Option<&'static str> {
    match root.components().next()? {
        Component::Prefix(prefix) if matches!(prefix.kind(), Prefix::UNC(..) | Prefix::VerbatimUNC(..)) => {
            Some("a network share")
        }
        _ => None,
    }
}
