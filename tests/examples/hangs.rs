//! `./x bench --hangs [ROUNDS]`: commits and a healthy checkout while parts of the leader hang, as ratios to the same cluster when nothing does.

#[path = "../operations/hangs.rs"]
mod hangs;

use std::time::{Duration, Instant};

use anyhow::Context;
use tokio::time::sleep;
use zyflow_tests::{Harness, median, text, until};

const LOGIN: &str = "openspec/changes/add-login/tasks.md";

const FIGURES: [&str; 3] =
    ["ms from a save to another checkout", "writes a second, 1 client", "writes a second, 64 clients"];

/// Before each measurement: the query has become a long one, and SQLite has caught up.
const SETTLE: Duration = Duration::from_secs(3);

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let rounds: usize = std::env::args().nth(1).map_or(Ok(7), |rounds| rounds.parse())?;
    let mut harness = Harness::start(3).await?;
    let mut hangs = hangs::Hangs::prepare(&mut harness).await?.context("it needs root, loop devices and ntfs-3g")?;
    let mut pairs = Vec::new();
    for round in 1..=rounds {
        let quiet = measure(&harness, hangs.node).await?;
        hangs.begin(&harness)?;
        let hanging = measure(&harness, hangs.node).await?;
        hangs.end();
        eprintln!("round {round} of {rounds}: {quiet:.1?} and {hanging:.1?}");
        pairs.push((quiet, hanging));
    }
    for (at, name) in FIGURES.into_iter().enumerate() {
        let quiet = median(pairs.iter().map(|(quiet, _)| quiet[at]).collect());
        let ratio = median(pairs.iter().map(|(quiet, hanging)| hanging[at] / quiet[at]).collect());
        println!("{name}: {quiet:.1} when nothing hangs, {ratio:.2} times that while all hang");
    }
    Ok(harness.cluster.stop().await?)
}

async fn measure(harness: &Harness, node: u64) -> anyhow::Result<[f64; 3]> {
    sleep(SETTLE).await;
    let (from, to, saved) = (harness.file(node, LOGIN), harness.file(node % 3 + 1, LOGIN), harness.file(node, "saved"));
    let mut times = Vec::new();
    for _ in 0..15 {
        let old = text(&from);
        let (new, begun) = (format!("{old}- [ ] Step {}\n", old.len()), Instant::now());
        std::fs::write(&saved, &new).and_then(|()| std::fs::rename(&saved, &from))?;
        until("the save arrives", || text(&to) == new).await?;
        times.push(begun.elapsed().as_secs_f64() * 1_000.0);
        sleep(Duration::from_millis(50)).await;
    }
    let rate = |clients| {
        harness.json(&["bench", "--seconds", "2", "--clients", clients])?["ops_per_second"].as_f64().context("a rate")
    };
    Ok([median(times), rate("1")?, rate("64")?])
}
