//! `test-report`: filters the output of cargo-nextest, so that skipped tests are not shown or counted as passed.
//!
//! It ends with the slowest tests, the skipped ones and the totals. If `ZYFLOW_EXPECTED_SKIPS` names a file with one
//! test per line, any other skip fails the run. So does output that it cannot account for.

use std::collections::BTreeMap;
use std::io::{self, BufRead};
use std::process::ExitCode;
use std::{env, fs};

use zyflow_testkit::SKIP_LOG;

/// Enough of the slowest tests to show where the time goes.
const SLOWEST_COUNT: usize = 10;

fn main() -> ExitCode {
    match run() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("test-report: {error}");
            ExitCode::FAILURE
        }
    }
}

fn run() -> Result<(), String> {
    let expected_skips = read_file_named_by("ZYFLOW_EXPECTED_SKIPS")?;
    let mut report = Report::default();
    for line in io::stdin().lock().split(b'\n') {
        let line = line.map_err(|error| format!("cannot read the runner's output: {error}"))?;
        report.forward(&String::from_utf8_lossy(&line))?;
    }
    report.finish(expected_skips.as_deref())
}

#[derive(Default)]
struct Report {
    /// The seconds of each test that the runner reported as passed, including skipped ones.
    seconds: BTreeMap<String, f64>,
    /// The reason for each skipped test.
    skipped: BTreeMap<String, String>,
    totals: Option<Totals>,
}

/// The runner's own counts.
struct Totals {
    run: usize,
    passed: usize,
}

impl Report {
    /// Records one line of the runner's output, and prints it, corrected if necessary.
    fn forward(&mut self, line: &str) -> Result<(), String> {
        match parse_status(line) {
            // A test with the status LEAK passed, but a child process outlived it.
            Some((status @ ("PASS" | "LEAK"), seconds, test)) => {
                self.seconds.insert(test.to_owned(), seconds);
                if let Some(reason) = skip_reason(test)? {
                    println!("{}: {reason}", line.replacen(status, "SKIP", 1));
                    self.skipped.insert(test.to_owned(), reason);
                } else {
                    println!("{line}");
                }
            }
            Some(("Summary", _, counts)) => self.totals = parse_totals(counts),
            _ => println!("{line}"),
        }
        Ok(())
    }

    fn finish(self, expected_skips: Option<&str>) -> Result<(), String> {
        let Totals { run, passed } = self.totals.ok_or("the runner did not finish")?;
        if passed != self.seconds.len() {
            return Err(format!("the runner counted {passed} passed tests, but listed {}", self.seconds.len()));
        }

        let mut slowest: Vec<_> = self.seconds.iter().collect();
        slowest.sort_by(|a, b| b.1.total_cmp(a.1));
        println!("\nSlowest tests:");
        for (test, seconds) in slowest.iter().take(SLOWEST_COUNT) {
            println!("{seconds:7.1} s  {test}");
        }
        if !self.skipped.is_empty() {
            println!("\nSkipped tests:");
        }
        for (test, reason) in &self.skipped {
            println!("  {test}: {reason}");
        }
        let (failed, skipped) = (run - passed, self.skipped.len());
        println!("\n{} passed, {failed} failed, {skipped} skipped", passed - skipped);

        let is_expected = |test: &str| expected_skips.is_none_or(|list| list.lines().any(|line| line.trim() == test));
        let unexpected: Vec<_> = self.skipped.into_keys().filter(|test| !is_expected(test)).collect();
        if !unexpected.is_empty() {
            return Err(format!("unexpected skips:\n  {}", unexpected.join("\n  ")));
        }
        if failed > 0 { Err(format!("{failed} of {run} tests failed")) } else { Ok(()) }
    }
}

/// Splits `PASS [   0.012s] ( 3/20) BINARY TEST` into the status, the seconds and the text after the counter.
fn parse_status(line: &str) -> Option<(&str, f64, &str)> {
    let (status, rest) = line.split_once(" [")?;
    let (seconds, rest) = rest.split_once("s] ")?;
    let rest = if rest.starts_with('(') { rest.split_once(") ")?.1 } else { rest };
    Some((status.trim(), seconds.trim().parse().ok()?, rest))
}

/// Parses `20 tests run: 19 passed, ...`.
fn parse_totals(counts: &str) -> Option<Totals> {
    let leading_number = |text: &str| text.split([' ', '/']).next()?.parse().ok();
    Some(Totals { run: leading_number(counts)?, passed: leading_number(counts.split_once(": ")?.1)? })
}

fn skip_reason(test: &str) -> Result<Option<String>, String> {
    let log = read_file_named_by(SKIP_LOG)?.ok_or_else(|| format!("{SKIP_LOG} is not set"))?;
    Ok(log.lines().find_map(|line| line.strip_prefix(test)?.strip_prefix('\t')).map(str::to_owned))
}

/// `None` if the environment variable is not set.
fn read_file_named_by(variable: &str) -> Result<Option<String>, String> {
    let Some(path) = env::var_os(variable) else { return Ok(None) };
    fs::read_to_string(&path).map(Some).map_err(|error| format!("cannot read {}: {error}", path.display()))
}
