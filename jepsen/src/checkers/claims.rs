//! No task has two workers at once.

use std::collections::BTreeMap;

use super::{Operation, holds, unknown, violated};
use crate::verdict::Verdict;

const NAME: &str = "claims";

pub(super) fn check(operations: &[&Operation<'_>]) -> Verdict {
    let who = |operation: &Operation<'_>| {
        let asked = operation.asked();
        Some((asked.get(0)?.as_u64()?, asked.get(1)?.as_u64()?))
    };
    // Whatever a worker may have given back, without an answer to show for it. It may happen at any later time, and once.
    let mut in_doubt: Vec<(u64, u64, u64)> = operations
        .iter()
        .filter(|operation| operation.is_in_doubt() && operation.invoked.function == "release")
        .filter_map(|operation| who(operation).map(|(task, worker)| (task, worker, operation.invoked.index)))
        .collect();
    let mut answered: Vec<(u64, &Operation<'_>)> = operations
        .iter()
        .filter(|operation| operation.is_ok())
        .filter_map(|operation| Some((operation.revision()?, *operation)))
        .collect();
    answered.sort_by_key(|(revision, operation)| (*revision, operation.invoked.index));
    let mut holders: BTreeMap<u64, (u64, &Operation<'_>)> = BTreeMap::new();
    let mut claims = 0;
    for (revision, operation) in answered {
        let Some((task, worker)) = who(operation) else { continue };
        if operation.invoked.function == "release" {
            if holders.get(&task).is_some_and(|(holder, _)| *holder == worker) {
                holders.remove(&task);
            }
            continue;
        }
        claims += 1;
        if let Some((holder, since)) = holders.insert(task, (worker, operation))
            && holder != worker
        {
            let freed =
                in_doubt.iter().position(|(freed, by, at)| *freed == task && *by == holder && *at < operation.end());
            if let Some(freed) = freed {
                in_doubt.remove(freed);
            } else {
                let reason =
                    format!("worker {worker} got task {task} at revision {revision}, and worker {holder} had it");
                return violated(NAME, reason, operation.entries().chain(since.entries()));
            }
        }
    }
    if claims == 0 {
        return unknown(NAME, "no claim succeeded".to_owned());
    }
    holds(NAME, format!("{claims} claims, each with one holder"))
}
