//! What many files cost: seconds until they are on a second machine, processor time and memory of all nodes.
//!
//! `./x bench --dev files [FILES...]` (100 1000 10000): for each number a new cluster of three nodes, and a folder with so many
//! task files of ten tasks, which is bound on the first node, and an empty one on the second; then the share of a core that all nodes take in the second
//! minute without work. `--pull [FILES...]` (100 1000): one `git pull` that ticks a box in so many files, in 20 checkouts at once. `--tree FILES`: a folder of so
//! many files, 100 of them with tasks, and what it costs at rest and while another program writes ten files a second in it. `./x bench --files` does all
//! of it with a release build.

use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use zyflow_tests::plans::{LOOK_INTERVAL, WITHIN, bind, count, make, settled};
use zyflow_tests::{Harness, check};

/// Clock ticks of `/proc` a second, as Linux has them everywhere.
const TICKS: f64 = 100.0;

/// Longer than the time from one walk through all folders to the next.
const REST: Duration = Duration::from_secs(70);

/// Checkouts that pull at once.
const CHECKOUTS: usize = 20;

/// Task files in a large tree.
const IN_TREE: usize = 100;

#[tokio::main]
pub async fn run(args: std::env::Args) -> anyhow::Result<()> {
    let mut args = args.peekable();
    let mode = args.next_if(|arg| arg.starts_with("--"));
    let sizes: Vec<usize> = args.map(|arg| arg.parse()).collect::<Result<_, _>>()?;
    let or = |usual: &[usize]| if sizes.is_empty() { usual.to_vec() } else { sizes.clone() };
    match mode.as_deref() {
        None => first_syncs(&or(&[100, 1_000, 10_000])).await,
        Some("--pull") => pulls(&or(&[100, 1_000])).await,
        Some("--tree") => tree(or(&[500_000])[0]).await,
        Some(other) => anyhow::bail!("{other} is no mode: give numbers of files, --pull or --tree"),
    }
}

async fn first_syncs(sizes: &[usize]) -> anyhow::Result<()> {
    println!(
        "{:>8} {:>10} {:>14} {:>12} {:>14} {:>16}",
        "files", "seconds", "processor s", "MB at most", "ms for each", "% of a core idle"
    );
    for files in sizes {
        let harness = Harness::start(3).await?;
        let [from, to] = ["from", "to"].map(|name| harness.folder().join(name));
        std::fs::create_dir(&to)?;
        make(&from, *files)?;
        let before = used(harness.folder())?;
        let begun = Instant::now();
        check(&harness.zyflow(&["project", "create", "many"])?, 0, &[]);
        for (node, folder) in [("1", &from), ("2", &to)] {
            bind(&harness, node, folder)?;
        }
        while count(&to.join("openspec/changes"))? < *files {
            ensure!(begun.elapsed() < WITHIN, "{files} files aren't there after {WITHIN:?}");
            tokio::time::sleep(LOOK_INTERVAL).await;
        }
        let (seconds, after) = (begun.elapsed().as_secs_f64(), used(harness.folder())?);
        let each = seconds * 1_000.0 / f64::from(u32::try_from(*files)?);
        settled(&harness).await?;
        // Files that were just written are read once more, as their metadata says little yet.
        at_rest(harness.folder(), || ()).await?;
        println!(
            "{files:>8} {seconds:>10.1} {:>14.1} {:>12} {each:>14.1} {:>16.2}",
            after.seconds - before.seconds,
            after.peak_mb,
            at_rest(harness.folder(), || ()).await?
        );
        harness.cluster.stop().await?;
    }
    Ok(())
}

async fn pulls(sizes: &[usize]) -> anyhow::Result<()> {
    println!("{:>8} {:>10} {:>14} {:>12}", "files", "seconds", "processor s", "MB at most");
    for files in sizes {
        let harness = Harness::start(3).await?;
        let (origin, author) = (harness.folder().join("origin.git"), harness.folder().join("author"));
        std::fs::create_dir(&origin)?;
        git(&origin, &["init", "-q", "--bare", "-b", "main"])?;
        make(&author, *files)?;
        let url = origin.display().to_string();
        git(&author, &["init", "-q", "-b", "main"])?;
        commit(&author, "plans")?;
        git(&author, &["remote", "add", "origin", &url])?;
        git(&author, &["push", "-q", "-u", "origin", "main"])?;
        check(&harness.zyflow(&["project", "create", "many"])?, 0, &[]);
        let clones: Vec<_> = (0..CHECKOUTS).map(|number| harness.folder().join(format!("clone-{number}"))).collect();
        for (number, clone) in clones.iter().enumerate() {
            git(harness.folder(), &["clone", "-q", &url, &clone.display().to_string()])?;
            bind(&harness, &(number % 3 + 1).to_string(), clone)?;
        }
        settled(&harness).await?;
        for number in 0..*files {
            let file = author.join(format!("openspec/changes/plan-{number}/tasks.md"));
            let text = std::fs::read_to_string(&file)?;
            std::fs::write(&file, text.replacen("- [ ]", "- [x]", 1))?;
        }
        commit(&author, "ticks")?;
        git(&author, &["push", "-q"])?;
        let before = used(harness.folder())?;
        let begun = Instant::now();
        std::thread::scope(|scope| {
            let pulls: Vec<_> = clones.iter().map(|clone| scope.spawn(|| git(clone, &["pull", "-q"]))).collect();
            pulls.into_iter().try_for_each(|pull| pull.join().map_err(|_| anyhow::anyhow!("a pull panicked"))?)
        })?;
        settled(&harness).await?;
        let (seconds, after) = (begun.elapsed().as_secs_f64(), used(harness.folder())?);
        for clone in &clones {
            let changed = git_says(clone, &["status", "--porcelain"])?;
            ensure!(changed.is_empty(), "{} has other texts than were pulled:\n{changed}", clone.display());
        }
        println!("{files:>8} {seconds:>10.1} {:>14.1} {:>12}", after.seconds - before.seconds, after.peak_mb);
        harness.cluster.stop().await?;
    }
    Ok(())
}

