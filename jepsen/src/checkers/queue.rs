//! No task has two valid holders, none starts before its blockers are finished, and all are finished.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;

use super::{Operation, holds, unknown, violated};
use crate::verdict::Verdict;
use crate::workloads::QueueLog;

const NAME: &str = "queue";

pub(super) fn check(operations: &[&Operation<'_>]) -> Verdict {
    let named = |function: &'static str| {
        operations.iter().filter(move |each| each.is_ok() && each.invoked.function == function)
    };
    let Some(log) = named("read").find_map(|read| QueueLog::deserialize(read.answered()).ok()) else {
        return unknown(NAME, "the cluster's record of the queue wasn't read".to_owned());
    };
    let fault = |task: usize, what: String| {
        let claims = named("next").filter(|next| *next.answered() == task);
        violated(NAME, format!("task {task} {what}"), claims.chain(named("read")).flat_map(|next| next.entries()))
    };
    let done: BTreeMap<_, _> = log.done.iter().copied().collect();
    let mut latest = BTreeMap::new();
    for &(task, revision, from, until) in &log.claims {
        if let Some((earlier, _)) = latest.insert(task, (revision, until)).filter(|(_, until)| from < *until) {
            return fault(task, format!("had two valid holders, from revisions {earlier} and {revision}"));
        }
        if let Some(open) =
            log.blockers.get(task).into_iter().flatten().find(|on| done.get(on).is_none_or(|at| *at >= revision))
        {
            return fault(task, format!("started at revision {revision}, before its blocker {open} was finished"));
        }
    }
    let mut recorded: BTreeSet<_> = log.claims.iter().map(|&(task, revision, ..)| (task, revision)).collect();
    for claim in named("next").filter_map(|next| usize::deserialize(next.answered()).ok().zip(next.revision())) {
        if !recorded.remove(&claim) {
            return fault(claim.0, format!("was handed out at revision {} without a claim of its own", claim.1));
        }
    }
    for (task, claim) in named("finish").filter_map(|finish| <(usize, u64)>::deserialize(finish.asked()).ok()) {
        if latest.get(&task).is_none_or(|(last, _)| *last != claim) {
            return fault(task, format!("was finished under the lost claim of revision {claim}"));
        }
    }
    if let Some(task) = (0..log.blockers.len()).find(|task| !done.contains_key(task)) {
        return fault(task, "was never finished".to_owned());
    }
    let retaken = log.claims.len() - latest.len();
    holds(
        NAME,
        format!(
            "{} tasks were finished in order, with one holder at a time; {retaken} claims were taken over",
            done.len()
        ),
    )
}
