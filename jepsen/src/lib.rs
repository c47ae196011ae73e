//! Faults on real processes, and the checks of what their clients saw. docs/chaos.md says how to use it.
//!
//! ```text
//!   cli ─▶ run ─┬─▶ place ─┬─ world        our own machines      ─▶ faults      ─┐
//!               │          └─ deployment   a user's              ─▶ its commands ┼─▶ history ─▶ checkers ─▶ verdict, report
//!               ├─▶ schedule   which fault when                                  │
//!               └─▶ workloads  what clients do                                  ─┘
//! ```
//! Beside that, `src/bin/powercut.rs` cuts the power of a loop-mounted file system ([`disk`]) under one process: `tests/power_loss.rs` uses it on
//! the log alone.

pub mod checkers;
pub mod cli;
pub mod deployment;
pub mod disk;
pub mod edn;
pub mod faults;
pub mod git_model;
pub mod history;
pub mod http;
pub mod place;
pub mod report;
pub mod run;
pub mod schedule;
pub mod verdict;
pub mod workloads;
pub mod world;
