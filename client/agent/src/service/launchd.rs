//! macOS: a launch agent of the user. Not shipped: nobody has run it yet.

use std::fs;
use std::path::{Path, PathBuf};

use zyflow_platform::user_number;

use super::super::Places;
use super::{in_home, log_file, remove, run};

/// The name of the service for a cluster.
fn label(cluster: &str) -> String {
    format!("zyflow.agent.{cluster}")
}

fn file(cluster: &str) -> PathBuf {
    in_home("Library/LaunchAgents").join(format!("{}.plist", label(cluster)))
}

/// What launchd is told. It is started again where it fails, and not where it was asked to end.
fn description(program: &Path, places: &Places, cluster: &str) -> String {
    let text = |text: &str| text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
    let path = |path: &Path| text(&path.display().to_string());
    let log = path(&log_file(places));
    format!(
        r#"<?xml version="1.0" encoding="UTF-8"?>
<!-- `zyflow agent start` writes this file. -->
<!DOCTYPE plist PUBLIC "-//Apple//DTD PLIST 1.0//EN" "http://www.apple.com/DTDs/PropertyList-1.0.dtd">
<plist version="1.0">
<dict>
  <key>Label</key><string>{}</string>
  <key>ProgramArguments</key>
  <array>
    <string>{}</string><string>--profile</string><string>{}</string><string>agent</string><string>run</string>
  </array>
  <key>RunAtLoad</key><true/>
  <key>KeepAlive</key><dict><key>SuccessfulExit</key><false/></dict>
  <key>ProcessType</key><string>Background</string>
  <key>StandardOutPath</key><string>{log}</string>
  <key>StandardErrorPath</key><string>{log}</string>
</dict>
</plist>
"#,
        text(&label(cluster)),
        path(program),
        path(&places.profile),
    )
}

/// The services of whoever is logged in.
fn domain() -> String {
    format!("gui/{}", user_number())
}

pub(super) fn start(program: &Path, places: &Places, cluster: &str) -> Result<(), String> {
    let path = file(cluster);
    let failed = |error: std::io::Error| format!("{}: {error}", path.display());
    fs::create_dir_all(in_home("Library/LaunchAgents")).map_err(failed)?;
    fs::write(&path, description(program, places, cluster)).map_err(failed)?;
    let started = run("launchctl", &["bootstrap", &domain(), &path.display().to_string()]);
    if started.is_err() {
        // Nothing of a service that can't be.
        let _ = fs::remove_file(&path);
    }
    started
}

/// It begins at the next login only if its file is still there.
pub(super) fn stop(cluster: &str) -> Result<(), String> {
    uninstall(cluster)
}

pub(super) fn uninstall(cluster: &str) -> Result<(), String> {
    let path = file(cluster);
    if !path.exists() {
        return Ok(());
    }
    remove(&path)?;
    run("launchctl", &["bootout", &format!("{}/{}", domain(), label(cluster))])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_is_text_in_the_description() {
        let places = Places { profile: "/Users/a&b/<x>.toml".into(), ..Places::of(Path::new(""), "team") };
        let told = description(Path::new("/opt/zyflow"), &places, "team");
        assert!(told.contains(
            "<string>/opt/zyflow</string><string>--profile</string><string>/Users/a&amp;b/&lt;x&gt;.toml</string>"
        ));
        assert!(told.contains("<string>zyflow.agent.team</string>"));
    }
}
