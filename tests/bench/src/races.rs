//! Writers that compare before they set: does any of them lose an update?
//!
//! `./x bench --dev races [RACES [ZYFLOWD]]` (10,000): in each race, two writers set the note of one task at the same
//! time without a condition. Then each sets it again, on condition that the task is still as it left it. One of the two wrote last; the other
//! has to be refused, or it writes over a value that it never saw. `./x races` does this with a release build; ZYFLOWD is another program
//! for the nodes.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use futures::future::{join, try_join_all};
use zyflow_client::dev::{DevCluster, DevConfig};
use zyflow_client::read::{Consistency, Read};
use zyflow_client::{Client, Session};
use zyflow_machine::command::{Body, TaskField};
use zyflow_machine::id::{RecordId, Revision};
use zyflow_machine::outcome::Outcome;
use zyflow_tests::binary;
use zyflow_tests::load::first_tasks;

/// Races at the same time, each about a task of its own.
const TASKS: usize = 8;

/// Longest wait for one answer.
const WITHIN: Duration = Duration::from_secs(30);

#[tokio::main]
pub async fn run(mut args: std::env::Args) -> anyhow::Result<()> {
    let races: usize = args.next().map_or(Ok(10_000), |count| count.parse())?;
    let zyflowd = args.next().map_or_else(|| binary("zyflowd"), |path| Ok(PathBuf::from(path)))?;
    let folder = tempfile::Builder::new().prefix("zyflow-races-").tempdir()?;
    let config = DevConfig { dir: folder.path().join("dev"), nodes: Some(3), zyflowd: Some(zyflowd) };
    let cluster = DevCluster::start(config).await?;
    let client = cluster.client().clone();
    let tasks = first_tasks(&client, TASKS).await?;
    let since = Instant::now();
    let per_task = races.div_ceil(TASKS);
    let found =
        try_join_all(tasks.iter().enumerate().map(|(at, task)| on_one_task(&client, at, *task, per_task))).await?;
    let lost: usize = found.iter().sum();
    println!("{} races in {:.1} s: {lost} lost updates", per_task * TASKS, since.elapsed().as_secs_f64());
    cluster.stop().await?;
    ensure!(lost == 0, "a writer wrote over a value that it had never seen");
    Ok(())
}

/// How many updates were lost in so many races about one task.
async fn on_one_task(client: &Client, at: usize, task: RecordId, races: usize) -> anyhow::Result<usize> {
    let writers = [0, 1].map(|side| Session::new(client.clone(), format!("writer-{at}-{side}"), at * 2 + side));
    let mut lost = 0;
    for race in 0..races {
        let values = [0, 1].map(|side| format!("{race}, first of {side}"));
        let (left, right) =
            join(set(&writers[0], task, None, &values[0]), set(&writers[1], task, None, &values[1])).await;
        let own = [left?.context("set without a condition")?, right?.context("set without a condition")?];
        let read = Read { consistency: Consistency::Linearizable, at: None, within: WITHIN };
        let found = client.task(read, task).await?.value.block.record.task.context("a task without fields")?.note.value;
        let overwritten = values.iter().position(|value| *value != found).context("one of both is there")?;
        let again = set(&writers[overwritten], task, Some(own[overwritten]), &format!("{race}, again")).await?;
        lost += usize::from(again.is_some());
        if again.is_none() {
            let other = 1 - overwritten;
            let again = set(&writers[other], task, Some(own[other]), &format!("{race}, again")).await?;
            ensure!(again.is_some(), "who wrote last was refused in race {race}");
        }
        if at == 0 && race % 100 == 99 {
            eprintln!("{} of {races} races about each of {TASKS} tasks", race + 1);
        }
    }
    Ok(lost)
}

/// Sets the note; the revision of that, or `None` where the task has changed since `expected`.
async fn set(
    writer: &Session,
    task: RecordId,
    expected: Option<Revision>,
    note: &str,
) -> anyhow::Result<Option<Revision>> {
    let body = Body::SetTask { task, expected, fields: vec![TaskField::Note(note.to_owned())], mark: None };
    match writer.propose(body, WITHIN).await? {
        Outcome::Accepted { revision, .. } => Ok(Some(revision)),
        Outcome::Stale { .. } => Ok(None),
        other @ (Outcome::Rejected(_) | Outcome::Duplicate(_)) => anyhow::bail!("{other:?}"),
    }
}
