//! Conflicts.

use axum::Json;
use serde::Deserialize;
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;
use zyflow_ops::Id;
use zyflow_ops::conflict::{self, Conflict};
use zyflow_ops::coordinator::resolution::Take;
use zyflow_ops::resolve::Scope;

use super::Result;
use super::request::{At, Paging, Param, Reader, Write};
use super::response::Page;
use crate::Web;

pub(super) fn router() -> OpenApiRouter<Web> {
    OpenApiRouter::new().routes(routes!(list_conflicts)).routes(routes!(get_conflict)).routes(routes!(resolve_conflict))
}

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct Filter {
    /// Only in this project.
    project: Option<String>,
    /// Only in this file: its path, a unique end of its path, or its id.
    change: Option<String>,
    /// Include resolved conflicts.
    all: Option<bool>,
}

/// The value that resolves a conflict.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct Choice {
    take: Take,
}

/// List open conflicts.
#[utoipa::path(
    get, path = "/conflicts", tag = "conflicts", params(Filter, At, Paging),
    responses((status = 200, body = Page<Conflict>, description = "Conflicts, oldest first."))
)]
async fn list_conflicts(mut reader: Reader<Filter>) -> Result<Json<Page<Conflict>>> {
    let window = reader.window().await?;
    let Filter { project, change, all } = reader.query;
    Ok(window.cut(conflict::list(&reader.caller, &Scope { project, change }, all.unwrap_or_default()).await?.value))
}

/// Read a conflict.
#[utoipa::path(
    get, path = "/conflicts/{id}", tag = "conflicts", params(("id" = Id, Path), At),
    responses((status = 200, body = Conflict, description = "The conflict."))
)]
async fn get_conflict(Param(id): Param<Id>, reader: Reader) -> Result<Json<Conflict>> {
    Ok(Json(conflict::get(&reader.caller, id).await?.value))
}

/// Resolve a conflict.
#[utoipa::path(
    post, path = "/conflicts/{id}/resolution", tag = "conflicts", request_body = Choice, params(("id" = Id, Path)),
    responses((status = 200, body = Conflict, description = "The resolved conflict."))
)]
async fn resolve_conflict(
    Param(id): Param<Id>,
    Write(writer, Choice { take }, _): Write<Choice>,
) -> Result<Json<Conflict>> {
    let (after, _) = writer.unconditional()?.run(conflict::resolve(&writer.caller, id, &take)).await?;
    Ok(Json(conflict::get(&after, id).await?.value))
}
