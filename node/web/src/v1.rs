//! `/api/v1`: projects, files, tasks, claims, comments, conflicts, history and events as HTTP resources.
//!
//! A handler extracts a request, calls `zyflow-ops` and returns its result. The routes and the OpenAPI document are
//! generated together, from the handlers and their types. docs/http.md describes the conventions.

#![expect(unused_qualifications, reason = "`utoipa::path` generates them for `params`")]

mod claims;
mod conflicts;
mod events;
mod files;
mod openapi;
mod projects;
mod request;
mod response;
mod tasks;

use std::sync::Arc;

use axum::http::StatusCode;
use axum::response::IntoResponse;
use axum::routing::{any, get};
use axum::{Json, Router};
use utoipa_axum::router::OpenApiRouter;
use zyflow_ops::Code;

use crate::Web;
use crate::refusal::Refusal;

type Result<T> = std::result::Result<T, Refusal>;

pub(crate) fn router() -> Router<Web> {
    let resources =
        [projects::router(), files::router(), tasks::router(), claims::router(), conflicts::router(), events::router()];
    let resources = resources.into_iter().fold(OpenApiRouter::new(), OpenApiRouter::merge);
    let (router, document) = OpenApiRouter::new().nest("/api/v1", resources).split_for_parts();
    let document = Arc::new(openapi::complete(document));
    let describe = get(move || std::future::ready(Json(&*document).into_response()));
    let unknown = |code, what| Refusal::new(code, format!("unknown {what}: /api/v1/openapi.json lists the routes"));
    router
        .route("/api/v1/openapi.json", describe.clone())
        .route("/api/v1", describe)
        .method_not_allowed_fallback(move || async move {
            unknown(Code::Usage, "method").with_status(StatusCode::METHOD_NOT_ALLOWED)
        })
        .route("/api/v1/{*other}", any(move || async move { unknown(Code::NotFound, "path") }))
}
