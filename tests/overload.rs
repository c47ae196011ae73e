//! Callers who send far more than a node can take don't keep it from sending and hearing heartbeats.

use std::time::Duration;

use zyflow_tests::Harness;
use zyflow_tests::flood::Flood;
use zyflow_tests::plenty::{BATCH, batch, fill};

/// Batches that are sent at once: a development build needs several election timeouts to read them.
const BATCHES: usize = 24_000;

#[tokio::test(flavor = "current_thread")]
async fn a_flood_of_commands_causes_no_election() -> anyhow::Result<()> {
    let mut harness = Harness::start(3).await?;
    let tasks = fill(harness.cluster.client(), 1_000).await?;
    let leader = harness.cluster.wait_for_leader().await?;
    let term = harness.term().await?;

    let mut flood = Flood::of(&harness, leader)?;
    for number in 0..BATCHES {
        flood.send(batch(&tasks, number * BATCH), Duration::ZERO)?;
    }
    let answers = flood.answers().await?;

    let counts: Vec<_> = answers.iter().map(|(answer, times)| (answer.as_str(), times.len())).collect();
    assert_eq!(harness.term().await?, term, "{counts:?}");
    assert_eq!(counts.iter().map(|(_, count)| count).sum::<usize>(), BATCHES);
    assert!(answers.contains_key("Decided") && answers.contains_key("Overloaded"), "{counts:?}");
    assert!(!answers.contains_key("NoQuorum"), "{counts:?}");
    Ok(harness.cluster.stop().await?)
}
