//! Puts a task's context and obstacles into words.

use std::collections::BTreeMap;
use std::ops::Range;

use zyflow_machine::id::{ClusterTime, RecordId};
use zyflow_machine::record::{Extent, Status, Ticket};
use zyflow_machine::view::View;
use zyflow_spec::{Dialect, Expression, Known, State};
use zyflow_stdx::naming::short;
use zyflow_stdx::time::rfc3339;

use crate::load::{block_of, text_of};
use crate::ready::Obstacle;
use crate::task::{NEVER, Task};
use crate::{File, Queue, Scope, Site, Worker};

/// Items of one list in a response.
pub(crate) const LISTED_MAX: usize = 100;

/// Reasons that are given for one task.
const REASONS_MAX: usize = 10;

/// What a worker needs to know about a task.
#[derive(Clone, Debug, Default)]
pub struct Context {
    /// The headings above it.
    pub section: String,
    /// The lines below it, without subtasks.
    pub description: String,
    /// The task that it is a part of.
    pub parent: Option<Related>,
    /// Its acceptance criteria.
    pub criteria: Vec<Related>,
    /// Its explicit dependencies, including finished ones.
    pub dependencies: Vec<Related>,
    /// Where its dialect keeps the plan's other documents. Most are not synced, so they may not exist.
    pub documents: Vec<String>,
    /// Why the worker can't have it; empty if it is ready.
    pub reasons: Vec<String>,
    /// Mistakes in its references.
    pub warnings: Vec<String>,
    /// The details of its latest claim.
    pub ticket: Option<Ticket>,
    /// Its worker has stopped without finishing it.
    pub is_abandoned: bool,
    /// Where its unmerged work is.
    pub unmerged: Option<String>,
    /// The path of its file on the worker's branch, if the file comes from git.
    pub git_path: Option<String>,
}

/// A task that another one refers to.
#[derive(Clone, Debug)]
pub struct Related {
    /// The task.
    pub id: RecordId,
    /// Its file, number and title; for a criterion only its title.
    pub name: String,
    /// Its status.
    pub status: Status,
}

/// An open task, for SQL.
#[derive(Clone, Debug)]
pub struct Row {
    /// The task.
    pub task: RecordId,
    /// The headings above it.
    pub section: String,
    /// Why no worker can have it; `None` if it is ready.
    pub reason: Option<String>,
    /// The only person whose workers can have it.
    pub only_for: Option<String>,
    /// The details of its claim.
    pub ticket: Option<Ticket>,
}

impl Queue {
    /// The context of a task. `view` must be at the queue's revision.
    ///
    /// # Errors
    /// If the view can't be read.
    pub fn context<V: View>(
        &self,
        view: &V,
        id: RecordId,
        worker: &Worker,
        now: ClusterTime,
    ) -> Result<Context, V::Error> {
        let Some(task) = self.tasks.get(&id) else { return Ok(Context::default()) };
        let file = self.file(task);
        let related = |other: &Task| Related { id: other.id, name: self.name(other, task), status: other.state.status };
        let lines = read(view, file, self.lines(task))?;
        let details = zyflow_spec::with_details(&lines, id).unwrap_or_default();
        let mut criteria = Vec::new();
        for child in self.children(task).filter(|child| child.item.is_criterion).take(LISTED_MAX) {
            let lines = read(view, self.file(child), self.lines(child))?;
            let title = lines.first().map(|line| line.block.plain_title()).unwrap_or_default();
            let rest = lines.get(1).map(|line| zyflow_spec::rest_of_title(&line.block)).unwrap_or_default();
            criteria.push(Related { name: format!("{title} {rest}").trim_end().to_owned(), ..related(child) });
        }
        let obstacles = self.obstacles(task, worker, now).take(REASONS_MAX);
        let is_visible = |other: &&Task| self.file(other).project == file.project;
        Ok(Context {
            section: file.sections[task.item.section].title.clone(),
            description: details.iter().skip(1).map(|line| line.block.print()).collect(),
            parent: self.lineage(task).nth(1).map(related),
            criteria,
            dependencies: self.dependencies(task).filter(is_visible).take(LISTED_MAX).map(related).collect(),
            documents: documents(file),
            unmerged: self.unmerged(task),
            git_path: file
                .overlay
                .as_ref()
                .map(|overlay| worker.site.work(overlay).next().map_or(&overlay.path, |work| &work.path).clone()),
            reasons: obstacles
                .map(|obstacle| self.describe(task, obstacle))
                .chain(self.root_cause(task, &worker.site, now))
                .collect(),
            warnings: self.problems_of(task).map(|problem| problem.message).collect(),
            ticket: task.state.ticket.as_deref().filter(|_| task.state.claim.is_some()).cloned(),
            is_abandoned: task.state.returns_to_queue && task.state.live_claim(now).is_none(),
        })
    }

