//! What must hold, by the numbers of the invariants. Each is checked at rest: everything delivered, every answer heard.
//!
//! `exemptions` lists and counts the exceptions.
//!
//! - F1 no lost edit: every token is in all files, in a conflict or overwrite record, or in a reported replaced file,
//!   unless a writer who had seen it deleted it.
//! - F2 convergence: every file is the cluster's text in the habit of its checkout.
//! - F3 fixpoint: at rest, and after a restart of everything, nothing is proposed and nothing is written.
//! - F4 a deleted line stays deleted.
//! - F5 no token is there twice. With careful writers ([`Style::Careful`]), F4 and F5 have no exemptions.
//! - F6 no clobber: a save that comes between our last look and our swap is not lost; F1 would miss it.
//! - F8 losslessness: what nobody touched is there to the byte, odd lines and each file's encoding included.
//! - F9 missed events: hints that are lost, or a queue that overflows, change nothing of this.
//! - F10 crash safety: neither do crashes at any moment, nor an older state or an older file from a backup.
//! - F11 clocks are irrelevant: files changed within one tick of the file system's clock look alike.
//! - F12 liveness: it comes to rest within a bound, and every file is said to be in agreement.
//! - F13 no plaintext in what is stored.
//!
//! F7 (a reader never sees a part) is not shown here: the swap is one action. The tests of `write` show it on real files.

use std::cell::Ref;
use std::collections::{BTreeMap, BTreeSet};

use zyflow_machine::record::Conflict;
use zyflow_spec::{decode, encode};

use super::book::{Book, first_text, times, tokens};
use super::exemptions::Exemption;
use super::git::stashed_tokens;
use super::script::Style;
use super::site::Site;

/// What is broken.
pub(super) type Violation = String;

/// Every file is the cluster's text, in its own habit, and nothing is stored in clear.
pub(super) fn check_files(sites: &[Ref<'_, Site>], text: Option<&str>) -> Result<(), Violation> {
    for (at, site) in sites.iter().enumerate() {
        let found = site.text();
        if found.as_deref() != text {
            return Err(format!("F2: checkout {at} differs from the cluster\n{found:?}\n{text:?}"));
        }
        if let Some(bytes) = site.bytes() {
            let (text, encoding) = decode(bytes).unwrap();
            if encode(&text, encoding) != bytes {
                return Err(format!("F8: checkout {at} isn't written in its own habit"));
            }
        }
        if site.stored().windows(5).any(|bytes| bytes == b"- [ ]") {
            return Err(format!("F13: checkout {at} has stored a task in clear"));
        }
    }
    Ok(())
}

/// No token is lost, and none stands twice. `told`: the replaced files that people are told about, by checkout.
pub(super) fn check_tokens(
    sites: &[Ref<'_, Site>],
    told: &[BTreeSet<String>],
    conflicts: Vec<Conflict>,
    text: &str,
) -> Result<(), Violation> {
    let Some(first) = sites.first() else { return Ok(()) };
    let times: BTreeMap<u64, usize> = times(text);
    let (overwrites, conflicts): (Vec<_>, Vec<_>) = conflicts.into_iter().partition(Conflict::is_overwrite);
    let named_in = |records: &[Conflict]| -> BTreeSet<u64> {
        let values = records.iter().flat_map(|record| [&record.base, &record.spec, &record.runtime]);
        values.flatten().flat_map(|value| tokens(value)).collect()
    };
    let in_conflict = named_in(&conflicts);
    let mut found: BTreeSet<u64> = times.keys().chain(&in_conflict).copied().chain(named_in(&overwrites)).collect();
    for (site, told) in sites.iter().zip(told) {
        // What can't be merged without a person lies in a replaced file, and the status says so.
        for (_, inode) in site.keep.iter().filter(|(name, _)| told.contains(*name)) {
            found.extend(tokens(&decode(&site.inodes[*inode].bytes).unwrap().0));
        }
        found.extend(stashed_tokens(site));
    }
    let book = &mut *first.book.borrow_mut();
    book.tally.open_conflicts = conflicts.iter().filter(|conflict| conflict.settled.is_none()).count();
    book.tally.overwrites = overwrites.len();
    let is_careful = book.style == Style::Careful;
    for token in 0..book.tokens() {
        let (times, is_deleted) = (times.get(&token).copied().unwrap_or_default(), book.deleted.contains(&token));
        let (problem, exemption) = if times > 1 {
            let reasons = [
                in_conflict.contains(&token).then_some(Exemption::DuplicateWithConflict),
                book.repeatable.get(&token).copied(),
                book.was_removed(token).then_some(Exemption::DuplicateAfterRemoval),
                (book.style == Style::Alike).then_some(Exemption::DuplicateAmongSimilarLines),
            ];
            ("F5: duplicated", reasons.into_iter().flatten().next().filter(|_| !is_careful))
        } else if times == 1 && (is_deleted || (is_careful && book.was_removed(token))) {
            let exemption =
                if book.withdrawn.contains(&token) { Exemption::Returned } else { Exemption::DeletionNotSynced };
            ("F4: deleted and back", (!is_careful).then_some(exemption))
        } else if !is_deleted && !found.contains(&token) {
            ("F1: lost", book.losable.get(&token).copied())
        } else {
            continue;
        };
        book.tally.note(exemption.ok_or_else(|| format!("{problem}: t{token}; the text is\n{text}"))?);
    }
    Ok(())
}

/// Lines that nobody touched are there, to the byte.
pub(super) fn check_bytes(book: &mut Book, text: Option<&str>) -> Result<(), Violation> {
    let Some(text) = text else { return Ok(()) };
    let lines: BTreeSet<&str> = text.split_inclusive('\n').collect();
    for line in first_text(book.style).0.split_inclusive('\n') {
        // A line that differs in one word from its neighbour may be taken for a rewording of that when it is pasted.
        let is_pasted = |token| book.style == Style::Alike && book.handled.iter().any(|(_, handled)| *handled == token);
        let is_touched = |token| book.touched.contains(&token) || book.was_removed(token);
        let is_touched = tokens(line).any(is_touched);
        if tokens(line).next().is_some() && !is_touched && !lines.contains(line) {
            if tokens(line).any(is_pasted) {
                book.tally.note(Exemption::MergedWithSimilarLine);
                continue;
            }
            return Err(format!("F8: {line:?} was touched by nobody and is not in\n{text}"));
        }
    }
    Ok(())
}
