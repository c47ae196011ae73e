//! Gives the merge base the right ids for lines that have been deleted, recreated or added since.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use zyflow_machine::id::RecordId;
use zyflow_spec::{Block, BlockKind, Known, align, is_reworded};

use super::base::Save;
use super::cuts::cut_lines;
use super::identity::{PAIRWISE_MAX, by_id};

type Line = Known<RecordId>;

/// The lines to merge against.
pub(super) fn base_lines<'a>(save: &'a Save<'_>) -> Cow<'a, [Line]> {
    let (base, cluster) = (&save.base.blocks, &save.cluster.blocks);
    if save.missed.is_empty() && base.iter().map(|line| line.id).eq(cluster.iter().map(|line| line.id)) {
        return Cow::Borrowed(base);
    }
    let mut base = base.clone();
    follow_recreated(&mut base, cluster);
    add_recognised(&mut base, save);
    if !save.missed.is_empty() {
        remove_interrupted(&mut base, save);
    }
    Cow::Owned(base)
}

/// A line that was deleted and created again with the same text takes the cluster's id.
fn follow_recreated(base: &mut [Known<RecordId>], cluster: &[Known<RecordId>]) {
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

/// Adds the lines of other versions that both the save and the cluster have, which would otherwise be inserted again.
fn add_recognised(base: &mut Vec<Line>, save: &Save<'_>) {
    let (in_base, in_cluster) = (by_id(base), by_id(&save.cluster.blocks));
    let is_missing = |line: &&Line| {
        !in_base.contains_key(&line.id) && in_cluster.contains_key(&line.id) && line.block.kind != BlockKind::Blank
    };
    let (mut missing, mut by_text) = (BTreeMap::new(), BTreeMap::<_, VecDeque<_>>::new());
    for line in save.versions.iter().rev().flat_map(|version| &version.text.blocks).filter(is_missing) {
        missing.entry(line.id).or_insert(line);
        by_text.entry((line.block.kind, &line.block.content.text)).or_default().push_back(line);
    }
    if missing.is_empty() {
        return;
    }
    let (ids, blocks) = (align(base, &save.document), &save.document.blocks);
    // The alignment may have matched a line by its position alone.
    let aligned = |at: usize| in_base.get(&ids[at]?).filter(|old| old.kind == blocks[at].kind);
    let mut recognised = BTreeMap::new();
    for (at, block) in blocks.iter().enumerate() {
        if aligned(at).is_none_or(|old| old.content.text != block.content.text)
            && let Some(equal) = by_text.get_mut(&(block.kind, &block.content.text))
            && let Some(line) = std::iter::from_fn(|| equal.pop_front()).find(|line| missing.remove(&line.id).is_some())
        {
            recognised.insert(at, line);
        }
    }
    let is_alike = |old: &Block, at: usize| old.kind == blocks[at].kind && is_reworded(old.title(), blocks[at].title());
    let is_free = |at: &usize| !recognised.contains_key(at) && aligned(*at).is_none_or(|old| !is_alike(old, *at));
    for at in (0..blocks.len()).filter(is_free).take(PAIRWISE_MAX).collect::<Vec<_>>() {
        let found = missing.values().take(PAIRWISE_MAX).find(|line| is_alike(&line.block, at)).map(|line| line.id);
        recognised.extend(found.and_then(|id| Some((at, missing.remove(&id)?))));
    }
    let mut previous = None;
    for (at, id) in ids.into_iter().enumerate() {
        if let Some(&line) = recognised.get(&at) {
            let place = base.iter().position(|line| Some(line.id) == previous).map_or(0, |place| place + 1);
            base.insert(place, line.clone());
        }
        previous = recognised.get(&at).map(|line| line.id).or(id).or(previous);
    }
}

/// Removes the lines that were absent after the base. If the save has one that was cut locally, it pastes it. If it
/// lacks one that has returned since, it doesn't delete it again.
fn remove_interrupted(base: &mut Vec<Line>, save: &Save<'_>) {
    let saved: BTreeSet<_> = align(base, &save.document).into_iter().flatten().collect();
    let cluster = by_id(&save.cluster.blocks);
    let is_deleted = |line: &&Line| !saved.contains(&line.id) && cluster.get(&line.id) == Some(&&line.block);
    let mut presence: BTreeMap<_, _> = base.iter().filter(is_deleted).map(|line| (line.id, 0)).collect();
    for line in save.missed.iter().flat_map(|version| &version.text.blocks) {
        presence.entry(line.id).and_modify(|versions| *versions += 1);
    }
    let cut = cut_lines(save.candidates);
    base.retain(|line| {
        !cut.contains(&line.id) && presence.get(&line.id).is_none_or(|versions| *versions == save.missed.len())
    });
}
