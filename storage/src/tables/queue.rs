//! Keeps one work queue in step with the tables.
//!
//! Applying an entry only notes which records it touched. The next reader of the queue does the work, so a node that
//! is never asked for a task never builds one.

use std::collections::{BTreeSet, VecDeque};

use parking_lot::Mutex;
use zyflow_machine::id::{RecordId, Revision};
use zyflow_machine::record::RowKind;
use zyflow_machine::view::View;
use zyflow_queue::{Queue, Scope, Touched};

use super::recorded::{Outline, Recorded};
use super::view::Lane;
use super::{Tables, TablesError, TablesView};

/// Touched records that are remembered, in 3 MiB. Reading more would cost about as much as building the queue again.
const JOURNAL_MAX: usize = 1 << 17;

pub(crate) struct QueueCache {
    /// Held while the queue is built or read, and never waited for by apply.
    queue: Mutex<Option<(Revision, Queue)>>,
    journal: Mutex<Journal>,
}

/// Everything that was touched after the revision `since`.
struct Journal {
    since: Revision,
    entries: VecDeque<(Revision, Touched)>,
}

impl QueueCache {
    pub(crate) fn new(since: Revision) -> Self {
        Self { queue: Mutex::default(), journal: Mutex::new(Journal { since, entries: VecDeque::new() }) }
    }

    /// Must be called before the entry becomes visible.
    pub(crate) fn note(&self, entry: &Recorded) {
        let mut journal = self.journal.lock();
        for touched in entry.outlines().iter().filter_map(touched_by).map(|touched| (entry.revision(), touched)) {
            if journal.entries.back() == Some(&touched) {
                continue;
            }
            if journal.entries.len() == JOURNAL_MAX
                && let Some((oldest, _)) = journal.entries.pop_front()
            {
                journal.since = oldest;
            }
            journal.entries.push_back(touched);
        }
    }

    /// The state has changed in ways that no entry lists: by a snapshot, or by forgetting a text.
    pub(crate) fn invalidate(&self, since: Revision) {
        *self.journal.lock() = Journal { since, entries: VecDeque::new() };
    }

    fn read<T>(
        &self,
        view: impl FnOnce() -> Result<TablesView, TablesError>,
        projects: &[RecordId],
        read: impl FnOnce(&mut Queue, &TablesView) -> T,
    ) -> Result<T, TablesError> {
        let mut cached = self.queue.lock();
        let view = view()?;
        let journal = self.journal.lock();
        let (mut queue, mut touched) = (Queue::default(), BTreeSet::new());
        // A queue of the distant past is built for this reader alone.
        let is_recent = view.revision() >= journal.since;
        if let Some((at, old)) = cached.take_if(|(at, _)| is_recent && *at >= journal.since) {
            let end_of = |revision| journal.entries.partition_point(|(at, _)| *at <= revision);
            let between = end_of(at.min(view.revision()))..end_of(at.max(view.revision()));
            (queue, touched) = (old, journal.entries.range(between).map(|(_, touched)| *touched).collect());
        }
        drop(journal);
        let cached = is_recent.then_some(cached);
        queue.update(&view, &touched, projects)?;
        let result = read(&mut queue, &view);
        if let Some(mut cached) = cached {
            *cached = Some((view.revision(), queue));
        }
        Ok(result)
    }
}

fn touched_by(row: &Outline) -> Option<Touched> {
    match row.kind {
        RowKind::Block if ["marked", "task-set", "claimed", "released"].contains(&row.name) => {
            Some(Touched::State(row.id))
        }
        RowKind::Block => Some(Touched::File(row.parent)),
        RowKind::Change => Some(Touched::File(row.id)),
        RowKind::Project => Some(Touched::State(row.id)),
        RowKind::Attachment => Some(Touched::State(row.parent)),
        RowKind::Conflict
        | RowKind::Comment
        | RowKind::Point
        | RowKind::Retention
        | RowKind::Restore
        | RowKind::Principal => None,
    }
}

impl Tables {
    /// Reads the work queue of `projects` at the newest revision. May wait for other readers.
    ///
    /// # Errors
    /// If the tables can't be read.
    pub fn queue<T>(
        &self,
        projects: &[RecordId],
        read: impl FnOnce(&mut Queue, &TablesView) -> T,
    ) -> Result<T, TablesError> {
        self.shared.queue.read(|| TablesView::newest(&self.shared, Lane::Query), projects, read)
    }
}

impl TablesView {
    /// Reads the work queue of `projects` at this view's revision. May wait for other readers.
    ///
    /// # Errors
    /// If the tables can't be read.
    pub fn queue<T>(&self, projects: &[RecordId], read: impl FnOnce(&mut Queue, &Self) -> T) -> Result<T, TablesError> {
        self.shared().queue.read(|| Ok(self.clone()), projects, read)
    }

    /// The part of the queue that is in `project` and `file`, and in the projects `among`. `None` doesn't restrict.
    ///
    /// # Errors
    /// If the tables can't be read.
    pub fn queue_scope(
        &self,
        project: Option<RecordId>,
        file: Option<RecordId>,
        among: Option<&BTreeSet<RecordId>>,
    ) -> Result<Scope, TablesError> {
        let of_file = file.map(|file| self.get(file)).transpose()?.flatten().map(|stored| stored.parent);
        let mut projects = self.ids(RowKind::Project, RecordId::ROOT)?;
        projects.retain(|id| {
            among.is_none_or(|among| among.contains(id)) && project.iter().chain(&of_file).all(|only| only == id)
        });
        Ok(Scope { projects, file })
    }
}
