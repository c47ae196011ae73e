//! A machine with a node on it: its addresses, its disk, its process, and the faults that it has inside.
//!
//! Several faults may keep the process of a machine down at once; it runs again when the last of them has healed.

use std::fs::OpenOptions;
use std::net::SocketAddr;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, ensure};
use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rustix::process::Pid;
use tokio::sync::Mutex;

use super::controls::Controls;
use super::process::{Process, Start};
use crate::disk::{Cut, LoopDisk, cut_power};

/// So few entries between two snapshots that every run has some, and that a node which was away for a few seconds needs one.
const LIMITS: &str = "[limits]\nsnapshot_entries = 500\n[digest]\ncompare = \"5s\"\n";

/// Bytes that are looked at to find some that were written: enough where one in a thousand is.
const FLIP_TRIES_MAX: usize = 50_000;

/// Where a node listens.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Addresses {
    /// For other nodes.
    pub(crate) peer: SocketAddr,
    /// For clients.
    pub(crate) api: SocketAddr,
    /// For metrics and health.
    pub(crate) http: SocketAddr,
}

/// What all nodes of a cluster have in common.
#[derive(Clone, Debug)]
pub(crate) struct Common {
    pub(crate) cluster: String,
    pub(crate) lineage: String,
    pub(crate) certificates: PathBuf,
    pub(crate) data_key: PathBuf,
    /// The nodes begin with the released program, which knows fewer settings.
    pub(crate) is_released: bool,
}

/// One machine.
#[derive(Debug)]
pub(crate) struct Machine {
    /// Its number, from 1: the id of the first node on it.
    pub(crate) number: u64,
    pub(crate) addresses: Addresses,
    /// `None` = its data lies in a plain folder.
    pub(crate) disk: Option<LoopDisk>,
    pub(crate) controls: Controls,
    folder: PathBuf,
    data: PathBuf,
    namespace: Option<PathBuf>,
    node: Mutex<Node>,
    /// It has met a fault at which a node is right to stop.
    may_stop: AtomicBool,
}

#[derive(Debug)]
struct Node {
    /// The id of the node that is on the machine now.
    id: u64,
    program: PathBuf,
    process: Process,
    /// So many faults keep it down.
    down: u32,
}

impl Machine {
    /// A machine whose node has never run. Its folder is made.
    pub(crate) fn new(
        number: u64,
        folder: PathBuf,
        addresses: Addresses,
        disk: Option<LoopDisk>,
        namespace: Option<PathBuf>,
        program: PathBuf,
    ) -> anyhow::Result<Self> {
        std::fs::create_dir_all(&folder)?;
        let controls = Controls::create(&folder)?;
        let data = disk.as_ref().map_or(folder.as_path(), LoopDisk::mount_point).join("data");
        let node = Mutex::new(Node { id: number, program, process: Process::default(), down: 0 });
        Ok(Self { number, addresses, disk, controls, folder, data, namespace, node, may_stop: AtomicBool::new(false) })
    }

    /// The node's data folder.
    pub(crate) fn data(&self) -> &Path {
        &self.data
    }

    /// A checkout on the same disk.
    pub(crate) fn checkout(&self) -> PathBuf {
        self.data.with_file_name("checkout")
    }

    /// What its processes say.
    pub(crate) fn log(&self) -> PathBuf {
        self.folder.join("log")
    }

    /// The disk again, once the machine isn't needed any more.
    pub(crate) fn into_disk(self) -> Option<LoopDisk> {
        self.disk
    }

    /// The id of the node that is on it now.
    pub(crate) async fn node_id(&self) -> u64 {
        self.node.lock().await.id
    }

