//! How soon answers come again after a fault, and how many come while it lasts.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{holds, unknown, violated};
use crate::faults::{Fault, Partition};
use crate::history::{Entry, Kind, Process};
use crate::verdict::Verdict;

const NAME: &str = "available";

/// How long after the end of a fault nobody may be answered: an election, and the clients' own deadlines.
const BACK_WITHIN_NS: u64 = 15_000_000_000;

/// Of the time between two faults so much is for nodes to start and to elect a leader.
const RECOVERY_NS: u64 = 5_000_000_000;

/// What one fault did to those who write.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recovery {
    /// The fault.
    pub fault: String,
    /// When it began, in milliseconds since the run did.
    pub began_ms: u64,
    /// When it healed.
    pub healed_ms: u64,
    /// The longest time in which nobody's change was answered, from its beginning on.
    pub pause_ms: u64,
    /// From its end to the first such answer.
    pub back_ms: u64,
}

/// A change that was answered.
fn is_answered_change(entry: &Entry) -> bool {
    // What is done in a checkout has no revision.
    let is_answer = entry.kind == Kind::Ok && entry.revision.is_some();
    is_answer && !["read", "event", "resume", "try"].contains(&entry.function.as_str())
}

/// Seconds with and without a fault that are needed to say how they compare.
const COMPARED_NS: u64 = 5_000_000_000;

/// How many changes were answered a second while one fault left a majority alone, in percent of those answered while there was none. `None` = one
/// of them lasted too short a time to say.
#[must_use]
pub fn answered_percent(entries: &[Entry]) -> Option<u64> {
    let of_nodes =
        |entry: &&Entry| matches!(entry.process, Process::Client(_)) && entry.workload.as_deref() != Some("files");
    let nodes: BTreeSet<u64> = entries.iter().filter(of_nodes).filter_map(|entry| entry.node).collect();
    // How many faults are at work, and how many of them hit no majority.
    let (mut at_work, mut small): (Vec<&Entry>, usize) = (Vec::new(), 0);
    // Before the first answer and during the final reads nobody writes: that would make the quiet times look worse than they are.
    let first = entries.iter().position(is_answered_change)?;
    let last = entries.iter().rposition(|entry| matches!(entry.process, Process::Nemesis(_)))?;
    let (mut quiet, mut hit, mut since) = (Span::default(), Span::default(), 0);
    for (at, entry) in entries[..=last].iter().enumerate() {
        match (at_work.len(), small) {
            _ if at <= first => {}
            (0, _) => quiet.add(entry, since),
            (1, 1) => hit.add(entry, since),
            _ => {}
        }
        since = entry.time;
        if !matches!(entry.process, Process::Nemesis(_)) {
            continue;
        }
        if entry.value["phase"] == "begun" {
            at_work.push(entry);
        } else if (entry.value["phase"] == "healed" || entry.value["phase"] == "skipped")
            && let Some(over) = at_work.iter().position(|begun| is_same(begun, entry))
        {
            at_work.remove(over);
        }
        // Each kind of partition leaves a majority, also one that is done to all nodes.
        let is_small = |fault: &&&Entry| {
            matches!(Fault::named(&fault.function), Some(Fault::Partition(_)))
                || fault.value["targets"].as_array().is_some_and(|hit| hit.len() * 2 < nodes.len())
        };
        small = at_work.iter().filter(is_small).count();
    }
    let is_enough = quiet.nanos >= COMPARED_NS && hit.nanos >= COMPARED_NS && quiet.answers > 0;
    is_enough.then(|| {
        let percent = u128::from(hit.answers) * u128::from(quiet.nanos) * 100;
        u64::try_from(percent / (u128::from(quiet.answers) * u128::from(hit.nanos))).unwrap_or(u64::MAX)
    })
}

/// Time of one kind, and the changes that were answered in it.
#[derive(Default)]
struct Span {
    nanos: u64,
    answers: u64,
}

impl Span {
    /// The time between the entry before, which was at `since`, and this one.
    fn add(&mut self, entry: &Entry, since: u64) {
        self.nanos += entry.time.saturating_sub(since);
        self.answers += u64::from(is_answered_change(entry));
    }
}

/// What each fault did that took effect, in the order of their ends. Several may have been at work at once.
#[must_use]
pub fn recoveries(entries: &[Entry]) -> Vec<Recovery> {
    let answers: Vec<u64> = entries.iter().filter(|entry| is_answered_change(entry)).map(|entry| entry.time).collect();
    let mut open: Vec<&Entry> = Vec::new();
    let mut recoveries = Vec::new();
    for entry in entries.iter().filter(|entry| matches!(entry.process, Process::Nemesis(_))) {
        let Some(begun) = follow(&mut open, entry).filter(|_| entry.value["phase"] == "healed") else { continue };
        let after = answers.partition_point(|time| *time < entry.time);
        let back = answers.get(after).map_or(u64::MAX, |time| time - entry.time);
        let first = answers.partition_point(|time| *time < begun.time).saturating_sub(1);
        let pauses = answers.get(first..=after.min(answers.len().saturating_sub(1))).unwrap_or_default().windows(2);
        let pause = pauses.map(|pair| pair[1] - pair[0]).max().unwrap_or_default();
        recoveries.push(Recovery {
            fault: entry.function.clone(),
            began_ms: begun.time / 1_000_000,
            healed_ms: entry.time / 1_000_000,
            pause_ms: pause / 1_000_000,
            back_ms: back / 1_000_000,
        });
    }
    recoveries
}

