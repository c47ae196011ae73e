//! What git puts into the work tree is no edit of the person who ran it.
//!
//! ```text
//!   git pull:   work tree ─▶ index ─▶ HEAD            all of it is waited for, until git has left no new trace for a while
//! ```
//! What follows for a file that it may have changed is decided in `brought`.
//!
//! Twenty checkouts pull one commit at once: each proposes its edits, but as a compare-and-set on the whole change
//! ([`EditMode::Strict`]). One is accepted; the others are told to look again, find the text that they hold, and have nothing
//! to say. So a commit becomes one command, whoever pulls it.
//!
//! A text counts as git's only as long as the file's metadata is what it was when git was done: a later save is an edit, of the text that
//! git had put there if nobody had looked at that before.

use std::collections::BTreeMap;
use std::time::UNIX_EPOCH;

use tokio::time::Instant;
use zyflow_machine::command::{Body, EditMode};
use zyflow_machine::id::{RecordId, Revision};

use super::Rules;
use super::file::Changed;
use super::files::{Files, Mark};
use super::host::{Clock as _, Disk as _, Host, Repository as _};
use super::searched::{Past, Searched};
use crate::cluster::{Cluster, ClusterError};
use crate::git::source::Before;
use crate::git::{LastSeen, Trace, Traces};
use crate::path::FilePath;
use crate::plan::{By, Proposal, Shown};
use crate::scan::Stamp;
use crate::text::KnownText;
use crate::watch::Mode;

/// Most past texts of one change that are looked through for the one that git put back: a change has about 180 versions in the
/// longest history that was measured.
const RENDERINGS_MAX: usize = 256;

/// What hints tell of git's lock of the index.
#[derive(Debug, Default)]
pub(super) struct Lock {
    /// Nobody holds it. `false` also where that isn't known: before the first look, and after hints were lost.
    is_free: bool,
    /// The index as it was left when the lock was last let go.
    left: Option<Trace>,
}

impl Lock {
    pub(super) fn take(&mut self) {
        self.is_free = false;
    }

    pub(super) fn is_free(&self) -> bool {
        self.is_free
    }
}

/// What git did since everything was last looked at.
#[derive(Debug, Default)]
pub(super) struct Head {
    pub(super) lock: Lock,
    seen: Option<Traces>,
    /// Where HEAD stood before, and until when git must leave no new trace.
    moving: Option<Moving>,
    /// When each file stood in the work tree last, and which commit HEAD named then.
    there: BTreeMap<FilePath, LastSeen>,
}

#[derive(Debug)]
struct Moving {
    from: Traces,
    since: Instant,
    until: Instant,
}

/// How a file's text came there, if git put it there.
#[expect(clippy::struct_excessive_bools, reason = "independent facts about what git did")]
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Jump {
    /// The commit that HEAD named before; `None` = HEAD didn't move, or named none.
    pub(super) from: Option<String>,
    /// HEAD named no commit before.
    pub(super) is_first: bool,
    /// The file isn't what it was at the last look.
    is_touched: bool,
    /// A stash came or went: its text is in no commit of this branch.
    pub(super) is_stash: bool,
    /// The stash that was popped or dropped.
    pub(super) popped: Option<String>,
    /// It stood there at the first look of this run, and HEAD hadn't moved.
    pub(super) is_found: bool,
    /// The file's metadata when git was done.
    stamp: Option<Stamp>,
    /// When that was.
    pub(super) since: Instant,
    /// Up to when the cluster's texts were known here then.
    known: Option<Revision>,
    /// Somebody has saved the file since.
    pub(super) is_saved: bool,
}

impl Jump {
    /// Whether the file changed while git was at work.
    pub(super) fn is_touched(&self) -> bool {
        self.is_touched
    }

    /// Whether HEAD moved meanwhile.
    pub(super) fn is_move(&self) -> bool {
        self.from.is_some()
    }

