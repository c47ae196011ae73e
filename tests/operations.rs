//! What operators rely on, on real nodes: metrics, traces, breakers, parts that hang, the modes of a checkout, and the former HTTP interface.

mod hangs;
mod isolation;
mod legacy_api;
mod metrics;
mod modes;
mod services;

use std::path::Path;
use std::str::FromStr;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use zyflow_tests::{Harness, WITHIN, text, until};

/// The file of the demo's change.
const LOGIN: &str = "openspec/changes/add-login/tasks.md";

/// A cluster with rights whose checkouts all have the demo's change.
pub async fn start(nodes: u64) -> anyhow::Result<Harness> {
    let harness = Harness::start(nodes).await?;
    until("a cluster with rights", || harness.json(&["auth", "grant", "dev", "admin"]).is_ok()).await?;
    Ok(harness)
}

/// `HOST:PORT` of the first node's HTTP port.
pub fn http(harness: &Harness) -> anyhow::Result<String> {
    Ok(format!("127.0.0.1:{}", harness.cluster.layout().ports(1).context("a node")?.http))
}

/// Binds a folder, which is made if it isn't there.
fn bind(harness: &Harness, folder: &Path, options: &[&str]) -> anyhow::Result<()> {
    std::fs::create_dir_all(folder)?;
    harness.json(&[&["checkout", "add", &folder.to_string_lossy()], options].concat()).map(drop)
}

/// The first node's `/metrics`.
async fn page(harness: &Harness) -> anyhow::Result<String> {
    Ok(reqwest::get(format!("http://{}/metrics", http(harness)?)).await?.text().await?)
}

fn value_in<T: FromStr>(page: &str, series: &str) -> Option<T> {
    page.lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' ')?.parse().ok())
}

async fn metric<T: FromStr>(harness: &Harness, series: &str) -> anyhow::Result<T> {
    value_in(&page(harness).await?, series).with_context(|| format!("there is no {series}"))
}

/// Waits until these series have these values, all at once.
async fn until_metrics(harness: &Harness, wanted: &[(&str, u64)]) -> anyhow::Result<()> {
    let since = Instant::now();
    loop {
        let page = page(harness).await?;
        let found: Vec<Option<u64>> = wanted.iter().map(|(series, _)| value_in(&page, series)).collect();
        if wanted.iter().zip(&found).all(|((_, value), found)| *found == Some(*value)) {
            return Ok(());
        }
        ensure!(since.elapsed() < WITHIN, "the metrics are {found:?} instead of {wanted:?}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

async fn until_has(file: &Path, words: &str) -> anyhow::Result<()> {
    until(&format!("`{words}` in {}", file.display()), || text(file).contains(words)).await
}
