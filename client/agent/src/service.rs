//! The agent as a service of its user: from login on, as whatever the system has for that.

mod launchd;
mod logon;
mod systemd;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use zyflow_platform::{has_own_group, make_private_folder};

use super::Places;

/// What keeps the agent running.
#[derive(Clone, Copy)]
enum Keeper {
    Systemd,
    Launchd,
    Logon,
}

/// That of this system.
const HERE: Keeper = if cfg!(target_os = "macos") {
    Keeper::Launchd
} else if cfg!(windows) {
    Keeper::Logon
} else {
    Keeper::Systemd
};

/// How people see what the agent says.
#[must_use]
pub fn log_of(places: &Places, cluster: &str) -> String {
    let file = log_file(places).display().to_string();
    match HERE {
        Keeper::Systemd => format!("{} or {file}", systemd::log_of(cluster)),
        Keeper::Launchd | Keeper::Logon => file,
    }
}

fn log_file(places: &Places) -> PathBuf {
    places.state.join("log")
}

/// Starts the agent, now and at each login.
///
/// # Errors
/// Why it can't be.
pub fn start(places: &Places, cluster: &str) -> Result<(), String> {
    let program = program()?;
    match HERE {
        Keeper::Systemd => systemd::start(&program, places, cluster),
        Keeper::Launchd => launchd::start(&program, places, cluster),
        Keeper::Logon => logon::start(&program, places, cluster).and_then(|()| start_for_now(places)),
    }
}

/// Starts the agent apart from this terminal, until it is stopped or the machine is.
///
/// # Errors
/// Why it can't be.
pub fn start_for_now(places: &Places) -> Result<(), String> {
    let path = log_file(places);
    let failed = |error: std::io::Error| format!("{}: {error}", path.display());
    make_private_folder(&places.state).map_err(failed)?;
    let log = fs::File::create(&path).map_err(failed)?;
    let errors = log.try_clone().map_err(failed)?;
    let mut command = Command::new(program()?);
    command.arg("--profile").arg(&places.profile).args(["agent", "run"]).current_dir(&places.state);
    command.stdin(Stdio::null()).stdout(log).stderr(errors);
    has_own_group(&mut command);
    command.spawn().map(drop).map_err(|error| format!("cannot run the sync agent: {error}"))
}

/// Stops the service until the next start.
///
/// # Errors
/// Why it can't be.
pub fn stop(cluster: &str) -> Result<(), String> {
    match HERE {
        Keeper::Systemd => systemd::stop(cluster),
        Keeper::Launchd => launchd::stop(cluster),
        Keeper::Logon => logon::stop(cluster),
    }
}

/// Stops the service, and removes it.
///
/// # Errors
/// Why it can't be.
pub fn uninstall(cluster: &str) -> Result<(), String> {
    match HERE {
        Keeper::Systemd => systemd::uninstall(cluster),
        Keeper::Launchd => launchd::uninstall(cluster),
        Keeper::Logon => logon::stop(cluster),
    }
}

fn program() -> Result<PathBuf, String> {
    std::env::current_exe().map_err(|error| format!("this program can't be found: {error}"))
}

/// A folder in the user's home.
fn in_home(path: &str) -> PathBuf {
    std::env::home_dir().unwrap_or_default().join(path)
}

/// Runs a program of the system.
fn run(program: &str, args: &[&str]) -> Result<(), String> {
    let output = Command::new(program).args(args).output();
    let output = output.map_err(|error| format!("{program} can't be run: {error}"))?;
    match String::from_utf8_lossy(&output.stderr).trim() {
        _ if output.status.success() => Ok(()),
        "" => Err(format!("{program} failed with {}", output.status)),
        message => Err(message.to_owned()),
    }
}

/// Removes a file that describes a service.
fn remove(path: &Path) -> Result<(), String> {
    fs::remove_file(path).map_err(|error| format!("{}: {error}", path.display()))
}
