//! Runs this program again in namespaces of its own, so that nothing of it can stay behind.
//!
//! ```text
//!   this program ── setpriv ── unshare ── this program again, as process 1
//!                                           mounts, networks and processes end with it; so do loop devices and files without a name
//! ```
//! Whoever kills the outer one, with whatever signal, ends the inner one, and the system takes away the rest: nothing has to be cleaned up.
//!
//! A world that is started outside of such namespaces is made of plain processes ([`crate::world::World::missing`] says what that leaves out).

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::{ExitCode, Stdio};
use std::time::Duration;

use anyhow::{Context, ensure};
use rustix::process::{Pid, Signal, getpid, kill_process};
use tokio::process::{Child, Command};
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::timeout;

/// Says to the inner program that it is the inner one.
const INSIDE: &str = "ZYFLOW_CHAOS_INSIDE";

/// How long the inner program may take to end by itself once it was told to.
const ENDS_WITHIN: Duration = Duration::from_secs(20);

/// What is its own: mounts, networks and processes.
const NAMESPACES: [&str; 8] =
    ["--mount", "--net", "--pid", "--fork", "--kill-child", "--mount-proc", "--propagation", "private"];

/// Runs this program again, with the same arguments, where it has mounts, networks and processes of its own, and gives the exit code of that.
/// `None` = go on: this is that run, or this machine doesn't allow it. Signals are passed on. To be called first in `main`, before there is a
/// runtime.
///
/// # Errors
/// Where the second run can't be waited for.
pub fn isolate() -> anyhow::Result<Option<ExitCode>> {
    isolate_with(std::env::args_os().skip(1).collect())
}

/// The same with other arguments: a test names itself.
///
/// # Errors
/// As [`isolate`].
pub fn isolate_with(arguments: Vec<OsString>) -> anyhow::Result<Option<ExitCode>> {
    if is_isolated() || refusal().is_some() {
        return Ok(None);
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(run_inside(arguments)).map(Some)
}

/// Whether this process is the first of namespaces that end with it.
#[must_use]
pub fn is_isolated() -> bool {
    std::env::var_os(INSIDE).is_some() && getpid().is_init()
}

/// Why this machine doesn't allow namespaces; `None` = it does.
#[must_use]
pub fn refusal() -> Option<String> {
    if !rustix::process::geteuid().is_root() {
        return Some("only root may make namespaces".to_owned());
    }
    if !Path::new("/dev/net/tun").exists() {
        return Some("there is no /dev/net/tun".to_owned());
    }
    for (program, package) in [("ip", "iproute2"), ("nsenter", "util-linux"), ("setpriv", "util-linux")] {
        if std::process::Command::new(program).arg("-V").output().is_err() {
            return Some(format!("there is no `{program}`, which comes with {package}"));
        }
    }
    let tried = std::process::Command::new("unshare").args(NAMESPACES).arg("true").output();
    match tried {
        Ok(output) if output.status.success() => None,
        Ok(output) => Some(format!("unshare: {}", String::from_utf8_lossy(&output.stderr).trim())),
        Err(error) => Some(format!("unshare can't be run: {error}")),
    }
}

async fn run_inside(arguments: Vec<OsString>) -> anyhow::Result<ExitCode> {
    let program = std::env::current_exe().context("find this program")?;
    let mut signals = [SignalKind::interrupt(), SignalKind::terminate(), SignalKind::hangup()].map(signal).into_iter();
    let mut next = || signals.next().context("three signals")?.context("hear signals");
    let (mut interrupt, mut terminate, mut hangup) = (next()?, next()?, next()?);
    let mut child = spawn(program, arguments)?;
    let status = tokio::select! {
        status = child.wait() => status?,
        _ = interrupt.recv() => end(&mut child).await?,
        _ = terminate.recv() => end(&mut child).await?,
        _ = hangup.recv() => end(&mut child).await?,
    };
    Ok(ExitCode::from(status.code().and_then(|code| u8::try_from(code).ok()).unwrap_or(u8::MAX)))
}

fn spawn(program: PathBuf, arguments: Vec<OsString>) -> anyhow::Result<Child> {
    // `unshare` kills what it has started when it ends, and `setpriv` has it killed when this process ends.
    let mut command = Command::new("setpriv");
    command.args(["--pdeathsig", "KILL", "unshare"]).args(NAMESPACES).arg(program).args(arguments);
    command.env(INSIDE, "1").stdin(Stdio::inherit()).kill_on_drop(true).spawn().context("run setpriv and unshare")
}

/// Tells the inner program to end, and kills it where it doesn't.
async fn end(child: &mut Child) -> anyhow::Result<std::process::ExitStatus> {
    if let Some(inner) = inner(child) {
        // One that has ended in this moment is what was wanted.
        let _ = kill_process(inner, Signal::TERM);
    }
    if let Ok(status) = timeout(ENDS_WITHIN, child.wait()).await {
        return Ok(status?);
    }
    child.kill().await?;
    let status = child.wait().await?;
    ensure!(!status.success(), "a killed process has no success");
    Ok(status)
}

/// The one child of `unshare`.
fn inner(child: &Child) -> Option<Pid> {
    let pid = child.id()?;
    let children = std::fs::read_to_string(format!("/proc/{pid}/task/{pid}/children")).ok()?;
    Pid::from_raw(children.split_whitespace().next()?.parse().ok()?)
}
