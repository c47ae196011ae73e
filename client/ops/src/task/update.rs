//! Updates tasks: claim, title, position, fields, comment and release, in that order and in one command.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use zyflow_machine::command::{BlockOp, Body, TaskField};
use zyflow_machine::id::{RecordId, Revision};
use zyflow_machine::record;
use zyflow_spec::{Expression, Target};

use super::{Priority, Status, block_ops, check_title};
use crate::caller::{expecting, group};
use crate::coordinator::{Change, sync};
use crate::queue::Lease;
use crate::resolve::Locator;
use crate::{Caller, ClaimId, Code, Commit, Failure, Id, Result};

/// Changes to a task. Omitted fields keep their values.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct TaskPatch {
    /// Replaces the title on the task's first line. Its number and tags stay.
    pub title: Option<String>,
    /// Also written to the file, if its dialect can show it.
    pub status: Option<Status>,
    /// Who works on the task; `null` clears it.
    #[serde(default, deserialize_with = "nullable")]
    pub assignee: Option<Option<String>>,
    /// How urgent the task is; `null` clears it.
    #[serde(default, deserialize_with = "nullable")]
    #[schema(value_type = Option<Priority>)]
    pub priority: Option<Option<Priority>>,
    /// The due date, `YYYY-MM-DD`; `null` clears it.
    #[serde(default, deserialize_with = "nullable")]
    pub due: Option<Option<String>>,
    /// Replaces all labels.
    pub labels: Option<Vec<String>>,
    /// Replaces the tasks that must be finished first.
    pub blocked_by: Option<Vec<String>>,
    /// Replaces the note.
    pub note: Option<String>,
    /// Moves the task within its file.
    pub position: Option<Position>,
    /// Adds a comment.
    pub comment: Option<String>,
    /// Refuses the update if this claim was lost.
    pub claim_id: Option<ClaimId>,
}

/// A position in a file.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Position {
    /// Before all other tasks.
    First,
    /// After this task and its details.
    After(String),
}

/// Distinguishes `null` from an omitted field.
fn nullable<'de, T: Deserialize<'de>, D: serde::Deserializer<'de>>(value: D) -> Result<Option<T>, D::Error> {
    T::deserialize(value).map(Some)
}

impl TaskPatch {
    /// The fields that need no lookup. Empty names, dates and labels count as absent.
    pub(super) fn fields(&self) -> Vec<TaskField> {
        let is_set = |text: &String| !text.is_empty();
        let fields = [
            self.status.map(|status| TaskField::Status(status.into())),
            self.assignee.clone().map(|name| TaskField::Assignee(name.filter(is_set))),
            self.priority.map(|priority| TaskField::Priority(priority.map(Into::into))),
            self.due.clone().map(|due| TaskField::Due(due.filter(is_set))),
            self.labels.clone().map(|labels| TaskField::Labels(labels.into_iter().filter(is_set).collect())),
            self.note.clone().map(TaskField::Note),
        ];
        fields.into_iter().flatten().collect()
    }
}

/// An update of one or more tasks.
#[derive(Clone, Debug, Default)]
pub struct Update {
    /// The tasks, by id or as `CHANGE#NUMBER`.
    pub tasks: Vec<String>,
    /// The project, if a path matches files of several projects.
    pub project: Option<String>,
    /// Claims the tasks first.
    pub claim: Option<Lease>,
    /// The changes to each task.
    pub patch: TaskPatch,
    /// Releases the caller's claims last.
    pub releases: bool,
    /// Fails if a task has changed since this revision.
    pub expect: Option<Revision>,
}

impl Update {
    /// An unconditional update of one task.
    pub fn new(task: impl std::fmt::Display, patch: TaskPatch) -> Self {
        Self { tasks: vec![format!("{task}")], patch, ..Self::default() }
    }
}

/// A task that was updated.
#[derive(Clone, Debug, Serialize)]
pub struct Updated {
    /// The task.
    pub id: Id,
    /// The task as the request named it.
    pub task: String,
    /// Its title before the update.
    pub title: String,
    /// The path of its file.
    #[serde(skip)]
    pub change: String,
    /// The revision of the update.
    pub revision: u64,
    /// Set if the update finished another worker's task.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
}

