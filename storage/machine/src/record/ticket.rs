//! Which worker made a task's latest claim, and how. A [`super::Claim`] itself names only a person.

use serde::{Deserialize, Serialize};

use super::{Attached, Status, TaskFields};
use crate::id::{EventId, RecordId, Revision};
use crate::view::View;

/// The details of a task's latest claim. It outlives the claim, and the next claim replaces it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Ticket {
    /// The claim id. Renewals keep it, and a later claim has a greater one.
    pub id: EventId,
    /// The claim's holder.
    pub holder: String,
    /// Whose certificate or token made the claim.
    pub user: String,
    /// The worker id; empty if the client sent none.
    pub worker: String,
    /// The holder's other workers can't adopt the claim.
    pub is_exclusive: bool,
    /// The queue handed the task out, and takes it back when the claim ends.
    pub is_from_queue: bool,
    /// The assignee that the queue has set, and when. That is not a manual assignment.
    pub queue_assignee: Option<(String, Revision)>,
    /// What was claimed.
    pub extent: Extent,
}

/// What a claim covers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Extent {
    /// One task.
    #[default]
    Task,
    /// The tasks under one heading.
    Section,
    /// The tasks of one file.
    File,
}

impl Ticket {
    pub(crate) const KEY: &[u8] = b"ticket";

    /// Reads a task's ticket.
    ///
    /// # Errors
    /// If the view can't be read.
    pub fn read<V: View>(view: &V, task: RecordId) -> Result<Option<Self>, V::Error> {
        Ok(Self::of(Attached::read(view, task, Self::KEY)?))
    }

    pub(crate) fn of(attached: Option<Attached>) -> Option<Self> {
        if let Some(Attached::Ticket(ticket)) = attached { Some(ticket) } else { None }
    }

    /// Whether the claim counts as that of `worker`, who has the holder's name. A client without a worker id has
    /// only its name.
    #[must_use]
    pub fn admits(&self, worker: &str) -> bool {
        !self.is_exclusive || worker.is_empty() || self.worker.is_empty() || self.worker == worker
    }

    /// Whether the task is part of a claimed section or file, and has not been handed out yet.
    #[must_use]
    pub fn is_reservation(&self) -> bool {
        self.extent != Extent::Task && !self.is_from_queue
    }

    /// Whether the task is abandoned once it has no live claim. Setting it in progress by hand later prevents that.
    #[must_use]
    pub fn returns_to_queue(&self, task: &TaskFields) -> bool {
        self.is_from_queue
            && task.status.value == Status::InProgress
            && (task.claim.value.is_some() || task.status.at <= task.claim.at)
    }

    /// Whether the task's assignee is the one that the queue has set.
    #[must_use]
    pub fn explains_assignee(&self, task: &TaskFields) -> bool {
        self.queue_assignee.as_ref().is_some_and(|(name, at)| {
            // Cutting and pasting a line sets all of its fields again, including the claim.
            task.assignee.value.as_ref() == Some(name) && task.assignee.at <= task.claim.at.max(*at)
        })
    }
}
