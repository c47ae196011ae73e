//! What git may do to a save that the cluster hasn't got yet: the limits that docs/checkouts.md names.
//!
//! The cluster has a task at the latest when somebody has read it there, and says so or gives it a note.

use std::collections::{BTreeMap, BTreeSet};

use super::super::Operation;
use super::{texts, without_power};
use crate::history::Entry;

/// So long after git has written a file a power cut may take it back: git doesn't wait for the disk, and the kernel may take as long.
const UNSYNCED_NS: u64 = 30_000_000_000;

/// So long after a save nobody may have read it: its node may have been down.
const UNREAD_NS: u64 = 30_000_000_000;

/// What happened in the checkouts besides saves; times are those of the history.
pub(super) struct Excuses<'a> {
    /// When each machine lost its power.
    cuts: Vec<(String, u64)>,
    /// When git was run in each checkout.
    runs: Vec<(&'a str, u64)>,
    /// When each task was first seen in the cluster.
    known: BTreeMap<&'a str, u64>,
    /// The tasks whose words were all replaced.
    rewritten: BTreeSet<&'a str>,
}

impl<'a> Excuses<'a> {
    pub(super) fn of(entries: &'a [Entry]) -> Self {
        let mut excuses =
            Self { cuts: Vec::new(), runs: Vec::new(), known: BTreeMap::new(), rewritten: BTreeSet::new() };
        for entry in entries {
            if entry.value["phase"] == "begins" {
                excuses.cuts.extend(without_power(entry).into_iter().map(|checkout| (checkout, entry.time)));
            } else if entry.function == "git" {
                excuses.runs.extend(entry.value["checkout"].as_str().map(|checkout| (checkout, entry.time)));
            } else if entry.function == "known" {
                for token in texts(&entry.value) {
                    excuses.known.entry(token).or_insert(entry.time);
                }
            } else if entry.function == "rewritten" {
                excuses.rewritten.extend(entry.value.as_str());
            } else if let ("note", Some(token)) = (entry.function.as_str(), entry.value["token"].as_str()) {
                excuses.known.entry(token).or_insert(entry.time);
            }
        }
        excuses
    }

    /// Whether git may have written the file anew and a power cut taken that back, before the cluster had the task that the save adds.
    pub(super) fn may_take_back(&self, save: &Operation<'_>, added: Option<&str>) -> bool {
        let known = added.map_or(u64::MAX, |token| self.known_since(token));
        let cuts = self.cuts.iter().filter(|(machine, _)| save.asked()["checkout"] == machine.as_str());
        cuts.filter(|(_, cut)| *cut < known)
            .any(|(_, cut)| self.has_run(save, save.invoked.time.max(cut.saturating_sub(UNSYNCED_NS))..*cut))
    }

    /// Whether git may have taken the task away and brought it back before the cluster had it.
    pub(super) fn may_double(&self, save: &Operation<'_>, token: &str) -> bool {
        self.has_run(save, save.invoked.time..self.known_since(token))
    }

    /// Whether git may have brought a line back that the save had replaced by one of other words: to a checkout that is a deletion and a new task.
    pub(super) fn may_keep_old_words(&self, save: &Operation<'_>, token: &str) -> bool {
        self.rewritten.contains(token) && self.has_run(save, save.invoked.time..save.invoked.time + UNREAD_NS)
    }

    /// How long after a save the task that it adds was first seen in the cluster; `None` = it was there before, or never.
    pub(super) fn waited(&self, save: &Operation<'_>, token: &str) -> Option<u64> {
        self.known.get(token)?.checked_sub(save.invoked.time)
    }

    fn known_since(&self, token: &str) -> u64 {
        self.known.get(token).copied().unwrap_or(u64::MAX)
    }

    fn has_run(&self, save: &Operation<'_>, within: std::ops::Range<u64>) -> bool {
        self.runs.iter().any(|(checkout, time)| within.contains(time) && save.asked()["checkout"] == *checkout)
    }
}
