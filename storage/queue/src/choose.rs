//! Chooses a worker's next task.
//!
//! Urgency decides first. Among equally urgent tasks, workers are kept apart, because git can't merge ticks on
//! neighbouring lines.

use std::collections::BTreeSet;
use std::sync::Arc;

use zyflow_machine::id::{ClusterTime, RecordId};
use zyflow_machine::record::{Extent, Status};

use crate::ready::Obstacle;
use crate::schedule::{Lane, Rank};
use crate::task::{Task, person};
use crate::{Queue, Scope, Worker};

/// How long an offered task is kept from other callers, in milliseconds: enough for a claim from far away.
const OFFER_MS: u64 = 2_000;

/// Busy sections to pass in search of a free one: more than a team has workers.
const BUSY_SECTIONS_MAX: usize = 128;

/// A request for the next task.
#[derive(Clone, Debug, Default)]
pub struct Request {
    /// Who asks.
    pub worker: Worker,
    /// The caller will claim the task, so simultaneous callers should get others.
    pub will_claim: bool,
    /// No other worker may be active in this much of the task's file.
    pub extent: Extent,
    /// Tasks that the caller has failed to claim.
    pub skip: BTreeSet<RecordId>,
    /// The current time.
    pub now: ClusterTime,
}

/// How well a task's section suits a worker, the best first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Fit {
    Current,
    Free,
    Busy,
}

struct Search<'a> {
    queue: &'a mut Queue,
    request: &'a Request,
    /// The only file to look in.
    path: Option<Arc<str>>,
    /// The files and positions of tasks that were just offered to other workers.
    offered: BTreeSet<(RecordId, usize)>,
    /// A ready task that was passed over because it was just offered.
    contested: Option<RecordId>,
}

impl Queue {
    /// The best task that is ready for a worker.
    pub fn next(&mut self, scope: &Scope, request: &Request) -> Option<RecordId> {
        self.wake_due(request.now);
        let file = match scope.file {
            Some(file) => Some(self.files.get(&file)?),
            None => None,
        };
        let (only, path) = file.map(|file| (file.project, Arc::clone(&file.path))).unzip();
        let others = self.schedule.offers.iter().filter(|(_, (worker, _))| *worker != request.worker);
        let offered = others.filter_map(|(id, _)| self.tasks.get(id)).map(|task| (task.file, task.position)).collect();
        let mut search = Search { queue: self, request, path, offered, contested: None };
        let mut best = Vec::new();
        for (order, &project) in
            scope.projects.iter().enumerate().filter(|(_, id)| only.is_none_or(|only| only == **id))
        {
            for assignee in [None, Some(person(&request.worker.holder))] {
                let found = search.best_in(&(project, assignee));
                best.extend(found.map(|(fit, rank, id)| ((rank.urgency.clone(), fit, order, rank), id)));
            }
        }
        // The earlier offer may never be claimed, so it is no reason to say that nothing is ready.
        let id = best.into_iter().min().map(|(_, id)| id).or(search.contested)?;
        if request.will_claim {
            self.schedule.offers.insert(id, (request.worker.clone(), ClusterTime(request.now.0 + OFFER_MS)));
        }
        Some(id)
    }

    /// The tasks that a claim on the section or file of a task has to include. Tasks that other workers have claimed
    /// are among them, so that the claim fails.
    #[must_use]
    pub fn covered(&self, id: RecordId, extent: Extent, worker: &Worker, now: ClusterTime) -> Vec<RecordId> {
        let Some(task) = self.tasks.get(&id) else { return Vec::new() };
        let is_available = |task: &Task| {
            task.state.status == Status::Todo
                && self.exclusion(task).is_none()
                && task.state.assignee.as_ref().is_none_or(|assignee| *assignee == person(&worker.holder))
        };
        let tasks = self.span(task, extent).map(|position| self.task_at(self.file(task), position));
        tasks.filter(|task| task.state.live_claim(now).is_some() || is_available(task)).map(|task| task.id).collect()
    }
}

