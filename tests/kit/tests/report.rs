//! `test-report`, on output in the format of cargo-nextest.

#![expect(clippy::unwrap_used, reason = "a failing test should panic")]

use std::fs::{self, File};
use std::process::Command;

use expect_test::expect;

const RUN: &str = "\
PASS [   0.100s] (1/2) app disk::full
LEAK [  12.000s] (2/2) app disk::full_again
Summary [  12.100s] 2 tests run: 2 passed (1 leaky), 0 skipped
";

/// The standard output if the report succeeds, otherwise its standard error.
fn report(run: &str, expected_skips: Option<&str>) -> Result<String, String> {
    let folder = tempfile::tempdir().unwrap();
    let file = |name: &str, text: &str| {
        fs::write(folder.path().join(name), text).unwrap();
        folder.path().join(name)
    };
    let output = Command::new(env!("CARGO_BIN_EXE_test-report"))
        .env_clear()
        .env(zyflow_testkit::SKIP_LOG, file("skips", "app disk::full\tneeds root\n"))
        .envs(expected_skips.map(|list| ("ZYFLOW_EXPECTED_SKIPS", file("expected", list))))
        .stdin(File::open(file("run", run)).unwrap())
        .output()
        .unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    if output.status.success() { Ok(text(output.stdout)) } else { Err(text(output.stderr)) }
}

#[test]
fn a_skipped_test_is_neither_shown_nor_counted_as_passed() {
    expect![[r"
        SKIP [   0.100s] (1/2) app disk::full: needs root
        LEAK [  12.000s] (2/2) app disk::full_again

        Slowest tests:
           12.0 s  app disk::full_again
            0.1 s  app disk::full

        Skipped tests:
          app disk::full: needs root

        1 passed, 0 failed, 1 skipped
    "]]
    .assert_eq(&report(RUN, None).unwrap());
}

#[test]
fn only_skips_that_are_listed_by_name_are_expected() {
    report(RUN, Some("# No loop devices.\napp disk::full\n")).unwrap();
    for list in ["", "app disk::full_again\n", "# app disk::full\n"] {
        assert_eq!(report(RUN, Some(list)).unwrap_err(), "test-report: unexpected skips:\n  app disk::full\n");
    }
}

#[test]
fn a_failed_unfinished_or_unreadable_run_fails() {
    for (run, error) in [
        (RUN.replace("PASS", "FAIL").replace("2 passed", "1 passed"), "1 of 2 tests failed"),
        (RUN.replace("Summary", "Killed"), "did not finish"),
        (RUN.replace("PASS", "OK"), "counted 2 passed tests, but listed 1"),
    ] {
        assert!(report(&run, None).unwrap_err().contains(error), "{run}");
    }
}
