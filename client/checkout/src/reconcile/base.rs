//! Chooses the merge base: the text that the writer started from. No other module does.
//!
//! ```text
//!   V0 ──write-back── V1 ──save── V2 ──write-back── V3
//!   candidate                     candidate         candidate
//! ```
//! A tool may save a buffer from before a write-back. Merged against the newest version, that would undo colleagues'
//! edits. A version that a local save replaced is not chosen, so that a writer's undo stays an undo.
//!
//! The choice is a guess, since two histories can produce the same bytes. `overwrites` makes a wrong guess harmless.

use std::borrow::Cow;
use std::collections::BTreeSet;

use zyflow_machine::id::RecordId;
use zyflow_spec::{BlockKind, Document, parse, parse_known};

use super::cuts::deleted_locally;
use super::input::{FromGit, Input, Origin, Take};
use super::version::{By, STORED_VERSIONS_MAX, Version};
use super::{evidence, pulled};
use crate::text::KnownText;

/// How a local text relates to the cluster's.
pub(super) enum Base<'a> {
    /// It has no edit. It is this version, if any.
    NoEdit(Option<&'a KnownText>),
    /// They have no common history.
    Unrelated(Document),
    Edited(Save<'a>),
}

/// A local text with its base.
pub(super) struct Save<'a> {
    pub(super) document: Document,
    pub(super) base: Cow<'a, KnownText>,
    pub(super) cluster: &'a KnownText,
    /// All versions of the file.
    pub(super) versions: &'a [Version],
    /// The versions that the writer may have started from. Empty if the base is certain.
    pub(super) candidates: &'a [Version],
    /// The candidates after the base.
    pub(super) missed: &'a [Version],
}

/// The version that a writer started from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Start {
    /// Its index.
    pub index: usize,
    /// Why it was chosen.
    pub reason: Reason,
}

/// Why a version was chosen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    /// No older one explains the save better.
    Newest,
    /// The save is exactly an older version: a deliberate revert of the newest.
    Revert,
    /// The text is this version, and no edit.
    Past,
    /// The save lacks the write-backs after this version, and has an edit of its own.
    Stale,
}

pub(super) fn choose_base<'a>(input: &Input<'a>, change: RecordId, local: &str, cluster: &'a KnownText) -> Base<'a> {
    let versions = input.versions_of(change);
    let unrelated = || Base::Unrelated(parse_known(local, &cluster.blocks));
    let certain = |base: Cow<'a, KnownText>| match &*base {
        text if text.is(local) => Base::NoEdit(None),
        text if text.blocks.is_empty() => unrelated(),
        text => {
            let document = parse_known(local, &text.blocks);
            Base::Edited(Save { document, base, cluster, versions, candidates: &[], missed: &[] })
        }
    };
    let candidates = match input.origin {
        // A power cut during a save leaves an empty file.
        Origin::Found if local.is_empty() && input.agreed.is_some() => return Base::NoEdit(None),
        _ if input.agreed.is_none() && input.take == Some(Take::Local) => return certain(Cow::Borrowed(cluster)),
        Origin::Git(git) => return certain(Cow::Owned(from_git(git, versions, cluster))),
        // The writer that emptied a file holds some earlier text.
        Origin::Displaced(Some(before)) if before.blocks.is_empty() => return unrelated(),
        Origin::Displaced(Some(before)) => {
            let text = before.text();
            match versions.iter().rposition(|version| version.text.is(&text)) {
                Some(last) => &versions[..=last],
                None if shares_a_line(before, cluster) => return certain(Cow::Borrowed(before)),
                None => return unrelated(),
            }
        }
        Origin::Saved | Origin::Found | Origin::Displaced(None) => versions,
    };
    let Some(newest) = versions.last() else { return unrelated() };
    let mut document = parse_known(local, &newest.text.blocks);
    let Start { index, reason } = choose(candidates, &document, local, input.origin);
    let base = &candidates[index].text;
    if reason == Reason::Past {
        return Base::NoEdit(Some(base));
    }
    if index == 0 && base.blocks.is_empty() {
        return unrelated();
    }
    if index + 1 < versions.len() {
        // The base decides which lines with unknown marks are tasks.
        document = parse_known(local, &base.blocks);
    }
    let missed = &candidates[index + 1..];
    Base::Edited(Save { document, base: Cow::Borrowed(base), cluster, versions, candidates, missed })
}

