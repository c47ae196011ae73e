//! What Windows has. Not shipped: nobody has run it yet.
//!
//! Folders of a user are that user's alone there, and files have no mode.

use std::ffi::OsString;
use std::fs::{DirBuilder, Metadata};
use std::io;
use std::os::windows::fs::MetadataExt as _;
use std::os::windows::process::CommandExt as _;
use std::path::Path;
use std::pin::Pin;
use std::process::Command;
use std::task::{Context, Poll};

use futures::stream::BoxStream;
use sha2::{Digest as _, Sha256};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::windows::named_pipe::{ClientOptions, NamedPipeClient, NamedPipeServer, ServerOptions};
use tokio::signal::windows::{CtrlBreak, CtrlC, ctrl_break, ctrl_c};
use tonic::transport::server::Connected;

/// `CREATE_NEW_PROCESS_GROUP` and `CREATE_NO_WINDOW`.
const OWN_GROUP_NO_WINDOW: u32 = 0x0800_0200;

/// `ERROR_PIPE_BUSY`: all that listen are talking to others.
const PIPE_BUSY: i32 = 231;

/// A connection within this machine.
pub type Stream = NamedPipeClient;

/// Where such connections arrive.
pub type Listener = BoxStream<'static, io::Result<Arrived>>;

/// Whose a file is: nobody else's than this user's.
#[derive(Clone, Copy, Debug)]
pub enum Owner {}

/// The listener's end of a connection.
pub struct Arrived(NamedPipeServer);

impl Connected for Arrived {
    type ConnectInfo = ();

    fn connect_info(&self) {}
}

impl AsyncRead for Arrived {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(context, buffer)
    }
}

impl AsyncWrite for Arrived {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(context)
    }
}

pub(super) fn be_private(_builder: &mut DirBuilder) {}

/// The pipe that belongs to a place.
fn pipe(place: &Path) -> OsString {
    let digest = Sha256::digest(place.to_string_lossy().as_bytes());
    let name = hex::encode(&digest[..16]);
    format!(r"\\.\pipe\zyflow-{name}").into()
}

/// Connects with whoever listens at `place`.
pub async fn connect(place: &Path) -> io::Result<Stream> {
    ClientOptions::new().open(pipe(place))
}

/// Whether that failed as nobody listens there.
pub fn is_nobody_there(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::NotFound && error.raw_os_error() != Some(PIPE_BUSY)
}

/// Listens at `place`. The system lets only this user and administrators write to it.
pub fn listen(place: &Path) -> io::Result<Listener> {
    let name = pipe(place);
    let first = ServerOptions::new().first_pipe_instance(true).create(&name)?;
    let arrivals = futures::stream::try_unfold((name, first), async |(name, waiting)| {
        waiting.connect().await?;
        // The next one waits before this one talks: otherwise nobody listens for a moment.
        let next = ServerOptions::new().create(&name)?;
        Ok(Some((Arrived(waiting), (name, next))))
    });
    Ok(Box::pin(arrivals))
}

/// What ends a command in order: Ctrl-C and Ctrl-Break.
pub struct Signals {
    interrupt: CtrlC,
    terminate: CtrlBreak,
}

impl Signals {
    /// From now on they are heard.
    pub fn new() -> io::Result<Self> {
        Ok(Self { interrupt: ctrl_c()?, terminate: ctrl_break()? })
    }

    /// Waits for one.
    pub async fn any(&mut self) {
        tokio::select! {
            _ = self.interrupt.recv() => {}
            _ = self.terminate.recv() => {}
        }
    }
}

/// Ends a process. It can't be asked to: what it keeps is whole at any moment.
pub fn end_process(number: u32) -> io::Result<()> {
    let output = Command::new("taskkill").args(["/F", "/PID", &number.to_string()]).output()?;
    if output.status.success() { Ok(()) } else { Err(io::Error::other(String::from_utf8_lossy(&output.stderr).trim())) }
}

/// Has a program begin with a group of its own, and without a window.
pub fn has_own_group(command: &mut Command) {
    command.creation_flags(OWN_GROUP_NO_WINDOW);
}

/// What people call this machine.
pub fn machine_name() -> String {
    std::env::var("COMPUTERNAME").unwrap_or_default()
}

/// Users have no numbers here.
pub fn user_number() -> u32 {
    0
}

/// Whom a folder belongs to, where that is somebody else.
#[expect(clippy::unnecessary_wraps, reason = "other systems may fail")]
pub fn owner_of(_folder: &Path) -> io::Result<Option<Owner>> {
    Ok(None)
}

/// Gives a file to somebody.
pub fn give_to(_path: &Path, owner: Owner) -> io::Result<()> {
    match owner {}
}

/// Has a program run as somebody.
pub fn as_owner(_command: &mut Command, owner: Owner) {
    match owner {}
}

/// Has a temporary file made as any other file is, which it is.
pub fn has_usual_mode(_builder: &mut tempfile::Builder<'_, '_>) {}

/// What is another number once a file was replaced or written.
pub fn change_mark(metadata: &Metadata) -> (u64, u64, i64, i64) {
    let written = i64::try_from(metadata.last_write_time()).unwrap_or(i64::MAX);
    (metadata.creation_time(), metadata.file_size(), written, 0)
}
