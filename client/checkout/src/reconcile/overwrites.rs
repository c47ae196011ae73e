//! The safety rule: if the merge drops a value that another plausible base would keep, record it.
//!
//! ```text
//!   V0 ──── V1 adds a line ──── the save lacks that line
//!   └───────────────────────────┘ deleted on purpose, or saved from a copy of V0?
//! ```
//! A version is plausible unless the save has a title that first appeared after it. The rest only chooses the [`Kind`]
//! of record.

use std::cell::{LazyCell, OnceCell};
use std::collections::{BTreeMap, BTreeSet};

use zyflow_machine::id::RecordId;
use zyflow_spec::{
    Block, BlockKind, Conflict, ConflictClass, ConflictField, Content, Known, Merge, Op, holds_words_of, without_format,
};

use super::base::Save;
use super::identity::by_id;
use super::version::{By, STORED_VERSIONS_MAX, Version};

/// Records of one save. Above this, one record has the whole text.
pub(super) const RECORDS_MAX: usize = 256;

#[derive(Default)]
pub(super) struct Records {
    pub(super) open: Vec<Conflict<RecordId>>,
    pub(super) quiet: Vec<Conflict<RecordId>>,
}

/// How much attention a record asks for.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    /// Only a copy that is older than every known version explains a loss. Its class is `Version`.
    Unlisted,
    /// It is shown as an overwritten edit.
    Listed,
    /// The save looks like an edited outdated copy.
    Open,
}

impl Records {
    fn add(&mut self, record: Conflict<RecordId>, kind: Kind) {
        match kind {
            Kind::Unlisted => self.quiet.push(Conflict { class: ConflictClass::Version, ..record }),
            Kind::Listed => self.quiet.push(record),
            Kind::Open => self.open.push(record),
        }
    }
}

pub(super) fn find(save: &Save<'_>, merge: &Merge<RecordId>) -> Records {
    let mut records = Records { open: ignored_wordings(save, merge), quiet: Vec::new() };
    let dropped = dropped(&save.cluster.blocks, &merge.ops);
    if dropped.is_empty() {
        return records;
    }
    let ids: BTreeSet<_> = dropped.iter().map(|value| value.id).collect();
    let (base, clues) = (select(&save.base.blocks, &ids), Clues::new(save));
    let candidates: Vec<_> = save.candidates.iter().map(|version| select(&version.text.blocks, &ids)).collect();
    let written = LazyCell::new(|| written_text(&merge.ops));
    let newest_line = merge.local_ids.iter().flatten().map(|id| id.0.revision()).max();
    let mut found = Vec::new();
    for value in &dropped {
        let is_kept_by = |lines: &Lines<'_>| value.is_kept_by(lines.get(&value.id).copied());
        let is_mark = value.field == ConflictField::Mark;
        let (older, kind) = match candidates.iter().rposition(is_kept_by) {
            // The line was matched only by its likeness.
            _ if is_kept_by(&base) => (None, if is_mark { Kind::Listed } else { Kind::Open }),
            _ if value.field == ConflictField::Text && is_counter(value, save.candidates, &candidates) => continue,
            // A version may be the result of several saves, and the writer may have seen only some of them.
            Some(index) if clues.is_plausible(index + 1) => {
                let older = candidates[index].get(&value.id).copied();
                (
                    older,
                    if clues.is_plausible(index) && clues.is_outdated(index, value, older) {
                        Kind::Open
                    } else {
                        Kind::Listed
                    },
                )
            }
            // A title may be restored from before the known versions. Only a line's id proves its age.
            index => match save.candidates.get(index.map_or(0, |index| index + 1)) {
                Some(first) if newest_line <= Some(first.text.revision) && (!is_mark || value.theirs.is_done()) => {
                    let is_newest = index.is_none() && newest_line.is_some_and(|line| line < value.id.0.revision());
                    (None, if is_newest { Kind::Listed } else { Kind::Unlisted })
                }
                Some(_) | None => continue,
            },
        };
        found.push((value, older, kind));
    }
    if let Some(kind) = found.iter().map(|(.., kind)| *kind).max().filter(|_| found.len() > RECORDS_MAX) {
        let (class, field, theirs) = (ConflictClass::Structure, ConflictField::Existence, Some(save.cluster.text()));
        records.add(Conflict { id: None, class, field, base: None, ours: None, theirs }, kind);
    } else {
        for (value, older, kind) in found.into_iter().filter(|(value, ..)| !value.has_moved_into(&written)) {
            records.add(value.record(older), kind);
        }
    }
    records
}

/// A conflict about the text or existence of a line. Its values are whole lines.
pub(super) fn line_conflict(
    id: RecordId,
    base: Option<&Block>,
    ours: Option<&Block>,
    theirs: &Block,
) -> Conflict<RecordId> {
    let (class, field) = match ours {
        None => (ConflictClass::Structure, ConflictField::Existence),
        Some(_) => (ConflictClass::Data, ConflictField::Text),
    };
    let [base, ours, theirs] = [base, ours, Some(theirs)].map(|block| block.map(Block::print));
    Conflict { id: Some(id), class, field, base, ours, theirs }
}

