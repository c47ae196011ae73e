//! A node that is alone says so: `/readyz`, the metrics and `zyflow status` name no leader that hears no majority.

use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use zyflow_client::dev::{DevCluster, DevConfig};
use zyflow_jepsen::http::get;

const NODES: [u64; 3] = [1, 2, 3];

const WITHIN: Duration = Duration::from_mins(1);

#[tokio::test]
async fn a_node_that_is_alone_is_not_ready_whether_it_led_or_followed() -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let test = std::env::current_exe()?;
    let binaries = test.parent().and_then(Path::parent).context("a test lies in TARGET/PROFILE/deps")?;
    let config = DevConfig { dir: folder.path().join("dev"), nodes: Some(3), zyflowd: Some(binaries.join("zyflowd")) };
    let mut cluster = DevCluster::start(config).await?;
    let zyflow = binaries.join("zyflow");
    for has_led in [true, false] {
        all_are_ready(&cluster).await?;
        let leader = cluster.wait_for_leader().await?;
        let alone = if has_led { leader } else { leader % 3 + 1 };
        let others = NODES.into_iter().filter(|node| *node != alone);
        for other in others.clone() {
            cluster.kill(other).await?;
        }
        let said = until(&cluster, alone, "503").await?;
        ensure!(said.contains("no leader with a quorum"), "{said}");
        let metrics = get(&cluster, alone, "/metrics")?;
        ensure!(metrics.contains("zyflow_raft_has_leader 0"), "{metrics}");
        ensure!(metrics.contains("zyflow_raft_is_leader 0"), "{metrics}");
        let shown = status(&cluster, &zyflow)?;
        ensure!(shown.contains(r#""leader":null"#) && !shown.contains(r#""role":"leader""#), "{shown}");
        for other in others {
            cluster.restart(other).await?;
        }
    }
    all_are_ready(&cluster).await?;
    let shown = status(&cluster, &zyflow)?;
    ensure!(shown.matches(r#""role":"leader""#).count() == 1, "{shown}");
    cluster.stop().await?;
    Ok(())
}

async fn all_are_ready(cluster: &DevCluster) -> anyhow::Result<()> {
    for node in NODES {
        until(cluster, node, "200").await?;
    }
    Ok(())
}

/// Waits until `/readyz` of a node answers with a status, and gives all that it says.
async fn until(cluster: &DevCluster, node: u64, status: &str) -> anyhow::Result<String> {
    let since = Instant::now();
    loop {
        let said = get(cluster, node, "/readyz")?;
        if said.starts_with(&format!("HTTP/1.1 {status}")) {
            return Ok(said);
        }
        ensure!(since.elapsed() < WITHIN, "node {node} isn't {status}: {said}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// What `zyflow status` shows, without blanks.
fn status(cluster: &DevCluster, zyflow: &Path) -> anyhow::Result<String> {
    let mut command = Command::new(zyflow);
    command.arg("--profile").arg(cluster.layout().profile()).args(["-o", "json", "status"]);
    let shown = String::from_utf8(command.output()?.stdout)?;
    Ok(shown.split_whitespace().collect())
}
