//! What a command can say since level 5. [`super::Body`] is a released type and can't grow (docs/decisions.md#33).

use serde::{Deserialize, Serialize};

use super::Expected;
use crate::id::{EventId, RecordId};
use crate::record::Extent;

/// Qualifies a command's body, and adds steps that happen atomically with it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Extension {
    /// Distinguishes the workers of one person; may be empty.
    pub worker: String,
    /// The holder's name is enough to renew or release a claim.
    pub by_name: bool,
    /// Refuse the command unless this is the claim of each task that it claims, sets, comments on or releases.
    pub claim_id: Option<EventId>,
    /// The task that the queue offered, and the revision at which it was ready.
    pub offer: Option<Expected>,
    /// What the command's claims cover together.
    pub extent: Extent,
    /// Released tasks that are in progress become abandoned, however they were started.
    pub abandons: bool,
    /// Applied in order, after the body.
    pub steps: Vec<Step>,
}

impl Extension {
    /// Whether a cluster below level 5 can run the command without the extension.
    #[must_use]
    pub fn is_optional(&self) -> bool {
        self.claim_id.is_none() && self.offer.is_none() && self.extent == Extent::Task && self.steps.is_empty()
    }
}

/// A change that no [`super::Body`] can express.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Step {
    /// Changes the settings that are `Some`.
    Configure {
        /// The project.
        project: RecordId,
        /// See [`crate::record::Settings`].
        implied_order: Option<bool>,
        /// See [`crate::record::Settings`].
        strict_claims: Option<bool>,
    },
    /// Gives the `git` workflow to the project that the body creates.
    StartWithGit,
    /// See [`super::GitUpdate`].
    Git(super::GitUpdate),
    /// Replaces an account. Only nodes propose it, inside [`super::Body::Checked`], which detects concurrent changes.
    SetAccount(crate::record::Account),
    /// Changes what is `Some`, and creates a rollback point.
    EditProject {
        /// The project.
        project: RecordId,
        /// Its new name.
        name: Option<String>,
        /// Its new patterns.
        files: Option<Vec<String>>,
    },
    /// Deletes a project with its files, and creates a rollback point.
    DeleteProject(RecordId),
    /// Assigns the rollback point that the body creates to this project.
    PointFor(RecordId),
}
