//! Scores the versions of a file as explanations of a save.
//!
//! Every field of every line counts: existence, words, mark and position. A value in the save costs a candidate
//! - much if only a later version had it, since a writer who started there could not know it;
//! - a little if a write-back had replaced it, since the writer must have restored it by hand;
//! - nothing if it is new, or undoes a local save.

use std::collections::{BTreeMap, BTreeSet};

use zyflow_machine::id::RecordId;
use zyflow_spec::{Block, BlockKind, Document, Op, diff, without_format};

use super::cuts::{Author, authors, is_cut};
use super::identity::{PAIRWISE_MAX, ids_of};
use super::version::{By, Version};

#[derive(Clone, Copy)]
struct Weights {
    /// Only a later version had the value.
    unseen: u32,
    /// A write-back had replaced the value.
    restored: u32,
}

/// Two people rarely write the same words.
const WORDS: Weights = Weights { unseen: 8, restored: 2 };

/// Two people do delete the same line, but undoing an insertion by mistake removes it.
const GONE: Weights = Weights { unseen: 1, restored: 2 };

/// Two people do tick the same box, or move the same line.
const MARK: Weights = Weights { unseen: 1, restored: 1 };

/// The cheapest of `candidates`, which index `versions`. Ties go to the fewest edits, and then to the newest.
pub(super) fn likeliest(versions: &[Version], candidates: &[usize], local: &Document) -> usize {
    let (newest, evidence) = (versions.len() - 1, Evidence::gather(versions, local));
    let costs = evidence.costs(candidates);
    let least = costs.iter().min();
    let cheapest = candidates.iter().zip(&costs).filter(|(_, cost)| Some(*cost) == least).map(|(index, _)| *index);
    let edits = |index: usize| diff(&versions[index].text.blocks, local);
    let distance = |index: &usize| edited(&edits(*index)).saturating_sub(evidence.hidden(*index).len());
    let index = cheapest.rev().min_by_key(distance).unwrap_or(newest);
    let is_deliberate =
        evidence.has_mark_made_here_after(index) && edits(newest).iter().all(|op| matches!(op, Op::Delete { .. }));
    if is_deliberate { newest } else { index }
}

/// The number of blocks that the operations touch.
fn edited(ops: &[Op<RecordId>]) -> usize {
    let known = ops.iter().filter_map(|op| match op {
        Op::SetText { id, .. } | Op::SetMark { id, .. } | Op::Move { id, .. } | Op::Delete { id } => Some(*id),
        Op::Insert { .. } => None,
    });
    let inserts = ops.iter().filter(|op| matches!(op, Op::Insert { .. })).count();
    known.collect::<BTreeSet<RecordId>>().len() + inserts
}

/// One block in one version.
struct Fields<'a> {
    kind: BlockKind,
    lead: &'a str,
    text: &'a str,
    mark: &'a str,
    /// Its predecessor among the blocks that every version has.
    after: Option<RecordId>,
}

type Reading<'a> = BTreeMap<RecordId, Fields<'a>>;

struct Evidence<'a> {
    versions: Vec<Reading<'a>>,
    by: Vec<By>,
    authors: Vec<Author>,
    local: Reading<'a>,
    /// The blocks of the save that no version has.
    new: Vec<(BlockKind, &'a str)>,
}

impl<'a> Evidence<'a> {
    fn gather(versions: &'a [Version], local: &'a Document) -> Self {
        let ids = ids_of(versions, local);
        let named: Vec<(RecordId, &Block)> =
            ids.iter().zip(&local.blocks).filter_map(|(id, block)| Some(((*id)?, block))).collect();
        let new = ids.iter().zip(&local.blocks).filter(|(id, block)| id.is_none() && block.kind != BlockKind::Blank);
        let new = new.map(|(_, block)| (block.kind, block.content.text.trim_end())).take(PAIRWISE_MAX + 1).collect();
        let local_ids: BTreeSet<RecordId> = named.iter().map(|(id, _)| *id).collect();
        let mut stable = local_ids;
        for each in versions {
            let ids: BTreeSet<RecordId> = each.text.blocks.iter().map(|known| known.id).collect();
            stable.retain(|id| ids.contains(id));
        }
        Self {
            versions: versions
                .iter()
                .map(|each| read(each.text.blocks.iter().map(|known| (known.id, &known.block)), &stable))
                .collect(),
            by: versions.iter().map(|each| each.by).collect(),
            authors: authors(versions),
            local: read(named.into_iter(), &stable),
            new,
        }
    }

