//! One order for everybody, and it is that of time: whatever is asked after an answer came has a later revision than that answer, and a read at
//! least the same one.
//!
//! This takes the revisions that the cluster gives as what they claim to be. `linearizable` and `serializable` don't look at them.

use super::{Operation, holds, unknown, violated};
use crate::verdict::Verdict;

const NAME: &str = "order";

/// Operations that return the revision of a read. The `git` workload's `sync` reads after its write, if it has one.
const READS: [&str; 2] = ["read", "sync"];

pub(super) fn check(operations: &[Operation<'_>]) -> Verdict {
    // Beginnings and ends by time; at each end the highest revision that anybody has been told is known.
    let mut moments: Vec<(u64, bool, usize)> = Vec::new();
    for (at, operation) in operations.iter().enumerate() {
        if operation.is_ok() && operation.revision().is_some() {
            moments.push((operation.invoked.index, true, at));
            moments.push((operation.end(), false, at));
        }
    }
    moments.sort_unstable();
    let mut newest: Option<(u64, usize)> = None;
    let mut floors = vec![None; operations.len()];
    for (_, begins, at) in &moments {
        let operation = &operations[*at];
        let revision = operation.revision().unwrap_or_default();
        if *begins {
            floors[*at] = newest;
            continue;
        }
        if let Some((floor, earlier)) = floors[*at] {
            let is_read = READS.contains(&operation.invoked.function.as_str()) || changes_nothing(operation);
            if revision < floor || (revision == floor && !is_read) {
                let reason = format!(
                    "an operation of revision {revision} was asked for after another one had been answered with revision {floor}"
                );
                return violated(NAME, reason, operation.entries().chain(operations[earlier].entries()));
            }
        }
        if newest.is_none_or(|(known, _)| revision > known) {
            newest = Some((revision, *at));
        }
    }
    if moments.is_empty() {
        return unknown(NAME, "no operation was answered with a revision".to_owned());
    }
    holds(NAME, format!("{} operations respect real-time order", moments.len() / 2))
}

/// A transaction that only reads has the revision that it read.
fn changes_nothing(operation: &Operation<'_>) -> bool {
    let parts = operation.asked().as_array();
    operation.invoked.function == "txn" && parts.is_some_and(|parts| parts.iter().all(|part| part[0] == "r"))
}
