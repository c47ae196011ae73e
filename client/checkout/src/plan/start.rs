//! Which text did the writer start from? The answer to the stale whole-file save.
//!
//! A tool reads the file, we write another text over it, the tool saves its old buffer plus one edit. Read against the newest
//! text, the save undoes what we wrote, in the tool's name; so it has to be read against the text that the tool had read.
//!
//! ```text
//!   shown:   S0 ──us── S1 ──writer── S2 ──us── S3          which Si explains the saved text D?
//!            └─ candidate            └─ candidate └─ candidate (the newest)
//! ```
//!
//! Candidates are the newest text and every text that *we* wrote over (or meant to, when a save crossed ours): a writer's own undo
//! must stay an undo. For each candidate
//! every field of every block that ever differed between shown texts is looked at (existence, mark, words, place):
//! - D has a value that only a *later* text had: a writer who started here can't have known it (clairvoyance, dear);
//! - D has an *older* value that we had replaced: the writer undid our write by hand (restoration, cheaper). What a writer
//!   replaced may be undone for nothing, unless that save had crossed our write: then others haven't seen it yet;
//! - a line that was commented out, or is shown again, is one change, though one block goes and another comes;
//! - D has its own value: an edit, which costs nothing, as it is one against every candidate.
//!
//! The cheapest candidate wins; of equals the one that takes the fewest edits to D, then the newest. So a save that undoes all of a
//! write of ours and carries another edit is read as stale; one that undoes a part of it is read as an edit; and one that is exactly the text before a write of ours, and
//! nothing explains it better, is a deliberate revert of all since.
//! A save that only takes lines from the newest text, and has a mark that a writer here made later than the cheapest, is no old buffer either.
//! An emptied file says nothing of what its writer had read, and was made from the newest text.
//! What this can't tell apart: somebody who reverts our whole last write by hand *and* edits in the same save looks like a stale
//! buffer; what they reverted comes back, and reverting it in a save of its own then works.

use std::collections::{BTreeMap, BTreeSet};

use zyflow_machine::id::RecordId;
use zyflow_spec::{Block, BlockKind, Document, Known, Op, align, diff, is_reworded, without_format};

use super::{By, Shown};

/// How a text came to stand on the disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// Somebody saved it.
    Saved,
    /// It was found under our write, or in a file that we had replaced.
    Displaced,
}

/// The text that a writer started from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Start {
    /// Its index among the shown texts.
    pub index: usize,
    /// Why it is that one.
    pub reason: Reason,
}

/// Why a text is taken for the writer's start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    /// It is the newest, and nothing speaks for another.
    Newest,
    /// The saved text is exactly one that we wrote over: whoever saved it wanted that text back. It is read against the newest.
    Revert,
    /// The saved text is exactly an older one, and nobody wrote it: nothing new.
    Past,
    /// The save undoes our writes after that text and carries other edits.
    Stale,
}

/// What a value speaks against a start with.
#[derive(Clone, Copy)]
struct Weights {
    /// Only a later text had it.
    clairvoyant: u32,
    /// An older text had it, and we had replaced it.
    restored: u32,
}

/// Words that nobody writes twice by chance: seeing them is near to a proof, and undoing them by mistake is the worst.
const WORDS: Weights = Weights { clairvoyant: 8, restored: 2 };

/// A block that isn't there: two people do delete the same line, but undoing an insert by mistake loses it.
const GONE: Weights = Weights { clairvoyant: 1, restored: 2 };

/// A mark or a place: two people do tick the same box.
const MARK: Weights = Weights { clairvoyant: 1, restored: 1 };

/// The newest shown texts, among which a start is looked for first: all of them may be sixteen times as much to read.
const NEAR_MAX: usize = 16;

/// The shown text that `local` was made from. `shown` is oldest first and not empty.
///
/// # Panics
/// Where `shown` is empty: the caller has nothing to choose from.
#[must_use]
pub fn choose(shown: &[Shown], local: &Document, local_text: &str, origin: Origin) -> Start {
    let far = shown.len().saturating_sub(NEAR_MAX);
    let start = choose_among(&shown[far..], local, local_text, origin);
    if start.reason == Reason::Past || !lacks_what_came_before(shown, far, local) {
        return Start { index: start.index + far, ..start };
    }
    choose_among(shown, local, local_text, origin)
}

