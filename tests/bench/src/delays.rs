//! What holds the consensus thread, on real processes: the longest that its work has waited, while large things are done.
//!
//! `./x bench --dev delays [TASKS [FILES]]` (100000 10000): for each of these a new cluster of three nodes, whose metrics are
//! asked for afterwards. A change of 80,000 tasks is made and deleted; a state of so many tasks is rolled back while `zyflow verify` runs without a
//! pause; so many task files are bound on one node and written on another. `./x bench --delays` does this with a release build.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::ensure;
use zyflow_client::Session;
use zyflow_machine::command::Body;
use zyflow_tests::delays::{delay, http_ports};
use zyflow_tests::plans::{LOOK_INTERVAL, WITHIN, bind, count, make};
use zyflow_tests::plenty::{accepted, fill, fill_change};
use zyflow_tests::{Harness, check};

/// Tasks of one file: nearly as many as fit into its size limit.
const IN_ONE_CHANGE: usize = 80_000;

/// Nodes of each cluster.
const NODES: u64 = 3;

/// How often the metrics are asked for: they tell the longest wait of the last minute.
const LOOK: Duration = Duration::from_secs(20);

#[tokio::main]
pub async fn run(args: std::env::Args) -> anyhow::Result<()> {
    let mut args = args.map(|arg| arg.parse::<usize>());
    let (tasks, files) = (args.next().unwrap_or(Ok(100_000))?, args.next().unwrap_or(Ok(10_000))?);
    println!("{:<58} {:>8} {:>24}", "", "seconds", "longest wait, each node");
    one_change().await?;
    rollback(tasks).await?;
    many_files(files).await
}

async fn one_change() -> anyhow::Result<()> {
    let harness = Harness::start(NODES).await?;
    let session = Session::new(harness.cluster.client().clone(), "filler".to_owned(), 0);
    let project = accepted(&session, Body::CreateProject { name: "one".to_owned(), files: Vec::new() }).await?[0];
    let (begun, watch) = (Instant::now(), Watch::start(&harness)?);
    let change = fill_change(&session, project, "tasks.md", 0..IN_ONE_CHANGE).await?[0];
    let base = harness.cluster.client().revision(zyflow_tests::plenty::NOW).await?;
    accepted(&session, Body::DeleteChange { change, base }).await?;
    watch.say(&format!("a change of {IN_ONE_CHANGE} tasks is made and deleted"), begun).await
}

async fn rollback(tasks: usize) -> anyhow::Result<()> {
    let harness = Harness::start(NODES).await?;
    let watch = Watch::start(&harness)?;
    let begun = Instant::now();
    check(&harness.zyflow(&["point", "create", "before"])?, 0, &[]);
    fill(harness.cluster.client(), tasks).await?;
    watch.say(&format!("{tasks} tasks are made, 10,000 at a time"), begun).await?;
    check(&harness.zyflow(&["point", "create", "after"])?, 0, &[]);
    let watch = Watch::start(&harness)?;
    let begun = Instant::now();
    let is_done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let verifying = scope.spawn(|| {
            let mut runs = 0;
            while !is_done.load(Ordering::Relaxed) {
                check(&harness.zyflow(&["--timeout", "5m", "verify"])?, 0, &[]);
                runs += 1;
            }
            anyhow::Ok(runs)
        });
        let back = ["before", "after"].map(|point| harness.zyflow(&["--timeout", "5m", "rollback", point, "--yes"]));
        is_done.store(true, Ordering::Relaxed);
        for said in back {
            check(&said?, 0, &[]);
        }
        let runs = verifying.join().map_err(|_| anyhow::anyhow!("verify panicked"))??;
        ensure!(runs > 0, "verify didn't run");
        anyhow::Ok(())
    })?;
    watch.say(&format!("{tasks} tasks go by a rollback, come by one; verify runs"), begun).await
}

async fn many_files(files: usize) -> anyhow::Result<()> {
    let harness = Harness::start(NODES).await?;
    let [from, to] = ["from", "to"].map(|name| harness.folder().join(name));
    std::fs::create_dir(&to)?;
    make(&from, files)?;
    let (begun, watch) = (Instant::now(), Watch::start(&harness)?);
    check(&harness.zyflow(&["project", "create", "many"])?, 0, &[]);
    bind(&harness, "1", &from)?;
    bind(&harness, "2", &to)?;
    while count(&to.join("openspec/changes"))? < files {
        ensure!(begun.elapsed() < WITHIN, "{files} files aren't there after {WITHIN:?}");
        tokio::time::sleep(LOOK_INTERVAL).await;
    }
    watch.say(&format!("{files} task files are bound, and written elsewhere"), begun).await
}

/// Asks the nodes for their longest waits until it is told to say them.
struct Watch {
    stop: tokio::sync::oneshot::Sender<()>,
    watching: tokio::task::JoinHandle<anyhow::Result<Vec<Duration>>>,
}

impl Watch {
    fn start(harness: &Harness) -> anyhow::Result<Self> {
        let ports = http_ports(harness)?;
        let (stop, mut stopped) = tokio::sync::oneshot::channel();
        let watching = tokio::spawn(async move {
            let mut longest = vec![Duration::ZERO; ports.len()];
            loop {
                let is_last = tokio::time::timeout(LOOK, &mut stopped).await.is_ok();
                for (longest, port) in longest.iter_mut().zip(&ports) {
                    *longest = delay(*port).await?.max(*longest);
                }
                if is_last {
                    return Ok(longest);
                }
            }
        });
        Ok(Self { stop, watching })
    }

    async fn say(self, what: &str, begun: Instant) -> anyhow::Result<()> {
        let seconds = begun.elapsed().as_secs_f64();
        drop(self.stop);
        let waits: Vec<String> = self.watching.await??.iter().map(|wait| format!("{} ms", wait.as_millis())).collect();
        println!("{what:<58} {seconds:>8.1} {:>24}", waits.join(", "));
        Ok(())
    }
}
