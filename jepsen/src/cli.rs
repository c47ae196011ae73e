//! The command line of `jepsen`.

mod all;
mod self_test;

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use clap::{Args, CommandFactory, Parser, Subcommand};
use rustix::process::{Pid, Signal, kill_process};
use tokio::process::Command as Again;
use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;

use crate::checkers;
use crate::deployment::Deployment;
use crate::faults::Fault;
use crate::report::runs::Runs;
use crate::run::{self, Nodes, Plan, Results};
use crate::schedule::{SCRIPTS, Schedule, Times};
use crate::verdict::Holds;
use crate::workloads::Workload;
use crate::world::isolation;

/// Faults on a real cluster, under load, and checks of what its clients saw.
///
/// Exit codes: 0 = all of it holds, 1 = something doesn't, 2 = not all could be checked, or the run itself failed.
#[derive(Debug, Parser)]
#[command(name = "jepsen", version, max_term_width = 100)]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run workloads under faults, on a temporary cluster or on yours.
    Test(TestArgs),
    /// Test each fault in a separate run; with --together, each pair of faults.
    TestAll(TestArgs),
    /// Repeat an earlier run: the same operations and faults, at the same times.
    Replay {
        /// The `plan.json` of that run.
        plan: PathBuf,
        #[command(flatten)]
        place: PlaceArgs,
    },
    /// Inject bugs into the nodes, one at a time, and check that each is found.
    SelfTest {
        /// A `zyflowd` that was built with `--features planted`.
        #[arg(long, value_name = "PROGRAM")]
        planted: PathBuf,
        /// Only this bug; may be given several times.
        #[arg(long = "bug", value_name = "NAME")]
        bugs: Vec<String>,
        /// Where each run gets a folder.
        #[arg(long, value_name = "FOLDER", default_value = "jepsen-runs")]
        dir: PathBuf,
    },
    /// Check a history again.
    Check {
        /// The `history.jsonl` of a run.
        history: PathBuf,
        /// Also write a page about it.
        #[arg(long, value_name = "FILE")]
        report: Option<PathBuf>,
    },
    /// List faults and scripts.
    Faults,
}

#[derive(Clone, Debug, Args)]
struct TestArgs {
    /// A fault, or `none`; may be given several times [default: kill, pause, power-cut and partitions].
    #[arg(long = "fault", value_name = "NAME")]
    faults: Vec<String>,
    /// Faults in a fixed order, as in a known bug of another system.
    #[arg(long, value_name = "NAME", conflicts_with = "faults")]
    script: Option<String>,
    /// Two faults at a time.
    #[arg(long)]
    together: bool,
    /// A workload; may be given several times [default: all; with `--released` those that every release passes].
    #[arg(long = "workload", value_name = "NAME")]
    workloads: Vec<Workload>,
    /// How long clients work.
    #[arg(long, default_value_t = 120, value_parser = clap::value_parser!(u64).range(5..=86_400))]
    seconds: u64,
    /// Seconds from one fault to the next, on average.
    #[arg(long, default_value_t = 6, value_parser = clap::value_parser!(u64).range(1..=3_600))]
    every: u64,
    /// Operations per second; each editor saves at most once a second.
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    rate: u32,
    /// Clients fail over, as with a usual profile. Without it each keeps trying its own node, which finds more stale
    /// reads.
    #[arg(long)]
    failover: bool,
    /// Seed for all random choices.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Nodes.
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u64).range(3..=9))]
    nodes: u64,
    /// Machines with an agent.
    #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(u64).range(0..=9))]
    agents: u64,
    #[command(flatten)]
    place: PlaceArgs,
}

#[derive(Clone, Debug, Args)]
struct PlaceArgs {
    /// Test the deployment that this file describes.
    #[arg(long, value_name = "FILE", conflicts_with = "released")]
    on: Option<PathBuf>,
    /// For the fault `upgrade`: start with this older `zyflowd`. Its own bugs may fail the run.
    #[arg(long, value_name = "PROGRAM")]
    released: Option<PathBuf>,
    /// Where each run gets a folder.
    #[arg(long, value_name = "FOLDER", default_value = "jepsen-runs")]
    dir: PathBuf,
}

/// The first release gives one revision to two writes of one entry, so that a comparison may pass both, and a task go to two workers. Its checkouts
/// lose and double lines, and it knows no rights.
const PASSED_BY_ALL_RELEASES: [Workload; 4] = [Workload::Append, Workload::Set, Workload::Watch, Workload::Bank];

/// Faults of a run that names none.
const USUAL: [&str; 7] = [
    "kill",
    "pause",
    "power-cut",
    "partition-halves",
    "partition-ring",
    "partition-leader-in-minority",
    "partition-one-way",
];

/// The command line, for manual pages and completions.
#[must_use]
pub fn command() -> clap::Command {
    Arguments::command()
}

