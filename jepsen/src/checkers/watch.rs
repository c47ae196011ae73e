//! What watchers are told: every write once, in the order of the log, and nothing else, also where a watcher begins again elsewhere.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::{Operation, holds, unknown, violated};
use crate::history::Entry;
use crate::verdict::Verdict;

const NAME: &str = "watch";

/// Revision and place in it: the order of the log.
type Place = (u64, u64);

/// What one event says: task and value.
type Said = (u64, u64);

#[derive(Default)]
struct Watcher<'a> {
    told: BTreeMap<Place, (Said, &'a Entry)>,
    last: Option<Place>,
    begun: Option<u64>,
}

pub(super) fn check(entries: &[Entry], writes: &[&Operation<'_>]) -> Verdict {
    let mut watchers: BTreeMap<u64, Watcher<'_>> = BTreeMap::new();
    for entry in entries.iter().filter(|entry| entry.workload.as_deref() == Some("watch")) {
        let number = |key: &str| entry.value.get(key).and_then(Value::as_u64);
        let (Some(watcher), Some(revision)) = (number("watcher"), number("revision")) else { continue };
        let watcher = watchers.entry(watcher).or_default();
        match entry.function.as_str() {
            "resume" => {
                watcher.begun.get_or_insert(revision);
                // What it had been told of this revision and later ones it is told again.
                watcher.told.split_off(&(revision, 0));
                watcher.last = watcher.told.last_key_value().map(|(place, _)| *place);
            }
            "event" => {
                let (Some(ordinal), Some(task), Some(value)) = (number("ordinal"), number("task"), number("value"))
                else {
                    return violated(
                        NAME,
                        "an event is about no task or value of this workload".to_owned(),
                        [entry.index],
                    );
                };
                let place = (revision, ordinal);
                if watcher.last.is_some_and(|last| last >= place) {
                    let earlier = watcher.told.get(&place).or(watcher.told.last_key_value().map(|(_, told)| told));
                    let reason = format!("revision {revision} was delivered out of order, or twice");
                    return violated(
                        NAME,
                        reason,
                        [entry.index].into_iter().chain(earlier.map(|(_, entry)| entry.index)),
                    );
                }
                watcher.last = Some(place);
                watcher.told.insert(place, ((task, value), entry));
            }
            _ => {}
        }
    }
    let events: usize = watchers.values().map(|watcher| watcher.told.len()).sum();
    if let Some(verdict) = compare(&watchers, writes) {
        return verdict;
    }
    if watchers.len() < 2 || events == 0 {
        return unknown(NAME, format!("{} watchers received {events} events", watchers.len()));
    }
    holds(NAME, format!("{} watchers received {events} events: each once, and in order", watchers.len()))
}

/// Every watcher was told what was written, once, and all got to the last write. A write in doubt has happened if anybody was told of it.
fn compare(watchers: &BTreeMap<u64, Watcher<'_>>, writes: &[&Operation<'_>]) -> Option<Verdict> {
    let said = |write: &Operation<'_>| Some((write.asked().get(0)?.as_u64()?, write.asked().get(1)?.as_u64()?));
    let written: BTreeMap<Said, &Operation<'_>> =
        writes.iter().filter_map(|write| Some((said(write)?, *write))).collect();
    let mut revisions: BTreeMap<Said, u64> =
        written.iter().filter_map(|(said, write)| Some((*said, write.revision()?))).collect();
    let last = revisions.values().max().copied().unwrap_or_default();
    let mut heard: BTreeSet<(u64, Said)> = BTreeSet::new();
    for (number, watcher) in watchers {
        for ((revision, _), (said @ (task, value), entry)) in &watcher.told {
            let write = written.get(said);
            let is_written = write.is_some_and(|write| write.is_ok() || write.is_in_doubt());
            if !is_written || *revisions.entry(*said).or_insert(*revision) != *revision {
                let reason = format!(
                    "watcher {number} received {value} on task {task} at revision {revision}, which was never written"
                );
                let shown = write.into_iter().flat_map(|write| write.entries());
                return Some(violated(NAME, reason, shown.chain([entry.index])));
            }
            if !heard.insert((*number, *said)) {
                let reason = format!("watcher {number} received {value} on task {task} twice");
                return Some(violated(NAME, reason, [entry.index]));
            }
        }
    }
    for (number, watcher) in watchers {
        let is_owed = |revision: u64| watcher.begun.is_some_and(|begun| (begun..=last).contains(&revision));
        let missed = revisions.iter().find(|(said, at)| is_owed(**at) && !heard.contains(&(*number, **said)));
        if let Some((said, revision)) = missed {
            let reason = format!("watcher {number} never received revision {revision}");
            return Some(violated(NAME, reason, written[said].entries()));
        }
    }
    None
}
