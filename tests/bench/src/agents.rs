//! What a thousand workstations cost three nodes, and how long they wait for each other.
//!
//! `./x bench --dev agents [WORKSTATIONS [PROJECTS [EDITS [SECONDS]]]]` (1000 50 100 30): so many workstations follow so many
//! projects, each over a connection of its own. In each project two of them are whole agents with a folder; an edit is saved in one, and timed until its
//! bytes are in the other. Then a node is killed and started again, and last one workstation comes back after 100,000 events.
//! `./x bench --agents` does this with a release build.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use zyflow_client::agent::{self, Followed, Places, Standing};
use zyflow_client::{Client, Profile, Session};
use zyflow_machine::command::{Body, TaskField};
use zyflow_machine::id::{RecordId, Revision};
use zyflow_supervisor::list::{Binding, List, Policy};
use zyflow_tests::plenty::{accepted, fill_change};
use zyflow_tests::{Harness, text};

/// Longest wait for one step.
const WITHIN: Duration = Duration::from_mins(5);

/// Tasks of each project, in one file.
const TASKS: usize = 40;

/// Events that pass while somebody is away.
const EVENTS: usize = 100_000;

const FILE: &str = "tasks.md";

#[tokio::main]
pub async fn run(args: std::env::Args) -> anyhow::Result<()> {
    let mut args = args.map(|arg| arg.parse::<usize>());
    let mut or = |usual| args.next().unwrap_or(Ok(usual));
    let (workstations, projects, edits, seconds) = (or(1_000)?, or(50)?, or(100)?, or(30)?);
    ensure!(workstations >= 2 * projects, "each project needs two workstations at least");
    let mut harness = Harness::start(3).await?;
    let client = harness.cluster.client().clone();
    let made = make_projects(&client, projects).await?;
    println!("3 nodes, {projects} projects of {TASKS} tasks");
    let before = Cost::of(&harness)?;

    let since = Instant::now();
    let stop = CancellationToken::new();
    let folders = start_agents(&harness, projects, &stop).await?;
    let followers = follow(&harness, projects, workstations - 2 * projects)?;
    all_here(&followers).await?;
    say(&format!("{workstations} workstations follow"), since);

    let idle = Cost::of(&harness)?;
    tokio::time::sleep(Duration::from_secs(20)).await;
    let rested = Cost::of(&harness)?;
    rested.tell("at rest", &before, &idle, 20.0, workstations);
    let mut times = edit(&folders, edits, Duration::from_secs(u64::try_from(seconds)?)).await?;
    let busy = Cost::of(&harness)?;
    busy.tell(
        &format!("at {edits} edits a second"),
        &before,
        &rested,
        f64::from(u32::try_from(seconds)?),
        workstations,
    );
    times.sort_unstable();
    let at = |part: usize| times.get((times.len() * part / 100).min(times.len() - 1)).copied().unwrap_or_default();
    println!(
        "  {} edits, from a save to its bytes in another folder: p50 {} ms, p99 {} ms, the longest {} ms",
        times.len(),
        at(50).as_millis(),
        at(99).as_millis(),
        at(100).as_millis()
    );

    let leader = harness.cluster.wait_for_leader().await?;
    let since = Instant::now();
    harness.cluster.kill(leader).await?;
    harness.cluster.restart(leader).await?;
    let revision = accepted_at(&client, made[0]).await?;
    back_at(&followers, revision).await?;
    say("the leader was killed and started again, and all workstations are back", since);

    away(&harness, &client, &made).await?;
    stop.cancel();
    Ok(())
}

fn say(what: &str, since: Instant) {
    println!("{what}: {:.1} s", since.elapsed().as_secs_f64());
}

fn project(number: usize) -> String {
    format!("project-{number}")
}

/// Projects with a file each; their first tasks.
async fn make_projects(client: &Client, count: usize) -> anyhow::Result<Vec<RecordId>> {
    let session = Session::new(client.clone(), "bench".to_owned(), 0);
    let mut tasks = Vec::new();
    for number in 0..count {
        let made =
            accepted(&session, Body::CreateProject { name: project(number), files: vec![FILE.to_owned()] }).await?;
        tasks.push(fill_change(&session, made[0], FILE, 0..TASKS).await?[1]);
    }
    Ok(tasks)
}

