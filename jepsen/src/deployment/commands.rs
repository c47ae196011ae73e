//! Faults by a user's own commands.
//!
//! A command runs by `sh -c`, once for each node that the fault hits, with these variables:
//!
//! | variable | has |
//! |---|---|
//! | `HOST`, `NODE`, `ADDRESS` | the node: its host, its id, and its API |
//! | `OTHERS` | the hosts of all nodes that aren't hit, with blanks between: what it is cut off from by a partition |
//! | `FAULT` | the fault with its numbers, as JSON: `{"packets":{"loss":20,"delay_ms":50,"jitter_ms":50}}` |
//!
//! One that fails makes the fault a skipped one, and what was begun is healed.

use std::collections::BTreeMap;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, bail};
use futures::future::{join_all, try_join_all};
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::process::Command;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep_until, timeout};

use super::{Deployment, Node};
use crate::faults::Fault;
use crate::history::{End, Kind, Nemesis, Process, Recorder};
use crate::schedule::{Step, Targets};

/// How long one command may take.
const COMMAND_WITHIN: Duration = Duration::from_mins(1);

/// The commands of one fault.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FaultCommands {
    /// Begins it.
    pub begin: String,
    /// Ends it. It may be run where the fault never began, or has ended by itself.
    pub heal: String,
}

/// Faults that have begun, and aren't healed: the number of their step, and whom they hit.
pub(super) type Begun = Mutex<BTreeMap<usize, (Fault, Vec<u64>)>>;

/// What the faults are called that commands can do: a deployment names no agents.
pub(super) fn names() -> Vec<&'static str> {
    Fault::ALL.iter().filter(|fault| !matches!(fault, Fault::Agent(_))).map(|fault| fault.name()).collect()
}

pub(super) async fn perform_all(deployment: &Deployment, steps: &[Step], recorder: &Recorder) -> anyhow::Result<()> {
    let began = Instant::now();
    let step = async |(number, step): (usize, &Step)| {
        sleep_until(began + Duration::from_millis(step.at_ms)).await;
        let targets = targets(deployment, &step.targets).await;
        let detail = match begin(deployment, number, step.fault, &targets).await {
            Ok(()) => None,
            Err(error) => Some(format!("{error:#}")),
        };
        let has_begun = detail.is_none();
        note(recorder, step.fault, if has_begun { "begun" } else { "skipped" }, &targets, detail.as_deref());
        if has_begun {
            sleep_until(began + Duration::from_millis(step.at_ms + step.lasts_ms)).await;
        }
        heal(deployment, number).await?;
        if has_begun {
            note(recorder, step.fault, "healed", &targets, None);
        }
        anyhow::Ok(())
    };
    try_join_all(steps.iter().enumerate().map(step)).await?;
    Ok(())
}

pub(super) async fn heal_all(deployment: &Deployment) -> anyhow::Result<()> {
    let begun: Vec<usize> = deployment.begun.lock().await.keys().copied().collect();
    // One that fails keeps no other from being healed.
    let healed = join_all(begun.into_iter().map(|number| heal(deployment, number))).await;
    healed.into_iter().collect()
}

async fn targets(deployment: &Deployment, targets: &Targets) -> Vec<u64> {
    let all = deployment.nodes().iter().map(|node| node.id);
    match targets {
        Targets::Nodes(nodes) => nodes.clone(),
        Targets::AnyAgent => Vec::new(),
        Targets::All => all.collect(),
        Targets::Leader => deployment.leader().await.into_iter().collect(),
        Targets::Followers => {
            let leader = deployment.leader().await;
            all.filter(|id| Some(*id) != leader).collect()
        }
    }
}

async fn begin(deployment: &Deployment, number: usize, fault: Fault, targets: &[u64]) -> anyhow::Result<()> {
    let commands = commands(deployment, fault)?;
    anyhow::ensure!(hit(deployment, targets).next().is_some(), "there is no such node now");
    let is_cut = matches!(fault, Fault::Partition(_));
    let has_others = hit(deployment, targets).count() < deployment.nodes().len();
    anyhow::ensure!(has_others || !is_cut, "commands can only cut some nodes off from the others");
    // First noted, so that an interrupted run heals what may have begun.
    deployment.begun.lock().await.insert(number, (fault, targets.to_vec()));
    let begun = join_all(hit(deployment, targets).map(|node| run(deployment, &commands.begin, fault, node, targets)));
    begun.await.into_iter().collect()
}

async fn heal(deployment: &Deployment, number: usize) -> anyhow::Result<()> {
    let Some((fault, targets)) = deployment.begun.lock().await.get(&number).cloned() else { return Ok(()) };
    let commands = commands(deployment, fault)?;
    let healed = join_all(hit(deployment, &targets).map(|node| run(deployment, &commands.heal, fault, node, &targets)));
    let failed = healed.await.into_iter().find_map(Result::err);
    if let Some(error) = failed {
        return Err(error.context(format!("{} can't be healed on nodes {targets:?}: do it by hand", fault.name())));
    }
    deployment.begun.lock().await.remove(&number);
    Ok(())
}

fn commands(deployment: &Deployment, fault: Fault) -> anyhow::Result<&FaultCommands> {
    let commands = deployment.description.fault.get(fault.name());
    commands.with_context(|| format!("there are no commands for it: write [fault.{}] into the file", fault.name()))
}

fn hit<'a>(deployment: &'a Deployment, targets: &'a [u64]) -> impl Iterator<Item = &'a Node> {
    deployment.nodes().iter().filter(|node| targets.contains(&node.id))
}

async fn run(deployment: &Deployment, command: &str, fault: Fault, node: &Node, targets: &[u64]) -> anyhow::Result<()> {
    let others: Vec<&str> =
        deployment.nodes().iter().filter(|node| !targets.contains(&node.id)).map(Node::host).collect();
    let mut shell = Command::new("sh");
    shell.args(["-c", command]).current_dir(absolute(deployment)?).stdin(Stdio::null()).kill_on_drop(true);
    shell.env("HOST", node.host()).env("NODE", node.id.to_string()).env("ADDRESS", &node.address);
    shell.env("OTHERS", others.join(" ")).env("FAULT", serde_json::to_string(&fault)?);
    let ended = timeout(COMMAND_WITHIN, shell.output()).await;
    let output = ended.with_context(|| format!("`{command}` took more than {COMMAND_WITHIN:?}"))??;
    if !output.status.success() {
        let said = String::from_utf8_lossy(&output.stderr);
        bail!("`{command}` for node {} ended with {}: {}", node.id, output.status, said.trim());
    }
    Ok(())
}

fn absolute(deployment: &Deployment) -> anyhow::Result<std::path::PathBuf> {
    Ok(std::env::current_dir()?.join(&deployment.folder))
}

fn note(recorder: &Recorder, fault: Fault, phase: &str, targets: &[u64], detail: Option<&str>) {
    let value = json!({ "phase": phase, "targets": targets, "detail": detail });
    let end = End { kind: Kind::Info, value, revision: None, error: None };
    recorder.end(Process::Nemesis(Nemesis::Nemesis), None, fault.name(), end);
}
