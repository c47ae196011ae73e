//! A cluster with many tasks, five events for each, and two checkouts of many files, beside one with a tenth of all. They are measured in turn.

use anyhow::{Context, ensure};
use zyflow_machine::id::RecordId;
use zyflow_tests::plenty::fill;
use zyflow_tests::usage::memory_mib;
use zyflow_tests::{Harness, check, median, plans};

use super::edit;

const ROUNDS: usize = 5;

/// Edits of each task before anything is measured.
const EDITS_EACH: usize = 4;

/// The checkouts have a file for so many tasks of the cluster.
const TASKS_FOR_A_FILE: usize = 100;

const CHECKOUTS: [&str; 2] = ["1", "2"];

const EDITS_A_ROUND: usize = 50_000;

const FIGURES: [&str; 5] = [
    "ms from a save to another checkout",
    "writes a second, 1 client",
    "writes a second, 64 clients",
    "linearizable reads a second, 64 clients",
    "batched edits a second of tasks that weren't used for long",
];

pub async fn run(tasks: usize) -> anyhow::Result<()> {
    let (small, large) = (Grown::to(tasks / 10).await?, Grown::to(tasks).await?);
    let mut pairs = Vec::new();
    for round in 0..ROUNDS {
        let pair = (small.measure(round).await?, large.measure(round).await?);
        eprintln!("round {} of {ROUNDS}: {pair:.1?}", round + 1);
        pairs.push(pair);
    }
    for (at, name) in FIGURES.into_iter().enumerate() {
        let figure = median(pairs.iter().map(|(_, large)| large[at]).collect());
        let ratio = median(pairs.iter().map(|(small, large)| large[at] / small[at]).collect());
        println!("{name}: {figure:.1} with {tasks} tasks, {ratio:.2} times the figure with a tenth");
    }
    for Grown { harness, tasks } in [small, large] {
        let (_, most) = memory_mib(harness.cluster.pid(1).context("it runs")?)?;
        println!("memory of a node with {} tasks: {most} MiB at most", tasks.len());
        harness.cluster.stop().await?;
    }
    Ok(())
}

struct Grown {
    harness: Harness,
    tasks: Vec<RecordId>,
}

impl Grown {
    async fn to(count: usize) -> anyhow::Result<Self> {
        eprintln!("making {count} tasks");
        let harness = Harness::start(3).await?;
        let tasks = fill(harness.cluster.client(), count).await?;
        edit(&harness, &tasks, 0..count * EDITS_EACH).await?;
        let [from, to] = CHECKOUTS.map(|node| harness.folder().join(node));
        let files = count / TASKS_FOR_A_FILE;
        eprintln!("syncing {files} files");
        plans::make(&from, files)?;
        std::fs::create_dir(&to)?;
        check(&harness.zyflow(&["project", "create", "many"])?, 0, &[]);
        for (node, folder) in CHECKOUTS.into_iter().zip([&from, &to]) {
            plans::bind(&harness, node, folder)?;
            plans::settled(&harness).await?;
        }
        ensure!(plans::count(&to.join("openspec/changes"))? == files, "files are missing");
        Ok(Self { harness, tasks })
    }

    async fn measure(&self, round: usize) -> anyhow::Result<[f64; FIGURES.len()]> {
        let Self { harness, tasks } = self;
        let first = tasks.len() * EDITS_EACH + round * EDITS_A_ROUND;
        let [from, to] = CHECKOUTS.map(|node| harness.folder().join(node).join("openspec/changes/plan-0/tasks.md"));
        Ok([
            plans::save_ms_between(&from, &to).await?,
            harness.rate(&["--seconds", "1", "--clients", "1"])?,
            harness.rate(&["--seconds", "2", "--clients", "64"])?,
            harness.rate(&["--seconds", "1", "--clients", "64", "--read", "linearizable"])?,
            edit(harness, tasks, first..first + EDITS_A_ROUND).await?,
        ])
    }
}