/// Whether `local` lacks lines that all near texts have and the oldest hadn't: whoever saved it either deleted them or never saw them.
fn lacks_what_came_before(shown: &[Shown], far: usize, local: &Document) -> bool {
    let (Some(oldest), Some(first)) = (shown.first(), shown.get(far).filter(|_| far > 0)) else { return false };
    let known: BTreeSet<RecordId> = oldest.text.blocks.iter().map(|known| known.id).collect();
    let saved: BTreeSet<&str> = local.blocks.iter().map(|block| block.content.text.as_str()).collect();
    let mut came =
        first.text.blocks.iter().filter(|each| !known.contains(&each.id) && each.block.kind != BlockKind::Blank);
    came.any(|each| !saved.contains(each.block.content.text.as_str()))
}

fn choose_among(shown: &[Shown], local: &Document, local_text: &str, origin: Origin) -> Start {
    let newest = shown.len().checked_sub(1).expect("invariant: a start is chosen only among shown texts");
    if shown[newest].text.text() == local_text {
        return Start { index: newest, reason: Reason::Newest };
    }
    if local_text.is_empty() && origin == Origin::Saved {
        // Nobody has edited an old buffer there: whoever empties a file means what stands in it.
        return Start { index: newest, reason: Reason::Newest };
    }
    if origin != Origin::Saved
        && let Some(index) = shown.iter().rposition(|shown| shown.text.text() == local_text)
    {
        return Start { index, reason: Reason::Past };
    }
    // A text that was shown more than once was replaced when it was there last.
    let texts: Vec<String> = shown.iter().map(|shown| shown.text.text()).collect();
    let is_last = |index: usize| !texts[index + 1..].contains(&texts[index]);
    let is_replaced = |index: &usize| shown[index + 1].by != By::Writer && is_last(*index);
    let candidates: Vec<usize> = (0..newest).filter(is_replaced).chain([newest]).collect();
    if candidates.len() == 1 {
        return Start { index: newest, reason: Reason::Newest };
    }
    let evidence = Evidence::gather(shown, local);
    let costs: Vec<(u32, usize)> = evidence.costs(&candidates).into_iter().zip(candidates).collect();
    let least = costs.iter().map(|(cost, _)| *cost).min().unwrap_or_default();
    let cheapest = costs.iter().filter(|(cost, _)| *cost == least).map(|(_, index)| *index);
    // What is hidden or shown again is one edit, though a block goes for it and another comes.
    let edits = |index: &usize| {
        let edited = edited(&diff(&shown[*index].text.blocks, local));
        edited.saturating_sub(evidence.hidden(*index).len())
    };
    let index = cheapest.rev().min_by_key(edits).unwrap_or(newest);
    let only_deletes = || diff(&shown[newest].text.blocks, local).iter().all(|op| matches!(op, Op::Delete { .. }));
    let index = if evidence.has_mark_made_here_after(index) && only_deletes() { newest } else { index };
    if index != newest && shown[index].text.text() == local_text {
        // Before a crossing it is either the crossing save undone or our write undone: nobody can tell, so nothing is. A crossing
        // save that stands there again is the same buffer saved once more by a writer who never saw our write.
        let is_ambiguous = shown[index].by == By::Crossing || shown[index + 1].by == By::Crossing;
        return if is_ambiguous {
            Start { index, reason: Reason::Past }
        } else {
            Start { index: newest, reason: Reason::Revert }
        };
    }
    let reason = if index == newest { Reason::Newest } else { Reason::Stale };
    Start { index, reason }
}

/// How many blocks these operations are about: one that is ticked and written in another way is edited once.
fn edited(ops: &[Op<RecordId>]) -> usize {
    let known = ops.iter().filter_map(|op| match op {
        Op::SetText { id, .. } | Op::SetMark { id, .. } | Op::Move { id, .. } | Op::Delete { id } => Some(*id),
        Op::Insert { .. } => None,
    });
    let inserts = ops.iter().filter(|op| matches!(op, Op::Insert { .. })).count();
    known.collect::<BTreeSet<RecordId>>().len() + inserts
}

/// Blocks left over on either side that are compared with each other; a save that changes more says little about its start.
const LEFT_MAX: usize = 64;

/// What one text says about one block.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Fields<'a> {
    kind: BlockKind,
    lead: &'a str,
    text: &'a str,
    mark: &'a str,
    /// The block before it, among those that every text has.
    after: Option<RecordId>,
}

type Reading<'a> = BTreeMap<RecordId, Fields<'a>>;

struct Evidence<'a> {
    shown: Vec<Reading<'a>>,
    by: Vec<By>,
    hands: Vec<Hand>,
    local: Reading<'a>,
    /// Blocks of the saved text that no shown text has.
    new: Vec<(BlockKind, &'a str)>,
}

