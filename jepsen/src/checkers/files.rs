//! Files that people edit in several checkouts at once.
//!
//! | what holds | |
//! |---|---|
//! | nothing is lost | a task that was saved stands in its plan at the end, in the words and with the mark that it was given last, or in a conflict about it |
//! | nothing comes back | a task that its owner took away is gone; it may have come back once, and was deleted again then (docs/checkouts.md) |
//! | nothing is doubled or made up | a task was written by somebody, and stands in one place unless a conflict names both |
//! | all agree, and rest | each checkout has the same text, it is the cluster's, and nobody writes it any more |
//! | nothing is half there | whoever reads a file finds it whole |
//!
//! A task is known by its token, which its line keeps. Only its owner changes it, so what they did last counts. What git may do to a save that
//! the cluster hasn't got yet is excused, and counted ([`git`]).

mod git;

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::exemptions::{Exemption, Tally};
use super::{Operation, operations, unknown, violated};
use crate::faults::{AgentFault, Fault};
use crate::history::{Entry, Process};
use crate::verdict::Verdict;
use git::Excuses;

const NAME: &str = "files";

/// What its owner did with a task last.
#[derive(Clone, Copy)]
struct Last<'a> {
    /// Where it was put; `None` = it was taken away.
    file: Option<&'a str>,
    save: Operation<'a>,
}

/// A file at the end.
struct Seen<'a> {
    checkout: &'a str,
    file: &'a str,
    digest: &'a str,
    tokens: BTreeSet<&'a str>,
    /// The lines that have a token.
    lines: BTreeSet<&'a str>,
    twice: BTreeSet<&'a str>,
    conflicts: BTreeSet<&'a str>,
    entry: &'a Entry,
}

pub(super) fn check(entries: &[Entry]) -> Verdict {
    if let Some(verdict) = torn(entries) {
        return verdict;
    }
    let all = operations(entries);
    let saves: Vec<&Operation<'_>> = all.iter().filter(|operation| operation.invoked.function == "save").collect();
    let seen: Vec<Seen<'_>> = entries.iter().filter(|entry| entry.function == "seen").filter_map(seen).collect();
    if saves.is_empty() || seen.is_empty() {
        return unknown(NAME, format!("{} saves, and {} files at the end", saves.len(), seen.len()));
    }
    let git = Excuses::of(entries);
    let mut tasks = Tasks::default();
    for save in &saves {
        tasks.follow(save, &git);
    }
    let wrong = differ(&seen, &tasks).or_else(|| came_back(entries)).or_else(|| tasks.check(&seen));
    if let Some(verdict) = wrong {
        return verdict;
    }
    if let Some(restless) = entries.iter().find(|entry| entry.function == "restless") {
        return violated(
            NAME,
            "files are still being written after all editing has stopped".to_owned(),
            [restless.index],
        );
    }
    let checkouts: BTreeSet<&str> = seen.iter().map(|seen| seen.checkout).collect();
    let waits = saves.iter().flat_map(|save| texts(&save.asked()["adds"]).filter_map(|token| git.waited(save, token)));
    let late = waits.max().unwrap_or_default().div_ceil(1_000_000_000);
    let summary = format!(
        "{} saves of {} tasks, and {} files identical; a new task reached the cluster within {late} s",
        saves.len(),
        tasks.written.len(),
        checkouts.len()
    );
    let mut tally = tasks.exemptions(&seen);
    for entry in entries.iter().filter(|entry| entry.workload.as_deref() == Some(NAME)) {
        match &*entry.function {
            "back" => texts(&entry.value).for_each(|token| tally.note(Exemption::Returned, token)),
            "torn" => {
                tally.note(Exemption::TornByPowerCut, &format!("{} {}", entry.value["checkout"], entry.value["file"]));
            }
            _ => {}
        }
    }
    tally.verdict(NAME, &summary, tasks.written.len())
}

/// What the saves of a run ask of its end.
#[derive(Default)]
struct Tasks<'a> {
    /// Every token that anybody wrote.
    written: BTreeSet<&'a str>,
    /// Where each has to be.
    places: BTreeMap<&'a str, Last<'a>>,
    /// The same for those of which git and a power cut may have taken a save back.
    excused: BTreeMap<&'a str, Last<'a>>,
    /// Those of a save that failed.
    in_doubt: BTreeSet<&'a str>,
    /// The line that each was given last, and by which save.
    lines: BTreeMap<&'a str, (&'a str, Operation<'a>)>,
    /// The last line of each task, if it may be missing for this reason.
    unsure_lines: BTreeMap<&'a str, (&'a str, Exemption)>,
    /// Those that git may have doubled.
    doubled: BTreeSet<&'a str>,
}

