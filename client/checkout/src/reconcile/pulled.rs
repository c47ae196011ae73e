//! Builds the merge base of a text that git pulled, merged or rebased.
//!
//! Colleagues commit edits that also travel through the cluster, so a pull may bring outdated values. Any value that
//! the cluster has had since git's merge base goes into the base, and only the rest counts as an edit.

use std::collections::{BTreeMap, BTreeSet};

use zyflow_machine::id::{EventId, ORDINALS_MAX, REVISION_MAX, RecordId, Revision};
use zyflow_spec::{Block, BlockKind, Document, Known};

use super::identity::{ids_of, is_distinctive};
use super::version::Version;
use crate::text::KnownText;

/// The base of `local`. [`super::FromGit::Merged`] describes the other arguments.
///
/// # Panics
/// Where `past` is empty.
#[must_use]
pub fn base(past: &[Version], before: &KnownText, local: &Document, forked: Option<&BTreeSet<String>>) -> KnownText {
    let newest = &past.last().expect("invariant: the cluster has at least its newest text").text;
    let mut had: BTreeMap<RecordId, Vec<&Block>> = BTreeMap::new();
    for known in past.iter().flat_map(|past| &past.text.blocks) {
        had.entry(known.id).or_default().push(&known.block);
    }
    let stood: BTreeMap<RecordId, &Block> = before.blocks.iter().map(|known| (known.id, &known.block)).collect();
    let mut blocks: BTreeMap<RecordId, Block> = BTreeMap::new();
    let mut order = Vec::new();
    // Where only the cluster had a line, one of other words is another line and no rewording of it.
    let is_it = |id: &RecordId, block: &Block| {
        stood.contains_key(id) || had.get(id).is_some_and(|had| had.iter().any(|had| had.title() == block.title()))
    };
    let named = ids_of(past, local).into_iter().zip(&local.blocks);
    let named: Vec<Option<RecordId>> = named.map(|(id, block)| id.filter(|id| is_it(id, block))).collect();
    let lines: BTreeSet<String> =
        named.iter().zip(&local.blocks).filter(|(id, _)| id.is_some()).map(|(_, block)| block.print()).collect();
    for ((id, block), unused) in named.into_iter().zip(&local.blocks).zip(unused_ids()) {
        let known = id.and_then(|id| Some((id, had.get(&id)?)));
        let (id, base) = match known {
            Some((id, had)) => (id, with_old_values(block, had, stood.get(&id).copied())),
            None if is_distinctive_task(block) && lines.contains(&block.print()) => (unused, block.clone()),
            None => continue,
        };
        blocks.insert(id, base);
        order.push(id);
    }
    // A line that the cluster was without for a while may be missing because of that.
    let is_always_there = |id: &RecordId| had.get(id).is_some_and(|had| had.len() == past.len());
    let is_older = |id: &RecordId| {
        forked
            .is_none_or(|titles| had.get(id).is_some_and(|had| had.iter().any(|block| titles.contains(block.title()))))
    };
    let is_deleted = |id: &RecordId| !blocks.contains_key(id) && is_always_there(id) && is_older(id);
    let missing = before.blocks.iter().filter(|known| is_deleted(&known.id));
    let missing: Vec<&Known<RecordId>> = missing.collect();
    blocks.extend(missing.into_iter().map(|known| (known.id, known.block.clone())));
    let there: Vec<RecordId> =
        before.blocks.iter().map(|known| known.id).filter(|id| blocks.contains_key(id)).collect();
    let is_any_moved = past.iter().any(|past| !has_same_order(&past.text, before));
    let order = if is_any_moved { with_others(order, &there) } else { with_others(there, &order) };
    let blocks = order.into_iter().filter_map(|id| Some(Known { id, block: blocks.remove(&id)? })).collect();
    KnownText { revision: newest.revision, blocks }
}

/// `block` as it stood before, with those of its values now that the cluster has had.
fn with_old_values(block: &Block, had: &[&Block], stood: Option<&Block>) -> Block {
    let words = |block: &Block| (block.kind, block.content.lead.clone(), block.content.text.clone());
    let Some(mut base) = stood.or(had.last().copied()).cloned() else { return block.clone() };
    if had.iter().any(|had| words(had) == words(block)) {
        (base.kind, base.content.lead, base.content.text) = words(block);
    }
    if had.iter().any(|had| had.content.mark == block.content.mark) {
        base.content.mark.clone_from(&block.content.mark);
    }
    base
}

fn is_distinctive_task(block: &Block) -> bool {
    block.kind == BlockKind::Task && is_distinctive(block.title())
}

/// Ids that no record has or will have.
fn unused_ids() -> impl Iterator<Item = RecordId> {
    (0..ORDINALS_MAX).rev().filter_map(|ordinal| EventId::new(Revision(REVISION_MAX), ordinal)).map(RecordId)
}

