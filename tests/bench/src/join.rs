//! What it costs to join a large cluster, on real processes: seconds, memory and disk, by the log and by a snapshot, and to start with that
//! much.
//!
//! `./x bench --dev join [TASKS [NODES [WRITES]]]` (1000000 3 1000): so many nodes hold so many tasks, each made by an
//! event of its own; another one joins while the log still has all of them. Then the data key is changed, which cuts the log, and the next joins by a
//! snapshot, is stopped in order and killed, and started again each time. While both join, so many writes a second go on.
//! `./x bench --join` does this with a release build.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use serde_json::Value;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use zyflow_client::{Client, Profile, Session};
use zyflow_machine::command::{Body, TaskField};
use zyflow_machine::id::RecordId;
use zyflow_tests::Harness;
use zyflow_tests::plenty::{TASKS_PER_CHANGE, accepted, fill};
use zyflow_tests::spare::Spare;
use zyflow_tests::usage::{bytes_in, memory_mib};

/// Longest wait for one step.
const WITHIN: Duration = Duration::from_mins(20);

/// Writers that go on while a node joins.
const WRITERS: usize = 16;

#[tokio::main]
pub async fn run(args: std::env::Args) -> anyhow::Result<()> {
    let mut args = args.map(|arg| arg.parse::<u64>());
    let mut or = |usual| args.next().unwrap_or(Ok(usual));
    let (tasks, nodes, writes) = (usize::try_from(or(1_000_000)?)?, or(3)?, or(1_000)?);
    let harness = Harness::start(nodes).await?;
    let client = harness.cluster.client().clone();
    let since = Instant::now();
    let made = fill(&client, tasks).await?;
    say("all nodes hold it", since);
    println!("  tasks {tasks}, events {}", tasks + tasks.div_ceil(TASKS_PER_CHANGE));
    settle(&harness).await?;
    for id in 1..=nodes {
        let pid = harness.cluster.pid(id).context("it runs")?;
        tell(&format!("node {id}"), pid, &harness.cluster.layout().data(id))?;
    }

    let (first, second) = (nodes + 1, nodes + 2);
    let steady = Steady::start(&client, &made, writes);
    let since = Instant::now();
    let by_log = join(&harness, first).await?;
    say(&format!("node {first} joined by the log"), since);
    tell(&format!("node {first}"), by_log.pid(), &harness.cluster.layout().data(first))?;
    steady.stop().await?;

    let since = Instant::now();
    cut_log(&harness, nodes).await?;
    say("the log was cut", since);
    let steady = Steady::start(&client, &made, writes);
    let since = Instant::now();
    let mut by_snapshot = join(&harness, second).await?;
    say(&format!("node {second} joined by a snapshot"), since);
    steady.stop().await?;
    let said = zyflow_tests::text(&by_snapshot.log);
    ensure!(said.contains("installed a snapshot"), "node {second} got no snapshot");
    tell(&format!("node {second}"), by_snapshot.pid(), &harness.cluster.layout().data(second))?;

    by_snapshot.terminate()?;
    let since = Instant::now();
    by_snapshot.start_again(&harness)?;
    ready(&harness, &by_snapshot, "local").await?;
    say(&format!("node {second} started after it was stopped in order"), since);
    by_snapshot.kill()?;
    let since = Instant::now();
    by_snapshot.start_again(&harness)?;
    ready(&harness, &by_snapshot, "local").await?;
    say(&format!("node {second} started after it was killed"), since);
    settle(&harness).await?;
    // The same past, on a node that joined by a snapshot, and one digest on all of them.
    let early = ["--at", "10", "-o", "json", "change", "list"];
    let alone = by_snapshot.profile(&harness)?;
    let (there, here) = (zyflow_tests::zyflow(Some(&alone), &early)?, harness.zyflow(&early)?);
    ensure!(there.code == 0 && there.out == here.out, "another past: {there:?} {here:?}");
    let everybody = everybody(&harness, &[&by_log, &by_snapshot])?;
    let verified = zyflow_tests::zyflow(Some(&everybody), &["--timeout", "10m", "verify"])?;
    println!("{}", verified.out.trim_end());
    ensure!(verified.code == 0, "{verified:?}");
    Ok(())
}

/// Writers that together write so often a second, as long as they are let.
struct Steady {
    stop: watch::Sender<bool>,
    writers: Vec<JoinHandle<anyhow::Result<(u64, Duration)>>>,
    begun: Instant,
}

