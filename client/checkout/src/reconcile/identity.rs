//! Matches the lines of a save with the lines of all versions of a file at once.

use std::collections::{BTreeMap, BTreeSet};

use zyflow_machine::id::RecordId;
use zyflow_spec::{Block, BlockKind, Document, Known, align, is_reworded};

use super::version::Version;

/// The most lines on each side that are compared pairwise.
pub(super) const PAIRWISE_MAX: usize = 64;

/// A title of this many words is not written twice by chance.
const DISTINCTIVE_WORDS_MIN: usize = 3;

pub(super) fn is_distinctive(title: &str) -> bool {
    title.split_whitespace().count() >= DISTINCTIVE_WORDS_MIN
}

pub(super) fn by_id(blocks: &[Known<RecordId>]) -> BTreeMap<RecordId, &Block> {
    blocks.iter().map(|known| (known.id, &known.block)).collect()
}

/// The id of each block of `local`, or `None` if no version has it.
/// Exact matches come first. Position alone is no match, because two people often append different lines.
pub(super) fn ids_of(versions: &[Version], local: &Document) -> Vec<Option<RecordId>> {
    let union = union(versions);
    let titles: BTreeMap<RecordId, &str> = union.iter().map(|known| (known.id, known.block.title())).collect();
    let mut by_content: BTreeMap<String, Vec<RecordId>> = BTreeMap::new();
    let mut later: BTreeMap<RecordId, &Block> = BTreeMap::new();
    let all = versions.iter().rev().flat_map(|each| &each.text.blocks);
    for known in all.filter(|known| later.insert(known.id, &known.block) != Some(&known.block)) {
        let same = by_content.entry(known.block.print()).or_default();
        if !same.contains(&known.id) {
            same.push(known.id);
        }
    }
    let same: Vec<&[RecordId]> =
        local.blocks.iter().map(|block| by_content.get(&block.print()).map_or(&[][..], Vec::as_slice)).collect();
    let aligned = align(&union, local);
    let exact = |(id, same): (&Option<RecordId>, &&[RecordId])| id.filter(|id| same.contains(id));
    let mut ids: Vec<Option<RecordId>> = aligned.iter().zip(&same).map(exact).collect();
    let mut taken: BTreeSet<RecordId> = ids.iter().flatten().copied().collect();
    for (id, same) in ids.iter_mut().zip(&same).filter(|(id, _)| id.is_none()) {
        *id = same.iter().find(|id| !taken.contains(id)).copied();
        taken.extend(*id);
    }
    for ((id, aligned), block) in ids.iter_mut().zip(aligned).zip(&local.blocks).filter(|((id, _), _)| id.is_none()) {
        let title = |id: &RecordId| titles.get(id).copied().unwrap_or_default();
        *id = aligned.filter(|id| !taken.contains(id) && is_reworded(title(id), block.title()));
        taken.extend(*id);
    }
    match_reworded(&union, local, &mut ids, &mut taken);
    ids
}

/// Matches the remaining lines by their words, as a repeated task number can mislead the alignment.
fn match_reworded(
    union: &[Known<RecordId>],
    local: &Document,
    ids: &mut [Option<RecordId>],
    taken: &mut BTreeSet<RecordId>,
) {
    let free: Vec<&Known<RecordId>> =
        union.iter().filter(|known| !taken.contains(&known.id)).take(PAIRWISE_MAX).collect();
    let left = ids.iter_mut().zip(&local.blocks).filter(|(id, block)| id.is_none() && block.kind != BlockKind::Blank);
    for (id, block) in left.take(PAIRWISE_MAX) {
        let is_it = |known: &&&Known<RecordId>| {
            known.block.kind == block.kind
                && !taken.contains(&known.id)
                && is_reworded(known.block.title(), block.title())
        };
        *id = free.iter().find(is_it).map(|known| known.id);
        taken.extend(*id);
    }
}

/// The blocks of all versions: the newest text, with each older block after its former predecessor.
fn union(versions: &[Version]) -> Vec<Known<RecordId>> {
    let mut present: BTreeSet<RecordId> = BTreeSet::new();
    let mut after: BTreeMap<Option<RecordId>, Vec<&Known<RecordId>>> = BTreeMap::new();
    for each in versions.iter().rev() {
        let mut last = None;
        for known in &each.text.blocks {
            if present.insert(known.id) {
                after.entry(last).or_default().push(known);
            }
            last = Some(known.id);
        }
    }
    let mut out = Vec::with_capacity(present.len());
    let mut stack: Vec<&Known<RecordId>> = Vec::new();
    let push_after = |stack: &mut Vec<_>, id: Option<RecordId>| {
        stack.extend(after.get(&id).into_iter().flatten().copied());
    };
    push_after(&mut stack, None);
    while let Some(known) = stack.pop() {
        out.push(known.clone());
        push_after(&mut stack, Some(known.id));
    }
    out
}
