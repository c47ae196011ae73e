//! Files that git took away, which isn't what a person means by deleting them: git is asked once a file was gone for a while, about all that
//! are gone in one question, and [`crate::git::missing`] decides.
//!
//! What git took once stays taken until the file is there again or somebody confirms its deletion: the stash may be dropped meanwhile, or
//! HEAD move on.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::Instant;

use super::Rules;
use super::file::File;
use super::files::Mark;
use super::host::{Host, Repository as _};
use crate::cluster::Cluster;
use crate::git::missing::{Missing, Verdict, judge};
use crate::git::{GitError, LastSeen};
use crate::path::FilePath;
use crate::status::{FileState, LEFT_OUT};

/// How long git isn't asked again about a file where it gave no answer: 10 s.
const ASK_AGAIN: Duration = Duration::from_secs(10);

/// Who took a file out of the work tree.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Taker {
    /// A person, as far as anybody knows.
    Person,
    /// Git, or nobody knows.
    Git,
    /// A sparse checkout, which leaves it out.
    SparseCheckout,
}

/// Why files that are gone aren't taken for deleted, for their people.
#[derive(Debug, Default)]
pub(super) struct Taken {
    reasons: BTreeMap<FilePath, Reason>,
    /// What git said of files that are gone; void at its next trace.
    verdicts: BTreeMap<FilePath, Verdict>,
    /// Missing files that git has never had.
    untracked: BTreeSet<FilePath>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Reason {
    Stashed,
    LeftBehind,
    /// Git has never had it, and it has a colleague's edits.
    Delivered,
    /// Git gave no answer, and isn't asked again before that.
    Unknown(Instant, String),
}

impl Taken {
    /// The file is there, or nobody asks for it any more.
    pub(super) fn came_back(&mut self, path: &FilePath) {
        self.reasons.remove(path);
        self.verdicts.remove(path);
        self.untracked.remove(path);
    }

    /// Whether git is known to have taken a file, or may have.
    pub(super) fn is_taken(&self, path: &FilePath) -> bool {
        self.reasons.contains_key(path) || self.verdicts.get(path).is_some_and(|verdict| *verdict != Verdict::Deleted)
    }

    /// Why the deletion of a file is held, for its people.
    pub(super) fn reason(&self, path: &FilePath) -> Option<String> {
        self.reasons.get(path).map(|reason| format!("{reason}; to delete it for everybody, confirm the deletion"))
    }

    /// Git was at work: what it said of files that are gone may hold no more, and it may answer now.
    pub(super) fn git_moved(&mut self) {
        self.verdicts.clear();
        self.reasons.retain(|_, reason| !matches!(reason, Reason::Unknown(..)));
    }
}

impl<C: Cluster, H: Host> Rules<C, H> {
    /// Who took a file away that is gone.
    pub(super) fn who_took(&mut self, path: &FilePath, now: Instant) -> Taker {
        match self.taken.reasons.get(path) {
            Some(Reason::Stashed | Reason::LeftBehind | Reason::Delivered) => return Taker::Git,
            Some(Reason::Unknown(until, _)) if now < *until => {
                let until = *until;
                self.ask_again(path, until);
                return Taker::Git;
            }
            Some(Reason::Unknown(..)) | None => {}
        }
        let reason = match self.verdict(path) {
            Ok(Verdict::Deleted) if self.is_delivered_copy(path) && !self.is_moved(path) => Reason::Delivered,
            Ok(Verdict::Deleted) => {
                self.taken.reasons.remove(path);
                return Taker::Person;
            }
            Ok(Verdict::Hidden) => return Taker::SparseCheckout,
            Ok(Verdict::Stashed) => Reason::Stashed,
            Ok(Verdict::LeftBehind) => Reason::LeftBehind,
            Err(error) => {
                self.ask_again(path, now + ASK_AGAIN);
                Reason::Unknown(now + ASK_AGAIN, error.to_string())
            }
        };
        tracing::info!(path = path.as_str(), ?reason, "the file is missing, but not treated as deleted");
        self.taken.reasons.insert(path.clone(), reason);
        Taker::Git
    }

    /// `git clean` leaves no trace, so any such file may have been removed by it.
    fn is_delivered_copy(&self, path: &FilePath) -> bool {
        (self.host.only().is_some() || self.taken.untracked.contains(path))
            && self.files.get(path).is_some_and(|file| file.record.wrote.is_some())
    }

    fn ask_again(&mut self, path: &FilePath, at: Instant) {
        if let Some(file) = self.files.get_mut(path) {
            file.due_at(at);
        }
    }

    fn verdict(&mut self, path: &FilePath) -> Result<Verdict, GitError> {
        let Some(git) = &mut self.git else { return Ok(Verdict::Deleted) };
        if let Some(verdict) = self.taken.verdicts.get(path) {
            return Ok(*verdict);
        }
        // All that are gone and weren't asked about yet, in one question.
        let reasons = &self.taken.reasons;
        let is_asked =
            |other: &FilePath, file: &File| other != path && file.absence.is_some() && !reasons.contains_key(other);
        let others = self.files.marked(Mark::Gone).filter(|(other, file)| is_asked(other, file));
        let gone = others.map(|(other, _)| other).chain([path]);
        let head = self.binding.head.as_ref();
        let gone: Vec<LastSeen> = gone.map(|path| self.head.last_seen(path, head).clone()).collect();
        let missing = git.missing(&gone)?;
        self.taken.untracked.extend(
            missing.iter().filter(|(_, missing)| **missing == Missing::default()).map(|(path, _)| path.clone()),
        );
        self.taken.verdicts.extend(missing.iter().map(|(path, missing)| (path.clone(), judge(missing))));
        Ok(self.taken.verdicts.get(path).copied().unwrap_or(Verdict::Deleted))
    }

    /// Leaves a file alone that a sparse checkout leaves out.
    pub(super) fn leave_out(&mut self, path: &FilePath) {
        if let Some(file) = self.files.get_mut(path) {
            file.state = FileState::Parked(LEFT_OUT.to_owned());
        }
    }

    /// Whether a file that isn't there must not be made, as a sparse checkout leaves it out, or may do so.
    pub(super) fn is_left_out(&mut self, path: &FilePath, now: Instant) -> bool {
        let files = &self.files;
        let gone = || files.marked(Mark::Gone).map(|(path, _)| path.clone()).collect();
        match self.git.as_mut().map(|git| git.is_hidden(path, &gone)) {
            None | Some(Ok(false)) => false,
            Some(Ok(true)) => {
                self.leave_out(path);
                true
            }
            Some(Err(error)) => {
                self.retry(path, format!("may be left out by a sparse checkout: {error}"), now);
                true
            }
        }
    }
}

impl std::fmt::Display for Reason {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Stashed => out.write_str("removed by `git stash`: restore it with `git stash pop`"),
            Self::Delivered => {
                out.write_str("removed here, perhaps by `git clean`, but it has a colleague's uncommitted edits")
            }
            Self::LeftBehind => {
                out.write_str("removed by git when HEAD moved, but no commit on this branch deletes it")
            }
            Self::Unknown(_, error) => write!(out, "missing, and git can't report whether it removed it: {error}"),
        }
    }
}
