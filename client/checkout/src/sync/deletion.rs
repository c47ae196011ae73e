//! Decides whether a missing file is deleted everywhere.
//!
//! | after a grace period, the file | result |
//! |---|---|
//! | is one of a few, or its text is at another path | deleted |
//! | is one of many | held until the user confirms |
//! | was removed by git, or git can't say | held |
//! | was untracked and has a colleague's edits | held, as `git clean` leaves no trace |
//! | is outside a sparse checkout | parked |

use std::collections::BTreeMap;

use tokio::time::Instant;

use super::env::Env;
use super::file::File;
use super::file_moves::exists_elsewhere;
use super::files::Files;
use super::host::{Disk, Host};
use super::wait::Wait;
use crate::cluster::Cluster;
use crate::git::missing::{Missing, Verdict, judge};
use crate::git::{LastSeen, Repository};
use crate::path::FilePath;
use crate::status::{FileState, LEFT_OUT};

/// People delete two or three files at once.
const DELETIONS_MAX: usize = 3;

const STASHED: &str = "removed by `git stash`: restore it with `git stash pop`";
const CLEANED: &str = "removed here, perhaps by `git clean`, but it has a colleague's uncommitted edits";
const LEFT_BEHIND: &str = "removed by git when HEAD moved, but no commit on this branch deletes it";

#[derive(Debug, Default)]
pub(super) struct Deletions {
    missing: BTreeMap<FilePath, Absence>,
}

#[derive(Debug)]
struct Absence {
    since: Instant,
    cause: Cause,
    /// Whether its text is at another path, once that has been checked.
    is_moved: Option<bool>,
    is_confirmed: bool,
}

#[derive(Clone, Debug)]
enum Cause {
    NotAsked,
    /// Git's answer. It holds until git runs again.
    Answered {
        verdict: Verdict,
        is_untracked: bool,
    },
    /// Git removed it. This holds even if the stash is dropped, or HEAD moves on.
    Git(&'static str),
    Unknown {
        error: String,
        retry_at: Instant,
    },
}

impl Deletions {
    /// The file exists again, or its record is gone.
    pub(super) fn cancel(&mut self, path: &FilePath) {
        self.missing.remove(path);
    }

    pub(super) fn confirm(&mut self, path: &FilePath) {
        if let Some(absence) = self.missing.get_mut(path) {
            absence.is_confirmed = true;
        }
    }

    pub(super) fn is_confirmed(&self, path: &FilePath) -> bool {
        self.missing.get(path).is_some_and(|absence| absence.is_confirmed)
    }

    pub(super) fn on_git_commands(&mut self) {
        for absence in self.missing.values_mut().filter(|absence| !matches!(absence.cause, Cause::Git(_))) {
            absence.cause = Cause::NotAsked;
        }
    }

    /// Why a deletion is held, unless that is because there are many.
    pub(super) fn reason(&self, path: &FilePath) -> Option<String> {
        let reason = match &self.missing.get(path)?.cause {
            Cause::Git(reason) => *reason,
            Cause::Unknown { error, .. } => &format!("missing, and git can't report whether it removed it: {error}"),
            Cause::NotAsked | Cause::Answered { .. } => return None,
        };
        Some(format!("{reason}; to delete it for everybody, confirm the deletion"))
    }

