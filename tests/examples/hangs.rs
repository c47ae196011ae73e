//! `./x bench --hangs [ROUNDS]`: commits and a healthy checkout while parts of the leader hang, as ratios to the same cluster when nothing does.

#[path = "../operations/hangs.rs"]
mod hangs;

use anyhow::Context;
use zyflow_tests::{Harness, median, plans};

const FIGURES: [&str; 3] =
    ["ms from a save to another checkout", "writes a second, 1 client", "writes a second, 64 clients"];

/// With the writes that come before a measurement, the 10 s after which a query rests for commits.
const UNTIL_LONG: std::time::Duration = std::time::Duration::from_secs(8);

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let rounds: usize = std::env::args().nth(1).map_or(Ok(7), |rounds| rounds.parse())?;
    let mut harness = Harness::start(3).await?;
    let mut hangs = hangs::Hangs::prepare(&mut harness).await?.context("it needs root, loop devices and ntfs-3g")?;
    let mut pairs = Vec::new();
    for round in 1..=rounds {
        let quiet = measure(&harness, hangs.node).await?;
        hangs.begin(&harness)?;
        tokio::time::sleep(UNTIL_LONG).await;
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
    let rate = |clients| harness.rate(&["--seconds", "2", "--clients", clients]);
    // Not counted: meanwhile the watcher's stream fills.
    rate("64")?;
    Ok([plans::save_ms(harness, node).await?, rate("1")?, rate("64")?])
}
