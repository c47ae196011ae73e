//! System calls that no safe wrapper offers: the one file of the project with `unsafe` in it.
//!
//! Two of them make a power cut: single pages of a file are written back, and a file system is shut down without its journal
//! (`FS_IOC_SHUTDOWN` with `NOLOGFLUSH`; ext4 and XFS know it). From then on every operation on it fails, until it is mounted again, and
//! what was not synced is gone. The third opens a network device whose packets a program carries, and the fourth has a child end with its parent.
#![expect(
    unsafe_code,
    reason = "sync_file_range, two ioctls and pre_exec have no safe wrapper; all of them are audited here"
)]

use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::process::CommandExt;
use std::process::Command;

use rustix::ioctl::{Opcode, Setter, Updater, ioctl, opcode};
use rustix::process::{Signal, set_parent_process_death_signal};

/// `FS_IOC_SHUTDOWN`, which is `_IOR('X', 125, __u32)`.
const SHUTDOWN: Opcode = opcode::read::<u32>(b'X', 125);

/// Neither data nor journal is flushed first.
const NO_LOG_FLUSH: u32 = 2;

/// `TUNSETIFF`, which is `_IOW('T', 202, int)`.
const SET_INTERFACE: Opcode = opcode::write::<libc::c_int>(b'T', 202);

/// Bytes of a device's name, with the zero at its end.
const NAME_BYTES: usize = 16;

/// The kernel's `struct ifreq`, as far as `TUNSETIFF` reads and writes it.
#[repr(C)]
struct InterfaceRequest {
    name: [u8; NAME_BYTES],
    flags: libc::c_short,
    /// The rest of a union, whose largest member has 24 bytes.
    rest: [u8; 22],
}

/// Writes a part of a file back to its disk, and waits for it. Nothing else of the file is synced, its length neither.
///
/// # Errors
/// Where the disk fails, or a number is too large for a file.
pub fn write_back(file: &File, offset: u64, length: u64) -> io::Result<()> {
    let (offset, length) = (i64::try_from(offset), i64::try_from(length));
    let (Ok(offset), Ok(length)) = (offset, length) else { return Err(io::ErrorKind::InvalidInput.into()) };
    let flags = libc::SYNC_FILE_RANGE_WAIT_BEFORE | libc::SYNC_FILE_RANGE_WRITE | libc::SYNC_FILE_RANGE_WAIT_AFTER;
    // SAFETY: the descriptor is open for as long as `file` lives, the other arguments are plain numbers, and the call touches no memory of
    // this process.
    let outcome = unsafe { libc::sync_file_range(file.as_raw_fd(), offset, length, flags) };
    if outcome == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

/// Shuts down the file system that an open folder lies on, as if its disk had lost its power.
///
/// # Errors
/// Without root, and where the file system doesn't know it.
pub fn shut_down(folder: &File) -> io::Result<()> {
    // SAFETY: the kernel reads one u32 through the pointer that `Setter` passes, and `Setter` keeps a u32 there.
    unsafe { ioctl(folder, Setter::<SHUTDOWN, u32>::new(NO_LOG_FLUSH)) }?;
    Ok(())
}

/// Opens a network device (TUN) that is there already: each read takes one IP packet that was sent through it, and each write is one that it
/// receives. It stays the same device when it is moved into another network namespace.
///
/// # Errors
/// Without root, and where there is no such device.
pub fn open_tunnel(name: &str) -> io::Result<File> {
    if name.len() >= NAME_BYTES {
        return Err(io::ErrorKind::InvalidInput.into());
    }
    let device = File::options().read(true).write(true).open("/dev/net/tun")?;
    let mut request = InterfaceRequest { name: [0; NAME_BYTES], flags: 0, rest: [0; 22] };
    request.name[..name.len()].copy_from_slice(name.as_bytes());
    request.flags = libc::c_short::try_from(libc::IFF_TUN | libc::IFF_NO_PI).map_err(io::Error::other)?;
    // SAFETY: the kernel reads and writes one `struct ifreq` through the pointer that `Updater` passes. `request` has its layout and its size of
    // 40 bytes, and lives until the call returns.
    unsafe { ioctl(&device, Updater::<SET_INTERFACE, InterfaceRequest>::new(&mut request)) }?;
    Ok(device)
}

/// The process of this command is killed when the thread that starts it ends, whatever ends that.
pub fn end_with_this_thread(command: &mut Command) {
    // SAFETY: between fork and exec the closure makes one system call; it allocates nothing and takes no lock.
    unsafe { command.pre_exec(|| Ok(set_parent_process_death_signal(Some(Signal::KILL))?)) };
}
