//! Claims.

use std::time::Duration;

use axum::Json;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;
use zyflow_ops::queue::{Claimed, Detail, Lease, Next, Whole};
use zyflow_ops::resolve::Scope;
use zyflow_ops::task::Task;
use zyflow_ops::{Caller, ClaimId, Id, queue};

use super::Result;
use super::request::{At, Empty, IfMatch, Param, Reader, Write};
use super::response::versioned;
use super::tasks::respond;
use crate::Web;

pub(super) fn router() -> OpenApiRouter<Web> {
    OpenApiRouter::new()
        .routes(routes!(claim_next_task))
        .routes(routes!(claim_task, release_task))
        .routes(routes!(get_queue))
        .routes(routes!(get_task_context))
}

/// Where to look for a task, and the terms of the claim.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct NextClaim {
    /// Only in this project.
    project: Option<String>,
    /// Only in this file: its path, a unique end of its path, or its id.
    change: Option<String>,
    /// How long the claim lasts, in milliseconds: one hour by default, and 31 days at most.
    #[schema(minimum = 1)]
    duration_ms: Option<u64>,
    /// Who gets the claim. The default is the caller.
    holder: Option<String>,
    /// Only claim the task: don't assign it or set its status to `in-progress`.
    #[serde(default)]
    only: bool,
    /// Keep other workers out of the task's section or file.
    whole: Option<Whole>,
}

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct Release {
    /// Whose claim to release. The default is the caller's.
    holder: Option<String>,
    /// Release the claim of any holder.
    force: Option<bool>,
    /// Only release this claim.
    claim_id: Option<ClaimId>,
    /// Release all tasks of its section or file.
    whole: Option<Whole>,
}

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct Where {
    /// Only in this project.
    project: Option<String>,
    /// Only in this file: its path, a unique end of its path, or its id.
    change: Option<String>,
}

/// The head of a queue.
#[derive(Serialize, ToSchema)]
#[schema(as = QueueHead)]
struct Head {
    /// The best ready task.
    next: Option<Id>,
    /// Why no task is ready.
    reason: Option<String>,
}

/// Claim the best ready task.
///
/// Simultaneous callers get different tasks.
#[utoipa::path(
    post, path = "/claims", tag = "claims", request_body = NextClaim,
    responses(
        (status = 200, body = Detail, headers(("ETag")), description = "The claimed task."),
        (status = 204, description = "No task can be started."),
    )
)]
async fn claim_next_task(Write(writer, request, _): Write<NextClaim>) -> Result<Response> {
    let NextClaim { project, change, duration_ms, holder, only, whole } = request;
    let lease =
        Lease { duration_ms: duration_ms.unwrap_or(Lease::default().duration_ms), holder, only, whole, claim_id: None };
    let caller = &writer.unconditional()?.caller;
    match queue::claim_next(caller, &Scope { project, change }, &lease, Duration::ZERO).await? {
        // Only a retry needs the same response again, and the newest state is cheaper to read.
        Next::Task(commit) if caller.key.is_none() => claimed(&caller.after(commit.revision), &commit.value).await,
        Next::Task(commit) => claimed(&caller.at(commit.revision), &commit.value).await,
        Next::Nothing(_) => Ok(StatusCode::NO_CONTENT.into_response()),
    }
}

/// Read the task that a claim would get, or why there is none.
#[utoipa::path(
    get, path = "/queue", tag = "claims", params(Where, At),
    responses((status = 200, body = Head, description = "The head of the caller's queue."))
)]
async fn get_queue(Reader { caller, query: Where { project, change }, .. }: Reader<Where>) -> Result<Json<Head>> {
    Ok(Json(match queue::next(&caller, &Scope { project, change }, &Lease::default(), Duration::ZERO).await? {
        Next::Task(id) => Head { next: Some(id.value), reason: None },
        Next::Nothing(why) => Head { next: None, reason: Some(why) },
    }))
}

/// Read a task with its context, and why it is ready or not.
#[utoipa::path(
    get, path = "/tasks/{id}/context", tag = "tasks", params(("id" = Id, Path), At),
    responses((status = 200, body = Detail, description = "The task."))
)]
async fn get_task_context(Param(id): Param<Id>, reader: Reader) -> Result<Json<Detail>> {
    Ok(Json(queue::detail(&reader.caller, &id.into()).await?.value))
}

/// Claim a task, or renew a claim.
#[utoipa::path(
    put, path = "/tasks/{id}/claim", tag = "claims", request_body = Lease, params(("id" = Id, Path), IfMatch),
    responses((status = 200, body = Detail, headers(("ETag")), description = "The claimed task."))
)]
async fn claim_task(Param(id): Param<Id>, Write(writer, lease, _): Write<Lease>) -> Result<Response> {
    let (after, commit) = writer.run(queue::claim(&writer.caller, &id.into(), &lease, writer.expect)).await?;
    claimed(&after, &Claimed::new(id, &[id.0], &commit)).await
}

/// Release a claim.
///
/// The task keeps its status and assignee.
#[utoipa::path(
    delete, path = "/tasks/{id}/claim", tag = "claims", params(("id" = Id, Path), Release, IfMatch),
    responses((status = 200, body = Task, headers(("ETag")), description = "The task."))
)]
async fn release_task(Param(id): Param<Id>, Write(writer, _, query): Write<Empty, Release>) -> Result<Response> {
    let Release { holder, force, claim_id, whole } = query;
    let lease = Lease { holder, whole, claim_id, ..Lease::default() };
    respond(
        &writer.run(queue::release(&writer.caller, &id.into(), &lease, force == Some(true), writer.expect)).await?.0,
        id,
    )
    .await
}

async fn claimed(caller: &Caller, claimed: &Claimed) -> Result<Response> {
    let detail = queue::claimed_detail(caller, claimed).await?.value;
    Ok(versioned(detail.task.version, detail))
}
