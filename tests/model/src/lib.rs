//! Runs the shipped live sync of up to five checkouts through random schedules, and checks the invariants in `oracle`.
//!
//! ```text
//!   seed ─▶ schedule ─▶ `world`: writers, git, network, crashes ─▶ `rest` ─▶ check ─▶ shrink (`run`)
//! ```
//! The file system, git, the network and time are simulated. `faults` injects bugs that the model must find, and
//! `exemptions` lists all that it tolerates. `./x model` is the long run. A failure prints the shortest schedule that
//! breaks the same invariant; add it to `regressions`.

#![cfg_attr(test, expect(clippy::format_push_string, clippy::type_complexity, reason = "brevity in tests"))]
#![cfg_attr(not(test), expect(dead_code, reason = "the cluster simulation uses only a part of the model"))]
#![expect(clippy::unwrap_used, clippy::wildcard_enum_match_arm, clippy::needless_pass_by_value, reason = "test code")]

mod book;
mod care;
mod copy;
mod day;
#[cfg(test)]
mod evening;
mod exemptions;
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
pub mod team;
#[cfg(test)]
mod waits;
#[cfg(test)]
mod world;
mod writers;

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use zyflow_checkout::FilePath;

use self::faults::Plant;

#[cfg(test)]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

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
