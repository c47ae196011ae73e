//! Seeded simulation of a whole cluster: real `zyflow-raft`, openraft, tonic services, machine and tables on simulated machines with
//! simulated time, network and log disks; the real rules of checkouts on files, git and editors in memory; clients; faults; and invariants that
//! are looked at after every step.
//!
//! ```text
//!   cargo test -p zyflow-tests --test sim                      10 seeds, one that is repeated, six planted bugs
//!   ZYFLOW_SIM_SEED=17 cargo test -p zyflow-tests --test sim   that seed with its trace; add ZYFLOW_SIM_LOG=debug for logs,
//!                                                              ZYFLOW_SIM_PLANT=forget-requests for a planted bug
//!   ZYFLOW_SIM_HOURS=20 cargo test -p zyflow-tests --test sim  as many seeds as fill 20 simulated hours
//!   ZYFLOW_SIM_LIVENESS=graphs:5:17 cargo test ...             a liveness scenario, its nodes and its seed
//! ```
//!
//! **One seed, one process.** Random numbers of libraries (election timeouts, `select!`, hash maps, sealing) come from thread and
//! process state. `mad-turmoil` answers `getrandom` from the seed, once per process, so nothing that ships needs a feature or a
//! parameter for it. It also makes the system's clocks stand still in this binary, simulated hosts have tokio's paused ones; so this
//! target has its own `main` and only starts processes of itself.
//!
//! Not here: snapshots (files and threads of their own, for which simulated time can't wait), TLS, `RocksDB`, power cuts that reach
//! SQLite. Tests with real ones are in their crates.

#[path = "sim/chaos.rs"]
mod chaos;
#[path = "sim/client.rs"]
mod client;
#[path = "sim/facts.rs"]
mod facts;
#[path = "sim/git.rs"]
mod git;
#[path = "sim/graph.rs"]
mod graph;
#[path = "sim/liveness.rs"]
mod liveness;
#[path = "sim/log.rs"]
mod log;
#[path = "sim/net.rs"]
mod net;
#[path = "sim/node.rs"]
mod node;
#[path = "sim/people.rs"]
mod people;
#[path = "sim/run.rs"]
mod run;

use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Output};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};

use anyhow::{Context, bail, ensure};
use libtest_mimic::{Arguments, Trial};

/// Seeds that must hold in every test run. `./x soak` goes on from here.
const SEEDS: u64 = 8;
/// Seeds that have found a fault: calls that pile up behind an attempt to connect, and an outdated save that leaves a line twice.
const TELLING_SEEDS: [u64; 2] = [497, 1014];
/// Seeds within which a planted bug must be caught.
const PLANT_SEEDS: u64 = 8;
/// What a process says by its exit code if it saw a violation.
const VIOLATED: u8 = 3;

/// What it says if anything panicked.
const PANICKED: i32 = 101;

const SEED: &str = "ZYFLOW_SIM_SEED";
const PLANT: &str = "ZYFLOW_SIM_PLANT";
const LIVENESS: &str = "ZYFLOW_SIM_LIVENESS";
const HOURS: &str = "ZYFLOW_SIM_HOURS";
const TRACE: &str = "ZYFLOW_SIM_TRACE";
const LOG: &str = "ZYFLOW_SIM_LOG";

/// A bug that the simulation must find.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Plant {
    /// The log confirms what it has not written yet. What only the model can know of this is not held against it.
    AckBeforeDurable,
    /// A crash takes the vote.
    ForgetVotes,
    /// The request ids of commands are lost.
    ForgetRequests,
    /// Linearizable reads are answered with what is there.
    LocalReads,
    /// Checkouts take every save for one of the newest text.
    StaleAgainstNewest,
    /// Checkouts remember nothing.
    Forgetful,
}

impl Plant {
    const ALL: [Self; 6] = [
        Self::AckBeforeDurable,
        Self::ForgetVotes,
        Self::ForgetRequests,
        Self::LocalReads,
        Self::StaleAgainstNewest,
        Self::Forgetful,
    ];

    fn name(self) -> &'static str {
        match self {
            Self::AckBeforeDurable => "ack-before-durable",
            Self::ForgetVotes => "forget-votes",
            Self::ForgetRequests => "forget-requests",
            Self::LocalReads => "local-reads",
            Self::StaleAgainstNewest => "stale-against-newest",
            Self::Forgetful => "forgetful",
        }
    }

    /// Its name, if it is one of the checkouts.
    fn of_checkouts(self) -> Option<&'static str> {
        matches!(self, Self::StaleAgainstNewest | Self::Forgetful).then(|| self.name())
    }
}

