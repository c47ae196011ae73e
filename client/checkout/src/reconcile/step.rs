//! The result of a decision.

use zyflow_machine::command::Body;
use zyflow_machine::id::{RecordId, Revision};

use crate::text::KnownText;

/// What to do next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Nothing: the file is in sync.
    Settled,
    /// Both sides have the same text: store it as the newest version.
    Learn {
        /// The change.
        change: RecordId,
        /// The text.
        text: KnownText,
    },
    /// Send a command.
    Propose(Box<Proposal>),
    /// Replace or create the file.
    Write {
        /// The change.
        change: RecordId,
        /// The text on disk, if it should become a version first.
        seen: Option<KnownText>,
        /// The cluster's text.
        text: KnownText,
    },
    /// Remove the file: the change is deleted, and the file has no new edit.
    Remove,
    /// Drop the sync state: the file is gone on both sides.
    Forget,
    /// The file is missing: find out whether it was deleted on purpose.
    AwaitDeletion,
    /// Ask the user for a [`super::Take`].
    NeedsTake,
    /// Wait: the cluster's side is older than the merge base.
    Behind {
        /// The revision to wait for.
        need: Revision,
    },
}

impl Step {
    /// Takes the cluster's text, for a file that has no new edit.
    pub(super) fn adopt(change: RecordId, local: Option<&str>, seen: Option<KnownText>, cluster: &KnownText) -> Self {
        let text = cluster.clone();
        if local.is_some_and(|local| text.is(local)) {
            Self::Learn { change, text }
        } else {
            Self::Write { change, seen, text }
        }
    }
}

/// A command that brings local edits to the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proposal {
    /// The command.
    pub body: Body,
    /// The local text; `None` for a deletion or move.
    pub text: Option<String>,
    /// The id of each of its blocks. The n-th `None` is the n-th block that the command creates.
    pub ids: Vec<Option<RecordId>>,
    /// The text that the edits are relative to.
    pub base: Option<KnownText>,
}

impl From<Body> for Proposal {
    fn from(body: Body) -> Self {
        Self { body, text: None, ids: Vec::new(), base: None }
    }
}
