//! The lines and the fields that an import writes.
//!
//! ```text
//!   a task that isn't there, and the file is made for the import     ─▶ a new line at its end
//!   a task that isn't there, and the file is the program's own       ─▶ nothing: it was taken out of it
//!   a field that neither a person nor an import has set yet          ─▶ set as the other program has it
//! ```
//! So an import that is repeated changes nothing, and one that was cut off is finished by the next.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use zyflow_machine::command::{BlockOp, BlockRef, TaskField};
use zyflow_machine::id::{RecordId, Revision};
use zyflow_machine::limits::LABELS_PER_TASK_MAX;
use zyflow_machine::record::{Status, TaskFields};
use zyflow_ops::coordinator::{Change, sync};
use zyflow_spec::TaskFacts;

use super::{File, NAME_LABEL, Task, known, name};

/// Deepest nesting of made lines: editors show no more.
const DEPTH_MAX: usize = 8;

/// The status that a task has when its line is written.
fn first_status(task: &Task) -> Status {
    if task.status.is_open() { Status::Todo } else { Status::Done }
}

/// The line of a task, below `depth` others.
fn line(task: &Task, depth: usize) -> String {
    let mark = if first_status(task) == Status::Done { 'x' } else { ' ' };
    let title = if task.title.is_empty() { "(no title)" } else { &task.title };
    format!("{}- [{mark}] {title}\n", "  ".repeat(depth.min(DEPTH_MAX)))
}

/// What its line says a task is about, without a number and marks.
pub(super) fn title_of(task: &Task) -> String {
    let blocks = zyflow_spec::parse(&line(task, 0)).blocks;
    blocks.first().map(|block| block.title().to_owned()).unwrap_or_default()
}

/// The text of a file with the tasks that aren't in it yet; `None` = none is missing. A file that is new has a title and headings.
#[must_use]
pub fn with_missing(file: &File, known: &[Option<RecordId>], text: Option<&str>, title: &str) -> Option<String> {
    let missing: Vec<&Task> =
        file.tasks.iter().zip(known).filter(|(_, known)| known.is_none()).map(|(task, _)| task).collect();
    if missing.is_empty() || (file.is_mirrored && text.is_some()) {
        return None;
    }
    let mut out = text.map_or_else(|| format!("# {title}\n\n"), str::to_owned);
    if !out.is_empty() && !out.ends_with('\n') {
        out.push('\n');
    }
    let there: BTreeSet<&str> = missing.iter().map(|task| task.name.as_str()).collect();
    let mut parts: BTreeMap<&str, Vec<&Task>> = BTreeMap::new();
    let mut first = Vec::new();
    for task in &missing {
        match task.parent.as_deref().filter(|parent| there.contains(parent) && *parent != task.name) {
            Some(parent) => parts.entry(parent).or_default().push(task),
            None => first.push(*task),
        }
    }
    let mut heading = None;
    let mut written = BTreeSet::new();
    // Tasks that are parts of each other have no first one, and stand alone.
    for task in first.into_iter().chain(missing.iter().copied()) {
        if written.contains(task.name.as_str()) {
            continue;
        }
        if text.is_none() && task.heading.is_some() && task.heading != heading {
            heading.clone_from(&task.heading);
            let blank = if out.ends_with("\n\n") { "" } else { "\n" };
            let _ = write!(out, "{blank}## {}\n\n", super::one_line(heading.as_deref().unwrap_or_default()));
        }
        let mut below = vec![(task, 0)];
        while let Some((task, depth)) = below.pop() {
            if written.insert(task.name.as_str()) {
                out.push_str(&line(task, depth));
                let parts = parts.get(task.name.as_str()).into_iter().flatten().rev();
                below.extend(parts.map(|part| (*part, depth + 1)));
            }
        }
    }
    Some(out)
}

/// The steps of status that the tasks of a file would take, from and to. `change` is the file as it is, and `adds` says whether missing tasks come.
#[must_use]
pub fn steps(file: &File, known: &[Option<RecordId>], change: Option<&Change>, adds: bool) -> Vec<(Status, Status)> {
    let there: BTreeMap<RecordId, &TaskFields> =
        change.into_iter().flat_map(Change::tasks).map(|(part, _, fields)| (part.row.id, fields)).collect();
    let step = |(task, id): (&Task, &Option<RecordId>)| {
        let from = match id {
            Some(id) => there.get(id).filter(|has| is_status_due(task, *id, has))?.status.value,
            None => adds.then(|| first_status(task))?,
        };
        Some((from, task.status))
    };
    file.tasks.iter().zip(known).filter_map(step).collect()
}

/// The operations that set what nobody has set since a task was made, one list for each task that gets any. `ids` are all tasks of the import by their
/// names.
#[must_use]
pub fn fields(
    file: &File,
    known: &[Option<RecordId>],
    change: &Change,
    ids: &BTreeMap<String, BlockRef>,
) -> Vec<Vec<BlockOp>> {
    let there: BTreeMap<RecordId, (&TaskFacts, &TaskFields)> =
        change.tasks().map(|(part, facts, fields)| (part.row.id, (facts, fields))).collect();
    let of = |(task, id): (&Task, &Option<RecordId>)| {
        let id = (*id)?;
        let (facts, has) = there.get(&id)?;
        let ops = of_task(task, id, has, labels(task, !file.is_mirrored, id, facts, has), change, ids);
        (!ops.is_empty()).then_some(ops)
    };
    file.tasks.iter().zip(known).filter_map(of).collect()
}

/// Whether a task is to get the status that the other program has.
fn is_status_due(task: &Task, id: RecordId, has: &TaskFields) -> bool {
    task.status != has.status.value && task.status != Status::Todo && has.status.at <= id.0.revision()
}