    /// Confirms the deletion of a missing file for its next pass, or has it wait.
    pub(super) fn decide(
        &mut self,
        env: &mut Env<impl Cluster, impl Host>,
        file: &File,
        others: &Files,
        last_seen: impl FnMut(&FilePath) -> LastSeen,
        now: Instant,
    ) -> Wait {
        let (path, grace) = (&file.path, env.config.timing.deletion_grace);
        let new = Absence { since: now, cause: Cause::NotAsked, is_moved: None, is_confirmed: false };
        let absence = self.missing.entry(path.clone()).or_insert(new);
        if now < absence.since + grace {
            return Wait::Hold(absence.since + grace, FileState::DeletionPending);
        }
        if absence.needs_answer(now) {
            self.ask_git(env.git.as_mut(), last_seen, now, now + grace);
        }
        let reason = match self.missing[path].cause {
            Cause::NotAsked => unreachable!("git has just been asked"),
            Cause::Unknown { retry_at, .. } => return Wait::Hold(retry_at, FileState::DeletionHeld),
            Cause::Git(reason) => reason,
            Cause::Answered { verdict: Verdict::Hidden, .. } => return Wait::parked(LEFT_OUT),
            Cause::Answered { verdict: Verdict::Stashed, .. } => STASHED,
            Cause::Answered { verdict: Verdict::LeftBehind, .. } => LEFT_BEHIND,
            Cause::Answered { verdict: Verdict::Deleted, is_untracked } => {
                let is_delivered = (is_untracked || env.host.only().is_some()) && file.record.wrote.is_some();
                let is_moved =
                    self.missing.get_mut(path).is_some_and(|absence| absence.is_moved(&env.disk, file, others));
                if is_moved || !(is_delivered || self.is_mass_deletion(&env.disk, others)) {
                    self.confirm(path);
                    return Wait::Until(now);
                } else if !is_delivered {
                    return Wait::Event(FileState::DeletionHeld);
                }
                CLEANED
            }
        };
        self.set_cause(path, Cause::Git(reason));
        Wait::Event(FileState::DeletionHeld)
    }

    /// Asks about all missing files at once.
    fn ask_git(
        &mut self,
        git: Option<&mut impl Repository>,
        mut last_seen: impl FnMut(&FilePath) -> LastSeen,
        now: Instant,
        retry_at: Instant,
    ) {
        let asked: Vec<_> = self
            .missing
            .iter()
            .filter(|(_, absence)| absence.needs_answer(now))
            .map(|(path, _)| last_seen(path))
            .collect();
        let answers = git.map_or(Ok(BTreeMap::new()), |git| git.missing(&asked));
        for LastSeen { path, .. } in &asked {
            let cause = match answers.as_ref().map(|answers| answers.get(path)) {
                Ok(None) => Cause::Answered { verdict: Verdict::Deleted, is_untracked: false },
                Ok(Some(found)) => {
                    Cause::Answered { verdict: judge(found), is_untracked: *found == Missing::default() }
                }
                Err(error) => Cause::Unknown { error: error.to_string(), retry_at },
            };
            self.set_cause(path, cause);
        }
    }

    fn set_cause(&mut self, path: &FilePath, cause: Cause) {
        if let Some(absence) = self.missing.get_mut(path) {
            absence.cause = cause;
        }
    }

    /// Whether one more deletion would be too many, or leave none of several files.
    fn is_mass_deletion(&mut self, disk: &impl Disk, others: &Files) -> bool {
        let deleted = self.missing.iter_mut().filter_map(|(path, absence)| {
            let file = others.get(path).filter(|file| !file.is_present)?;
            let is_deliberate =
                matches!(absence.cause, Cause::NotAsked | Cause::Answered { verdict: Verdict::Deleted, .. });
            (is_deliberate && !absence.is_moved(disk, file, others)).then_some(path)
        });
        let deleted = deleted.take(DELETIONS_MAX).count();
        deleted == DELETIONS_MAX
            || (deleted > 0 && deleted == others.iter().filter(|file| file.record.agreed().is_some()).count())
    }
}

impl Absence {
    fn needs_answer(&self, now: Instant) -> bool {
        matches!(self.cause, Cause::NotAsked)
            || matches!(self.cause, Cause::Unknown { retry_at, .. } if retry_at <= now)
    }

    fn is_moved(&mut self, disk: &impl Disk, file: &File, others: &Files) -> bool {
        *self.is_moved.get_or_insert_with(|| exists_elsewhere(disk, file, others))
    }
}