impl Search<'_> {
    fn best_in(&mut self, lane: &Lane) -> Option<(Fit, Rank, RecordId)> {
        let first = self.first_from(lane, Rank::default())?;
        let urgency = &first.0.urgency;
        let latest = self
            .queue
            .schedule
            .latest_claims
            .get(&(self.request.worker.holder.clone(), self.request.worker.id.clone()));
        if let Some(task) = latest.and_then(|(_, id)| self.queue.tasks.get(id)) {
            let (file, section) = (task.file, self.queue.span(task, Extent::Section));
            let path = Arc::clone(&self.queue.file(task).path);
            if let Some((rank, id)) =
                self.first_from(lane, Rank { urgency: urgency.clone(), path, position: section.start })
                && rank.urgency == *urgency
                && self.queue.tasks[&id].file == file
                && section.contains(&rank.position)
            {
                return Some((Fit::Current, rank, id));
            }
        }
        let mut candidate = Some(first.clone());
        for _ in 0..BUSY_SECTIONS_MAX {
            let Some((rank, id)) = candidate.filter(|(rank, _)| rank.urgency == *urgency) else { break };
            let task = &self.queue.tasks[&id];
            if !self.is_offered(task, Extent::Section) && self.claimed_until(task, Extent::Section).is_none() {
                // The rest of a file that the worker has claimed counts as its current section.
                let fit = if task.state.live_claim(self.request.now).is_some() { Fit::Current } else { Fit::Free };
                return Some((fit, rank, id));
            }
            let position = self.queue.span(task, Extent::Section).end;
            candidate = self.first_from(lane, Rank { position, ..rank });
        }
        Some((Fit::Busy, first.0, first.1))
    }

    /// The first task at or after `from` that the worker can have.
    fn first_from(&mut self, lane: &Lane, mut from: Rank) -> Option<(Rank, RecordId)> {
        let Request { worker, will_claim, extent, skip, now } = self.request;
        loop {
            let (rank, id) = self.queue.schedule.lanes.get(lane)?.range((from, RecordId::ROOT)..).next()?.clone();
            from = Rank { position: rank.position + 1, ..rank.clone() };
            if let Some(path) = self.path.as_ref().filter(|path| **path != rank.path) {
                // Jump to the file, or else to the next urgency.
                let (path, position) =
                    if rank.path < *path { (Arc::clone(path), 0) } else { (char::MAX.to_string().into(), usize::MAX) };
                from = from.max(Rank { path, position, ..rank });
                continue;
            }
            if skip.contains(&id) || self.queue.park_if_blocked(id, *now) {
                continue;
            }
            let task = &self.queue.tasks[&id];
            if self.queue.project(task).settings.git_workflow
                && self.queue.obstacles_at(task, Some(&worker.site), *now).next().is_some()
            {
                continue;
            }
            let taken = match self.queue.restriction(task, worker, *now) {
                Some(Obstacle::Reserved(claim, _)) => Some(claim.until),
                _ => self.claimed_until(task, *extent),
            };
            if let Some(until) = taken {
                self.queue.schedule.wake_at(until, id);
            } else if *will_claim && (self.queue.schedule.offers.contains_key(&id) || self.is_offered(task, *extent)) {
                self.contested = Some(id);
            } else {
                return Some((rank, id));
            }
        }
    }

    /// The end of a claim that another worker has near this task.
    fn claimed_until(&self, task: &Task, extent: Extent) -> Option<ClusterTime> {
        let file = self.queue.file(task);
        let states = file.claimed.range(self.queue.span(task, extent)).map(|at| &self.queue.task_at(file, *at).state);
        let mut others = states.filter(|state| !state.is_claimed_by(&self.request.worker));
        others.find_map(|state| Some(state.live_claim(self.request.now)?.until))
    }

    fn is_offered(&self, task: &Task, extent: Extent) -> bool {
        let span = self.queue.span(task, extent);
        self.offered.range((task.file, span.start)..(task.file, span.end)).next().is_some()
    }
}