type Check = fn() -> anyhow::Result<()>;

fn main() -> ExitCode {
    if let Ok(filter) = std::env::var(LOG) {
        tracing_subscriber::fmt().with_env_filter(filter).with_writer(std::io::stderr).without_time().init();
    }
    if let Ok(seed) = std::env::var(SEED) {
        return one(&seed).unwrap_or_else(|error| {
            eprintln!("{error:#}");
            ExitCode::FAILURE
        });
    }
    let special = std::env::var(LIVENESS).map(|scenario| liveness::run(&scenario));
    if let Ok(result) = special.or_else(|_| std::env::var(HOURS).map(|hours| many(&hours))) {
        return result.map_or_else(
            |error| {
                eprintln!("{error:#}");
                ExitCode::FAILURE
            },
            |()| ExitCode::SUCCESS,
        );
    }
    let checks: [(&str, Check); 4] = [
        ("sim::a_connected_majority_makes_progress", a_connected_majority_makes_progress),
        ("sim::all_seeds_hold", all_seeds_hold),
        ("sim::a_seed_repeats_itself", a_seed_repeats_itself),
        ("sim::planted_bugs_are_caught", planted_bugs_are_caught),
    ];
    let trials =
        checks.map(|(name, check)| Trial::test(name, move || Ok(check().map_err(|error| format!("{error:#}"))?)));
    libtest_mimic::run(&Arguments::from_args(), trials.into()).exit_code()
}

/// Runs one seed in this process.
fn one(seed: &str) -> anyhow::Result<ExitCode> {
    let seed = seed.parse().with_context(|| format!("{SEED}={seed} is no number"))?;
    let plant = match std::env::var(PLANT) {
        Ok(name) => Some(Plant::ALL.into_iter().find(|plant| plant.name() == name).context("no such planted bug")?),
        Err(_) => None,
    };
    std::panic::set_hook(Box::new(|panic| {
        // Wherever it is, in a task of a node too: nothing may go on, and nothing may wait for a thread that is gone.
        eprintln!("{panic}\n{}", std::backtrace::Backtrace::capture());
        std::process::exit(PANICKED);
    }));
    let report = run::run(seed, plant)?;
    match std::env::var(TRACE) {
        Ok(file) => std::fs::write(file, &report.trace)?,
        Err(_) => print!("{}", report.trace),
    }
    println!("seed {seed}: {}{SIMULATED}, {}", report.seconds, report.summary);
    let Some(violation) = report.violation else { return Ok(ExitCode::SUCCESS) };
    println!("violated: {}: {}", violation.invariant, violation.seen);
    Ok(ExitCode::from(VIOLATED))
}

/// What follows the number of simulated seconds, where a process tells of its seed.
const SIMULATED: &str = " simulated seconds";

/// Seeds between two lines that say how far a long run is.
const PROGRESS_SEEDS: u64 = 40;

/// A long run goes on after a seed has failed, until so many have.
const FAILURES_MAX: usize = 10;

/// Seeds until they fill so many simulated hours.
fn many(hours: &str) -> anyhow::Result<()> {
    let hours: f64 = hours.parse().with_context(|| format!("{HOURS}={hours} is no number"))?;
    let (dir, mut seconds, mut first) = (tempfile::tempdir()?, 0.0, 1);
    let mut failed = Vec::new();
    while seconds < hours * 3600.0 {
        let seeds: Vec<u64> = (first..first + PROGRESS_SEEDS).collect();
        let outputs = in_parallel(&seeds, |seed| spawn(*seed, None, &dir.path().join(seed.to_string())));
        for (seed, output) in seeds.iter().zip(outputs) {
            let output = output?;
            let text = text(&output);
            if !output.status.success() {
                println!("{text}to see it again: {SEED}={seed} ./x sim");
                failed.push(*seed);
                ensure!(failed.len() < FAILURES_MAX, "seeds {failed:?} failed, and the run ends early");
                continue;
            }
            let told = text.split(SIMULATED).next().and_then(|told| told.rsplit(' ').next());
            seconds += told.and_then(|told| told.parse::<f64>().ok()).context("a seed that says nothing")?;
            std::fs::remove_file(dir.path().join(seed.to_string()))?;
        }
        first += PROGRESS_SEEDS;
        println!("{:.1} of {hours} simulated hours, {} seeds, {} failed", seconds / 3600.0, first - 1, failed.len());
    }
    ensure!(failed.is_empty(), "seeds {failed:?} failed");
    Ok(())
}

