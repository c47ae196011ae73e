//! Ten times as many batches as the cluster takes, from callers that don't slow down when they are refused.

use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use zyflow_client::Session;
use zyflow_tests::delays::{delay, http_ports};
use zyflow_tests::flood::Flood;
use zyflow_tests::plenty::{BATCH, accepted, batch, fill};
use zyflow_tests::usage::memory_mib;
use zyflow_tests::{Harness, WITHIN};

use super::edit;

/// Edits by which it is found out what the cluster takes.
const TRIAL_EDITS: usize = 200_000;

/// It is normal again once a batch takes less than this.
const NORMAL: Duration = Duration::from_millis(20);

/// Floods the leader of one cluster, and a follower of another.
pub async fn run(seconds: u32) -> anyhow::Result<()> {
    flood("the leader", seconds, |leader| leader).await?;
    flood("a follower", seconds, |leader| leader % 3 + 1).await
}

async fn flood(whom: &str, seconds: u32, choose: fn(u64) -> u64) -> anyhow::Result<()> {
    let mut harness = Harness::start(3).await?;
    let node = choose(harness.cluster.wait_for_leader().await?);
    let pid = harness.cluster.pid(node).context("it runs")?;
    let tasks = fill(harness.cluster.client(), 10_000).await?;
    let rate = edit(&harness, &tasks, 0..TRIAL_EDITS).await?;
    println!("ten times {rate:.0} edits a second go to {whom}, which has {} MiB", memory_mib(pid)?.0);

    let term = harness.term().await?;
    let mut flood = Flood::of(&harness, node)?;
    let apart = Duration::from_secs_f64(f64::from(u32::try_from(BATCH)?) / (10.0 * rate));
    let mut due = Duration::ZERO;
    for second in 1..=seconds {
        while due.as_secs() < second.into() {
            tokio::time::sleep_until((flood.begun + due).into()).await;
            flood.send(batch(&tasks, flood.sent * BATCH), due)?;
            due += apart;
        }
        if second.is_multiple_of(10) {
            println!("after {second} s: it has {} MiB", memory_mib(pid)?.0);
        }
    }

    let session = Session::new(harness.cluster.client().clone(), "probe", 0);
    let (end, sent) = (flood.begun + due, flood.sent);
    let mut took = NORMAL;
    while took >= NORMAL {
        ensure!(end.elapsed() < WITHIN, "a batch still takes {took:?}, {WITHIN:?} after the load has ended");
        let since = Instant::now();
        accepted(&session, batch(&tasks, 0)).await?;
        took = since.elapsed();
    }
    println!("normal again after {:.1?}; it had {} MiB at most", end.elapsed(), memory_mib(pid)?.1);
    for (answer, times) in flood.answers().await? {
        let [p50, p99] = [50, 99].map(|percent| times[times.len() * percent / 100]);
        println!("{answer}: {} of {sent} batches, p50 {p50:.1?}, p99 {p99:.1?}", times.len());
    }
    let delays = futures::future::try_join_all(http_ports(&harness)?.into_iter().map(delay)).await?;
    println!("the longest wait on the consensus thread of each node: {delays:.0?}");
    ensure!(harness.term().await? == term, "the load has caused an election");
    Ok(harness.cluster.stop().await?)
}
