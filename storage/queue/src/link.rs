//! Resolves references between the files of a project, and walks the resulting graph.
//!
//! These links are never stored, so it doesn't matter which of two files reaches the cluster first.

use std::collections::BTreeMap;

use zyflow_machine::id::RecordId;
use zyflow_spec::Flaw;
use zyflow_stdx::naming::meant;

use crate::task::{Links, Task};
use crate::{Project, Queue};

/// Levels of subtasks. Real plans have four at most; a cycle of parents has no end.
pub(crate) const NESTING_MAX: usize = 100;

impl Queue {
    pub(crate) fn link(&mut self, id: RecordId) {
        let project = &self.projects[&id];
        let links: Vec<_> =
            project.referrers.iter().map(|task| (*task, self.links(project, &self.tasks[task]))).collect();
        let mut children: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (task, links) in links {
            if let Some(parent) = links.parent {
                children.entry(parent).or_default().push(task);
            }
            self.tasks.entry(task).and_modify(|task| task.links = links);
        }
        self.projects.entry(id).and_modify(|project| project.external_children = children);
    }

    fn links(&self, project: &Project, task: &Task) -> Links {
        let resolve = |reference: &String| self.resolve(project, task, reference);
        let mut links = Links {
            parent: task.item.external_parent.as_ref().and_then(|id| resolve(id).0.first().copied()),
            depends: task.item.possible_references.iter().flat_map(|id| resolve(id).0).collect(),
            flaws: Vec::new(),
        };
        for (reference, flaw) in &task.item.flaws {
            let (tasks, flaw) = if *flaw == Flaw::Unknown { resolve(reference) } else { (Vec::new(), Some(*flaw)) };
            links.depends.extend(tasks);
            links.flaws.extend(flaw.map(|flaw| (reference.clone(), flaw)));
        }
        links
    }

    fn resolve(&self, project: &Project, from: &Task, reference: &str) -> (Vec<RecordId>, Option<Flaw>) {
        let unknown = (Vec::new(), Some(Flaw::Unknown));
        if let Some((name, id)) = reference.split_once('#').filter(|(name, _)| !name.is_empty()) {
            let files = || project.files.iter().map(|file| &self.files[file]);
            // Archiving puts a date before the folder's name.
            let archived = || files().rfind(|file| file.is_archived && file.path.contains(&format!("-{name}/")));
            let file = match meant(files(), name, |file| &file.path)[..] {
                [only] => Some(only),
                [] => archived(),
                _ => None,
            };
            let Some(file) = file else { return unknown };
            let (positions, flaw) = file.ids.resolve(id);
            return (positions.into_iter().map(|position| file.tasks[position]).collect(), flaw);
        }
        let file = self.file(from);
        let (mut tasks, mut flaw) = project.ids.resolve(reference);
        if let Some(own) = from.item.id.as_ref().filter(|_| file.is_one_task && tasks.is_empty()) {
            // Backlog.md takes `4` and `task-4` for `BACK-4`.
            let prefix = own.trim_end_matches(|symbol: char| symbol.is_ascii_digit() || symbol == '.');
            let number = reference.to_lowercase().replace("task-", "");
            (tasks, flaw) = project.ids.resolve(&format!("{prefix}{number}"));
        }
        if flaw == Some(Flaw::Duplicate) {
            tasks.retain(|task| !self.file(&self.tasks[task]).is_archived);
            flaw = flaw.filter(|_| tasks.len() > 1);
        }
        tasks.sort_unstable();
        if flaw == Some(Flaw::Duplicate) && !file.has_global_ids { (Vec::new(), flaw) } else { (tasks, flaw) }
    }

    /// The task, its parent, and so on. Ends one level past [`NESTING_MAX`].
    pub(crate) fn lineage<'q>(&'q self, task: &'q Task) -> impl Iterator<Item = &'q Task> {
        let parent = |task: &&Task| match task.item.parent {
            Some(position) => Some(self.task_at(self.file(task), position)),
            None => self.tasks.get(&task.links.parent?),
        };
        std::iter::successors(Some(task), parent).take(NESTING_MAX + 1)
    }

    /// Subtasks and criteria.
    pub(crate) fn children<'q>(&'q self, task: &'q Task) -> impl Iterator<Item = &'q Task> {
        let local = task.item.children.iter().map(|position| self.task_at(self.file(task), *position));
        local.chain(self.project(task).external_children.get(&task.id).into_iter().flatten().map(|id| &self.tasks[id]))
    }

    /// The stored blockers that still exist, and those that the text names.
    pub(crate) fn dependencies<'q>(&'q self, task: &'q Task) -> impl Iterator<Item = &'q Task> {
        let local = task.item.depends.iter().filter(|_| !task.state.overrides_text);
        let named = local.map(|position| &self.file(task).tasks[*position]).chain(&task.links.depends);
        let stored = &task.state.blocked_by;
        stored.iter().chain(named.filter(|id| !stored.contains(id))).filter_map(|id| self.tasks.get(id))
    }
}