fn is_same(begun: &Entry, entry: &Entry) -> bool {
    begun.function == entry.function && begun.value["targets"] == entry.value["targets"]
}

/// Whether the last fault has healed, no write has been acknowledged since, and one could still come in time.
/// A history that ended at `now` would then look like an outage.
pub(crate) fn is_recovery_pending(entries: &[Entry], now: Duration) -> bool {
    let mut since_last_write = entries.iter().rev().take_while(|entry| !is_answered_change(entry));
    since_last_write
        .find(|entry| matches!(entry.process, Process::Nemesis(_)) && entry.value["phase"] == "healed")
        .is_some_and(|healed| now < Duration::from_nanos(healed.time + BACK_WITHIN_NS))
}

pub(super) fn check(entries: &[Entry]) -> Verdict {
    let recoveries = recoveries(entries);
    let Some(slowest) = recoveries.iter().max_by_key(|recovery| recovery.back_ms) else {
        return unknown(NAME, "there was no fault".to_owned());
    };
    // The next fault may come before anybody was answered: then it is the one that counts.
    let late = recoveries.iter().enumerate().find(|(at, recovery)| {
        let is_last =
            recoveries[at + 1..].iter().all(|next| next.began_ms > recovery.healed_ms + BACK_WITHIN_NS / 1_000_000);
        is_last && recovery.back_ms > BACK_WITHIN_NS / 1_000_000
    });
    if let Some((_, late)) = late {
        let shown =
            entries.iter().find(|entry| entry.function == late.fault && entry.time / 1_000_000 == late.healed_ms);
        let reason =
            format!("no write succeeded for {} s after {} had healed", BACK_WITHIN_NS / 1_000_000_000, late.fault);
        return violated(NAME, reason, shown.map(|entry| entry.index));
    }
    if let Some(stalled) = recoveries.iter().find(|fault| has_stalled_majority(fault, &recoveries)) {
        let reason =
            format!("a connected majority accepted no write for {} ms during {}", stalled.pause_ms, stalled.fault);
        return violated(NAME, reason, None);
    }
    if let Some(shown) = silent_between_faults(entries) {
        let seconds = BACK_WITHIN_NS / 1_000_000_000;
        return violated(NAME, format!("no write succeeded for a total of {seconds} s between faults"), shown);
    }
    let pause = recoveries.iter().map(|recovery| recovery.pause_ms).max().unwrap_or_default();
    let share = answered_percent(entries)
        .map(|percent| format!("; {percent}% as many changes a second while one fault left a majority"))
        .unwrap_or_default();
    let back = slowest.back_ms;
    holds(NAME, format!("writes resumed at most {back} ms after a fault; the longest pause was {pause} ms{share}"))
}

/// Whether writes stopped for too long under a lone fault that leaves a majority connected.
fn has_stalled_majority(fault: &Recovery, all: &[Recovery]) -> bool {
    let limit_ms = BACK_WITHIN_NS / 1_000_000;
    let overlaps = |other: &&Recovery| {
        other.began_ms <= fault.healed_ms.saturating_add(fault.back_ms)
            && fault.began_ms <= other.healed_ms.saturating_add(other.back_ms)
    };
    matches!(Fault::named(&fault.fault), Some(Fault::Partition(Partition::Partial) | Fault::SlowElection))
        && fault.pause_ms > limit_ms
        && all.iter().filter(overlaps).count() == 1
}

/// The last answer, and the entry by which the times without any fault, each less [`RECOVERY_NS`], add up to more than an answer may take.
fn silent_between_faults(entries: &[Entry]) -> Option<[u64; 2]> {
    let first = entries.iter().position(is_answered_change)?;
    let last = entries.iter().rposition(|entry| matches!(entry.process, Process::Nemesis(_)))?;
    let (mut open, mut answered, mut silent_ns): (Vec<&Entry>, _, _) = (Vec::new(), entries[first].index, 0);
    let mut recovered = 0;
    for pair in entries.get(first..=last)?.windows(2) {
        let entry = &pair[1];
        silent_ns += if open.is_empty() { entry.time.saturating_sub(pair[0].time.max(recovered)) } else { 0 };
        if silent_ns > BACK_WITHIN_NS {
            return Some([answered, entry.index]);
        }
        if is_answered_change(entry) {
            (answered, silent_ns) = (entry.index, 0);
        } else if matches!(entry.process, Process::Nemesis(_)) {
            recovered = follow(&mut open, entry).map_or(recovered, |_| entry.time + RECOVERY_NS);
        }
    }
    None
}

/// Keeps up with the faults that are at work. Where the entry ends one, gives the entry with which that began.
fn follow<'a>(open: &mut Vec<&'a Entry>, entry: &'a Entry) -> Option<&'a Entry> {
    let known = open.iter().position(|begun| is_same(begun, entry));
    if entry.value["phase"] == "begins" || (entry.value["phase"] == "begun" && known.is_none()) {
        open.push(entry);
    }
    let is_over = entry.value["phase"] == "healed" || entry.value["phase"] == "skipped";
    known.filter(|_| is_over).map(|at| open.remove(at))
}
