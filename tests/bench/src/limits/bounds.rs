//! Each figure beside its bound: the same load without the work that could still be made cheaper. Both are measured in turn.
//!
//! A command that sets what a task has already goes through TLS, consensus, the log and its session like any other, but makes no version. No change
//! of how versions are made and stored can make writes faster than that.

use std::cell::Cell;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, anyhow};
use futures::future::try_join_all;
use zyflow_client::Session;
use zyflow_machine::command::{Body, TaskField};
use zyflow_tests::plenty::{accepted, fill};
use zyflow_tests::{Harness, median};

use super::{BATCH, UNDER_WAY, batch};

const ROUNDS: usize = 3;

const TASKS: usize = 10_000;

/// A prime: steps of this size go round all tasks, far from each other.
const STRIDE: usize = 7_919;

/// Those that `zyflow bench --sync` waits for.
const OTHER_CHECKOUTS: usize = 19;

pub async fn run(seconds: u64) -> anyhow::Result<()> {
    let harness = Harness::start(3).await?;
    let tasks = fill(harness.cluster.client(), TASKS).await?;
    let (length, seconds) = (Duration::from_secs(seconds), seconds.to_string());
    let sent = Cell::new(0);
    let next = || sent.replace(sent.get() + 1);
    let ticks = async |has_versions| {
        let body = |client| batch(&tasks, BATCH * if has_versions { next() } else { client });
        Ok(rate(&harness, UNDER_WAY, length, body).await? * f64::from(u32::try_from(BATCH)?))
    };
    compare("batched ticks a second", "that change nothing", ticks).await?;
    for clients in [1, 64, 256] {
        let notes = async |has_versions| {
            let body = |client| {
                let number = if has_versions { next() } else { client };
                let fields = vec![TaskField::Note(format!("{number:016}").repeat(16))];
                Body::SetTask { task: tasks[number * STRIDE % TASKS], expected: None, fields, mark: None }
            };
            rate(&harness, clients, length, body).await
        };
        compare(&format!("writes a second, {clients} at once"), "that change nothing", notes).await?;
    }
    for clients in ["1", "64", "256"] {
        let reads = async |asks_majority| {
            let read = if asks_majority { "linearizable" } else { "local" };
            harness.rate(&["--seconds", &seconds, "--clients", clients, "--conns", "1", "--read", read])
        };
        compare(&format!("linearizable reads a second, {clients} at once"), "that ask no other node", reads).await?;
    }
    harness.cluster.stop().await?;
    let saves = async |is_whole: bool| {
        if !is_whole {
            return disk_ms().await;
        }
        let said = zyflow_tests::zyflow(None, &["-o", "json", "bench", "--sync", "--seconds", &seconds])?;
        let figures: serde_json::Value = serde_json::from_str(&said.out).context(said.err)?;
        let micros = figures["p50_us"].as_f64().context("a figure")?;
        Ok(micros / 1_000.0)
    };
    compare(&format!("ms from a save to {OTHER_CHECKOUTS} checkouts"), "for its writes and syncs alone", saves).await
}

/// Prints the medians of `measure(true)`, the figure, and of `measure(false)`, its bound.
async fn compare(what: &str, bound: &str, measure: impl AsyncFn(bool) -> anyhow::Result<f64>) -> anyhow::Result<()> {
    let (mut figures, mut bounds) = (Vec::new(), Vec::new());
    for _ in 0..ROUNDS {
        figures.push(measure(true).await?);
        bounds.push(measure(false).await?);
    }
    let (figure, limit) = (median(figures), median(bounds));
    println!("{what}: {figure:.1}, and {limit:.1} {bound}; ratio {:.2}", figure / limit);
    Ok(())
}

/// Commands a second of clients that each wait for their answers.
async fn rate(
    harness: &Harness,
    clients: usize,
    length: Duration,
    body: impl Fn(usize) -> Body,
) -> anyhow::Result<f64> {
    let (begun, done) = (Instant::now(), Cell::new(0_u32));
    let client = async |number| {
        let session = Session::new(harness.cluster.client().clone(), "bounds", 0);
        while begun.elapsed() < length {
            accepted(&session, body(number)).await?;
            done.set(done.get() + 1);
        }
        anyhow::Ok(())
    };
    try_join_all((0..clients).map(&client)).await?;
    Ok(f64::from(done.get()) / begun.elapsed().as_secs_f64())
}

/// Milliseconds that the disk needs for what a save writes, until the last file is in place: no watcher, merge, network or database.
async fn disk_ms() -> anyhow::Result<f64> {
    let root = tempfile::tempdir()?;
    let open = |number: usize| {
        let folder = root.path().join(number.to_string());
        fs::create_dir_all(folder.join("keep"))?;
        io::Result::Ok((File::create(folder.join("record"))?, folder))
    };
    let checkouts = (0..OTHER_CHECKOUTS).map(open).collect::<io::Result<Vec<_>>>()?;
    let mut times = Vec::new();
    for _ in 0..21 {
        // A checkout keeps the old files too, so no blocks are freed meanwhile.
        let _old: Vec<_> = checkouts.iter().map(|(_, folder)| File::open(folder.join("tasks.md"))).collect();
        // Saves come one at a time, to a machine at rest.
        tokio::time::sleep(Duration::from_millis(100)).await;
        let begun = Instant::now();
        // The record of the checkout that saves, then the log.
        checkouts[..2].iter().try_for_each(|(record, _)| remember(record))?;
        let last = std::thread::scope(|scope| {
            let writers: Vec<_> =
                checkouts.iter().map(|(record, folder)| scope.spawn(|| replace(record, folder))).collect();
            writers.into_iter().try_fold(begun, |last, writer| {
                anyhow::Ok(last.max(writer.join().map_err(|_| anyhow!("a writer panicked"))??))
            })
        })?;
        times.push((last - begun).as_secs_f64() * 1_000.0);
    }
    Ok(median(times))
}

fn remember(record: &File) -> io::Result<()> {
    record.write_all_at(&[1; 4_096], 0)?;
    record.sync_all()
}

/// The five syncs with which a checkout replaces a file. Says when the file was in place.
fn replace(record: &File, folder: &Path) -> io::Result<Instant> {
    let (keep, place) = (folder.join("keep"), folder.join("tasks.md"));
    remember(record)?;
    let mut file = File::create(keep.join("new"))?;
    file.write_all(&[1; 3_000])?;
    file.sync_all()?;
    fs::rename(keep.join("new"), &place)?;
    let in_place = Instant::now();
    File::open(folder)?.sync_all()?;
    File::open(keep)?.sync_all()?;
    remember(record)?;
    Ok(in_place)
}
