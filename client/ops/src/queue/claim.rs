//! Claims, renews and releases tasks.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use zyflow_api::v1;
use zyflow_api::v1::queue_query::Question;
use zyflow_machine::command::{Body, Extension, TaskField};
use zyflow_machine::id::{RecordId, Revision};
use zyflow_machine::limits::LEASE_MS_MAX;
use zyflow_machine::record::{self, Extent};
use zyflow_spec::Expression;

use super::{needs_upgrade, query};
use crate::caller::{expecting, group};
use crate::coordinator::{Change, sync};
use crate::resolve::{Locator, TaskRef};
use crate::{Caller, ClaimId, Code, Commit, Failure, Id, Result, Time};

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

/// The terms of a new claim or a renewal.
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
    /// Keep other workers out of the task's section or file.
    pub whole: Option<Whole>,
    /// Only renew this claim, and make it the caller's. Fails if the claim was lost.
    pub claim_id: Option<ClaimId>,
}

/// A part of a plan that one worker can claim.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(feature = "clap", derive(clap::ValueEnum))]
#[serde(rename_all = "kebab-case")]
pub enum Whole {
    /// The tasks under one heading.
    Section,
    /// The tasks of one file.
    File,
}

/// The result of a claim.
#[derive(Clone, Debug)]
pub struct Claimed {
    /// The task that was named or offered.
    pub task: Id,
    /// Each claimed task with its claim id. Empty below cluster level 5.
    pub claims: Vec<(Id, ClaimId)>,
    /// The previous holder, if the task was abandoned.
    pub abandoned_by: Option<String>,
}

impl Claimed {
    /// `commit` has claimed `tasks`, in that order.
    #[must_use]
    pub fn new<T>(task: Id, tasks: &[RecordId], commit: &Commit<T>) -> Self {
        let claims = tasks.iter().zip(&commit.created).map(|(task, id)| (Id(*task), ClaimId(id.0))).collect();
        Self { task, claims, abandoned_by: None }
    }

    /// The id of the first claim.
    #[must_use]
    pub fn id(&self) -> Option<ClaimId> {
        self.claims.first().map(|(_, id)| *id)
    }
}

impl Default for Lease {
    fn default() -> Self {
        Self { duration_ms: 3_600_000, holder: None, only: false, whole: None, claim_id: None }
    }
}

impl Lease {
    pub(super) fn check(&self) -> Result<()> {
        let message = if self.duration_ms > LEASE_MS_MAX {
            format!("a lease lasts {} days at most: claim the task again before it ends", LEASE_MS_MAX / 86_400_000)
        } else if self.whole.is_some() && self.claim_id.is_some() {
            "a claim id renews one task: leave it out to claim or renew a whole section or file".to_owned()
        } else {
            return Ok(());
        };
        Err(Failure::new(Code::Usage, message))
    }

    pub(super) fn holder(&self, caller: &Caller) -> String {
        self.holder.clone().unwrap_or_else(|| caller.name.clone())
    }

    pub(super) fn extension(&self, caller: &Caller) -> Extension {
        let mut extension = caller.extension(self.claim_id);
        extension.extent = extent(self.whole);
        extension.by_name = self.whole.is_none() && (extension.by_name || self.holder.is_some());
        extension
    }

    /// Claims a task and, unless the lease says otherwise, starts it. `mark` shows it as in progress.
    pub(super) fn start(&self, caller: &Caller, task: RecordId, mark: Option<String>) -> Body {
        if self.only || self.claim_id.is_some() {
            return self.hold(caller, task);
        }
        let holder = self.holder(caller);
        let fields = vec![TaskField::Status(record::Status::InProgress), TaskField::Assignee(Some(holder.clone()))];
        Body::Claim { task, holder, lease_ms: self.duration_ms, fields, mark }
    }

    /// Claims a task without starting it.
    pub(super) fn hold(&self, caller: &Caller, task: RecordId) -> Body {
        Body::Claim { task, holder: self.holder(caller), lease_ms: self.duration_ms, fields: Vec::new(), mark: None }
    }

    pub(crate) fn command(&self, caller: &Caller, text: &Change, task: RecordId) -> Result<Body> {
        self.check()?;
        Ok(self.start(caller, task, start_mark(text, task)))
    }
}

/// Claims a task, or renews a claim. Claiming a whole section or file starts none of its tasks.
pub async fn claim(
    caller: &Caller,
    task: &TaskRef,
    lease: &Lease,
    expect: Option<Revision>,
) -> Result<Commit<Claimed>> {
    lease.check()?;
    let (id, file) = task.locate(caller).await?;
    let tasks = covered(caller, id, lease).await?;
    let body = match lease.whole {
        None => lease.command(caller, &file.text, id)?,
        Some(_) if tasks.is_empty() => return Err(Failure::new(Code::NotFound, "no task there is left to claim")),
        Some(_) => group(tasks.iter().map(|task| lease.hold(caller, *task)).collect()),
    };
    let subject = format!("task {}", task.task);
    let commit = caller.commit_with(expecting(expect, &[id], body), lease.extension(caller), &subject).await?;
    let claimed = Claimed::new(Id(id), &tasks, &commit);
    Ok(commit.with(claimed))
}

/// Ends the claim that `lease` identifies by its holder, id and extent; with `force`, any claim. Tasks keep their
/// status and assignee.
pub async fn release(
    caller: &Caller,
    task: &TaskRef,
    lease: &Lease,
    force: bool,
    expect: Option<Revision>,
) -> Result<Commit<Id>> {
    lease.check()?;
    let id = Locator::new(caller, task.project.as_deref()).id(&task.task).await?;
    let holder = (!force).then(|| lease.holder(caller));
    let bodies =
        covered(caller, id, lease).await?.into_iter().map(|task| Body::Release { task, holder: holder.clone() });
    let extension = Lease { whole: None, ..lease.clone() }.extension(caller);
    let body = expecting(expect, &[id], group(bodies.collect()));
    Ok(caller.commit_with(body, extension, &format!("task {}", task.task)).await?.with(Id(id)))
}

async fn covered(caller: &Caller, task: RecordId, lease: &Lease) -> Result<Vec<RecordId>> {
    if lease.whole.is_none() {
        return Ok(vec![task]);
    }
    let mut query = v1::QueueQuery { holder: lease.holder(caller), ..query(caller, Question::Task(task.to_u64())) };
    query.set_extent(extent(lease.whole).into());
    let answer =
        caller.client.queue(caller.now(), query).await?.ok_or_else(|| needs_upgrade("claiming a section or a file"))?;
    Ok(answer.value.covered.into_iter().map(RecordId::from_u64).collect())
}

pub(super) fn start_mark(text: &Change, task: RecordId) -> Option<String> {
    if let Some(Expression::Mark(mark)) = sync::shown(text, task, record::Status::InProgress) {
        Some(mark)
    } else {
        None
    }
}

pub(super) fn extent(whole: Option<Whole>) -> Extent {
    match whole {
        None => Extent::Task,
        Some(Whole::Section) => Extent::Section,
        Some(Whole::File) => Extent::File,
    }
}
