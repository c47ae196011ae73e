//! Claims.

use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use serde::Deserialize;
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;
use zyflow_ops::queue::Lease;
use zyflow_ops::resolve::Scope;
use zyflow_ops::task::Task;
use zyflow_ops::{Id, queue};

use super::Result;
use super::request::{Empty, IfMatch, Param, Write};
use super::tasks::respond;
use crate::Web;

pub(super) fn router() -> OpenApiRouter<Web> {
    OpenApiRouter::new().routes(routes!(claim_next_task)).routes(routes!(claim_task, release_task))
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
}

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct Release {
    /// Whose claim to release. The default is the caller's.
    holder: Option<String>,
    /// Release the claim of any holder.
    force: Option<bool>,
}

/// Claim the most urgent task that can be started.
///
/// Simultaneous callers get different tasks.
#[utoipa::path(
    post, path = "/claims", tag = "claims", request_body = NextClaim,
    responses(
        (status = 200, body = Task, headers(("ETag")), description = "The claimed task."),
        (status = 204, description = "No task can be started."),
    )
)]
async fn claim_next_task(Write(writer, request, _): Write<NextClaim>) -> Result<Response> {
    let NextClaim { project, change, duration_ms, holder, only } = request;
    let lease = Lease { duration_ms: duration_ms.unwrap_or(Lease::default().duration_ms), holder, only };
    let caller = &writer.unconditional()?.caller;
    match queue::claim_next(caller, &Scope { project, change }, &lease).await? {
        Some(commit) => respond(&caller.at(commit.revision), commit.value).await,
        None => Ok(StatusCode::NO_CONTENT.into_response()),
    }
}

/// Claim a task, or renew a claim.
#[utoipa::path(
    put, path = "/tasks/{id}/claim", tag = "claims", request_body = Lease, params(("id" = Id, Path), IfMatch),
    responses((status = 200, body = Task, headers(("ETag")), description = "The claimed task."))
)]
async fn claim_task(Param(id): Param<Id>, Write(writer, lease, _): Write<Lease>) -> Result<Response> {
    respond(&writer.run(queue::claim(&writer.caller, &id.into(), &lease, writer.expect)).await?.0, id).await
}

/// Release a claim.
///
/// The task keeps its status and assignee.
#[utoipa::path(
    delete, path = "/tasks/{id}/claim", tag = "claims", params(("id" = Id, Path), Release, IfMatch),
    responses((status = 200, body = Task, headers(("ETag")), description = "The task."))
)]
async fn release_task(Param(id): Param<Id>, Write(writer, _, query): Write<Empty, Release>) -> Result<Response> {
    let holder = (query.force != Some(true)).then(|| query.holder.unwrap_or_else(|| writer.caller.name.clone()));
    respond(&writer.run(queue::release(&writer.caller, &id.into(), holder, writer.expect)).await?.0, id).await
}
