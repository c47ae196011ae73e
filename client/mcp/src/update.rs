//! The tool `task_update`. It skips what is already done, so an agent can safely retry it.

use serde::Deserialize;
use zyflow_machine::record;
use zyflow_machine::signature::Signature;
use zyflow_ops::queue::{Claimed, Lease};
use zyflow_ops::task::{Priority, Status, Task, TaskPatch, Update};
use zyflow_ops::{Caller, ClaimId, Code, Failure, Result, comment, task};

use crate::tools::read_back;
use crate::{Server, format};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Request {
    task: String,
    claim: Option<bool>,
    claim_id: Option<ClaimId>,
    status: Option<Status>,
    title: Option<String>,
    priority: Option<Priority>,
    #[serde(alias = "dependencies")]
    blocked_by: Option<Vec<String>>,
    note: Option<String>,
    comment: Option<String>,
    #[serde(default)]
    clear: Vec<Field>,
}

/// A field that can be cleared.
#[derive(Clone, Copy, PartialEq, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Field {
    Note,
    Priority,
    #[serde(alias = "dependencies")]
    BlockedBy,
    Assignee,
}

impl Request {
    /// The fields that differ from `task`, whose status will be `status`.
    fn patch(&self, task: &Task, status: Status) -> Result<TaskPatch> {
        Ok(TaskPatch {
            status: self.status.filter(|new| *new != status),
            title: self.title.clone().filter(|title| *title != task.title),
            note: self.value(Field::Note, self.note.clone())?.filter(|note| *note != task.note),
            priority: self.value(Field::Priority, self.priority.map(Some))?.filter(|new| *new != task.priority),
            blocked_by: self.value(Field::BlockedBy, self.blocked_by.clone())?,
            assignee: self.value(Field::Assignee, None)?.filter(|new| *new != task.assignee),
            ..TaskPatch::default()
        })
    }

    fn value<T: Default>(&self, field: Field, given: Option<T>) -> Result<Option<T>> {
        match (given, self.clear.contains(&field)) {
            (Some(_), true) => Err(Failure::new(Code::Usage, "task_update: a field can't be both set and cleared")),
            (given, is_cleared) => Ok(given.or_else(|| is_cleared.then(T::default))),
        }
    }
}

pub(crate) async fn run(server: &Server, caller: &Caller, mut request: Request) -> Result<String> {
    let before = task::get(caller, &request.task.clone().into()).await?.value;
    let is_open = record::Status::from(before.status).is_open();
    // A renewal leaves the status and the assignee alone.
    let renews = request.claim_id.is_some() || before.claim.as_ref().is_some_and(|claim| claim.holder == caller.name);
    let claims = request.claim == Some(true) && (is_open || request.status != Some(before.status));
    let releases = request.claim == Some(false) && before.claim.is_some();
    let patch = request.patch(&before, if claims && !renews { Status::InProgress } else { before.status })?;
    if request.comment.is_some()
        && let Some(last) = comment::list(caller, &before.id.into()).await?.value.pop()
    {
        request.comment.take_if(|text| *text == last.text && Signature::of(&last.author).person == Some(&caller.name));
    }
    let steps = [
        (claims, if server.lease_ms == Lease::default().duration_ms { "claimed for an hour" } else { "claimed" }),
        (patch != TaskPatch::default(), "set"),
        (request.comment.is_some(), "commented"),
        (releases, "released"),
    ];
    let done: Vec<_> = steps.into_iter().filter_map(|(applies, step)| applies.then_some(step)).collect();
    let summary =
        if done.is_empty() { "nothing changed, the values are already set".to_owned() } else { done.join(", ") };
    // A claim id is checked even if there is nothing to change: another worker may have finished the task.
    if done.is_empty() && request.claim_id.is_none() {
        return Ok(format!("{summary}: {}", format::line(&before)));
    }
    let claim = claims.then(|| Lease { only: renews, ..server.lease() });
    let patch = TaskPatch { comment: request.comment, claim_id: request.claim_id, ..patch };
    let commit =
        task::update(caller, Update { claim, releases, needs_review: true, ..Update::new(before.id, patch) }).await?;
    let mut notes: Vec<_> =
        commit.value.iter().filter_map(|task| Some(format!("\nwarning: {}", task.warning.as_ref()?))).collect();
    // Below level 5 a claim has no id, and the only new record is the comment.
    if claims && commit.created.len() > usize::from(done.contains(&"commented")) {
        let claimed = Claimed::new(before.id, &[before.id.0], &commit);
        server.start_renewing(&claimed);
        notes.extend(claimed.id().map(|id| format!("\nclaim_id: {id}")));
    } else if releases || request.status.is_some_and(|status| status != Status::InProgress) {
        server.stop_renewing(before.id);
    }
    Ok(format!("{summary}: {}{}", format::line(&read_back(caller, commit.revision, before.id).await?), notes.concat()))
}
