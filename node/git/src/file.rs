//! One change with its git state, and the operations that give it a new text.

use std::collections::{BTreeMap, BTreeSet};

use zyflow_checkout::fields::{self, Runtime, TextEdit};
use zyflow_checkout::{new_block, spec_block};
use zyflow_machine::command::{Anchor, BlockOp, FileUpdate, NewBlock, NewConflict, placeholder};
use zyflow_machine::id::{RecordId, Revision};
use zyflow_machine::record::{Attached, Overlay, Policy, Record, RowKind, TrunkFile};
use zyflow_machine::view::View;
use zyflow_spec::{Block, BlockKind, Content, Document, Known, Placed};

use crate::identity::{is_task, title_hash};

/// Deleted tasks of one file that can return with their state: more than the longest real plan has.
const WITHDRAWN_MAX: usize = 1_000;

pub(crate) type Line = Known<RecordId>;

#[derive(Clone, Debug, Default)]
pub(crate) struct File {
    /// `None` for a new change.
    pub(crate) id: Option<RecordId>,
    /// `None` while it is deleted.
    pub(crate) path: Option<String>,
    /// The cluster's text.
    pub(crate) lines: Vec<Line>,
    /// The text on the trunk.
    pub(crate) trunk: Vec<Line>,
    /// Its path is empty if the change doesn't come from git.
    pub(crate) overlay: Overlay,
    pub(crate) runtime: Runtime,
    pub(crate) conflicts: Vec<NewConflict>,
    ops: Vec<BlockOp>,
}

impl File {
    pub(crate) fn new(policy: &Policy) -> Self {
        Self { runtime: Runtime { policy: policy.clone(), ..Runtime::default() }, ..Self::default() }
    }

    pub(crate) fn read<V: View>(view: &V, id: RecordId, policy: &Policy) -> Result<Self, V::Error> {
        let mut file =
            Self { id: Some(id), overlay: Overlay::read(view, id)?.unwrap_or_default(), ..Self::new(policy) };
        if let Some(Record::Change(change)) = view.get(id)?.as_ref().and_then(|stored| stored.record.as_ref()) {
            file.path = Some(change.path.clone());
        }
        for (_, id) in view.children(RowKind::Block, id)? {
            if let Some(Record::Block(block)) = view.get(id)?.as_ref().and_then(|stored| stored.record.as_ref()) {
                file.lines.push(Known { id, block: spec_block(block) });
                file.runtime.tasks.extend(block.task.as_deref().map(|task| (id, task.clone())));
            }
        }
        if let Some(Attached::TrunkFile(TrunkFile { lines })) = Attached::read(view, id, TrunkFile::KEY)? {
            // A merge needs distinct ids, also for lines that the cluster never had.
            let line = |((id, block), spare)| Known {
                id: if id == RecordId::ROOT { spare } else { id },
                block: block_of(block),
            };
            file.trunk = lines.into_iter().zip((0..u64::MAX).rev().map(RecordId::from_u64)).map(line).collect();
        }
        Ok(file)
    }

    pub(crate) fn is_from_git(&self) -> bool {
        !self.overlay.path.is_empty()
    }

    /// The cluster's text without drafts.
    pub(crate) fn shared_lines(&self) -> impl Iterator<Item = &Line> {
        self.lines.iter().filter(|line| !self.overlay.drafts.contains(&line.id))
    }

    /// Gives the file a new text, and returns the ids or placeholders of its lines. Call it only once.
    pub(crate) fn rewrite(&mut self, target: Vec<Placed<RecordId>>) -> Vec<RecordId> {
        let old = std::mem::take(&mut self.lines);
        let mut unused: BTreeMap<_, _> = old.iter().enumerate().map(|(at, line)| (line.id, at)).collect();
        // Blocks that go after one anchor follow each other, so only a block that stays in place is an anchor.
        let (mut after, mut next_in_place) = (Anchor::Start, 0);
        let (mut known, mut created) = (Vec::new(), 0);
        for Placed { id, block, .. } in target {
            let existing = id.and_then(|id| unused.remove_entry(&id));
            if let Some((id, at)) = existing {
                self.edit(id, &old[at].block, &block);
                if at < next_in_place {
                    self.ops.push(BlockOp::Move { block: id, after });
                } else {
                    (after, next_in_place) = (Anchor::After(id), at + 1);
                }
            } else {
                self.insert(id, &block, after);
                created += 1;
            }
            known.push(existing.map(|(id, _)| id));
            self.lines.push(Known { id: existing.map_or_else(|| placeholder(created - 1), |(id, _)| id), block });
        }
        for Known { id, block } in unused.into_values().map(|at| &old[at]) {
            self.ops.push(BlockOp::Delete { block: *id });
            self.overlay.drafts.remove(id);
            self.overlay.withdrawn.extend(is_task(block).then(|| (*id, title_hash(block))));
        }
        self.overlay.withdrawn.drain(..self.overlay.withdrawn.len().saturating_sub(WITHDRAWN_MAX));
        self.set_fields(&old, &known);
        self.lines.iter().map(|line| line.id).collect()
    }

