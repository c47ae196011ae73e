//! A checkout in the git workflow. It plans on any node's state, however old, and proposes through any other.

use std::sync::Arc;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};
use zyflow_api::v1;
use zyflow_git::Project;
use zyflow_jepsen::git_model;
use zyflow_machine::Level;
use zyflow_machine::command::{Author, Body, Command, Extension, Step};
use zyflow_machine::id::ClusterTime;
use zyflow_machine::outcome::Outcome;
use zyflow_machine::record::{Record, RowKind};
use zyflow_machine::view::View;
use zyflow_storage::tables::Tables;

use crate::client::Ledger;
use crate::facts::Facts;
use crate::node::{Ask, Machine};

const PROJECT: &str = "repository";
const PATIENCE: Duration = Duration::from_millis(500);

/// Runs until two updates were accepted after the faults.
pub async fn run(seed: u64, machines: Vec<Arc<Machine>>, ledger: Arc<Ledger>, facts: Arc<Facts>) -> turmoil::Result {
    let (mut rng, mut left) = (StdRng::seed_from_u64(seed), 2);
    while left > 0 {
        sleep(Duration::from_millis(rng.random_range(50..400))).await;
        let Some(tables) = machines[rng.random_range(0..machines.len())].running().map(|node| node.tables) else {
            continue;
        };
        let (body, step) = plan(&tables, rng.random_range(0..2 * git_model::BRANCHES), &facts)?;
        drop(tables);
        let counts = matches!(step, Some(Step::Git(_))) && ledger.book().is_healed;
        let extension = step.map(|step| {
            let mut extension = Box::<Extension>::default();
            extension.steps.push(step);
            extension
        });
        let command =
            Command { request: None, author: Author { name: "ann".to_owned(), clock_ms: 0 }, body, extension };
        let (reply, outcome) = oneshot::channel();
        machines[rng.random_range(0..machines.len())].ask(Ask::Propose { command, patience: PATIENCE, reply });
        left -= u32::from(matches!(timeout(PATIENCE, outcome).await, Ok(Ok(Ok(Outcome::Accepted { .. })))) && counts);
    }
    Ok(())
}

/// Also checks the node's statuses.
fn plan(tables: &Tables, choice: u64, facts: &Facts) -> turmoil::Result<(Body, Option<Step>)> {
    if tables.level() < Level::NEWEST {
        return Ok((Body::RaiseLevel { to: Level::NEWEST }, None));
    }
    let view = tables.view(None)?;
    let Some((id, _)) = view.project_named(PROJECT)? else {
        return Ok((
            Body::CreateProject { name: PROJECT.to_owned(), files: vec!["tasks.md".to_owned()] },
            Some(Step::StartWithGit),
        ));
    };
    let project = Project::open(&view, view.revision(), id)?;
    let state = project.respond(&v1::git_request::Operation::State(v1::Nothing {}), ClusterTime(0))?;
    let mut found = Vec::new();
    for (_, change) in view.children(RowKind::Change, id)? {
        for (_, block) in view.children(RowKind::Block, change)? {
            if let Some(Record::Block(block)) = view.get(block)?.and_then(|stored| stored.record.clone()) {
                found.extend(block.task.map(|task| task.status.value));
            }
        }
    }
    if found != git_model::statuses(&state) {
        facts.fail("statuses follow from the trunk and the reports", format!("{found:?} with {state:?}"));
    }
    Ok((
        Body::Group { bodies: Vec::new() },
        project.plan(&git_model::operation(&state, choice), "ann", ClusterTime(0))?.map(Step::Git),
    ))
}