impl<'a> Evidence<'a> {
    fn gather(shown: &'a [Shown], local: &'a Document) -> Self {
        let ids = ids_of(shown, local);
        let named: Vec<(RecordId, &Block)> =
            ids.iter().zip(&local.blocks).filter_map(|(id, block)| Some(((*id)?, block))).collect();
        let new = ids.iter().zip(&local.blocks).filter(|(id, block)| id.is_none() && block.kind != BlockKind::Blank);
        let new = new.map(|(_, block)| (block.kind, block.content.text.trim_end())).take(LEFT_MAX + 1).collect();
        let local_ids: BTreeSet<RecordId> = named.iter().map(|(id, _)| *id).collect();
        let mut stable = local_ids;
        for each in shown {
            let ids: BTreeSet<RecordId> = each.text.blocks.iter().map(|known| known.id).collect();
            stable.retain(|id| ids.contains(id));
        }
        Self {
            shown: shown
                .iter()
                .map(|each| read(each.text.blocks.iter().map(|known| (known.id, &known.block)), &stable))
                .collect(),
            by: shown.iter().map(|each| each.by).collect(),
            hands: hands(shown),
            local: read(named.into_iter(), &stable),
            new,
        }
    }

    /// What speaks against each of these starts. Every line of every text is looked at once, however many starts there are.
    fn costs(&self, starts: &[usize]) -> Vec<u32> {
        let hidden: Vec<BTreeSet<RecordId>> = starts.iter().map(|start| self.hidden(*start)).collect();
        let (mut sums, mut places) = (vec![0_u32; starts.len()], vec![0_u32; starts.len()]);
        let mut readings: Vec<_> = self.shown.iter().map(|reading| reading.iter().peekable()).collect();
        while let Some(id) = readings.iter_mut().filter_map(|reading| Some(*reading.peek()?.0)).min() {
            let of_block = readings.iter_mut().map(|reading| reading.next_if(|(next, _)| **next == id));
            let fields: Vec<Option<&Fields<'_>>> = of_block.map(|found| found.map(|(_, fields)| fields)).collect();
            let local = self.local.get(&id);
            let (of_fields, of_place) = (self.costs_of_fields(&fields, local), self.costs_of_place(&fields, local));
            for (at, start) in starts.iter().enumerate() {
                if !hidden[at].contains(&id) {
                    sums[at] = sums[at].saturating_add(of_fields[*start]);
                }
                // One move changes what stands before three blocks, so all places together count once.
                places[at] = places[at].max(of_place[*start]);
            }
        }
        sums.into_iter().zip(places).map(|(sum, place)| sum.saturating_add(place)).collect()
    }

    /// Whether the save has a mark that a writer here made after the text at `start`: an old buffer has it by chance only.
    fn has_mark_made_here_after(&self, start: usize) -> bool {
        self.local.iter().any(|(id, local)| {
            let has_it = |index: &usize| self.shown[*index].get(id).is_some_and(|fields| fields.mark == local.mark);
            let made = (start..self.shown.len()).find(has_it);
            made.is_some_and(|made| made > start && self.by[made] == By::Writer)
        })
    }

    /// Blocks that went as others came which hold the same line: one that was commented out, or is shown again. Both are one change.
    fn hidden(&self, start: usize) -> BTreeSet<RecordId> {
        let lacks = |one: &Reading<'a>, other: &Reading<'a>| -> Vec<(RecordId, BlockKind, &'a str)> {
            let lacking = one.iter().filter(|(id, fields)| fields.kind != BlockKind::Blank && !other.contains_key(id));
            lacking.map(|(id, fields)| (*id, fields.kind, fields.text.trim_end())).take(LEFT_MAX + 1).collect()
        };
        let (gone, new) = (lacks(&self.shown[start], &self.local), lacks(&self.local, &self.shown[start]));
        if gone.len().max(new.len() + self.new.len()) > LEFT_MAX || gone.is_empty() {
            return BTreeSet::new();
        }
        let new = new.into_iter().map(|(_, kind, words)| (kind, words)).chain(self.new.iter().copied());
        let new: Vec<(BlockKind, String)> = new.map(|(kind, words)| (kind, without_format(words))).collect();
        let is_same = |kind: BlockKind, text: &str| {
            let text = without_format(text);
            new.iter().any(|(other, words)| *other != kind && (text.contains(words) || words.contains(&text)))
        };
        gone.into_iter().filter(|(_, kind, text)| is_same(*kind, text)).map(|(id, ..)| id).collect()
    }