    /// Makes the data of a node that has never run, and writes its configuration. What was there before is deleted. The process isn't started.
    pub(crate) async fn install(&self, id: u64, common: &Common) -> anyhow::Result<()> {
        let mut node = self.node.lock().await;
        ensure!(node.process.pid().is_none(), "machine {} has a node that runs", self.number);
        if self.data.exists() {
            std::fs::remove_dir_all(&self.data).with_context(|| format!("wipe machine {}", self.number))?;
        }
        let Addresses { peer, api, http } = self.addresses;
        let Common { cluster, lineage, certificates, data_key, is_released } = common;
        let limits = if *is_released { "" } else { LIMITS };
        // A text in TOML has the escapes of a text in Rust.
        let quoted = |path: PathBuf| format!("{:?}", path.display().to_string());
        let certificate = |ending: &str| quoted(certificates.join(format!("node-{id}.{ending}")));
        let configuration = format!(
            "[node]\nid = {id}\ncluster = {cluster:?}\nlineage = {lineage:?}\ndata = {}\nkey_file = {}\n\
             [tls]\nca = {}\ncert = {}\nkey = {}\n\
             [peer]\nlisten = \"{peer}\"\nadvertise = \"{peer}\"\n[api]\nlisten = \"{api}\"\nadvertise = \"{api}\"\n\
             [http]\nlisten = \"{http}\"\n{limits}",
            quoted(self.data.clone()),
            quoted(data_key.clone()),
            quoted(certificates.join("ca.pem")),
            certificate("pem"),
            certificate("key"),
        );
        std::fs::write(self.configuration(), configuration)?;
        let made = Command::new(&node.program).args(["new", "--config"]).arg(self.configuration()).output()?;
        ensure!(made.status.success(), "zyflowd new: {}", String::from_utf8_lossy(&made.stderr).trim());
        node.id = id;
        Ok(())
    }

    /// Starts the node, unless it runs or a fault keeps it down. Whether it is to run now.
    pub(crate) async fn start(&self) -> anyhow::Result<bool> {
        let mut node = self.node.lock().await;
        self.start_locked(&mut node)
    }

    /// Another program runs from the next start on.
    pub(crate) async fn use_program(&self, program: &Path) {
        program.clone_into(&mut self.node.lock().await.program);
    }

    /// Kills the node and keeps it down until [`Machine::let_up`]. Which process it was; `None` = none ran.
    pub(crate) async fn kill(&self) -> anyhow::Result<Option<Pid>> {
        let mut node = self.node.lock().await;
        node.down += 1;
        node.process.kill().await
    }

    /// As [`Machine::kill`], but the node is asked to end. An error says how else it ended; it is down all the same.
    pub(crate) async fn stop(&self) -> anyhow::Result<()> {
        let mut node = self.node.lock().await;
        node.down += 1;
        node.process.stop().await.with_context(|| format!("stop node {}", node.id))
    }

    /// One fault less keeps the node down. Whether it is to run now.
    pub(crate) async fn let_up(&self) -> anyhow::Result<bool> {
        let mut node = self.node.lock().await;
        node.down = node.down.saturating_sub(1);
        self.start_locked(&mut node)
    }

    /// Nothing keeps the node down any more.
    pub(crate) async fn let_up_all(&self) -> anyhow::Result<()> {
        let mut node = self.node.lock().await;
        node.down = 0;
        if let Some(pid) = node.process.pid() {
            node.process.resume(pid).await?;
        }
        self.start_locked(&mut node)?;
        Ok(())
    }

    /// Makes the process stand still; `None` = it doesn't run.
    pub(crate) async fn pause(&self) -> anyhow::Result<Option<Pid>> {
        self.node.lock().await.process.pause().await
    }

    /// Lets it go on. False where it is another one now.
    pub(crate) async fn resume(&self, paused: Pid) -> anyhow::Result<bool> {
        self.node.lock().await.process.resume(paused).await
    }

    /// How the process ended by itself, if it did.
    pub(crate) async fn ended(&self) -> Option<ExitStatus> {
        self.node.lock().await.process.ended()
    }

    /// From now on its node may stop and say why: its disk fails, or it is no member any more.
    pub(crate) fn allow_to_stop(&self) {
        self.may_stop.store(true, Ordering::Relaxed);
    }

    /// How its process ended by itself, where no fault explains that. None explains a signal.
    pub(crate) async fn crashes(&self) -> Vec<ExitStatus> {
        let mut ends = self.node.lock().await.process.ends();
        ends.retain(|status| !(self.may_stop.load(Ordering::Relaxed) && matches!(status.code(), Some(0 | 1))));
        ends
    }

