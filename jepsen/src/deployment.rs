//! A user's deployment: its addresses, and the commands that do and undo a fault.
//!
//! ```toml
//! profile = "client.toml"                     # an administrator's; its endpoints don't matter
//! project = "rehearsal"                       # what these checkouts belong to
//! checkouts = ["/srv/rehearsal/a", "/srv/rehearsal/b"]
//! people = ["ann.toml"]                       # profiles of people who may be given a right, and lose it
//!
//! [[node]]
//! id = 1
//! address = "10.0.0.1:7201"
//!
//! [fault.kill]                                # once for each node that is hit, by `sh -c`; see `commands`
//! begin = "ssh root@$HOST systemctl kill -s KILL zyflowd"
//! heal = "ssh root@$HOST systemctl start zyflowd"
//! ```
//! Nothing is done to it but what these commands do. What a run writes is in a project of its own, and in new files of the checkouts.

mod commands;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, ensure};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};
use zyflow_api::v1::NodeRole;
use zyflow_client::{Client, Profile};

use crate::history::Recorder;
use crate::schedule::Step;
use crate::workloads::{Folder, NodeClients, Person};
pub use commands::FaultCommands;

/// How long all nodes may take until they answer and one leads, once the last fault is healed.
const HEALTHY_WITHIN: Duration = Duration::from_mins(2);

/// How long one node may take to say how it is.
const STATUS_WITHIN: Duration = Duration::from_secs(5);

/// Between two looks whether all nodes are well.
const LOOK_INTERVAL: Duration = Duration::from_millis(250);

/// The file that describes a deployment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Description {
    profile: PathBuf,
    project: Option<String>,
    #[serde(default)]
    checkouts: Vec<PathBuf>,
    #[serde(default)]
    people: Vec<PathBuf>,
    node: Vec<Node>,
    #[serde(default)]
    fault: BTreeMap<String, FaultCommands>,
}

/// One node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Node {
    /// Its id in the cluster.
    pub id: u64,
    /// `HOST:PORT` of its API.
    pub address: String,
    /// What the commands know it by; without it, the host of its address.
    pub host: Option<String>,
}

impl Node {
    fn host(&self) -> &str {
        let of_address = || self.address.rsplit_once(':').map_or(self.address.as_str(), |(host, _)| host);
        self.host.as_deref().unwrap_or_else(of_address)
    }
}

/// See the module.
#[derive(Debug)]
pub struct Deployment {
    description: Description,
    folder: PathBuf,
    profile: Profile,
    begun: commands::Begun,
}

impl Deployment {
    /// Reads and checks the file. Reaches no network.
    ///
    /// # Errors
    /// Where it, or a profile that it names, can't be read or is wrong.
    pub fn load(path: &Path) -> anyhow::Result<Self> {
        let shown = path.display();
        let text = std::fs::read_to_string(path).with_context(|| format!("cannot read {shown}"))?;
        let description: Description = toml::from_str(&text).with_context(|| format!("{shown} is malformed"))?;
        let ids: BTreeSet<u64> = description.node.iter().map(|node| node.id).collect();
        ensure!(!ids.is_empty(), "{shown} names no node: write [[node]] with id and address for each");
        ensure!(ids.len() == description.node.len(), "{shown} gives two nodes the same id");
        ensure!(
            description.checkouts.is_empty() || description.project.is_some(),
            "{shown} names checkouts, and not the `project` that they belong to"
        );
        let known = commands::names();
        if let Some(unknown) = description.fault.keys().find(|name| !known.contains(&name.as_str())) {
            anyhow::bail!("{shown} has commands for the unknown fault `{unknown}`: write one of {}", known.join(", "));
        }
        let folder = path.parent().unwrap_or(Path::new("")).to_owned();
        let profile = Profile::load(&folder.join(&description.profile))?;
        Ok(Self { description, folder, profile, begun: commands::Begun::default() })
    }

    /// The nodes, as the file has them.
    #[must_use]
    pub fn nodes(&self) -> &[Node] {
        &self.description.node
    }