async fn tree(files: usize) -> anyhow::Result<()> {
    let harness = Harness::start(3).await?;
    let root = harness.folder().join("tree");
    for number in 0..files / 10 {
        let folder = root.join(format!("src/{}/{}/{number}", number / 2_500, number / 50));
        std::fs::create_dir_all(&folder)?;
        for file in 0..10 {
            std::fs::write(folder.join(format!("{file}.rs")), "")?;
        }
        if number % (files / 10 / IN_TREE) == 0 {
            std::fs::write(folder.join("tasks.md"), "- [ ] 1.1 Do it\n")?;
        }
    }
    check(&harness.zyflow(&["project", "create", "many", "--files", "**/tasks.md"])?, 0, &[]);
    let begun = Instant::now();
    bind(&harness, "1", &root)?;
    settled(&harness).await?;
    println!("{files} files, {IN_TREE} of them with tasks: synced after {:.1} s", begun.elapsed().as_secs_f64());
    println!("{:.2} % of a core at rest", at_rest(harness.folder(), || ()).await?);
    let busy = at_rest(harness.folder(), || std::fs::write(root.join("src/main.rs"), "").unwrap_or_default()).await?;
    println!("{busy:.2} % of a core while another program writes ten times a second");
    harness.cluster.stop().await?;
    Ok(())
}

/// The share of a core, in percent, that all nodes take while nothing is to be done but what `act` does ten times a second.
async fn at_rest(folder: &Path, act: impl Fn()) -> anyhow::Result<f64> {
    let (before, begun) = (used(folder)?, Instant::now());
    while begun.elapsed() < REST {
        act();
        tokio::time::sleep(LOOK_INTERVAL).await;
    }
    Ok((used(folder)?.seconds - before.seconds) / begun.elapsed().as_secs_f64() * 100.0)
}

fn git(folder: &Path, args: &[&str]) -> anyhow::Result<()> {
    git_says(folder, args).map(drop)
}

fn commit(folder: &Path, message: &str) -> anyhow::Result<()> {
    git(folder, &["add", "."])?;
    git(folder, &["-c", "user.name=t", "-c", "user.email=t@t", "commit", "-qm", message])
}

fn git_says(folder: &Path, args: &[&str]) -> anyhow::Result<String> {
    let said = Command::new("git").arg("-C").arg(folder).args(args).output()?;
    ensure!(said.status.success(), "git {args:?}: {}", String::from_utf8_lossy(&said.stderr));
    Ok(String::from_utf8_lossy(&said.stdout).into_owned())
}

struct Used {
    seconds: f64,
    peak_mb: u64,
}

/// What the processes of a cluster have used; its folder stands in their arguments.
fn used(folder: &Path) -> anyhow::Result<Used> {
    let folder = folder.display().to_string();
    let mut used = Used { seconds: 0.0, peak_mb: 0 };
    for process in std::fs::read_dir("/proc")? {
        let process = process?.path();
        let read = |name: &str| std::fs::read_to_string(process.join(name)).unwrap_or_default();
        if !read("cmdline").contains(&folder) {
            continue;
        }
        let (stat, status) = (read("stat"), read("status"));
        // The name in brackets may hold blanks.
        let fields: Vec<&str> = stat.rsplit(')').next().unwrap_or_default().split_whitespace().collect();
        for ticks in [fields.get(11), fields.get(12)].into_iter().flatten() {
            used.seconds += ticks.parse::<f64>().context("ticks")? / TICKS;
        }
        let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).unwrap_or("0 kB");
        used.peak_mb += peak.trim().trim_end_matches(" kB").parse::<u64>().context("kB")? / 1_024;
    }
    Ok(used)
}