impl<'a> Tasks<'a> {
    fn follow(&mut self, save: &Operation<'a>, git: &Excuses<'_>) {
        let asked: &'a Value = &save.invoked.value;
        let Some(file) = asked["file"].as_str() else { return };
        let removed = texts(&asked["removes"]).map(|token| (token, None));
        for (token, file) in removed.chain(texts(&asked["adds"]).map(|token| (token, Some(file)))) {
            self.written.insert(token);
            if !save.is_ok() {
                self.in_doubt.insert(token);
            }
            if git.may_double(save, token) {
                self.doubled.insert(token);
            }
            let is_excused = git.may_take_back(save, Some(token)) || self.excused.contains_key(token);
            let places = if is_excused { &mut self.excused } else { &mut self.places };
            places.insert(token, Last { file, save: *save });
        }
        for (token, line) in asked["lines"].as_object().into_iter().flatten() {
            if git.may_keep_old_words(save, token) {
                self.doubled.insert(token);
            }
            self.lines.remove(token.as_str());
            self.unsure_lines.remove(token.as_str());
            let Some(line) = line.as_str() else { continue };
            if !save.is_ok() {
                self.unsure_lines.insert(token, (line, Exemption::FailedSave));
            } else if git.may_take_back(save, None) {
                self.unsure_lines.insert(token, (line, Exemption::WordingUndone));
            } else {
                self.lines.insert(token, (line, *save));
            }
        }
    }

    /// The deviations that [`Tasks::check`] has let pass.
    fn exemptions(&self, seen: &[Seen<'_>]) -> Tally {
        let mut tally = Tally::default();
        let sure = self.places.iter().filter(|(token, _)| !self.excused.contains_key(*token));
        for (token, last) in sure.chain(&self.excused) {
            if misplaced(token, last, seen).is_some() {
                tally.note(
                    if self.in_doubt.contains(token) { Exemption::FailedSave } else { Exemption::LineUndone },
                    token,
                );
            } else if seen.iter().any(|at| last.file == Some(at.file) && !at.tokens.contains(token)) {
                tally.note(Exemption::OnlyInConflict, token);
            }
        }
        let sure = self.lines.iter().map(|(token, (line, _))| (*token, (*line, Exemption::OnlyInConflict)));
        for (token, (line, exemption)) in sure.chain(self.unsure_lines.clone()) {
            if seen.iter().any(|at| at.tokens.contains(token) && !at.lines.contains(line)) {
                tally.note(exemption, token);
            }
        }
        for token in seen.iter().flat_map(|at| &at.twice) {
            tally.note(
                if self.doubled.contains(token) { Exemption::DuplicateByGit } else { Exemption::DuplicateWithConflict },
                token,
            );
        }
        tally
    }

    fn check(&self, seen: &[Seen<'_>]) -> Option<Verdict> {
        let is_sure = |token: &str| !self.in_doubt.contains(token) && !self.excused.contains_key(token);
        let mut places = self.places.iter().filter(|(token, _)| is_sure(token));
        places.find_map(|(token, last)| misplaced(token, last, seen)).or_else(|| {
            let mut lines = self.lines.iter();
            lines.find_map(|(token, (line, save))| {
                let is_older = |at: &&Seen<'_>| {
                    at.tokens.contains(token) && !at.lines.contains(line) && !at.conflicts.contains(token)
                };
                let at = seen.iter().find(is_older)?;
                let reason = format!("`{line}` was saved, and {} of {} has other words for it", at.file, at.checkout);
                Some(violated(NAME, reason, save.entries().chain([at.entry.index])))
            })
        })
    }
}

/// A task that came back more than once.
fn came_back(entries: &[Entry]) -> Option<Verdict> {
    let mut first: BTreeMap<&str, u64> = BTreeMap::new();
    for entry in entries.iter().filter(|entry| entry.function == "back") {
        for token in texts(&entry.value) {
            let before = *first.entry(token).or_insert(entry.index);
            if before != entry.index {
                return Some(violated(NAME, format!("{token} came back twice"), [before, entry.index]));
            }
        }
    }
    None
}

/// The checkouts whose machines an entry is about, if it is one of a power cut.
fn without_power(entry: &Entry) -> Vec<String> {
    let Process::Nemesis(_) = entry.process else { return Vec::new() };
    let keeper = match Fault::named(&entry.function) {
        Some(Fault::PowerCut { .. }) => "node",
        Some(Fault::Agent(AgentFault::PowerCut)) => "agent",
        Some(_) | None => return Vec::new(),
    };
    let targets = entry.value["targets"].as_array().into_iter().flatten().filter_map(Value::as_u64);
    targets.map(|target| format!("{keeper}-{target}")).collect()
}

/// A task that isn't where it was left.
fn misplaced(token: &str, last: &Last<'_>, seen: &[Seen<'_>]) -> Option<Verdict> {
    let wrong =
        |reason: String, at: &Seen<'_>| Some(violated(NAME, reason, last.save.entries().chain([at.entry.index])));
    for at in seen {
        let is_there = at.tokens.contains(token);
        match last.file {
            Some(file) if file == at.file && !is_there && !at.conflicts.contains(token) => {
                return wrong(format!("{token} was saved, and is missing in {} of {}", at.file, at.checkout), at);
            }
            Some(file) if file != at.file && is_there => {
                return wrong(
                    format!("{token} was put into {file}, and is also in {} of {}", at.file, at.checkout),
                    at,
                );
            }
            None if is_there => {
                return wrong(format!("{token} was deleted, but is in {} of {}", at.file, at.checkout), at);
            }
            _ => {}
        }
    }
    None
}

