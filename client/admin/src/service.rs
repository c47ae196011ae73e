//! A node as a service of this machine: where the package puts its files, and whose they are.
//!
//! ```text
//!   /etc/zyflow        configuration, certificates, keys       /var/lib/zyflow        data; apart from its key
//! ```

use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

use zyflow_platform::{as_owner, give_to, owner_of};

/// Where the service looks for its configuration.
pub const FOLDER: &str = "/etc/zyflow";

/// Where the service may write.
pub const DATA: &str = "/var/lib/zyflow";

/// Starts the service, now and whenever the machine does.
pub const SERVICE_START: &str = "systemctl enable --now zyflowd";

/// The port for other nodes, for clients, and for who joins.
pub const PORTS: [u16; 3] = [7101, 7201, 7401];

/// The data folder of a node whose other files are in `folder`.
#[must_use]
pub fn data_of(folder: &Path) -> PathBuf {
    if is_service(folder) { DATA.into() } else { folder.join("data") }
}

/// Whether it is the folder of the service.
#[must_use]
pub fn is_service(folder: &Path) -> bool {
    folder == Path::new(FOLDER)
}

/// What root puts into a folder belongs to whoever the folder does: the service reads it under its own name.
///
/// # Errors
/// The file system refuses.
pub fn hand_over(folder: &Path) -> io::Result<()> {
    let Some(owner) = owner_of(folder)? else { return Ok(()) };
    let mut folders = vec![folder.to_owned()];
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(folder)? {
            let entry = entry?;
            give_to(&entry.path(), owner)?;
            if entry.file_type()?.is_dir() {
                folders.push(entry.path());
            }
        }
    }
    Ok(())
}

/// Makes a node's data folder, as the owner of `folder`, where the configuration is.
///
/// # Errors
/// What `zyflowd` said.
pub fn make_data(zyflowd: &Path, folder: &Path) -> Result<(), String> {
    let mut command = Command::new(zyflowd);
    command.args(["new", "--config"]).arg(folder.join("zyflowd.toml"));
    if let Some(owner) = owner_of(folder).map_err(|error| format!("{}: {error}", folder.display()))? {
        as_owner(&mut command, owner);
    }
    let output = command.output().map_err(|error| format!("{} can't be run: {error}", zyflowd.display()))?;
    if output.status.success() { Ok(()) } else { Err(String::from_utf8_lossy(&output.stderr).trim().to_owned()) }
}

/// Starts the service, now and whenever the machine does.
///
/// # Errors
/// Why it can't be started.
pub fn start() -> Result<(), String> {
    let output = Command::new("systemctl").args(["enable", "--now", "zyflowd"]).output();
    let output = output.map_err(|error| format!("systemctl can't be run: {error}"))?;
    if output.status.success() { Ok(()) } else { Err(String::from_utf8_lossy(&output.stderr).trim().to_owned()) }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{MetadataExt as _, lchown};

    use super::*;

    #[test]
    fn what_a_link_points_to_is_not_handed_over() {
        if !rustix::process::geteuid().is_root() {
            return; // Only root hands anything over.
        }
        let outside = tempfile::NamedTempFile::new().unwrap();
        let folder = tempfile::tempdir().unwrap();
        lchown(folder.path(), Some(12345), Some(12345)).unwrap();
        std::fs::write(folder.path().join("node.key"), "key").unwrap();
        std::os::unix::fs::symlink(outside.path(), folder.path().join("link")).unwrap();

        hand_over(folder.path()).unwrap();

        assert_eq!(std::fs::metadata(folder.path().join("node.key")).unwrap().uid(), 12345);
        assert_eq!(outside.as_file().metadata().unwrap().uid(), 0);
    }
}
