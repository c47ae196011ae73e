//! Whether a history is one that a correct cluster could have.
//!
//! | checker | workload | what holds |
//! |---|---|---|
//! | `order` | all | what is asked after an answer has a later revision: one order for everybody, and it is that of time |
//! | `versions` | register | each read has the newest value before its revision |
//! | `linearizable` | register | there is an order that explains all answers, found without looking at revisions |
//! | `serializable` | append | the same for transactions, by their dependencies ([`adya`]) |
//! | `set`, `watch`, `claims`, `queue`, `git`, `bank`, `files`, `rights` | of that name | see their modules |
//! | `identity` | files | a task keeps its id and its note, whatever happens to its line |
//! | `available` | all | answers come again soon after each fault; not asked where there was none |
//! | `coverage` | all | there were operations of each kind, and faults that did something: without them nothing was shown |
//!
//! `jepsen test` adds what only the nodes themselves can show: that they come back, agree, don't panic, and keep no task in clear (`run`).
//!
//! None of them looks at anything but entries, so a history can be checked again anywhere ([`read`]).

mod append;
mod available;
mod bank;
mod claims;
mod coverage;
mod exemptions;
mod files;
mod git;
mod identity;
mod linearizable;
mod operations;
mod order;
mod queue;
mod rights;
mod set;
mod versions;
mod watch;

use std::io::{BufRead, BufReader};
use std::path::Path;

use anyhow::{Context, bail, ensure};

use crate::history::{Entry, Process};
use crate::verdict::{Holds, Verdict};
pub(crate) use available::is_recovery_pending;
pub use available::{Recovery, answered_percent, recoveries};
pub use operations::{Operation, operations};

/// Entries of a counterexample that are shown at most.
const SHOWN_MAX: usize = 20;

/// The longest line of a history that is read: a set has all its numbers in one.
const LINE_BYTES_MAX: usize = 64 << 20;

/// Reads a history as a run has written it. A last line that was cut off is left out.
///
/// # Errors
/// Where it can't be read, or a line is none of a history.
pub fn read(path: &Path) -> anyhow::Result<Vec<Entry>> {
    let shown = path.display();
    let file = std::fs::File::open(path).with_context(|| format!("cannot read {shown}"))?;
    let (mut lines, mut line, mut entries) = (BufReader::new(file), Vec::new(), Vec::new());
    loop {
        line.clear();
        let limited = &mut std::io::Read::take(&mut lines, u64::try_from(LINE_BYTES_MAX)?);
        let bytes = limited.read_until(b'\n', &mut line).with_context(|| format!("cannot read {shown}"))?;
        if bytes == 0 {
            break;
        }
        let number = entries.len() + 1;
        let is_whole = line.ends_with(b"\n");
        ensure!(is_whole || bytes < LINE_BYTES_MAX, "{shown}:{number} is longer than any entry of a history");
        match serde_json::from_slice::<Entry>(&line) {
            Ok(entry) => entries.push(entry),
            Err(_) if !is_whole => break,
            Err(error) => {
                bail!("{shown}:{number} is not a history entry: {error}; `jepsen test` writes history.jsonl")
            }
        }
    }
    ensure!(!entries.is_empty(), "{shown} has no entries");
    ensure!(
        entries.iter().enumerate().all(|(at, entry)| u64::try_from(at).is_ok_and(|at| at == entry.index)),
        "{shown} is incomplete: its entries aren't numbered 0, 1, 2, ..."
    );
    Ok(entries)
}

/// Looks at the operations of one workload.
type Checker = fn(&[&Operation<'_>]) -> Verdict;

/// All answers about a history, in the order of the module's table.
#[must_use]
pub fn check(entries: &[Entry]) -> Vec<Verdict> {
    let all = operations(entries);
    let of = |workload: &str| -> Vec<&Operation<'_>> {
        all.iter().filter(|operation| operation.workload() == Some(workload)).collect()
    };
    let register = of("register");
    let mut verdicts = vec![coverage::check(entries, &all)];
    // A save of a file has no revision.
    if all.iter().any(|operation| operation.invoked.function != "save") {
        verdicts.push(order::check(&all));
    }
    if entries.iter().any(|entry| matches!(entry.process, Process::Nemesis(_))) {
        verdicts.push(available::check(entries));
    }
    if !register.is_empty() {
        verdicts.extend([versions::check(&register), linearizable::check(&register)]);
    }
    let checkers: [(&str, Checker); 7] = [
        ("append", append::check),
        ("set", set::check),
        ("claims", claims::check),
        ("git", git::check),
        ("queue", queue::check),
        ("bank", bank::check),
        ("rights", rights::check),
    ];
    for (workload, check) in checkers {
        let operations = of(workload);
        if !operations.is_empty() {
            verdicts.push(check(&operations));
        }
    }
    if entries.iter().any(|entry| entry.workload.as_deref() == Some("watch")) {
        verdicts.push(watch::check(entries, &of("watch")));
    }
    if entries.iter().any(|entry| entry.workload.as_deref() == Some("files")) {
        verdicts.push(files::check(entries));
    }
    if entries.iter().any(|entry| entry.function == "note" || entry.function == "tasks") {
        verdicts.push(identity::check(entries, &of("files")));
    }
    verdicts
}

/// The checker has something to show against the history.
fn violated(checker: &str, reason: String, counterexample: impl IntoIterator<Item = u64>) -> Verdict {
    let mut counterexample: Vec<u64> = counterexample.into_iter().collect();
    counterexample.sort_unstable();
    counterexample.dedup();
    counterexample.truncate(SHOWN_MAX);
    Verdict { checker: checker.to_owned(), holds: Holds::No, reason, counterexample }
}

/// It has nothing against it.
fn holds(checker: &str, reason: String) -> Verdict {
    Verdict { checker: checker.to_owned(), holds: Holds::Yes, reason, counterexample: Vec::new() }
}

/// It can't say.
fn unknown(checker: &str, reason: String) -> Verdict {
    Verdict { checker: checker.to_owned(), holds: Holds::Unknown, reason, counterexample: Vec::new() }
}

#[cfg(test)]
mod tests;
