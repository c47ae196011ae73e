//! Asks git where a file's text comes from, and returns the answer as candidates for its merge base.
//!
//! | the text | candidates |
//! |---|---|
//! | was committed here, or saved while git did not hold its lock | none: it is an edit |
//! | is one that the cluster had, up to git's filters | that text |
//! | was pulled, merged or rebased | the cluster's texts since git's merge base |
//! | was saved over one of these before it was read | the same as for git's text |
//! | can't be explained, because git fails | the file waits |

use std::collections::BTreeSet;

use tokio::time::Instant;
use zyflow_machine::id::RecordId;
use zyflow_spec::{Known, align, diff, encode, parse};

use super::env::Env;
use super::file::File;
use super::git_activity::{ChangedBy, GitActivity, HeadMove, StashChange};
use super::git_observer::GitObserver;
use super::history::{self, History};
use super::host::{Disk as _, Host};
use super::wait::Wait;
use crate::cluster::{Cluster, ClusterError};
use crate::git::output::Conversion;
use crate::git::source::Source;
use crate::git::{GitError, Others, Repository};
use crate::path::FilePath;
use crate::reconcile::{By, FromGit, Side, Version, deleted_locally};
use crate::scan::Scanned;
use crate::status::FileState;
use crate::text::KnownText;

/// Past texts that are passed through git's filters. Each takes a process.
const FILTERED_MAX: usize = 16;

#[derive(Default)]
pub(super) struct Candidates {
    /// A past text that git has put on disk. It becomes a version.
    pub(super) version: Option<KnownText>,
    pub(super) from_git: Option<FromGit>,
}

#[derive(Debug, thiserror::Error)]
enum Error {
    #[error("it isn't known whether a person or git wrote this text; save the file again to make it an edit: {0}")]
    Git(#[from] GitError),
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    #[error("git has not finished")]
    Unfinished(Instant),
}

pub(super) fn candidates(
    env: &mut Env<impl Cluster, impl Host>,
    observer: &GitObserver,
    file: &mut File,
    others: Others<'_>,
    side: &Side,
    scanned: &Scanned,
    now: Instant,
) -> Result<Candidates, Wait> {
    let (Some(activity), Some((synced, versions @ [.., newest])), Side::Live { change, text: current }) =
        (file.unsynced.git.clone(), file.record.agreed(), side)
    else {
        return Ok(Candidates::default());
    };
    if synced != *change
        || newest.text.is(&scanned.text)
        || current.is(&scanned.text)
        || current.revision < file.needed_revision()
    {
        return Ok(Candidates::default());
    }
    let is_found = activity.head == HeadMove::NoneSinceLastRun;
    let is_save =
        !is_found && observer.changed_by(env, file, activity.since, now)? == ChangedBy::NotGit(Some(scanned.stamp));
    let staged_until = Some(activity.since + env.config.timing.git_hold).filter(|until| now < *until);
    let Some(git) = &mut env.git else { return Ok(Candidates::default()) };
    let mut inquiry = Inquiry {
        git,
        cluster: &*env.cluster,
        history: &mut file.history,
        others,
        activity,
        head: observer.traces().and_then(|traces| traces.commit.as_deref()),
        path: &file.path,
        scanned,
        change: *change,
        versions,
        newest: &newest.text,
        current,
    };
    match if is_found { inquiry.at_startup() } else { inquiry.after_commands(is_save, staged_until) } {
        // Git has answered about a later text.
        _ if env.disk.stamp(&file.path) != Some(scanned.stamp) => Err(Wait::Hold(now, FileState::Syncing)),
        Ok(candidates) => Ok(candidates),
        Err(Error::Unfinished(until)) => Err(Wait::Hold(until, FileState::Syncing)),
        Err(error) => Err(Wait::Retry(error.to_string())),
    }
}

/// A text that was committed here and overwritten by `local` before it was read. It must be synced first: a colleague
/// may pull and propose it, and a line that was reworded since would then exist twice.
pub(super) fn unread_commit(
    git: &mut impl Repository,
    file: &File,
    others: Others<'_>,
    side: &Side,
    local: &str,
) -> Option<String> {
    let activity = file.unsynced.git.as_ref().filter(|activity| activity.is_touched || activity.is_saved)?;
    if !matches!(activity.head, HeadMove::From(_) | HeadMove::FirstCommit)
        || matches!(side, Side::Live { text, .. } if text.is(local))
    {
        return None;
    }
    let (_, versions) = file.record.agreed()?;
    let text = git.text_at("HEAD", &file.path, others).ok()??;
    let is_unread = text != local && !versions.iter().any(|version| version.text.is(&text));
    (is_unread && git.is_committed_here(&file.path, activity.before(), others).ok()?).then_some(text)
}

struct Inquiry<'a, C, G> {
    git: &'a mut G,
    cluster: &'a C,
    history: &'a mut History,
    others: Others<'a>,
    activity: GitActivity,
    head: Option<&'a str>,
    path: &'a FilePath,
    scanned: &'a Scanned,
    change: RecordId,
    versions: &'a [Version],
    newest: &'a KnownText,
    /// The cluster's text.
    current: &'a KnownText,
}