    /// The previous holder of a ready task, if it is abandoned.
    #[must_use]
    pub fn abandoned_by(&self, id: RecordId) -> Option<String> {
        let state = &self.tasks.get(&id)?.state;
        state.ticket.as_ref().filter(|_| state.returns_to_queue).map(|ticket| ticket.holder.clone())
    }

    /// The mark that shows a task as in progress, if its dialect has one.
    ///
    /// # Errors
    /// If the view can't be read.
    pub fn start_mark<V: View>(&self, view: &V, id: RecordId) -> Result<Option<String>, V::Error> {
        let Some(task) = self.tasks.get(&id) else { return Ok(None) };
        let file = self.file(task);
        let mut lines = read(view, file, self.lines(task))?;
        if lines.first().is_some_and(|line| zyflow_spec::expression_needs_file(&line.block, &file.convention)) {
            lines = read(view, file, 0..file.blocks.len())?;
        }
        let blocks: Vec<_> = lines.iter().map(|line| &line.block).collect();
        let position = lines.iter().position(|line| line.id == id);
        let shown = position.and_then(|at| zyflow_spec::express(&blocks, at, State::InProgress, &file.convention));
        Ok(if let Some(Expression::Mark(mark)) = shown { Some(mark) } else { None })
    }

    /// Why nothing is ready: the open tasks by kind of obstacle, each kind with an example.
    #[must_use]
    pub fn summary(&self, scope: &Scope, worker: &Worker, now: ClusterTime) -> String {
        let mut kinds = BTreeMap::new();
        for task in self.tasks_in(scope).filter(|task| task.state.status.is_open() && !task.item.is_criterion) {
            let obstacle = self.obstacles(task, worker, now).next();
            kinds.entry(kind_of(obstacle)).or_insert((0, task, obstacle)).0 += 1;
        }
        let parts = kinds.into_iter().map(|(kind, (count, task, obstacle))| {
            let reason = obstacle.map_or_else(|| "is ready".to_owned(), |obstacle| self.describe(task, obstacle));
            format!("{count} {kind} ({} {reason})", self.name(task, task))
        });
        let problems = self.problems(scope).into_iter().take(3).map(|problem| problem.message);
        let parts: Vec<_> = parts.chain(problems).collect();
        if parts.is_empty() { "there are no open tasks".to_owned() } else { parts.join("; ") }
    }

    /// The open tasks, the most urgent first.
    #[must_use]
    pub fn rows(&self, scope: &Scope, now: ClusterTime) -> Vec<Row> {
        let mut open: Vec<_> = self.tasks_in(scope).filter(|task| task.state.status.is_open()).collect();
        open.sort_by_key(|task| &task.state.urgency);
        let trunk = Site::default();
        let row = |task: &Task| Row {
            task: task.id,
            section: self.file(task).sections[task.item.section].title.clone(),
            reason: self.obstacles_at(task, Some(&trunk), now).next().map(|obstacle| self.describe(task, obstacle)),
            only_for: match self.restriction(task, &Worker::default(), now) {
                Some(Obstacle::Reserved(claim, _)) => Some(claim.holder.clone()),
                _ => task.state.assignee.clone(),
            },
            ticket: task.state.ticket.as_deref().filter(|_| task.state.claim.is_some()).cloned(),
        };
        open.into_iter().map(row).collect()
    }

    /// Completes a sentence that starts with the task's name.
    fn describe(&self, task: &Task, obstacle: Obstacle<'_>) -> String {
        let name =
            |other: &Task| match self.unmerged(other).filter(|_| self.file(other).project == self.file(task).project) {
                Some(place) => format!("{} ({place})", self.name(other, task)),
                None if self.is_open(other) => self.name(other, task),
                None => format!("{} (merged, but not in your worktree: pull or rebase)", self.name(other, task)),
            };
        let through = |of: &Task| {
            if of.id == task.id { String::new() } else { format!("is part of {}, which ", self.name(of, task)) }
        };
        match obstacle {
            Obstacle::Archived => "is in an archived file".to_owned(),
            Obstacle::Criterion => "is an acceptance criterion".to_owned(),
            Obstacle::Invalid => "has too many dependencies or parents".to_owned(),
            Obstacle::Merged => "is ticked on the trunk".to_owned(),
            Obstacle::Withdrawn(until) => {
                format!("has just lost its tick, perhaps to a stash, and is offered again at {}", rfc3339(until.0))
            }
            Obstacle::Status { of }
                if of.id == task.id
                    && let Some(place) = self.unmerged(task) =>
            {
                format!("has the status {}: {place}", of.state.status)
            }
            Obstacle::Absent => {
                format!("is not on your branch: {}", self.unmerged(task).unwrap_or_else(|| "pull or rebase".to_owned()))
            }
            Obstacle::Status { of } => format!("{}has the status {}", through(of), of.state.status),
            Obstacle::Deferred { of, until: NEVER } => format!("{}is deferred", through(of)),
            Obstacle::Deferred { of, until } => format!("{}is deferred until {}", through(of), rfc3339(until.0)),
            Obstacle::Claimed(claim) => format!("is claimed by {} until {}", claim.holder, rfc3339(claim.until.0)),
            Obstacle::Subtask(child) => format!("has the open subtask {}", name(child)),
            Obstacle::Dependency { of, on } => format!("{}depends on {}", through(of), name(on)),
            Obstacle::Order(earlier) => format!("comes after {} in the plan's order", name(earlier)),
            Obstacle::Assigned(assignee) => format!("is assigned to {assignee}"),
            Obstacle::Reserved(claim, extent) => {
                let part = if extent == Extent::File { "file" } else { "section" };
                format!("is in a {part} that a worker of {} has claimed until {}", claim.holder, rfc3339(claim.until.0))
            }
        }
    }

