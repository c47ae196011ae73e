//! Which dependencies of an import can be set. The cluster records a conflict for one that closes a circle, and would do so at every repeat.

use std::collections::{BTreeMap, BTreeSet};

use zyflow_machine::command::BlockRef;
use zyflow_ops::coordinator::Change;

use super::Source;

/// Takes out the dependencies on tasks that don't come, and those by which a task would wait for itself, and tells both. `ids` are the tasks of
/// the import by their names, and `changes` those that have any of them already.
pub fn keep_possible<'c>(
    source: &mut Source,
    ids: &BTreeMap<String, BlockRef>,
    changes: impl Iterator<Item = &'c Change>,
) {
    let (mut graph, mut settled) = (Graph::default(), BTreeSet::new());
    for (part, _, fields) in changes.flat_map(Change::tasks) {
        let id = BlockRef::Known(part.row.id);
        for on in &fields.blocked_by.value {
            graph.add(id, BlockRef::Known(*on));
        }
        if !fields.blocked_by.value.is_empty() || fields.blocked_by.at > part.row.id.0.revision() {
            settled.insert(id);
        }
    }
    let mut missing = 0;
    for task in source.files.iter_mut().flat_map(|file| &mut file.tasks) {
        let Some(id) = ids.get(&task.name).copied().filter(|id| !settled.contains(id)) else { continue };
        for name in std::mem::take(&mut task.blocked_by) {
            match ids.get(&name) {
                None => missing += 1,
                Some(on) if graph.leads(*on, id) => {
                    let (own, title) = (&task.name, &task.title);
                    let why = "the task would wait for itself";
                    source.notes.push(format!("{own} ({title}): the dependency on {name} was left out, because {why}"));
                }
                Some(on) => {
                    graph.add(id, *on);
                    task.blocked_by.insert(name);
                }
            }
        }
    }
    if missing > 0 {
        source.notes.push(format!("dependencies that were left out, because their tasks aren't imported: {missing}"));
    }
}

/// Which task waits for which.
#[derive(Default)]
struct Graph {
    waits_for: BTreeMap<BlockRef, Vec<BlockRef>>,
    awaited: BTreeSet<BlockRef>,
}

impl Graph {
    fn add(&mut self, task: BlockRef, on: BlockRef) {
        self.waits_for.entry(task).or_default().push(on);
        self.awaited.insert(on);
    }

    /// Whether `from` is `to`, or waits for it over any others.
    fn leads(&self, from: BlockRef, to: BlockRef) -> bool {
        // This spares a long chain a walk for each of its tasks.
        if !self.awaited.contains(&to) {
            return from == to;
        }
        let (mut open, mut seen) = (vec![from], BTreeSet::new());
        while let Some(task) = open.pop() {
            if task == to {
                return true;
            }
            if seen.insert(task) {
                open.extend(self.waits_for.get(&task).into_iter().flatten());
            }
        }
        false
    }
}