    /// What the place of one block costs a start at each shown text; `fields` are the block in each of them, and `local` in the saved one.
    fn costs_of_place(&self, fields: &[Option<&Fields<'_>>], local: Option<&Fields<'_>>) -> Vec<u32> {
        match local.filter(|local| local.kind != BlockKind::Blank) {
            Some(local) => self.weigh_field(fields, MARK, |shown| shown.after == local.after),
            None => vec![0; fields.len()],
        }
    }

    /// The same for whether it is there, its words and its mark.
    fn costs_of_fields(&self, fields: &[Option<&Fields<'_>>], local: Option<&Fields<'_>>) -> Vec<u32> {
        if fields.iter().flatten().any(|fields| fields.kind == BlockKind::Blank) {
            return vec![0; fields.len()];
        }
        let is_shown: Vec<bool> = fields.iter().map(Option::is_some).collect();
        let Some(local) = local else {
            return self.weigh(&is_shown.iter().map(|is_shown| !is_shown).collect::<Vec<_>>(), GONE);
        };
        let mut costs = self.weigh(&is_shown, WORDS);
        let has_words =
            |shown: &Fields<'_>| (shown.kind, shown.lead, shown.text) == (local.kind, local.lead, local.text);
        let words = self.weigh_field(fields, WORDS, has_words);
        let marks = self.weigh_field(fields, MARK, |shown| shown.mark == local.mark);
        // A line that a writer here had taken away is there again: whoever cut it pastes it.
        let mut is_pasted_again = false;
        for (start, cost) in costs.iter_mut().enumerate() {
            if is_shown[start] {
                (*cost, is_pasted_again) = (words[start] + marks[start], false);
            } else if start > 0 && is_shown[start - 1] {
                is_pasted_again = is_taken_here(&is_shown[..=start], &self.hands);
            }
            if is_pasted_again {
                *cost = 0;
            }
        }
        costs
    }

    /// [`Evidence::weigh`] for a field of a block, which costs nothing where a start hasn't got the block.
    fn weigh_field(
        &self,
        fields: &[Option<&Fields<'_>>],
        weights: Weights,
        is_as_saved: impl Fn(&Fields<'_>) -> bool,
    ) -> Vec<u32> {
        let same: Vec<bool> = fields.iter().map(|fields| fields.is_some_and(&is_as_saved)).collect();
        let costs = self.weigh(&same, weights).into_iter().zip(fields);
        costs.map(|(cost, fields)| if fields.is_some() { cost } else { 0 }).collect()
    }

    /// What a value of the saved text costs a start at each shown text; `same` says which of them have that value.
    fn weigh(&self, same: &[bool], weights: Weights) -> Vec<u32> {
        // Until a text has it, only a later one can have had it. From then on it counts who replaced it last.
        let mut cost = if same.contains(&true) { weights.clairvoyant } else { 0 };
        let at = |start: usize| {
            if same[start] {
                return 0;
            }
            if start > 0 && same[start - 1] {
                cost = match self.by[start] {
                    By::Us | By::Crossing | By::Found => weights.restored,
                    By::Writer => 0,
                };
            }
            cost
        };
        (0..same.len()).map(at).collect()
    }
}

fn read<'a>(blocks: impl Iterator<Item = (RecordId, &'a Block)>, stable: &BTreeSet<RecordId>) -> Reading<'a> {
    let mut reading = Reading::new();
    let mut after = None;
    for (id, block) in blocks {
        let place = if stable.contains(&id) { after } else { None };
        let content = &block.content;
        reading.insert(
            id,
            Fields { kind: block.kind, lead: &content.lead, text: &content.text, mark: &content.mark, after: place },
        );
        if stable.contains(&id) && block.kind != BlockKind::Blank {
            after = Some(id);
        }
    }
    reading
}

/// Who made a text stand on the disk.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Hand {
    /// A writer who had seen the text before it.
    Writer,
    /// A writer whose buffer may have been an old one. It holds nothing of others that is newer than the text at this index.
    Crossing(usize),
    /// Nobody who takes lines away.
    Other,
}

/// Who made each of the shown texts.
fn hands(shown: &[Shown]) -> Vec<Hand> {
    let mut first: BTreeMap<RecordId, usize> = BTreeMap::new();
    for (at, each) in shown.iter().enumerate() {
        for known in &each.text.blocks {
            first.entry(known.id).or_insert(at);
        }
    }
    let hand = |(at, each): (usize, &Shown)| match each.by {
        By::Writer => Hand::Writer,
        By::Crossing => {
            let seen = each.text.blocks.iter().filter_map(|known| first.get(&known.id)).filter(|first| **first < at);
            Hand::Crossing(seen.max().copied().unwrap_or_default())
        }
        By::Us | By::Found => Hand::Other,
    };
    shown.iter().enumerate().map(hand).collect()
}

