//! Lines of a save that its guessed start lacks, though they are known: two saves that crossed our writes can bring a line twice.
//!
//! It decides which line is which, and nothing about what follows.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use zyflow_machine::id::RecordId;
use zyflow_spec::{Block, BlockKind, Conflict, Document, Known, Merge, Op, align, holds_words_of, is_reworded};

use super::{Shown, unseen};

/// Lines of a save that its start lacks, and lines shown here that it lacks, which are compared with one another.
const KNOWN_LINES_MAX: usize = 64;

/// The text at `start`, and the lines beyond it that stand in the file and, under an id that was shown here, in the cluster: they are
/// those lines and no new ones, wherever they stand. Two saves that crossed our writes can bring a line twice. Word for word comes
/// before alike. `known` are more texts that were shown, among which the start isn't.
pub(super) fn with_known_lines(
    (shown, known): (&[Shown], &[Shown]),
    start: usize,
    document: &Document,
    cluster: &[Known<RecordId>],
) -> Vec<Known<RecordId>> {
    let mut base = shown[start].text.blocks.clone();
    take_new_ids(&mut base, cluster);
    let mut beyond: BTreeSet<RecordId> = cluster.iter().map(|known| known.id).collect();
    for known in &base {
        beyond.remove(&known.id);
    }
    if beyond.is_empty() {
        // The usual case, which must not cost a pass over all the texts that were shown.
        return base;
    }
    let ids = align(&base, document);
    let all = || known.iter().chain(shown);
    let shown_beyond = all().flat_map(|shown| &shown.text.blocks).filter(|known| beyond.contains(&known.id));
    let mut missing: BTreeMap<RecordId, &Known<RecordId>> = shown_beyond.map(|known| (known.id, known)).collect();
    missing.retain(|_, known| known.block.kind != BlockKind::Blank);
    let aligned: BTreeMap<RecordId, Block> = base.iter().map(|known| (known.id, known.block.clone())).collect();
    let mut same: Vec<Option<&Known<RecordId>>> = vec![None; ids.len()];
    for is_exact in [true, false] {
        let is_it = |known: &Block, block: &Block| match is_exact {
            _ if known.kind != block.kind => false,
            true => known.content.text == block.content.text,
            false => is_reworded(known.title(), block.title()),
        };
        // A line that was aligned with another one for its place alone may still be one that is known.
        let is_free = |id: &Option<RecordId>, block: &Block| {
            id.and_then(|id| aligned.get(&id)).is_none_or(|aligned| !is_it(aligned, block))
        };
        let lines = ids.iter().zip(&document.blocks).zip(&mut same);
        let free = lines.filter(|((id, block), same)| same.is_none() && is_free(id, block));
        let mut free: Vec<_> = free.map(|((_, block), same)| (block, same)).collect();
        if is_exact {
            // Word for word as any shown text had it: the line may have been reworded since.
            let mut had: BTreeMap<&str, Vec<&Known<RecordId>>> =
                free.iter().map(|(block, _)| (block.content.text.as_str(), Vec::new())).collect();
            for known in all().rev().flat_map(|shown| &shown.text.blocks) {
                if let Some(had) = had.get_mut(known.block.content.text.as_str())
                    && missing.contains_key(&known.id)
                {
                    had.push(known);
                }
            }
            for (block, same) in &mut free {
                let had = &had[block.content.text.as_str()];
                let is_it = |known: &&&Known<RecordId>| missing.contains_key(&known.id) && is_it(&known.block, block);
                **same = had.iter().find(is_it).copied();
                same.and_then(|known| missing.remove(&known.id));
            }
            continue;
        }
        for (block, same) in free.into_iter().take(KNOWN_LINES_MAX) {
            let mut candidates = missing.values().copied().take(KNOWN_LINES_MAX);
            let found = candidates.find(|known| is_it(&known.block, block));
            *same = found.and_then(|known| missing.remove(&known.id));
        }
    }
    let mut before = None;
    for (id, same) in ids.into_iter().zip(same) {
        if let Some(same) = same {
            let place = base.iter().position(|known| Some(known.id) == before).map_or(0, |place| place + 1);
            base.insert(place, same.clone());
        }
        before = same.map(|same| same.id).or(id).or(before);
    }
    base
}

/// Conflicts for lines that were recognised beyond the start at `own`, and whose words in the file are lost, as the cluster has others: both may have
/// been written since the line was gone.
pub(super) fn overruled(
    own: &[Known<RecordId>],
    document: &Document,
    cluster: &[Known<RecordId>],
    merge: &Merge<RecordId>,
) -> Vec<Conflict<RecordId>> {
    let own: BTreeSet<RecordId> = own.iter().map(|known| known.id).collect();
    let changed = merge.ops.iter();
    let changed =
        changed.filter_map(|op| if let Op::SetText { id, text, .. } = op { Some((*id, text.as_str())) } else { None });
    let changed: BTreeMap<RecordId, &str> = changed.collect();
    let there: BTreeMap<RecordId, &Block> = cluster.iter().map(|known| (known.id, &known.block)).collect();
    let lines = merge.local_ids.iter().zip(&document.blocks).filter_map(|(id, block)| Some(((*id)?, block)));
    let recognised = lines.filter(|(id, _)| !own.contains(id));
    let lost = recognised.filter_map(|(id, block)| Some((id, block, *there.get(&id)?)));
    let lost = lost.filter(|(id, block, there)| {
        let after = changed.get(id).copied().unwrap_or(&there.content.text);
        !holds_words_of(after, &block.content.text)
    });
    lost.map(|(id, block, there)| unseen::record(id, None, Some(block), there)).collect()
}

/// Lines that were taken away and made anew with the same words, as a comment around a task may be, are those that the cluster has now: whoever
/// changes one means that.
fn take_new_ids(base: &mut [Known<RecordId>], cluster: &[Known<RecordId>]) {
    let alive: BTreeSet<RecordId> = cluster.iter().map(|known| known.id).collect();
    let seen: BTreeSet<RecordId> = base.iter().map(|known| known.id).collect();
    if base.iter().all(|known| alive.contains(&known.id)) {
        return;
    }
    let mut anew: BTreeMap<String, VecDeque<RecordId>> = BTreeMap::new();
    for known in cluster.iter().filter(|known| !seen.contains(&known.id) && known.block.kind != BlockKind::Blank) {
        anew.entry(known.block.print()).or_default().push_back(known.id);
    }
    for known in base.iter_mut().filter(|known| !alive.contains(&known.id)) {
        known.id = anew.get_mut(&known.block.print()).and_then(VecDeque::pop_front).unwrap_or(known.id);
    }
}
