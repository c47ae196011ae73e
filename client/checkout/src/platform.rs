//! What depends on the operating system, and nothing else: each system's own way, and a plain one for where that is missing.
//!
//! | | Linux | macOS | Windows | where that is missing |
//! |---|---|---|---|---|
//! | replace a file | `renameat2` | `renameatx_np` | | link the old one, rename over it ([`crate::write::Way`]) |
//! | give it a name that must be free | `renameat2` | `renameatx_np` | | link it, remove the old name |
//! | who writes to a file | `/proc` | | | a quiet time ([`crate::Timing`]) |
//! | what changes | inotify | `FSEvents` | `ReadDirectoryChangesW` | polling ([`crate::watch`]) |
//! | one process for a folder | a lock on the folder | the same | | a lock on a file of this machine that is named like it |
//! | names in small and capital letters | two | mostly one | mostly one | a name is tried ([`crate::beneath::Root::ignores_case`]) |
//! | owner, mode and attributes of a new file | as the old one's | the same | | as its folder gives them |
//!
//! Tests on Linux switch the ways of the first columns off. macOS and Windows are compiled, and not shipped: nobody has run them yet.

#[cfg(target_os = "linux")]
mod linux;
mod plain;
#[cfg(unix)]
mod unix;
#[cfg(windows)]
mod windows;

#[cfg(unix)]
use unix as system;
#[cfg(windows)]
use windows as system;

use std::fs::File;
use std::io;
use std::path::Path;

use cap_std::fs::Dir;

pub(crate) use system::{
    become_like, changed, changed_at, end_with_descendants, exchange, has_own_group, identity_at, inherit, is_held,
    is_no_link_here, is_out_of_watches, is_refused_link, open_beneath, open_folder, remote_file_system, sync_folder,
};

#[cfg(unix)]
pub(crate) use std::os::unix::fs::symlink as link_folder;

/// Windows needs a privilege for symbolic links.
#[cfg(not(unix))]
pub(crate) fn link_folder(_target: impl AsRef<Path>, _link: impl AsRef<Path>) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Whether a process that can be seen has a file open for writing: no where nobody can be seen.
#[cfg(target_os = "linux")]
pub(crate) use linux::is_open_for_writing;

/// Whether a process that can be seen has a file open for writing: this system shows none.
#[cfg(not(target_os = "linux"))]
pub(crate) fn is_open_for_writing(_name: &str, _stamp: crate::scan::Stamp) -> bool {
    false
}

/// Renames to a name that must be free: `AlreadyExists` where it isn't.
pub(crate) fn rename_new(from: &Dir, name: &str, to: &Dir, new: &str) -> io::Result<()> {
    match system::rename_new(from, name, to, new) {
        Err(error) if error.kind() == io::ErrorKind::Unsupported => plain::rename_new(from, name, to, new),
        other => other,
    }
}

/// Keeps others out of a folder, or only those who want it for themselves (`is_shared`), for as long as what it gives lives. `None` = it can't be locked.
///
/// # Errors
/// `WouldBlock`: another process has it.
pub(crate) fn lock_folder(folder: &Path, is_shared: bool) -> io::Result<Option<File>> {
    match system::lock_folder(folder, is_shared) {
        Err(error) if error.kind() == io::ErrorKind::Unsupported => {
            plain::lock_folder(&std::env::temp_dir(), folder, is_shared)
        }
        other => other,
    }
}
