//! A machine that isn't a node: a home on a disk of its own, a profile, an agent, and a checkout that it keeps.
//!
//! Several faults may keep it down, or off the network, at once; it is back when the last of them has healed.

use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::time::Duration;

use anyhow::ensure;
use tokio::process::Command;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep};
use zyflow_client::Profile;

use super::machine::files_below;
use super::process::{Process, Start};
use super::{PROJECT, network, run};
use crate::disk::{LoopDisk, cut_power};

/// How long an agent may take until it answers.
const ANSWERS_WITHIN: Duration = Duration::from_secs(30);

/// Between two looks whether it does.
const LOOK_INTERVAL: Duration = Duration::from_millis(100);

/// Where it keeps things, in its home.
const STATE: &str = "state";

/// See the module.
#[derive(Debug)]
pub(crate) struct Agent {
    /// From 1.
    pub(crate) number: usize,
    files: PathBuf,
    start: Start,
    running: Mutex<Running>,
    /// `None` = its home is a plain folder.
    disk: Option<LoopDisk>,
}

#[derive(Debug, Default)]
struct Running {
    process: Process,
    /// So many faults keep it down.
    down: u32,
    /// So many keep it off the network.
    unplugged: u32,
}

impl Agent {
    /// Starts an agent in a new home, and binds a folder in it. Its profile and its log lie beside the home, where no power cut reaches them.
    pub(crate) async fn start(
        number: usize,
        home: PathBuf,
        disk: Option<LoopDisk>,
        profile: &Profile,
        program: &Path,
        namespace: Option<PathBuf>,
    ) -> anyhow::Result<Self> {
        let (files, file) = (home.join("files"), home.with_extension("toml"));
        std::fs::create_dir_all(&files)?;
        std::fs::write(&file, toml::to_string(profile)?)?;
        let start = Start {
            program: program.to_owned(),
            arguments: vec!["--profile".to_owned(), file.display().to_string(), "agent".to_owned(), "run".to_owned()],
            environment: environment(&home),
            namespace,
            log: home.with_extension("log"),
        };
        let mut running = Running::default();
        running.process.start(&start)?;
        let zyflow = |arguments: &[&str]| {
            let mut command = Command::new(program);
            command.arg("--profile").arg(&file).args(arguments).envs(environment(&home));
            command
        };
        let end = Instant::now() + ANSWERS_WITHIN;
        let folder = files.display().to_string();
        // It answers before it has reached a node.
        for command in [&["agent", "status"][..], &["checkout", "add", &folder, "--project", PROJECT]] {
            while let Err(error) = run(&mut zyflow(command)).await {
                ensure!(Instant::now() < end, "agent {number} isn't ready: {error}");
                sleep(LOOK_INTERVAL).await;
            }
        }
        Ok(Self { number, files, start, running: Mutex::new(running), disk })
    }

    /// Its checkout.
    pub(crate) fn files(&self) -> &Path {
        &self.files
    }

    /// What it keeps for itself.
    pub(crate) fn state(&self) -> PathBuf {
        self.files.with_file_name(STATE)
    }

    /// What its processes say.
    pub(crate) fn log(&self) -> &Path {
        &self.start.log
    }

    /// The disk again, once the machine isn't needed any more.
    pub(crate) fn into_disk(self) -> Option<LoopDisk> {
        self.disk
    }

    /// Asks it to end.
    pub(crate) async fn stop(&self) -> anyhow::Result<()> {
        self.running.lock().await.process.stop().await
    }

    /// How it ended by itself, each time that it did.
    pub(crate) async fn crashes(&self) -> Vec<ExitStatus> {
        self.running.lock().await.process.ends()
    }

    /// Nothing keeps it down, or off the network, any more.
    pub(crate) async fn let_up_all(&self) -> anyhow::Result<()> {
        let mut running = self.running.lock().await;
        running.down = 0;
        if std::mem::take(&mut running.unplugged) > 0 {
            network::connect_agent(self.number, true)?;
        }
        running.process.start(&self.start)
    }

    /// Kills it and keeps it down until [`Agent::let_up`]. Whether it ran.
    pub(crate) async fn kill(&self) -> anyhow::Result<bool> {
        let mut running = self.running.lock().await;
        running.down += 1;
        Ok(running.process.kill().await?.is_some())
    }

    /// Cuts the power: what was not synced is gone, but for some pages of what the agent remembers. It is down until [`Agent::let_up`].
    /// False = it has no disk of its own, and nothing was done.
    pub(crate) async fn cut_power(&self, seed: u64) -> anyhow::Result<bool> {
        let Some(disk) = &self.disk else { return Ok(false) };
        let mut running = self.running.lock().await;
        running.down += 1;
        // Standing still, the process can't notice what happens to its disk.
        running.process.pause().await?;
        let mut files = Vec::new();
        files_below(&self.state(), &mut files)?;
        let files: Vec<PathBuf> = files.into_iter().map(|(_, path)| path).collect();
        cut_power(disk.mount_point(), seed, &files)?;
        running.process.kill().await?;
        disk.remount()?;
        Ok(true)
    }

    /// One fault less keeps it down.
    pub(crate) async fn let_up(&self) -> anyhow::Result<()> {
        let mut running = self.running.lock().await;
        running.down = running.down.saturating_sub(1);
        if running.down == 0 { running.process.start(&self.start) } else { Ok(()) }
    }

    /// Its packets get lost until [`Agent::plug_in`], in both directions, and nobody is told. How many it has sent so far.
    pub(crate) async fn unplug(&self) -> anyhow::Result<u64> {
        let mut running = self.running.lock().await;
        running.unplugged += 1;
        network::connect_agent(self.number, false)?;
        network::packets_of_agent(self.number)
    }

    /// One fault less keeps it off the network. How many packets it has sent so far.
    pub(crate) async fn plug_in(&self) -> anyhow::Result<u64> {
        let mut running = self.running.lock().await;
        running.unplugged = running.unplugged.saturating_sub(1);
        let sent = network::packets_of_agent(self.number)?;
        network::connect_agent(self.number, running.unplugged == 0)?;
        Ok(sent)
    }
}

/// Where programs keep things for this person alone.
fn environment(home: &Path) -> Vec<(String, PathBuf)> {
    let places = [("HOME", ""), ("XDG_STATE_HOME", STATE), ("XDG_CONFIG_HOME", ".config")];
    places.iter().map(|(name, place)| ((*name).to_owned(), home.join(place))).collect()
}
