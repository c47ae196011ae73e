//! Reading, adding, updating and removing tasks.

mod add;
mod update;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use zyflow_api::v1;
use zyflow_checkout::block_op;
use zyflow_machine::command::{BlockOp, Body};
use zyflow_machine::id::{RecordId, Revision};
use zyflow_machine::record;
use zyflow_sdk::read::{self, Answer, Row, TaskFilter};
use zyflow_spec::{EditError, Op};

use crate::caller::expecting;
use crate::coordinator::spec_block;
use crate::git::Edits;
use crate::queue::Claim;
use crate::resolve::{Scope, TaskRef};
use crate::{Caller, Code, Commit, Failure, Id, Result};

pub use add::{NewTask, add};
pub use update::{Position, TaskPatch, Update, Updated, update};

/// A task.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct Task {
    /// Stays the same when the task is edited or moved.
    pub id: Id,
    /// The project's name.
    pub project: String,
    /// The path of the task's file.
    pub change: String,
    /// The id of the task's file.
    pub change_id: Id,
    /// The task's number in its file, such as `1.2` or `T003`.
    pub number: Option<String>,
    /// The text, without number and tags.
    pub title: String,
    /// The contents of the checkbox.
    pub mark: String,
    /// The revision that last changed the task.
    pub version: u64,
    /// The state of the work.
    pub status: Status,
    /// Who works on the task.
    pub assignee: Option<String>,
    /// How urgent the task is.
    pub priority: Option<Priority>,
    /// The due date, `YYYY-MM-DD`.
    pub due: Option<String>,
    /// The labels, sorted.
    pub labels: Vec<String>,
    /// The tasks that must be finished first.
    pub blocked_by: Vec<Id>,
    /// Free text that is not written to the file.
    pub note: String,
    /// The requirements that the file lists for the task.
    pub requirements: Vec<String>,
    /// The latest claim, which may have expired.
    pub claim: Option<Claim>,
    /// In lists and details: who has finished, started or drafted the task on a branch.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unmerged: Option<String>,
}

impl From<read::Task> for Task {
    fn from(task: read::Task) -> Self {
        let Row { id, version, record: block } = task.block;
        let line = spec_block(&block);
        let fields = *block.task.unwrap_or_default();
        Self {
            id: Id(id),
            project: task.project_name,
            change: task.change_path,
            change_id: Id(block.change),
            number: line.explicit_id().map(str::to_owned),
            title: format!("{} {}", line.plain_title(), task.title_rest).trim_end().to_owned(),
            mark: block.mark.value,
            version: version.revision().0,
            status: fields.status.value.into(),
            assignee: fields.assignee.value,
            priority: fields.priority.value.map(Priority::from),
            due: fields.due.value,
            labels: fields.labels.value.into_iter().collect(),
            blocked_by: fields.blocked_by.value.into_iter().map(Id).collect(),
            note: fields.note.value,
            requirements: fields.requirements.value.into_iter().collect(),
            claim: fields.claim.value.as_ref().map(Claim::from),
            unmerged: None,
        }
    }
}