    /// Follows the first blocker of each task to the end of the chain, or around a cycle.
    fn root_cause(&self, task: &Task, site: &Site, now: ClusterTime) -> Option<String> {
        let (mut chain, mut positions) = (vec![task], BTreeMap::from([(task.id, 0)]));
        let mut last = task;
        while let Some(next) = self.obstacles_at(last, Some(site), now).find_map(Obstacle::blocker) {
            if self.file(next).project != self.file(task).project {
                break;
            }
            if let Some(start) = positions.insert(next.id, chain.len()) {
                return Some(format!("is blocked by a dependency cycle: {}", self.names(&chain[start..], task)));
            }
            chain.push(next);
            last = next;
        }
        let length = chain.len() - 1;
        (length > 1).then(|| format!("waits for a chain of {length} tasks that starts with {}", self.name(last, task)))
    }

    /// Names a task for a reader of `from`, who may not be allowed to see other projects.
    pub(crate) fn name(&self, task: &Task, from: &Task) -> String {
        let (file, Task { id, title, .. }) = (self.file(task), task);
        match &task.item.id {
            _ if file.project != self.file(from).project => format!("task {id} of another project"),
            Some(number) if file.is_one_task => format!("{number} \"{title}\""),
            Some(number) => format!("{}#{number} \"{title}\"", short(&file.path)),
            None => format!("{id} \"{title}\""),
        }
    }

    pub(crate) fn names(&self, tasks: &[&Task], from: &Task) -> String {
        let more = (tasks.len() > REASONS_MAX).then(|| format!("and {} more", tasks.len() - REASONS_MAX));
        tasks.iter().take(REASONS_MAX).map(|task| self.name(task, from)).chain(more).collect::<Vec<_>>().join(", ")
    }

    /// The blocks from a task to the next one.
    fn lines(&self, task: &Task) -> Range<usize> {
        let file = self.file(task);
        let next = file.tasks.get(task.position + 1).filter(|_| !(file.is_one_task && task.position == 0));
        task.item.block..next.map_or(file.blocks.len(), |next| self.tasks[next].item.block)
    }
}

fn kind_of(obstacle: Option<Obstacle<'_>>) -> &'static str {
    match obstacle {
        None => "next to other workers",
        Some(Obstacle::Archived | Obstacle::Criterion) => "archived",
        Some(Obstacle::Invalid) => "invalid",
        Some(Obstacle::Status { of }) if of.state.status == Status::InProgress => "in progress without a claim",
        Some(Obstacle::Status { of }) if of.state.status == Status::Review => "in review",
        Some(Obstacle::Deferred { .. } | Obstacle::Withdrawn(_)) => "deferred",
        Some(Obstacle::Merged) => "merged",
        Some(Obstacle::Absent) => "on other branches",
        Some(Obstacle::Claimed(_) | Obstacle::Reserved(..)) => "claimed",
        Some(Obstacle::Assigned(_)) => "assigned to others",
        Some(Obstacle::Status { .. } | Obstacle::Subtask(_) | Obstacle::Dependency { .. } | Obstacle::Order(_)) => {
            "blocked"
        }
    }
}

fn documents(file: &File) -> Vec<String> {
    const USUAL: [(Dialect, &[&str]); 5] = [
        (Dialect::Openspec, &["proposal.md", "design.md", "specs/"]),
        (Dialect::SpecKit, &["spec.md", "plan.md", "research.md", "data-model.md", "quickstart.md", "contracts/"]),
        (Dialect::SpecKitty, &["spec.md", "plan.md"]),
        (Dialect::Kiro, &["requirements.md", "design.md"]),
        (Dialect::SpecWorkflow, &["requirements.md", "design.md"]),
    ];
    let Some((folder, _)) = file.path.rsplit_once('/') else { return Vec::new() };
    let names = USUAL.iter().filter(|(dialect, _)| *dialect == file.convention.dialect).flat_map(|(_, names)| *names);
    names.map(|name| format!("{folder}/{name}")).collect()
}

fn read<V: View>(view: &V, file: &File, blocks: Range<usize>) -> Result<Vec<Known<RecordId>>, V::Error> {
    let mut lines = Vec::new();
    for &id in &file.blocks[blocks] {
        lines.extend(view.get(id)?.as_deref().and_then(block_of).map(|block| Known { id, block: text_of(block) }));
    }
    Ok(lines)
}
