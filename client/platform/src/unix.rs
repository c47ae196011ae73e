//! What Linux, macOS and their relatives have in common.

use std::fs::{DirBuilder, Metadata, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, PermissionsExt as _, lchown};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::Command;

use rustix::process::{Pid, Signal as Sent, geteuid, getuid, kill_process};
use tokio::net::UnixListener;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio_stream::wrappers::UnixListenerStream;

/// A connection within this machine.
pub type Stream = tokio::net::UnixStream;

/// Where such connections arrive.
pub type Listener = UnixListenerStream;

/// Whose a file is.
#[derive(Clone, Copy, Debug)]
pub struct Owner {
    user: u32,
    group: u32,
}

pub(super) fn be_private(builder: &mut DirBuilder) {
    builder.mode(0o700);
}

/// Connects with whoever listens at `place`.
pub async fn connect(place: &Path) -> io::Result<Stream> {
    Stream::connect(place).await
}

/// Whether that failed as nobody listens there.
#[must_use]
pub fn is_nobody_there(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::ConnectionRefused)
}

/// Listens at `place`, for this user alone.
pub fn listen(place: &Path) -> io::Result<Listener> {
    let listener = UnixListener::bind(place)?;
    std::fs::set_permissions(place, Permissions::from_mode(0o600))?;
    Ok(UnixListenerStream::new(listener))
}

/// What ends a command in order: Ctrl-C, and whoever asks its process to end.
pub struct Signals {
    interrupt: Signal,
    terminate: Signal,
}

impl Signals {
    /// From now on they are heard.
    pub fn new() -> io::Result<Self> {
        Ok(Self { interrupt: signal(SignalKind::interrupt())?, terminate: signal(SignalKind::terminate())? })
    }

    /// Waits for one.
    pub async fn any(&mut self) {
        tokio::select! {
            _ = self.interrupt.recv() => {}
            _ = self.terminate.recv() => {}
        }
    }
}

/// Asks a process to end in order.
pub fn end_process(number: u32) -> io::Result<()> {
    let process = i32::try_from(number).ok().and_then(Pid::from_raw);
    let process = process.ok_or_else(|| io::Error::from(io::ErrorKind::InvalidData))?;
    Ok(kill_process(process, Sent::TERM)?)
}

/// Has a program begin with a group of its own: Ctrl-C at the terminal doesn't reach it.
pub fn has_own_group(command: &mut Command) {
    command.process_group(0);
}

/// What people call this machine.
#[must_use]
pub fn machine_name() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}

/// The number that the system has for this user.
#[must_use]
pub fn user_number() -> u32 {
    getuid().as_raw()
}

/// Whom a folder belongs to, where that is somebody else than root, and root asks.
pub fn owner_of(folder: &Path) -> io::Result<Option<Owner>> {
    let found = std::fs::metadata(folder)?;
    let is_others = geteuid().is_root() && found.uid() != 0;
    Ok(is_others.then(|| Owner { user: found.uid(), group: found.gid() }))
}

/// Gives a file to somebody; of a link, the link.
pub fn give_to(path: &Path, owner: Owner) -> io::Result<()> {
    lchown(path, Some(owner.user), Some(owner.group))
}

/// Has a program run as somebody.
pub fn as_owner(command: &mut Command, owner: Owner) {
    command.uid(owner.user).gid(owner.group);
}

/// Has a temporary file made as any other file is: who may read it is up to the umask.
pub fn has_usual_mode(builder: &mut tempfile::Builder<'_, '_>) {
    builder.permissions(Permissions::from_mode(0o666));
}

/// What is another number once a file was replaced or written.
#[must_use]
pub fn change_mark(metadata: &Metadata) -> (u64, u64, i64, i64) {
    (metadata.ino(), metadata.size(), metadata.mtime(), metadata.mtime_nsec())
}