    pub(super) fn before(&self) -> Before<'_> {
        match &self.from {
            Some(commit) => Before::Was(commit),
            None if self.is_first => Before::Nothing,
            None => Before::Same,
        }
    }
}

/// Texts that a change had, by their digest.
pub(super) type Renderings = BTreeMap<[u8; 32], Revision>;

impl Head {
    /// The commit that HEAD named at the last look; the outer `None` = nothing was looked at, or there is no git.
    pub(super) fn commit(&self) -> Option<&Option<String>> {
        self.seen.as_ref().map(|traces| &traces.commit)
    }

    /// When a file that is gone stood there last. `commit` is what HEAD named before this run.
    pub(super) fn last_seen(&mut self, path: &FilePath, commit: Option<&String>) -> &LastSeen {
        let before_this_run = || LastSeen { path: path.clone(), commit: commit.cloned(), at: None };
        self.there.entry(path.clone()).or_insert_with(before_this_run)
    }

    pub(super) fn due(&self) -> Option<Instant> {
        self.moving.as_ref().map(|moving| moving.until)
    }
}

impl<C: Cluster, H: Host> Rules<C, H> {
    /// Whether git has left no new trace for a while; when it has left some, every file may hold what it put there.
    pub(super) fn is_git_quiet(&mut self, now: Instant) -> bool {
        let Some(traces) = self.traces() else { return true };
        let (quiet, cap) = (self.config.timing.quiet, self.config.timing.quiet_cap);
        let before = self.head.seen.replace(traces.clone()).unwrap_or_else(|| {
            // While somebody holds the lock nothing is looked at.
            self.head.lock = Lock { is_free: true, left: traces.index };
            // The first look of this run: what HEAD was is remembered, the rest isn't.
            self.note_found(now);
            Traces { commit: self.binding.head.clone(), ..traces.clone() }
        });
        if before != traces {
            let (from, since) = match self.head.moving.take() {
                Some(moving) => (moving.from, moving.since),
                None => (before, now),
            };
            self.head.moving = Some(Moving { from, since, until: (now + quiet).min(since + cap) });
        }
        match &self.head.moving {
            None => true,
            Some(moving) if now < moving.until => false,
            Some(_) => {
                self.git_is_done(&traces, now);
                true
            }
        }
    }

    /// A hint tells that git let go of its lock.
    pub(super) fn git_unlocked(&mut self) {
        let left = self.git.as_mut().and_then(|git| git.traces().index);
        self.head.lock = Lock { is_free: true, left };
    }

    /// Who changed the file at `path`, as far as hints tell; `None` = the hint that git let go of its lock is still to come.
    pub(super) fn changed_by(&self, path: &FilePath, jump: &Jump, now: Instant) -> Option<Changed> {
        let changed = self.files.get(path).map(|file| file.writer.changed).unwrap_or_default();
        let index = self.head.seen.as_ref().and_then(|traces| traces.index);
        if changed == Changed::MaybeByGit || (index.is_some() && self.head.lock.left == index) {
            return Some(changed);
        }
        let folders = self.git.as_ref().map(H::Git::folders).unwrap_or_default();
        let is_heard =
            *self.disk.hints() == Mode::Watching && folders.iter().all(|folder| self.disk.is_watched(folder));
        let is_late = now >= jump.since + self.config.timing.git_hold;
        (!is_heard || is_late).then_some(Changed::Unheard)
    }

    /// Git may have been at work on any file before this run.
    fn note_found(&mut self, now: Instant) {
        for path in self.files.paths() {
            let stamp = self.stamp(&path);
            if let Some(file) = self.files.get_mut(&path) {
                file.jump = Some(Jump {
                    from: None,
                    is_first: false,
                    is_touched: stamp != file.seen.stamp,
                    is_stash: false,
                    popped: None,
                    is_found: true,
                    stamp,
                    since: now,
                    known: file.known_up_to(),
                    is_saved: false,
                });
            }
        }
    }

