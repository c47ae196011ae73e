//! What the product asks of a view: projects, changes, blocks, tasks, conflicts, histories.

mod history;

use std::collections::BTreeSet;
use std::sync::Arc;

use zyflow_machine::event::{Fact, Provenance};
use zyflow_machine::id::{ClusterTime, EventId, RecordId};
use zyflow_machine::record::{Attached, Block, CLIENTS, Principal, Record, Retention, RowKind, Status, TaskFields};
use zyflow_machine::view::{Stored, View};
use zyflow_queue::Worker;

use super::error::TablesError;
use super::view::TablesView;
use history::History;

/// A record with its id.
pub type Found = (RecordId, Arc<Stored>);

/// Which tasks are asked for; what is `None` doesn't matter.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TaskFilter {
    /// Those of this project.
    pub project: Option<RecordId>,
    /// Those of these projects; `None` = of all.
    pub among: Option<Arc<BTreeSet<RecordId>>>,
    /// Those of this change.
    pub change: Option<RecordId>,
    /// Those in this status.
    pub status: Option<Status>,
    /// Those of this person or agent.
    pub assignee: Option<String>,
    /// Those whose text or note holds this, in either case.
    pub text: Option<String>,
    /// Those in whose text, note, labels, requirements or comments this is, in either case.
    pub search: Option<String>,
    /// Those that are ready for this worker at this time, the most urgent first.
    pub ready: Option<(Worker, ClusterTime)>,
    /// At most so many, the first in the order of projects, paths and lines (for ready ones, of urgency).
    pub limit: Option<usize>,
}

/// A task in a list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listed {
    /// The task.
    pub task: Found,
    /// What [`TablesView::block_after`] gives for it.
    pub below: Option<Arc<Stored>>,
}

/// A version of a record with what made it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Version {
    /// The event.
    pub version: EventId,
    /// What the record was from then on.
    pub stored: Arc<Stored>,
    /// What happened.
    pub fact: Fact,
    /// Who did it, and when.
    pub provenance: Arc<Provenance>,
}

impl TablesView {
    /// All projects, by name.
    ///
    /// # Errors
    /// The tables can't be read.
    pub fn projects(&self) -> Result<Vec<Found>, TablesError> {
        self.live(RowKind::Project, RecordId::ROOT)
    }

    /// The project of that name.
    ///
    /// # Errors
    /// The tables can't be read.
    pub fn project_named(&self, name: &str) -> Result<Option<Found>, TablesError> {
        self.found(RowKind::Project, RecordId::ROOT, name)
    }

    /// The changes of a project, by path.
    ///
    /// # Errors
    /// The tables can't be read.
    pub fn changes(&self, project: RecordId) -> Result<Vec<Found>, TablesError> {
        self.live(RowKind::Change, project)
    }

    /// All paths that changes of a project have or had, each with its newest record and whether that is deleted.
    ///
    /// # Errors
    /// The tables can't be read.
    pub fn paths(&self, project: RecordId) -> Result<Vec<(String, RecordId, bool)>, TablesError> {
        let siblings = self.settle(self.siblings((RowKind::Change, project)))?;
        let mut paths: Vec<(String, RecordId, bool)> = Vec::with_capacity(siblings.len());
        for (order, id, is_live) in siblings.all() {
            let path = String::from_utf8_lossy(order).into_owned();
            match paths.last_mut() {
                // Ids ascend within a path, and at most one of them lives.
                Some(last) if last.0 == path => {
                    if is_live || last.2 {
                        *last = (path, id, !is_live);
                    }
                }
                Some(_) | None => paths.push((path, id, !is_live)),
            }
        }
        Ok(paths)
    }

    /// The change at that path of a project.
    ///
    /// # Errors
    /// The tables can't be read.
    pub fn change_at_path(&self, project: RecordId, path: &str) -> Result<Option<Found>, TablesError> {
        self.found(RowKind::Change, project, path)
    }

