//! What Linux, macOS and their relatives have in common. Where they differ, both stand here side by side.

use std::ffi::CStr;
use std::fs::{self, File as StdFile, OpenOptions as StdOptions};
use std::io;
use std::os::fd::AsFd;
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::Command;

use cap_std::fs::{Dir, File, Metadata, MetadataExt as _, OpenOptions, OpenOptionsExt as _};
use rustix::fs::{
    Gid, Mode, OFlags, RenameFlags, Uid, XattrFlags, fchmod, fchown, fgetxattr, fgetxattr_query, flistxattr,
    flistxattr_query, fsetxattr, fstat, fsync, renameat_with,
};
use rustix::io::Errno;
use rustix::process::{Pid, Signal, kill_process_group};

use super::plain;
use crate::write::WriteError;

/// Opens a folder by a path that may lead over links. Not by cap-std: it opens folders for looking up only, and ours are synced as well.
pub(crate) fn open_folder(path: &Path) -> io::Result<Dir> {
    let file = StdOptions::new().read(true).custom_flags(OFlags::DIRECTORY.bits().cast_signed()).open(path)?;
    Ok(Dir::from_std_file(file))
}

/// Opens a folder of a folder, and no link to one.
pub(crate) fn open_beneath(dir: &Dir, name: &str) -> io::Result<Dir> {
    let mut options = OpenOptions::new();
    options.read(true).custom_flags((OFlags::DIRECTORY | OFlags::NOFOLLOW).bits().cast_signed());
    Ok(Dir::from_std_file(dir.open_with(name, &options)?.into_std()))
}

/// Makes a folder's entries durable.
pub(crate) fn sync_folder(dir: &Dir) -> io::Result<()> {
    Ok(fsync(dir)?)
}

/// The device and the inode of what is at a path.
pub(crate) fn identity_at(path: &Path) -> io::Result<(u64, u64)> {
    path.metadata().map(|found| (found.dev(), found.ino()))
}

/// When a file's content or metadata changed last, in seconds and nanoseconds since 1970. Nobody can set it.
pub(crate) fn changed(metadata: &Metadata) -> (i64, i64) {
    (metadata.ctime(), metadata.ctime_nsec())
}

/// Enough of a file to see that it was replaced or changed: its inode and when it changed.
pub(crate) fn changed_at(metadata: &fs::Metadata) -> (u64, (i64, i64)) {
    (metadata.ino(), (metadata.ctime(), metadata.ctime_nsec()))
}

/// Gives `new`, which was just made in `folder`, what of the folder's mode is in `mask`, and its owner. The umask and the user of a service say nothing
/// about the people whose files these are. A folder with an access list for new entries has given them that already. What can't be given, as on a file
/// system without modes or for an owner from outside of a container, stays as it is.
#[cfg_attr(target_os = "linux", expect(clippy::useless_conversion, reason = "a mode has 16 bits elsewhere"))]
pub(crate) fn inherit(folder: &Dir, new: impl AsFd, mask: u32) -> io::Result<()> {
    let (habits, made) = (fstat(folder)?, fstat(&new)?);
    let not_given = |error| tracing::debug!(%error, "cannot set the owner or mode of a new file");
    if (made.st_uid, made.st_gid) != (habits.st_uid, habits.st_gid) {
        let owner = (Some(Uid::from_raw(habits.st_uid)), Some(Gid::from_raw(habits.st_gid)));
        fchown(&new, owner.0, owner.1).unwrap_or_else(not_given);
    }
    if fgetxattr_query(folder, "system.posix_acl_default").is_ok_and(|size| size > 0) {
        return Ok(());
    }
    // In a folder where everybody may make files, like `/tmp`, nobody may change another's.
    let habits = u32::from(habits.st_mode);
    let mask = if habits & 0o1000 == 0 { mask } else { mask & !0o1022 };
    fchmod(&new, mode(habits & mask)).unwrap_or_else(not_given);
    Ok(())
}

/// The bits fit on every system: there are twelve.
#[cfg_attr(target_os = "linux", expect(clippy::useless_conversion, reason = "a mode has 16 bits elsewhere"))]
fn mode(bits: u32) -> Mode {
    Mode::from_bits_truncate((bits & 0o7777).try_into().unwrap_or_default())
}

/// Gives a new file the owner, the attributes and the mode of the one that it is going to replace.
pub(crate) fn become_like(new: &File, old: &File, metadata: &Metadata) -> Result<(), WriteError> {
    let failed = |action| move |source: io::Error| WriteError::Io { action, source };
    let made = new.metadata().map_err(failed("inspect a temporary file"))?;
    let (uid, gid) = (metadata.uid(), metadata.gid());
    if (made.uid(), made.gid()) != (uid, gid) {
        let given = fchown(new, Some(Uid::from_raw(uid)), Some(Gid::from_raw(gid)));
        // Only root can give a file away. One that its group may write stays writable through the group.
        let is_shared = metadata.mode() & 0o060 == 0o060;
        let given =
            given.or_else(|error| if is_shared { fchown(new, None, Some(Gid::from_raw(gid))) } else { Err(error) });
        given.map_err(|_| WriteError::Owner { uid, gid })?;
    }
    copy_attributes(old, new).map_err(|error| failed("copy extended attributes")(error.into()))?;
    fchmod(new, mode(metadata.mode())).map_err(|error| failed("set the mode")(error.into()))
}

