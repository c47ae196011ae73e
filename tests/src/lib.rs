//! The harness of the end-to-end tests: a cluster of real `zyflowd` processes, and the real `zyflow` command to talk to it.
//!
//! Cargo builds the binaries of other packages only where it is told to, so `./x test` builds them first; a test that doesn't find them
//! says so.

pub mod authority;
pub mod delays;
pub mod flood;
pub mod load;
pub mod pages;
pub mod people;
pub mod plans;
pub mod plenty;
pub mod spare;
pub mod team;
pub mod twins;
pub mod usage;

use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use tempfile::TempDir;
use zyflow_client::dev::{DevCluster, DevConfig};

/// Longest wait for anything that a test awaits.
pub const WITHIN: Duration = Duration::from_secs(30);

/// What the first checkout begins with.
const DEMO_FILES: [&str; 2] = ["tasks.md", "openspec/changes/add-login/tasks.md"];

/// A binary of the workspace, built beside the test that runs.
///
/// # Errors
/// Where it isn't there.
pub fn binary(name: &str) -> anyhow::Result<PathBuf> {
    let own = std::env::current_exe()?;
    // A test is in TARGET/PROFILE/deps, the benchmark program in TARGET/PROFILE.
    let folder = own.ancestors().skip(1).find(|folder| !folder.ends_with("deps")).context("the program's folder")?;
    let binary = folder.join(name);
    ensure!(binary.is_file(), "{} isn't there: run ./x test, which builds it", binary.display());
    Ok(binary)
}

/// Three nodes in a temporary folder.
pub struct Harness {
    /// The nodes.
    pub cluster: DevCluster,
    folder: TempDir,
}

/// What a command said.
#[derive(Debug)]
pub struct Said {
    /// Its exit code.
    pub code: i32,
    /// Its standard output.
    pub out: String,
    /// Its standard error.
    pub err: String,
}

impl Harness {
    /// Starts a cluster of `nodes` and waits until it has a leader and each checkout has the files of the demo.
    ///
    /// # Errors
    /// Where it doesn't start.
    pub async fn start(nodes: u64) -> anyhow::Result<Self> {
        let folder = tempfile::Builder::new().prefix("zyflow-test-").tempdir()?;
        let config =
            DevConfig { dir: folder.path().join("dev"), nodes: Some(nodes), zyflowd: Some(binary("zyflowd")?) };
        let harness = Self { cluster: DevCluster::start(config).await?, folder };
        let (client, since) = (harness.cluster.client(), Instant::now());
        let demo = client.projects(plenty::NOW).await?.value.first().context("there is a project")?.id;
        while client.changes(plenty::NOW, demo).await?.value.len() < DEMO_FILES.len() {
            ensure!(since.elapsed() < WITHIN, "the files of the demo didn't reach the cluster");
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        let has_files = |node| DEMO_FILES.iter().all(|path| harness.file(node, path).exists());
        until("each checkout has the files of the demo", || (1..=nodes).all(has_files)).await?;
        Ok(harness)
    }

    /// The operations a second that `zyflow bench` measures with these arguments.
    ///
    /// # Errors
    /// Where it fails.
    pub fn rate(&self, args: &[&str]) -> anyhow::Result<f64> {
        self.json(&[&["bench"], args].concat())?["ops_per_second"].as_f64().context("a rate")
    }

    /// Changes the configuration of every node, and starts all again.
    ///
    /// # Errors
    /// Where one doesn't come back.
    pub async fn configure(&mut self, edit: impl Fn(String) -> String) -> anyhow::Result<()> {
        for node in self.cluster.layout().node_ids() {
            self.cluster.stop_node(node).await?;
            let path = self.cluster.layout().config(node);
            std::fs::write(&path, edit(text(&path)))?;
            self.cluster.restart(node).await?;
        }
        self.cluster.wait_for_leader().await?;
        Ok(())
    }

    /// Runs `zyflow` with the cluster's profile, and gives its JSON.
    ///
    /// # Errors
    /// Where it fails.
    pub fn json(&self, args: &[&str]) -> anyhow::Result<serde_json::Value> {
        let said = self.zyflow(&[&["-o", "json", "--yes"], args].concat())?;
        ensure!(said.code == 0, "{args:?}: {said:#?}");
        Ok(serde_json::from_str(&said.out)?)
    }

    /// The highest term of any node: each election raises it.
    ///
    /// # Errors
    /// Where a node doesn't answer.
    pub async fn term(&self) -> anyhow::Result<u64> {
        let statuses = self.cluster.client().node_statuses(WITHIN).await;
        statuses.into_iter().try_fold(0, |term, status| Ok(status?.term.max(term)))
    }

    /// A folder for whatever a test needs besides.
    #[must_use]
    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// A file in a node's checkout.
    #[must_use]
    pub fn file(&self, node: u64, path: &str) -> PathBuf {
        self.cluster.layout().checkout(node).join(path)
    }

    /// Runs `zyflow` with the cluster's profile.
    ///
    /// # Errors
    /// Where it can't be run.
    pub fn zyflow(&self, args: &[&str]) -> anyhow::Result<Said> {
        zyflow(Some(&self.cluster.layout().profile()), args)
    }
}

/// Runs `zyflow` with a profile.
///
/// # Errors
/// Where it can't be run.
pub fn zyflow(profile: Option<&Path>, args: &[&str]) -> anyhow::Result<Said> {
    let mut command = Command::new(binary("zyflow")?);
    if let Some(profile) = profile {
        command.arg("--profile").arg(profile);
    }
    said(&command.args(args).output()?)
}

/// What a finished process said.
///
/// # Errors
/// Where it was ended by a signal.
pub fn said(output: &Output) -> anyhow::Result<Said> {
    Ok(Said {
        code: output.status.code().context("the process was ended by a signal")?,
        out: String::from_utf8_lossy(&output.stdout).into_owned(),
        err: String::from_utf8_lossy(&output.stderr).into_owned(),
    })
}

/// Runs git in a folder, without the settings of whoever runs the tests.
///
/// # Errors
/// Where it fails.
pub fn git(folder: &Path, args: &[&str]) -> anyhow::Result<()> {
    let mut git = Command::new("git");
    git.current_dir(folder).args(["-c", "user.name=Ann", "-c", "user.email=ann@example.org"]).args(args);
    let said = said(&git.env("GIT_CONFIG_GLOBAL", "/dev/null").output()?)?;
    ensure!(said.code == 0, "git {args:?}: {}", said.err);
    Ok(())
}

/// That it ended with this code and said these words.
///
/// # Panics
/// Where it didn't.
#[track_caller]
pub fn check(said: &Said, code: i32, words: &[&str]) {
    let all = format!("{}{}", said.out, said.err);
    assert_eq!(said.code, code, "{said:#?}");
    for word in words {
        assert!(all.contains(word), "`{word}` isn't said: {said:#?}");
    }
}

/// Waits until `is_so`.
///
/// # Errors
/// Where it isn't within [`WITHIN`].
pub async fn until(what: &str, mut is_so: impl FnMut() -> bool) -> anyhow::Result<()> {
    let since = Instant::now();
    while !is_so() {
        ensure!(since.elapsed() < WITHIN, "{what} didn't happen within {} s", WITHIN.as_secs());
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
    Ok(())
}

/// The middle one of some measurements.
///
/// # Panics
/// Where there are none.
#[must_use]
pub fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}

/// The text of a file; empty where it isn't there.
#[must_use]
pub fn text(path: &Path) -> String {
    std::fs::read_to_string(path).unwrap_or_default()
}
