//! `./x bench --vs etcd [SECONDS]`: durable writes and linearizable reads of three nodes, ours and etcd's in turn.
//!
//! Only ours have TLS and seal what they store. Each gets the number of connections with which a short trial finds it fastest. Reads, which have
//! no checkpoints to meet, get a quarter of the time.

mod etcd;

use std::time::Duration;

use anyhow::{Context, ensure};
use zyflow_tests::Harness;

const TRIAL: Duration = Duration::from_secs(1);

struct Figures {
    rate: f64,
    p50_ms: f64,
    p99_ms: f64,
}

#[tokio::main(flavor = "current_thread")]
pub async fn run(mut args: std::env::Args) -> anyhow::Result<()> {
    ensure!(args.next().as_deref() == Some("etcd"), "write `./x bench --vs etcd [SECONDS]`: there is no other peer");
    let seconds = args.next().unwrap_or_else(|| "60".to_owned());
    let seconds: u64 = seconds.parse().context("SECONDS must be a number")?;
    let harness = Harness::start(3).await?;
    let etcd = etcd::Etcd::start(harness.folder()).await?;
    println!("ZyFlow / etcd {}, writes for {seconds} s each", etcd.version);
    for (what, is_read, seconds) in [("writes", false, seconds), ("linearizable reads", true, seconds.div_ceil(4))] {
        let length = Duration::from_secs(seconds);
        for clients in [1, 64, 256] {
            let theirs = async |connections, length| etcd.load(clients, connections, is_read, length).await;
            let ours = async |connections, length| bench(&harness, clients, connections, is_read, length);
            let (theirs, ours) =
                (at_its_best(clients, length, theirs).await?, at_its_best(clients, length, ours).await?);
            println!(
                "{what}, {clients} at once: {:.0} / {:.0} a second, {:.2} times as many; p50 {:.1} / {:.1} ms, p99 {:.1} / {:.1} ms",
                ours.rate,
                theirs.rate,
                ours.rate / theirs.rate,
                ours.p50_ms,
                theirs.p50_ms,
                ours.p99_ms,
                theirs.p99_ms
            );
        }
    }
    Ok(harness.cluster.stop().await?)
}

/// Measures with the number of connections that is fastest in a trial.
async fn at_its_best(
    clients: usize,
    length: Duration,
    load: impl AsyncFn(usize, Duration) -> anyhow::Result<Figures>,
) -> anyhow::Result<Figures> {
    let mut best = (0.0, 1);
    for connections in [1, 4, 16].into_iter().filter(|connections| *connections < clients) {
        let rate = load(connections, TRIAL).await?.rate;
        if rate > best.0 {
            best = (rate, connections);
        }
    }
    load(best.1, length).await
}

fn bench(
    harness: &Harness,
    clients: usize,
    connections: usize,
    is_read: bool,
    length: Duration,
) -> anyhow::Result<Figures> {
    let read: &[&str] = if is_read { &["--read", "linearizable"] } else { &[] };
    let args = format!("bench --seconds {} --clients {clients} --conns {connections}", length.as_secs());
    let said = harness.json(&[&args.split(' ').collect::<Vec<_>>(), read].concat())?;
    ensure!(said["errors"] == 0, "{said}");
    let figure = |name: &str| said[name].as_f64().context("a figure");
    Ok(Figures {
        rate: figure("ops_per_second")?,
        p50_ms: figure("p50_us")? / 1_000.0,
        p99_ms: figure("p99_us")? / 1_000.0,
    })
}
