//! Keeps the text of a change and the stored fields of its tasks consistent. All functions are pure.
//!
//! [`consistency`] reports differences, [`sync`] plans the edits that remove them, and [`resolution`] plans the edits
//! that resolve a conflict. The caller commits those edits.
//!
//! An ordinary save needs none of this, because a checkout sends a text together with its fields. Differences arise
//! when a field is set elsewhere, or when a project changes its dialect.

pub mod consistency;
mod preview;
pub mod resolution;
pub mod sync;

use std::collections::BTreeMap;

use zyflow_checkout::fields::{Runtime, status_of};
use zyflow_machine::id::RecordId;
use zyflow_machine::record::{Block, Policy, Status, TaskFields};
use zyflow_sdk::read::{Document, Row};
use zyflow_spec::{BlockKind, Content, Convention, Known, TaskFacts};

/// A change as the coordinator sees it: each block with what its text says and, for a task, what the runtime has.
#[derive(Clone, Debug)]
pub struct Change {
    /// Its path.
    pub path: String,
    /// What marks mean in it.
    pub convention: Convention,
    /// The policy of its project.
    pub policy: Policy,
    /// Its blocks, in order.
    pub blocks: Vec<Part>,
}

/// A block of a change.
#[derive(Clone, Debug)]
pub struct Part {
    /// The stored block.
    pub row: Row<Block>,
    /// As the spec crate sees it.
    pub block: zyflow_spec::Block,
    /// What its text says; `None` where it is no task.
    pub facts: Option<TaskFacts>,
}

impl Change {
    /// A change of these blocks, under the policy of its project.
    #[must_use]
    pub fn new(path: &str, document: &Document, policy: &Policy) -> Self {
        let blocks: Vec<zyflow_spec::Block> = document.blocks.iter().map(|row| spec_block(&row.record)).collect();
        let text = zyflow_spec::Document { blocks, problems: Vec::new() };
        let runtime = Runtime { policy: policy.clone(), ..Runtime::default() };
        let convention = runtime.convention_of(&text, path);
        let facts = zyflow_spec::facts(&text.blocks, &convention);
        let parts = document.blocks.iter().zip(text.blocks).zip(facts);
        let blocks = parts.map(|((row, block), facts)| Part { row: row.clone(), block, facts }).collect();
        Self { path: path.to_owned(), convention, policy: policy.clone(), blocks }
    }

    /// In the git workflow, files don't show claims and unmerged ticks. This drops those statuses before a comparison.
    pub fn hide_unmerged_statuses(&mut self) {
        for Part { row, facts, .. } in &mut self.blocks {
            if let Some((task, said)) = row.record.task.as_mut().zip(facts.as_ref().and_then(said_status))
                && said.is_open()
                && task.status.value.is_open()
            {
                task.status.value = said;
            }
        }
    }

    /// The tasks: what the text says and what the runtime has.
    pub fn tasks(&self) -> impl Iterator<Item = (&Part, &TaskFacts, &TaskFields)> {
        self.blocks.iter().filter_map(|part| Some((part, part.facts.as_ref()?, part.row.record.task.as_deref()?)))
    }

    /// What a task is about, without its number and marks; empty where it isn't there.
    #[must_use]
    pub fn title_of(&self, task: RecordId) -> String {
        let Some(at) = self.blocks.iter().position(|part| part.row.id == task) else { return String::new() };
        let below = self.blocks.get(at + 1).map(|part| zyflow_spec::rest_of_title(&part.block));
        format!("{} {}", self.blocks[at].block.plain_title(), below.unwrap_or_default()).trim_end().to_owned()
    }

    /// Tasks by the number that people gave them; of a repeated number the first.
    #[must_use]
    pub fn numbers(&self) -> BTreeMap<String, RecordId> {
        let mut numbers = BTreeMap::new();
        for (part, facts, _) in self.tasks() {
            if let Some(id) = &facts.id {
                numbers.entry(id_key(id)).or_insert(part.row.id);
            }
        }
        numbers
    }

    fn ids(&self) -> zyflow_spec::IdIndex<RecordId> {
        self.tasks().filter_map(|(part, facts, _)| Some((facts.id.as_deref()?, part.row.id))).collect()
    }

