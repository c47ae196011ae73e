//! Atomic, durable file writes: after a crash, a file has either its old or its new contents.
//!
//! Each write goes to a temporary file in the same folder, which is synced and renamed. The folder is synced last.

use std::io::{self, Write};
use std::path::Path;

use tempfile::NamedTempFile;

/// Creates or replaces a file that only its owner can read.
///
/// # Errors
/// The file or its folder cannot be written.
pub fn replace(path: &Path, contents: &[u8]) -> io::Result<()> {
    Staged::new(path, contents)?.replace()
}

/// Like [`replace`], with default permissions and a fixed temporary name, for a folder whose only writer must
/// recognize the leftovers of a crash.
///
/// # Errors
/// The file or its folder cannot be written.
pub fn replace_via(temporary: &Path, path: &Path, contents: &[u8]) -> io::Result<()> {
    let mut file = fs_err::File::create(temporary)?;
    file.write_all(contents)?;
    file.sync_all()?;
    fs_err::rename(temporary, path)?;
    sync_folder(folder_of(path))
}

/// Makes the entries of a folder durable.
///
/// # Errors
/// The folder cannot be opened or synced.
pub fn sync_folder(folder: &Path) -> io::Result<()> {
    // NTFS journals its folder entries, and Windows cannot open a folder as a file.
    if cfg!(windows) { Ok(()) } else { fs_err::File::open(folder)?.sync_all() }
}

/// New contents in a temporary file that only its owner can read. Dropping it deletes that file.
#[derive(Debug)]
pub struct Staged<'p> {
    file: NamedTempFile,
    target: &'p Path,
}

impl<'p> Staged<'p> {
    /// Writes the contents beside `target`.
    ///
    /// # Errors
    /// The folder cannot be written.
    pub fn new(target: &'p Path, contents: &[u8]) -> io::Result<Self> {
        let mut file = NamedTempFile::new_in(folder_of(target))?;
        file.write_all(contents)?;
        Ok(Self { file, target })
    }

    /// The temporary file, for validating the contents.
    #[must_use]
    pub fn path(&self) -> &Path {
        self.file.path()
    }

    /// Copies the target's permissions.
    ///
    /// # Errors
    /// The target does not exist.
    pub fn keep_permissions(self) -> io::Result<Self> {
        self.file.as_file().set_permissions(self.target.metadata()?.permissions())?;
        Ok(self)
    }

    /// Creates or replaces the target.
    ///
    /// # Errors
    /// Syncing or renaming fails.
    pub fn replace(self) -> io::Result<()> {
        self.file.as_file().sync_all()?;
        self.file.persist(self.target)?;
        sync_folder(folder_of(self.target))
    }

    /// Creates the target.
    ///
    /// # Errors
    /// [`io::ErrorKind::AlreadyExists`], or syncing or renaming fails.
    pub fn create(self) -> io::Result<()> {
        self.file.as_file().sync_all()?;
        self.file.persist_noclobber(self.target)?;
        sync_folder(folder_of(self.target))
    }
}

fn folder_of(path: &Path) -> &Path {
    path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refused_or_abandoned_write_leaves_only_the_old_file() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("file");
        replace(&path, b"old").unwrap();
        drop(Staged::new(&path, b"abandoned").unwrap());
        let refused = Staged::new(&path, b"new").unwrap().create().unwrap_err();
        assert_eq!(refused.kind(), io::ErrorKind::AlreadyExists);
        assert_eq!(std::fs::read(&path).unwrap(), b"old");
        assert_eq!(folder.path().read_dir().unwrap().count(), 1);
    }
}