/// Updates all of the tasks or none.
pub async fn update(caller: &Caller, update: Update) -> Result<Commit<Vec<Updated>>> {
    let patch = &update.patch;
    let mut locator = Locator::new(caller, update.project.as_deref());
    let mut fields = patch.fields();
    if let Some(names) = &patch.blocked_by {
        fields.push(TaskField::BlockedBy(locator.blockers(names).await?));
    }
    let target = match &patch.position {
        Some(Position::After(other)) => Some(Target::After(locator.id(other).await?)),
        Some(Position::First) => Some(Target::First),
        None => None,
    };

    let (mut bodies, mut ids, mut updated) = (Vec::new(), Vec::new(), Vec::new());
    for name in &update.tasks {
        let task = locator.id(name).await?;
        if ids.contains(&task) {
            continue;
        }
        let file = locator.file_of(task).await?;
        bodies.extend(update.claim.as_ref().map(|lease| lease.command(caller, &file.text, task)).transpose()?);
        let (ops, mark) = edit_line(&file.text, task, patch, target)?;
        bodies.extend((!ops.is_empty()).then(|| file.edit(ops)));
        bodies.extend((!fields.is_empty() || patch.claim_id.is_some()).then(|| Body::SetTask {
            task,
            expected: None,
            fields: fields.clone(),
            mark,
        }));
        bodies.extend(patch.comment.clone().map(|text| Body::Comment { task, text }));
        bodies.extend(update.releases.then(|| Body::Release { task, holder: Some(caller.name.clone()) }));
        ids.push(task);
        let (title, change) = (file.text.title_of(task), file.change.path.clone());
        let claim =
            file.text.tasks().find(|(part, ..)| part.row.id == task).and_then(|(.., task)| task.claim.value.as_ref());
        let finishes = patch.status.is_some_and(|status| !record::Status::from(status).is_open());
        let warning = match claim.filter(|_| finishes && patch.claim_id.is_none()) {
            Some(claim) => crate::queue::finish_warning(caller, task, claim).await?,
            None => None,
        };
        updated.push(Updated { id: Id(task), task: name.clone(), title, change, revision: 0, warning });
    }
    if bodies.is_empty() {
        // An empty update still needs the permission to write.
        bodies.extend(ids.iter().map(|&task| Body::SetTask { task, expected: None, fields: Vec::new(), mark: None }));
    }

    let subject = format!("task {}", update.tasks.join(", "));
    let body = expecting(update.expect, &ids, group(bodies));
    let commit = caller.commit_with(body, caller.extension(patch.claim_id), &subject).await?;
    let revision = commit.revision.0;
    Ok(commit.with(updated.into_iter().map(|task| Updated { revision, ..task }).collect()))
}

/// The edits to the file, and the new mark if that is all it takes to show the new status.
fn edit_line(
    text: &Change,
    task: RecordId,
    patch: &TaskPatch,
    target: Option<Target<RecordId>>,
) -> Result<(Vec<BlockOp>, Option<String>)> {
    let mut ops = Vec::new();
    if let Some(title) = patch.title.as_ref().filter(|title| **title != text.title_of(task)) {
        ops.push(retitle(text, task, check_title(title)?)?);
    }
    if let Some(target) = target {
        ops.extend(block_ops(&text.path, zyflow_spec::move_task(&text.known(), task, target, &text.convention))?);
    }
    let Some(status) = patch.status.map(Into::into) else { return Ok((ops, None)) };
    // A dialect may show the status as a tag in the line or as its column, so start from the edited text.
    let text = text.preview(&ops);
    if let Some(Expression::Mark(mark)) = sync::shown(&text, task, status) {
        return Ok((ops, Some(mark)));
    }
    ops.extend(sync::written_status(&text, task, status).unwrap_or_default());
    Ok((ops, None))
}

fn retitle(text: &Change, task: RecordId, title: &str) -> Result<BlockOp> {
    let op = text.blocks.iter().find(|part| part.row.id == task).and_then(|part| {
        let (block, old) = (&part.row.record, part.block.plain_title());
        if block.lead.starts_with("---") {
            let content = zyflow_spec::reworded(&part.block, title)?
                .pop()
                .filter(|new| new.content.lead.starts_with("---"))?
                .content;
            return Some(BlockOp::SetText { block: task, kind: block.kind, lead: content.lead, text: content.text });
        }
        let is_plain = block.lead.ends_with('[') && !block.lead.contains('|') && !old.is_empty();
        let (before, after) = block.text.value.rsplit_once(&*old).filter(|_| is_plain)?;
        let text = format!("{before}{title}{after}");
        Some(BlockOp::SetText { block: task, kind: block.kind, lead: block.lead.clone(), text })
    });
    op.ok_or_else(|| {
        Failure::new(Code::Invalid, format!("this title is more than a plain line: edit it in {}", text.path))
    })
}
