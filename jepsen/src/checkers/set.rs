//! Numbers that are only ever added: each one that was added stands in every later read, once, and nothing else does.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::{Operation, holds, unknown, violated};
use crate::history::Kind;
use crate::verdict::Verdict;

const NAME: &str = "set";

pub(super) fn check(operations: &[&Operation<'_>]) -> Verdict {
    let mut added: BTreeMap<u64, &Operation<'_>> = BTreeMap::new();
    let mut reads: Vec<(u64, &Operation<'_>)> = Vec::new();
    for operation in operations {
        if operation.invoked.function == "add" {
            added.extend(operation.asked().as_u64().map(|number| (number, *operation)));
        } else if let (true, Some(revision)) = (operation.is_ok(), operation.revision()) {
            reads.push((revision, operation));
        }
    }
    reads.sort_by_key(|(revision, read)| (*revision, read.invoked.index));
    // Numbers whose revision isn't known, but which were read once: from then on they have to be there.
    let mut seen: BTreeMap<u64, &Operation<'_>> = BTreeMap::new();
    for (revision, read) in &reads {
        let numbers: Vec<u64> = read.answered().as_array().into_iter().flatten().filter_map(Value::as_u64).collect();
        let distinct: BTreeSet<u64> = numbers.iter().copied().collect();
        let wrong = |reason: String, others: &[&Operation<'_>]| {
            violated(NAME, reason, read.entries().chain(others.iter().flat_map(|other| other.entries())))
        };
        if distinct.len() != numbers.len() {
            let twice = numbers.windows(2).find(|pair| pair[0] == pair[1]).map(|pair| pair[0]).unwrap_or_default();
            return wrong(format!("{twice} was read twice at revision {revision}"), &[]);
        }
        for (number, add) in &added {
            let is_there = distinct.contains(number);
            match (add.kind(), add.revision()) {
                (Kind::Ok, Some(at)) if is_there != (at <= *revision) => {
                    let word = if is_there { "was there already" } else { "was missing" };
                    return wrong(format!("{number}, added at revision {at}, {word} at revision {revision}"), &[add]);
                }
                (Kind::Fail, _) if is_there => {
                    return wrong(format!("{number} was read, and adding it had failed"), &[add]);
                }
                (Kind::Info | Kind::Invoke, _) if is_there => {
                    seen.entry(*number).or_insert(read);
                }
                (Kind::Info | Kind::Invoke, _) => {
                    if let Some(earlier) = seen.get(number) {
                        return wrong(
                            format!("{number} was read, and was missing later, at revision {revision}"),
                            &[earlier],
                        );
                    }
                }
                _ => {}
            }
        }
        if let Some(stranger) = distinct.iter().find(|number| !added.contains_key(number)) {
            return wrong(format!("{stranger} was read, but never added"), &[]);
        }
    }
    let count = added.values().filter(|add| add.is_ok()).count();
    if reads.is_empty() || count == 0 {
        return unknown(NAME, format!("{count} numbers were added, and {} reads answered", reads.len()));
    }
    let last_read = reads.last().map(|(revision, _)| *revision);
    let unread = added.values().filter(|add| add.is_ok() && add.revision() > last_read).count();
    if unread > 0 {
        return unknown(NAME, format!("no read was answered after the last {unread} numbers were added"));
    }
    holds(NAME, format!("{count} numbers appear in each of {} later reads", reads.len()))
}
