//! A burst of large commands, from callers that wait as long as a node lets them.

use std::time::Duration;

use anyhow::{Context, ensure};
use zyflow_machine::command::{Body, TaskField};
use zyflow_tests::Harness;
use zyflow_tests::delays::{delay, http_ports};
use zyflow_tests::flood::Flood;
use zyflow_tests::plenty::fill;
use zyflow_tests::usage::memory_mib;

/// The largest note.
const NOTE_BYTES: usize = 64 << 10;

/// The longest deadline that a node grants.
const PATIENCE: Duration = Duration::from_mins(2);

/// Sends so many notes to the leader of one cluster, and to a follower of another.
pub async fn run(notes: usize) -> anyhow::Result<()> {
    burst("the leader", notes, |leader| leader).await?;
    burst("a follower", notes, |leader| leader % 3 + 1).await
}

async fn burst(whom: &str, notes: usize, choose: fn(u64) -> u64) -> anyhow::Result<()> {
    let mut harness = Harness::start(3).await?;
    let node = choose(harness.cluster.wait_for_leader().await?);
    let pid = harness.cluster.pid(node).context("it runs")?;
    let tasks = fill(harness.cluster.client(), notes).await?;
    println!("{} MiB of notes go to {whom}, which has {} MiB", (notes * NOTE_BYTES) >> 20, memory_mib(pid)?.0);

    let term = harness.term().await?;
    let mut flood = Flood::of(&harness, node)?;
    flood.patience = PATIENCE;
    for task in tasks {
        let fields = vec![TaskField::Note("n".repeat(NOTE_BYTES))];
        flood.send(Body::SetTask { task, expected: None, fields, mark: None }, Duration::ZERO)?;
    }
    for (answer, times) in flood.answers().await? {
        println!("{answer}: {} of {notes} notes, the last after {:.1?}", times.len(), times[times.len() - 1]);
    }
    println!("it had {} MiB at most", memory_mib(pid)?.1);
    let delays = futures::future::try_join_all(http_ports(&harness)?.into_iter().map(delay)).await?;
    println!("the longest wait on the consensus thread of each node: {delays:.0?}");
    ensure!(harness.term().await? == term, "the load has caused an election");
    Ok(harness.cluster.stop().await?)
}
