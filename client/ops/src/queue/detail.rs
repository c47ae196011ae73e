//! A task with everything that a worker needs to start it.

use serde::Serialize;
use utoipa::ToSchema;
use zyflow_api::v1::queue_query::Question;
use zyflow_api::v1::{self, queue_answer};
use zyflow_machine::id::{ClusterTime, RecordId};
use zyflow_machine::record;
use zyflow_sdk::read::{Answer, Consistency};

use super::query;
use crate::comment::{self, Comment};
use crate::queue::Claimed;
use crate::resolve::TaskRef;
use crate::task::{Status, Task};
use crate::{Caller, ClaimId, Id, Result, task};

/// A task in the context of its plan.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[schema(as = TaskDetail)]
pub struct Detail {
    /// The task.
    #[serde(flatten)]
    pub task: Task,
    /// Only in the response to a claim. A write that presents it is refused once the claim is lost.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub claim_id: Option<ClaimId>,
    /// The worker that made the claim.
    pub worker: Option<String>,
    /// The holder that stopped without finishing the task.
    pub abandoned_by: Option<String>,
    /// The headings above the task.
    pub section: String,
    /// The task that it is a part of.
    pub parent: Option<Related>,
    /// The lines below it in its file, without subtasks.
    pub description: String,
    /// Its acceptance criteria.
    pub criteria: Vec<Related>,
    /// The tasks that it names as dependencies, in any file of its project.
    pub dependencies: Vec<Related>,
    /// The paths of the plan's other documents. Outside a checkout, these are the dialect's usual paths.
    pub documents: Vec<String>,
    /// Whether the queue can offer it to the caller; `null` if the node is too old to say.
    pub ready: Option<bool>,
    /// Why it is not ready.
    pub reasons: Vec<String>,
    /// Mistakes in its references.
    pub warnings: Vec<String>,
    /// Only for an abandoned task: the comments so far.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub comments: Vec<Comment>,
}

/// A task that another one refers to.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[schema(as = RelatedTask)]
pub struct Related {
    /// The task.
    pub id: Id,
    /// Its file, number and title; for a criterion only its text.
    pub name: String,
    /// Its status.
    pub status: Status,
}

impl From<queue_answer::Related> for Related {
    fn from(related: queue_answer::Related) -> Self {
        let status = record::Status::try_from(related.status()).unwrap_or_default().into();
        Self { id: Id(RecordId::from_u64(related.id)), name: related.name, status }
    }
}

impl std::fmt::Display for Related {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "[{}] {} ({})", self.status, self.name, self.id)
    }
}

/// Reads a task and its context.
pub async fn detail(caller: &Caller, task: &TaskRef) -> Result<Answer<Detail>> {
    Box::pin(read(caller, Id(task.resolve(caller).await?), None)).await
}

/// Reads a task that the caller has just claimed. `caller` must read the claim's revision or a later one.
pub async fn claimed_detail(caller: &Caller, claimed: &Claimed) -> Result<Answer<Detail>> {
    let answer = Box::pin(read(caller, claimed.task, claimed.abandoned_by.clone())).await?;
    Ok(answer.map(|mut detail| {
        detail.reasons.retain(|reason| !reason.starts_with("is claimed"));
        Detail { claim_id: claimed.id(), ..detail }
    }))
}

async fn read(caller: &Caller, id: Id, abandoned_by: Option<String>) -> Result<Answer<Detail>> {
    let name = id.into();
    let (task, context) = tokio::try_join!(task::get(caller, &name), context(caller, id.0))?;
    let ready = context.as_ref().map(|context| context.reasons.is_empty());
    let context = match context {
        Some(context) => context,
        None if caller.read.at.is_some() => queue_answer::Context::default(),
        None => queue_answer::Context { description: task::details(caller, &name).await?, ..Default::default() },
    };
    let abandoned_by =
        abandoned_by.or_else(|| context.abandoned.then(|| task.value.assignee.clone().unwrap_or_default()));
    let comments = if abandoned_by.is_some() { comment::list(caller, &name).await?.value } else { Vec::new() };
    let local = caller.workspace.as_ref().filter(|_| !context.documents.is_empty());
    Ok(task.map(|task| Detail {
        documents: local.and_then(|workspace| workspace.documents_beside(&task.change)).unwrap_or(context.documents),
        task: Task { unmerged: context.unmerged, ..task },
        claim_id: None,
        worker: Some(context.worker).filter(|worker| !worker.is_empty()),
        abandoned_by,
        section: context.section,
        parent: context.parent.map(Related::from),
        description: context.description,
        criteria: context.criteria.into_iter().map(Related::from).collect(),
        dependencies: context.dependencies.into_iter().map(Related::from).collect(),
        ready,
        reasons: context.reasons,
        warnings: context.warnings,
        comments,
    }))
}

async fn context(caller: &Caller, task: RecordId) -> Result<Option<queue_answer::Context>> {
    // A weaker read must work without a quorum, which finding the site needs.
    let needs_site = caller.read.at.is_none()
        && matches!(caller.read.consistency, Consistency::Linearizable | Consistency::AtLeast(_));
    let site = if needs_site { Box::pin(crate::git::site(caller, false)).await? } else { None };
    context_at(caller, task, site).await
}

pub(crate) async fn context_at(
    caller: &Caller,
    task: RecordId,
    site: Option<v1::Site>,
) -> Result<Option<queue_answer::Context>> {
    let answer = caller
        .client
        .queue(caller.read, v1::QueueQuery { site, ..query(caller, Question::Task(task.to_u64())) })
        .await?;
    Ok(answer.and_then(|answer| answer.value.context))
}

/// The warning for finishing a task with this claim, if another worker holds it.
pub(crate) async fn finish_warning(caller: &Caller, task: RecordId, claim: &record::Claim) -> Result<Option<String>> {
    let answer = caller.client.queue(caller.now(), query(caller, Question::Task(task.to_u64()))).await?;
    let now = answer.as_ref().map_or_else(|| ClusterTime(zyflow_stdx::time::wall_clock_ms()), |answer| answer.time);
    let context = answer.and_then(|answer| answer.value.context).unwrap_or_default();
    let holder = match &claim.holder {
        holder if *holder != caller.name => holder.clone(),
        holder if context.other_worker => format!("another worker of {holder} ({})", context.worker),
        _ => return Ok(None),
    };
    Ok(claim.holds_at(now).then(|| format!("task {task} was claimed by {holder}, who may still be working on it")))
}