type Lines<'a> = BTreeMap<RecordId, &'a Block>;

fn select<'a>(blocks: &'a [Known<RecordId>], ids: &BTreeSet<RecordId>) -> Lines<'a> {
    blocks.iter().filter(|known| ids.contains(&known.id)).map(|known| (known.id, &known.block)).collect()
}

/// Whether local saves keep giving a line new values, like a timestamp. Its records would grow without bound.
fn is_counter(&Dropped { id, ref ours, .. }: &Dropped<'_>, versions: &[Version], lines: &[Lines<'_>]) -> bool {
    let edits = (1..lines.len()).rev().filter(|at| lines[*at].get(&id) != lines[at - 1].get(&id));
    edits.take_while(|at| versions[*at].by == By::Writer).count() >= STORED_VERSIONS_MAX
        && lines.iter().all(|lines| lines.get(&id).copied() != ours.as_ref())
}

/// A value of the cluster that the merge removes.
struct Dropped<'a> {
    id: RecordId,
    field: ConflictField,
    theirs: &'a Block,
    /// `None` if the line is deleted.
    ours: Option<Block>,
    lost_words: BTreeSet<&'a str>,
}

fn dropped<'a>(cluster: &'a [Known<RecordId>], ops: &[Op<RecordId>]) -> Vec<Dropped<'a>> {
    let lines = by_id(cluster);
    let of_op = |op: &Op<RecordId>| {
        let (Op::Delete { id } | Op::SetText { id, .. } | Op::SetMark { id, .. }) = op else { return None };
        let theirs = *lines.get(id)?;
        let block = |kind, lead: &String, mark: &String, text: &String| {
            Some(Block { kind, content: Content { lead: lead.clone(), mark: mark.clone(), text: text.clone() } })
        };
        let old = &theirs.content;
        let (field, ours) = match op {
            Op::SetText { kind, lead, text, .. } => (ConflictField::Text, block(*kind, lead, &old.mark, text)),
            Op::SetMark { mark, .. } => (ConflictField::Mark, block(theirs.kind, &old.lead, mark, &old.text)),
            Op::Delete { .. } | Op::Insert { .. } | Op::Move { .. } => (ConflictField::Existence, None),
        };
        let remaining = ours.as_ref().map(words).unwrap_or_default();
        let mut lost_words = words(theirs);
        lost_words.retain(|word| !remaining.contains(word));
        (field == ConflictField::Mark || !lost_words.is_empty()).then_some(Dropped {
            id: *id,
            field,
            theirs,
            ours,
            lost_words,
        })
    };
    ops.iter().filter_map(of_op).collect()
}

impl Dropped<'_> {
    /// Whether a base with this version of the line would have kept the value.
    fn is_kept_by(&self, line: Option<&Block>) -> bool {
        match (&self.ours, self.field) {
            (Some(ours), ConflictField::Mark) => line.is_some_and(|line| line.content.mark == ours.content.mark),
            _ => line.is_none_or(|line| line != self.theirs && !self.lost_words.is_subset(&words(line))),
        }
    }

    /// Whether the line was only moved, commented out, joined with another or typed further.
    fn has_moved_into(&self, written: &str) -> bool {
        let title = self.theirs.title();
        self.field != ConflictField::Mark
            && self.lost_words.is_subset(&split(title).collect())
            && written.match_indices(&without_format(title)).any(|(at, found)| {
                written.get(at + found.len()..).is_some_and(|rest| !rest.starts_with(char::is_numeric))
            })
    }

    fn record(&self, older: Option<&Block>) -> Conflict<RecordId> {
        let whole = line_conflict(self.id, older, self.ours.as_ref(), self.theirs);
        if self.field != ConflictField::Mark {
            return whole;
        }
        let [base, ours, theirs] =
            [older, self.ours.as_ref(), Some(self.theirs)].map(|line| Some(line?.content.mark.clone()));
        Conflict { field: self.field, base, ours, theirs, ..whole }
    }
}

/// The saved wordings that the merge ignores: their line is not in the base, and the cluster has other words for it.
fn ignored_wordings(save: &Save<'_>, merge: &Merge<RecordId>) -> Vec<Conflict<RecordId>> {
    let (base, cluster) = (by_id(&save.base.blocks), by_id(&save.cluster.blocks));
    let reworded =
        merge.ops.iter().filter_map(|op| if let Op::SetText { id, text, .. } = op { Some((*id, text)) } else { None });
    let reworded: BTreeMap<_, _> = reworded.collect();
    let ignored = |(id, ours): (&Option<RecordId>, &Block)| {
        let id = id.filter(|id| !base.contains_key(id))?;
        let theirs = cluster.get(&id)?;
        let result = reworded.get(&id).copied().unwrap_or(&theirs.content.text);
        (!holds_words_of(result, &ours.content.text)).then(|| line_conflict(id, None, Some(ours), theirs))
    };
    merge.local_ids.iter().zip(&save.document.blocks).filter_map(ignored).collect()
}