/// Runs one seed in a process of its own.
fn spawn(seed: u64, plant: Option<Plant>, trace: &Path) -> anyhow::Result<Output> {
    let mut command = Command::new(std::env::current_exe()?);
    command.env(SEED, seed.to_string()).env(TRACE, trace).env_remove(LOG).env_remove(PLANT);
    if let Some(plant) = plant {
        command.env(PLANT, plant.name());
    }
    command.output().context("starting a process for a seed")
}

/// Does `work` for each of `items`, on all processors, and gives the results in order.
fn in_parallel<T: Sync, R: Send>(items: &[T], work: impl Fn(&T) -> R + Sync) -> Vec<R> {
    let (next, results) = (AtomicU64::new(0), Mutex::new(Vec::new()));
    let workers = std::thread::available_parallelism().map_or(1, usize::from);
    std::thread::scope(|scope| {
        for _ in 0..workers {
            scope.spawn(|| {
                while let Some((at, item)) =
                    usize::try_from(next.fetch_add(1, Ordering::Relaxed)).ok().and_then(|at| Some((at, items.get(at)?)))
                {
                    let result = work(item);
                    results.lock().unwrap_or_else(PoisonError::into_inner).push((at, result));
                }
            });
        }
    });
    let mut results = results.into_inner().unwrap_or_else(PoisonError::into_inner);
    results.sort_by_key(|(at, _)| *at);
    results.into_iter().map(|(_, result)| result).collect()
}

fn text(output: &Output) -> String {
    format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr))
}

fn all_seeds_hold() -> anyhow::Result<()> {
    let dir = tempfile::tempdir()?;
    let seeds: Vec<u64> = (1..=SEEDS).chain(TELLING_SEEDS).collect();
    let outputs = in_parallel(&seeds, |seed| spawn(*seed, None, &dir.path().join(seed.to_string())));
    let mut failed = Vec::new();
    for (seed, output) in seeds.iter().zip(outputs) {
        let output = output?;
        print!("  {}", text(&output));
        if !output.status.success() {
            failed.push(*seed);
        }
    }
    ensure!(
        failed.is_empty(),
        "seeds {failed:?} failed; to see one: {SEED}={} cargo test -p zyflow-tests --test sim",
        failed[0]
    );
    Ok(())
}

fn a_connected_majority_makes_progress() -> anyhow::Result<()> {
    ensure!([3, 5].map(|size| graph::Graph::all(size).len()) == [6, 90], "the numbers of rooted graphs (OEIS A000666)");
    let scenarios =
        ["graphs", "one-way", "disks", "distance"].map(|name| [5, 3].map(|size| format!("{name}:{size}:1")));
    let (scenarios, program) = (scenarios.concat(), std::env::current_exe()?);
    let outputs = in_parallel(&scenarios, |scenario| Command::new(&program).env(LIVENESS, scenario).output());
    for (scenario, output) in scenarios.iter().zip(outputs) {
        let output = output?;
        ensure!(output.status.success(), "{LIVENESS}={scenario}: {}", text(&output));
        print!("  {}", text(&output));
    }
    Ok(())
}

fn a_seed_repeats_itself() -> anyhow::Result<()> {
    let dir = tempfile::tempdir()?;
    let files: Vec<PathBuf> = ["first", "second"].iter().map(|name| dir.path().join(name)).collect();
    for output in in_parallel(&files, |file| spawn(1, None, file)) {
        let output = output?;
        ensure!(output.status.success(), "{}", text(&output));
    }
    let (first, second) = (std::fs::read_to_string(&files[0])?, std::fs::read_to_string(&files[1])?);
    ensure!(first.lines().count() > 1000, "a trace of {} lines says little", first.lines().count());
    let differs = first.lines().zip(second.lines()).find(|(first, second)| first != second);
    ensure!(first == second, "the same seed took two ways, first here: {differs:?}");
    Ok(())
}

fn planted_bugs_are_caught() -> anyhow::Result<()> {
    let dir = tempfile::tempdir()?;
    let caught = in_parallel(&Plant::ALL, |plant| {
        for seed in 1..=PLANT_SEEDS {
            let output = spawn(seed, Some(*plant), &dir.path().join(plant.name()))?;
            if output.status.code() == Some(VIOLATED.into()) {
                let text = text(&output);
                let violation = text.lines().find(|line| line.starts_with("violated")).unwrap_or_default();
                return Ok(format!("{} caught by seed {seed}: {violation}", plant.name()));
            }
            ensure!(output.status.success(), "{}", text(&output));
        }
        bail!("{} was not caught by any of {PLANT_SEEDS} seeds", plant.name())
    });
    for line in caught {
        println!("  {}", line?);
    }
    Ok(())
}
