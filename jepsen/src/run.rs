//! One run: workloads and faults at once, then healing, final reads, and checks.
//!
//! ```text
//!   DIR/history.jsonl   while it happens      DIR/history.edn    the same for other tools
//!   DIR/plan.json       what `replay` takes   DIR/results.json   verdicts and figures
//!   DIR/report.html     one page about it     DIR/nodes/N.log    what each node said
//!   DIR/files.jsonl     what the cluster has recorded of the files that were edited
//! ```

mod remains;

use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail};
use futures::future::join_all;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

use crate::checkers::{self, Recovery};
use crate::deployment::Deployment;
use crate::history::{Entry, Kind, Process, Recorder};
use crate::place::{Load, Place};
use crate::schedule::Schedule;
use crate::verdict::{Holds, Verdict};
use crate::workloads::Workload;
use crate::world::{World, WorldConfig};
use crate::{edn, report};

/// How often the history is checked for the first write after the last fault.
const RECOVERY_POLL: Duration = Duration::from_millis(20);

/// Between two lines that say how far a run is.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(15);

/// All that a run does; the same plan does the same again, as far as the threads and packets of real machines allow.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Plan {
    /// How many nodes; of a deployment, those that it has.
    pub nodes: usize,
    /// How many machines with an agent.
    pub agents: usize,
    /// What clients do.
    pub workloads: Vec<Workload>,
    /// Operations per second, of all workloads together.
    pub rate: u32,
    /// Whether every client knows all nodes and stays with the one that answers.
    #[serde(default)]
    pub failover: bool,
    /// For how long, in seconds.
    pub seconds: u64,
    /// What is done to the nodes.
    pub schedule: Schedule,
}

/// Where the nodes come from.
#[derive(Clone, Debug)]
pub enum Nodes {
    /// They are started for this run alone.
    Own {
        /// The program of the nodes.
        zyflowd: PathBuf,
        /// The program of agents and administrators.
        zyflow: PathBuf,
        /// An older program of the nodes, which they begin with.
        released: Option<PathBuf>,
    },
    /// They run anyway: the file that describes them.
    Deployment(PathBuf),
}

/// What came of a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Results {
    /// The seed of its schedule.
    pub seed: u64,
    /// What each checker says.
    pub verdicts: Vec<Verdict>,
    /// Operations that were done.
    pub operations: usize,
    /// Operations that ended in doubt.
    pub in_doubt: usize,
    /// What each fault did to those who write.
    pub recoveries: Vec<Recovery>,
    /// Changes a second while one fault left a majority, in percent of those without a fault.
    #[serde(default)]
    pub answered_percent: Option<u64>,
    /// What was left out, and why.
    pub missing: Vec<String>,
}

impl Results {
    /// The worst of all verdicts.
    #[must_use]
    pub fn holds(&self) -> Holds {
        self.verdicts.iter().map(|verdict| verdict.holds).max().unwrap_or(Holds::Unknown)
    }
}

/// Does what a plan says, until it is `stopped`. `folder` is made, and has everything afterwards.
///
/// # Errors
/// Where the run itself fails or is stopped, so that nothing is known of the cluster. What was done to a deployment is undone first.
pub async fn run(plan: &Plan, nodes: &Nodes, folder: &Path, stopped: &CancellationToken) -> anyhow::Result<Results> {
    std::fs::create_dir_all(folder.join("nodes")).with_context(|| format!("make {}", folder.display()))?;
    let results = run_in(plan, nodes, folder, stopped).await;
    // Its disks are gone already; what is left are keys and homes.
    match std::fs::remove_dir_all(folder.join("world")) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            say(&format!("the folder `world` stays: {error}"));
        }
        Ok(()) | Err(_) => {}
    }
    results
}