impl<C: Cluster, G: Repository> Inquiry<'_, C, G> {
    /// HEAD's text is git's if the index still has its stamp, as after `git checkout -- FILE` but not after a save.
    fn at_startup(&mut self) -> Result<Candidates, Error> {
        let past = self.past(&self.scanned.text)?;
        let mut later = self.versions.iter().rev().take_while(|version| !version.text.is(&self.scanned.text));
        let is_restored = past.is_some()
            && later.any(|version| version.by != By::Writer)
            && self.git.source(self.path, self.others)? == Source::Head
            && self.git.is_as_known(self.path)?;
        Ok(Candidates { version: past.filter(|_| is_restored), from_git: None })
    }

    fn after_commands(&mut self, is_save: bool, staged_until: Option<Instant>) -> Result<Candidates, Error> {
        if is_save && self.pulled_text()?.is_none() {
            return Ok(Candidates::default());
        }
        let source = self.source()?;
        if self.activity.is_stash() {
            let written = self.git.text_at(self.activity.popped().unwrap_or("HEAD"), self.path, self.others)?;
            return match written.filter(|text| *text != self.scanned.text) {
                Some(text) => Ok(self.saved_over_past(&text)?.unwrap_or_default()),
                None => self.written_by_git(),
            };
        }
        match (source, self.activity.is_saved, staged_until) {
            // Git moves HEAD last. If HEAD has moved, that may have been an earlier command.
            (Source::Staged, false, Some(until)) => Err(Error::Unfinished(until)),
            (Source::Staged, ..) => Ok(Candidates::default()),
            (Source::Head, false, _) => self.written_by_git(),
            (Source::Head | Source::Saved, ..) => match self.pulled_text()? {
                Some(text) => self.merged(Some(&text)),
                None => Ok(Candidates::default()),
            },
        }
    }

    /// A stash's text counts as HEAD's, also after `git checkout STASH -- FILE`, which leaves no trace.
    fn source(&mut self) -> Result<Source, GitError> {
        let source = if self.activity.is_stash() { Source::Head } else { self.git.source(self.path, self.others)? };
        if source != Source::Head && !self.activity.is_saved {
            for stash in self.git.traces().stashes {
                if self.text_at(&stash.commit)?.as_ref() == Some(&self.scanned.text) {
                    self.activity.stash = StashChange::Popped(stash.commit);
                    return Ok(Source::Head);
                }
            }
        }
        Ok(source)
    }

    fn written_by_git(&mut self) -> Result<Candidates, Error> {
        let Some(past) = self.past_before_filters()? else { return self.merged(None) };
        let from_git = self.undeletion(&past)?;
        let is_version = from_git.is_none() && !self.is_committed_here()?;
        Ok(Candidates { version: is_version.then_some(past), from_git })
    }

    /// `None` if the cluster never had `text`.
    fn saved_over_past(&mut self, text: &str) -> Result<Option<Candidates>, Error> {
        let Some(past) = self.past(text)? else { return Ok(None) };
        Ok(Some(Candidates { from_git: self.undeletion(&past)?, version: Some(past) }))
    }

    /// Restoring a past text undoes local deletions, unless they are being stashed.
    fn undeletion(&mut self, past: &KnownText) -> Result<Option<FromGit>, GitError> {
        let deleted = deleted_locally(self.versions, self.current);
        let is_undeletion = past.blocks.iter().any(|known| deleted.contains(&known.id))
            && !(self.activity.is_stash() && self.text_at("HEAD")?.is_some_and(|text| past.is(&text)));
        Ok(is_undeletion.then(|| FromGit::Restored(past.clone())))
    }

    /// `overwritten` is git's text, if the file has been saved since.
    fn merged(&mut self, overwritten: Option<&str>) -> Result<Candidates, Error> {
        let Some(from) = self.activity.old_head().or(self.head).map(str::to_owned) else {
            return Ok(Candidates::default());
        };
        let before = self.text_at(&from)?.map_or(Ok(None), |text| self.past(&text))?;
        let text = overwritten.unwrap_or(&self.scanned.text);
        let edits = |base: &KnownText| diff(&base.blocks, &parse(text)).len();
        let is_committed_here = match self.is_committed_here() {
            // A local commit is closer to the newest version than to the old HEAD.
            Err(GitError::NoReflog) => {
                self.activity.is_saved || before.as_ref().is_none_or(|before| edits(self.newest) <= edits(before))
            }
            answer => answer?,
        };
        if is_committed_here {
            return Ok(Candidates::default());
        }
        if let Some(candidates) = overwritten.map_or(Ok(None), |text| self.saved_over_past(text))? {
            return Ok(candidates);
        }
        let forks = self.git.forks(&from)?;
        let merged = FromGit::Merged {
            text: text.to_owned(),
            before: before.unwrap_or_else(|| self.newest.clone()),
            history: self.history_since(&forks)?,
            fork_titles: self.titles(&self.activity.popped().map_or(forks, |stash| vec![format!("{stash}^")]))?,
        };
        Ok(Candidates { version: None, from_git: Some(merged) })
    }

    /// The cluster's texts since the oldest of these commits, oldest first.
    fn history_since(&mut self, commits: &[String]) -> Result<Vec<Version>, Error> {
        let texts = self.history.recent(self.cluster, self.change)?;
        let mut count = 0;
        for commit in commits {
            // A text that the cluster never had may be of any age.
            let age = self.text_at(commit)?.and_then(|text| texts.iter().rposition(|past| past.is(&text)));
            count = count.max(age.map_or(texts.len(), |age| age + 1));
        }
        Ok(texts
            .into_iter()
            .take(count)
            .rev()
            .chain([self.newest.clone()])
            .map(|text| Version { text, by: By::Us })
            .collect())
    }

    fn titles(&mut self, commits: &[String]) -> Result<Option<BTreeSet<String>>, GitError> {
        let mut titles = BTreeSet::new();
        for commit in commits {
            titles.extend(
                parse(&self.text_at(commit)?.unwrap_or_default()).blocks.iter().map(|block| block.title().to_owned()),
            );
        }
        Ok((!commits.is_empty()).then_some(titles))
    }

    /// HEAD's text, if the move of HEAD has changed it.
    fn pulled_text(&mut self) -> Result<Option<String>, GitError> {
        let (Some(old), Some(new)) = (self.activity.old_head(), self.head) else { return Ok(None) };
        let before = self.git.text_at(old, self.path, self.others)?;
        Ok(self.text_at(new)?.filter(|after| before.as_ref() != Some(after)))
    }

    /// The file's text with its ids, if git would store the same blob for it as for a past text.
    fn past_before_filters(&mut self) -> Result<Option<KnownText>, Error> {
        let Scanned { text: local, bytes, encoding, .. } = self.scanned;
        if let Some(past) = self.past(local)? {
            return Ok(Some(past));
        }
        let conversion = self.git.conversion(self.path, self.others)?;
        if conversion == Conversion::Nothing {
            return Ok(None);
        }
        let mut texts: Vec<_> = self.versions.iter().rev().map(|version| version.text.clone()).collect();
        for revision in self.cluster.revisions(self.change, FILTERED_MAX)? {
            texts.extend(history::text_at(self.cluster, self.change, revision)?);
        }
        let blob = (conversion == Conversion::Content).then(|| self.git.stored_as(self.path, bytes)).transpose()?;
        let mut compared = BTreeSet::new();
        for past in texts.iter().filter(|past| compared.insert(past.text())).take(FILTERED_MAX) {
            let is_same = match &blob {
                Some(blob) => self.git.stored_as(self.path, &encode(&past.text(), *encoding))? == *blob,
                None => past.text().lines().eq(local.lines()),
            };
            if is_same {
                return Ok(with_ids_of(past, local));
            }
        }
        Ok(None)
    }

    fn is_committed_here(&mut self) -> Result<bool, GitError> {
        Ok(!self.activity.is_stash() && self.git.is_committed_here(self.path, self.activity.before(), self.others)?)
    }

    fn past(&mut self, text: &str) -> Result<Option<KnownText>, ClusterError> {
        self.history.search(self.cluster, self.change, self.versions, text)
    }

    fn text_at(&mut self, commit: &str) -> Result<Option<String>, GitError> {
        self.git.text_at(commit, self.path, self.others)
    }
}

/// `None` if `text` has a block that `past` lacks.
fn with_ids_of(past: &KnownText, text: &str) -> Option<KnownText> {
    let document = parse(text);
    let ids: Option<Vec<RecordId>> = if past.blocks.len() == document.blocks.len() {
        Some(past.blocks.iter().map(|known| known.id).collect())
    } else {
        align(&past.blocks, &document).into_iter().collect()
    };
    let blocks = ids?.into_iter().zip(document.blocks).map(|(id, block)| Known { id, block }).collect();
    Some(KnownText { revision: past.revision, blocks })
}
