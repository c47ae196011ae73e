//! The definition of "ready": a task is ready for a worker if it has no [`Obstacle`].

use std::ops::Range;

use zyflow_machine::id::{ClusterTime, RecordId};
use zyflow_machine::record::{Claim, Extent, Status};
use zyflow_spec::Flaw;

use crate::link::NESTING_MAX;
use crate::task::{Task, person};
use crate::{Queue, Scope, Site, Worker};

/// Why a task is not ready. `of` is the task itself or one of its ancestors.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Obstacle<'q> {
    Archived,
    Criterion,
    /// The plan exceeds a limit here, so the task's dependencies are not known.
    Invalid,
    Status {
        of: &'q Task,
    },
    Deferred {
        of: &'q Task,
        until: ClusterTime,
    },
    Claimed(&'q Claim),
    /// It is ticked on the trunk, although its status is open.
    Merged,
    /// A branch has just withdrawn its tick, perhaps only until this time.
    Withdrawn(ClusterTime),
    /// The worker's branch doesn't have its line.
    Absent,
    Subtask(&'q Task),
    Dependency {
        of: &'q Task,
        on: &'q Task,
    },
    /// The plan's implied order puts this task first.
    Order(&'q Task),
    /// Only for other workers.
    Assigned(&'q str),
    /// Only for other workers: the section or file is claimed.
    Reserved(&'q Claim, Extent),
}

impl<'q> Obstacle<'q> {
    /// The task that has to be finished first.
    pub(crate) fn blocker(self) -> Option<&'q Task> {
        if let Self::Subtask(on) | Self::Dependency { on, .. } | Self::Order(on) = self { Some(on) } else { None }
    }
}

impl Queue {
    /// The tasks that are ready for a worker, the most urgent first.
    #[must_use]
    pub fn ready(&self, scope: &Scope, worker: &Worker, now: ClusterTime) -> Vec<RecordId> {
        let mut ready: Vec<_> =
            self.tasks_in(scope).filter(|task| self.obstacles(task, worker, now).next().is_none()).collect();
        ready.sort_by_key(|task| &task.state.urgency);
        ready.into_iter().map(|task| task.id).collect()
    }

    pub(crate) fn obstacles<'q>(
        &'q self,
        task: &'q Task,
        worker: &'q Worker,
        now: ClusterTime,
    ) -> impl Iterator<Item = Obstacle<'q>> {
        self.obstacles_at(task, Some(&worker.site), now).chain(self.restriction(task, worker, now))
    }

    /// The obstacles for all workers at a site, or with `None` at every site.
    /// They are computed lazily, so the first one is cheap.
    pub(crate) fn obstacles_at<'q>(
        &'q self,
        task: &'q Task,
        site: Option<&'q Site>,
        now: ClusterTime,
    ) -> impl Iterator<Item = Obstacle<'q>> {
        let exclusion = self.exclusion(task);
        let temporary = exclusion.is_none().then(|| {
            let inherited = self.lineage(task).flat_map(move |of| self.inherited(task, of, site, now));
            availability(task, now)
                .into_iter()
                .chain(self.git_obstacle(task, site, now))
                .chain(inherited)
                .chain(self.open_subtasks(task, site).map(Obstacle::Subtask))
        });
        exclusion.into_iter().chain(temporary.into_iter().flatten())
    }

    /// Why the task is no work at all.
    pub(crate) fn exclusion<'q>(&'q self, task: &'q Task) -> Option<Obstacle<'q>> {
        if !task.state.status.is_open() {
            Some(Obstacle::Status { of: task })
        } else if self.file(task).is_archived {
            Some(Obstacle::Archived)
        } else if task.item.is_criterion {
            Some(Obstacle::Criterion)
        } else {
            let has_huge_range = task.links.flaws.iter().any(|(_, flaw)| *flaw == Flaw::TooMany);
            (has_huge_range || self.lineage(task).count() > NESTING_MAX).then_some(Obstacle::Invalid)
        }
    }

    /// The obstacles that `of` passes on to its subtasks.
    fn inherited<'q>(
        &'q self,
        task: &'q Task,
        of: &'q Task,
        site: Option<&'q Site>,
        now: ClusterTime,
    ) -> impl Iterator<Item = Obstacle<'q>> {
        let is_ancestor = of.id != task.id;
        let is_stopped =
            is_ancestor && matches!(of.state.status, Status::Blocked | Status::Cancelled | Status::Archived);
        let deferred =
            of.state.deferred_until.filter(|until| now < *until).map(|until| Obstacle::Deferred { of, until });
        // An epic often lists its own parts as dependencies. That must not block those parts.
        let is_own_part = move |on: &Task| is_ancestor && self.lineage(on).any(|above| above.id == of.id);
        let dependencies = self.dependencies(of).filter(move |on| self.is_open_at(on, site) && !is_own_part(on));
        (is_stopped.then_some(Obstacle::Status { of }).into_iter())
            .chain(deferred)
            .chain(dependencies.map(move |on| Obstacle::Dependency { of, on }))
            .chain(self.predecessors(of, site).map(Obstacle::Order))
    }

    /// The open tasks that the implied order puts before this one, the nearest first.
    fn predecessors<'q>(&'q self, task: &'q Task, site: Option<&'q Site>) -> impl Iterator<Item = &'q Task> {
        let steps =
            task.item.after.iter().rev().filter(|steps| !steps.is_empty() && self.project(task).settings.implied_order);
        let earlier = steps.flat_map(|steps| self.file(task).open_steps.range(steps.clone()).rev());
        // An explicit dependency on a later step wins over the implied order.
        let is_later = move |on: &Task| {
            on.file == task.file && self.is_open(on) && task.item.step.is_some_and(|step| on.item.step >= Some(step))
        };
        earlier
            .map(|(_, id)| &self.tasks[id])
            .filter(move |earlier| self.holds_up(earlier, site) && !self.dependencies(earlier).any(is_later))
    }

    /// Looks through finished subtasks too, as they may have open ones.
    fn open_subtasks<'q>(&'q self, task: &'q Task, site: Option<&'q Site>) -> impl Iterator<Item = &'q Task> {
        let mut pending = vec![task];
        std::iter::from_fn(move || {
            loop {
                let next = pending.pop()?;
                if next.id != task.id && self.holds_up(next, site) {
                    return Some(next);
                }
                if next.id == task.id || next.state.status == Status::Done {
                    pending.extend(self.children(next).filter(|child| !child.item.is_criterion));
                }
            }
        })
    }

    /// Why only another worker can have the task.
    pub(crate) fn restriction<'q>(&'q self, task: &'q Task, worker: &Worker, now: ClusterTime) -> Option<Obstacle<'q>> {
        match &task.state.assignee {
            Some(assignee) if *assignee != person(&worker.holder) => return Some(Obstacle::Assigned(assignee)),
            Some(_) if task.state.live_claim(now).is_none() => return None,
            Some(_) | None => {}
        }
        let file = self.file(task);
        [(Extent::File, &file.whole_file_claims), (Extent::Section, &file.whole_section_claims)].into_iter().find_map(
            |(extent, claims)| {
                let positions = claims.get(&task.position).into_iter().chain(claims.range(self.span(task, extent)));
                let mut states = positions.map(|position| &self.task_at(file, *position).state);
                let (state, claim) = states.find_map(|state| Some((state, state.live_claim(now)?)))?;
                (!state.is_claimed_by(worker)).then_some(Obstacle::Reserved(claim, extent))
            },
        )
    }

    /// Whether others wait for the task. Archiving a file closes all of its tasks.
    pub(crate) fn is_open(&self, task: &Task) -> bool {
        task.state.status.is_open() && !self.file(task).is_archived
    }

    /// The positions that a claim on this task would cover.
    pub(crate) fn span(&self, task: &Task, extent: Extent) -> Range<usize> {
        match extent {
            Extent::Task => task.position..task.position + 1,
            Extent::Section => self.file(task).sections[task.item.section].items.clone(),
            Extent::File => 0..self.file(task).tasks.len(),
        }
    }
}

/// A task must be `todo` or abandoned, and no worker may have started it.
fn availability(task: &Task, now: ClusterTime) -> Option<Obstacle<'_>> {
    let state = &task.state;
    let is_todo = state.status == Status::Todo;
    let is_only_reserved = is_todo && state.ticket.as_ref().is_some_and(|ticket| ticket.is_reservation());
    match state.live_claim(now) {
        Some(claim) if !is_only_reserved => Some(Obstacle::Claimed(claim)),
        Some(_) | None => (!is_todo && !state.returns_to_queue).then_some(Obstacle::Status { of: task }),
    }
}
