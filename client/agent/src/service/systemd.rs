//! Linux: a service of the user's systemd, which runs from login on; with lingering also without one.

use std::fs;
use std::path::{Path, PathBuf};

use super::super::Places;
use super::{in_home, remove, run};

/// The name of the service for a cluster.
fn unit(cluster: &str) -> String {
    format!("zyflow-agent-{cluster}.service")
}

pub(super) fn log_of(cluster: &str) -> String {
    format!("`journalctl --user -u {}`", unit(cluster))
}

/// Where the user's services are described.
fn folder() -> PathBuf {
    let set = std::env::var_os("XDG_CONFIG_HOME").filter(|value| !value.is_empty()).map(PathBuf::from);
    set.unwrap_or_else(|| in_home(".config")).join("systemd/user")
}

fn systemctl(args: &[&str]) -> Result<(), String> {
    run("systemctl", &[&["--user"], args].concat())
}

/// What systemd is told. It may read and write what its user may: checkouts lie anywhere.
fn description(program: &Path, places: &Places, cluster: &str) -> String {
    // systemd takes `%` and `$` for its own, and spaces for the end of a word.
    let word = |path: &Path| {
        let text = path.display().to_string().replace('\\', "\\\\").replace('"', "\\\"");
        format!("\"{}\"", text.replace('%', "%%").replace('$', "$$"))
    };
    // In `Environment=`, `$` has no meaning.
    let setting = |(name, value)| {
        ["Environment=", &word(Path::new(&format!("{name}={value}"))).replace("$$", "$"), "\n"].concat()
    };
    let environment: String = proxy_variables().map(setting).collect();
    format!(
        "# `zyflow agent start` writes this file.\n\
         [Unit]\n\
         Description=ZyFlow agent for {cluster}\n\
         \n\
         [Service]\n\
         ExecStart={} --profile {} agent run\n\
         {environment}Restart=on-failure\n\
         RestartSec=5s\n\
         TimeoutStopSec=30\n\
         Nice=5\n\
         \n\
         [Install]\n\
         WantedBy=default.target\n",
        word(program),
        word(&places.profile)
    )
}

/// A service doesn't inherit the shell's environment.
fn proxy_variables() -> impl Iterator<Item = (&'static str, String)> {
    let names = ["HTTPS_PROXY", "https_proxy", "NO_PROXY", "no_proxy"].into_iter();
    names.filter_map(|name| Some((name, std::env::var(name).ok().filter(|value| !value.contains('\n'))?)))
}

pub(super) fn start(program: &Path, places: &Places, cluster: &str) -> Result<(), String> {
    let (folder, name) = (folder(), unit(cluster));
    let path = folder.join(&name);
    let failed = |error: std::io::Error| format!("{}: {error}", path.display());
    fs::create_dir_all(&folder).map_err(failed)?;
    // A proxy's address can contain a password.
    if path.exists() {
        remove(&path)?;
    }
    zyflow_crypto::create_private_file(&path, description(program, places, cluster).as_bytes())
        .map_err(|error| error.to_string())?;
    let started = systemctl(&["daemon-reload"]).and_then(|()| systemctl(&["enable", "--now", &name]));
    if started.is_err() {
        // Nothing of a service that can't be.
        let _ = fs::remove_file(&path);
    }
    started
}

pub(super) fn stop(cluster: &str) -> Result<(), String> {
    if folder().join(unit(cluster)).exists() { systemctl(&["disable", "--now", &unit(cluster)]) } else { Ok(()) }
}

pub(super) fn uninstall(cluster: &str) -> Result<(), String> {
    let path = folder().join(unit(cluster));
    if !path.exists() {
        return Ok(());
    }
    stop(cluster)?;
    remove(&path)?;
    systemctl(&["daemon-reload"])
}
