//! Tasks that were deleted and whose line comes back: cut, saved and pasted; undone; commented out and in again.
//!
//! ```text
//!   shown before   - [ ] 1.2 Sew the door      (its task: kim, half-way)      the cluster has deleted it since
//!   this save      a new line `- [ ] 1.2 Sew the door`                    ─▶ that task again, not a new one
//! ```
//! Where the merge has put a line back that others deleted while it was edited here, it says which task that is. For any other new line the texts
//! that were shown here are looked through, so nobody has to be asked. It is a task that is gone where exactly one could be meant: word for word first, then by its title, then reworded under its old number. Where there are more, the last that
//! went counts, and equal lines come back in their order; where that doesn't tell them apart either, the line is a new task.
//!
//! It decides which line is which; whether the task can come back is decided by the state machine.

use std::collections::{BTreeMap, BTreeSet};

use zyflow_machine::command::{BlockOp, NewBlock};
use zyflow_machine::id::RecordId;
use zyflow_machine::planted::{Bug, is_planted};
use zyflow_spec::{Block, BlockKind, Content, is_reworded, share_a_reference};

use super::Shown;

/// Reworded lines are looked for among at most so many on each side: it takes comparing each with each.
const REWORDED_MAX: usize = 64;

/// A title of so many words is particular enough to be known under another number.
const TELLING_WORDS_MIN: usize = 3;

/// By what a new line and a task that is gone are compared; `None` = not by this.
type Key = dyn Fn(&Block) -> Option<String>;

/// A task that is gone.
struct Gone<'a> {
    id: RecordId,
    block: &'a Block,
    /// The newest of the shown texts that has it.
    last: usize,
}

/// The operations, with each inserted line that is a deleted task as that task's revival. `back` says of some operations which task they bring
/// back, `shown` are the texts that were shown here, the later ones last, and `known` the blocks that aren't looked for.
pub(super) fn revive(
    mut ops: Vec<BlockOp>,
    back: &BTreeMap<usize, RecordId>,
    shown: [&[Shown]; 2],
    mut known: BTreeSet<RecordId>,
) -> Vec<BlockOp> {
    let mut new: Vec<(usize, Block)> = ops.iter().enumerate().filter_map(|(at, op)| Some((at, task(op)?))).collect();
    if new.is_empty() || is_planted(Bug::TombstoneTooEarly) {
        return ops;
    }
    let mut found: BTreeMap<usize, RecordId> = BTreeMap::new();
    found.extend(new.iter().filter_map(|(at, _)| Some((*at, *back.get(at)?))));
    new.retain(|(at, _)| !found.contains_key(at));
    known.extend(found.values());
    let mut gone = gone(shown, known);
    let whole = |block: &Block| Some(block.content.text.clone());
    let title = |block: &Block| {
        let is_telling = block.title().split_whitespace().count() >= TELLING_WORDS_MIN;
        is_telling.then(|| block.title().to_owned())
    };
    let keys: [&Key; 2] = [&whole, &title];
    for key in keys {
        let pairs = equal(&new, &gone, key);
        new.retain(|(at, _)| !pairs.contains_key(at));
        let taken: BTreeSet<RecordId> = pairs.values().copied().collect();
        gone.retain(|gone| !taken.contains(&gone.id));
        found.extend(pairs);
    }
    found.extend(reworded(&new, &gone));
    for (at, block) in found {
        if let Some(op) = ops.get_mut(at)
            && let BlockOp::Insert { after, block: line } = op
        {
            *op = BlockOp::Revive { block, after: *after, line: line.clone() };
        }
    }
    ops
}

/// The task that an operation inserts.
fn task(op: &BlockOp) -> Option<Block> {
    let BlockOp::Insert { block: NewBlock { kind, lead, mark, text }, .. } = op else { return None };
    let content = Content { lead: lead.clone(), mark: mark.clone(), text: text.clone() };
    (*kind == u8::from(BlockKind::Task)).then_some(Block { kind: BlockKind::Task, content })
}

/// Tasks that were shown and aren't `seen` any more, as they were last, in the order of their texts.
fn gone(shown: [&[Shown]; 2], mut seen: BTreeSet<RecordId>) -> Vec<Gone<'_>> {
    let mut gone = Vec::new();
    for (last, shown) in shown.into_iter().flatten().enumerate().collect::<Vec<_>>().into_iter().rev() {
        for known in &shown.text.blocks {
            if known.block.kind == BlockKind::Task && seen.insert(known.id) {
                gone.push(Gone { id: known.id, block: &known.block, last });
            }
        }
    }
    gone
}

/// New lines and the tasks that they are, by an equal key.
fn equal(new: &[(usize, Block)], gone: &[Gone<'_>], key: &Key) -> BTreeMap<usize, RecordId> {
    let mut groups: BTreeMap<String, (Vec<usize>, Vec<&Gone<'_>>)> = BTreeMap::new();
    for (at, block) in new {
        if let Some(key) = key(block) {
            groups.entry(key).or_default().0.push(*at);
        }
    }
    for gone in gone {
        if let Some(group) = key(gone.block).and_then(|key| groups.get_mut(&key)) {
            group.1.push(gone);
        }
    }
    let pairs = groups.into_values().flat_map(|(new, mut gone)| {
        if gone.len() != new.len() {
            let newest = gone.iter().map(|gone| gone.last).max();
            gone.retain(|gone| Some(gone.last) == newest);
        }
        // A line that is pasted more than once: the first is the task, and the others are copies.
        let is_clear = gone.len() <= new.len();
        new.into_iter().zip(gone).filter(move |_| is_clear).map(|(at, gone)| (at, gone.id)).collect::<Vec<_>>()
    });
    pairs.collect()
}

/// The same for lines whose words have changed a little under the same number and ticket, where each is the only one that the other could be.
fn reworded(new: &[(usize, Block)], gone: &[Gone<'_>]) -> BTreeMap<usize, RecordId> {
    if new.len() > REWORDED_MAX || gone.len() > REWORDED_MAX {
        return BTreeMap::new();
    }
    let is_it = |block: &Block, gone: &Gone<'_>| {
        let (old, new) = (gone.block.title(), block.title());
        block.explicit_id() == gone.block.explicit_id()
            && is_reworded(old, new)
            && share_a_reference(old, new) != Some(false)
    };
    let only = |(at, block): &(usize, Block)| {
        let mut could = gone.iter().filter(|gone| is_it(block, gone));
        let gone = could.next().filter(|_| could.next().is_none())?;
        let is_alone = new.iter().filter(|(_, other)| is_it(other, gone)).count() == 1;
        is_alone.then_some((*at, gone.id))
    };
    new.iter().filter_map(only).collect()
}