/// Whether a writer here took a line away, which these texts have or lack, up to and with the text at `last`, and none has saved it since.
fn is_cut_here(is_shown: &[bool], hands: &[Hand], last: usize) -> bool {
    let saved = (0..=last).rev().find(|at| hands[*at] == Hand::Writer && is_shown[*at]).unwrap_or_default();
    let first = is_shown.iter().position(|is_shown| *is_shown).unwrap_or_default();
    (saved..=last).any(|at| match hands[at] {
        // A buffer from before the line came lacks it too.
        Hand::Crossing(seen) => !is_shown[at] && first <= seen,
        Hand::Writer => at > 0 && !is_shown[at] && is_shown[at - 1],
        Hand::Other => false,
    })
}

/// Whether a line is gone as a writer here took it away; also where our write took it away last, since that deletion had crossed another write or git
/// had put the line back.
fn is_taken_here(is_shown: &[bool], hands: &[Hand]) -> bool {
    let Some(last) = is_shown.iter().rposition(|is_shown| *is_shown) else { return false };
    last + 1 < is_shown.len() && is_cut_here(is_shown, hands, last + 1)
}

/// The lines that are gone as a writer here took them away.
pub(super) fn taken_here(shown: &[Shown]) -> BTreeSet<RecordId> {
    lines_that(shown, is_taken_here)
}

/// The lines that a writer here took away at any time.
pub(crate) fn cut_here(shown: &[Shown]) -> BTreeSet<RecordId> {
    lines_that(shown, |is_shown, hands| is_cut_here(is_shown, hands, hands.len() - 1))
}

fn lines_that(shown: &[Shown], are: impl Fn(&[bool], &[Hand]) -> bool) -> BTreeSet<RecordId> {
    // A comment goes when what it hides is shown: that isn't taken back by another text that still hides it.
    let is_line = |known: &&Known<RecordId>| known.block.kind != BlockKind::Comment;
    let lines = |each: &Shown| each.text.blocks.iter().filter(is_line).map(|known| known.id).collect();
    let texts: Vec<BTreeSet<RecordId>> = shown.iter().map(lines).collect();
    let hands = hands(shown);
    let all: BTreeSet<RecordId> = texts.iter().flatten().copied().collect();
    let is_it = |id: &RecordId| are(&texts.iter().map(|text| text.contains(id)).collect::<Vec<_>>(), &hands);
    all.into_iter().filter(is_it).collect()
}

/// For each block of `local` which one of the shown texts it is; `None` = none of them. One with the exact words and mark that a block had
/// is that block, before any likeness counts: a line that was deleted and put back has two ids, and an old buffer holds the first.
/// One that is aligned for its place alone is none: two people do append different lines at one place, and taking one for the
/// other's rewording would prove that it had been seen.
pub(super) fn ids_of(shown: &[Shown], local: &Document) -> Vec<Option<RecordId>> {
    let union = union(shown);
    let titles: BTreeMap<RecordId, &str> = union.iter().map(|known| (known.id, known.block.title())).collect();
    let mut by_content: BTreeMap<String, Vec<RecordId>> = BTreeMap::new();
    let mut later: BTreeMap<RecordId, &Block> = BTreeMap::new();
    // Most lines are the same from one text to the next.
    let all = shown.iter().rev().flat_map(|each| &each.text.blocks);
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
    name_alike(&union, local, &mut ids, &mut taken);
    ids
}

/// Where an explicit id repeats, a line can be aligned with another line's place: those left over go by their words alone.
fn name_alike(
    union: &[Known<RecordId>],
    local: &Document,
    ids: &mut [Option<RecordId>],
    taken: &mut BTreeSet<RecordId>,
) {
    let free: Vec<&Known<RecordId>> = union.iter().filter(|known| !taken.contains(&known.id)).take(LEFT_MAX).collect();
    let left = ids.iter_mut().zip(&local.blocks).filter(|(id, block)| id.is_none() && block.kind != BlockKind::Blank);
    for (id, block) in left.take(LEFT_MAX) {
        let is_it = |known: &&&Known<RecordId>| {
            known.block.kind == block.kind
                && !taken.contains(&known.id)
                && is_reworded(known.block.title(), block.title())
        };
        *id = free.iter().find(is_it).map(|known| known.id);
        taken.extend(*id);
    }
}

/// Every block that ever stood: the newest text, with older blocks right after what stood before them then, the oldest first.
fn union(shown: &[Shown]) -> Vec<Known<RecordId>> {
    let mut present: BTreeSet<RecordId> = BTreeSet::new();
    let mut after: BTreeMap<Option<RecordId>, Vec<&Known<RecordId>>> = BTreeMap::new();
    for each in shown.iter().rev() {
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
