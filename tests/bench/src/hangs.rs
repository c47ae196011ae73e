//! `./x bench --hangs [ROUNDS]`: commits and a healthy checkout while parts of the leader hang, as ratios to the same cluster when nothing does.

#[path = "../../operations/hangs.rs"]
mod faults;

use anyhow::anyhow;
use faults::{Hangs, Part};
use zyflow_tests::{Harness, median, plans};

/// In the order in which they are measured, from the moment when all hang.
const FIGURES: [&str; 4] = [
    "writes a second, 1 client, at once",
    "writes a second, 64 clients",
    "ms from a save to another checkout",
    "writes a second, 1 client, once the watcher's stream is full",
];

#[tokio::main]
pub async fn run(mut args: std::env::Args) -> anyhow::Result<()> {
    let rounds: usize = args.next().map_or(Ok(7), |rounds| rounds.parse())?;
    let mut harness = Harness::start(3).await?;
    let mut hangs = Hangs::prepare(&mut harness).await?.map_err(|reason| anyhow!(reason))?;
    // Not counted: it makes the tasks.
    harness.rate(&["--seconds", "1"])?;
    let mut pairs = Vec::new();
    for round in 1..=rounds {
        let quiet = measure(&harness, hangs.node).await?;
        for part in Part::ALL {
            hangs.begin(&harness, part).await?;
        }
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

async fn measure(harness: &Harness, node: u64) -> anyhow::Result<[f64; 4]> {
    let rate = |clients| harness.rate(&["--seconds", "2", "--clients", clients]);
    Ok([rate("1")?, rate("64")?, plans::save_ms(harness, node).await?, rate("1")?])
}