/// Declares the public spelling of a stored enum, whose own `serde` form belongs to the disk format.
macro_rules! public_enum {
    ($(#[$doc:meta])* $name:ident { $($(#[$variant_doc:meta])* $variant:ident,)* }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
        #[cfg_attr(feature = "clap", derive(clap::ValueEnum))]
        #[serde(rename_all = "kebab-case")]
        pub enum $name { $($(#[$variant_doc])* $variant,)* }

        impl From<record::$name> for $name {
            fn from(value: record::$name) -> Self {
                match value { $(record::$name::$variant => Self::$variant,)* }
            }
        }

        impl From<$name> for record::$name {
            fn from(value: $name) -> Self {
                match value { $($name::$variant => Self::$variant,)* }
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                self.serialize(f)
            }
        }
    };
}

public_enum! {
    /// The state of a task.
    Status {
        /// Not started.
        Todo,
        /// Being worked on.
        InProgress,
        /// Waiting for a review.
        Review,
        /// Can't continue at present.
        Blocked,
        /// Finished.
        Done,
        /// Won't be done.
        Cancelled,
        /// Kept for reference only.
        Archived,
    }
}

public_enum! {
    /// How urgent a task is.
    Priority {
        /// Can wait.
        Low,
        /// Normal.
        Medium,
        /// Before others.
        High,
    }
}

/// Selects tasks.
#[derive(Clone, Debug, Default)]
pub struct TaskQuery {
    /// The project or change.
    pub scope: Scope,
    /// Further conditions, and the limit.
    pub filter: TaskFilter,
    /// How many matching tasks to leave out at the start.
    pub skip: u32,
}

/// Tasks, in the order of project, path and line.
#[derive(Clone, Debug)]
pub struct TaskList {
    /// The tasks.
    pub tasks: Vec<Task>,
    /// More tasks match than fit the limit or the response.
    pub is_truncated: bool,
}

/// A task that was added or removed.
#[derive(Clone, Debug, Serialize)]
pub struct TaskLocation {
    /// The task.
    pub id: Id,
    /// The path of its file.
    pub change: String,
}

/// Lists tasks.
pub async fn list(caller: &Caller, query: TaskQuery) -> Result<Answer<TaskList>> {
    let (project, change) = query.scope.resolve(caller).await?;
    let filter = TaskFilter { project, change, ..query.filter };
    let holder = filter.assignee.clone().unwrap_or_else(|| caller.name.clone());
    let (holder, worker) = if filter.is_ready { (holder, caller.worker.id.clone()) } else { Default::default() };
    let site = if filter.is_ready { Box::pin(crate::git::site(caller, false)).await? } else { None };
    let rest = v1::TaskFilter { skip: query.skip, site, holder, worker, ..v1::TaskFilter::default() };
    let found = caller.client.tasks_with(caller.read, filter, rest).await?;
    Ok(found.map(|(list, unmerged)| TaskList {
        tasks: list.tasks.into_iter().zip(unmerged).map(|(task, unmerged)| Task { unmerged, ..task.into() }).collect(),
        is_truncated: list.is_truncated,
    }))
}

/// Reads one task.
pub async fn get(caller: &Caller, task: &TaskRef) -> Result<Answer<Task>> {
    Ok(caller.client.task(caller.read, task.resolve(caller).await?).await?.map(Task::from))
}

/// Reads the lines below a task in its file, without subtasks.
pub async fn details(caller: &Caller, task: &TaskRef) -> Result<String> {
    let (id, file) = task.locate(caller).await?;
    let blocks = file.text.known();
    let lines = zyflow_spec::with_details(&blocks, id).unwrap_or_default();
    Ok(lines.iter().skip(1).map(|known| known.block.print()).collect())
}

/// Removes a task and its details. Its subtasks stay.
pub async fn remove(caller: &Caller, task: &TaskRef, expect: Option<Revision>) -> Result<Commit<TaskLocation>> {
    let (id, file) = task.locate(caller).await?;
    let path = &file.change.path;
    let mut edits = Edits::default();
    if let Some(local) = edits.file_with(caller, &file, id).await? {
        local.apply(zyflow_spec::remove_task(&local.lines, id))?;
        let change = local.path.clone();
        let commit = edits.write_with(caller.commit(expecting(expect, &[id], guard(id)), path)).await?;
        // If this fails, the agent reports it later.
        let revision = edits.publish().await.unwrap_or(commit.revision);
        return Ok(Commit { revision, ..commit }.with(TaskLocation { id: Id(id), change }));
    }
    drop(edits);
    let ops = block_ops(path, zyflow_spec::remove_task(&file.text.known(), id))?;
    caller.confirm(&format!("Remove task {} from {path}, in every checkout?", task.task))?;
    let commit = caller.commit(expecting(expect, &[id], file.edit(ops)), &format!("change {path}")).await?;
    Ok(commit.with(TaskLocation { id: Id(id), change: path.clone() }))
}

/// A command that changes nothing, but needs the permission to write the task.
fn guard(task: RecordId) -> Body {
    Body::SetTask { task, expected: None, fields: Vec::new(), mark: None }
}

fn check_title(title: &str) -> Result<&str> {
    if title.contains(['\n', '\r', '\0']) || title.trim().is_empty() {
        return Err(Failure::new(Code::Usage, "the text of a task must be one line, and not empty"));
    }
    Ok(title.trim())
}

fn block_ops(path: &str, edit: Result<Vec<Op<RecordId>>, EditError>) -> Result<Vec<BlockOp>> {
    Ok(edit.map_err(|error| edit_failure(path, &error))?.into_iter().map(block_op).collect())
}

pub(crate) fn edit_failure(path: &str, error: &EditError) -> Failure {
    if matches!(error, EditError::NoTask { .. }) {
        Failure::new(Code::NotFound, format!("a task that you named isn't in {path}: choose one of the same change"))
    } else {
        Failure::new(Code::Invalid, format!("{path}: {error}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_status_is_shown_as_it_is_written() {
        for status in record::Status::ALL {
            assert_eq!(Status::from(status).to_string(), status.to_string());
        }
    }
}