    /// The blocks of a change, in order: their texts concatenate to the canonical text.
    ///
    /// # Errors
    /// The tables can't be read.
    pub fn blocks(&self, change: RecordId) -> Result<Vec<Found>, TablesError> {
        self.live(RowKind::Block, change)
    }

    /// The block that comes right after one of a change. Of the past that may take a read from SQLite, so lists bring theirs along.
    ///
    /// # Errors
    /// The tables can't be read.
    pub fn block_after(&self, block: &Stored) -> Result<Option<Arc<Stored>>, TablesError> {
        let siblings = self.settle(self.siblings((RowKind::Block, block.parent)))?;
        siblings.next_live(&block.order).map_or(Ok(None), |next| self.settle(self.get(next)))
    }

    /// The conflicts of a change, oldest first, resolved ones included.
    ///
    /// # Errors
    /// The tables can't be read.
    pub fn conflicts(&self, change: RecordId) -> Result<Vec<Found>, TablesError> {
        self.live(RowKind::Conflict, change)
    }

    /// The tasks that `filter` describes.
    ///
    /// # Errors
    /// The tables can't be read.
    pub fn tasks(&self, filter: &TaskFilter) -> Result<Vec<Listed>, TablesError> {
        let wanted = Wanted::new(filter);
        let limit = filter.limit.unwrap_or(usize::MAX);
        let mut tasks = Vec::new();
        if let Some((worker, now)) = &filter.ready {
            let scope = self.queue_scope(filter.project, filter.change, filter.among.as_deref())?;
            for id in self.queue(&scope.projects, |queue, _| queue.ready(&scope, worker, *now))? {
                if tasks.len() >= limit {
                    break;
                }
                if let Some(stored) = self.get(id)?
                    && wanted.matches(&stored)
                    && self.holds_searched(&wanted, id, &stored)?
                {
                    tasks.push(Listed { below: self.block_after(&stored)?, task: (id, stored) });
                }
            }
            return Ok(tasks);
        }
        for change in self.changes_of(filter)? {
            let blocks = self.blocks(change)?;
            for (place, (id, stored)) in blocks.iter().enumerate() {
                if tasks.len() >= limit {
                    return Ok(tasks);
                }
                if wanted.matches(stored) && self.holds_searched(&wanted, *id, stored)? {
                    let below = blocks.get(place + 1).map(|(_, below)| Arc::clone(below));
                    tasks.push(Listed { task: (*id, Arc::clone(stored)), below });
                }
            }
        }
        Ok(tasks)
    }

    /// The comments on a task, oldest first.
    ///
    /// # Errors
    /// The tables can't be read.
    pub fn comments(&self, task: RecordId) -> Result<Vec<Found>, TablesError> {
        self.live(RowKind::Comment, task)
    }

    /// All rollback points, by name.
    ///
    /// # Errors
    /// The tables can't be read.
    pub fn points(&self) -> Result<Vec<Found>, TablesError> {
        self.live(RowKind::Point, RecordId::ROOT)
    }

    /// The points that a reader of only these projects may see: theirs, and automatic ones without author and note.
    ///
    /// # Errors
    /// The tables can't be read.
    pub fn points_among(&self, projects: Option<&BTreeSet<RecordId>>) -> Result<Vec<Found>, TablesError> {
        let Some(projects) = projects else { return self.points() };
        let mut visible = Vec::new();
        for (id, mut stored) in self.points()? {
            if let Some(Record::Point(point)) = &mut Arc::make_mut(&mut stored).record
                && point.is_automatic
            {
                (point.author, point.note) = Default::default();
            } else if Attached::project_of(self, id)?.is_none_or(|project| !projects.contains(&project)) {
                continue;
            }
            visible.push((id, stored));
        }
        Ok(visible)
    }

    /// Everybody whose rights were ever spoken of, and all groups, by name.
    ///
    /// # Errors
    /// The tables can't be read.
    pub fn principals(&self) -> Result<Vec<Found>, TablesError> {
        self.live(RowKind::Principal, RecordId::ROOT)
    }

