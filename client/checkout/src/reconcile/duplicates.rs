//! Reports inserted lines that the cluster may have already. Both stay: two tasks are never made one by a guess.

use std::cell::LazyCell;
use std::collections::BTreeSet;

use zyflow_machine::id::RecordId;
use zyflow_spec::{Block, BlockKind, Conflict, Known, Merge, holds_words_of, is_reworded};

use super::base::Save;
use super::identity::{by_id, is_distinctive};
use super::overwrites::{RECORDS_MAX, line_conflict};

pub(super) fn find(save: &Save<'_>, base: &[Known<RecordId>], merge: &Merge<RecordId>) -> Vec<Conflict<RecordId>> {
    if merge.inserted.is_empty() {
        return Vec::new();
    }
    let base = by_id(base);
    let is_unseen = |known: &&Known<RecordId>| {
        base.get(&known.id).is_none_or(|old| **old != known.block && !is_reworded(old.title(), known.block.title()))
    };
    let mut unseen: Vec<_> = save.cluster.blocks.iter().filter(is_unseen).take(RECORDS_MAX).collect();
    let removed = LazyCell::new(|| -> BTreeSet<_> {
        let lines = save.versions.iter().flat_map(|version| &version.text.blocks);
        lines.filter(|known| !base.contains_key(&known.id)).map(|known| known.block.title()).collect()
    });
    let is_twin = |ours: &Block, theirs: &Block| {
        let (new, old) = (ours.title(), theirs.title());
        if save.missed.is_empty() {
            // It is pasted here, and was brought back elsewhere too.
            ours.kind == BlockKind::Task && is_reworded(old, new) && removed.contains(new)
        } else {
            // The base may be wrong, and one of them a rewording of the other.
            is_distinctive(new) && is_distinctive(old) && (holds_words_of(new, old) || holds_words_of(old, new))
        }
    };
    let conflicts = merge.inserted.iter().take(RECORDS_MAX).map(|at| &save.document.blocks[*at]).filter_map(|ours| {
        let twin = unseen.iter().position(|known| known.block.kind == ours.kind && is_twin(ours, &known.block))?;
        let twin = unseen.swap_remove(twin);
        Some(line_conflict(twin.id, base.get(&twin.id).copied(), Some(ours), &twin.block))
    });
    conflicts.collect()
}
