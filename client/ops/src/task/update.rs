//! Updates tasks: claim, title, position, fields, comment and release, in that order and in one command.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use zyflow_machine::command::{BlockOp, Body, TaskField};
use zyflow_machine::id::{RecordId, Revision};
use zyflow_machine::record;
use zyflow_spec::{Block, Content, Expression, Target};

use super::{Priority, Status, block_ops, check_title};
use crate::caller::{expecting, group};
use crate::coordinator::{Change, sync};
use crate::git::{Edits, LocalFile};
use crate::queue::{self, Lease};
use crate::resolve::{Locator, Text};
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
    /// The caller is a coding agent. In the git workflow, its `done` without a worktree becomes `review`.
    pub needs_review: bool,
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
    /// Set if the update finished another worker's task, or if only the worktree shows it so far.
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

    let mut plan = Plan {
        caller,
        update: &update,
        fields,
        target,
        edits: Edits::default(),
        bodies: Vec::new(),
        releases: Vec::new(),
    };
    let (mut ids, mut updated) = (Vec::new(), Vec::new());
    for name in &update.tasks {
        let task = locator.id(name).await?;
        if !ids.contains(&task) {
            let file = locator.file_of(task).await?;
            let warning = Box::pin(plan.add(&file, task)).await?;
            let (title, change) = (file.text.title_of(task), file.change.path.clone());
            ids.push(task);
            updated.push(Updated { id: Id(task), task: name.clone(), title, change, revision: 0, warning });
        }
    }
    let Plan { mut edits, mut bodies, releases, .. } = plan;
    if bodies.is_empty() {
        bodies.extend(ids.iter().copied().map(super::guard));
    }
    let (subject, extension) = (format!("task {}", update.tasks.join(", ")), caller.extension(patch.claim_id));
    let body = expecting(update.expect, &ids, group(bodies));
    let mut commit = Box::pin(edits.write_with(caller.commit_with(body, extension.clone(), &subject))).await?;
    match edits.publish().await {
        Ok(revision) => {
            commit.revision = commit.revision.max(revision);
            for release in releases {
                // The work is reported. A claim that can't be released expires.
                commit.revision = caller
                    .commit_with(release, extension.clone(), &subject)
                    .await
                    .map_or(commit.revision, |released| released.revision);
            }
        }
        Err(Failure { message, .. }) => updated
            .iter_mut()
            .for_each(|task| task.warning = Some(format!("others don't see this worktree's edits yet: {message}"))),
    }
    let revision = commit.revision.0;
    Ok(commit.with(updated.into_iter().map(|task| Updated { revision, ..task }).collect()))
}

struct Plan<'u> {
    caller: &'u Caller,
    update: &'u Update,
    fields: Vec<TaskField>,
    target: Option<Target<RecordId>>,
    edits: Edits,
    bodies: Vec<Body>,
    /// The claims of ticked tasks end after the report, so that the queue never offers them in between.
    releases: Vec<Body>,
}

