//! Which line of a change each task of an import is. The first rule that fits decides, and each line is one task at most.
//!
//! 1. The line has the task's name.
//! 2. It has the task's title and no name, or only a number of the old database, which has given that number away since.
//! 3. It is of the old database and was created at the same time as the task, and no other was: the title was changed there.
//!
//! Tasks that their program had from a file are known by their titles alone.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use zyflow_machine::id::{RecordId, Revision};
use zyflow_machine::record::TaskFields;
use zyflow_ops::coordinator::Change;
use zyflow_spec::TaskFacts;

use super::{File, NAME_LABEL, Task, fit, name};

/// A task of a change, as far as it can be known again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Line {
    /// Its id.
    pub id: RecordId,
    /// What it is about.
    pub title: String,
    /// The revision that made it, where only the title that it had then tells which task it is.
    pub first_titled: Option<Revision>,
    names: Vec<String>,
}

/// The tasks of a change.
#[must_use]
pub fn lines(change: &Change) -> Vec<Line> {
    let lines = change.tasks().map(|(part, facts, fields)| {
        let names: Vec<String> = names(facts, fields).map(str::to_owned).collect();
        let made = part.row.id.0.revision();
        let is_reworded = part.row.record.text.at > made;
        let first_titled = (is_reworded && names.iter().any(|name| name::is_number(name))).then_some(made);
        Line { id: part.row.id, title: part.block.title().to_owned(), first_titled, names }
    });
    lines.collect()
}

/// The names that a task has from other programs. A tag in its text is none.
pub(super) fn names<'t>(facts: &'t TaskFacts, fields: &'t TaskFields) -> impl Iterator<Item = &'t str> {
    fields.labels.value.difference(&facts.labels).filter_map(|label| label.strip_prefix(NAME_LABEL))
}

/// For each task of `file` the line that it is.
#[must_use]
pub fn known(file: &File, lines: &[Line]) -> Vec<Option<RecordId>> {
    let mut pairs = Pairs { tasks: &file.tasks, lines, known: vec![None; file.tasks.len()], taken: BTreeSet::new() };
    let titled = |task: &Task| Some(fit::title_of(task));
    if file.is_mirrored {
        pairs.join(|line| vec![line.title.as_str()], titled);
        return pairs.known;
    }
    pairs.join(named, |task| Some(name::kept(&task.name)));
    // A long name may stand there without a digest.
    pairs.join(named, |task| Some(name::beginning(&task.name).to_owned()));
    pairs.join(
        |line| line.names.iter().filter(|name| name::is_number(name)).map(|_| line.title.as_str()).collect(),
        |task| name::created(&task.name).and_then(|_| titled(task)),
    );
    pairs.join(|line| if line.names.is_empty() { vec![line.title.as_str()] } else { Vec::new() }, titled);
    let here = once(lines.iter().flat_map(created));
    let there = once(file.tasks.iter().filter_map(|task| name::created(&task.name)));
    let is_alone = |time: &&str| !time.is_empty() && here.contains(*time) && there.contains(*time);
    pairs.join(created, |task| name::created(&task.name).filter(is_alone).map(str::to_owned));
    pairs.known
}

fn named(line: &Line) -> Vec<&str> {
    line.names.iter().map(String::as_str).collect()
}

fn created(line: &Line) -> Vec<&str> {
    line.names.iter().filter_map(|name| name::created(name)).collect()
}

/// The words that are there only once.
fn once<'w>(words: impl Iterator<Item = &'w str>) -> BTreeSet<&'w str> {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for word in words {
        *counts.entry(word).or_default() += 1;
    }
    counts.into_iter().filter(|(_, count)| *count == 1).map(|(word, _)| word).collect()
}

/// Tasks and lines, and which of them are one so far.
struct Pairs<'p> {
    tasks: &'p [Task],
    lines: &'p [Line],
    known: Vec<Option<RecordId>>,
    taken: BTreeSet<RecordId>,
}

impl<'p> Pairs<'p> {
    /// Pairs those that are left and have the same key, in order.
    fn join(&mut self, of_line: impl Fn(&'p Line) -> Vec<&'p str>, of_task: impl Fn(&Task) -> Option<String>) {
        let mut by_key: BTreeMap<&str, VecDeque<RecordId>> = BTreeMap::new();
        for line in self.lines.iter().filter(|line| !self.taken.contains(&line.id)) {
            for key in of_line(line) {
                by_key.entry(key).or_default().push_back(line.id);
            }
        }
        for (task, known) in self.tasks.iter().zip(&mut self.known).filter(|(_, known)| known.is_none()) {
            let Some(ids) = of_task(task).and_then(|key| by_key.get_mut(key.as_str())) else { continue };
            *known = std::iter::from_fn(|| ids.pop_front()).find(|id| self.taken.insert(*id));
        }
    }
}
