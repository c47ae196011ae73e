//! What all workloads of a run share: clients of each node, the checkouts, the history, and the end.

use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio_util::sync::CancellationToken;
use zyflow_client::Client;
use zyflow_machine::id::RecordId;

use super::Workload;
use crate::history::Recorder;

/// How to reach one node.
pub struct NodeClients {
    /// Its id.
    pub id: u64,
    /// Asks it first, and others when it doesn't answer.
    pub all: Client,
    /// Asks nobody else.
    pub only: Client,
}

/// A checkout that this machine can reach.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Folder {
    /// Its name in the history: `node-2`, `agent-1`.
    pub name: String,
    /// Where it is.
    pub path: PathBuf,
}

/// Somebody whose rights may be changed.
pub struct Person {
    /// As in their certificate.
    pub name: String,
    /// Asks as they.
    pub client: Client,
}

/// See the module.
pub struct Scene {
    /// The run's name, which no other run on this cluster has.
    pub name: String,
    /// Where everything is written down.
    pub recorder: Recorder,
    /// Each node.
    pub nodes: Vec<NodeClients>,
    /// For tasks that no checkout shows.
    pub project: RecordId,
    /// What the checkouts belong to; `None` = there are none.
    pub files_project: Option<RecordId>,
    /// All of them.
    pub checkouts: Vec<Folder>,
    /// Whether repositories may be made of them: git is installed, and they are the run's own.
    pub has_git: bool,
    /// They may be given the right to administer [`Scene::project`], and lose it.
    pub people: Vec<Person>,
    /// What runs.
    pub workloads: Vec<Workload>,
    /// Operations per second, of all workloads together.
    pub rate: u32,
    /// Whether every client knows all nodes and stays with the one that answers.
    pub failover: bool,
    /// How long they work.
    pub span: Duration,
    /// Decides what the workers choose.
    pub seed: u64,
    /// The number of the next process.
    pub processes: AtomicU64,
    /// Ends every worker after its operation.
    pub stopped: CancellationToken,
}

/// Nobody saves a file more often. Lines that are moved and reworded several times a second, in checkouts that haven't heard of each other yet, do stand
/// twice (docs/checkouts.md).
const SAVES_APART: Duration = Duration::from_secs(1);

impl Scene {
    /// A number that no process had.
    pub(super) fn new_process(&self) -> u64 {
        self.processes.fetch_add(1, Ordering::Relaxed)
    }

    /// The time between two operations of one of `workers`, so that all workloads together keep to the rate, and people to their pace.
    pub(super) fn period(&self, workload: Workload, workers: usize) -> Duration {
        let all: u32 = self.workloads.iter().map(|chosen| chosen.weight()).sum();
        let workers = u32::try_from(workers).unwrap_or(u32::MAX);
        let parts = self.rate.max(1).saturating_mul(workload.weight().max(1));
        let period = Duration::from_secs(1).saturating_mul(workers.saturating_mul(all.max(1))) / parts;
        if workload == Workload::Files { period.max(SAVES_APART) } else { period }
    }

    /// How many operations a workload will do at most.
    pub(super) fn operations(&self, workload: Workload) -> usize {
        let count = self.span.as_micros() / self.period(workload, 1).as_micros().max(1);
        // Workers go on while the last faults are healed.
        usize::try_from(count + count / 2).unwrap_or(usize::MAX).saturating_add(1_000)
    }
}
