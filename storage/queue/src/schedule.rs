//! The tasks that may be ready, in the order in which they are offered.
//!
//! A search parks each blocked task that it meets, until its blocker changes or its time comes. So finishing a task
//! costs as much as it unblocks, and not as much as the project is large. Waking a task too early is harmless,
//! because every offer is checked against the definition of "ready".

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use zyflow_machine::id::{ClusterTime, EventId, RecordId};
use zyflow_machine::record::Status;

use crate::ready::Obstacle;
use crate::task::{NEVER, Task, Urgency};
use crate::{File, Queue, Worker};

/// A project, and the assignee of the tasks. A worker reads two lanes of a project: its own and the unassigned one.
pub(crate) type Lane = (RecordId, Option<String>);

/// A task's place in its lane.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Rank {
    pub(crate) urgency: Urgency,
    pub(crate) path: Arc<str>,
    pub(crate) position: usize,
}

#[derive(Debug, Default)]
pub(crate) struct Schedule {
    /// Contains every ready task. The task's id is in the key, as two files can briefly share a path during an update.
    pub(crate) lanes: BTreeMap<Lane, BTreeSet<(Rank, RecordId)>>,
    /// Parked tasks, by the task whose change wakes them.
    parked: BTreeMap<RecordId, BTreeSet<RecordId>>,
    /// When a claim or a deferral ends.
    timers: BTreeSet<(ClusterTime, RecordId)>,
    /// Tasks that this node has just offered, and until when it expects their claims.
    pub(crate) offers: BTreeMap<RecordId, (Worker, ClusterTime)>,
    /// The id and the task of each worker's latest claim.
    pub(crate) latest_claims: BTreeMap<(String, String), (EventId, RecordId)>,
}

impl Rank {
    pub(crate) fn of(file: &File, task: &Task) -> Self {
        Self { urgency: task.state.urgency.clone(), path: Arc::clone(&file.path), position: task.position }
    }
}

impl Schedule {
    /// Takes in a task's new state.
    pub(crate) fn track(&mut self, file: &File, task: &Task, has_changed: bool) {
        self.insert(file, task);
        if has_changed {
            self.offers.remove(&task.id);
        }
        if let Some(ticket) = &task.state.ticket {
            let worker = (ticket.holder.clone(), ticket.worker.clone());
            let latest = self.latest_claims.entry(worker).or_insert((ticket.id, task.id));
            if latest.0 < ticket.id || latest.0 == ticket.id && ticket.is_from_queue {
                *latest = (ticket.id, task.id);
            }
        }
    }

    fn insert(&mut self, file: &File, task: &Task) {
        if task.state.status == Status::Todo || task.state.returns_to_queue {
            self.lane(file, task).insert((Rank::of(file, task), task.id));
        }
    }

    pub(crate) fn remove(&mut self, file: &File, task: &Task) {
        self.lane(file, task).remove(&(Rank::of(file, task), task.id));
    }

    fn lane(&mut self, file: &File, task: &Task) -> &mut BTreeSet<(Rank, RecordId)> {
        self.lanes.entry((file.project, task.state.assignee.clone())).or_default()
    }

    pub(crate) fn wake_at(&mut self, time: ClusterTime, task: RecordId) {
        if time != NEVER {
            self.timers.insert((time, task));
        }
    }
}

impl Queue {
    /// After a search that found nothing: the next time at which a task may become ready without any event.
    #[must_use]
    pub fn next_timer(&self) -> Option<ClusterTime> {
        self.schedule.timers.first().map(|(time, _)| *time)
    }

    /// Parks a task if no worker can have it, and returns whether it did.
    pub(crate) fn park_if_blocked(&mut self, id: RecordId, now: ClusterTime) -> bool {
        let task = &self.tasks[&id];
        let (trigger, time) = match self.obstacles_at(task, None, now).next() {
            None => return false,
            Some(Obstacle::Claimed(claim)) => (None, claim.until),
            Some(Obstacle::Withdrawn(until)) => (Some(id), until),
            Some(Obstacle::Deferred { of, until }) => (Some(of.id), until),
            Some(Obstacle::Status { of }) => (Some(of.id), NEVER),
            // A change of another file or of the overlay can end it.
            Some(Obstacle::Invalid | Obstacle::Merged) => (Some(id), NEVER),
            Some(other) => (other.blocker().map(|blocker| blocker.id), NEVER),
        };
        self.schedule.remove(&self.files[&task.file], task);
        self.schedule.wake_at(time, id);
        if let Some(trigger) = trigger {
            self.schedule.parked.entry(trigger).or_default().insert(id);
        }
        true
    }

    pub(crate) fn wake_due(&mut self, now: ClusterTime) {
        self.schedule.offers.retain(|_, (_, until)| now < *until);
        let later = self.schedule.timers.split_off(&(ClusterTime(now.0 + 1), RecordId::ROOT));
        let due = std::mem::replace(&mut self.schedule.timers, later);
        self.wake(due.into_iter().map(|(_, task)| task));
    }

    pub(crate) fn wake_dependents(&mut self, id: RecordId) {
        let parked = self.schedule.parked.remove(&id).unwrap_or_default();
        self.wake(parked);
    }

    /// For changes of the graph itself, which can unblock any task.
    pub(crate) fn wake_all(&mut self) {
        let parked = std::mem::take(&mut self.schedule.parked);
        self.wake(parked.into_values().flatten());
    }

    fn wake(&mut self, ids: impl IntoIterator<Item = RecordId>) {
        for task in ids.into_iter().filter_map(|id| self.tasks.get(&id)) {
            self.schedule.insert(&self.files[&task.file], task);
        }
    }
}