    /// Whether git has done nothing since it was last looked at. Asked *after* a file was read and git was asked about it: git holds
    /// its lock while it writes the work tree and leaves a trace before it lets go, so a text that it put there is never taken for
    /// somebody's save.
    pub(super) fn is_git_still(&mut self) -> bool {
        if self.git.is_none() {
            return true;
        }
        let is_open = self.reason_to_keep_still().is_none();
        let traces = self.traces();
        is_open && self.head.seen == traces
    }

    /// What git did last; `None` = there is no repository. Where git doesn't say which commit HEAD names, it is the one that was known last.
    fn traces(&mut self) -> Option<Traces> {
        let git = self.git.as_mut()?;
        let mut traces = git.traces();
        if traces.commit.is_none() && git.head_failure().is_some() {
            traces.commit.clone_from(&self.binding.head);
        }
        Some(traces)
    }

    fn git_is_done(&mut self, traces: &Traces, now: Instant) {
        let Some(Moving { from, .. }) = self.head.moving.take() else { return };
        self.taken.git_moved();
        if let Some(git) = &mut self.git {
            git.work_tree_moved();
        }
        let is_head_moved = from.commit != traces.commit;
        let is_first = is_head_moved && from.commit.is_none();
        let before = from.commit.filter(|_| is_head_moved);
        let is_stash = from.stashes != traces.stashes;
        let popped =
            from.stashes.iter().find(|stash| !traces.stashes.contains(stash)).map(|stash| stash.commit.clone());
        for path in self.files.paths() {
            let stamp = self.stamp(&path);
            if let Some(file) = self.files.get_mut(&path) {
                // What git did before to the same text still counts, and first: a pull or a commit, and then a refresh of the index or a
                // commit of another file.
                let old = file.jump.take().filter(|old| old.stamp == stamp);
                let is_found = !is_head_moved && old.as_ref().is_some_and(|old| old.is_found);
                let from = old.as_ref().and_then(|old| old.from.clone()).or_else(|| before.clone());
                let is_first = from.is_none() && (is_first || old.as_ref().is_some_and(|old| old.is_first));
                let is_stash = is_stash || old.as_ref().is_some_and(|old| old.is_stash);
                let popped = popped.clone().or_else(|| old.as_ref().and_then(|old| old.popped.clone()));
                let (since, is_touched) = (old.map_or(now, |old| old.since), stamp != file.seen.stamp);
                let known = file.known_up_to();
                let is_saved = false;
                file.jump = Some(Jump {
                    from,
                    is_first,
                    is_touched,
                    is_stash,
                    popped,
                    is_found,
                    stamp,
                    since,
                    known,
                    is_saved,
                });
                file.due_now(now);
            }
        }
        self.walks.all_at(now);
    }

    /// Stores where HEAD stands, once no file is on its way any more that git may have put there: after a crash before that, its move is
    /// seen again.
    pub(super) fn remember_head(&mut self) {
        let Some(commit) = self.head.commit().filter(|commit| **commit != self.binding.head) else { return };
        if self.head.moving.is_none() && !self.files.is_any(Mark::Pulled) {
            self.binding.head.clone_from(commit);
            self.remember_binding();
        }
    }

    /// The text of a change at a revision. No answer from the cluster is an error, not `None`: the text may still exist.
    pub(super) fn text_at(&self, change: RecordId, revision: Revision) -> Past {
        let document = match self.cluster.document(change, Some(revision)) {
            Ok(document) => document.filter(|document| !document.deleted),
            Err(error @ (ClusterError::Unavailable(_) | ClusterError::Read(_) | ClusterError::Refused(_))) => {
                return Err(error);
            }
            Err(ClusterError::NotKept(reason)) => {
                tracing::debug!(%change, reason, "cannot use a past version as the merge base");
                None
            }
        };
        Ok(document.map(|document| KnownText { revision, blocks: document.blocks }))
    }

