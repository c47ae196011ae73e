//! Windows: a program that runs when its user logs on. Not shipped: nobody has run it yet.

use std::path::Path;

use super::super::Places;
use super::run;

/// What a user's session begins with. A scheduled task would need an administrator.
const KEY: &str = r"HKCU\Software\Microsoft\Windows\CurrentVersion\Run";

fn name(cluster: &str) -> String {
    format!("ZyFlow agent {cluster}")
}

pub(super) fn start(program: &Path, places: &Places, cluster: &str) -> Result<(), String> {
    // No path has a quotation mark there.
    let command = format!("\"{}\" --profile \"{}\" agent run", program.display(), places.profile.display());
    run("reg", &["add", KEY, "/v", &name(cluster), "/t", "REG_SZ", "/d", &command, "/f"])
}

pub(super) fn stop(cluster: &str) -> Result<(), String> {
    let is_there = run("reg", &["query", KEY, "/v", &name(cluster)]).is_ok();
    if is_there { run("reg", &["delete", KEY, "/v", &name(cluster), "/f"]) } else { Ok(()) }
}
