//! Task files, which the command line calls changes.

use axum::Json;
use axum::http::StatusCode;
use axum::response::Response;
use serde::Deserialize;
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;
use zyflow_ops::change::{NewFile, TaskFile};
use zyflow_ops::history::Version;
use zyflow_ops::resolve::FoundChange;
use zyflow_ops::{Caller, Id, change, history, resolve};

use super::Result;
use super::request::{At, IfMatch, Paging, Param, Reader, Write};
use super::response::{Page, created, versioned};
use crate::Web;

pub(super) fn router() -> OpenApiRouter<Web> {
    OpenApiRouter::new()
        .routes(routes!(list_files, create_file))
        .routes(routes!(get_file, write_file, move_file, delete_file))
        .routes(routes!(list_file_history))
}

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct Filter {
    /// Only in this project.
    project: Option<String>,
}

/// The new contents of a file.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct FileText {
    text: String,
}

/// The new path of a file.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct FileMove {
    /// Must match one of the project's patterns.
    path: String,
}

/// List files.
#[utoipa::path(
    get, path = "/files", tag = "files", params(Filter, At, Paging),
    responses((status = 200, body = Page<FoundChange>, description = "Files, by project and path."))
)]
async fn list_files(mut reader: Reader<Filter>) -> Result<Json<Page<FoundChange>>> {
    let window = reader.window().await?;
    Ok(window
        .cut(resolve::changes(&reader.caller.client, reader.caller.read, reader.query.project.as_deref()).await?.value))
}

/// Create a file in every checkout.
#[utoipa::path(
    post, path = "/files", tag = "files", request_body = NewFile,
    responses((status = 201, body = TaskFile, headers(("ETag")), description = "The new file."))
)]
async fn create_file(Write(writer, new, _): Write<NewFile>) -> Result<Response> {
    let (after, commit) = writer.unconditional()?.run(change::create(&writer.caller, new)).await?;
    let id = commit.new_id()?;
    Ok(created("files", id, respond(&after, id).await?))
}

/// Read a file.
#[utoipa::path(
    get, path = "/files/{id}", tag = "files", params(("id" = Id, Path), At),
    responses((status = 200, body = TaskFile, headers(("ETag")), description = "The file."))
)]
async fn get_file(Param(id): Param<Id>, reader: Reader) -> Result<Response> {
    respond(&reader.caller, id).await
}

/// Replace the text of a file.
///
/// Lines that stay keep their tasks. Without `If-Match`, this overwrites edits that you have not seen.
#[utoipa::path(
    put, path = "/files/{id}", tag = "files", request_body = FileText, params(("id" = Id, Path), IfMatch),
    responses((status = 200, body = TaskFile, headers(("ETag")), description = "The file."))
)]
async fn write_file(Param(id): Param<Id>, Write(writer, FileText { text }, _): Write<FileText>) -> Result<Response> {
    let caller = &writer.caller;
    let write = async { change::write(caller, find(caller, id).await?, &text, writer.expect).await };
    respond(&writer.run(write).await?.0, id).await
}

/// Move a file.
#[utoipa::path(
    patch, path = "/files/{id}", tag = "files", request_body = FileMove, params(("id" = Id, Path), IfMatch),
    responses((status = 200, body = TaskFile, headers(("ETag")), description = "The file."))
)]
async fn move_file(Param(id): Param<Id>, Write(writer, FileMove { path }, _): Write<FileMove>) -> Result<Response> {
    let caller = &writer.caller;
    let rename = async {
        let file = find(caller, id).await?;
        change::project_for_new_file(caller, &file.project, &path).await?;
        change::rename(caller, file, path, writer.expect).await
    };
    respond(&writer.run(rename).await?.0, id).await
}

/// Delete a file in every checkout.
#[utoipa::path(
    delete, path = "/files/{id}", tag = "files", params(("id" = Id, Path), IfMatch),
    responses((status = 204, description = "The file is deleted."))
)]
async fn delete_file(Param(id): Param<Id>, Write(writer, ..): Write) -> Result<StatusCode> {
    writer.run(async { change::delete(&writer.caller, find(&writer.caller, id).await?, writer.expect).await }).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// List the history of a file and its tasks.
#[utoipa::path(
    get, path = "/files/{id}/history", tag = "files", params(("id" = Id, Path), At, Paging),
    responses((status = 200, body = Page<Version>, description = "Versions, newest first."))
)]
async fn list_file_history(Param(id): Param<Id>, mut reader: Reader) -> Result<Json<Page<Version>>> {
    let window = reader.window().await?;
    Ok(window.cut(history::of_change(&reader.caller, id, window.needed()).await?.value))
}

async fn find(caller: &Caller, id: Id) -> zyflow_ops::Result<FoundChange> {
    resolve::change_by_id(&caller.client, caller.read, id).await
}

async fn respond(caller: &Caller, id: Id) -> Result<Response> {
    let file = change::get(caller, find(caller, id).await?).await?;
    Ok(versioned(file.revision.0, file.value))
}
