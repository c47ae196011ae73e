//! A new cluster of released nodes, with the configuration that the released program wrote, and its upgrade node by node.

use std::path::{Path, PathBuf};
use std::time::Instant;

use anyhow::{Context, ensure};
use serde_json::Value;
use zyflow_client::dev::{DevCluster, DevConfig, free_ports};
use zyflow_tests::{WITHIN, binary, check, text, zyflow};

use super::release::Release;

/// Where the released cluster was made: its files name it.
const MADE_AT: &str = "/srv/zyflow";

/// Which program a node runs.
#[derive(Clone, Copy, Debug)]
pub enum Program {
    /// The one of the release.
    Released,
    /// The one that was built beside this test.
    Present,
}

/// A local cluster whose nodes run one program or the other.
pub struct Cluster {
    /// Its processes.
    pub dev: DevCluster,
    /// What a node is started from: a link to one of the programs, exchanged as an upgrade exchanges the file.
    installed: PathBuf,
    released: PathBuf,
}

impl Cluster {
    /// Starts three released nodes with empty data, and waits until they have a leader and the demo's checkouts.
    pub async fn start(release: &Release) -> anyhow::Result<Self> {
        let dir = release.cluster("cluster", &["zyflow/node-?"])?;
        let mut files = configurations(&dir)?;
        for (old, new) in new_ports(release)? {
            for (_, text) in &mut files {
                *text = text.replace(&old, &new);
            }
        }
        for (file, text) in files {
            std::fs::write(file, text)?;
        }
        let (installed, released) = (dir.join("zyflowd"), release.program("zyflowd")?);
        std::os::unix::fs::symlink(&released, &installed)?;
        let dev = DevCluster::start(DevConfig { dir, nodes: None, zyflowd: Some(installed.clone()) }).await?;
        Ok(Self { dev, installed, released })
    }

    /// Ends a node, and starts it with this program on the same data. Returns once it answers; the error of one that refuses to start has its
    /// last words.
    pub async fn run(&mut self, id: u64, program: Program) -> anyhow::Result<()> {
        let program = match program {
            Program::Released => self.released.clone(),
            Program::Present => binary("zyflowd")?.canonicalize()?,
        };
        self.dev.stop_node(id).await?;
        let new = self.installed.with_extension("new");
        std::os::unix::fs::symlink(&program, &new)?;
        std::fs::rename(&new, &self.installed)?;
        self.dev.restart(id).await?;
        let pid = self.dev.pid(id).with_context(|| format!("node {id} doesn't run"))?;
        let runs = std::fs::read_link(format!("/proc/{pid}/exe"))?;
        ensure!(runs == program, "node {id} runs {}, not {}", runs.display(), program.display());
        Ok(())
    }

    /// Makes a node the leader, unless it is.
    pub async fn lead(&mut self, id: u64) -> anyhow::Result<()> {
        let since = Instant::now();
        while self.dev.wait_for_leader().await? != id {
            // Elections of a busy machine may come between: who leads then counts, not what the command says.
            let said = zyflow(Some(&self.dev.layout().profile()), &["cluster", "transfer", &id.to_string()])?;
            ensure!(since.elapsed() < WITHIN, "node {id} doesn't lead within {WITHIN:?}: {said:?}");
        }
        Ok(())
    }

    /// That all nodes have one digest, also when it is computed anew from what each has stored.
    pub fn is_one(&self) -> anyhow::Result<()> {
        is_one(&self.dev)
    }

    /// Ends all nodes.
    pub async fn stop(self) -> anyhow::Result<()> {
        Ok(self.dev.stop().await?)
    }
}

/// See [`Cluster::is_one`].
pub fn is_one(cluster: &DevCluster) -> anyhow::Result<()> {
    let said = zyflow(Some(&cluster.layout().profile()), &["-o", "json", "verify", "--recompute"])?;
    check(&said, 0, &[]);
    let nodes: Vec<Value> = serde_json::from_str(&said.out)?;
    let is_same = |node: &Value| node["digest"] == nodes[0]["digest"] && node["stored_same"] == true;
    ensure!(nodes.len() == cluster.layout().node_ids().count() && nodes.iter().all(is_same), "{}", said.out);
    Ok(())
}

/// The configurations in the folder of an unpacked cluster, which name that folder now.
pub fn configurations(dir: &Path) -> anyhow::Result<Vec<(PathBuf, String)>> {
    let mut files = Vec::new();
    for entry in std::fs::read_dir(dir)? {
        let file = entry?.path();
        if file.extension().is_some_and(|extension| extension == "toml") {
            let text = moved(&file, dir);
            files.push((file, text));
        }
    }
    Ok(files)
}

/// The text of a file, with the folder that the cluster is in now.
pub fn moved(file: &Path, dir: &Path) -> String {
    text(file).replace(MADE_AT, &dir.display().to_string())
}

/// Free ports to replace those of the released cluster, as pairs of old and new.
pub fn new_ports(release: &Release) -> anyhow::Result<Vec<(String, String)>> {
    let old = &release.version.ports;
    // A new port that is also an old one would be replaced twice.
    let new = free_ports(2 * old.len())?.into_iter().filter(|port| !old.contains(port));
    Ok(old.clone().zip(new).map(|(old, new)| (old.to_string(), new.to_string())).collect())
}