    /// The cost of each candidate, in one pass. One move changes three predecessors, so all positions count once.
    fn costs(&self, starts: &[usize]) -> Vec<u32> {
        let hidden: Vec<BTreeSet<RecordId>> = starts.iter().map(|start| self.hidden(*start)).collect();
        let (mut sums, mut places) = (vec![0_u32; starts.len()], vec![0_u32; starts.len()]);
        let mut readings: Vec<_> = self.versions.iter().map(|reading| reading.iter().peekable()).collect();
        while let Some(id) = readings.iter_mut().filter_map(|reading| Some(*reading.peek()?.0)).min() {
            let of_block = readings.iter_mut().map(|reading| reading.next_if(|(next, _)| **next == id));
            let fields: Vec<Option<&Fields<'_>>> = of_block.map(|found| found.map(|(_, fields)| fields)).collect();
            let local = self.local.get(&id);
            let (of_fields, of_place) = (self.costs_of_fields(&fields, local), self.costs_of_place(&fields, local));
            for (at, start) in starts.iter().enumerate() {
                if !hidden[at].contains(&id) {
                    sums[at] = sums[at].saturating_add(of_fields[*start]);
                }
                places[at] = places[at].max(of_place[*start]);
            }
        }
        sums.into_iter().zip(places).map(|(sum, place)| sum.saturating_add(place)).collect()
    }

    /// Whether the save has a mark that a local writer set after `start`.
    fn has_mark_made_here_after(&self, start: usize) -> bool {
        self.local.iter().any(|(id, local)| {
            let has_it = |index: &usize| self.versions[*index].get(id).is_some_and(|fields| fields.mark == local.mark);
            let made = (start..self.versions.len()).find(has_it);
            made.is_some_and(|made| made > start && self.by[made] == By::Writer)
        })
    }

    /// The blocks that the save comments out or uncomments. Each is one edit, not a deletion and an insertion.
    fn hidden(&self, start: usize) -> BTreeSet<RecordId> {
        let lacks = |one: &Reading<'a>, other: &Reading<'a>| -> Vec<(RecordId, BlockKind, &'a str)> {
            let lacking = one.iter().filter(|(id, fields)| fields.kind != BlockKind::Blank && !other.contains_key(id));
            lacking.map(|(id, fields)| (*id, fields.kind, fields.text.trim_end())).take(PAIRWISE_MAX + 1).collect()
        };
        let (gone, new) = (lacks(&self.versions[start], &self.local), lacks(&self.local, &self.versions[start]));
        if gone.len().max(new.len() + self.new.len()) > PAIRWISE_MAX || gone.is_empty() {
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

    /// The cost of a block's position for each version.
    fn costs_of_place(&self, fields: &[Option<&Fields<'_>>], local: Option<&Fields<'_>>) -> Vec<u32> {
        match local.filter(|local| local.kind != BlockKind::Blank) {
            Some(local) => self.weigh_field(fields, MARK, |version| version.after == local.after),
            None => vec![0; fields.len()],
        }
    }

    /// The same for its existence, words and mark. Pasting a line that was cut locally is free.
    fn costs_of_fields(&self, fields: &[Option<&Fields<'_>>], local: Option<&Fields<'_>>) -> Vec<u32> {
        if fields.iter().flatten().any(|fields| fields.kind == BlockKind::Blank) {
            return vec![0; fields.len()];
        }
        let is_present: Vec<bool> = fields.iter().map(Option::is_some).collect();
        let Some(local) = local else {
            return self.weigh(&is_present.iter().map(|is_present| !is_present).collect::<Vec<_>>(), GONE);
        };
        let mut costs = self.weigh(&is_present, WORDS);
        let has_words = |old: &Fields<'_>| (old.kind, old.lead, old.text) == (local.kind, local.lead, local.text);
        let words = self.weigh_field(fields, WORDS, has_words);
        let marks = self.weigh_field(fields, MARK, |version| version.mark == local.mark);
        let mut is_pasted_again = false;
        for (start, cost) in costs.iter_mut().enumerate() {
            if is_present[start] {
                (*cost, is_pasted_again) = (words[start] + marks[start], false);
            } else if start > 0 && is_present[start - 1] {
                is_pasted_again = is_cut(&is_present[..=start], &self.authors);
            }
            if is_pasted_again {
                *cost = 0;
            }
        }
        costs
    }

    /// A field costs nothing for a version that lacks its block.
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

    /// The cost of a saved value for each version; `same` says which of them have it.
    fn weigh(&self, same: &[bool], weights: Weights) -> Vec<u32> {
        let mut cost = if same.contains(&true) { weights.unseen } else { 0 };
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