/// Two agents in each project, with their folders.
async fn start_agents(
    harness: &Harness,
    projects: usize,
    stop: &CancellationToken,
) -> anyhow::Result<Vec<[PathBuf; 2]>> {
    let status = harness.cluster.client().node_status(0, WITHIN).await?;
    let mut folders = Vec::new();
    for number in 0..projects {
        let mut pair = Vec::new();
        for side in ["a", "b"] {
            let home = harness.folder().join(format!("{number}-{side}"));
            let (state, files) = (home.join("state"), home.join("files"));
            std::fs::create_dir_all(&files)?;
            std::fs::create_dir_all(&state)?;
            let list = List::new(state.clone());
            list.save(&[Binding::new(files.clone(), &project(number), Policy::Clean, None, "checkout-")])?;
            list.write("lineage.json", &Some(&status.lineage))?;
            let profile = home.join("client.toml");
            std::fs::write(&profile, toml::to_string(&turned(harness, number)?)?)?;
            let places = Places { profile, socket: state.join("agent.sock"), key: home.join("agent.key"), state };
            let stop = stop.clone();
            tokio::spawn(async move {
                if let Err(error) = agent::run(places, stop).await {
                    eprintln!("an agent ended: {error}");
                }
            });
            pair.push(files.join(FILE));
        }
        folders.push([pair[0].clone(), pair[1].clone()]);
    }
    until("the files", || folders.iter().flatten().all(|file| file.exists())).await?;
    Ok(folders)
}

/// The profile, with another node first for each number.
fn turned(harness: &Harness, number: usize) -> anyhow::Result<Profile> {
    let mut profile = Profile::load(&harness.cluster.layout().profile())?;
    let count = profile.endpoints.len();
    profile.endpoints.rotate_left(number % count);
    Ok(profile)
}

fn follow(harness: &Harness, projects: usize, count: usize) -> anyhow::Result<Vec<Followed>> {
    let mut followers = Vec::new();
    for number in 0..count {
        followers.push(Followed::begin(&turned(harness, number)?, &project(number % projects))?);
    }
    Ok(followers)
}

async fn all_here(followers: &[Followed]) -> anyhow::Result<()> {
    back_at(followers, Revision(1)).await
}

/// Waits until all are connected and have everything up to a revision.
async fn back_at(followers: &[Followed], revision: Revision) -> anyhow::Result<()> {
    for follower in followers {
        follower.reach(revision);
        let mut applied = follower.applied();
        tokio::time::timeout(WITHIN, applied.wait_for(|applied| *applied >= revision)).await??;
        let mut standing = follower.standing();
        tokio::time::timeout(WITHIN, standing.wait_for(|standing| *standing == Standing::Connected)).await??;
    }
    Ok(())
}

/// So many edits a second in all: each is a line at the end of a file, timed until it is in the other folder.
async fn edit(folders: &[[PathBuf; 2]], edits: usize, time: Duration) -> anyhow::Result<Vec<Duration>> {
    let pause = Duration::from_secs(u64::try_from(folders.len())?) / u32::try_from(edits)?;
    let mut editors = JoinSet::new();
    for (number, [from, to]) in folders.iter().cloned().enumerate() {
        editors.spawn(async move {
            let mut times = Vec::new();
            let begun = Instant::now();
            tokio::time::sleep(pause * u32::try_from(number % 16)? / 16).await;
            let mut pace = tokio::time::interval(pause);
            while begun.elapsed() < time {
                pace.tick().await;
                times.push(edit_once(&from, &to, times.len()).await?);
            }
            Ok::<_, anyhow::Error>(times)
        });
    }
    let mut times = Vec::new();
    while let Some(done) = editors.join_next().await {
        times.extend(done??);
    }
    Ok(times)
}

