//! What a save takes away that its writer may never have seen.
//!
//! [`start`](super::start) guesses which text a writer started from; its guess can be wrong, as two histories can lead to the same
//! bytes: an old buffer with a line reworded in it looks like a fresh one in which our newer rewording was overwritten. The guess
//! decides what the file says. It doesn't decide what survives: whatever the guessed edit removes and an older start, one that
//! nothing in the saved text disproves, wouldn't have removed is recorded as a conflict with its words in full.
//!
//! ```text
//!   shown   S0 ──us── S1 ──us── S2 (guessed start)
//!           possible   disproved: the save holds words that only S2 brought
//! ```
//! So an ordinary save records nothing: one line of ours that it keeps disproves every start before that line. And what only writers here have
//! written since an older start is left to [`overwritten`](super::overwritten), unless the save missed a write of ours: then it comes from an old buffer. A mark proves nothing, as two
//! people do tick the same box, or one person does it twice, by a command and in a buffer from before.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};

use zyflow_machine::id::RecordId;
use zyflow_spec::{
    Block, BlockKind, Conflict, ConflictClass, ConflictField, Content, Document, Known, Op, holds_words_of, is_reworded,
};

use super::{By, Shown};

/// A title of fewer words may be written twice by chance, so it proves nothing.
const PROOF_WORDS_MIN: usize = 2;

/// A line that holds all words of an unseen one of this many may be its rewording. Fewer than prove that to the guess of a start, as this only
/// leads to a record: two lines that are one task are told of, two tasks are never made one.
const TWIN_WORDS_MIN: usize = 3;

/// Records of one save; a save that takes more away gets one record with the whole text.
pub(super) const RECORDS_MAX: usize = 256;

/// Conflicts for the words that `ops`, made from `local` as read against `base` (`shown[start]` and lines known beyond it), take out of `cluster` though their
/// writer may have started from an older text that lacked them.
pub(super) fn unseen(
    shown: &[Shown],
    start: usize,
    base: &[Known<RecordId>],
    local: &Document,
    cluster: &[Known<RecordId>],
    ops: &[Op<RecordId>],
) -> Vec<Conflict<RecordId>> {
    let replaced = replaced(cluster, ops);
    if replaced.is_empty() {
        return Vec::new();
    }
    let guessed = by_id(base);
    let own = by_id(&shown[start].text.blocks);
    let starts = possible_starts(shown, start, local);
    let is_stale = start + 1 < shown.len();
    let oldest = starts.first().filter(|_| !is_stale);
    let changed = oldest.map(|oldest| changed_by_others(shown, *oldest)).unwrap_or_default();
    let mut possible: Vec<(Option<usize>, BTreeMap<RecordId, &Block>)> =
        starts.into_iter().map(|index| (Some(index), by_id(&shown[index].text.blocks))).collect();
    if base.len() > own.len() {
        // A line that the base has beyond the guessed start was recognised by likeness: it may be another one.
        possible.push((None, own));
    }
    if possible.is_empty() {
        return Vec::new();
    }
    let is_by_others = |id: &RecordId, since: usize| is_stale || changed.get(id).is_some_and(|last| *last > since);
    let kept: BTreeSet<&str> = local.blocks.iter().map(|block| block.content.text.as_str()).collect();
    let taken = replaced.into_iter().filter_map(|Replaced { id, theirs, ours }| {
        let text = ours.as_ref().map_or("", |block| &block.content.text);
        let read = guessed.get(&id)?;
        let is_nothing_lost = theirs.kind == BlockKind::Blank
            || kept.contains(theirs.content.text.as_str())
            || holds_words_of(text, &theirs.content.text);
        let (_, older) = possible.iter().find(|(index, older)| {
            older.get(&id).is_none_or(|block| block.content.text != read.content.text)
                && index.is_none_or(|index| is_by_others(&id, index))
        })?;
        (!is_nothing_lost).then(|| record(id, older.get(&id).copied(), ours.as_ref(), theirs))
    });
    let records: Vec<_> = taken.collect();
    if records.len() <= RECORDS_MAX { records } else { vec![whole(cluster)] }
}

