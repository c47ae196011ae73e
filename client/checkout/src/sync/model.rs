//! The rules of up to five checkouts over one history, through random schedules, and what must hold at rest ([`oracle`]).
//!
//! ```text
//!   seed ─▶ schedule ─▶ `world`: people, git, the network, crashes ║ the rules on machines in memory (`site`) ─▶ `rest` ─▶ check ─▶ shrink (`run`)
//! ```
//! The rules are those that are shipped, and so are the plan, the record with its codec, the text algorithms and the state machine. The file
//! system, git, the network, time and the order of things are the model's. [`faults`] plants faults that it must find.
//!
//! ```text
//!   ZYFLOW_MODEL_SCHEDULES=1000000 ZYFLOW_MODEL_SEED=1 cargo test --release -p zyflow-checkout --lib model::world::random -- --nocapture
//! ```
//! A failure prints the shortest schedule that breaks the same invariant, and how to run it alone; it belongs into [`regressions`].

mod book;
mod care;
mod copy;
mod day;
#[cfg(test)]
mod evening;
mod faults;
mod git;
mod oracle;
#[cfg(test)]
mod regressions;
#[cfg(test)]
mod rest;
#[cfg(test)]
mod run;
mod script;
mod site;
#[cfg(test)]
mod small;
#[cfg(feature = "simulation")]
pub mod team;
#[cfg(test)]
mod waits;
#[cfg(test)]
mod world;
mod writers;

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use self::faults::Plant;
use crate::path::FilePath;

const PATH: &str = "tasks.md";

fn path() -> FilePath {
    FilePath::parse(PATH).unwrap()
}

/// A writer that pauses in the middle of a save goes on within this: the rules believe what it has written after longer.
const PAUSE_MAX: Duration = Duration::from_secs(2);

/// Whether the shortest failing schedule is being told step by step.
static IS_TOLD: AtomicBool = AtomicBool::new(false);

fn trace(what: impl FnOnce() -> String) {
    if IS_TOLD.load(Ordering::Relaxed) {
        eprintln!("{}", what());
    }
}
