//! Tasks, their comments and their history.

use axum::Json;
use axum::http::StatusCode;
use axum::response::Response;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;
use zyflow_ops::comment::{self, Comment};
use zyflow_ops::history::TaskVersion;
use zyflow_ops::resolve::Scope;
use zyflow_ops::task::{NewTask, Status, Task, TaskPatch, TaskQuery, Update};
use zyflow_ops::{Caller, Id, history, task};
use zyflow_sdk::read::TaskFilter;

use super::Result;
use super::request::{At, IfMatch, Paging, Param, Reader, Write};
use super::response::{Page, created, versioned};
use crate::Web;

pub(super) fn router() -> OpenApiRouter<Web> {
    OpenApiRouter::new()
        .routes(routes!(list_tasks, create_task))
        .routes(routes!(get_task, update_task, delete_task))
        .routes(routes!(list_comments, create_comment))
        .routes(routes!(list_task_history))
}

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct Filter {
    /// Only in this project.
    project: Option<String>,
    /// Only in this file: its path, a unique end of its path, or its id.
    change: Option<String>,
    /// Only with this status.
    status: Option<Status>,
    /// Only with this assignee.
    assignee: Option<String>,
    /// Only with this text in the title, note, labels, requirements or comments.
    search: Option<String>,
    /// If true, only tasks that can be started, most urgent first.
    ready: Option<bool>,
}

/// A comment to add.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct NewComment {
    text: String,
}

/// A task after an update.
#[derive(Serialize, ToSchema)]
struct UpdatedTask {
    #[serde(flatten)]
    task: Task,
    /// Set if the update finished another worker's task.
    #[serde(skip_serializing_if = "Option::is_none")]
    warning: Option<String>,
}

/// List tasks.
#[utoipa::path(
    get, path = "/tasks", tag = "tasks", params(Filter, At, Paging),
    responses((status = 200, body = Page<Task>, description = "Tasks, by project, path and line."))
)]
async fn list_tasks(mut reader: Reader<Filter>) -> Result<Json<Page<Task>>> {
    let window = reader.window().await?;
    let Filter { project, change, status, assignee, search, ready } = reader.query;
    let (status, is_ready) = (status.map(Into::into), ready.unwrap_or_default());
    let filter = TaskFilter { status, assignee, search, is_ready, limit: window.limit, ..TaskFilter::default() };
    let query = TaskQuery { scope: Scope { project, change }, filter, skip: window.skip };
    let list = task::list(&reader.caller, query).await?.value;
    Ok(window.page(list.tasks, list.is_truncated))
}

/// Add a task to a file.
///
/// `If-Match` refers to the file.
#[utoipa::path(
    post, path = "/tasks", tag = "tasks", request_body = NewTask, params(IfMatch),
    responses((status = 201, body = Task, headers(("ETag")), description = "The new task."))
)]
async fn create_task(Write(writer, new, _): Write<NewTask>) -> Result<Response> {
    let (after, commit) = writer.run(task::add(&writer.caller, new, writer.expect)).await?;
    let id = commit.new_id()?;
    Ok(created("tasks", id, respond(&after, id).await?))
}

/// Read a task.
#[utoipa::path(
    get, path = "/tasks/{id}", tag = "tasks", params(("id" = Id, Path), At),
    responses((status = 200, body = Task, headers(("ETag")), description = "The task."))
)]
async fn get_task(Param(id): Param<Id>, reader: Reader) -> Result<Response> {
    respond(&reader.caller, id).await
}

/// Update a task.
#[utoipa::path(
    patch, path = "/tasks/{id}", tag = "tasks", request_body = TaskPatch, params(("id" = Id, Path), IfMatch),
    responses((status = 200, body = UpdatedTask, headers(("ETag")), description = "The task."))
)]
async fn update_task(Param(id): Param<Id>, Write(writer, patch, _): Write<TaskPatch>) -> Result<Response> {
    let update = Update { expect: writer.expect, ..Update::new(id, patch) };
    let mut warning = None;
    let write = async {
        task::update(&writer.caller, update).await.inspect(|commit| warning.clone_from(&commit.value[0].warning))
    };
    let task = task::get(&writer.run(write).await?.0, &id.into()).await?.value;
    Ok(versioned(task.version, UpdatedTask { task, warning }))
}

/// Delete a task and its details.
///
/// Its subtasks stay.
#[utoipa::path(
    delete, path = "/tasks/{id}", tag = "tasks", params(("id" = Id, Path), IfMatch),
    responses((status = 204, description = "The task is deleted."))
)]
async fn delete_task(Param(id): Param<Id>, Write(writer, ..): Write) -> Result<StatusCode> {
    writer.run(task::remove(&writer.caller, &id.into(), writer.expect)).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// List the comments on a task.
#[utoipa::path(
    get, path = "/tasks/{id}/comments", tag = "tasks", params(("id" = Id, Path), At, Paging),
    responses((status = 200, body = Page<Comment>, description = "Comments, oldest first."))
)]
async fn list_comments(Param(id): Param<Id>, mut reader: Reader) -> Result<Json<Page<Comment>>> {
    let window = reader.window().await?;
    Ok(window.cut(comment::list(&reader.caller, &id.into()).await?.value))
}

/// Comment on a task.
#[utoipa::path(
    post, path = "/tasks/{id}/comments", tag = "tasks", request_body = NewComment, params(("id" = Id, Path), IfMatch),
    responses((status = 201, body = Comment, description = "The new comment."))
)]
async fn create_comment(
    Param(id): Param<Id>,
    Write(writer, NewComment { text }, _): Write<NewComment>,
) -> Result<(StatusCode, Json<Comment>)> {
    let (_, commit) = writer.run(comment::add(&writer.caller, &id.into(), text, writer.expect)).await?;
    Ok((StatusCode::CREATED, Json(comment::added_by(&writer.caller, &commit).await?)))
}

/// List the history of a task.
#[utoipa::path(
    get, path = "/tasks/{id}/history", tag = "tasks", params(("id" = Id, Path), At, Paging),
    responses((status = 200, body = Page<TaskVersion>, description = "Versions, newest first."))
)]
async fn list_task_history(Param(id): Param<Id>, mut reader: Reader) -> Result<Json<Page<TaskVersion>>> {
    let window = reader.window().await?;
    Ok(window.cut(history::of_task(&reader.caller, &id.into(), window.needed()).await?.value.into_iter().rev()))
}

pub(super) async fn respond(caller: &Caller, id: Id) -> Result<Response> {
    let task = task::get(caller, &id.into()).await?.value;
    Ok(versioned(task.version, task))
}
