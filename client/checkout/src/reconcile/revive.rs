//! Gives a deleted task its id back when its line returns: pasted, undone or uncommented.
//!
//! A line matches by its whole text, then by its title, then as a rewording under the same number. Among equal lines,
//! the last to be deleted return, in order. If that is still ambiguous, the line is a new task.

use std::collections::{BTreeMap, BTreeSet};

use zyflow_machine::command::BlockOp;
use zyflow_machine::id::RecordId;
use zyflow_machine::planted::{Bug, is_planted};
use zyflow_spec::{Block, BlockKind, Op, is_reworded, share_a_reference};

use super::identity::{PAIRWISE_MAX, is_distinctive};
use super::version::Version;
use crate::text::block_op;

struct Deleted<'a> {
    id: RecordId,
    block: &'a Block,
    /// The last version that has it.
    last: usize,
}

/// An inserted task, with its number among the inserts.
type Inserted<'a> = (usize, &'a Block);

/// The former id of each inserted line. The merge has supplied those of the lines that it restored.
pub(super) fn former_ids(
    inserted: &[(&Block, Option<RecordId>)],
    versions: &[Version],
    in_use: impl Iterator<Item = RecordId>,
) -> Vec<Option<RecordId>> {
    let is_task = |block: &Block| block.kind == BlockKind::Task && !is_planted(Bug::TombstoneTooEarly);
    let mut ids: Vec<_> = inserted.iter().map(|(block, id)| id.filter(|_| is_task(block))).collect();
    let mut new: Vec<_> = inserted.iter().map(|(block, _)| *block).enumerate().collect();
    new.retain(|(at, block)| is_task(block) && ids[*at].is_none());
    if new.is_empty() {
        return ids;
    }
    let (mut seen, mut deleted): (BTreeSet<_>, _) = (in_use.chain(ids.iter().flatten().copied()).collect(), Vec::new());
    for (last, version) in versions.iter().enumerate().rev() {
        let tasks = version.text.blocks.iter().filter(|known| is_task(&known.block) && seen.insert(known.id));
        deleted.extend(tasks.map(|known| Deleted { id: known.id, block: &known.block, last }));
    }
    let stages: [Stage; 3] = [
        |new, deleted| equal(new, deleted, |block| Some(&block.content.text)),
        |new, deleted| equal(new, deleted, |block| Some(block.title()).filter(|title| is_distinctive(title))),
        reworded,
    ];
    for stage in stages {
        let matches = stage(&new, &deleted);
        deleted.retain(|task| !matches.contains_key(&task.id));
        for (id, at) in matches {
            ids[at] = Some(id);
        }
        new.retain(|(at, _)| ids[*at].is_none());
    }
    ids
}

/// Converts a merge's operations. An insert that has a former id becomes a revival.
pub(super) fn operations(ops: Vec<Op<RecordId>>, former: Vec<Option<RecordId>>) -> Vec<BlockOp> {
    let (mut ops, mut former): (Vec<_>, _) = (ops.into_iter().map(block_op).collect(), former.into_iter());
    for op in &mut ops {
        if let BlockOp::Insert { after, block: line } = op
            && let Some(block) = former.next().flatten()
        {
            *op = BlockOp::Revive { block, after: *after, line: line.clone() };
        }
    }
    ops
}

/// The insert that revives each task.
type Matches = BTreeMap<RecordId, usize>;

type Stage = fn(&[Inserted<'_>], &[Deleted<'_>]) -> Matches;

fn equal(new: &[Inserted<'_>], deleted: &[Deleted<'_>], key: fn(&Block) -> Option<&str>) -> Matches {
    let mut groups: BTreeMap<&str, (Vec<usize>, Vec<&Deleted<'_>>)> = BTreeMap::new();
    for (at, key) in new.iter().filter_map(|(at, block)| Some((*at, key(block)?))) {
        groups.entry(key).or_default().0.push(at);
    }
    for task in deleted {
        if let Some(group) = key(task.block).and_then(|key| groups.get_mut(key)) {
            group.1.push(task);
        }
    }
    let mut matches = Matches::new();
    for (new, mut deleted) in groups.into_values() {
        if deleted.len() != new.len() {
            let newest = deleted.iter().map(|task| task.last).max();
            deleted.retain(|task| Some(task.last) == newest);
        }
        // If a line is pasted more than once, the first is the task.
        if deleted.len() <= new.len() {
            matches.extend(deleted.iter().map(|task| task.id).zip(new));
        }
    }
    matches
}

fn reworded(new: &[Inserted<'_>], deleted: &[Deleted<'_>]) -> Matches {
    if new.len().max(deleted.len()) > PAIRWISE_MAX {
        return Matches::new();
    }
    let is_match = |block: &Block, task: &Deleted<'_>| {
        let (old, new) = (task.block.title(), block.title());
        block.explicit_id() == task.block.explicit_id()
            && is_reworded(old, new)
            && share_a_reference(old, new) != Some(false)
    };
    let unique = |(at, block): &Inserted<'_>| {
        let mut tasks = deleted.iter().filter(|task| is_match(block, task));
        let task = tasks.next().filter(|_| tasks.next().is_none())?;
        (new.iter().filter(|(_, other)| is_match(other, task)).count() == 1).then_some((task.id, *at))
    };
    new.iter().filter_map(unique).collect()
}