async fn edit_once(from: &Path, to: &Path, number: usize) -> anyhow::Result<Duration> {
    let line = format!("- [ ] 9.{number} edited while others look on\n");
    let edited = text(from) + &line;
    let since = Instant::now();
    let saved = from.with_extension("saving");
    std::fs::write(&saved, edited)?;
    std::fs::rename(&saved, from)?;
    let mut size = 0;
    loop {
        // Whole lines only are looked for, and only in a file that has grown.
        let now = std::fs::metadata(to).map_or(0, |found| found.len());
        if now != size && text(to).contains(&line) {
            return Ok(since.elapsed());
        }
        size = now;
        ensure!(since.elapsed() < WITHIN, "an edit of {} didn't arrive", from.display());
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
}

async fn accepted_at(client: &Client, task: RecordId) -> anyhow::Result<Revision> {
    let session = Session::new(client.clone(), "bench".to_owned(), 0);
    let fields = vec![TaskField::Note("after the restart".to_owned())];
    accepted(&session, Body::SetTask { task, expected: None, fields, mark: None }).await?;
    Ok(client.revision(zyflow_tests::plenty::NOW).await?)
}

/// One who is away while many events pass, and comes back through a counting relay.
async fn away(harness: &Harness, client: &Client, tasks: &[RecordId]) -> anyhow::Result<()> {
    let mut profile = turned(harness, 0)?;
    let relay = Relay::start(profile.endpoints[0].clone()).await?;
    profile.endpoints = vec![relay.address.clone()];
    let follower = Followed::begin(&profile, &project(0))?;
    all_here(std::slice::from_ref(&follower)).await?;
    let first = relay.bytes.load(Ordering::Relaxed);
    relay.is_open.send_replace(false);
    let mut writers = JoinSet::new();
    for slot in 0..64 {
        let session = Session::new(client.clone(), "bench".to_owned(), slot);
        let tasks = tasks.to_vec();
        writers.spawn(async move {
            for number in 0..=EVENTS / 64 {
                let task = tasks[(number + slot) % tasks.len()];
                let fields = vec![TaskField::Note(number.to_string())];
                accepted(&session, Body::SetTask { task, expected: None, fields, mark: None }).await?;
            }
            Ok::<_, anyhow::Error>(())
        });
    }
    while let Some(done) = writers.join_next().await {
        done??;
    }
    let revision = client.revision(zyflow_tests::plenty::NOW).await?;
    let (since, before) = (Instant::now(), relay.bytes.load(Ordering::Relaxed));
    relay.is_open.send_replace(true);
    back_at(&[follower], revision).await?;
    say(&format!("one was away while {EVENTS} events passed, and is back"), since);
    println!("  {} bytes; the first time it took {first}", relay.bytes.load(Ordering::Relaxed) - before);
    Ok(())
}

/// Passes a connection on and counts its bytes.
struct Relay {
    address: String,
    bytes: Arc<AtomicU64>,
    is_open: tokio::sync::watch::Sender<bool>,
}

impl Relay {
    async fn start(to: String) -> anyhow::Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let address = listener.local_addr()?.to_string();
        let bytes = Arc::new(AtomicU64::new(0));
        let (is_open, open) = tokio::sync::watch::channel(true);
        let counted = Arc::clone(&bytes);
        tokio::spawn(async move {
            while let Ok((here, _)) = listener.accept().await {
                let (to, counted, mut open) = (to.clone(), Arc::clone(&counted), open.clone());
                if !*open.borrow() {
                    continue;
                }
                tokio::spawn(async move {
                    let Ok(there) = TcpStream::connect(to).await else { return };
                    let (mut asks, mut hears) = here.into_split();
                    let (mut answers, mut takes) = there.into_split();
                    let up = tokio::io::copy(&mut asks, &mut takes);
                    let down = count(&mut answers, &mut hears, &counted);
                    tokio::select! {
                        _ = up => {}
                        _ = down => {}
                        _ = open.wait_for(|open| !open) => {}
                    }
                });
            }
        });
        Ok(Self { address, bytes, is_open })
    }
}

async fn count(
    from: &mut (impl tokio::io::AsyncRead + Unpin),
    to: &mut (impl tokio::io::AsyncWrite + Unpin),
    bytes: &AtomicU64,
) -> std::io::Result<()> {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    let mut buffer = vec![0; 64 * 1024];
    loop {
        let read = from.read(&mut buffer).await?;
        if read == 0 {
            return Ok(());
        }
        bytes.fetch_add(u64::try_from(read).unwrap_or_default(), Ordering::Relaxed);
        to.write_all(&buffer[..read]).await?;
    }
}

async fn until(what: &str, mut is_so: impl FnMut() -> bool) -> anyhow::Result<()> {
    let since = Instant::now();
    while !is_so() {
        ensure!(since.elapsed() < WITHIN, "{what} didn't come");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    Ok(())
}

/// What the node that leads has used, and the others together.
struct Cost {
    /// Seconds of processor time and megabytes of memory, by node.
    nodes: Vec<(f64, f64)>,
}

impl Cost {
    fn of(harness: &Harness) -> anyhow::Result<Self> {
        let node = |id| {
            let pid = harness.cluster.pid(id).context("it runs")?;
            let stat = text(Path::new(&format!("/proc/{pid}/stat")));
            let fields: Vec<&str> = stat.rsplit(')').next().unwrap_or_default().split_whitespace().collect();
            let ticks = |at: usize| fields.get(at).and_then(|field| field.parse::<f64>().ok()).unwrap_or_default();
            let memory = text(Path::new(&format!("/proc/{pid}/statm")));
            let pages = memory.split_whitespace().nth(1).and_then(|pages| pages.parse::<f64>().ok());
            Ok((f64::midpoint(ticks(11), ticks(12)) * 2.0 / 100.0, pages.unwrap_or_default() * 4096.0 / 1e6))
        };
        Ok(Self { nodes: (1..=3).map(node).collect::<anyhow::Result<_>>()? })
    }

    fn tell(&self, when: &str, empty: &Self, since: &Self, seconds: f64, workstations: usize) {
        let all = f64::from(u32::try_from(workstations).unwrap_or(u32::MAX));
        for (node, (((time, memory), (_, first)), (before, _))) in
            self.nodes.iter().zip(&empty.nodes).zip(&since.nodes).enumerate()
        {
            println!(
                "  {when}, node {}: {:.1}% of a processor, {:.0} KB more memory for each of its {:.0} workstations",
                node + 1,
                (time - before) / seconds * 100.0,
                (memory - first) * 1000.0 / (all / 3.0),
                all / 3.0
            );
        }
    }
}
