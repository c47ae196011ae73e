//! Tells the checkouts of a project that an entry may change its files, and leaves those of other projects asleep.
//!
//! It is only a hint to look at once: checkouts look at every revision a little later. Where the project isn't found cheaply, all are told.

use std::collections::{BTreeMap, BTreeSet};

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::watch;
use zyflow_machine::id::RecordId;
use zyflow_machine::record::{Record, RowKind};
use zyflow_machine::view::View;

use super::error::TablesError;
use super::recorded::Recorded;
use super::view::TablesView;

/// Changes of one entry whose projects are looked up. Apply waits for it, and a rollback may touch thousands.
const CHANGES_MAX: usize = 16;

/// Those who listen, by the name of their project, which needn't exist yet.
#[derive(Default)]
pub(crate) struct Edits(Mutex<BTreeMap<String, watch::Sender<()>>>);

impl Edits {
    pub(crate) fn subscribe(&self, project: &str) -> watch::Receiver<()> {
        let mut listeners = self.listeners();
        listeners.retain(|_, sender| !sender.is_closed());
        listeners.entry(project.to_owned()).or_default().subscribe()
    }

    /// Tells those whom an entry concerns. `view` is the state after it.
    pub(crate) fn tell(&self, entry: &Recorded, view: &TablesView) -> Result<(), TablesError> {
        let Some(changes) = edited_changes(entry) else {
            self.tell_all();
            return Ok(());
        };
        for change in changes {
            if let Some(change) = view.get(change)?
                && let Some(project) = view.get(change.parent)?
                && let Some(Record::Project(project)) = &project.record
                && let Some(sender) = self.listeners().get(&project.name)
            {
                sender.send_replace(());
            }
        }
        Ok(())
    }

    pub(crate) fn tell_all(&self) {
        for sender in self.listeners().values() {
            sender.send_replace(());
        }
    }

    fn listeners(&self) -> MutexGuard<'_, BTreeMap<String, watch::Sender<()>>> {
        // Every step leaves the map whole.
        self.0.lock()
    }
}

/// The changes whose blocks an entry edits; `None` = they are too many, or it changes other records too.
fn edited_changes(entry: &Recorded) -> Option<BTreeSet<RecordId>> {
    let mut changes = BTreeSet::new();
    for row in entry.outlines().iter().filter(|row| !row.is_runtime_only && row.kind != RowKind::Attachment) {
        changes.insert(row.parent);
        if row.kind != RowKind::Block || changes.len() > CHANGES_MAX {
            return None;
        }
    }
    Some(changes)
}

#[cfg(test)]
mod tests {
    use zyflow_machine::command::{Body, TaskField};
    use zyflow_machine::record::Status;

    use super::*;
    use crate::tables::tests::harness::{Node, note, task_block};

    fn create_project(name: &str) -> Body {
        Body::CreateProject { name: name.to_owned(), files: Vec::new() }
    }

    fn set(tasks: &[RecordId], status: Status) -> Body {
        let set = |task| Body::SetTask { task, expected: None, fields: vec![TaskField::Status(status)], mark: None };
        Body::Group { bodies: tasks.iter().copied().map(set).collect() }
    }

    #[test]
    fn an_edit_wakes_the_checkouts_of_its_project() {
        let mut node = Node::new(|_| {});
        let [garden, kitchen] = ["garden", "kitchen"].map(|name| {
            let project = node.run(create_project(name))[0];
            let task_in_file = |number| {
                let (path, blocks) = (format!("{number}/tasks.md"), vec![task_block("sweep")]);
                node.run(Body::CreateChange { project, path, blocks, ops: Vec::new() })[1]
            };
            (0..=CHANGES_MAX).map(task_in_file).collect::<Vec<_>>()
        });
        for (body, woken) in [
            (note(garden[0], "is in no file"), [false, false, false]),
            (set(&garden[..1], Status::Done), [true, false, false]),
            (set(&[garden[0], kitchen[0]], Status::Done), [false, true, false]),
            (set(&[garden[0], kitchen[0]], Status::Todo), [true, true, false]),
            (set(&kitchen, Status::Done), [true, true, true]),
            (create_project("cellar"), [true, true, true]),
        ] {
            let listeners = ["garden", "kitchen", "cellar"].map(|name| node.tables().edited(name));
            node.run(body.clone());
            assert_eq!(listeners.map(|listener| listener.has_changed().unwrap()), woken, "{body:?}");
        }
    }
}
