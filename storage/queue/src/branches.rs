//! In the git workflow, readiness depends on the worker's branch: work counts as finished where its code is.

use std::collections::BTreeSet;

use zyflow_machine::id::ClusterTime;
use zyflow_machine::record::{BranchId, Overlay, Work};

use crate::Queue;
use crate::ready::Obstacle;
use crate::task::Task;

/// Where a worker is. The default is the newest trunk.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Site {
    /// The project that the rest is about; empty for any.
    pub project: String,
    /// The worker's own report.
    pub branch_id: BranchId,
    /// Reports of branches with this name count too.
    pub branch: String,
    /// The milestones of the trunk that its worktree lacks.
    pub lacks: BTreeSet<u64>,
}

static TRUNK: Site =
    Site { project: String::new(), branch_id: BranchId(0), branch: String::new(), lacks: BTreeSet::new() };

impl Site {
    pub(crate) fn work<'o>(&self, overlay: &'o Overlay) -> impl Iterator<Item = &'o Work> {
        overlay
            .work
            .iter()
            .filter(|(id, work)| **id == self.branch_id || work.branch == self.branch)
            .map(|(_, work)| work)
    }
}

impl Queue {
    /// Whether others wait for the task at a site, or with `None` at every site.
    pub(crate) fn is_open_at(&self, task: &Task, site: Option<&Site>) -> bool {
        let Some(overlay) = &self.file(task).overlay else { return self.is_open(task) };
        let merged = overlay.merged.get(&task.id);
        let Some(site) = site.map(|site| self.site_for(task, site)) else {
            return self.is_open(task)
                && merged.is_none()
                && !overlay.work.values().any(|work| work.has_finished(task.id));
        };
        !site.work(overlay).any(|work| work.has_finished(task.id))
            && merged.map_or_else(|| self.is_open(task), |milestone| site.lacks.contains(milestone))
    }

    /// Whether a subtask or an earlier step holds others up. One that only another branch has doesn't.
    pub(crate) fn holds_up(&self, task: &Task, site: Option<&Site>) -> bool {
        let is_draft = self.file(task).overlay.as_ref().is_some_and(|overlay| overlay.drafts.contains(&task.id));
        self.is_open_at(task, site) && (!is_draft || site.is_some_and(|site| !self.is_absent(task, site)))
    }

    pub(crate) fn git_obstacle<'q>(&self, task: &Task, site: Option<&Site>, now: ClusterTime) -> Option<Obstacle<'q>> {
        let overlay = self.file(task).overlay.as_ref()?;
        if overlay.merged.contains_key(&task.id) {
            return Some(Obstacle::Merged);
        }
        let held = overlay.held.get(&task.id).filter(|until| now < **until).map(|until| Obstacle::Withdrawn(*until));
        held.or_else(|| self.is_absent(task, site?).then_some(Obstacle::Absent))
    }

    /// Whether the task's line is on another branch, or in a commit that the site lacks.
    fn is_absent(&self, task: &Task, site: &Site) -> bool {
        let (Some(overlay), site) = (&self.file(task).overlay, self.site_for(task, site)) else { return false };
        (overlay.drafts.contains(&task.id)
            || overlay.added.get(&task.id).is_some_and(|added| site.lacks.contains(added)))
            && !site.work(overlay).any(|work| work.lines.contains_key(&task.id))
    }

    fn site_for<'s>(&self, task: &Task, site: &'s Site) -> &'s Site {
        if site.project.is_empty() || site.project == self.project(task).name { site } else { &TRUNK }
    }

    /// Where a task's unmerged work is.
    pub(crate) fn unmerged(&self, task: &Task) -> Option<String> {
        self.file(task).overlay.as_ref()?.describe(task.id)
    }
}
