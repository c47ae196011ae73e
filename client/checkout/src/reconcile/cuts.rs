//! Finds the lines that a local writer removed. If one of them is in a later save, it was pasted.

use std::collections::{BTreeMap, BTreeSet};

use zyflow_machine::id::RecordId;
use zyflow_spec::{BlockKind, Known};

use super::version::{By, Version};
use crate::text::KnownText;

/// What the author of a version had seen.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Author {
    /// The previous version.
    Writer,
    /// At least the version at this index.
    Crossing(usize),
    /// It is not a local writer.
    Other,
}

/// The lines that a local writer has ever removed, and that the cluster lacks.
pub(crate) fn deleted_locally(versions: &[Version], cluster: &KnownText) -> BTreeSet<RecordId> {
    let mut lines = lines_that(versions, |is_present, authors| is_cut_by(is_present, authors, authors.len() - 1));
    for known in &cluster.blocks {
        lines.remove(&known.id);
    }
    lines
}

/// The lines that are missing now because a local writer removed them.
pub(super) fn cut_lines(versions: &[Version]) -> BTreeSet<RecordId> {
    lines_that(versions, is_cut)
}

pub(super) fn authors(versions: &[Version]) -> Vec<Author> {
    let mut first: BTreeMap<RecordId, usize> = BTreeMap::new();
    for (at, each) in versions.iter().enumerate() {
        for known in &each.text.blocks {
            first.entry(known.id).or_insert(at);
        }
    }
    let author = |(at, each): (usize, &Version)| match each.by {
        By::Writer => Author::Writer,
        By::Crossing => {
            let seen = each.text.blocks.iter().filter_map(|known| first.get(&known.id)).filter(|first| **first < at);
            Author::Crossing(seen.max().copied().unwrap_or_default())
        }
        By::Us | By::Found => Author::Other,
    };
    versions.iter().enumerate().map(author).collect()
}

/// Whether a line is missing because a local writer removed it, even if a write-back removed it last.
pub(super) fn is_cut(is_present: &[bool], authors: &[Author]) -> bool {
    let Some(last) = is_present.iter().rposition(|is_present| *is_present) else { return false };
    last + 1 < is_present.len() && is_cut_by(is_present, authors, last + 1)
}

/// Whether a local writer removed a line by the version `last`, and none has saved it since.
fn is_cut_by(is_present: &[bool], authors: &[Author], last: usize) -> bool {
    let saved = (0..=last).rev().find(|at| authors[*at] == Author::Writer && is_present[*at]).unwrap_or_default();
    let first = is_present.iter().position(|is_present| *is_present).unwrap_or_default();
    (saved..=last).any(|at| match authors[at] {
        Author::Crossing(seen) => !is_present[at] && first <= seen,
        Author::Writer => at > 0 && !is_present[at] && is_present[at - 1],
        Author::Other => false,
    })
}

/// Comments are left out: they disappear when their content is uncommented.
fn lines_that(versions: &[Version], are: impl Fn(&[bool], &[Author]) -> bool) -> BTreeSet<RecordId> {
    let is_line = |known: &&Known<RecordId>| known.block.kind != BlockKind::Comment;
    let lines = |each: &Version| each.text.blocks.iter().filter(is_line).map(|known| known.id).collect();
    let texts: Vec<BTreeSet<RecordId>> = versions.iter().map(lines).collect();
    let authors = authors(versions);
    let all: BTreeSet<RecordId> = texts.iter().flatten().copied().collect();
    let is_it = |id: &RecordId| are(&texts.iter().map(|text| text.contains(id)).collect::<Vec<_>>(), &authors);
    all.into_iter().filter(is_it).collect()
}
