//! Files that hold a secret: read only when nobody else can, written so that they are whole or absent.
//!
//! A written file appears under its name complete and synced. Deliberately not here: what the bytes mean.

use std::fs::{self, File, Metadata};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use zeroize::Zeroizing;
use zyflow_stdx::atomic_file::{self, Staged};

use crate::random::RandomError;

/// The longest secret file that is read: 64 KiB. A private key in PEM with a chain before it is a few KiB.
const SECRET_BYTES_MAX: usize = 64 << 10;

/// What a secret file's mode may be: for its owner alone.
const MODES_ALLOWED: [u32; 2] = [0o600, 0o400];

/// What systemd calls the folder with the credentials of a service. They are root's, and an access list lets the service's user read them; the mode
/// shows that as a right of the group, which has none.
const CREDENTIALS: &str = "CREDENTIALS_DIRECTORY";
const CREDENTIAL_MODE: u32 = 0o440;

/// Why a secret file could not be read or made.
#[derive(Debug, thiserror::Error)]
pub enum PrivateFileError {
    /// Missing, or not for this user.
    #[error("cannot open {}: {source}; check the path in the configuration and the file's owner", path.display())]
    Open {
        /// The file.
        path: PathBuf,
        /// What the system said.
        source: io::Error,
    },
    /// A folder, a pipe or a device.
    #[error("{} is not a regular file: give the path of the file itself", path.display())]
    NotAFile {
        /// The path.
        path: PathBuf,
    },
    /// Others on this machine can read or write the secret.
    #[error(
        "{} has mode {mode:04o}, so other users can access it: run `chmod 600 {}`; if others could read it until \
         now, replace the secret too",
        path.display(), path.display()
    )]
    Mode {
        /// The file.
        path: PathBuf,
        /// Its permission bits.
        mode: u32,
    },
    /// No secret is this long.
    #[error("{} is over {SECRET_BYTES_MAX} bytes, too large for a key file: check the path", path.display())]
    TooLarge {
        /// The file.
        path: PathBuf,
    },
    /// Reading failed half-way.
    #[error("cannot read {}: {source}", path.display())]
    Read {
        /// The file.
        path: PathBuf,
        /// What the system said.
        source: io::Error,
    },
    /// Secrets are never overwritten.
    #[error("{} exists and is not overwritten: move it away first, if nothing needs it any more", path.display())]
    Exists {
        /// The file.
        path: PathBuf,
    },
    /// Writing failed; nothing is left under the name.
    #[error("cannot write {}: {source}; check that its folder exists, is writable and has space", path.display())]
    Write {
        /// The file.
        path: PathBuf,
        /// What the system said.
        source: io::Error,
    },
    /// No randomness for the file's temporary name.
    #[error("writing {}: {source}", path.display())]
    Random {
        /// The file.
        path: PathBuf,
        /// What the system said.
        source: RandomError,
    },
}

/// The contents of a secret file that only its owner may use.
///
/// # Errors
/// It isn't there, others may use it, or it is no file.
pub fn read(path: &Path) -> Result<Zeroizing<Vec<u8>>, PrivateFileError> {
    read_if(path, |mode| is_private(path, mode))
}

/// Like [`read`], but the file's group may read it too, as with the token that Vault Agent writes.
///
/// # Errors
/// As [`read`].
pub fn read_shared(path: &Path) -> Result<Zeroizing<Vec<u8>>, PrivateFileError> {
    read_if(path, |mode| is_private(path, mode & !0o040))
}

fn read_if(path: &Path, allows: impl Fn(u32) -> bool) -> Result<Zeroizing<Vec<u8>>, PrivateFileError> {
    let at = || path.to_owned();
    // Asked before opening, since opening a pipe would wait for its writer.
    let found = fs::metadata(path).map_err(|source| PrivateFileError::Open { path: at(), source })?;
    if !found.is_file() {
        return Err(PrivateFileError::NotAFile { path: at() });
    }
    let file = File::open(path).map_err(|source| PrivateFileError::Open { path: at(), source })?;
    // Asked of the open file: the mode is that of the bytes that are read.
    let metadata = file.metadata().map_err(|source| PrivateFileError::Read { path: at(), source })?;
    if let Some(mode) = mode(&metadata).filter(|mode| !allows(*mode)) {
        return Err(PrivateFileError::Mode { path: at(), mode });
    }
    // Reserved at once: a buffer that grows leaves copies of the secret behind.
    let mut contents = Zeroizing::new(Vec::with_capacity(SECRET_BYTES_MAX + 1));
    let limit = u64::try_from(SECRET_BYTES_MAX + 1).expect("invariant: 64 KiB and a byte fit in 64 bits");
    let read = file.take(limit).read_to_end(&mut contents);
    read.map_err(|source| PrivateFileError::Read { path: at(), source })?;
    if contents.len() > SECRET_BYTES_MAX {
        return Err(PrivateFileError::TooLarge { path: at() });
    }
    Ok(contents)
}

/// Who may use a file; `None` = its system has no modes. There it lies in a folder of its user's, which others can't look into.
fn mode(metadata: &Metadata) -> Option<u32> {
    #[cfg(unix)]
    let mode = Some(std::os::unix::fs::PermissionsExt::mode(&metadata.permissions()) & 0o7777);
    #[cfg(not(unix))]
    let (mode, _) = (None, metadata);
    mode
}

fn is_private(path: &Path, mode: u32) -> bool {
    let is_credential =
        || std::env::var_os(CREDENTIALS).is_some_and(|folder| path.parent() == Some(Path::new(&folder)));
    MODES_ALLOWED.contains(&mode) || mode == CREDENTIAL_MODE && is_credential()
}

/// Makes a secret file with mode 0600: whole and synced, or not at all; never in place of another.
///
/// # Errors
/// If the file exists or can't be written.
pub fn create(path: &Path, contents: &[u8]) -> Result<(), PrivateFileError> {
    Staged::new(path, contents).and_then(Staged::create).map_err(|source| write_error(path, source))
}

/// The same, in the place of the file that was there.
pub(crate) fn replace(path: &Path, contents: &[u8]) -> Result<(), PrivateFileError> {
    atomic_file::replace(path, contents).map_err(|source| write_error(path, source))
}

fn write_error(path: &Path, source: io::Error) -> PrivateFileError {
    let path = path.to_owned();
    if source.kind() == io::ErrorKind::AlreadyExists {
        PrivateFileError::Exists { path }
    } else {
        PrivateFileError::Write { path, source }
    }
}