/// Runs the program.
#[must_use]
pub fn main() -> ExitCode {
    let arguments = Arguments::parse();
    let is_own = |place: &PlaceArgs| place.on.is_none();
    let needs_machines = match &arguments.command {
        Command::Test(test) => is_own(&test.place),
        Command::Replay { place, .. } => is_own(place),
        Command::TestAll(_) | Command::SelfTest { .. } | Command::Check { .. } | Command::Faults => false,
    };
    let done = if needs_machines { isolation::isolate() } else { Ok(None) };
    let done = done.and_then(|inner| match inner {
        Some(code) => Ok(code),
        None => tokio::runtime::Builder::new_multi_thread()
            .worker_threads(8)
            .enable_all()
            .build()?
            .block_on(perform(arguments.command)),
    });
    done.unwrap_or_else(|error| {
        // The terminal may be gone.
        let _ = writeln!(std::io::stderr(), "jepsen: {error:#}");
        ExitCode::from(2)
    })
}

/// Is cancelled when this process is told to end, which it then does by itself: as the first process of its namespaces it hears no signal that it
/// doesn't ask for, and a deployment has to be healed first.
fn until_told() -> anyhow::Result<CancellationToken> {
    let stopped = CancellationToken::new();
    for kind in [SignalKind::interrupt(), SignalKind::terminate(), SignalKind::hangup(), SignalKind::quit()] {
        let (mut heard, told) = (signal(kind)?, stopped.clone());
        tokio::spawn(async move {
            heard.recv().await;
            told.cancel();
        });
    }
    Ok(stopped)
}

/// Runs `jepsen test` with these arguments and a folder below `dir`, and passes on that it is to end. Gives that folder and the results in it; `None` =
/// the run failed, and has said why.
async fn run_again(
    arguments: impl FnOnce(&mut Again),
    dir: &Path,
    stopped: &CancellationToken,
) -> anyhow::Result<Option<(PathBuf, Results)>> {
    let folder = folders(dir).find(|folder| !folder.exists()).context("every number is taken")?;
    let mut again = Again::new(std::env::current_exe()?);
    arguments(again.arg("test").arg("--dir").arg(dir));
    let mut child = again.kill_on_drop(true).spawn().context("run this program again")?;
    let pid = child.id().and_then(|pid| Pid::from_raw(i32::try_from(pid).ok()?));
    tokio::select! {
        status = child.wait() => {
            status?;
            let text = std::fs::read_to_string(folder.join("results.json")).ok();
            return Ok(text.and_then(|text| serde_json::from_str(&text).ok()).map(|results| (folder, results)));
        }
        () = stopped.cancelled() => {}
    }
    if let Some(pid) = pid {
        // Ctrl-C at a terminal has reached it too, and it may be gone.
        let _ = kill_process(pid, Signal::TERM);
    }
    child.wait().await?;
    bail!("interrupted")
}

async fn perform(command: Command) -> anyhow::Result<ExitCode> {
    match command {
        Command::Test(test) => {
            let plan = plan(&test, &faults(&test)?)?;
            Ok(code(once(&plan, &test.place, &until_told()?).await?.holds()))
        }
        Command::TestAll(test) => all::run(&test, &until_told()?).await,
        Command::Replay { plan, place } => {
            let text = std::fs::read_to_string(&plan).with_context(|| format!("cannot read {}", plan.display()))?;
            let wrong = || format!("{} is not the plan of a run: `jepsen test` writes plan.json", plan.display());
            let plan = serde_json::from_str(&text).with_context(wrong)?;
            Ok(code(once(&plan, &place, &until_told()?).await?.holds()))
        }
        Command::SelfTest { planted, bugs, dir } => self_test::run(&planted, &bugs, &dir, &until_told()?).await,
        Command::Check { history, report } => {
            let entries = checkers::read(&history)?;
            let results = run::results(0, &entries, Vec::new(), Vec::new());
            if let Some(file) = report {
                let page = crate::report::page(&history.display().to_string(), &entries, &results);
                std::fs::write(&file, page).with_context(|| format!("write {}", file.display()))?;
            }
            show(&results)?;
            Ok(code(results.holds()))
        }
        Command::Faults => {
            let mut out = std::io::stdout().lock();
            writeln!(out, "Faults:")?;
            for fault in Fault::ALL {
                writeln!(out, "  {:<30} {}", fault.name(), fault.describe())?;
            }
            writeln!(out, "Scripts:")?;
            for (name, what) in SCRIPTS {
                writeln!(out, "  {name:<30} {what}")?;
            }
            Ok(ExitCode::SUCCESS)
        }
    }
}