/// A block of the cluster that a save deletes or gives another text.
pub(super) struct Replaced<'a> {
    pub(super) id: RecordId,
    /// What the cluster has.
    pub(super) theirs: &'a Block,
    /// What the save makes of it; `None` = it is deleted.
    pub(super) ours: Option<Block>,
}

/// The blocks of `cluster` that `ops` delete or give another text.
pub(super) fn replaced<'a>(cluster: &'a [Known<RecordId>], ops: &[Op<RecordId>]) -> Vec<Replaced<'a>> {
    let current = LazyCell::new(|| by_id(cluster));
    let replaced = ops.iter().filter_map(|op| match op {
        Op::Delete { id } => Some(Replaced { id: *id, theirs: current.get(id)?, ours: None }),
        Op::SetText { id, kind, lead, text } => {
            let theirs = *current.get(id)?;
            let content = Content { lead: lead.clone(), mark: theirs.content.mark.clone(), text: text.clone() };
            Some(Replaced { id: *id, theirs, ours: Some(Block { kind: *kind, content }) })
        }
        Op::Insert { .. } | Op::SetMark { .. } | Op::Move { .. } => None,
    });
    replaced.collect()
}

/// Conflicts for the lines that `ops` insert although they may be there, read against a start that its writer may not have had:
/// - all their words stand in a line of `cluster` whose id had other words in `base`: somebody gave one line's number to the
///   other, and a save from before that brings the other as a new one;
/// - they hold all words of a line of `cluster` that `base` hasn't got: the writer had seen that short line after all, and reworded it;
/// - such a line holds all of theirs: it was reworded, cut and pasted since, and the save brings its older words.
pub(super) fn maybe_twice(
    base: &[Known<RecordId>],
    cluster: &[Known<RecordId>],
    ops: &[Op<RecordId>],
) -> Vec<Conflict<RecordId>> {
    let inserted = ops.iter().filter_map(|op| match op {
        Op::Insert { block, .. } => Some(block),
        Op::Delete { .. } | Op::SetText { .. } | Op::SetMark { .. } | Op::Move { .. } => None,
    });
    let words = |block: &Block| block.title().split_whitespace().count();
    let mut inserted = inserted.filter(|block| words(block) > TWIN_WORDS_MIN).peekable();
    if inserted.peek().is_none() {
        return Vec::new();
    }
    let before = by_id(base);
    let other_words = |known: &&Known<RecordId>| {
        let old = before.get(&known.id);
        old.is_some_and(|old| !is_reworded(old.title(), known.block.title()))
    };
    let renamed: Vec<&Known<RecordId>> = cluster.iter().filter(other_words).collect();
    let is_new = |known: &&Known<RecordId>| !before.contains_key(&known.id) && words(&known.block) >= TWIN_WORDS_MIN;
    let mut new: Vec<&Known<RecordId>> = cluster.iter().filter(is_new).collect();
    let found = inserted.filter_map(|block| {
        let is_renamed = |known: &&&Known<RecordId>| {
            known.block.kind == block.kind && holds_words_of(known.block.title(), block.title())
        };
        if let Some(known) = renamed.iter().find(is_renamed) {
            return Some(record(known.id, before.get(&known.id).copied(), Some(block), &known.block));
        }
        let is_twin = |known: &&Known<RecordId>| {
            let (ours, theirs) = (block.title(), known.block.title());
            known.block.kind == block.kind && (holds_words_of(ours, theirs) || holds_words_of(theirs, ours))
        };
        // Each is at most one line's rewording.
        let known = new.swap_remove(new.iter().position(is_twin)?);
        Some(record(known.id, None, Some(block), &known.block))
    });
    found.take(RECORDS_MAX).collect()
}

