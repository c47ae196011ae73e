//! Files that are gone: which deletions spread by themselves, and which wait for a person.
//!
//! | what is seen | what follows |
//! |---|---|
//! | gone for a moment (git, editors) | nothing: a grace |
//! | a few files | the deletion spreads after the grace |
//! | many, or all that there were | held until it is confirmed |
//! | moved, as OpenSpec's archive does: the same text stands elsewhere | spreads after the grace, and counts as none of the many |
//! | git took it away: a stash, a reset, another branch | held: git can bring it back (`taken`) |
//! | a sparse checkout leaves it out | nothing: it is no deletion |
//! | an untracked file with a colleague's edits | held: `git clean` may have removed it |
//! | git can't say | held, and asked again |
//!
//! Each deletion is a command of its own, often too small for the cluster to make a rollback point with it. So once held ones are confirmed, the
//! checkout asks for a point first, and nothing is deleted before that is there:
//!
//! ```text
//!   held ─▶ confirmed: wanted ─▶ CreatePoint: asked ─┬─ accepted ─────▶ each deletion is proposed
//!              ▲                                     ├─ no answer ────▶ wanted, after a pause
//!              └─────────────────────────────────────┘  refused ──────▶ held on, and the status says why
//! ```
//!
//! A file that moved to another synced path takes its change along (`moves`); what is left here is about moves out of what is synced.

use std::collections::BTreeSet;

use tokio::time::Instant;
use zyflow_machine::command::Body;
use zyflow_machine::outcome::Outcome;

use super::Rules;
use super::file::File;
use super::files::Mark;
use super::flight::Cargo;
use super::host::{Disk as _, Host};
use super::taken::Taker;
use crate::cluster::Cluster;
use crate::path::FilePath;
use crate::scan::Found;
use crate::status::FileState;

/// More files than this gone at once is a mass deletion, which a person must confirm: a person removes two or three.
const DELETIONS_MAX: usize = 3;

/// Where OpenSpec puts a change that is done: `changes/x/` becomes `changes/archive/DATE-x/`.
const ARCHIVE: &str = "archive";

/// Held deletions that a person has confirmed, until the rollback point before them is made.
#[derive(Debug, Default)]
pub(super) struct Confirmed {
    /// Files for which no point was asked for yet.
    wanted: BTreeSet<FilePath>,
    /// Files for which one is under way.
    asked: BTreeSet<FilePath>,
    /// When the next point is asked for.
    due: Option<Instant>,
    /// Why there is no point, where the cluster refused one.
    refused: Option<String>,
}

impl Confirmed {
    pub(super) fn due(&self) -> Option<Instant> {
        if self.asked.is_empty() { self.due } else { None }
    }
}

impl<C: Cluster, H: Host> Rules<C, H> {
    /// Confirms the deletions that are held now.
    pub(super) fn confirm_deletions(&mut self, now: Instant) {
        let asked = &self.confirmed.asked;
        let is_new = |path: &FilePath, file: &File| file.state == FileState::DeletionHeld && !asked.contains(path);
        let held = self.files.iter().filter(|(path, file)| is_new(path, file));
        let held: BTreeSet<FilePath> = held.map(|(path, _)| path.clone()).collect();
        self.confirmed.refused = None;
        if !held.is_empty() {
            self.confirmed.wanted = held;
            self.confirmed.due = Some(now);
        }
    }

    /// Asks for the point before deletions that were confirmed. What was applied here has the files as they were: one that somebody has edited
    /// since isn't deleted.
    pub(super) fn ask_for_point(&mut self, now: Instant) {
        if self.confirmed.due().is_none_or(|due| due > now) {
            return;
        }
        self.confirmed.due = None;
        let mut wanted = std::mem::take(&mut self.confirmed.wanted);
        wanted.retain(|path| self.files.get(path).is_some_and(|file| file.absence.is_some()));
        if wanted.is_empty() {
            return;
        }
        let at = *self.news.applied.borrow();
        let body = Body::CreatePoint {
            name: format!("before-deletion-{at}"),
            at: Some(at),
            note: format!("{} files of {} were deleted in a checkout", wanted.len(), self.config.project),
            is_automatic: true,
        };
        self.confirmed.asked = wanted;
        self.send(Cargo::Point, None, body);
    }

    /// The point is there: the deletions spread. Where the cluster refused it they are held on, until they are confirmed again.
    pub(super) fn point_decided(&mut self, outcome: &Outcome, now: Instant) {
        let asked = std::mem::take(&mut self.confirmed.asked);
        let reason = match outcome {
            Outcome::Accepted { .. } => {
                for path in asked {
                    if let Some(file) = self.files.get_mut(&path) {
                        file.confirm_deletion(now);
                    }
                }
                return;
            }
            Outcome::Rejected(reject) => reject.message(),
            Outcome::Stale { .. } | Outcome::Duplicate(_) => format!("the cluster answered {outcome:?}"),
        };
        tracing::warn!(root = %self.config.root.display(), reason, "no rollback point before a confirmed deletion");
        self.confirmed.refused = Some(reason);
    }

