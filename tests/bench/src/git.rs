//! The git workflow in a large repository, and the long run of the twin test.
//!
//! `./x bench git` makes a clone with 1,000 task files of 20 tasks, 200 branches with a tick each and 20 worktrees, on
//! three nodes. It times 60 saves until a colleague's read shows `review`, and then watches the idle agent for two
//! minutes. `./x bench twins [SEQUENCES [FIRST_SEED]]` (500) runs [`zyflow_tests::twins`].

use std::time::{Duration, Instant};

use anyhow::ensure;
use tokio::time::sleep;
use zyflow_client::ops::Caller;
use zyflow_client::ops::task::{self, Status};
use zyflow_tests::plenty::NOW;
use zyflow_tests::team::Team;
use zyflow_tests::{WITHIN, text, usage};

const SAVES: usize = 60;
const IDLE: Duration = Duration::from_mins(2);

const SETUP: &str = r#"
    ann$ for n in $(seq 1000); do mkdir -p specs/s$n; seq -f "- [ ] 1.%g Build one part of feature $n" 20 >specs/s$n/tasks.md; done; push
    ann$ for n in $(seq 200); do git switch -qc b$n main; tick 1.1 specs/s$n/tasks.md; commit; done; git switch -q main
    ann$ for n in $(seq 20); do git worktree add -q ../w$n b$n; done
    ann$ zyflow init"#;

#[tokio::main]
pub async fn run() -> anyhow::Result<()> {
    let team = Team::new(3).await?;
    println!("making the repository");
    team.play(SETUP).await?;
    let started = Instant::now();
    while team.must("ann", "zyflow agent status | has 'in sync'").is_err() {
        ensure!(started.elapsed() < 10 * WITHIN, "{}", team.must("ann", "zyflow agent status")?);
        sleep(Duration::from_millis(250)).await;
    }
    println!("in sync {:.0} s after `zyflow init` returned", started.elapsed().as_secs_f64());
    let (bob, mut times) = (Caller::new(team.harness.cluster.client().clone(), "bob".to_owned(), NOW), Vec::new());
    for save in 0..SAVES {
        let path = format!("specs/s{}/tasks.md", 300 + save);
        let id = task::get(&bob, &format!("{path}#1.2").into()).await?.value.id.into();
        let (file, saved) = (team.folder("ann").join(format!("../w{}/{path}", save % 20 + 1)), Instant::now());
        std::fs::write(&file, text(&file).replace("[ ] 1.2 ", "[x] 1.2 "))?;
        while task::get(&bob, &id).await?.value.status != Status::Review {
            ensure!(saved.elapsed() < WITHIN, "the tick in {path} didn't arrive");
            sleep(Duration::from_millis(5)).await;
        }
        times.push(saved.elapsed());
        sleep(Duration::from_millis(200)).await;
    }
    times.sort();
    println!("save to colleague: {:.0?} ({:.0?} to {:.0?})", times[SAVES / 2], times[0], times[SAVES - 1]);
    let agent = team.agent("ann");
    let before = usage::processor_time(agent)?;
    sleep(IDLE).await;
    let share = usage::processor_time(agent)?.saturating_sub(before).div_duration_f64(IDLE);
    println!("idle agent: {:.2}% of a core, {} MiB", 100.0 * share, usage::memory_mib(agent)?.0);
    Ok(())
}

#[tokio::main]
pub async fn twins(mut args: std::env::Args) -> anyhow::Result<()> {
    let count: u64 = args.next().map_or(Ok(500), |count| count.parse())?;
    let first: u64 = args.next().map_or(Ok(0), |seed| seed.parse())?;
    for start in (0..count).step_by(25) {
        let end = count.min(start + 25);
        zyflow_tests::twins::run(first + start..first + end).await?;
        println!("{end} of {count} sequences agree");
    }
    Ok(())
}