/// Conflicts for the tasks that `ops` bring back from an earlier text, as by a paste, while somebody else has brought them back too: under a new id
/// and at another place, maybe in older words, so that the merge takes them for two.
pub(super) fn back_twice(
    shown: [&[Shown]; 2],
    base: &[Known<RecordId>],
    cluster: &[Known<RecordId>],
    ops: &[Op<RecordId>],
) -> Vec<Conflict<RecordId>> {
    let inserted = ops.iter().filter_map(|op| if let Op::Insert { block, .. } = op { Some(block) } else { None });
    let inserted: Vec<&Block> = inserted.filter(|block| block.kind == BlockKind::Task).take(RECORDS_MAX).collect();
    if inserted.is_empty() {
        return Vec::new();
    }
    let before = by_id(base);
    let is_beyond = |known: &&Known<RecordId>| known.block.kind == BlockKind::Task && !before.contains_key(&known.id);
    let mut new: Vec<&Known<RecordId>> = cluster.iter().filter(is_beyond).take(RECORDS_MAX).collect();
    if new.is_empty() {
        return Vec::new();
    }
    let earlier = shown.into_iter().flatten().flat_map(|each| &each.text.blocks);
    let gone: BTreeSet<&str> = earlier.filter(is_beyond).map(|known| known.block.title()).collect();
    let found = inserted.into_iter().filter(|block| gone.contains(block.title())).filter_map(|block| {
        let is_twin = |title: &str| title == block.title() || is_reworded(title, block.title());
        let known = new.swap_remove(new.iter().position(|known| is_twin(known.block.title()))?);
        Some(record(known.id, None, Some(block), &known.block))
    });
    found.collect()
}

/// The other texts that the writer can have started from: the newest and those we wrote over, unless the save holds words that only a
/// later write of ours brought. Any where the save missed a write of ours: its buffer is an old one,
/// and may be older than what a neighbour in the same checkout saved in between.
fn possible_starts(shown: &[Shown], start: usize, local: &Document) -> Vec<usize> {
    // Titles, not whole lines: two people who renumber give one line the same number.
    let mut first: BTreeMap<&str, usize> = BTreeMap::new();
    for (index, each) in shown.iter().enumerate() {
        for known in &each.text.blocks {
            first.entry(known.block.title()).or_insert(index);
        }
    }
    let is_telling = |block: &&Block| block.title().split_whitespace().count() >= PROOF_WORDS_MIN;
    let brought = local.blocks.iter().filter(is_telling).filter_map(|block| {
        let index = *first.get(block.title())?;
        (shown[index].by == By::Us).then_some(index)
    });
    let oldest = brought.filter(|index| *index <= start).max().unwrap_or_default();
    let is_any = start + 1 < shown.len();
    let is_possible =
        |index: &usize| *index != start && (is_any || shown.get(index + 1).is_none_or(|next| next.by != By::Writer));
    (oldest..shown.len()).filter(is_possible).collect()
}

/// The last text after the one at `since` by which something else than a save here brought a block, took it away or gave it other words.
fn changed_by_others(shown: &[Shown], since: usize) -> BTreeMap<RecordId, usize> {
    let mut changed = BTreeMap::new();
    for index in (since + 1..shown.len()).filter(|index| shown[*index].by != By::Writer) {
        let (before, after) = (by_id(&shown[index - 1].text.blocks), by_id(&shown[index].text.blocks));
        let is_changed = |id: &&RecordId| {
            let [before, after] = [&before, &after].map(|text| text.get(id).map(|block| &block.content.text));
            before != after
        };
        changed.extend(before.keys().chain(after.keys()).filter(is_changed).map(|id| (*id, index)));
    }
    changed
}

pub(super) fn by_id(blocks: &[Known<RecordId>]) -> BTreeMap<RecordId, &Block> {
    blocks.iter().map(|known| (known.id, &known.block)).collect()
}

/// The values are whole blocks, as in every conflict about a text or about whether a block exists.
pub(super) fn record(id: RecordId, base: Option<&Block>, ours: Option<&Block>, theirs: &Block) -> Conflict<RecordId> {
    let (class, field) = match ours {
        None => (ConflictClass::Structure, ConflictField::Existence),
        Some(_) => (ConflictClass::Data, ConflictField::Text),
    };
    Conflict {
        id: Some(id),
        class,
        field,
        base: base.map(Block::print),
        ours: ours.map(Block::print),
        theirs: Some(theirs.print()),
    }
}

pub(super) fn whole(cluster: &[Known<RecordId>]) -> Conflict<RecordId> {
    let theirs = cluster.iter().map(|known| known.block.print()).collect();
    let (class, field) = (ConflictClass::Structure, ConflictField::Existence);
    Conflict { id: None, class, field, base: None, ours: None, theirs: Some(theirs) }
}
