//! Whether the checkout may be touched at all right now: not while a person paused it, while git is in the middle of something, on
//! another branch than the bound one, or when the folder itself is gone.

use tokio::time::Instant;

use super::Rules;
use super::head::Head;
use super::host::{Disk as _, Host, Repository as _};
use super::other_folder::Folder;
use crate::beneath;
use crate::cluster::Cluster;
use crate::git::{Branch, is_unbound, reason_to_pause};

/// Open, or closed for a reason.
#[derive(Debug, Default)]
pub(super) struct Gate {
    reason: Option<String>,
    /// The folder is gone, or another one stands there that isn't synced yet: nobody asked for that.
    pub(super) is_lost: bool,
}

impl Gate {
    pub(super) fn reason(&self) -> Option<&str> {
        self.reason.as_deref()
    }

    pub(super) fn is_closed(&self) -> bool {
        self.reason.is_some()
    }

    pub(super) fn close(&mut self, reason: String) {
        self.reason = Some(reason);
    }
}

impl<C: Cluster, H: Host> Rules<C, H> {
    /// Whether anything may be looked at. After the gate was closed everything is looked at anew.
    pub(super) fn pass_gate(&mut self, now: Instant) -> bool {
        self.find_repository(now);
        let reason = self.reason_to_keep_still();
        if reason != self.gate.reason {
            tracing::info!(root = %self.config.root.display(), paused = reason, "checkout was paused or resumed");
        }
        let was_closed = std::mem::replace(&mut self.gate.reason, reason).is_some();
        if was_closed && self.gate.reason.is_none() {
            self.walks.read_all(now);
            self.news.is_list_due = true;
        }
        self.gate.is_lost =
            self.gate.is_closed() && (self.disk.place() != beneath::Place::Same || self.folder == Folder::Other);
        self.gate.reason.is_none()
    }

    /// Why nothing may be touched, if so.
    pub(super) fn reason_to_keep_still(&mut self) -> Option<String> {
        if self.host.is_paused() {
            return Some("paused by request".to_owned());
        }
        if self.host.only().is_none() && self.cluster.uses_git(&self.config.project).unwrap_or(false) {
            return Some("the project is switching to the git workflow".to_owned());
        }
        if self.disk.place() != beneath::Place::Same {
            // A folder that was away has lost its watches.
            self.disk.forget(&self.config.root);
            return Some("the folder is gone; it is synced again when it is back".to_owned());
        }
        if let Some(reason) = self.wait_for_folder() {
            return Some(reason);
        }
        let git = self.git.as_mut()?;
        if let Some(operation) = git.operation() {
            return Some(operation.to_owned());
        }
        let branch = git.head().branch.clone();
        reason_to_pause(self.binding.branch.as_deref(), &branch, git.head_failure())
    }

    /// Notices a repository that was made, moved or removed since the last look, and binds the checkout to a branch where it isn't yet.
    fn find_repository(&mut self, now: Instant) {
        if !self.host.is_same_repository(self.git.as_ref()) {
            self.git = self.host.open_repository();
            tracing::info!(root = %self.config.root.display(), is_there = self.git.is_some(), "the repository was replaced");
            self.head = Head::default();
            self.walks.read_all(now);
        }
        let Some(git) = &mut self.git else { return };
        if git.operation().is_some() {
            return;
        }
        let (head, is_answered) = (git.head().clone(), git.head_failure().is_none());
        let (bound, Branch::On(branch)) = (self.binding.branch.as_deref(), &head.branch) else { return };
        if bound == Some(branch.as_str()) {
            return;
        }
        let is_renamed = is_answered && bound.is_some_and(|bound| git.is_renamed(bound, branch));
        if is_renamed || is_unbound(bound, self.binding.head.is_some(), &head, is_answered) {
            tracing::info!(root = %self.config.root.display(), branch, "the checkout is bound to a branch");
            self.binding.branch = Some(branch.clone());
            self.remember_binding();
        }
    }
}