    /// Whether there is a point isn't known: another one does no harm.
    pub(super) fn point_unanswered(&mut self, now: Instant) {
        let asked = std::mem::take(&mut self.confirmed.asked);
        self.confirmed.wanted.extend(asked);
        self.confirmed.due = Some(now + self.config.timing.retry);
    }

    /// Why deletions that were confirmed are held on.
    pub(super) fn refused_deletions(&self) -> Option<String> {
        let reason = self.confirmed.refused.as_ref()?;
        let is_held = self.files.marked(Mark::Gone).any(|(_, file)| file.state == FileState::DeletionHeld);
        is_held.then(|| {
            format!(
                "cannot create a rollback point before the confirmed deletions: {reason}; fix that and confirm them again"
            )
        })
    }

    /// A deletion waits; many at once wait for a person.
    pub(super) fn await_deletion(&mut self, path: &FilePath, now: Instant) {
        let grace = self.config.timing.deletion_grace;
        let Some(file) = self.files.get_mut(path) else { return };
        let since = file.missed(now).since;
        if now < since + grace {
            file.state = FileState::DeletionPending;
            file.due_at(since + grace);
            return;
        }
        let is_held = match self.who_took(path, now) {
            Taker::Person => !self.is_moved(path) && self.is_mass_deletion(),
            Taker::Git => true,
            Taker::SparseCheckout => return self.leave_out(path),
        };
        let Some(file) = self.files.get_mut(path) else { return };
        if is_held {
            file.state = FileState::DeletionHeld;
        } else {
            file.missed(now).is_confirmed = true;
            file.due_now(now);
        }
    }

    fn is_mass_deletion(&mut self) -> bool {
        let is_gone = |path: &FilePath, file: &File| file.absence.is_some() && !self.taken.is_taken(path);
        let gone = self.files.marked(Mark::Gone).filter(|(path, file)| is_gone(path, file));
        let gone: Vec<FilePath> = gone.map(|(path, _)| path.clone()).collect();
        let lost = gone.iter().filter(|path| !self.is_moved(path)).count();
        let agreed = self.files.iter().filter(|(_, file)| file.record.agreed().is_some()).count();
        lost > DELETIONS_MAX || (lost > 1 && lost == agreed)
    }

    /// Whether the text of a file that is gone stands elsewhere now. Looked for once per absence.
    pub(super) fn is_moved(&mut self, path: &FilePath) -> bool {
        let Some(file) = self.files.get(path) else { return false };
        if let Some(is_moved) = file.absence.and_then(|absence| absence.is_moved) {
            return is_moved;
        }
        let text = file.record.base().map(|base| (base.revision, base.text()));
        let is_moved = text.is_some_and(|(revision, text)| {
            let is_later = |file: &File| file.record.change.is_none_or(|change| change.0.revision() > revision);
            let others = self.files.iter().filter(|(other, file)| *other != path && file.is_there && is_later(file));
            let mut texts = others.map(|(other, _)| self.disk.look(other));
            texts.any(|found| is_text(&found, &text)) || self.is_archived(path, &text)
        });
        if let Some(file) = self.files.get_mut(path) {
            if let Some(absence) = &mut file.absence {
                absence.is_moved = Some(is_moved);
            }
            if is_moved {
                tracing::info!(path = path.as_str(), "the file was moved");
            }
        }
        is_moved
    }

    /// Whether OpenSpec's archive, which no glob may be about, has the text under the change's name.
    fn is_archived(&self, path: &FilePath, text: &str) -> bool {
        let (folder, name) = path.split();
        let Some((changes, change)) = folder.rsplit_once('/') else { return false };
        let archive = format!("{changes}/{ARCHIVE}");
        let Ok(entries) = self.disk.entries(&archive) else { return false };
        let is_of_change =
            |dated: &str| dated == change || dated.strip_suffix(change).is_some_and(|d| d.ends_with('-'));
        entries.iter().filter(|entry| entry.is_utf8 && entry.is_folder && is_of_change(&entry.name)).any(|entry| {
            let archived = FilePath::parse(&format!("{archive}/{}/{name}", entry.name));
            archived.is_ok_and(|archived| is_text(&self.disk.look(&archived), text))
        })
    }
}

fn is_text(found: &Found, text: &str) -> bool {
    matches!(found, Found::Text(scanned) if scanned.text == text)
}
