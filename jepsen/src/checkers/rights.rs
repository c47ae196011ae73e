//! Whoever has lost a right can't use it any more: nothing that they try succeeds at a revision after that of the revocation, on no node, until the
//! right is given again. That revisions follow time is for `order` to say.

use std::collections::{BTreeMap, VecDeque};

use super::{Operation, holds, unknown, violated};
use crate::verdict::Verdict;

const NAME: &str = "rights";

pub(super) fn check(operations: &[&Operation<'_>]) -> Verdict {
    let mut people: BTreeMap<&str, Vec<&Operation<'_>>> = BTreeMap::new();
    for operation in operations {
        if let Some(person) = operation.asked().get(0).and_then(serde_json::Value::as_str) {
            people.entry(person).or_default().push(operation);
        }
    }
    for (person, operations) in &people {
        if let Some(shown) = misuse(operations) {
            return violated(NAME, format!("{person} used a revoked permission"), shown);
        }
    }
    let tries = || operations.iter().filter(|operation| operation.invoked.function == "try");
    let used = tries().filter(|operation| operation.is_ok()).count();
    let refused = tries().filter(|operation| error(operation) == Some("forbidden")).count();
    if used == 0 || refused == 0 {
        return unknown(NAME, format!("a permission was used {used} times, and refused {refused} times"));
    }
    holds(NAME, format!("a permission was used {used} times while granted, and refused {refused} times"))
}

/// The entries that show the first use of a right that one person didn't have.
fn misuse(operations: &[&Operation<'_>]) -> Option<Vec<u64>> {
    // Each may take effect at any time after it was asked for, and once.
    let mut in_doubt: VecDeque<u64> = operations
        .iter()
        .filter(|operation| operation.is_in_doubt() && operation.invoked.function == "grant")
        .map(|operation| operation.invoked.index)
        .collect();
    let mut answered: Vec<&Operation<'_>> = operations.iter().copied().filter(|operation| operation.is_ok()).collect();
    // Within one revision the order is unknown, so it is the one that allows most.
    let place = |function: &str| ["grant", "try", "revoke"].iter().position(|known| *known == function);
    answered.sort_by_key(|operation| (operation.revision(), place(&operation.invoked.function)));
    // At the beginning nobody has it.
    let (mut has_it, mut revoked) = (false, None);
    for operation in answered {
        match operation.invoked.function.as_str() {
            "grant" => has_it = true,
            "revoke" => (has_it, revoked) = (false, Some(operation)),
            _ if has_it || in_doubt.pop_front_if(|asked| *asked < operation.end()).is_some() => has_it = true,
            _ => return Some(operation.entries().chain(revoked.into_iter().flat_map(Operation::entries)).collect()),
        }
    }
    None
}

fn error<'a>(operation: &'a Operation<'_>) -> Option<&'a str> {
    operation.ended?.error.as_deref()
}