    fn edit(&mut self, block: RecordId, old: &Block, new: &Block) {
        let NewBlock { kind, lead, mark, text } = new_block(new);
        if (old.kind, &old.content.lead, &old.content.text) != (new.kind, &lead, &text) {
            self.ops.push(BlockOp::SetText { block, kind, lead, text });
        }
        if is_task(new) && old.content.mark != mark {
            self.ops.push(BlockOp::SetMark { block, mark, status: None });
        }
    }

    /// A task comes back with its state if its id is known, or if a withdrawn task had its title.
    fn insert(&mut self, id: Option<RecordId>, block: &Block, after: Anchor) {
        let (withdrawn, line) = (&mut self.overlay.withdrawn, new_block(block));
        let title = is_task(block).then(|| title_hash(block));
        let returning = withdrawn.iter().position(|(_, hash)| Some(*hash) == title).map(|at| withdrawn.remove(at).0);
        self.ops.push(match id.filter(|id| is_task(block) && is_real(*id)).or(returning) {
            Some(block) => BlockOp::Revive { block, after, line },
            None => BlockOp::Insert { after, block: line },
        });
    }

    /// Adds what the edit means for statuses, priorities and other fields.
    fn set_fields(&mut self, start: &[Line], ids: &[Option<RecordId>]) {
        if self.ops.is_empty() {
            return;
        }
        let local = &document(&self.lines);
        let marks =
            self.ops.iter().filter_map(|op| if let BlockOp::SetMark { block, .. } = op { Some(*block) } else { None });
        let (marked, convention) = (&marks.collect(), &self.runtime.convention_of(local, &self.overlay.path));
        // The edit starts from the newest state, so no field has a concurrent change.
        let edit = TextEdit { start, start_revision: Revision(u64::MAX), local, ids, marked, convention };
        fields::weave(&mut self.ops, &mut self.conflicts, fields::of_edit(&edit, &self.runtime), &self.runtime);
    }

    /// The drafts that no branch has any more.
    pub(crate) fn orphans(&self) -> BTreeSet<RecordId> {
        let Overlay { drafts, work, .. } = &self.overlay;
        drafts.iter().copied().filter(|id| !work.values().any(|work| work.lines.contains_key(id))).collect()
    }

    /// Removes those drafts, and the whole change if it is not on the trunk and nothing is left of it.
    pub(crate) fn without_orphans(mut self) -> FileUpdate {
        let orphans = self.orphans();
        self.rewrite(placed(self.lines.iter().filter(|line| !orphans.contains(&line.id))));
        if !self.overlay.is_on_trunk && self.lines.is_empty() {
            self.path = None;
        }
        self.finish()
    }

    pub(crate) fn finish(self) -> FileUpdate {
        let overlay = self.is_from_git().then_some(self.overlay);
        let (ops, conflicts) = if self.path.is_some() { (self.ops, self.conflicts) } else { Default::default() };
        FileUpdate { change: self.id, path: self.path, ops, conflicts, overlay, ..FileUpdate::default() }
    }
}

/// Whether an id or a placeholder can be stored, unlike the spare ids of [`File::trunk`].
pub(crate) fn is_real(id: RecordId) -> bool {
    i64::try_from(id.to_u64()).is_ok()
}

pub(crate) fn placed<'l>(lines: impl IntoIterator<Item = &'l Line>) -> Vec<Placed<RecordId>> {
    lines.into_iter().map(|line| Placed { id: Some(line.id), block: line.block.clone(), insert: None }).collect()
}

pub(crate) fn document<'l>(lines: impl IntoIterator<Item = &'l Line>) -> Document {
    Document { blocks: lines.into_iter().map(|line| line.block.clone()).collect(), problems: Vec::new() }
}

pub(crate) fn print<'l>(lines: impl IntoIterator<Item = &'l Line>) -> String {
    lines.into_iter().map(|line| line.block.print()).collect()
}

fn block_of(NewBlock { kind, lead, mark, text }: NewBlock) -> Block {
    Block { kind: kind.try_into().unwrap_or(BlockKind::Prose), content: Content { lead, mark, text } }
}