    /// Its blocks by their ids, as edits take them.
    #[must_use]
    pub fn known(&self) -> Vec<Known<RecordId>> {
        self.blocks.iter().map(|part| Known { id: part.row.id, block: part.block.clone() }).collect()
    }

    /// The mark that shows a status in this change, where marks show it.
    #[must_use]
    pub fn mark_of(&self, status: Status) -> Option<String> {
        self.convention.mark_of(zyflow_checkout::fields::state_of(status))
    }
}

/// The part of a number by which references are compared: `Task 1.2`, `#1.2` and `1.2.` are one.
#[must_use]
pub fn id_key(id: &str) -> String {
    let last = id.split_whitespace().next_back().unwrap_or(id);
    last.trim_start_matches('#').trim_end_matches('.').to_lowercase()
}

/// The status that a task's text says; an unknown mark counts as open.
#[must_use]
pub fn said_status(facts: &TaskFacts) -> Option<Status> {
    facts.state.map(status_of)
}

/// The block as the spec crate sees it. A kind of a newer version reads as prose: it is only shown.
#[must_use]
pub fn spec_block(block: &Block) -> zyflow_spec::Block {
    let kind = BlockKind::try_from(block.kind).unwrap_or(BlockKind::Prose);
    let content = Content { lead: block.lead.clone(), mark: block.mark.value.clone(), text: block.text.value.clone() };
    zyflow_spec::Block { kind, content }
}

#[doc(hidden)]
pub mod testing {
    //! Changes for the tests of this crate and its users, written as text.

    use super::{Block, BlockKind, Change, Document, Policy, RecordId, Row, Status, TaskFields};
    use zyflow_machine::command::TaskField;
    use zyflow_machine::id::{EventId, Revision};
    use zyflow_machine::record::{Field, KIND_TASK, OrderKey};

    /// Tasks with a status that a checkbox can't show: an open box stands for open ones, and each box for those that are out of sight.
    pub const NOT_SHOWN: [(&str, Status); 7] = [
        ("- [ ] 1.1 one\n", Status::InProgress),
        ("- [ ] 1.1 one\n", Status::Review),
        ("- [ ] 1.1 one\n", Status::Blocked),
        ("- [ ] 1.1 one\n", Status::Cancelled),
        ("- [ ] 1.1 one\n", Status::Archived),
        ("- [x] 1.1 one\n", Status::Cancelled),
        ("- [x] 1.1 one\n", Status::Archived),
    ];

    #[must_use]
    pub fn id(ordinal: u32) -> RecordId {
        RecordId(EventId::new(Revision(2), ordinal).expect("invariant: tests use valid values"))
    }

    /// A change at revision 2; the n-th block (from 0) is 2.(n+1). `fields` are set at revision 3.
    #[must_use]
    pub fn change(text: &str, fields: &[(usize, TaskField)]) -> Change {
        let blocks = zyflow_spec::parse(text).blocks.into_iter().zip(1..);
        let rows = blocks.map(|(block, ordinal)| {
            let task = (block.kind == BlockKind::Task).then(|| {
                let status = if block.is_done() { Status::Done } else { Status::Todo };
                Box::new(TaskFields { status: Field::new(status, Revision(2)), ..TaskFields::default() })
            });
            let record = Block {
                change: id(0),
                kind: if task.is_some() { KIND_TASK } else { block.kind.into() },
                order: Field::new(OrderKey(vec![1]), Revision(2)),
                lead: block.content.lead,
                mark: Field::new(block.content.mark, Revision(2)),
                text: Field::new(block.content.text, Revision(2)),
                task,
            };
            Row { id: id(ordinal), version: id(ordinal).0, record }
        });
        let mut rows: Vec<Row<Block>> = rows.collect();
        for (at, field) in fields {
            rows[*at].record.task.as_mut().expect("invariant: tests use valid values").set(field, Revision(3));
        }
        let record = zyflow_machine::record::Change { project: id(0), path: "tasks.md".to_owned() };
        let change = Row { id: id(0), version: id(0).0, record: Some(record) };
        Change::new("tasks.md", &Document { change, blocks: rows }, &Policy::default())
    }
}
