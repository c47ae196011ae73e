//! Task files in checkouts: many of them in the project `many`, and how long a save takes.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};

use crate::{DEMO_FILES, Harness, check, median, text};

/// Longest wait for one number of files.
pub const WITHIN: Duration = Duration::from_mins(10);

/// How often is looked whether they are there.
pub const LOOK_INTERVAL: Duration = Duration::from_millis(100);

/// Makes so many task files of ten tasks.
///
/// # Errors
/// They can't be written.
pub fn make(folder: &Path, files: usize) -> anyhow::Result<()> {
    for number in 0..files {
        let folder = folder.join(format!("openspec/changes/plan-{number}"));
        std::fs::create_dir_all(&folder)?;
        let tasks = (1..=10).map(|task| format!("- [ ] 1.{task} Do part {task} of plan {number}\n"));
        std::fs::write(folder.join("tasks.md"), tasks.collect::<String>())?;
    }
    Ok(())
}

/// Binds a folder to the project `many`, on a node.
///
/// # Errors
/// The command fails.
pub fn bind(harness: &Harness, node: &str, folder: &Path) -> anyhow::Result<()> {
    let folder = folder.display().to_string();
    check(&harness.zyflow(&["--node", node, "checkout", "add", &folder, "--project", "many"])?, 0, &[]);
    Ok(())
}

/// Waits until every file of every checkout is in agreement with the cluster.
///
/// # Errors
/// They aren't within [`WITHIN`].
pub async fn settled(harness: &Harness) -> anyhow::Result<()> {
    let begun = Instant::now();
    loop {
        let said = harness.zyflow(&["checkout", "list", "-o", "json"])?;
        let listed: serde_json::Value = serde_json::from_str(&said.out)?;
        let all = listed.as_array().or_else(|| listed["list"].as_array()).context(said.out.clone())?;
        let is_settled = |found: &serde_json::Value| {
            found["unsynced"] == 0 && found["paused"].is_null() && (found["project"] != "many" || found["synced"] != 0)
        };
        if all.iter().all(is_settled) {
            return Ok(());
        }
        ensure!(begun.elapsed() < WITHIN, "not all is in agreement after {WITHIN:?}:\n{}", said.out);
        tokio::time::sleep(LOOK_INTERVAL).await;
    }
}

/// The plans of this run that are there.
///
/// # Errors
/// The folder can't be read.
pub fn count(folder: &Path) -> anyhow::Result<usize> {
    let Ok(entries) = std::fs::read_dir(folder) else { return Ok(0) };
    let mut count = 0;
    for entry in entries {
        let entry = entry?;
        let is_plan = entry.file_name().to_string_lossy().starts_with("plan-");
        count += usize::from(is_plan && entry.path().join("tasks.md").exists());
    }
    Ok(count)
}

/// Milliseconds from a save in the checkout of a node, one of three, until that of the next node has it: the median of some.
///
/// # Errors
/// A save doesn't arrive.
pub async fn save_ms(harness: &Harness, node: u64) -> anyhow::Result<f64> {
    let [from, to] = [node, node % 3 + 1].map(|node| harness.file(node, DEMO_FILES[1]));
    save_ms_between(&from, &to).await
}

/// The same from one file to its copy in another checkout.
///
/// # Errors
/// A save doesn't arrive.
pub async fn save_ms_between(from: &Path, to: &Path) -> anyhow::Result<f64> {
    let (saved, mut times) = (from.with_file_name("saved"), Vec::new());
    for _ in 0..21 {
        let old = text(from);
        // A line is reworded, so that the file keeps its size.
        let (rest, step) = old.rsplit_once("- [ ] Take step ").unwrap_or((&old, "0"));
        let new = format!("{rest}- [ ] Take step {}\n", step.trim().parse::<u32>()? + 1);
        let begun = Instant::now();
        std::fs::write(&saved, &new).and_then(|()| std::fs::rename(&saved, from))?;
        while text(to) != new {
            ensure!(begun.elapsed() < crate::WITHIN, "a save didn't arrive");
            // Tokio's timers count whole milliseconds.
            std::thread::sleep(Duration::from_micros(250));
        }
        times.push(begun.elapsed().as_secs_f64() * 1_000.0);
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    Ok(median(times))
}