    /// `text` as the cluster had it once: among the shown texts, those that this run has seen, or those that the cluster still
    /// knows.
    pub(super) fn past(
        &mut self,
        path: &FilePath,
        change: RecordId,
        text: &str,
    ) -> Result<Option<Shown>, ClusterError> {
        let Some(file) = self.files.get(path) else { return Ok(None) };
        if let Some(past) = file.record.shown.iter().rfind(|past| past.text.text() == text) {
            return Ok(Some(past.clone()));
        }
        let seen = file.renderings.get(blake3::hash(text.as_bytes()).as_bytes()).copied();
        let found = if let Some(revision) = seen {
            self.text_at(change, revision)?.filter(|known| known.text() == text)
        } else {
            let revisions = self.cluster.revisions(change, RENDERINGS_MAX)?;
            self.with_searched(path, |rules, searched| {
                searched.find((change, &revisions), text, |revision| rules.text_at(change, revision))
            })?
        };
        Ok(found.map(|text| Shown { text, by: By::Us }))
    }

    /// Reads past texts of a file, with what earlier looks have read of them.
    pub(super) fn with_searched<T>(&mut self, path: &FilePath, read: impl FnOnce(&Self, &mut Searched) -> T) -> T {
        let searched = self.files.get_mut(path).map(|file| std::mem::take(&mut file.searched));
        let mut searched = searched.unwrap_or_default();
        let found = read(self, &mut searched);
        if let Some(file) = self.files.get_mut(path) {
            file.searched = searched;
        }
        found
    }

    /// Remembers what the cluster's text of a file was.
    pub(super) fn note_rendering(&mut self, path: &FilePath, text: &KnownText) {
        if self.git.is_none() {
            return;
        }
        let Some(file) = self.files.get_mut(path) else { return };
        if file.renderings.len() >= RENDERINGS_MAX {
            let oldest = file.renderings.iter().min_by_key(|(_, revision)| **revision).map(|(digest, _)| *digest);
            oldest.and_then(|digest| file.renderings.remove(&digest));
        }
        file.renderings.insert(*blake3::hash(text.text().as_bytes()).as_bytes(), text.revision);
    }

    /// The file was looked at: if it was saved since git was done, git has no part in it any more, unless it was saved over what HEAD brought.
    pub(super) fn note_save(&mut self, path: &FilePath, stamp: Option<Stamp>) {
        if let (Some(_), Some(seen)) = (stamp, &self.head.seen) {
            let at = self.clock.time().duration_since(UNIX_EPOCH).map(|since| since.as_secs()).ok();
            self.head.there.insert(path.clone(), LastSeen { path: path.clone(), commit: seen.commit.clone(), at });
            self.taken.came_back(path);
        }
        let Some(file) = self.files.get_mut(path) else { return };
        let known = file.known_up_to();
        if let Some(jump) = file.jump.as_mut().filter(|jump| jump.stamp != stamp) {
            jump.is_saved = true;
            if (jump.from.is_none() && !jump.is_stash) || jump.known != known {
                file.jump = None;
            }
        }
    }

    /// What everybody who pulls a commit, or goes on after a restore, proposes alike must be accepted once.
    pub(super) fn fold_pulls(&self, path: &FilePath, proposal: &mut Proposal) {
        let is_jump =
            self.files.get(path).is_some_and(|file| file.jump.as_ref().is_some_and(|jump| jump.from.is_some()));
        if (is_jump || self.is_at_cut(path))
            && let Body::Edit { mode, .. } = &mut proposal.body
        {
            *mode = EditMode::Strict;
        }
    }
}

/// The files that changed while git was at work and weren't looked at since: what is asked about one is asked about all.
pub(super) fn touched(files: &Files) -> impl Fn() -> Vec<FilePath> {
    || files.marked(Mark::Touched).map(|(path, _)| path.clone()).collect()
}
