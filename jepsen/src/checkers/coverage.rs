//! Whether a run has shown anything: operations of each kind that were done, and faults that did something.

use std::collections::{BTreeMap, BTreeSet};

use super::{Operation, holds, unknown};
use crate::history::{Entry, Process};
use crate::verdict::Verdict;

const NAME: &str = "coverage";

pub(super) fn check(entries: &[Entry], operations: &[Operation<'_>]) -> Verdict {
    let mut done: BTreeMap<(&str, &str), usize> = BTreeMap::new();
    for operation in operations {
        let count = done.entry((operation.workload().unwrap_or("clients"), &operation.invoked.function)).or_default();
        *count += usize::from(operation.is_ok());
    }
    let (mut begun, mut healed) = (BTreeSet::new(), BTreeMap::new());
    for entry in entries.iter().filter(|entry| matches!(entry.process, Process::Nemesis(_))) {
        begun.insert(entry.function.as_str());
        if entry.value["phase"] == "healed" {
            *healed.entry(entry.function.as_str()).or_insert(0_usize) += 1;
        }
    }
    let never = done
        .iter()
        .filter(|(_, count)| **count == 0)
        .map(|((workload, function), _)| format!("{function} of {workload}"));
    let idle = begun.iter().filter(|fault| !healed.contains_key(*fault)).map(|fault| (*fault).to_owned());
    let missing: Vec<String> = never.chain(idle).collect();
    if done.is_empty() {
        return unknown(NAME, "no operation ran".to_owned());
    }
    if !missing.is_empty() {
        return unknown(NAME, format!("these never happened: {}", missing.join(", ")));
    }
    let (operations, faults): (usize, usize) = (done.values().sum(), healed.values().sum());
    holds(NAME, format!("{operations} operations were done, and {faults} faults of {} kinds", healed.len()))
}