/// Two checkouts that have different texts at the end, or a text that has a task twice, or one that nobody wrote.
fn differ(seen: &[Seen<'_>], tasks: &Tasks<'_>) -> Option<Verdict> {
    let mut first: BTreeMap<&str, &Seen<'_>> = BTreeMap::new();
    for at in seen {
        if let Some(stranger) = at.tokens.iter().find(|token| !tasks.written.contains(**token)) {
            let reason = format!("{stranger} is in {} of {}, but was never written", at.file, at.checkout);
            return Some(violated(NAME, reason, [at.entry.index]));
        }
        let is_told = |twice: &&&str| tasks.doubled.contains(**twice) || at.conflicts.contains(**twice);
        if let Some(twice) = at.twice.iter().find(|twice| !is_told(twice)) {
            return Some(violated(
                NAME,
                format!("{twice} appears twice in {} of {}", at.file, at.checkout),
                [at.entry.index],
            ));
        }
        let one = first.entry(at.file).or_insert(at);
        if one.digest != at.digest {
            let reason = format!("{} differs between {} and {}", at.file, at.checkout, one.checkout);
            return Some(violated(NAME, reason, [one.entry.index, at.entry.index]));
        }
    }
    None
}

/// How long a node may take to put back what a power cut has taken from a file that was being saved: it waits for a majority, and then for a writer.
const BACK_WITHIN_NS: u64 = 30_000_000_000;

/// A file that wasn't whole. A disk without power can't be read, and one that has lost it may have an empty file, until its node is back.
fn torn(entries: &[Entry]) -> Option<Verdict> {
    // Until when each machine is excused.
    let mut off: BTreeMap<String, u64> = BTreeMap::new();
    for entry in entries {
        for checkout in without_power(entry) {
            let until = match entry.value["phase"].as_str() {
                Some("healed") => entry.time + BACK_WITHIN_NS,
                Some("skipped") => entry.time,
                _ => u64::MAX,
            };
            off.insert(checkout, until);
        }
        if entry.function == "torn" && entry.workload.as_deref() == Some(NAME) {
            let checkout = entry.value["checkout"].as_str().unwrap_or_default();
            if off.get(checkout).is_none_or(|until| entry.time >= *until) {
                let file = entry.value["file"].as_str().unwrap_or_default();
                return Some(violated(NAME, format!("{file} was incomplete in {checkout}"), [entry.index]));
            }
        }
    }
    None
}

fn seen(entry: &Entry) -> Option<Seen<'_>> {
    let text = |key: &str| entry.value.get(key).and_then(Value::as_str);
    Some(Seen {
        checkout: text("checkout")?,
        file: text("file")?,
        digest: text("digest")?,
        tokens: texts(entry.value.get("tokens")?).collect(),
        lines: texts(&entry.value["lines"]).collect(),
        twice: entry.value.get("twice").into_iter().flat_map(texts).collect(),
        conflicts: texts(entry.value.get("conflicts")?).collect(),
        entry,
    })
}

pub(super) fn texts(value: &Value) -> impl Iterator<Item = &str> {
    value.as_array().into_iter().flatten().filter_map(Value::as_str)
}
