//! Projects.

use axum::Json;
use axum::http::StatusCode;
use serde::Deserialize;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;
use zyflow_ops::project::{self, Project};

use super::Result;
use super::request::{At, Paging, Param, Reader, Write};
use super::response::Page;
use crate::Web;

pub(super) fn router() -> OpenApiRouter<Web> {
    OpenApiRouter::new().routes(routes!(list_projects, create_project)).routes(routes!(get_project))
}

/// A project to create.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct NewProject {
    name: String,
}

/// List projects.
#[utoipa::path(
    get, path = "/projects", tag = "projects", params(At, Paging),
    responses((status = 200, body = Page<Project>, description = "Projects, by name."))
)]
async fn list_projects(mut reader: Reader) -> Result<Json<Page<Project>>> {
    let window = reader.window().await?;
    Ok(window.cut(project::list(&reader.caller).await?.value))
}

/// Create a project.
///
/// It syncs the default file patterns. Other patterns need `zyflow project create --files`.
#[utoipa::path(
    post, path = "/projects", tag = "projects", request_body = NewProject,
    responses((status = 201, body = Project, description = "The new project."))
)]
async fn create_project(
    Write(writer, NewProject { name }, _): Write<NewProject>,
) -> Result<(StatusCode, Json<Project>)> {
    let (after, _) = writer.unconditional()?.run(project::create(&writer.caller, &name, None)).await?;
    Ok((StatusCode::CREATED, Json(project::get(&after, &name).await?.value)))
}

/// Read a project.
#[utoipa::path(
    get, path = "/projects/{name}", tag = "projects", params(("name" = String, Path), At),
    responses((status = 200, body = Project, description = "The project."))
)]
async fn get_project(Param(name): Param<String>, reader: Reader) -> Result<Json<Project>> {
    Ok(Json(project::get(&reader.caller, &name).await?.value))
}
