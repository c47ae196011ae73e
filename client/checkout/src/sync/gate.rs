//! Decides whether the checkout may be touched at all. It may not while it is paused, while git is in the middle of an
//! operation or on another branch, or while its folder is missing or being replaced.

use std::time::Duration;

use super::env::Env;
use super::host::{Disk, Host};
use crate::base::Binding;
use crate::beneath::Place;
use crate::cluster::Cluster;
use crate::git::{Branch, Repository, is_unbound, reason_to_pause};
use crate::path::TEMPORARY_PREFIX;
use crate::status::CheckoutStatus;

/// A new folder must be idle for this long, as a file created during `git clone` or `cp` would be in the way.
const FILLING: Duration = Duration::from_secs(2);

/// Whether the folder is the one that the checkout state describes, or a new clone, copy or backup in its place.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Folder {
    Same,
    Replaced,
    /// It was replaced, the old state is dropped, and its first sync is running.
    Resyncing,
}

#[derive(Debug)]
pub(super) struct Gate {
    pub(super) folder: Folder,
    closed_for: Option<String>,
    is_folder_lost: bool,
}

impl Gate {
    pub(super) fn new(folder: Folder) -> Self {
        Self { folder, closed_for: None, is_folder_lost: false }
    }

    pub(super) fn is_closed(&self) -> bool {
        self.closed_for.is_some()
    }

    pub(super) fn close(&mut self, reason: String) {
        self.closed_for = Some(reason);
    }

    /// Opens or closes the gate, and returns whether it has just opened.
    pub(super) fn update(&mut self, env: &mut Env<impl Cluster, impl Host>, binding: &Binding) -> bool {
        let reason = self.obstacle(env, binding);
        if reason != self.closed_for {
            tracing::info!(root = %env.config.root.display(), paused = reason, "checkout was paused or resumed");
        }
        self.is_folder_lost = reason.is_some() && (env.disk.place() != Place::Same || self.folder == Folder::Replaced);
        std::mem::replace(&mut self.closed_for, reason).is_some() && !self.is_closed()
    }

    /// Why nothing may be touched at this moment.
    pub(super) fn obstacle(&self, env: &mut Env<impl Cluster, impl Host>, binding: &Binding) -> Option<String> {
        let reason = if env.host.is_paused() {
            "paused by request"
        } else if env.host.only().is_none() && env.cluster.uses_git(&env.config.project).unwrap_or(false) {
            "the project is switching to the git workflow"
        } else if env.disk.place() != Place::Same {
            // A folder that was away has lost its watches.
            env.disk.forget(&env.config.root);
            "the folder is gone; it is synced again when it is back"
        } else if self.folder == Folder::Replaced && is_empty(&env.disk) {
            "an empty folder has replaced the checkout: it is synced once its files are back, or a new clone is there"
        } else if self.folder == Folder::Replaced && env.disk.moved_within(FILLING) {
            "the folder was replaced, and is still being filled"
        } else {
            let git = env.git.as_mut()?;
            let operation = git.operation().map(str::to_owned);
            return operation.or_else(|| {
                reason_to_pause(binding.branch.as_deref(), &git.head().branch.clone(), git.head_failure())
            });
        };
        Some(reason.to_owned())
    }

    pub(super) fn report(&self, status: &mut CheckoutStatus) {
        status.paused.clone_from(&self.closed_for);
        status.stopped = self.closed_for.clone().filter(|_| self.is_folder_lost);
    }
}

fn is_empty(disk: &impl Disk) -> bool {
    disk.entries("").unwrap_or_default().iter().all(|entry| entry.name.starts_with(TEMPORARY_PREFIX))
}

/// The branch to bind to, if the checkout has none yet or its branch was renamed.
pub(super) fn new_branch(git: &mut impl Repository, binding: &Binding) -> Option<String> {
    if git.operation().is_some() {
        return None;
    }
    let (head, is_known) = (git.head().clone(), git.head_failure().is_none());
    let (bound, Branch::On(branch)) = (binding.branch.as_deref(), &head.branch) else { return None };
    if bound == Some(branch) {
        return None;
    }
    let is_renamed = is_known && bound.is_some_and(|bound| git.is_renamed(bound, branch));
    (is_renamed || is_unbound(bound, binding.head.is_some(), &head, is_known)).then(|| branch.clone())
}