    /// What is known of somebody's rights, or of a group's; `None` = nothing was ever said of them.
    ///
    /// # Errors
    /// The tables can't be read.
    pub fn principal(&self, name: &str) -> Result<Option<(RecordId, Principal)>, TablesError> {
        let found = self.found(RowKind::Principal, RecordId::ROOT, name)?;
        Ok(found.and_then(|(id, stored)| match &stored.record {
            Some(Record::Principal(principal)) => Some((id, principal.clone())),
            _ => None,
        }))
    }

    /// Whether the rights are those of a backup, and nobody has said since it was restored that they are as they should be.
    ///
    /// # Errors
    /// The tables can't be read.
    pub fn has_unconfirmed_rights(&self) -> Result<bool, TablesError> {
        let Some((_, clients)) = self.principal(CLIENTS)? else { return Ok(false) };
        let restores = self.live(RowKind::Restore, RecordId::ROOT)?;
        Ok(restores.iter().any(|(restore, _)| restore.0.revision() >= clients.confirmed))
    }

    /// How much of the history is kept, as was said by the view's revision.
    ///
    /// # Errors
    /// The tables can't be read.
    pub fn retention(&self) -> Result<Retention, TablesError> {
        let found = self.live(RowKind::Retention, RecordId::ROOT)?;
        Ok(match found.first().and_then(|(_, stored)| stored.record.as_ref()) {
            Some(Record::Retention(retention)) => *retention,
            _ => Retention::default(),
        })
    }

    fn holds_searched(&self, wanted: &Wanted<'_>, id: RecordId, stored: &Stored) -> Result<bool, TablesError> {
        let Some(words) = &wanted.search else { return Ok(true) };
        let Some(Record::Block(block)) = &stored.record else { return Ok(false) };
        let Some(task) = &block.task else { return Ok(false) };
        let in_sets = task.labels.value.iter().chain(&task.requirements.value);
        if holds(block, task, words) || in_sets.into_iter().any(|word| word.to_lowercase().contains(words)) {
            return Ok(true);
        }
        let comments = self.comments(id)?;
        Ok(comments.iter().any(|(_, stored)| match &stored.record {
            Some(Record::Comment(comment)) => comment.text.to_lowercase().contains(words),
            _ => false,
        }))
    }

    /// Every version of a record up to the view's revision, oldest first; those before the horizon aren't kept.
    ///
    /// # Errors
    /// The tables can't be read.
    pub fn history(&self, record: RecordId) -> Result<Vec<Version>, TablesError> {
        let mut versions = Vec::new();
        self.walk_history(record, None, |version| {
            versions.push(version);
            true
        })?;
        versions.reverse();
        Ok(versions)
    }

    /// The newest versions of a change and of everything in it, newest first, deleted blocks included.
    ///
    /// # Errors
    /// The tables can't be read.
    pub fn change_history(&self, change: RecordId, limit: usize) -> Result<Vec<Version>, TablesError> {
        let mut versions = Vec::new();
        if limit > 0 {
            self.walk_change_history(change, None, |version| {
                versions.push(version);
                versions.len() < limit
            })?;
        }
        Ok(versions)
    }

    /// Gives `take` the versions of a record up to the view's revision, newest first, until it answers `false`; only those before `before`
    /// where there is one. None is opened that `take` isn't given, but for deletions that are let go of.
    ///
    /// # Errors
    /// The tables can't be read, or the horizon has passed the view's revision meanwhile: then what was given is no answer.
    pub fn walk_history(
        &self,
        record: RecordId,
        before: Option<EventId>,
        take: impl FnMut(Version) -> bool,
    ) -> Result<(), TablesError> {
        self.settle(self.walk(record, &[], before, take))
    }

    /// The same of a change and of everything in it. Numbers of versions are held in memory: 16 bytes for each that there is.
    ///
    /// # Errors
    /// As [`TablesView::walk_history`].
    pub fn walk_change_history(
        &self,
        change: RecordId,
        before: Option<EventId>,
        take: impl FnMut(Version) -> bool,
    ) -> Result<(), TablesError> {
        self.settle(self.walk(change, &[RowKind::Block, RowKind::Conflict], before, take))
    }

