//! Skips and speed targets, for the tests of every crate.
//!
//! Rust's test harness cannot skip a test at run time: a test that returns early has passed. [`skip`] therefore
//! writes to a log, and `./x test` pipes the runner's output through `test-report`, which corrects the result.

#[cfg(unix)]
mod example_cluster;

use std::env;
use std::fmt::Display;
use std::fs::File;
use std::io::Write;
use std::time::Duration;

#[cfg(unix)]
pub use example_cluster::ExampleCluster;

/// The variable that names the log of skips. Each line is `BINARY TEST`, a tab, and the reason.
pub const SKIP_LOG: &str = "ZYFLOW_SKIP_LOG";

/// Reports the current test as skipped, because this machine cannot run all of it.
///
/// The caller then returns, or continues with the parts that can run. If it fails later, it counts as failed.
///
/// # Panics
/// If the skip cannot be recorded: it must not be taken for a pass.
pub fn skip(reason: impl Display) {
    let reason = reason.to_string().trim().replace('\n', "; ");
    let recorded = if let Some(log) = env::var_os(SKIP_LOG) {
        let [binary, test] =
            ["NEXTEST_BINARY_ID", "NEXTEST_TEST_NAME"].map(|name| env::var(name).expect("nextest names the test"));
        // One write, so that the lines of parallel tests do not interleave.
        let line = format!("{binary} {test}\t{reason}\n");
        File::options().append(true).open(log).and_then(|mut log| log.write_all(line.as_bytes()))
    } else {
        // `cargo test` would capture `eprintln!`.
        writeln!(std::io::stderr(), "SKIP {}: {reason}", std::thread::current().name().unwrap_or_default())
    };
    recorded.expect("the skip is recorded");
}

/// Measures a step of a test for `./x bench --targets`, which runs such tests one at a time.
///
/// Other runs ignore it: a wall-clock limit means nothing while tests compete for the machine. List the test under
/// the profile `targets` in `.config/nextest.toml`.
///
/// # Panics
/// In that benchmark, if the step missed its target.
#[track_caller]
pub fn speed_target(step: impl Display, took: Duration, target: Duration) {
    if env::var_os("NEXTEST_PROFILE").is_some_and(|profile| profile == "targets") {
        println!("{step}: {took:.1?} (target {target:?})");
        assert!(took < target, "{step} missed its target");
    }
}
