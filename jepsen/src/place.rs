//! What a run tests: a cluster of its own, or a deployment of somebody's.

use std::path::Path;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use anyhow::{Context, bail};
use tokio_util::sync::CancellationToken;
use zyflow_client::read::{Consistency, Read};
use zyflow_client::{Client, Session};
use zyflow_machine::command::Body;
use zyflow_machine::id::RecordId;
use zyflow_machine::outcome::Outcome;

use crate::deployment::Deployment;
use crate::faults;
use crate::history::Recorder;
use crate::schedule::Step;
use crate::workloads::{Folder, NodeClients, Person, Scene, Workload, has_git};
use crate::world::{Keeper, PROJECT, Remains, World};

/// How long one call may take before the first fault.
const WITHIN: Duration = Duration::from_secs(30);

/// What a run tests.
pub enum Place {
    /// A cluster that exists for this run alone.
    World(Box<World>),
    /// One that runs anyway.
    Deployment(Box<Deployment>),
}

/// What the workloads of a run are to do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Load {
    /// The run's name, which no other run on this cluster has.
    pub name: String,
    /// Which.
    pub workloads: Vec<Workload>,
    /// Operations per second, of all workloads together.
    pub rate: u32,
    /// Whether every client knows all nodes and stays with the one that answers.
    pub failover: bool,
    /// For how long.
    pub span: Duration,
    /// Decides what they choose.
    pub seed: u64,
}

impl Place {
    /// What is left out here of a run with these faults, and why, one sentence each.
    #[must_use]
    pub fn missing(&self, faults: &[Step]) -> Vec<String> {
        match self {
            Self::World(world) => world.missing(),
            Self::Deployment(deployment) => deployment.missing(faults),
        }
    }

    /// The ids of the nodes.
    #[must_use]
    pub fn node_ids(&self) -> Vec<u64> {
        match self {
            Self::World(world) => world.node_ids(),
            Self::Deployment(deployment) => deployment.nodes().iter().map(|node| node.id).collect(),
        }
    }

    /// All that the workloads need.
    ///
    /// # Errors
    /// Where the cluster doesn't answer, or doesn't take a new project.
    pub async fn scene(&self, load: Load, recorder: Recorder) -> anyhow::Result<Scene> {
        let nodes = self.nodes().await?;
        let client = &nodes.first().context("a cluster has nodes")?.all;
        let project = make_project(client, &load.name).await?;
        let (checkouts, files_project) = match self {
            Self::World(world) => (checkouts(world), the_other_project(client, project).await?),
            Self::Deployment(deployment) => {
                let named = match deployment.project() {
                    Some(name) => Some(find_project(client, name).await?),
                    None => None,
                };
                (deployment.checkouts(), named)
            }
        };
        Ok(Scene {
            name: load.name,
            recorder,
            nodes,
            project,
            files_project,
            checkouts,
            // What a stash, a switch or a lock that is cleared away would do to somebody's own repository can't be undone.
            has_git: matches!(self, Self::World(_)) && has_git(),
            people: self.people()?,
            workloads: load.workloads,
            rate: load.rate,
            failover: load.failover,
            span: load.span,
            seed: load.seed,
            processes: AtomicU64::new(0),
            stopped: CancellationToken::new(),
        })
    }

    /// Does all steps, several at once where they overlap.
    ///
    /// # Errors
    /// Where the place itself fails. A fault that can't be had here is skipped.
    pub async fn perform_all(&mut self, steps: &[Step], recorder: &Recorder) -> anyhow::Result<()> {
        match self {
            Self::World(world) => faults::perform_all(world, steps, recorder).await,
            Self::Deployment(deployment) => deployment.perform_all(steps, recorder).await,
        }
    }

    /// Ends all faults, and returns once all nodes answer and one leads.
    ///
    /// # Errors
    /// Where a node doesn't come back.
    pub async fn heal(&mut self) -> anyhow::Result<()> {
        match self {
            Self::World(world) => world.heal().await,
            Self::Deployment(deployment) => deployment.heal().await,
        }
    }

    /// Ends what was done to a deployment, without waiting for it to be well. A cluster of the run's own ends with the run.
    ///
    /// # Errors
    /// Where a command fails: it names what is left to do by hand.
    pub async fn undo(&self) -> anyhow::Result<()> {
        match self {
            Self::World(_) => Ok(()),
            Self::Deployment(deployment) => deployment.undo().await,
        }
    }

