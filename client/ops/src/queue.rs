//! The work queue: finding the next task, and claiming and releasing tasks.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use zyflow_machine::command::{Body, TaskField};
use zyflow_machine::id::{RecordId, Revision};
use zyflow_machine::limits::LEASE_MS_MAX;
use zyflow_machine::record;
use zyflow_sdk::read::{Answer, Consistency, Read, TaskFilter};
use zyflow_spec::Expression;

use crate::caller::expecting;
use crate::coordinator::{Change, sync};
use crate::resolve::{Locator, Scope, TaskRef};
use crate::task::Task;
use crate::{Caller, Code, Commit, Failure, Id, Result, Time};

/// Races that [`claim_next`] may lose before it gives up. Each has a winner, so this many workers can ask at once.
const CLAIM_TRIES_MAX: usize = 1024;

/// Why [`next`] or [`claim_next`] returned nothing.
pub const NOTHING_READY: &str =
    "no task can be started: all are done, in progress, claimed or blocked; `zyflow task list` shows them";

/// A worker's exclusive hold on a task.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct Claim {
    /// The worker.
    pub holder: String,
    /// When the claim expires.
    pub until: Time,
}

impl From<&record::Claim> for Claim {
    fn from(claim: &record::Claim) -> Self {
        Self { holder: claim.holder.clone(), until: Time(claim.until) }
    }
}

/// The terms of a new claim.
#[derive(Clone, Debug, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Lease {
    /// How long the claim lasts, in milliseconds: 31 days at most.
    #[schema(minimum = 1)]
    pub duration_ms: u64,
    /// Who gets the claim. The default is the caller.
    pub holder: Option<String>,
    /// Only claim the task: don't assign it or set its status to `in-progress`.
    pub only: bool,
}

impl Default for Lease {
    fn default() -> Self {
        Self { duration_ms: 3_600_000, holder: None, only: false }
    }
}

impl Lease {
    pub(crate) fn command(&self, caller: &Caller, text: &Change, task: RecordId) -> Result<Body> {
        if self.duration_ms > LEASE_MS_MAX {
            let days = LEASE_MS_MAX / 86_400_000;
            let message = format!("a lease lasts {days} days at most: claim the task again before it ends");
            return Err(Failure::new(Code::Usage, message));
        }
        let holder = self.holder.clone().unwrap_or_else(|| caller.name.clone());
        let (mut fields, mut mark) = (Vec::new(), None);
        if !self.only {
            fields = vec![TaskField::Status(record::Status::InProgress), TaskField::Assignee(Some(holder.clone()))];
            if let Some(Expression::Mark(shown)) = sync::shown(text, task, record::Status::InProgress) {
                mark = Some(shown);
            }
        }
        Ok(Body::Claim { task, holder, lease_ms: self.duration_ms, fields, mark })
    }
}

/// The most urgent task that can be started.
pub async fn next(caller: &Caller, scope: &Scope) -> Result<Option<Answer<Task>>> {
    first(caller, caller.read, ready(caller, scope).await?).await
}

/// Claims the most urgent task that can be started. Simultaneous callers get different tasks.
pub async fn claim_next(caller: &Caller, scope: &Scope, lease: &Lease) -> Result<Option<Commit<Id>>> {
    let attempt = claim_first_ready(caller, scope, lease).await;
    if caller.key.is_none() {
        return attempt;
    }
    // With an idempotency key, an earlier attempt may have claimed another task.
    let commit = match attempt {
        Ok(Some(commit)) => commit.with(()),
        Ok(None) | Err(_) => match caller.first_commit().await? {
            Some(commit) => commit,
            None => return attempt,
        },
    };
    let claimed = crate::event::of_commit(caller, &commit, "claimed", |event| event.provenance.request == caller.key);
    let id = Id(claimed.await?.record);
    Ok(Some(commit.with(id)))
}

async fn claim_first_ready(caller: &Caller, scope: &Scope, lease: &Lease) -> Result<Option<Commit<Id>>> {
    let filter = ready(caller, scope).await?;
    let mut read = caller.read;
    for _ in 0..CLAIM_TRIES_MAX {
        let Some(found) = first(caller, read, filter.clone()).await? else { return Ok(None) };
        // Workers may share a name, and a second claim under one name is a renewal. So claim only the version that
        // was read as ready.
        match claim(caller, &found.value.id.into(), lease, Some(found.revision)).await {
            Err(failure) if matches!(failure.code, Code::Stale | Code::Claimed | Code::NotFound) => {
                // A weaker read could offer the same task again.
                read = Read { consistency: Consistency::Linearizable, ..caller.now() };
            }
            result => return result.map(Some),
        }
    }
    Err(Failure::new(Code::Claimed, "others claimed every available task first: try again"))
}

/// Claims a task, or renews the holder's claim.
pub async fn claim(caller: &Caller, task: &TaskRef, lease: &Lease, expect: Option<Revision>) -> Result<Commit<Id>> {
    let (id, file) = task.locate(caller).await?;
    let body = expecting(expect, &[id], lease.command(caller, &file.text, id)?);
    Ok(caller.commit(body, &format!("task {}", task.task)).await?.with(Id(id)))
}

/// Ends the claim of `holder`, or any claim if that is `None`. The task keeps its status and assignee.
pub async fn release(
    caller: &Caller,
    task: &TaskRef,
    holder: Option<String>,
    expect: Option<Revision>,
) -> Result<Commit<Id>> {
    let id = Locator::new(caller, task.project.as_deref()).id(&task.task).await?;
    let body = expecting(expect, &[id], Body::Release { task: id, holder });
    Ok(caller.commit(body, &format!("task {}", task.task)).await?.with(Id(id)))
}

async fn ready(caller: &Caller, scope: &Scope) -> Result<TaskFilter> {
    let (project, change) = scope.resolve(caller).await?;
    Ok(TaskFilter { project, change, is_ready: true, limit: 1, ..TaskFilter::default() })
}

async fn first(caller: &Caller, read: Read, filter: TaskFilter) -> Result<Option<Answer<Task>>> {
    let mut found = caller.client.tasks(read, filter).await?;
    Ok(found.value.tasks.pop().map(|task| found.map(|_| task.into())))
}