    fn walk(
        &self,
        record: RecordId,
        kinds: &[RowKind],
        before: Option<EventId>,
        take: impl FnMut(Version) -> bool,
    ) -> Result<(), TablesError> {
        let walked = History::begin(self, record, kinds).and_then(|history| history.walk(before, take));
        // What lies below the horizon may have been half removed while it was read: then neither versions nor errors mean anything.
        self.refuse_compacted_since(self.revision())?;
        walked
    }

    fn changes_of(&self, filter: &TaskFilter) -> Result<Vec<RecordId>, TablesError> {
        let is_among = |project: &RecordId| filter.among.as_ref().is_none_or(|among| among.contains(project));
        if let Some(change) = filter.change {
            let stored = self.get(change)?;
            let is_asked = stored.is_some_and(|stored| {
                stored.kind == RowKind::Change
                    && stored.record.is_some()
                    && filter.project.is_none_or(|project| project == stored.parent)
                    && is_among(&stored.parent)
            });
            return Ok(if is_asked { vec![change] } else { Vec::new() });
        }
        let projects = match filter.project {
            Some(project) => vec![project],
            None => self.ids(RowKind::Project, RecordId::ROOT)?,
        };
        let mut changes = Vec::new();
        for project in projects.into_iter().filter(is_among) {
            changes.extend(self.ids(RowKind::Change, project)?);
        }
        Ok(changes)
    }

    /// All records of that kind and parent, deleted ones included.
    pub(crate) fn family(&self, kind: RowKind, parent: RecordId) -> Result<Vec<RecordId>, TablesError> {
        let siblings = self.settle(self.siblings((kind, parent)))?;
        Ok(siblings.all().map(|(_, id, _)| id).collect())
    }

    pub(super) fn ids(&self, kind: RowKind, parent: RecordId) -> Result<Vec<RecordId>, TablesError> {
        let siblings = self.settle(self.siblings((kind, parent)))?;
        Ok(siblings.live().map(|(_, id)| id).collect())
    }

    fn live(&self, kind: RowKind, parent: RecordId) -> Result<Vec<Found>, TablesError> {
        if let Some(pinned) = self.settle(self.pinned_family((kind, parent)))? {
            return Ok(pinned.live().to_vec());
        }
        let siblings = self.settle(self.siblings((kind, parent)))?;
        let mut found = Vec::with_capacity(siblings.len());
        for (_, id) in siblings.live() {
            let missing = || TablesError::damaged(format!("{id} has a place but no version"));
            let stored = self.settle(self.get(id)?.ok_or_else(missing))?;
            found.push((id, stored));
        }
        Ok(found)
    }

    fn found(&self, kind: RowKind, parent: RecordId, name: &str) -> Result<Option<Found>, TablesError> {
        let Some(id) = self.find(kind, parent, name.as_bytes())? else { return Ok(None) };
        Ok(self.get(id)?.map(|stored| (id, stored)))
    }
}

/// A filter, prepared.
struct Wanted<'a> {
    filter: &'a TaskFilter,
    text: Option<String>,
    search: Option<String>,
}

impl<'a> Wanted<'a> {
    fn new(filter: &'a TaskFilter) -> Self {
        let lower = |words: &Option<String>| words.as_ref().map(|words| words.to_lowercase());
        Self { filter, text: lower(&filter.text), search: lower(&filter.search) }
    }

    fn matches(&self, stored: &Stored) -> bool {
        let Some(Record::Block(block)) = &stored.record else { return false };
        let Some(task) = &block.task else { return false };
        let filter = self.filter;
        filter.status.is_none_or(|status| status == task.status.value)
            && filter.assignee.as_ref().is_none_or(|assignee| Some(assignee) == task.assignee.value.as_ref())
            && self.text.as_ref().is_none_or(|text| holds(block, task, text))
    }
}

fn holds(block: &Block, task: &TaskFields, lower: &str) -> bool {
    block.text.value.to_lowercase().contains(lower) || task.note.value.to_lowercase().contains(lower)
}