/// A line that was deleted locally and that git brings back counts as inserted again.
fn from_git(git: &FromGit, versions: &[Version], cluster: &KnownText) -> KnownText {
    let mut base = match git {
        FromGit::Restored(text) => text.clone(),
        FromGit::Merged { text, before, history, fork_titles } => {
            pulled::base(history, before, &parse(text), fork_titles.as_ref())
        }
    };
    let deleted = deleted_locally(versions, cluster);
    base.blocks.retain(|known| !deleted.contains(&known.id));
    base
}

/// The likeliest of `versions`, which are oldest first.
///
/// # Panics
/// If there are none.
#[must_use]
pub fn choose(versions: &[Version], local: &Document, text: &str, origin: Origin<'_>) -> Start {
    let newest = Start { index: versions.len() - 1, reason: Reason::Newest };
    let is_from_newest = match origin {
        // The writer appended to it, perhaps in the middle of a line.
        Origin::Displaced(before) => {
            before.map(KnownText::text).is_some_and(|old| text.starts_with(old.strip_suffix('\n').unwrap_or(&old)))
        }
        Origin::Saved | Origin::Found | Origin::Git(_) => text.is_empty(),
    };
    if is_from_newest || versions[newest.index].text.is(text) {
        return newest;
    }
    if let Origin::Displaced(_) = origin
        && let Some(index) = versions.iter().rposition(|version| version.text.is(text))
    {
        return Start { index, reason: Reason::Past };
    }
    let first = first_relevant(versions, local);
    let index = first + likeliest(&versions[first..], local);
    if index == newest.index {
        newest
    } else if !versions[index].text.is(text) {
        Start { index, reason: Reason::Stale }
    } else if versions[index..=index + 1].iter().any(|version| version.by == By::Crossing) {
        // It may undo either the crossing save or the write-back, so it undoes neither.
        Start { index, reason: Reason::Past }
    } else {
        Start { reason: Reason::Revert, ..newest }
    }
}

/// Old versions are scored only if the save lacks a line that arrived among them.
fn first_relevant(versions: &[Version], local: &Document) -> usize {
    let recent = versions.len().saturating_sub(STORED_VERSIONS_MAX);
    if recent == 0 {
        return 0;
    }
    let oldest: BTreeSet<_> = versions[0].text.blocks.iter().map(|known| known.id).collect();
    let saved: BTreeSet<_> = local.blocks.iter().map(|block| &block.content.text).collect();
    let mut arrived = versions[recent].text.blocks.iter().filter(|known| !oldest.contains(&known.id));
    if arrived.any(|known| known.block.kind != BlockKind::Blank && !saved.contains(&known.block.content.text)) {
        0
    } else {
        recent
    }
}

fn likeliest(versions: &[Version], local: &Document) -> usize {
    let newest = versions.len() - 1;
    let is_last_of_its_text = |index: &usize| {
        let text = versions[*index].text.text();
        !versions[index + 1..].iter().any(|later| later.text.is(&text))
    };
    let replaced = (0..newest).filter(|index| versions[index + 1].by != By::Writer).filter(is_last_of_its_text);
    let candidates: Vec<_> = replaced.chain([newest]).collect();
    if candidates.len() == 1 { newest } else { evidence::likeliest(versions, &candidates, local) }
}

fn shares_a_line(one: &KnownText, other: &KnownText) -> bool {
    let ids: BTreeSet<_> = one.blocks.iter().map(|known| known.id).collect();
    other.blocks.iter().any(|known| ids.contains(&known.id))
}
