//! Attachments: data that belongs to a record whose released type can't get new fields (docs/decisions.md#33).
//!
//! An attachment is a row of its own, so it is versioned, hashed and backed up like any other. It has no events, and
//! rollbacks leave it alone. Since level 5.

use serde::{Deserialize, Serialize};

use super::{Account, Branch, Overlay, Record, Redactions, RowKind, Ticket, Trunk, TrunkFile};
use crate::id::RecordId;
use crate::view::{Stored, View};

/// Further data of a record.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attachment {
    /// The record that it belongs to.
    pub owner: RecordId,
    /// The data.
    pub value: Attached,
}

/// The data of an attachment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Attached {
    /// Of a project.
    Settings(Settings),
    /// Of a task.
    Ticket(Ticket),
    /// Of a project.
    Trunk(Trunk),
    /// Of a project.
    Branch(Branch),
    /// Of a change.
    TrunkFile(TrunkFile),
    /// Of a change.
    Overlay(Box<Overlay>),
    /// Of the cluster.
    Account(Account),
    /// Of the cluster.
    Redactions(Redactions),
    /// Of a large change: the bytes of its text.
    FileSize(usize),
    /// Of a rollback point: the project that it was created for.
    Project(RecordId),
    /// Of a change.
    Transfer(super::Transfer),
}

impl Attached {
    pub(crate) const FILE_SIZE_KEY: &[u8] = b"size";
    pub(crate) const PROJECT_KEY: &[u8] = b"project";

    /// The project that a rollback point was created for.
    ///
    /// # Errors
    /// If the view can't be read.
    pub fn project_of<V: View>(view: &V, point: RecordId) -> Result<Option<RecordId>, V::Error> {
        Ok(if let Some(Self::Project(project)) = Self::read(view, point, Self::PROJECT_KEY)? {
            Some(project)
        } else {
            None
        })
    }

    /// Identifies the attachment among those of its owner.
    #[must_use]
    pub fn key(&self) -> Vec<u8> {
        match self {
            Self::Settings(_) => Settings::KEY.to_vec(),
            Self::Ticket(_) => Ticket::KEY.to_vec(),
            Self::Trunk(_) => Trunk::KEY.to_vec(),
            Self::Branch(branch) => branch.id.key(),
            Self::TrunkFile(_) => TrunkFile::KEY.to_vec(),
            Self::Overlay(_) => Overlay::KEY.to_vec(),
            Self::Account(account) => Account::key(&account.name),
            Self::Redactions(_) => Redactions::KEY.to_vec(),
            Self::FileSize(_) => Self::FILE_SIZE_KEY.to_vec(),
            Self::Project(_) => Self::PROJECT_KEY.to_vec(),
            Self::Transfer(transfer) => super::Transfer::key(transfer.task),
        }
    }

    /// The data in a row, if that is a live attachment.
    #[must_use]
    pub fn of(stored: &Stored) -> Option<&Self> {
        if let Some(Record::Attachment(attachment)) = &stored.record { Some(&attachment.value) } else { None }
    }

    /// Reads an attachment.
    ///
    /// # Errors
    /// If the view can't be read.
    pub fn read<V: View>(view: &V, owner: RecordId, key: &[u8]) -> Result<Option<Self>, V::Error> {
        let Some(id) = view.find(RowKind::Attachment, owner, key)? else { return Ok(None) };
        Ok(view.get(id)?.as_deref().and_then(Self::of).cloned())
    }
}

/// A project's settings. The default applies to projects that were created before level 5.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Settings {
    /// Phases, `[P]` marks and waves make tasks wait.
    pub implied_order: bool,
    /// A command can't finish a task that another worker has claimed.
    pub strict_claims: bool,
    /// The workflow is `git`, and not `live`.
    pub git_workflow: bool,
    /// The patterns that the project was created with, if they were changed since.
    pub original_files: Option<Vec<String>>,
}

impl Settings {
    pub(crate) const KEY: &[u8] = b"settings";

    /// Reads a project's settings.
    ///
    /// # Errors
    /// If the view can't be read.
    pub fn read<V: View>(view: &V, project: RecordId) -> Result<Self, V::Error> {
        Ok(Self::of(Attached::read(view, project, Self::KEY)?))
    }

    pub(crate) fn of(attached: Option<Attached>) -> Self {
        if let Some(Attached::Settings(settings)) = attached { settings } else { Self::default() }
    }
}
