//! How `task next --claim` scales with the number of tasks and of workers.
//!
//! `./x bench queue [ROUNDS]` (5) makes projects of 1,000 and of 100,000 tasks on three nodes, in files of 1,000 with
//! sections of 10. The first half of each project is blocked. Each round times the real command 40 times in each
//! project, alternating. Then 8 and 64 workers each claim 1,920 tasks through the library, with their context.

use std::time::{Duration, Instant};

use futures::future::try_join_all;
use zyflow_client::ops::change::{self, NewFile};
use zyflow_client::ops::queue::{self, Lease};
use zyflow_client::ops::resolve::Scope;
use zyflow_client::ops::{Caller, project};
use zyflow_tests::plenty::NOW;
use zyflow_tests::{Harness, median};

const COMMANDS: usize = 40;
const CLAIMS: u32 = 1_920;

#[tokio::main]
pub async fn run(mut args: std::env::Args) -> anyhow::Result<()> {
    let rounds: usize = args.next().map_or(Ok(5), |count| count.parse())?;
    let harness = Harness::start(3).await?;
    for (name, files) in [("small", 1), ("large", 100)] {
        fill(&harness, name, files).await?;
        println!("{name}: the first claim, which builds the index, takes {:.0} ms", command_ms(&harness, name)?);
    }
    let (mut by_size, mut by_workers) = (Vec::new(), Vec::new());
    for round in 1..=rounds {
        let pairs = (0..COMMANDS).map(|_| anyhow::Ok((command_ms(&harness, "small")?, command_ms(&harness, "large")?)));
        let (small, large) = pairs.collect::<Result<_, _>>()?;
        let (small, large) = (median(small), median(large));
        let (few, many) = (rate(&harness, 8).await?, rate(&harness, 64).await?);
        println!("round {round}: {small:.1} ms and {large:.1} ms; {few:.0} and {many:.0} claims a second");
        by_size.push(large / small);
        by_workers.push(many / few);
    }
    for (what, mut ratios) in [("time, 100,000 to 1,000 tasks", by_size), ("rate, 64 to 8 workers", by_workers)] {
        ratios.sort_by(f64::total_cmp);
        println!("{what}: {:.2} ({:.2} to {:.2})", ratios[rounds / 2], ratios[0], ratios[rounds - 1]);
    }
    Ok(harness.cluster.stop().await?)
}

fn caller(harness: &Harness, worker: u32) -> Caller {
    let mut caller = Caller::new(harness.cluster.client().clone(), "ann".to_owned(), NOW);
    caller.worker.id = worker.to_string();
    caller
}

async fn fill(harness: &Harness, name: &str, files: usize) -> anyhow::Result<()> {
    let caller = caller(harness, 0);
    project::create(&caller, name, None).await?;
    for file in 0..files {
        let line = |number: usize| {
            let heading = if number.is_multiple_of(10) { "## Part\n" } else { "" };
            let blocker = if number > 0 && file * 1_000 + number < files * 500 { " (depends on 1.0)" } else { "" };
            format!("{heading}- [ ] 1.{number} Write a part of the plan{blocker}\n")
        };
        let (path, text) = (format!("openspec/changes/{file:03}/tasks.md"), (0..1_000).map(line).collect());
        change::create(&caller, NewFile { project: name.to_owned(), path, text }).await?;
    }
    Ok(())
}

fn command_ms(harness: &Harness, project: &str) -> anyhow::Result<f64> {
    let start = Instant::now();
    harness.json(&["task", "next", "--claim", "--project", project])?;
    Ok(start.elapsed().as_secs_f64() * 1e3)
}

async fn rate(harness: &Harness, workers: u32) -> anyhow::Result<f64> {
    let (start, scope) = (Instant::now(), Scope { project: Some("large".to_owned()), change: None });
    let work = async |worker| {
        let caller = caller(harness, worker);
        for _ in 0..CLAIMS / workers {
            let commit = queue::claim_next(&caller, &scope, &Lease::default(), Duration::ZERO).await?.required()?;
            queue::claimed_detail(&caller.after(commit.revision), &commit.value).await?;
        }
        anyhow::Ok(())
    };
    try_join_all((0..workers).map(work)).await?;
    Ok(f64::from(CLAIMS) / start.elapsed().as_secs_f64())
}