async fn run_in(plan: &Plan, nodes: &Nodes, folder: &Path, stopped: &CancellationToken) -> anyhow::Result<Results> {
    std::fs::write(folder.join("plan.json"), serde_json::to_string_pretty(plan)?)?;
    let lines = std::fs::File::create(folder.join("history.jsonl"))?;
    let mut place = unless(stopped, place(plan, nodes, folder)).await?;
    let recorder = Recorder::new(lines);
    let worked = unless(stopped, work(plan, &mut place, &recorder)).await;
    if worked.is_err() {
        if let Err(error) = place.copy_logs(&folder.join("nodes")) {
            say(&format!("logs are missing: {error:#}"));
        }
        place.undo().await?;
    }
    let Worked { missing, broken_off, stays_down } = worked?;
    say("checking");
    let verdict = |checker: &str, holds, reason| Verdict {
        checker: checker.to_owned(),
        holds,
        reason,
        counterexample: Vec::new(),
    };
    let mut verdicts = Vec::from_iter(broken_off.map(|reason| verdict("faults", Holds::Unknown, reason)));
    if let Some(reason) = stays_down {
        // Nothing more can be asked of it, but its nodes have said why.
        place.copy_logs(&folder.join("nodes"))?;
        drop(place);
        verdicts.push(verdict("comes-back", Holds::No, reason));
    } else {
        let has_files = plan.workloads.contains(&Workload::Files);
        if has_files {
            match place.events_of_files().await {
                Ok(events) => events.map_or(Ok(()), |events| std::fs::write(folder.join("files.jsonl"), events))?,
                Err(error) => say(&format!("files.jsonl is missing: {error:#}")),
            }
        }
        verdicts.extend(remains::digests(&place).await);
        verdicts.extend(remains::backup(&place).await);
        if let Some(left) = place.stop().await {
            verdicts.extend(remains::check(&left, &folder.join("nodes"), has_files)?);
        }
    }
    let entries = recorder.entries().context("write history.jsonl")?;
    let results = results(plan.schedule.seed, &entries, verdicts, missing);
    write(folder, plan, &entries, &results)?;
    Ok(results)
}

/// Does something, unless the run is stopped before it is done.
async fn unless<T>(stopped: &CancellationToken, doing: impl Future<Output = anyhow::Result<T>>) -> anyhow::Result<T> {
    tokio::select! {
        done = doing => done,
        () = stopped.cancelled() => bail!("interrupted"),
    }
}

/// Checks a history and puts the answers together.
#[must_use]
pub fn results(seed: u64, entries: &[Entry], mut verdicts: Vec<Verdict>, missing: Vec<String>) -> Results {
    verdicts.extend(checkers::check(entries));
    let is_in_doubt = |entry: &&Entry| matches!(entry.process, Process::Client(_)) && entry.kind == Kind::Info;
    let recoveries = checkers::recoveries(entries);
    Results {
        seed,
        verdicts,
        // What watchers were told was asked for by nobody.
        operations: checkers::operations(entries).iter().filter(|operation| operation.is_ok()).count(),
        in_doubt: entries.iter().filter(is_in_doubt).count(),
        recoveries,
        answered_percent: checkers::answered_percent(entries),
        missing,
    }
}

/// Writes all but the history itself.
///
/// # Errors
/// Where a file can't be written.
pub fn write(folder: &Path, plan: &Plan, entries: &[Entry], results: &Results) -> anyhow::Result<()> {
    let file = std::fs::File::create(folder.join("history.edn"))?;
    edn::write(entries, std::io::BufWriter::new(file))?;
    std::fs::write(folder.join("results.json"), serde_json::to_string_pretty(results)?)?;
    let title = format!("{} nodes, {} s, seed {}", plan.nodes, plan.seconds, results.seed);
    std::fs::write(folder.join("report.html"), report::page(&title, entries, results))?;
    Ok(())
}

