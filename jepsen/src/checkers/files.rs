//! Files that people edit in several checkouts at once.
//!
//! | what holds | |
//! |---|---|
//! | nothing is lost | a task that was saved stands in its plan at the end, or in a conflict about it; not where git was at work and the power went right after |
//! | nothing comes back | a task that its owner took away is gone; where it came back once, it was deleted again (docs/checkouts.md) |
//! | nothing is doubled | a task stands in one place, unless a conflict names both, or git took it away and brought it back before it was known elsewhere (docs/checkouts.md) |
//! | all agree | each checkout has the same text, and it is the cluster's |
//! | nothing is half there | whoever reads a file finds it whole |
//!
//! A task is known by its token, which its line keeps. Only its owner adds it or takes it away, so what they did last counts.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::{Operation, holds, operations, unknown, violated};
use crate::faults::{AgentFault, Fault};
use crate::history::{Entry, Process};
use crate::verdict::Verdict;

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
    let by_git: BTreeSet<&str> =
        saves.iter().filter(|save| save.asked()["git"] == true).flat_map(|save| texts(&save.asked()["adds"])).collect();
    if let Some(verdict) = differ(&seen, &by_git) {
        return verdict;
    }
    let cuts = power_cuts(entries);
    let (mut tasks, mut in_doubt): (BTreeMap<&str, Last<'_>>, BTreeSet<&str>) = Default::default();
    for save in &saves {
        let Some(file) = save.asked()["file"].as_str() else { continue };
        for (token, file) in texts(&save.asked()["removes"])
            .map(|token| (token, None))
            .chain(texts(&save.asked()["adds"]).map(|token| (token, Some(file))))
        {
            if save.is_ok() && !is_unsynced_by_git(save, &cuts) {
                tasks.insert(token, Last { file, save: **save });
            } else {
                in_doubt.insert(token);
            }
        }
    }
    for (token, last) in tasks.iter().filter(|(token, _)| !in_doubt.contains(*token)) {
        if let Some(verdict) = place(token, last, &seen) {
            return verdict;
        }
    }
    let checkouts: BTreeSet<&str> = seen.iter().map(|seen| seen.checkout).collect();
    let again = entries.iter().filter(|entry| entry.function == "back").flat_map(|entry| texts(&entry.value)).count();
    let twice: BTreeSet<&str> = seen.iter().flat_map(|seen| &seen.twice).copied().collect();
    holds(
        NAME,
        format!(
            "{} saves of {} tasks: none lost, {again} deleted again after they had come back, {} there twice and told, and {} texts alike",
            saves.len(),
            tasks.len(),
            twice.len(),
            checkouts.len()
        ),
    )
}

/// So long after a save git may have put the file there again: it doesn't wait for the disk with that, and the kernel may take as long.
const GIT_UNSYNCED_NS: u64 = 30_000_000_000;

/// When each machine lost its power.
fn power_cuts(entries: &[Entry]) -> Vec<(String, u64)> {
    let begins = entries.iter().filter(|entry| entry.value["phase"] == "begins");
    begins.flat_map(|entry| without_power(entry).into_iter().map(|checkout| (checkout, entry.time))).collect()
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

/// Whether a power cut may have taken a save back before any node had read it, though its editor waited for the disk: git writes files anew without
/// that, as for `git stash pop`.
fn is_unsynced_by_git(save: &Operation<'_>, cuts: &[(String, u64)]) -> bool {
    let time = save.invoked.time;
    let is_soon = |(machine, cut): &(String, u64)| {
        save.asked()["checkout"] == machine.as_str() && (time..time + GIT_UNSYNCED_NS).contains(cut)
    };
    save.asked()["git"] == true && cuts.iter().any(is_soon)
}

/// Whether a task is where it was left.
fn place(token: &str, last: &Last<'_>, seen: &[Seen<'_>]) -> Option<Verdict> {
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
                    format!("{token} was put into {file}, and stands in {} of {} too", at.file, at.checkout),
                    at,
                );
            }
            None if is_there => {
                return wrong(format!("{token} was taken away, and stands in {} of {}", at.file, at.checkout), at);
            }
            _ => {}
        }
    }
    None
}

/// Two checkouts that have different texts at the end, or a text that has a task twice.
fn differ(seen: &[Seen<'_>], by_git: &BTreeSet<&str>) -> Option<Verdict> {
    let mut first: BTreeMap<&str, &Seen<'_>> = BTreeMap::new();
    for at in seen {
        let is_told = |twice: &&&str| by_git.contains(**twice) || at.conflicts.contains(**twice);
        if let Some(twice) = at.twice.iter().find(|twice| !is_told(twice)) {
            return Some(violated(
                NAME,
                format!("{twice} stands twice in {} of {}", at.file, at.checkout),
                [at.entry.index],
            ));
        }
        let one = first.entry(at.file).or_insert(at);
        if one.digest != at.digest {
            let reason = format!("{} is another text in {} than in {}", at.file, at.checkout, one.checkout);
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
            let until = if entry.value["phase"] == "healed" { entry.time + BACK_WITHIN_NS } else { u64::MAX };
            off.insert(checkout, until);
        }
        if entry.function == "torn" && entry.workload.as_deref() == Some(NAME) {
            let checkout = entry.value["checkout"].as_str().unwrap_or_default();
            if off.get(checkout).is_none_or(|until| entry.time >= *until) {
                let file = entry.value["file"].as_str().unwrap_or_default();
                return Some(violated(NAME, format!("{file} wasn't whole in {checkout}"), [entry.index]));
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
        twice: entry.value.get("twice").into_iter().flat_map(texts).collect(),
        conflicts: texts(entry.value.get("conflicts")?).collect(),
        entry,
    })
}

pub(super) fn texts(value: &Value) -> impl Iterator<Item = &str> {
    value.as_array().into_iter().flatten().filter_map(Value::as_str)
}