impl Plan<'_> {
    /// Plans the update of one task, and returns a warning.
    async fn add(&mut self, file: &Text, task: RecordId) -> Result<Option<String>> {
        let (caller, update) = (self.caller, self.update);
        let (mut patch, mut target) = (update.patch.clone(), self.target);
        let stored = file
            .text
            .tasks()
            .find(|(part, ..)| part.row.id == task)
            .map(|(.., fields)| fields.clone())
            .unwrap_or_default();
        let finishes = patch.status.is_some_and(|status| !record::Status::from(status).is_open());
        let mut warning = match stored.claim.value.as_ref().filter(|_| finishes && patch.claim_id.is_none()) {
            Some(claim) => queue::finish_warning(caller, task, claim).await?,
            None => None,
        };
        let (is_others, rewrites) = (warning.is_some(), patch.title.is_some() || target.is_some());
        let local =
            if rewrites || patch.status.is_some() { self.edits.file_with(caller, file, task).await? } else { None };
        let awaits_merge = if let Some(local) = local {
            warning = warning.or_else(|| {
                rewrites
                    .then(|| format!("{} was edited in this worktree; others see that once it is merged", local.path))
            });
            let is_ticked = edit_worktree(local, task, patch.title.take(), target.take(), patch.status)?;
            if is_ticked {
                // The report sets the status. Repeating it makes a retry with the same claim id succeed.
                patch.status = (stored.status.value == record::Status::Review).then_some(Status::Review);
            }
            is_ticked
        } else if update.needs_review
            && patch.status == Some(Status::Done)
            && queue::context_at(caller, task, None).await?.is_some_and(|context| context.git_path.is_some())
        {
            patch.status = Some(Status::Review);
            true
        } else {
            if finishes && self.edits.expected_task() {
                warning.get_or_insert_with(|| {
                    "this worktree lacks the task, so only the cluster was changed: see `zyflow apply`".to_owned()
                });
            }
            false
        };
        if awaits_merge && is_others && has_strict_claims(caller, &file.change.project).await? {
            return Err(Failure::new(Code::Claimed, warning.unwrap_or_default()));
        }

        self.bodies.extend(update.claim.as_ref().map(|lease| lease.command(caller, &file.text, task)).transpose()?);
        let (ops, mark) = edit_line(&file.text, task, &patch, target)?;
        self.bodies.extend((!ops.is_empty()).then(|| file.edit(ops)));
        let others = self.fields.iter().filter(|field| !matches!(field, TaskField::Status(_))).cloned();
        let fields: Vec<_> =
            patch.status.map(|status| TaskField::Status(status.into())).into_iter().chain(others).collect();
        self.bodies.extend((!fields.is_empty() || patch.claim_id.is_some()).then_some(Body::SetTask {
            task,
            expected: None,
            fields,
            mark,
        }));
        self.bodies.extend(patch.comment.map(|text| Body::Comment { task, text }));
        if awaits_merge {
            let holder = stored
                .claim
                .value
                .map(|claim| claim.holder)
                .or_else(|| update.claim.as_ref().map(|_| caller.name.clone()));
            self.releases.extend((holder.is_some() && !is_others).then_some(Body::Release { task, holder }));
        } else if update.releases {
            self.bodies.push(Body::Release { task, holder: Some(caller.name.clone()) });
        }
        Ok(warning)
    }
}

async fn has_strict_claims(caller: &Caller, project: &str) -> Result<bool> {
    let id = crate::resolve::project(&caller.client, caller.now(), project).await?.value.id;
    Ok(crate::project::settings(caller, id).await?.is_some_and(|settings| settings.strict_claims))
}

/// Returns whether the file now shows the task as finished.
fn edit_worktree(
    file: &mut LocalFile,
    task: RecordId,
    title: Option<String>,
    target: Option<Target<RecordId>>,
    status: Option<Status>,
) -> Result<bool> {
    if let Some((title, at)) = title.zip(file.position(task)) {
        file.lines[at].block = retitled(&file.lines[at].block, &title, &file.path)?;
    }
    if let Some(target) = target {
        file.apply(zyflow_spec::move_task(&file.lines, task, target, &file.convention))?;
    }
    status.map_or(Ok(false), |status| file.set_status(task, status.into()))
}

/// The edits to the file, and the new mark if that is all it takes to show the new status.
fn edit_line(
    text: &Change,
    task: RecordId,
    patch: &TaskPatch,
    target: Option<Target<RecordId>>,
) -> Result<(Vec<BlockOp>, Option<String>)> {
    let mut ops = Vec::new();
    if let Some(title) = patch.title.as_ref().filter(|title| **title != text.title_of(task))
        && let Some(part) = text.blocks.iter().find(|part| part.row.id == task)
    {
        let Content { lead, text, .. } = retitled(&part.block, title, &text.path)?.content;
        ops.push(BlockOp::SetText { block: task, kind: part.row.record.kind, lead, text });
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

fn retitled(block: &Block, title: &str, path: &str) -> Result<Block> {
    let (title, old, Content { lead, text, .. }) = (check_title(title)?, block.plain_title(), &block.content);
    let content = if lead.starts_with("---") {
        zyflow_spec::reworded(block, title)
            .and_then(|mut new| new.pop())
            .map(|new| new.content)
            .filter(|new| new.lead.starts_with("---"))
    } else {
        let is_plain = lead.ends_with('[') && !lead.contains('|') && !old.is_empty();
        text.rsplit_once(&*old)
            .filter(|_| is_plain)
            .map(|(before, after)| Content { text: format!("{before}{title}{after}"), ..block.content.clone() })
    };
    let refusal = || Failure::new(Code::Invalid, format!("this title is more than a plain line: edit it in {path}"));
    Ok(Block { kind: block.kind, content: content.ok_or_else(refusal)? })
}
