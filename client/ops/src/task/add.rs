//! Adds a task together with its fields.

use serde::Deserialize;
use utoipa::ToSchema;
use zyflow_checkout::block_op;
use zyflow_checkout::fields::state_of;
use zyflow_machine::command::{BlockOp, BlockRef, Body};
use zyflow_machine::id::{RecordId, Revision};
use zyflow_machine::record;
use zyflow_sdk::read::{Document, Row};
use zyflow_spec::{Expression, Op, Target};

use super::{Priority, Status, TaskLocation, TaskPatch, check_title, edit_failure};
use crate::caller::expecting;
use crate::coordinator::Change;
use crate::git::Edits;
use crate::resolve::{Locator, Text};
use crate::{Caller, Code, Commit, Failure, Id, Result};

/// A task to add.
#[derive(Clone, Debug, Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewTask {
    /// The file: its path, a unique end of its path, or its id.
    pub change: String,
    /// The project, if the path matches files of several projects.
    pub project: Option<String>,
    /// One line of text, which may start with the task's number.
    pub title: String,
    /// The task to put it after. By default it goes last.
    pub after: Option<String>,
    /// The default is `todo`.
    pub status: Option<Status>,
    /// Who works on the task.
    pub assignee: Option<String>,
    /// How urgent the task is.
    pub priority: Option<Priority>,
    /// The due date, `YYYY-MM-DD`.
    pub due: Option<String>,
    /// The labels.
    pub labels: Option<Vec<String>>,
    /// The tasks that must be finished first.
    pub blocked_by: Option<Vec<String>>,
    /// Free text that is not written to the file.
    pub note: Option<String>,
    /// Create the file if it is missing. This needs the full path and the project.
    #[serde(skip)]
    pub creates_file: bool,
}

/// Adds a task. `expect` refers to its file.
pub async fn add(caller: &Caller, task: NewTask, expect: Option<Revision>) -> Result<Commit<TaskLocation>> {
    check_title(&task.title)?;
    let read = || Text::read_for(caller, caller.now(), task.project.as_deref(), &task.change);
    let file = match (read().await, &task.project) {
        (Err(missing), Some(project)) if task.creates_file && missing.code == Code::NotFound => {
            match add_with_file(caller, &task, project).await {
                Err(lost_race) if lost_race.code == Code::Exists => read().await?,
                result => return result,
            }
        }
        (file, _) => file?,
    };
    if let Some(commit) = Box::pin(add_to_worktree(caller, &task, &file, expect)).await? {
        return Ok(commit);
    }
    let body = expecting(expect, &[file.change.id.0], file.edit(plan(caller, &task, &file.text).await?));
    let commit = caller.commit(body, &format!("change {}", file.change.path)).await?;
    let id = commit.new_id()?;
    Ok(commit.with(TaskLocation { id, change: file.change.path }))
}

/// Drafts the task on the caller's branch; `None` if no worktree has the file.
async fn add_to_worktree(
    caller: &Caller,
    task: &NewTask,
    file: &Text,
    expect: Option<Revision>,
) -> Result<Option<Commit<TaskLocation>>> {
    let mut edits = Edits::default();
    let Some(any) = file.text.tasks().next().map(|(part, ..)| part.row.id) else { return Ok(None) };
    let Some(local) = edits.file(caller, file, any).await? else { return Ok(None) };
    let target = match &task.after {
        Some(after) => Target::After(Locator::new(caller, task.project.as_deref()).id(after).await?),
        None => Target::Last,
    };
    local.apply(zyflow_spec::add_task(&local.lines, task.title.trim(), target, &local.convention))?;
    let line = local.position(RecordId::ROOT).map(|at| local.lines[at].block.clone());
    let path = &file.change.path;
    edits.write_with(caller.commit(expecting(expect, &[file.change.id.0], super::guard(any)), path)).await?;
    let identify = async {
        let after = caller.after(edits.publish().await?);
        let text = Text::read(&caller.client, after.read, Some(&file.change.project), path).await?.text;
        let id = text.blocks.iter().filter(|part| Some(&part.block) == line.as_ref()).map(|part| part.row.id).max();
        let id = Id(id.ok_or_else(|| {
            Failure::new(Code::Precondition, format!("the new task was not reported: edit {path} directly"))
        })?);
        let NewTask { status, assignee, priority, due, labels, note, blocked_by, project, .. } = task.clone();
        let (assignee, priority, due) = (assignee.map(Some), priority.map(Some), due.map(Some));
        let fields = TaskPatch { status, assignee, priority, due, labels, blocked_by, note, ..TaskPatch::default() };
        let mut remote = after;
        remote.workspace = None;
        let commit = super::update(&remote, super::Update { project, ..super::Update::new(id, fields) }).await?;
        Ok(Some(Commit { created: vec![id.0], ..commit }.with(TaskLocation { id, change: path.clone() })))
    };
    Box::pin(identify).await.inspect_err(|_| edits.restore())
}