/// Whether the blocks that two texts have in common stand in the same order.
fn has_same_order(one: &KnownText, other: &KnownText) -> bool {
    let places: BTreeMap<RecordId, usize> =
        other.blocks.iter().enumerate().map(|(place, known)| (known.id, place)).collect();
    one.blocks.iter().filter_map(|known| places.get(&known.id)).is_sorted()
}

/// `order`, and each of `others` that it lacks right behind what stands before it there.
fn with_others(mut order: Vec<RecordId>, others: &[RecordId]) -> Vec<RecordId> {
    let mut there: BTreeSet<RecordId> = order.iter().copied().collect();
    let mut before = None;
    for id in others {
        if there.insert(*id) {
            let place = before.and_then(|before| order.iter().position(|id| *id == before));
            order.insert(place.map_or(0, |place| place + 1), *id);
        }
        before = Some(*id);
    }
    order
}

#[cfg(test)]
mod tests {
    use expect_test::{Expect, expect};
    use zyflow_spec::{align, merge3, parse};

    use super::super::By;
    use super::*;

    /// What the cluster's text becomes by a text that git made. Words stand for tasks, `*` for a tick.
    fn check(had: &[&str], before: usize, pulled: &str, expected: Expect) {
        let line = |word: &str| match word.strip_suffix('*') {
            Some(word) => format!("- [x] go to the {word}\n"),
            None => format!("- [ ] go to the {word}\n"),
        };
        let text = |words: &str| words.split_whitespace().map(line).collect::<String>();
        let mut known: Vec<Known<RecordId>> = Vec::new();
        let mut past = Vec::new();
        for (revision, words) in (1..).zip(had) {
            let document = parse(&text(words));
            let ids = align(&known, &document);
            let fresh = (0..).filter_map(|ordinal| EventId::new(Revision(revision), ordinal)).map(RecordId);
            let blocks = ids.into_iter().zip(document.blocks).zip(fresh);
            let blocks: Vec<_> = blocks.map(|((id, block), fresh)| Known { id: id.unwrap_or(fresh), block }).collect();
            known.retain(|known| blocks.iter().all(|block| block.id != known.id));
            known.extend(blocks.iter().cloned());
            past.push(Version { text: KnownText { revision: Revision(revision), blocks }, by: By::Us });
        }
        let document = parse(&text(pulled));
        let base = base(&past, &past[before].text, &document, None);
        let merge = merge3(&base.blocks, &document, &past[past.len() - 1].text.blocks);
        let words = merge.text.replace("- [ ] go to the ", "").replace("- [x] go to the ", "*").replace('\n', " ");
        expected.assert_eq(&format!("{words}| {} conflicts", merge.conflicts.len()));
    }

    #[test]
    fn what_the_cluster_has_had_is_nothing_new() {
        check(&["a b c", "a c", "a c b"], 2, "a c", expect!["a c b | 0 conflicts"]);
        check(&["a b c", "a b c d", "a b c"], 2, "a b c d", expect!["a b c | 0 conflicts"]);
        check(&["a b", "a* b", "a b"], 2, "a* b", expect!["a b | 0 conflicts"]);
        check(&["a b c", "a c", "c a b"], 2, "c a b b", expect!["c a b | 0 conflicts"]);
        check(&["a b c", "c a b", "a b c"], 2, "c a b", expect!["a b c | 0 conflicts"]);
    }

    /// Of a long past only the end is known, and then every line has always been there.
    #[test]
    fn a_line_that_is_newer_than_the_common_commit_was_not_deleted() {
        let text = |text: &str| {
            let ids = (0..).filter_map(|ordinal| EventId::new(Revision(1), ordinal)).map(RecordId);
            let blocks = ids.zip(parse(text).blocks).map(|(id, block)| Known { id, block }).collect();
            KnownText { revision: Revision(1), blocks }
        };
        let newest = text("- [ ] sow\n- [ ] reap\n- [ ] bake\n");
        let past = [Version { text: newest.clone(), by: By::Us }];
        let forked = BTreeSet::from(["sow".to_owned(), "reap".to_owned()]);
        let base = |forked| base(&past, &newest, &parse("- [ ] sow\n"), forked).text();
        assert_eq!(base(Some(&forked)), "- [ ] sow\n- [ ] reap\n");
        assert_eq!(base(None), newest.text());
    }

    #[test]
    fn the_rest_is_an_edit() {
        check(&["a b c", "a c", "a c b"], 2, "a* c d", expect!["*a c d b | 0 conflicts"]);
        check(&["a b c", "a b c d"], 0, "a c", expect!["a c d | 0 conflicts"]);
        check(&["a* b", "a* b*"], 0, "a b", expect!["a *b | 0 conflicts"]);
        check(&["a b c"], 0, "c a b", expect!["c a b | 0 conflicts"]);
    }
}