/// Copies extended attributes. Those that only the kernel or root may set are left to them.
fn copy_attributes(from: &File, to: &File) -> Result<(), Errno> {
    let size = match flistxattr_query(from) {
        Ok(0) | Err(Errno::OPNOTSUPP) => return Ok(()),
        Ok(size) => size,
        Err(error) => return Err(error),
    };
    let mut names = vec![0; size];
    let size = flistxattr(from, &mut names[..])?;
    for name in names[..size].split_inclusive(|byte| *byte == 0) {
        let Ok(name) = CStr::from_bytes_with_nul(name) else { continue };
        let mut value = vec![0; fgetxattr_query(from, name)?];
        let size = fgetxattr(from, name, &mut value[..])?;
        let is_privileged = ["security.", "trusted.", "com.apple."]
            .iter()
            .any(|privileged| name.to_bytes().starts_with(privileged.as_bytes()));
        match fsetxattr(to, name, &value[..size], XattrFlags::empty()) {
            Ok(()) => {}
            Err(Errno::PERM | Errno::OPNOTSUPP) if is_privileged => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

/// Two files change places.
///
/// # Errors
/// `Unsupported`: the system or the file system can't.
pub(crate) fn exchange(from: &Dir, name: &str, to: &Dir, new: &str) -> io::Result<()> {
    renamed(renameat_with(from, name, to, new, RenameFlags::EXCHANGE))
}

/// Renames to a name that must be free.
pub(super) fn rename_new(from: &Dir, name: &str, to: &Dir, new: &str) -> io::Result<()> {
    renamed(renameat_with(from, name, to, new, RenameFlags::NOREPLACE))
}

fn renamed(result: Result<(), Errno>) -> io::Result<()> {
    match result {
        Err(Errno::INVAL | Errno::NOSYS | Errno::OPNOTSUPP) => Err(io::ErrorKind::Unsupported.into()),
        other => Ok(other?),
    }
}

/// Whether a file system can't link files, by what it said to that.
pub(crate) fn is_no_link_here(error: &io::Error) -> bool {
    matches!(Errno::from_io_error(error), Some(Errno::PERM | Errno::OPNOTSUPP | Errno::NOSYS | Errno::INVAL))
}

/// Whether a path wasn't opened because there is a link in it, or no folder where one must be.
pub(crate) fn is_refused_link(error: &io::Error) -> bool {
    matches!(Errno::from_io_error(error), Some(Errno::LOOP | Errno::NOTDIR))
}

/// Whether another program has the file for itself now.
pub(crate) fn is_held(error: &io::Error) -> bool {
    matches!(Errno::from_io_error(error), Some(Errno::BUSY | Errno::TXTBSY | Errno::AGAIN))
}

/// Whether there are no more hints to be had, and the setting that gives more.
pub(crate) fn is_out_of_watches(error: &io::Error) -> Option<&'static str> {
    match Errno::from_io_error(error)? {
        Errno::MFILE => Some("fs.inotify.max_user_instances"),
        Errno::NOSPC | Errno::NFILE => Some("fs.inotify.max_user_watches"),
        _ => None,
    }
}

/// Locks the folder itself: that holds between processes, sees through links, and ends with the process, however it ends.
pub(super) fn lock_folder(folder: &Path, is_shared: bool) -> io::Result<Option<StdFile>> {
    // One that can't be read is passed over.
    StdFile::open(folder).map_or(Ok(None), |file| plain::lock(file, is_shared))
}

/// Has a program begin with a group of its own, so that what it starts can be ended with it.
pub(crate) fn has_own_group(command: &mut Command) {
    command.process_group(0);
}

/// Ends the program whose process had this number, and all that it has started.
pub(crate) fn end_with_descendants(process: u32) {
    let group = i32::try_from(process).ok().and_then(Pid::from_raw);
    let ended = group.map(|group| kill_process_group(group, Signal::KILL));
    tracing::debug!(?ended, "killed an unresponsive program");
}

/// The name of a file system that changes without telling the kernel here.
#[cfg(target_os = "linux")]
pub(crate) fn remote_file_system(root: &Path) -> Option<&'static str> {
    super::linux::remote_file_system(root)
}

/// The name of a file system that changes without telling the kernel here.
#[cfg(not(target_os = "linux"))]
pub(crate) fn remote_file_system(root: &Path) -> Option<&'static str> {
    let found = rustix::fs::statfs(root).ok()?;
    let letters = found.f_fstypename.iter().take_while(|letter| **letter != 0);
    let name: String = letters.map(|letter| char::from(letter.cast_unsigned())).collect();
    ["nfs", "smbfs", "afpfs", "webdav", "macfuse", "osxfuse", "ftp"].into_iter().find(|remote| *remote == name)
}