/// What the save shows about the versions that its writer has seen. Each clue is computed on first use.
struct Clues<'a> {
    save: &'a Save<'a>,
    last_title: OnceCell<usize>,
    last_line: OnceCell<usize>,
    only_removes: OnceCell<bool>,
    new_words: OnceCell<BTreeMap<RecordId, BTreeSet<&'a str>>>,
}

impl<'a> Clues<'a> {
    fn new(save: &'a Save<'a>) -> Self {
        let (last_title, last_line, only_removes, new_words) = Default::default();
        Self { save, last_title, last_line, only_removes, new_words }
    }

    /// Marks, numbers and single words prove nothing, as two people may write the same.
    fn is_plausible(&self, index: usize) -> bool {
        let title = |block: &'a Block| Some(block.title()).filter(|title| title.contains(' '));
        index >= *self.last_title.get_or_init(|| self.last_to_introduce(title))
    }

    /// Whether the save looks more like an edited copy of this version than like deleting, undoing or typing.
    fn is_outdated(&self, index: usize, value: &Dropped<'_>, older: Option<&Block>) -> bool {
        if value.field == ConflictField::Mark || *self.only_removes.get_or_init(|| self.only_removes()) {
            return false;
        }
        if !self.save.missed.is_empty() || self.save.candidates.get(index + 1).is_none_or(|next| next.by != By::Writer)
        {
            return true;
        }
        let is_undone = match (older, &value.ours) {
            (Some(older), ours) => ours.as_ref().is_some_and(|ours| ours.title() == older.title()),
            (None, _) => !self.is_retyped(value),
        };
        is_undone && index >= *self.last_line.get_or_init(|| self.last_to_introduce(line))
    }

    /// Whether the line was only begun, or a begun or related line is in its place.
    fn is_retyped(&self, value: &Dropped<'_>) -> bool {
        let replacements = self.new_words.get_or_init(|| {
            let old: BTreeSet<_> = self.save.base.blocks.iter().map(|known| known.block.title()).collect();
            let pairs = self.save.base.blocks.iter().zip(&self.save.document.blocks);
            pairs.filter(|(_, new)| !old.contains(new.title())).map(|(old, new)| (old.id, words(new))).collect()
        });
        let old = words(value.theirs);
        // Some scripts have no spaces.
        let is_begun = |words: &BTreeSet<&str>| words.len() <= 1 && words.iter().all(|word| word.is_ascii());
        is_begun(&old)
            || replacements
                .get(&value.id)
                .is_some_and(|new| is_begun(new) || 2 * new.intersection(&old).count() >= old.len().min(new.len()))
    }

    /// Whether the save is a version without some lines, or a new plan that keeps none.
    fn only_removes(&self) -> bool {
        let saved: Vec<_> = self.save.document.blocks.iter().filter_map(line).collect();
        let contains_save = |version: &'a Version| {
            let mut lines = version.text.blocks.iter().filter_map(|known| line(&known.block));
            saved.iter().all(|saved| lines.any(|line| line == *saved))
        };
        let titles: BTreeSet<_> =
            self.save.document.blocks.iter().map(Block::title).filter(|title| !title.is_empty()).collect();
        self.save.candidates.iter().rev().any(contains_save)
            || !self.save.base.blocks.iter().any(|known| titles.contains(known.block.title()))
    }

    /// The last candidate up to the base in which a key of the save appears for the first time.
    fn last_to_introduce<K: Ord>(&self, key: impl Fn(&'a Block) -> Option<K>) -> usize {
        let Save { document, candidates, missed, .. } = self.save;
        let mut unseen: BTreeSet<K> = document.blocks.iter().filter_map(&key).collect();
        let (mut last, mut previous) = (0, &[][..]);
        for (index, version) in candidates[..candidates.len() - missed.len()].iter().enumerate() {
            let changed =
                version.text.blocks.iter().enumerate().filter(|(at, known)| previous.get(*at) != Some(*known));
            if changed.filter_map(|(_, known)| key(&known.block)).filter(|key| unseen.remove(key)).count() > 0 {
                last = index;
            }
            if unseen.is_empty() {
                break;
            }
            previous = &version.text.blocks;
        }
        last
    }
}

fn line(block: &Block) -> Option<[&str; 3]> {
    (block.kind != BlockKind::Blank).then_some([&block.content.text, &block.content.mark, &block.content.lead])
}

/// Without the task's number and the punctuation around words, which tools change.
fn words(block: &Block) -> BTreeSet<&str> {
    let number = block.explicit_id();
    split(&block.content.lead).chain(split(&block.content.text)).filter(|word| Some(*word) != number).collect()
}

fn split(text: &str) -> impl Iterator<Item = &str> {
    text.split_whitespace()
        .map(|word| word.trim_matches(|c: char| c.is_ascii_punctuation()))
        .filter(|word| !word.is_empty())
}

fn written_text(ops: &[Op<RecordId>]) -> String {
    let written = ops.iter().filter_map(|op| match op {
        Op::Insert { block: Block { content: Content { lead, text, .. }, .. }, .. }
        | Op::SetText { lead, text, .. } => Some([lead, text]),
        Op::Delete { .. } | Op::SetMark { .. } | Op::Move { .. } => None,
    });
    written.flatten().map(|text| without_format(text)).collect()
}