    /// What a run leaves out, and why, one sentence each.
    #[must_use]
    pub fn missing(&self, faults: &[Step]) -> Vec<String> {
        let mut missing = Vec::new();
        if self.description.checkouts.is_empty() {
            missing.push("`checkouts` is empty: files are left out".to_owned());
        }
        if !self.description.checkouts.is_empty() {
            missing.push("git isn't run in the checkouts of a deployment".to_owned());
        }
        if self.description.people.is_empty() {
            missing.push("`people` is empty: rights are left out".to_owned());
        }
        let mut without: Vec<&str> = faults.iter().map(|step| step.fault.name()).collect();
        without.retain(|name| !self.description.fault.contains_key(*name));
        without.sort_unstable();
        without.dedup();
        if !without.is_empty() {
            missing.push(format!("there are no commands for these faults: {}", without.join(", ")));
        }
        missing
    }

    /// Clients for a node.
    pub(crate) fn clients(&self, node: &Node) -> anyhow::Result<NodeClients> {
        let others = self.nodes().iter().filter(|other| other.id != node.id).map(|other| other.address.clone());
        let all = std::iter::once(node.address.clone()).chain(others).collect();
        let client = |endpoints| Client::new(&Profile { endpoints, ..self.profile.clone() });
        Ok(NodeClients { id: node.id, all: client(all)?, only: client(vec![node.address.clone()])? })
    }

    /// The name of the project that the checkouts belong to.
    pub(crate) fn project(&self) -> Option<&str> {
        self.description.project.as_deref().filter(|_| !self.description.checkouts.is_empty())
    }

    pub(crate) fn checkouts(&self) -> Vec<Folder> {
        let folder = |(number, path): (usize, &PathBuf)| Folder {
            name: format!("checkout-{}", number + 1),
            path: self.folder.join(path),
        };
        self.description.checkouts.iter().enumerate().map(folder).collect()
    }

    pub(crate) fn people(&self) -> anyhow::Result<Vec<Person>> {
        let person = |path: &PathBuf| {
            let mut profile = Profile::load(&self.folder.join(path))?;
            let name = profile.cert.file_stem().and_then(|name| name.to_str()).unwrap_or_default().to_owned();
            let name = name.strip_prefix("client-").with_context(|| {
                format!(
                    "{} has the certificate {name}: rights are tried with one that `zyflow invite` made",
                    path.display()
                )
            })?;
            profile.endpoints = self.nodes().iter().map(|node| node.address.clone()).collect();
            Ok(Person { name: name.to_owned(), client: Client::new(&profile)? })
        };
        self.description.people.iter().map(person).collect()
    }

    /// The node that leads, as far as one says so.
    pub(crate) async fn leader(&self) -> Option<u64> {
        let client = self.clients(self.nodes().first()?).ok()?.all;
        let statuses = client.node_statuses(STATUS_WITHIN).await;
        statuses.into_iter().flatten().find(|status| status.role() == NodeRole::Leader).map(|status| status.node_id)
    }

    /// Does all steps, several at once where they overlap.
    pub(crate) async fn perform_all(&self, steps: &[Step], recorder: &Recorder) -> anyhow::Result<()> {
        commands::perform_all(self, steps, recorder).await
    }

    /// Heals what was begun and isn't healed.
    pub(crate) async fn undo(&self) -> anyhow::Result<()> {
        commands::heal_all(self).await
    }

    /// The same, and waits until all nodes are well.
    pub(crate) async fn heal(&self) -> anyhow::Result<()> {
        self.undo().await?;
        let client = self.clients(&self.nodes()[0])?.all;
        let end = Instant::now() + HEALTHY_WITHIN;
        loop {
            let statuses = client.node_statuses(STATUS_WITHIN).await;
            let leads = |status: &zyflow_api::v1::NodeStatusResponse| status.role() == NodeRole::Leader;
            if statuses.iter().all(Result::is_ok) && statuses.iter().flatten().any(leads) {
                return Ok(());
            }
            let silent = statuses.into_iter().find_map(Result::err);
            let reason = silent.map_or_else(|| "there is no leader".to_owned(), |error| error.to_string());
            ensure!(
                Instant::now() < end,
                "the cluster is still unhealthy {HEALTHY_WITHIN:?} after the last fault: {reason}"
            );
            sleep(LOOK_INTERVAL).await;
        }
    }
}

#[cfg(test)]
mod tests;
