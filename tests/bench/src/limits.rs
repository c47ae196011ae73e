//! `./x bench --batches [EDITS]`, `--bounds [SECONDS]`, `--overload [SECONDS]`, `--large [NOTES]` and `--growth [TASKS]`: three nodes at their limits.

mod bounds;
mod compression;
mod growth;
mod large;
mod overload;

use std::ops::Range;
use std::time::Instant;

use anyhow::{Context, bail};
use futures::{StreamExt, TryStreamExt};
use zyflow_client::Session;
use zyflow_machine::id::RecordId;
use zyflow_tests::plenty::{BATCH, NOW, accepted, batch, fill};
use zyflow_tests::usage::bytes_in;
use zyflow_tests::{Harness, WITHIN};

/// Commands under way at once.
const UNDER_WAY: usize = 16;

/// Edits between two lines that say how far it is.
const PROGRESS_EDITS: usize = 250_000;

#[tokio::main(flavor = "current_thread")]
pub async fn run(mut args: std::env::Args) -> anyhow::Result<()> {
    let what = args.next().unwrap_or_default();
    let size: Option<usize> = args.next().map(|size| size.parse()).transpose().context("the size must be a number")?;
    match (what.as_str(), size) {
        (_, Some(0)) => bail!("the size must be above 0"),
        ("--batches", _) => batches(size.unwrap_or(1_000_000).next_multiple_of(BATCH)).await,
        ("--bounds", _) => bounds::run(u64::try_from(size.unwrap_or(3))?).await,
        ("--overload", _) => overload::run(u32::try_from(size.unwrap_or(60))?).await,
        ("--large", _) => large::run(size.unwrap_or(16_384)).await,
        ("--growth", _) => growth::run(size.unwrap_or(1_000_000).next_multiple_of(100_000)).await,
        _ => bail!("write --batches, --bounds, --overload, --large or --growth"),
    }
}

/// How fast edits are recorded in batches, and the room that each takes.
async fn batches(edits: usize) -> anyhow::Result<()> {
    let harness = Harness::start(3).await?;
    let tasks = fill(harness.cluster.client(), 10_000).await?;
    println!(
        "{:.0} edits a second, until the SQLite of all three nodes has them",
        edit(&harness, &tasks, 0..edits).await?
    );
    let data = harness.cluster.layout().data(1);
    harness.cluster.stop().await?;
    for part in ["tables", "log", "snapshots"] {
        let bytes = bytes_in(&data.join(part))?;
        println!("{part}: {} MiB, {} bytes for each edit", bytes >> 20, bytes / u64::try_from(edits)?);
    }
    compression::tell()
}

/// Makes these edits, and says how many a second that were until the SQLite of every node had them.
async fn edit(harness: &Harness, tasks: &[RecordId], edits: Range<usize>) -> anyhow::Result<f64> {
    let client = harness.cluster.client();
    let (session, begun) = (Session::new(client.clone(), "editor", 0), Instant::now());
    let commands = futures::stream::iter(edits.clone().step_by(BATCH)).map(|first| {
        if first > edits.start && first.is_multiple_of(PROGRESS_EDITS) {
            eprintln!("{first} of {} edits", edits.end);
        }
        accepted(&session, batch(tasks, first))
    });
    commands.buffered(UNDER_WAY).map_ok(drop).try_collect::<()>().await?;
    let newest = client.revision(NOW).await?;
    for node in 0..client.endpoints().len() {
        while client.node_status(node, WITHIN).await?.flushed < newest.0 {
            tokio::time::sleep(std::time::Duration::from_millis(5)).await;
        }
    }
    Ok(f64::from(u32::try_from(edits.len())?) / begun.elapsed().as_secs_f64())
}
