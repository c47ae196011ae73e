//! What a save takes away that another program in the same checkout may have written.
//!
//! A person has the file open, a coding agent adds a line, the person saves. Nothing of ours was written in between, so [`start`](super::start) reads
//! the save against the newest text, as one writer who takes a line back. The bytes can't tell the two apart:
//!
//! ```text
//!   shown   S0 ──writer── S1 ──writer── S2
//!           └─────── an edit ──────────────── the save, which has nothing of S1 and S2
//! ```
//! As in [`unseen`](super::unseen), the guess decides what the file says, and the words that it removes are recorded as conflicts. What one writer does all
//! day records nothing: a save that only deletes or only undoes, one that keeps anything of the later texts, typing on a new line, and a plan that is
//! written anew.

use std::collections::{BTreeMap, BTreeSet};

use zyflow_machine::id::RecordId;
use zyflow_spec::{
    Block, BlockKind, Conflict, Document, Known, Op, common_words, holds_words_of, is_reworded, without_format,
};

use super::Shown;
use super::unseen::{RECORDS_MAX, Replaced, by_id, record, replaced, whole};

/// A line of fewer letters was only begun.
const LETTERS_MIN: usize = 4;

/// The share of pairs of letters that a line still has when its typing errors are corrected. Two short tasks that begin with the same long word can reach it too.
const CORRECTED_MIN: f64 = 0.6;

/// Conflicts for the words that `ops`, made from `local` as read against the newest of `shown`, take out of `cluster` though `local` may be an older
/// text with an edit.
pub(super) fn overwritten(
    shown: &[Shown],
    local: &Document,
    cluster: &[Known<RecordId>],
    ops: &[Op<RecordId>],
) -> Vec<Conflict<RecordId>> {
    let replaced: BTreeMap<RecordId, Replaced<'_>> =
        replaced(cluster, ops).into_iter().map(|each| (each.id, each)).collect();
    let Some(newest) = shown.last().filter(|_| !replaced.is_empty()) else { return Vec::new() };
    let Some(buffer) = oldest_buffer(shown, local) else { return Vec::new() };
    let older = by_id(&buffer.text.blocks);
    let known: BTreeSet<Line<'_>> = lines_of(buffer).collect();
    let is_written = |block: &&Block| !known.contains(&line(block));
    let taken = newest.text.blocks.iter().enumerate().filter_map(|(place, Known { id, block: read })| {
        replaced.get(id).filter(|each| match (older.get(id), &each.ours) {
            (Some(old), Some(ours)) => ours.title() == old.title() && !holds_words_of(ours.title(), read.title()),
            // It was deleted on purpose, from whichever text.
            (Some(_), None) => false,
            (None, Some(ours)) if is_reworded(read.title(), ours.title()) => false,
            (None, _) => !is_being_typed(read, local.blocks.get(place).filter(is_written)),
        })
    });
    let taken: Vec<&Replaced<'_>> = taken.collect();
    if taken.len() > RECORDS_MAX {
        return vec![whole(cluster)];
    }
    // A line that is commented out, fenced or joined to another is still there.
    let written: String = local.blocks.iter().filter(is_written).map(|block| without_format(&block.print())).collect();
    let lost = taken.into_iter().filter(|each| !written.contains(&without_format(each.theirs.title())));
    lost.map(|each| record(each.id, older.get(&each.id).copied(), each.ours.as_ref(), each.theirs)).collect()
}

/// The oldest text before the newest that `local` can be an edit of: it has most lines of that text, and no line or title that only a later one brought.
fn oldest_buffer<'a>(shown: &'a [Shown], local: &Document) -> Option<&'a Shown> {
    let saved: Vec<Line<'_>> = local.blocks.iter().filter(|block| is_filled(block)).map(line).collect();
    let titles: BTreeSet<&str> = local.blocks.iter().filter(|block| is_filled(block)).map(Block::title).collect();
    let (mut lines_to_come, mut titles_to_come) = (saved.iter().copied().collect::<BTreeSet<_>>(), titles.clone());
    let mut oldest = 0;
    for (index, each) in shown.iter().enumerate() {
        let mut lines = lines_of(each);
        if saved.iter().all(|saved| lines.any(|line| line == *saved)) {
            // That text, perhaps without some lines: the save has no edit but to undo and to delete.
            return None;
        }
        for block in blocks_of(each) {
            let is_first = [lines_to_come.remove(&line(block)), titles_to_come.remove(block.title())];
            if is_first.contains(&true) {
                oldest = index;
            }
        }
    }
    let is_mostly_kept = |each: &&Shown| {
        2 * blocks_of(each).filter(|block| titles.contains(block.title())).count() >= blocks_of(each).count().max(1)
    };
    shown.split_last()?.1[oldest..].iter().find(is_mostly_kept)
}

/// Whether a new line was saved while somebody typed it. `now` is what they have written in its place.
fn is_being_typed(before: &Block, now: Option<&Block>) -> bool {
    let is_begun =
        |block: &Block| block.title().chars().filter(|letter| letter.is_alphanumeric()).count() < LETTERS_MIN;
    let is_corrected = |now: &Block| {
        let length = before.title().chars().count().min(now.title().chars().count());
        let [before, now] = [before, now].map(|block| block.title().chars().take(length).collect::<String>());
        strsim::sorensen_dice(&before, &now) >= CORRECTED_MIN
    };
    let words = before.title().split_whitespace().count();
    let keeps_most = |now: &Block| 3 * common_words(before.title(), now.title()).len() > 2 * words;
    is_begun(before) || now.is_some_and(|now| is_filled(now) && (is_begun(now) || is_corrected(now) || keeps_most(now)))
}

/// The text, the mark and the lead of a block.
type Line<'a> = [&'a str; 3];

fn line(block: &Block) -> Line<'_> {
    [&block.content.text, &block.content.mark, &block.content.lead]
}

fn lines_of(shown: &Shown) -> impl Iterator<Item = Line<'_>> {
    blocks_of(shown).map(line)
}

fn blocks_of(shown: &Shown) -> impl Iterator<Item = &Block> {
    shown.text.blocks.iter().map(|known| &known.block).filter(|block| is_filled(block))
}

fn is_filled(block: &Block) -> bool {
    block.kind != BlockKind::Blank
}
