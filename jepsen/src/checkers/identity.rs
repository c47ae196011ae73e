//! A task stays the same task: whatever editors, git and faults did to its line, at the end it has the id that it had when it was given a note, and
//! that note.
//!
//! A move to another file and a complete rewording may cost the id. Those cases are counted.
//! Whether a line is there at all is for `files` to say.

use std::collections::{BTreeMap, BTreeSet};

use super::exemptions::{Exemption, Tally};
use super::files::texts;
use super::{Operation, unknown, violated};
use crate::history::Entry;
use crate::verdict::Verdict;

const NAME: &str = "identity";

pub(super) fn check(entries: &[Entry], operations: &[&Operation<'_>]) -> Verdict {
    let mut files: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for save in operations.iter().filter(|operation| operation.invoked.function == "save") {
        for token in texts(&save.asked()["adds"]) {
            files.entry(token).or_default().extend(save.asked()["file"].as_str());
        }
    }
    let ends: Vec<&Entry> = entries.iter().filter(|entry| entry.function == "tasks").collect();
    let rewritten = entries.iter().filter(|entry| entry.function == "rewritten");
    let rewritten: BTreeSet<&str> = rewritten.filter_map(|entry| entry.value.as_str()).collect();
    let (mut kept, mut tally) = (0, Tally::default());
    for noted in operations.iter().filter(|operation| operation.invoked.function == "note" && operation.is_ok()) {
        let asked = noted.asked();
        let (Some(token), Some(id)) = (asked["token"].as_str(), asked["id"].as_str()) else { continue };
        let Some(end) = ends.iter().find(|end| end.value["file"] == asked["file"]) else {
            return unknown(NAME, format!("the tasks of {} weren't read at the end", asked["file"]));
        };
        let has_moved = files.get(token).is_some_and(|files| files.len() > 1);
        let end = ends.iter().find(|end| has_moved && end.value["tasks"][token].is_object()).unwrap_or(end);
        let Some(tasks) = end.value["tasks"][token].as_object() else { continue };
        let reason = match tasks.get(id) {
            Some(note) if note == token => {
                kept += 1;
                continue;
            }
            Some(note) => format!("task {id} was given the note {token}, and has {note} at the end"),
            None if has_moved || rewritten.contains(token) => {
                tally.note(if has_moved { Exemption::NewIdAfterMove } else { Exemption::NewIdAfterRewrite }, token);
                continue;
            }
            None => format!("{token} was task {id}, and has another id at the end"),
        };
        return violated(NAME, reason, noted.entries().chain([end.index]));
    }
    if kept == 0 {
        return unknown(NAME, "no task that was given a note is there at the end".to_owned());
    }
    tally.verdict(NAME, &format!("{kept} tasks in edited files have kept their id and their note"), files.len())
}
