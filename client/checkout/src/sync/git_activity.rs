//! What is known about git's part in one file's latest change.

use tokio::time::Instant;
use zyflow_machine::id::Revision;

use crate::git::Traces;
use crate::git::source::Before;
use crate::scan::Stamp;

/// Who has changed a file since it was in sync, according to the order of file events.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum ChangedBy {
    #[default]
    Unknown,
    /// Git did not hold its lock. This is the file's stamp afterwards.
    NotGit(Option<Stamp>),
    MaybeGit,
}

impl ChangedBy {
    pub(super) fn on_event(&mut self, stamp: Option<Stamp>, is_lock_free: bool) {
        *self = if is_lock_free && *self != Self::MaybeGit { Self::NotGit(stamp) } else { Self::MaybeGit };
    }
}

/// Git commands that may have written a file.
#[derive(Clone, Debug)]
pub(super) struct GitActivity {
    pub(super) head: HeadMove,
    pub(super) stash: StashChange,
    /// When git finished.
    pub(super) since: Instant,
    /// The file's stamp then.
    pub(super) stamp: Option<Stamp>,
    /// The revision of its newest version then.
    pub(super) revision: Option<Revision>,
    /// The file changed while git ran.
    pub(super) is_touched: bool,
    /// The file changed afterwards.
    pub(super) is_saved: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum HeadMove {
    /// HEAD is where the last run left it. Git may have done anything else since.
    NoneSinceLastRun,
    None,
    FirstCommit,
    From(String),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum StashChange {
    None,
    Pushed,
    /// This stash was popped, dropped or checked out.
    Popped(String),
}

impl HeadMove {
    pub(super) fn between(old: &Traces, new: &Traces) -> Self {
        if old.commit == new.commit { Self::None } else { old.commit.clone().map_or(Self::FirstCommit, Self::From) }
    }
}

impl StashChange {
    pub(super) fn between(old: &Traces, new: &Traces) -> Self {
        match old.stashes.iter().find(|stash| !new.stashes.contains(stash)) {
            Some(stash) => Self::Popped(stash.commit.clone()),
            None if old.stashes == new.stashes => Self::None,
            None => Self::Pushed,
        }
    }
}

impl GitActivity {
    /// Includes earlier commands if the file has not changed since, such as a pull before a refresh of the index.
    pub(super) fn after(self, earlier: Option<Self>) -> Self {
        let Some(earlier) = earlier.filter(|earlier| earlier.stamp == self.stamp) else { return self };
        let head = match (earlier.head, self.head) {
            (head @ HeadMove::From(_), _) | (head, HeadMove::None) | (_, head) => head,
        };
        let stash = match (earlier.stash, self.stash) {
            (stash @ StashChange::Popped(_), StashChange::Pushed) | (stash, StashChange::None) | (_, stash) => stash,
        };
        Self { head, stash, since: earlier.since, ..self }
    }

    /// Records a read. After a save, git matters only if it had brought a text that is not synced yet.
    pub(super) fn on_read(mut self, stamp: Option<Stamp>, revision: Option<Revision>) -> Option<Self> {
        self.is_saved |= self.stamp != stamp;
        (self.stamp == stamp || (self.brings_text() && self.revision == revision)).then_some(self)
    }

    /// Whether git may have written another text than the one that HEAD had.
    pub(super) fn brings_text(&self) -> bool {
        self.old_head().is_some() || self.is_stash()
    }

    pub(super) fn is_stash(&self) -> bool {
        self.stash != StashChange::None
    }

    pub(super) fn popped(&self) -> Option<&str> {
        if let StashChange::Popped(commit) = &self.stash { Some(commit) } else { None }
    }

    pub(super) fn old_head(&self) -> Option<&str> {
        if let HeadMove::From(commit) = &self.head { Some(commit) } else { None }
    }

    pub(super) fn before(&self) -> Before<'_> {
        match &self.head {
            HeadMove::From(commit) => Before::Was(commit),
            HeadMove::FirstCommit => Before::Nothing,
            HeadMove::None | HeadMove::NoneSinceLastRun => Before::Same,
        }
    }
}
