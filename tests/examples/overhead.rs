//! `./x bench --overhead [ROUNDS]`: writes a second with metrics and traces, as ratios to a cluster without both.
//!
//! The clusters work at the same time and share the processors, since the speed of a machine changes by more than that cost from one second to
//! the next. The second is like the first, and shows what is noise.

use anyhow::anyhow;
use zyflow_tests::{Harness, median};

/// Name, whether it measures, and of how many revisions it traces one.
const CLUSTERS: [(&str, bool, Option<u32>); 4] = [
    ("neither", false, None),
    ("neither, again", false, None),
    ("metrics, and traces of one revision in 100 (the default)", true, Some(100)),
    ("metrics, and traces of all", true, Some(1)),
];

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let rounds: usize = std::env::args().nth(1).map_or(Ok(24), |rounds| rounds.parse())?;
    let collector = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
    let address = collector.local_addr()?;
    tokio::spawn(axum::serve(collector, axum::Router::new().fallback(async |_: bytes::Bytes| ())).into_future());
    let mut clusters = Vec::new();
    for (_, measure, one_in) in CLUSTERS {
        let traces = one_in
            .map(|one_in| format!("\n[traces]\nendpoint = \"http://{address}/\"\none_in = {one_in}\n"))
            .unwrap_or_default();
        let mut harness = Harness::start(3).await?;
        harness
            .configure(|config| config.replace("[http]\n", &format!("[http]\nmeasure = {measure}\n")) + &traces)
            .await?;
        clusters.push(harness);
    }
    let mut all = Vec::new();
    for round in 0..rounds {
        let rates = std::thread::scope(|scope| {
            let rate = |harness: &Harness| harness.rate(&["--seconds", "4", "--clients", "64"]);
            let running: Vec<_> = clusters.iter().map(|harness| scope.spawn(move || rate(harness))).collect();
            let ended = running.into_iter().map(|run| run.join().map_err(|_| anyhow!("a measurement panicked"))?);
            ended.collect::<anyhow::Result<Vec<f64>>>()
        })?;
        eprintln!("round {} of {rounds}: {rates:.0?}", round + 1);
        all.push(rates);
    }
    for (which, (harness, (name, ..))) in clusters.into_iter().zip(CLUSTERS).enumerate() {
        let rate = median(all.iter().map(|rates| rates[which]).collect());
        let ratio = median(all.iter().map(|rates| rates[which] / rates[0]).collect());
        println!("{name}: {rate:.0} writes a second, {ratio:.3} times as many as the first");
        harness.cluster.stop().await?;
    }
    Ok(())
}
