//! Builds the queue from a view, and moves it to another revision by reading only what differs.

use std::collections::{BTreeMap, BTreeSet};

use zyflow_machine::id::RecordId;
use zyflow_machine::record::{Block, Extent, Overlay, Record, RowKind, Settings, Ticket};
use zyflow_machine::view::{Stored, View};
use zyflow_spec::{BlockKind, Content, Convention, Document, Item};

use crate::task::{Links, State, Task};
use crate::{File, Project, Queue};

/// Characters of a title in messages.
const TITLE_CHARS_MAX: usize = 80;

/// A record that differs between two revisions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Touched {
    /// A file's path or text, apart from the marks of its tasks.
    File(RecordId),
    /// The mark, fields or attachments of a task or a project.
    State(RecordId),
}

impl Queue {
    /// Brings the queue to the revision of `view`, and loads those of `projects` that are missing. `touched` must
    /// have everything that differs from the last view, which may be older or newer.
    ///
    /// # Errors
    /// If the view can't be read. The queue must then be dropped.
    pub fn update<V: View>(
        &mut self,
        view: &V,
        touched: &BTreeSet<Touched>,
        projects: &[RecordId],
    ) -> Result<(), V::Error> {
        let mut loader = Loader { queue: self, view, relink: BTreeSet::new(), wanted: projects.to_vec() };
        // A task that has moved leaves its old file before it is loaded with the new one.
        for touched in touched {
            if let Touched::File(file) = touched {
                loader.unload(*file);
            }
        }
        for touched in touched {
            match *touched {
                Touched::File(file) => loader.file(file)?,
                Touched::State(id) if loader.queue.projects.contains_key(&id) => loader.project(id)?,
                Touched::State(id) if loader.queue.tasks.contains_key(&id) => {
                    if let Some(block) = view.get(id)?.as_deref().and_then(block_of) {
                        loader.state(id, block, true)?;
                    }
                }
                // The overlay of a file.
                Touched::State(id) if loader.queue.files.contains_key(&id) => loader.file(id)?,
                Touched::State(_) => {}
            }
        }
        while let Some(id) = loader.wanted.pop() {
            if !loader.queue.tasks.contains_key(&id) && !loader.queue.projects.contains_key(&id) {
                match view.get(id)? {
                    Some(stored) if stored.kind == RowKind::Project => loader.project(id)?,
                    stored => loader.wanted.extend(stored.map(|stored| stored.parent)),
                }
            }
        }
        for project in loader.relink {
            self.link(project);
            self.wake_all();
        }
        Ok(())
    }
}

struct Loader<'a, V> {
    queue: &'a mut Queue,
    view: &'a V,
    /// Projects whose text or settings have changed.
    relink: BTreeSet<RecordId>,
    /// Records whose projects must be loaded. A task can be blocked by one in another project.
    wanted: Vec<RecordId>,
}

