//! What operators rely on, on real nodes: traces, breakers, parts that hang, the modes of a checkout, and the former HTTP interface.

#[path = "operations/former.rs"]
mod former;
#[path = "operations/hangs.rs"]
mod hangs;
#[path = "operations/isolation.rs"]
mod isolation;
#[path = "operations/modes.rs"]
mod modes;
#[path = "operations/services.rs"]
mod services;

use anyhow::Context;
use zyflow_tests::{Harness, text, until};

/// The file of the demo's change.
const LOGIN: &str = "openspec/changes/add-login/tasks.md";

/// A cluster with rights whose checkouts all have the demo's change.
async fn start(nodes: u64) -> anyhow::Result<Harness> {
    let harness = Harness::start(nodes).await?;
    until("a cluster with rights", || harness.json(&["auth", "grant", "dev", "admin"]).is_ok()).await?;
    Ok(harness)
}

/// `HOST:PORT` of the first node's HTTP port.
fn http(harness: &Harness) -> anyhow::Result<String> {
    Ok(format!("127.0.0.1:{}", harness.cluster.layout().ports(1).context("a node")?.http))
}

async fn until_has(file: &std::path::Path, words: &str) -> anyhow::Result<()> {
    until(&format!("`{words}` in {}", file.display()), || text(file).contains(words)).await
}