fn faults(test: &TestArgs) -> anyhow::Result<Vec<Fault>> {
    let names: Vec<&str> =
        if test.faults.is_empty() { USUAL.to_vec() } else { test.faults.iter().map(String::as_str).collect() };
    if names == ["none"] {
        return Ok(Vec::new());
    }
    let find = |name: &&str| {
        Fault::named(name).with_context(|| format!("there is no fault `{name}`: `jepsen faults` lists them"))
    };
    names.iter().map(find).collect()
}

fn plan(test: &TestArgs, faults: &[Fault]) -> anyhow::Result<Plan> {
    let nodes = match &test.place.on {
        Some(file) => Deployment::load(file)?.nodes().iter().map(|node| node.id).collect(),
        None => (1..=test.nodes).collect::<Vec<u64>>(),
    };
    let schedule = if let Some(name) = &test.script {
        ensure!(nodes == [1, 2, 3, 4, 5], "scripts are for nodes 1 to 5, and not for {nodes:?}");
        let names = || SCRIPTS.map(|(name, _)| name).join(", ");
        Schedule::script(name, test.seed)
            .with_context(|| format!("there is no script `{name}`: write one of {}", names()))?
    } else {
        let (span, every) = (Duration::from_secs(test.seconds), Duration::from_secs(test.every));
        Schedule::with_each(test.seed, faults, &nodes, Times { span, every }, test.together)
            .with_context(|| format!("{} s are too short for {} faults: raise --seconds", test.seconds, faults.len()))?
    };
    let workloads = match (&test.workloads[..], &test.place.released) {
        ([], None) => Workload::ALL.to_vec(),
        ([], Some(_)) => PASSED_BY_ALL_RELEASES.to_vec(),
        (chosen, _) => chosen.to_vec(),
    };
    Ok(Plan {
        nodes: nodes.len(),
        agents: usize::try_from(test.agents)?,
        workloads,
        rate: test.rate,
        failover: test.failover,
        seconds: test.seconds,
        schedule,
    })
}

/// One run, in a folder of its own, and what came of it.
async fn once(plan: &Plan, place: &PlaceArgs, stopped: &CancellationToken) -> anyhow::Result<Results> {
    let nodes = if let Some(file) = &place.on {
        Nodes::Deployment(file.clone())
    } else {
        let zyflowd = zyflow_client::dev::find_zyflowd()?;
        // Another `zyflowd`, as the one with planted bugs, may lie alone.
        let beside = |program: &Path| Some(program.with_file_name("zyflow")).filter(|zyflow| zyflow.is_file());
        let own = std::env::current_exe().context("find this program")?;
        let zyflow = beside(&zyflowd).or_else(|| beside(&own)).with_context(|| {
            format!(
                "`jepsen` needs both programs, and there is no `zyflow` beside {} or {}",
                zyflowd.display(),
                own.display()
            )
        })?;
        Nodes::Own { zyflowd, zyflow, released: place.released.clone() }
    };
    let folder = new_folder(&place.dir)?;
    let results = run::run(plan, &nodes, &folder, stopped)
        .await
        .with_context(|| format!("the run in {} failed", folder.display()))?;
    show(&results)?;
    println!("report: {}", folder.join("report.html").display());
    Ok(results)
}

/// `DIR/1`, `DIR/2`, ...
fn folders(dir: &Path) -> impl Iterator<Item = PathBuf> {
    (1..u32::MAX).map(|number| dir.join(number.to_string()))
}

/// Makes the first of them that isn't there.
fn new_folder(dir: &Path) -> anyhow::Result<PathBuf> {
    std::fs::create_dir_all(dir).with_context(|| format!("make {}", dir.display()))?;
    for folder in folders(dir) {
        match std::fs::create_dir(&folder) {
            Ok(()) => return Ok(folder),
            Err(error) if error.kind() == std::io::ErrorKind::AlreadyExists => {}
            Err(error) => return Err(error).with_context(|| format!("make {}", folder.display())),
        }
    }
    bail!("{} is full", dir.display())
}

fn show(results: &Results) -> anyhow::Result<()> {
    let mut out = std::io::stdout().lock();
    for verdict in &results.verdicts {
        writeln!(out, "{:<8} {:<13} {}", verdict.holds.word(), verdict.checker, verdict.reason)?;
    }
    Ok(())
}

/// Prints a table of runs, and writes it as a page into `dir`, which has their folders.
fn show_runs(runs: &Runs, dir: &Path, file: &str) -> anyhow::Result<()> {
    let page = dir.join(file);
    std::fs::create_dir_all(dir)
        .and_then(|()| std::fs::write(&page, runs.page(dir)))
        .with_context(|| format!("write {}", page.display()))?;
    Ok(writeln!(std::io::stdout(), "\n{runs}report: {}", page.display())?)
}

fn code(holds: Holds) -> ExitCode {
    match holds {
        Holds::Yes => ExitCode::SUCCESS,
        Holds::No => ExitCode::from(1),
        Holds::Unknown => ExitCode::from(2),
    }
}