async fn place(plan: &Plan, nodes: &Nodes, folder: &Path) -> anyhow::Result<Place> {
    match nodes {
        Nodes::Deployment(file) => Ok(Place::Deployment(Box::new(Deployment::load(file)?))),
        Nodes::Own { zyflowd, zyflow, released } => {
            say(&format!("starting {} nodes and {} agents", plan.nodes, plan.agents));
            let config = WorldConfig {
                folder: folder.join("world"),
                nodes: plan.nodes,
                agents: plan.agents,
                zyflowd: zyflowd.clone(),
                zyflow: zyflow.clone(),
                released: released.clone(),
                seed: plan.schedule.seed,
            };
            Ok(Place::World(Box::new(World::start(config).await?)))
        }
    }
}

/// What is known once clients and faults have ended.
struct Worked {
    /// What was left out, and why.
    missing: Vec<String>,
    /// Why the faults ended early, if they did. What clients saw until then is still checked.
    broken_off: Option<String>,
    /// Why the cluster didn't come back after the last fault, if it didn't.
    stays_down: Option<String>,
}

/// Workloads and faults, until all is healed and read for the last time.
async fn work(plan: &Plan, place: &mut Place, recorder: &Recorder) -> anyhow::Result<Worked> {
    let (span, mut missing) = (Duration::from_secs(plan.seconds), place.missing(&plan.schedule.steps));
    let load = Load {
        name: format!("jepsen-{}", new_name()),
        workloads: plan.workloads.clone(),
        rate: plan.rate,
        failover: plan.failover,
        span,
        seed: plan.schedule.seed,
    };
    let scene = Arc::new(place.scene(load, recorder.clone()).await?);
    let mut running = Vec::new();
    for workload in &plan.workloads {
        match workload.missing(&scene) {
            Some(reason) if plan.workloads == Workload::ALL => missing.push(format!("{}: {reason}", workload.name())),
            Some(reason) => bail!("the workload `{}` was asked for, and {reason}", workload.name()),
            None => running.push(workload.start(&scene).await.with_context(|| workload.name().to_owned())?),
        }
    }
    for missing in &missing {
        say(missing);
    }
    let end = Instant::now() + span;
    let faults = async {
        place.perform_all(&plan.schedule.steps, recorder).await?;
        sleep_until(end).await;
        anyhow::Ok(())
    };
    let broken_off = tokio::select! {
        done = faults => done.err().map(|error| format!("{error:#}")),
        never = progress(recorder, plan.seconds) => match never {},
    };
    say("healing");
    let stays_down = place.heal().await.err().map(|error| format!("{error:#}"));
    // On a busy machine the last fault can outlast the run. Clients must get to write after it.
    while recorder.inspect(|entries| checkers::is_recovery_pending(entries, recorder.began().elapsed())) {
        tokio::time::sleep(RECOVERY_POLL).await;
    }
    scene.stopped.cancel();
    let (mut workers, final_reads): (Vec<_>, Vec<_>) =
        running.into_iter().map(|running| (running.workers, running.final_reads)).unzip();
    for workers in &mut workers {
        while let Some(ended) = workers.join_next().await {
            ended.context("a worker failed")?;
        }
    }
    if stays_down.is_none() {
        say("reading for the last time");
        join_all(final_reads).await;
    }
    Ok(Worked { missing, broken_off, stays_down })
}

/// A name that no other run on a cluster has.
fn new_name() -> String {
    uuid::Uuid::now_v7().simple().to_string()
}

async fn progress(recorder: &Recorder, seconds: u64) -> std::convert::Infallible {
    let began = Instant::now();
    loop {
        tokio::time::sleep(PROGRESS_INTERVAL).await;
        let (operations, faults) = recorder.counts();
        say(&format!("{} of {seconds} s: {operations} answers and events, {faults} faults", began.elapsed().as_secs()));
    }
}

/// To people who wait.
fn say(line: &str) {
    // Nobody may listen any more.
    let _ = writeln!(std::io::stderr(), "jepsen: {line}");
}
