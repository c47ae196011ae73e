//! Notices git commands by their traces, waits until they end, and tells each file what git may have done to it.
//!
//! Git writes the work tree, then the index, then HEAD. It holds its lock while it writes the work tree, and leaves a
//! trace before it releases the lock. So a text that was read between two equal traces is not a new text of git's.

use std::collections::BTreeMap;
use std::time::UNIX_EPOCH;

use tokio::time::Instant;

use super::env::Env;
use super::file::File;
use super::files::Files;
use super::git_activity::{ChangedBy, GitActivity, HeadMove, StashChange};
use super::host::{Clock, Disk, Host};
use super::wait::Wait;
use crate::base::Binding;
use crate::cluster::Cluster;
use crate::git::{LastSeen, Repository, Trace, Traces};
use crate::path::FilePath;
use crate::status::FileState;
use crate::watch::Mode;

#[derive(Debug, Default)]
pub(super) struct GitObserver {
    traces: Option<Traces>,
    running: Option<Running>,
    /// `false` also if it is unknown.
    is_lock_free: bool,
    /// The index when the lock was last released.
    unlocked_index: Option<Trace>,
    last_seen: BTreeMap<FilePath, LastSeen>,
}

/// A debounced series of commands.
#[derive(Debug)]
struct Running {
    from: Traces,
    since: Instant,
    until: Instant,
}

impl GitObserver {
    /// While git is running, when to poll again. No file is read until then.
    pub(super) fn busy_until(&self) -> Option<Instant> {
        self.running.as_ref().map(|running| running.until)
    }

    /// `None` without a repository, and before the first poll.
    pub(super) fn traces(&self) -> Option<&Traces> {
        self.traces.as_ref()
    }

    pub(super) fn is_lock_free(&self) -> bool {
        self.is_lock_free
    }

    pub(super) fn on_lock(&mut self) {
        self.is_lock_free = false;
    }

    pub(super) fn on_unlock(&mut self, git: Option<&mut impl Repository>) {
        (self.is_lock_free, self.unlocked_index) = (true, git.and_then(|git| git.traces().index));
    }

    pub(super) fn on_lost_events(&mut self) {
        (self.is_lock_free, self.unlocked_index) = (false, None);
    }

    /// Reads git's traces, and returns whether commands have just finished.
    pub(super) fn poll(
        &mut self,
        env: &mut Env<impl Cluster, impl Host>,
        binding: &Binding,
        files: &mut Files,
        now: Instant,
    ) -> bool {
        let (Some(git), timing) = (&mut env.git, env.config.timing) else { return false };
        let traces = read_traces(git, binding);
        let before = self.traces.replace(traces.clone()).unwrap_or_else(|| {
            // The gate is open, so the lock is free.
            (self.is_lock_free, self.unlocked_index) = (true, traces.index);
            notify(files, &env.disk, &HeadMove::NoneSinceLastRun, &StashChange::None, now);
            Traces { commit: binding.head.clone(), ..traces.clone() }
        });
        if before != traces {
            let running = self.running.get_or_insert(Running { from: before, since: now, until: now });
            running.until = (now + timing.quiet).min(running.since + timing.quiet_cap);
        }
        let Some(Running { from, .. }) = self.running.take_if(|running| running.until <= now) else { return false };
        git.work_tree_moved();
        notify(files, &env.disk, &HeadMove::between(&from, &traces), &StashChange::between(&from, &traces), now);
        true
    }

    /// Whether git has left no trace since the last poll.
    pub(super) fn is_current(&self, git: &mut impl Repository, binding: &Binding) -> bool {
        self.traces == Some(read_traces(git, binding))
    }

    /// Who changed a file. It waits if the event for the release of git's lock is still to come.
    pub(super) fn changed_by(
        &self,
        env: &Env<impl Cluster, impl Host>,
        file: &File,
        since: Instant,
        now: Instant,
    ) -> Result<ChangedBy, Wait> {
        let index = self.traces.as_ref().and_then(|traces| traces.index);
        if file.unsynced.changed_by == ChangedBy::MaybeGit || (index.is_some() && self.unlocked_index == index) {
            return Ok(file.unsynced.changed_by);
        }
        let mut folders = env.git.iter().flat_map(Repository::folders);
        let has_events = *env.disk.hints() == Mode::Watching && folders.all(|folder| env.disk.is_watched(&folder));
        if has_events && now < since + env.config.timing.git_hold {
            return Err(Wait::Hold(now + env.config.timing.quiet, FileState::Syncing));
        }
        Ok(ChangedBy::Unknown)
    }

    pub(super) fn on_read(&mut self, file: &mut File, clock: &impl Clock) {
        let (stamp, revision) = (file.capture.last().stamp, file.revision());
        if let (Some(_), Some(traces)) = (stamp, &self.traces) {
            let at = clock.time().duration_since(UNIX_EPOCH).map(|since| since.as_secs()).ok();
            self.last_seen
                .insert(file.path.clone(), LastSeen { path: file.path.clone(), commit: traces.commit.clone(), at });
        }
        file.unsynced.git = file.unsynced.git.take().and_then(|activity| activity.on_read(stamp, revision));
    }

    /// When a missing file last existed.
    pub(super) fn last_seen(&mut self, path: &FilePath, binding: &Binding) -> LastSeen {
        let before_this_run = || LastSeen { path: path.clone(), commit: binding.head.clone(), at: None };
        self.last_seen.entry(path.clone()).or_insert_with(before_this_run).clone()
    }
}

/// If git can't report HEAD, it is assumed not to have moved.
fn read_traces(git: &mut impl Repository, binding: &Binding) -> Traces {
    let mut traces = git.traces();
    if traces.commit.is_none() && git.head_failure().is_some() {
        traces.commit.clone_from(&binding.head);
    }
    traces
}

fn notify(files: &mut Files, disk: &impl Disk, head: &HeadMove, stash: &StashChange, now: Instant) {
    for path in files.paths(|_| true) {
        let (stamp, head, stash) = (disk.stamp(&path), head.clone(), stash.clone());
        files.update(&path, |file| {
            let (revision, is_touched) = (file.revision(), stamp != file.capture.last().stamp);
            let earlier = file.unsynced.git.take().filter(|_| head != HeadMove::NoneSinceLastRun);
            let activity = GitActivity { head, stash, since: now, stamp, revision, is_touched, is_saved: false };
            file.unsynced.git = Some(activity.after(earlier));
            file.progress.schedule(now);
        });
    }
}