    /// All events of the project that the checkouts belong to, as lines of JSON; `None` = they stay in the deployment.
    ///
    /// # Errors
    /// What the cluster says where it doesn't tell them.
    pub async fn events_of_files(&self) -> anyhow::Result<Option<String>> {
        match self {
            Self::World(world) => {
                let ask = ["--output", "jsonl", "log", "--project", PROJECT, "--from", "1", "--limit", "1000000000"];
                world.command(&ask).await.map(Some)
            }
            Self::Deployment(_) => Ok(None),
        }
    }

    /// Copies what each node of the run's own cluster has logged so far into a folder.
    ///
    /// # Errors
    /// Where a log can't be copied.
    pub fn copy_logs(&self, folder: &Path) -> anyhow::Result<()> {
        let Self::World(world) = self else { return Ok(()) };
        for machine in world.machines() {
            let to = folder.join(format!("{}.log", machine.number));
            std::fs::copy(machine.log(), &to).with_context(|| format!("write {}", to.display()))?;
        }
        Ok(())
    }

    /// Stops a cluster that exists for this run alone; what it leaves behind. `None` = it runs on.
    pub async fn stop(self) -> Option<Remains> {
        match self {
            Self::World(world) => Some(world.stop().await),
            Self::Deployment(_) => None,
        }
    }

    /// Compares the states of all nodes, also computed again from their databases. False = that is somebody else's to do.
    ///
    /// # Errors
    /// Where they differ.
    pub async fn verify(&self) -> anyhow::Result<bool> {
        match self {
            Self::World(world) => world.command(&["verify", "--recompute"]).await.map(|_| true),
            Self::Deployment(_) => Ok(false),
        }
    }

    /// Reads the backup that faults have made, and replays it. False = there is none.
    ///
    /// # Errors
    /// Where it isn't whole.
    pub async fn verify_backup(&self) -> anyhow::Result<bool> {
        match self {
            Self::World(world) => world.verify_backup().await,
            Self::Deployment(_) => Ok(false),
        }
    }

    async fn nodes(&self) -> anyhow::Result<Vec<NodeClients>> {
        let mut nodes = Vec::new();
        for id in self.node_ids() {
            let clients = match self {
                Self::World(world) => NodeClients { id, all: world.client_of(id)?, only: world.client_of_only(id)? },
                Self::Deployment(deployment) => {
                    let node = deployment.nodes().iter().find(|node| node.id == id).context("it has this node")?;
                    deployment.clients(node)?
                }
            };
            // So the clients know which endpoint is which node.
            for client in [&clients.all, &clients.only] {
                client.node_statuses(WITHIN).await;
            }
            if clients.only.endpoint_of(id).is_none() {
                let answer = clients.only.node_status(0, WITHIN).await?;
                bail!("node {} answers where node {id} should be", answer.node_id);
            }
            nodes.push(clients);
        }
        Ok(nodes)
    }

    fn people(&self) -> anyhow::Result<Vec<Person>> {
        match self {
            Self::World(world) => {
                Ok(world.people()?.into_iter().map(|(name, client)| Person { name, client }).collect())
            }
            Self::Deployment(deployment) => deployment.people(),
        }
    }
}

fn checkouts(world: &World) -> Vec<Folder> {
    let folder = |checkout: crate::world::Checkout| {
        let name = match checkout.keeper {
            Keeper::Node(id) => format!("node-{id}"),
            Keeper::Agent(number) => format!("agent-{number}"),
        };
        Folder { name, path: checkout.folder }
    };
    world.checkouts().into_iter().map(folder).collect()
}

async fn make_project(client: &Client, name: &str) -> anyhow::Result<RecordId> {
    let session = Session::new(client.clone(), "jepsen", 0);
    let body = Body::CreateProject { name: name.to_owned(), files: vec!["*.md".to_owned()] };
    match session.propose(body, WITHIN).await.with_context(|| format!("make the project {name}"))? {
        Outcome::Accepted { created, .. } => created.first().copied().context("a project has an id"),
        other @ (Outcome::Stale { .. } | Outcome::Rejected(_) | Outcome::Duplicate(_)) => {
            bail!("the project {name} can't be made: {other:?}")
        }
    }
}

fn newest() -> Read {
    Read { consistency: Consistency::Linearizable, at: None, within: WITHIN }
}

async fn find_project(client: &Client, name: &str) -> anyhow::Result<RecordId> {
    let projects = client.projects(newest()).await?.value;
    let found = projects.iter().find(|project| project.record.name == name);
    found
        .map(|project| project.id)
        .with_context(|| format!("there is no project {name}: `zyflow project create {name}`"))
}

/// A new cluster has one project, that of its checkouts, and the run's.
async fn the_other_project(client: &Client, own: RecordId) -> anyhow::Result<Option<RecordId>> {
    let projects = client.projects(newest()).await?.value;
    Ok(projects.iter().map(|project| project.id).find(|id| *id != own))
}