async fn add_with_file(caller: &Caller, task: &NewTask, project: &str) -> Result<Commit<TaskLocation>> {
    let path = task.change.clone();
    let project = crate::change::project_for_new_file(caller, project, &path).await?;
    let empty =
        Document { change: Row { id: RecordId::ROOT, version: RecordId::ROOT.0, record: None }, blocks: Vec::new() };
    let mut ops = plan(caller, task, &Change::new(&path, &empty, &project.record.policy.value)).await?;
    let BlockOp::Insert { block, .. } = ops.remove(0) else {
        unreachable!("invariant: the plan starts with the insert")
    };
    let body = Body::CreateChange { project: project.id, path: path.clone(), blocks: vec![block], ops };
    let mut commit = caller.commit(body, &format!("change {path}")).await?;
    // The file was created before the task.
    commit.created.reverse();
    let id = commit.new_id()?;
    Ok(commit.with(TaskLocation { id, change: path }))
}

/// The insert of the task's line, followed by the operations that set its fields.
async fn plan(caller: &Caller, task: &NewTask, text: &Change) -> Result<Vec<BlockOp>> {
    let mut locator = Locator::new(caller, task.project.as_deref());
    let target = match &task.after {
        Some(after) => Target::After(locator.id(after).await?),
        None => Target::Last,
    };
    let mut ops = vec![block_op(insert(text, task.title.trim(), target, task.status.map(Into::into))?)];
    let NewTask { status, assignee, priority, due, labels, note, .. } = task.clone();
    let (assignee, priority, due) = (assignee.map(Some), priority.map(Some), due.map(Some));
    let fields = TaskPatch { status, assignee, priority, due, labels, note, ..TaskPatch::default() }.fields();
    if !fields.is_empty() {
        ops.push(BlockOp::SetFields { block: BlockRef::New(0), fields });
    }
    if let Some(names) = &task.blocked_by {
        let blockers = locator.blockers(names).await?;
        // An edit would record an unknown blocker as a conflict instead of refusing it.
        for blocker in &blockers {
            caller.client.task(caller.now(), *blocker).await?;
        }
        ops.push(BlockOp::SetBlockers {
            block: BlockRef::New(0),
            on: blockers.into_iter().map(BlockRef::Known).collect(),
        });
    }
    Ok(ops)
}

/// Inserts a line that shows `status` in the file's dialect.
fn insert(
    text: &Change,
    title: &str,
    target: Target<RecordId>,
    status: Option<record::Status>,
) -> Result<Op<RecordId>> {
    let known = text.known();
    let insert_at = |target| match zyflow_spec::add_task(&known, title, target, &text.convention) {
        Ok(mut ops) => Ok(ops.remove(0)),
        Err(error) => Err(edit_failure(&text.path, &error)),
    };
    let mut op = insert_at(target)?;
    let Some(status) = status.filter(|status| *status != record::Status::Todo) else { return Ok(op) };
    if !text.policy.allows(record::Status::Todo, status) {
        return Err(Failure::new(Code::Invalid, format!("a task may not go from todo to {status} in this project")));
    }
    let placed = zyflow_spec::apply(&known, std::slice::from_ref(&op)).expect("invariant: `add_task` has applied it");
    let at = placed.iter().position(|line| line.id.is_none()).expect("invariant: one line is new");
    let blocks: Vec<_> = placed.iter().map(|line| &line.block).collect();
    if let Op::Insert { block, .. } = &mut op {
        match zyflow_spec::express(&blocks, at, state_of(status), &text.convention) {
            Some(Expression::Mark(mark)) => block.content.mark = mark,
            Some(Expression::Tag { mark, text }) => (block.content.mark, block.content.text) = (mark, text),
            Some(Expression::Under { heading }) => return insert_at(placed[heading].id.map_or(target, Target::Under)),
            None => {}
        }
    }
    Ok(op)
}
