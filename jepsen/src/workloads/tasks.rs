//! The tasks that a workload keeps its values in: changes of its own, whose tasks it knows by their numbers.
//!
//! A value is the note of a task, as it may be any text and isn't shown in files.

use std::time::Duration;

use anyhow::{Context, bail, ensure};
use zyflow_client::Session;
use zyflow_client::read::{Read, Task, TaskFilter};
use zyflow_machine::command::{BlockOp, BlockRef, Body, Expected, NewBlock, TaskField};
use zyflow_machine::id::{RecordId, Revision};
use zyflow_machine::outcome::Outcome;
use zyflow_machine::record::KIND_TASK;

use super::scene::Scene;
use super::worker::{Accepted, Failure, Worker};

/// How long it may take until the tasks are there: nothing disturbs the cluster yet.
const MADE_WITHIN: Duration = Duration::from_secs(30);

/// Tasks that are made by one command at most: enough for hours, and a small part of what an entry may hold.
const MADE_AT_ONCE: usize = 2_000;

/// The tasks of one change.
pub(super) struct Tasks {
    /// The change.
    pub(super) change: RecordId,
    /// In order.
    pub(super) ids: Vec<RecordId>,
    /// When they were made.
    pub(super) made: Revision,
}

/// The note of a task.
pub(super) fn note(task: &Task) -> &str {
    task.block.record.task.as_ref().map_or("", |fields| fields.note.value.as_str())
}

impl Tasks {
    /// Makes the change `name` with a task for each of these notes.
    pub(super) async fn make(scene: &Scene, name: &str, notes: &[String]) -> anyhow::Result<Self> {
        let made = Self::make_all(scene, &[name.to_owned()], notes).await?;
        made.into_iter().next().context("a change was asked for")
    }

    /// The same for several changes, each with the same notes.
    pub(super) async fn make_all(scene: &Scene, names: &[String], notes: &[String]) -> anyhow::Result<Vec<Self>> {
        Self::make_in(scene, scene.project, names, notes).await
    }

    /// The same in another project.
    pub(super) async fn make_in(
        scene: &Scene,
        project: RecordId,
        names: &[String],
        notes: &[String],
    ) -> anyhow::Result<Vec<Self>> {
        let client = scene.nodes.first().context("a cluster has nodes")?.all.clone();
        let session = Session::new(client, "jepsen", 0);
        let mut all = Vec::new();
        for names in names.chunks((MADE_AT_ONCE / (notes.len() + 1)).max(1)) {
            let bodies = names.iter().map(|name| create(project, name, notes)).collect();
            let outcome = session.propose(Body::Group { bodies }, MADE_WITHIN).await;
            let (revision, created) = match outcome.with_context(|| format!("make the tasks of {names:?}"))? {
                Outcome::Accepted { revision, created } => (revision, created),
                other @ (Outcome::Stale { .. } | Outcome::Rejected(_) | Outcome::Duplicate(_)) => {
                    bail!("the tasks of {names:?} can't be made: {other:?}")
                }
            };
            ensure!(created.len() == names.len() * (notes.len() + 1), "a change makes itself and its tasks");
            all.extend(created.chunks_exact(notes.len() + 1).map(|created| Self {
                change: created[0],
                ids: created[1..].to_vec(),
                made: revision,
            }));
        }
        Ok(all)
    }

    /// The number of a task.
    pub(super) fn number(&self, id: RecordId) -> Option<usize> {
        // Ids are minted in the order of the blocks.
        self.ids.binary_search(&id).ok()
    }

    /// All notes, as they were at one revision.
    pub(super) async fn notes(&self, worker: &Worker, read: Read) -> Result<(Revision, Vec<String>), Failure> {
        let filter = TaskFilter { change: Some(self.change), ..TaskFilter::default() };
        let answer = worker.client().tasks(read, filter).await.map_err(|error| Failure::of_read(&error))?;
        let mut notes = vec![None; self.ids.len()];
        for task in &answer.value.tasks {
            if let Some(number) = self.number(task.block.id) {
                notes[number] = Some(note(task).to_owned());
            }
        }
        let count = notes.len();
        let notes: Vec<String> = notes.into_iter().flatten().collect();
        if notes.len() == count {
            Ok((answer.revision, notes))
        } else {
            Err(Failure::Nothing(format!("only {} of {count} tasks are there", notes.len())))
        }
    }

    /// Writes a note.
    pub(super) fn write(&self, number: usize, note: &impl ToString, expected: Option<Revision>) -> Body {
        let fields = vec![TaskField::Note(note.to_string())];
        Body::SetTask { task: self.ids[number], expected, fields, mark: None }
    }

    /// Writes several notes at one revision, if these tasks are still as they were at another one.
    pub(super) async fn write_all(
        &self,
        worker: &Worker,
        writes: &[(usize, String)],
        (read, seen): (&[usize], Revision),
    ) -> Result<Accepted, Failure> {
        let bodies = writes.iter().map(|(number, note)| self.write(*number, note, None)).collect();
        let expected = read.iter().map(|number| Expected { record: self.ids[*number], revision: seen }).collect();
        worker.propose(Body::Expecting { expected, body: Box::new(Body::Group { bodies }) }).await
    }
}

/// A change with a task for each note.
fn create(project: RecordId, name: &str, notes: &[String]) -> Body {
    let task = |number: usize| NewBlock {
        kind: KIND_TASK,
        lead: "- [".to_owned(),
        mark: " ".to_owned(),
        text: format!("] {name} {number}\n"),
    };
    let set = |(number, note): (u32, &String)| {
        let fields = vec![TaskField::Note(note.clone())];
        (!note.is_empty()).then_some(BlockOp::SetFields { block: BlockRef::New(number), fields })
    };
    Body::CreateChange {
        project,
        path: format!("{name}.md"),
        blocks: (0..notes.len()).map(task).collect(),
        ops: (0..).zip(notes).filter_map(set).collect(),
    }
}