impl<V: View> Loader<'_, V> {
    fn project(&mut self, id: RecordId) -> Result<(), V::Error> {
        let (name, convention) = match self.view.get(id)?.and_then(|stored| stored.record.clone()) {
            Some(Record::Project(project)) => {
                (project.name, project.policy.value.convention.and_then(|text| text.parse().ok()))
            }
            _ => Default::default(),
        };
        let settings = Settings::read(self.view, id)?;
        if self
            .queue
            .projects
            .get(&id)
            .is_some_and(|old| (&old.name, &old.convention, &old.settings) == (&name, &convention, &settings))
        {
            return Ok(());
        }
        let project = self.queue.projects.entry(id).or_default();
        (project.name, project.convention, project.settings) = (name, convention, settings);
        self.view.children(RowKind::Change, id)?.into_iter().try_for_each(|(_, file)| self.file(file))
    }

    fn file(&mut self, id: RecordId) -> Result<(), V::Error> {
        self.unload(id);
        let Some(Record::Change(change)) = self.view.get(id)?.and_then(|stored| stored.record.clone()) else {
            return Ok(());
        };
        let Some(project) = self.queue.projects.get_mut(&change.project) else { return Ok(()) };
        self.relink.insert(change.project);
        let mut rows = Vec::new();
        for (_, block) in self.view.children(RowKind::Block, id)? {
            rows.extend(Some(block).zip(self.view.get(block)?));
        }
        let (ids, blocks): (Vec<_>, Vec<_>) = rows.iter().filter_map(|(id, row)| Some((*id, block_of(row)?))).unzip();
        let text = Document { blocks: blocks.iter().copied().map(text_of).collect(), problems: Vec::new() };
        let detected = || Convention::of(zyflow_spec::detect(&text, Some(&change.path)));
        let convention = project.convention.clone().unwrap_or_else(detected);
        let outline = zyflow_spec::outline(&text.blocks, &convention);
        let starts: Vec<_> = outline.items.iter().map(|item| item.block).collect();
        let file = File {
            project: change.project,
            overlay: if project.settings.git_workflow { Overlay::read(self.view, id)? } else { None },
            is_archived: zyflow_spec::is_archived(&change.path),
            path: change.path.into(),
            convention,
            is_one_task: outline.is_one_task,
            has_global_ids: outline.has_global_ids,
            tasks: starts.iter().map(|start| ids[*start]).collect(),
            blocks: ids.clone(),
            sections: outline.sections,
            ids: outline.ids,
            open_steps: BTreeMap::new(),
            claimed: BTreeSet::new(),
            whole_section_claims: BTreeSet::new(),
            whole_file_claims: BTreeSet::new(),
        };
        for (position, item) in outline.items.into_iter().enumerate() {
            let lines = &blocks[item.block..starts.get(position + 1).copied().unwrap_or(blocks.len())];
            let task = Task {
                id: file.tasks[position],
                file: id,
                position,
                title: text.blocks[item.block].plain_title().chars().take(TITLE_CHARS_MAX).collect(),
                edited: lines.iter().map(|block| block.text.at).max().unwrap_or_default(),
                item,
                links: Links::default(),
                state: State::default(),
            };
            project.add(&file, &task);
            self.queue.tasks.insert(task.id, task);
        }
        project.files.insert(id);
        self.queue.files.insert(id, file);
        starts.into_iter().try_for_each(|start| self.state(ids[start], blocks[start], false))
    }

    fn unload(&mut self, id: RecordId) {
        let Queue { projects, files, tasks, schedule } = self.queue;
        let Some(file) = files.remove(&id) else { return };
        let project = projects.entry(file.project).or_default();
        project.files.remove(&id);
        for task in file.tasks.iter().filter_map(|task| tasks.remove(task)) {
            schedule.remove(&file, &task);
            project.referrers.remove(&task.id);
            if let Some(name) = global_id(&file, &task.item) {
                project.ids.remove(name, task.id);
            }
        }
        self.relink.insert(file.project);
    }

    fn state(&mut self, id: RecordId, block: &Block, has_changed: bool) -> Result<(), V::Error> {
        let Queue { files, tasks, schedule, .. } = self.queue;
        let Some((task, fields)) = tasks.get_mut(&id).zip(block.task.as_deref()) else { return Ok(()) };
        let file = files.get_mut(&task.file).expect("invariant: a task is loaded with its file");
        // The ticket of a task that was just finished still says where its worker is.
        let may_have_ticket = fields.claim.at.0 > 0 && (has_changed || fields.status.value.is_open());
        let ticket = if may_have_ticket { Ticket::read(self.view, id)? } else { None };
        let state = State::new(task, block, fields, ticket);
        self.wanted.extend(&state.blocked_by);
        schedule.remove(file, task);
        let old = std::mem::replace(&mut task.state, state);
        let has_new_blockers =
            (&old.blocked_by, old.overrides_text) != (&task.state.blocked_by, task.state.overrides_text);
        let was_closed = !old.status.is_open() && old.status != task.state.status;
        file.track(task);
        schedule.track(file, task, has_changed);
        if has_changed && (has_new_blockers || was_closed) {
            self.queue.wake_all();
        } else if has_changed {
            self.queue.wake_dependents(id);
        }
        Ok(())
    }
}

impl Project {
    fn add(&mut self, file: &File, Task { id, item, .. }: &Task) {
        if let Some(name) = global_id(file, item) {
            self.ids.insert(name, *id);
        }
        if item.external_parent.is_some() || !item.flaws.is_empty() || !item.possible_references.is_empty() {
            self.referrers.insert(*id);
        }
    }
}

impl File {
    /// Updates the sets that depend on a task's state.
    fn track(&mut self, Task { id, position, item, state, .. }: &Task) {
        if let Some(step) = item.step {
            self.open_steps.remove(&step);
            // A worktree may lack the commit that finished the task.
            let may_be_open = state.status.is_open() || self.overlay.is_some();
            self.open_steps.extend((may_be_open && state.holds_up_order()).then_some((step, *id)));
        }
        let is_claimed = state.claim.is_some() && state.status.is_open();
        let extent = is_claimed.then(|| state.ticket.as_ref().map_or(Extent::Task, |ticket| ticket.extent));
        for (set, is_member) in [
            (&mut self.claimed, is_claimed),
            (&mut self.whole_section_claims, extent == Some(Extent::Section)),
            (&mut self.whole_file_claims, extent == Some(Extent::File)),
        ] {
            set.remove(position);
            set.extend(is_member.then_some(position));
        }
    }
}

/// The id by which other files can name a task. Every plan has its own `1.2` and `T001`.
fn global_id<'i>(file: &File, item: &'i Item) -> Option<&'i str> {
    let is_distinctive = |id: &&str| !id.contains(' ') && id.trim_start_matches('T').contains(char::is_alphabetic);
    item.id.as_deref().filter(|id| !item.is_criterion && (file.has_global_ids || is_distinctive(id)))
}

pub(crate) fn block_of(stored: &Stored) -> Option<&Block> {
    if let Some(Record::Block(block)) = &stored.record { Some(block) } else { None }
}

pub(crate) fn text_of(block: &Block) -> zyflow_spec::Block {
    let content = Content { lead: block.lead.clone(), mark: block.mark.value.clone(), text: block.text.value.clone() };
    zyflow_spec::Block { kind: BlockKind::try_from(block.kind).unwrap_or(BlockKind::Prose), content }
}