    /// Cuts the power: what was not synced is gone, and the node is down until [`Machine::let_up`]. `None` = it has no disk of its own.
    pub(crate) async fn cut_power(&self, seed: u64, is_torn: bool) -> anyhow::Result<Option<Cut>> {
        let Some(disk) = &self.disk else { return Ok(None) };
        let mut node = self.node.lock().await;
        node.down += 1;
        // Standing still, the process can't notice what happens to its disk, and say so.
        node.process.pause().await?;
        let files = if is_torn { self.unsynced_files()? } else { Vec::new() };
        let cut = cut_power(disk.mount_point(), seed, &files)?;
        node.process.kill().await?;
        disk.remount()?;
        Ok(Some(cut))
    }

    /// Fills the disk to the last byte. False = it has none of its own.
    pub(crate) fn fill_disk(&self) -> anyhow::Result<bool> {
        let Some(disk) = &self.disk else { return Ok(false) };
        self.allow_to_stop();
        disk.fill(0)?;
        Ok(true)
    }

    /// There is room again.
    pub(crate) fn make_room(&self) -> anyhow::Result<()> {
        let Some(disk) = &self.disk else { return Ok(()) };
        match std::fs::remove_file(disk.ballast()) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
                Err(error).with_context(|| format!("make room on machine {}", self.number))
            }
            _ => Ok(()),
        }
    }

    /// Ends what was done to its disk, its clock and its syncs.
    pub(crate) fn without_faults(&self) -> anyhow::Result<()> {
        self.controls.shift_clock(0)?;
        self.controls.delay_syncs(Duration::ZERO)?;
        self.controls.fail_syncs(0)?;
        self.make_room()
    }

    /// Flips so many bits in what was written below a folder of its data. How many could be flipped. The node must be down.
    pub(crate) fn flip_bits(&self, folder: &str, flips: u16, random: &mut StdRng) -> anyhow::Result<u16> {
        self.allow_to_stop();
        let mut files = Vec::new();
        files_below(&self.data.join(folder), &mut files)?;
        let mut flipped = 0;
        for _ in 0..FLIP_TRIES_MAX {
            let Ok((bytes, path)) = files.choose_weighted(random, |(bytes, _)| *bytes) else { break };
            let (file, at) = (OpenOptions::new().read(true).write(true).open(path)?, random.random_range(0..*bytes));
            let mut byte = [0];
            file.read_exact_at(&mut byte, at)?;
            // Most of a log is room that was set aside, all zeros.
            if byte != [0] {
                file.write_all_at(&[byte[0] ^ (1 << random.random_range(0..8))], at)?;
                flipped += 1;
            }
            if flipped >= flips {
                break;
            }
        }
        Ok(flipped)
    }

    /// The files that a node writes to all the time.
    fn unsynced_files(&self) -> anyhow::Result<Vec<PathBuf>> {
        let mut files = Vec::new();
        for folder in ["log", "log/rocks", "tables", "snapshots"].map(|name| self.data.join(name)) {
            for entry in std::fs::read_dir(&folder).into_iter().flatten() {
                let path = entry?.path();
                if path.is_file() {
                    files.push(path);
                }
            }
        }
        files.sort();
        Ok(files)
    }

    fn start_locked(&self, node: &mut Node) -> anyhow::Result<bool> {
        if node.down > 0 {
            return Ok(false);
        }
        let environment = self.controls.environment();
        node.process.start(&Start {
            program: node.program.clone(),
            arguments: vec!["run".to_owned(), "--config".to_owned(), self.configuration().display().to_string()],
            environment: environment.iter().map(|(name, path)| ((*name).to_owned(), path.to_path_buf())).collect(),
            namespace: self.namespace.clone(),
            log: self.log(),
        })?;
        Ok(true)
    }

    fn configuration(&self) -> PathBuf {
        self.folder.join("zyflowd.toml")
    }
}

/// All files below a folder, with their sizes.
pub(super) fn files_below(folder: &Path, files: &mut Vec<(u64, PathBuf)>) -> anyhow::Result<()> {
    let mut entries = std::fs::read_dir(folder)?.collect::<Result<Vec<_>, _>>()?;
    entries.sort_by_key(std::fs::DirEntry::file_name);
    for entry in entries {
        let kind = entry.file_type()?;
        if kind.is_dir() {
            files_below(&entry.path(), files)?;
        } else if kind.is_file() {
            files.push((entry.metadata()?.len(), entry.path()));
        }
    }
    Ok(())
}