/// All labels that a task is to have. Its name takes the place of one that is out of date.
fn labels(task: &Task, is_named: bool, id: RecordId, facts: &TaskFacts, has: &TaskFields) -> BTreeSet<String> {
    let mut labels = has.labels.value.clone();
    let label = is_named.then(|| format!("{NAME_LABEL}{}", name::kept(&task.name)));
    let label = label.filter(|label| !labels.contains(label));
    if label.is_some() {
        for name in known::names(facts, has) {
            labels.remove(&format!("{NAME_LABEL}{name}"));
        }
    }
    let own = task.labels.iter().filter(|_| has.labels.at <= id.0.revision()).cloned();
    for label in label.into_iter().chain(own) {
        if labels.len() < LABELS_PER_TASK_MAX {
            labels.insert(label);
        }
    }
    labels
}

fn of_task(
    task: &Task,
    id: RecordId,
    has: &TaskFields,
    labels: BTreeSet<String>,
    change: &Change,
    ids: &BTreeMap<String, BlockRef>,
) -> Vec<BlockOp> {
    let made = id.0.revision();
    let is_unset = |at: Revision| at <= made;
    let mut set = Vec::new();
    if task.assignee.is_some() && has.assignee.value.is_none() && is_unset(has.assignee.at) {
        set.push(TaskField::Assignee(task.assignee.clone()));
    }
    if task.priority.is_some() && has.priority.value.is_none() && is_unset(has.priority.at) {
        set.push(TaskField::Priority(task.priority));
    }
    if task.due.is_some() && has.due.value.is_none() && is_unset(has.due.at) {
        set.push(TaskField::Due(task.due.clone()));
    }
    if !task.note.is_empty() && has.note.value.is_empty() && is_unset(has.note.at) {
        set.push(TaskField::Note(task.note.clone()));
    }
    if labels != has.labels.value {
        set.push(TaskField::Labels(labels));
    }
    let block = BlockRef::Known(id);
    let mut ops = Vec::new();
    if !set.is_empty() {
        ops.push(BlockOp::SetFields { block, fields: set });
    }
    if is_status_due(task, id, has) && change.policy.allows(has.status.value, task.status) {
        let only_set = || vec![BlockOp::SetFields { block, fields: vec![TaskField::Status(task.status)] }];
        ops.extend(sync::written_status(change, id, task.status).unwrap_or_else(only_set));
    }
    let on: BTreeSet<BlockRef> = task.blocked_by.iter().filter_map(|name| ids.get(name).copied()).collect();
    if !on.is_empty() && has.blocked_by.value.is_empty() && is_unset(has.blocked_by.at) {
        ops.push(BlockOp::SetBlockers { block, on });
    }
    ops
}

#[cfg(test)]
mod tests {
    use expect_test::expect;

    use super::*;
    use zyflow_ops::coordinator::testing::change;

    fn known(file: &File, change: &Change) -> Vec<Option<RecordId>> {
        known::known(file, &known::lines(change))
    }

    fn task(name: &str, title: &str) -> Task {
        Task { name: name.to_owned(), title: title.to_owned(), ..Task::default() }
    }

    fn file(tasks: Vec<Task>) -> File {
        File { path: "tasks.md".to_owned(), tasks, ..File::default() }
    }

    #[test]
    fn new_tasks_stand_under_their_headings_and_their_parts_below_them() {
        let under = |heading: &str, task: Task| Task { heading: Some(heading.to_owned()), ..task };
        let below = |parent: &str, task: Task| Task { parent: Some(parent.to_owned()), ..task };
        let done = Task { status: Status::Done, ..task("d", "") };
        let file = file(vec![
            under("Setup", task("a", "Write the index")),
            below("a", task("b", "One file each")),
            below("e", task("c", "A circle")),
            under("Then", done),
            below("c", task("e", "of two")),
        ]);
        let text = with_missing(&file, &[None; 5], None, "Imported").unwrap();
        expect![[r"
            # Imported

            ## Setup

            - [ ] Write the index
              - [ ] One file each

            ## Then

            - [x] (no title)
            - [ ] A circle
              - [ ] of two
        "]]
        .assert_eq(&text);
        let there = change(&text, &[]);
        let known = known(&file, &there);
        assert!(known.iter().all(Option::is_some), "{known:?}");
        assert_eq!(with_missing(&file, &known, Some(&text), ""), None);
    }

    #[test]
    fn every_title_is_one_task() {
        for title in ["```", "<!--", "[x] a", "- [ ] a", "# a", "1.2 a", "a #b @c 📅 2026-01-02", "\\", "| a |", "---"]
        {
            let file = file(vec![task("a", title), task("b", "after")]);
            let text = with_missing(&file, &[None; 2], None, "T").unwrap();
            let known = known(&file, &change(&text, &[]));
            assert!(known.iter().all(Option::is_some), "{title}: {known:?}");
        }
    }

    /// What somebody has set here since goes before what the other program has.
    #[test]
    fn only_what_nobody_has_set_is_set() {
        let wanted = Task {
            status: Status::InProgress,
            assignee: Some("ann".to_owned()),
            note: "long".to_owned(),
            ..task("a", "one")
        };
        let file = file(vec![wanted]);
        let count = |fields_set: &[(usize, TaskField)]| {
            let there = change("- [ ] one\n", fields_set);
            let known = known(&file, &there);
            fields(&file, &known, &there, &BTreeMap::new()).concat().len()
        };
        assert_eq!(count(&[]), 2, "its fields, and its status");
        let by_hand = [
            (0, TaskField::Status(Status::Review)),
            (0, TaskField::Assignee(None)),
            (0, TaskField::Note(String::new())),
            (0, TaskField::Labels(["id:a".to_owned()].into())),
        ];
        assert_eq!(count(&by_hand), 0);
    }
}