impl Steady {
    fn start(client: &Client, tasks: &[RecordId], per_second: u64) -> Self {
        let (stop, stopped) = watch::channel(false);
        let write = |slot: usize| {
            let session = Session::new(client.clone(), "steady".to_owned(), slot);
            let (task, stopped) = (tasks[slot], stopped.clone());
            let pause = Duration::from_secs(u64::try_from(WRITERS).unwrap_or(u64::MAX))
                / u32::try_from(per_second).unwrap_or(1);
            tokio::spawn(async move {
                let (mut count, mut longest) = (0, Duration::ZERO);
                let mut pace = tokio::time::interval(pause);
                while !*stopped.borrow() {
                    pace.tick().await;
                    let fields = vec![TaskField::Note(count.to_string())];
                    let since = Instant::now();
                    accepted(&session, Body::SetTask { task, expected: None, fields, mark: None }).await?;
                    (count, longest) = (count + 1, longest.max(since.elapsed()));
                }
                Ok((count, longest))
            })
        };
        let writers = if per_second == 0 { Vec::new() } else { (0..WRITERS).map(write).collect() };
        Self { stop, writers, begun: Instant::now() }
    }

    async fn stop(self) -> anyhow::Result<()> {
        self.stop.send_replace(true);
        let (mut count, mut longest) = (0, Duration::ZERO);
        for writer in self.writers {
            let (wrote, waited) = writer.await??;
            (count, longest) = (count + wrote, longest.max(waited));
        }
        let rate = Duration::from_secs(count).as_secs_f64() / self.begun.elapsed().as_secs_f64();
        println!("  meanwhile {rate:.0} writes a second, the slowest took {} ms", longest.as_millis());
        Ok(())
    }
}

/// A profile of those that were first and of those that joined.
fn everybody(harness: &Harness, joined: &[&Spare]) -> anyhow::Result<PathBuf> {
    let mut profile = Profile::load(&harness.cluster.layout().profile())?;
    profile.endpoints.extend(joined.iter().map(|spare| spare.api.clone()));
    let path = harness.folder().join("everybody.toml");
    std::fs::write(&path, toml::to_string(&profile)?)?;
    Ok(path)
}

fn say(what: &str, since: Instant) {
    println!("{what}: {:.1} s", since.elapsed().as_secs_f64());
}

/// Resident memory of a process, now and at most, and what its data take on disk.
fn tell(name: &str, pid: u32, data: &Path) -> anyhow::Result<()> {
    let ((now, most), disk) = (memory_mib(pid)?, bytes_in(data)? >> 20);
    println!("  {name}: resident {now} MiB, at most {most} MiB; on disk {disk} MiB");
    Ok(())
}

/// Starts a node and makes it a learner that has everything; `zyflow cluster add` waits for that.
async fn join(harness: &Harness, id: u64) -> anyhow::Result<Spare> {
    let spare = Spare::start(harness, id)?;
    let number = id.to_string();
    let said = harness.zyflow(&["--timeout", "20m", "cluster", "add", &number, &spare.peer, "--api", &spare.api])?;
    ensure!(said.code == 0, "{said:?}");
    // What has arrived isn't applied yet: the node itself must answer for all that was acknowledged.
    ready(harness, &spare, "linearizable").await?;
    Ok(spare)
}

/// Changes the data key: for that each node builds a snapshot and cuts its log, however little was written.
async fn cut_log(harness: &Harness, nodes: u64) -> anyhow::Result<()> {
    let key = harness.folder().join("new.key");
    harness.json(&["key", "rotate", "--key", key.to_str().context("a path")?])?;
    // The next node needs it.
    std::fs::copy(&key, harness.cluster.layout().dir().join("keys/data.key"))?;
    let has_cut = |id| zyflow_tests::text(&harness.cluster.layout().log(id)).contains("cutting the log");
    let since = Instant::now();
    while !(1..=nodes).all(has_cut) {
        ensure!(since.elapsed() < WITHIN, "the log wasn't cut");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    Ok(())
}

fn members(harness: &Harness) -> anyhow::Result<Vec<Value>> {
    let said = harness.zyflow(&["-o", "json", "cluster", "status"])?;
    ensure!(said.code == 0, "{said:?}");
    Ok(serde_json::from_str(&said.out)?)
}

/// Waits until no node is behind.
async fn settle(harness: &Harness) -> anyhow::Result<()> {
    let since = Instant::now();
    loop {
        let lags: Vec<Option<u64>> = members(harness)?.iter().map(|member| member["lag"].as_u64()).collect();
        if lags.iter().all(|lag| *lag == Some(0)) {
            return Ok(());
        }
        ensure!(since.elapsed() < WITHIN, "nodes stay behind: {lags:?}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// Waits until the node itself answers, as fresh as that.
async fn ready(harness: &Harness, spare: &Spare, consistency: &str) -> anyhow::Result<()> {
    let since = Instant::now();
    let profile = spare.profile(harness)?;
    loop {
        let said = zyflow_tests::zyflow(Some(Path::new(&profile)), &["--consistency", consistency, "project", "list"])?;
        if said.code == 0 {
            return Ok(());
        }
        ensure!(since.elapsed() < WITHIN, "it doesn't serve: {said:?}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}
