//! Everything that a decision depends on.

use std::collections::BTreeSet;

use zyflow_machine::id::{RecordId, Revision};
use zyflow_spec::Strategies;

use super::version::Version;
use crate::text::KnownText;

/// The state of one file on both sides.
#[derive(Clone, Copy, Debug)]
pub struct Input<'a> {
    /// The path within the project.
    pub path: &'a str,
    /// The project.
    pub project: RecordId,
    /// The change that the file was synced with, and its versions, oldest first.
    pub agreed: Option<(RecordId, &'a [Version])>,
    /// The canonical text on disk; `None` if there is no file.
    pub local: Option<&'a str>,
    /// Where that text comes from.
    pub origin: Origin<'a>,
    /// The cluster's side.
    pub cluster: &'a Side,
    /// What to do with a file that has never been synced; `None` asks the user.
    pub take: Option<Take>,
    /// A missing file was deleted on purpose.
    pub is_deletion_confirmed: bool,
    /// How the project resolves conflicts.
    pub strategies: &'a Strategies,
}

impl<'a> Input<'a> {
    /// There are none if the change was deleted and created again, as its lines have new ids.
    pub(super) fn versions_of(&self, change: RecordId) -> &'a [Version] {
        self.agreed.filter(|(synced, _)| *synced == change).map_or(&[], |(_, versions)| versions)
    }
}

/// Where a local text comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin<'a> {
    /// A writer saved it.
    Saved,
    /// It was on disk when the checkout started.
    Found,
    /// It was saved into a file that a write-back replaced. That file's previous text is given, if it is known.
    Displaced(Option<&'a KnownText>),
    /// Git wrote it, or the text that it was saved over.
    Git(&'a FromGit),
}

/// The candidates that git adds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FromGit {
    /// Git restored this earlier text of the cluster.
    Restored(KnownText),
    /// Git pulled, merged or rebased.
    Merged {
        /// Its result.
        text: String,
        /// The file's text before that.
        before: KnownText,
        /// The cluster's texts since git's merge base, oldest first.
        history: Vec<Version>,
        /// The titles in git's merge base, if there is one.
        fork_titles: Option<BTreeSet<String>>,
    },
}

/// What to do with a file that differs from the cluster's and has never been synced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Take {
    /// The cluster's text replaces the file.
    Cluster,
    /// The file's text replaces the cluster's.
    Local,
    /// Keep the lines of both. If a line differs, keep the cluster's and record a conflict.
    Merge,
}

/// What the cluster has at a path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Side {
    /// No change has ever had this path.
    Absent,
    /// A deleted change.
    Deleted {
        /// Its id.
        change: RecordId,
        /// The revision that was read.
        at: Revision,
    },
    /// A live change.
    Live {
        /// Its id.
        change: RecordId,
        /// Its text.
        text: KnownText,
    },
}
