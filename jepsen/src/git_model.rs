//! A made-up repository whose state can be read off the cluster, for the `git` workload and the simulation.
//!
//! The first [`BITS`] ticks of trunk commit *n* spell *n* in binary, so each commit merges some work and reverts some.
//! One further task per branch is ticked while that branch has a report.

use zyflow_api::v1;
use zyflow_api::v1::git_request::{Advance, Operation, Report};
use zyflow_machine::record::Status;

/// Tasks that spell the number of the commit.
pub const BITS: u64 = 12;

/// Branches, numbered from 0.
pub const BRANCHES: u64 = 3;

fn text(ticks: u64) -> String {
    let line = |task| format!("- [{}] {task}. Task {task}\n", if ticks >> task & 1 == 1 { 'x' } else { ' ' });
    (0..BITS + BRANCHES).map(line).collect::<Vec<_>>().concat()
}

fn files(base: Option<u64>, ticks: u64) -> Vec<v1::GitFile> {
    vec![v1::GitFile { path: "tasks.md".to_owned(), base: base.map(text), text: Some(text(ticks)), problem: None }]
}

/// The number of the recorded commit; 0 before the first.
#[must_use]
pub fn commit(state: &v1::GitResponse) -> u64 {
    state.trunk.as_ref().and_then(|trunk| trunk.commit.parse().ok()).unwrap_or(0)
}

/// A checkout's next operation: with a branch's number it toggles that report, and otherwise it advances the trunk.
#[must_use]
pub fn operation(state: &v1::GitResponse, choice: u64) -> Operation {
    if choice >= BRANCHES || commit(state) == 0 {
        let next = commit(state) + 1;
        let trunk = v1::Trunk {
            commit: format!("{next:040}"),
            root: format!("{:040}", 1),
            ..state.trunk.clone().unwrap_or_default()
        };
        return Operation::Advance(Advance {
            trunk: Some(trunk),
            files: files(None, next % (1 << BITS)),
            ..Advance::default()
        });
    }
    let branch = Some(v1::Branch { id: choice + 1, name: format!("b{choice}"), ..v1::Branch::default() });
    Operation::Report(Report {
        branch,
        files: if is_reported(state, choice) { Vec::new() } else { files(Some(0), 1 << (BITS + choice)) },
    })
}

fn is_reported(state: &v1::GitResponse, branch: u64) -> bool {
    state.branches.iter().any(|report| report.id == branch + 1)
}

/// The statuses that the tasks must have at the revision of `state`.
#[must_use]
pub fn statuses(state: &v1::GitResponse) -> Vec<Status> {
    let merged = (0..BITS).map(|bit| if commit(state) >> bit & 1 == 1 { Status::Done } else { Status::Todo });
    let reported = (0..BRANCHES).map(|branch| if is_reported(state, branch) { Status::Review } else { Status::Todo });
    merged.chain(reported).filter(|_| commit(state) > 0).collect()
}
