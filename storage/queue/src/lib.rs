//! The work queue: which tasks are ready, why the others are not, and which one a worker should get.
//!
//! A [`Queue`] is an index in memory, derived from a [`View`](zyflow_machine::view::View) of the replicated state.
//! It only recommends: the state machine decides who gets a task. It does no IO and reads no clock.
//!
//! ```text
//!   load, link   files -> outlines -> a graph of tasks; updated one task or one file at a time
//!   ready        the definition of "ready"; everything below calls it
//!   branches     what counts as finished on one branch, in the git workflow
//!   choose       the best ready task for a worker, without visiting the blocked ones again
//!   explain      reasons and task context in words
//!   problems     cycles and bad references
//! ```

mod branches;
mod choose;
mod explain;
mod link;
mod load;
mod problems;
mod ready;
mod schedule;
mod task;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use zyflow_machine::id::RecordId;
use zyflow_machine::record::{Overlay, Settings};
use zyflow_spec::{Convention, IdIndex, Section};

pub use branches::Site;
pub use choose::Request;
pub use explain::{Context, Related, Row};
pub use load::Touched;
pub use problems::{Problem, ProblemKind};
use schedule::Schedule;
use task::Task;

/// The tasks of the loaded projects at one revision.
#[derive(Debug, Default)]
pub struct Queue {
    projects: BTreeMap<RecordId, Project>,
    files: BTreeMap<RecordId, File>,
    tasks: BTreeMap<RecordId, Task>,
    schedule: Schedule,
}

/// Who asks for work.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Worker {
    /// The name for claims and assignments.
    pub holder: String,
    /// Distinguishes the workers with that name; may be empty.
    pub id: String,
    /// Its branch.
    pub site: Site,
}

/// Where to look for tasks.
#[derive(Clone, Debug, Default)]
pub struct Scope {
    /// Loaded projects, in the order that breaks ties.
    pub projects: Vec<RecordId>,
    /// Only this file.
    pub file: Option<RecordId>,
}

#[derive(Debug, Default)]
struct Project {
    name: String,
    convention: Option<Convention>,
    settings: Settings,
    files: BTreeSet<RecordId>,
    /// The tasks that other files can name without a path.
    ids: IdIndex<RecordId>,
    /// The tasks whose text has references that their own file can't resolve.
    referrers: BTreeSet<RecordId>,
    /// Subtasks that are in another file than their parent, by parent.
    external_children: BTreeMap<RecordId, Vec<RecordId>>,
}

#[derive(Debug)]
struct File {
    project: RecordId,
    path: Arc<str>,
    convention: Convention,
    overlay: Option<Overlay>,
    is_archived: bool,
    is_one_task: bool,
    has_global_ids: bool,
    blocks: Vec<RecordId>,
    /// Positions of tasks refer to this list.
    tasks: Vec<RecordId>,
    sections: Vec<Section>,
    ids: IdIndex<usize>,
    /// The tasks that later steps of the implied order wait for, by step.
    open_steps: BTreeMap<usize, RecordId>,
    /// The positions of open tasks with a claim, which may have expired.
    claimed: BTreeSet<usize>,
    /// Those of them whose claim covers their section.
    whole_section_claims: BTreeSet<usize>,
    /// Those of them whose claim covers the file.
    whole_file_claims: BTreeSet<usize>,
}

impl Queue {
    fn file(&self, task: &Task) -> &File {
        &self.files[&task.file]
    }

    fn project(&self, task: &Task) -> &Project {
        &self.projects[&self.file(task).project]
    }

    fn task_at(&self, file: &File, position: usize) -> &Task {
        &self.tasks[&file.tasks[position]]
    }

    /// The tasks in a scope, by project, path and line.
    fn tasks_in(&self, scope: &Scope) -> impl Iterator<Item = &Task> {
        let files = scope.projects.iter().filter_map(|id| self.projects.get(id)).flat_map(|project| {
            let ids = project.files.iter().filter(|id| scope.file.is_none_or(|file| file == **id));
            let mut files: Vec<_> = ids.map(|id| &self.files[id]).collect();
            files.sort_by_key(|file| &file.path);
            files
        });
        files.flat_map(|file| &file.tasks).map(|id| &self.tasks[id])
    }
}
