//! The HTTP interface of ZyFlow until 0.6, for the scripts that were written against it. docs/http.md says what differs.
//!
//! A project's id is its name, a change's the name of its folder, and a task's the number of its record. Answers are `{success, data}`.

mod changes;
mod edits;
mod events;
mod plan;
mod projects;
mod tasks;

use axum::extract::{FromRequestParts, Query};
use axum::http::StatusCode;
use axum::http::request::Parts;
use axum::routing::{MethodRouter, any, get, patch, post, put};
use axum::{Json, Router};
use moka::sync::Cache;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use zyflow_machine::record::Project;
use zyflow_sdk::Code;
use zyflow_sdk::read::{Consistency, Read, Row};

use crate::refusal::Refusal;
use crate::visitor::Visitor;
use crate::{WITHIN, Web};

/// Tokens whose active project is remembered.
const ACTIVE_MAX: u64 = 10_000;

const NOW: Read = Read { consistency: Consistency::Linearizable, at: None, within: WITHIN };

/// The project that each token has activated at this node, by the token's hash.
pub(crate) type ActiveProjects = Cache<[u8; 32], String>;

pub(crate) fn active_projects() -> ActiveProjects {
    Cache::new(ACTIVE_MAX)
}

pub(crate) fn router() -> Router<Web> {
    let list = || get(tasks::list).post(edits::create);
    let one = || get(tasks::show).patch(edits::update).put(edits::update).delete(edits::delete);
    let alerts = "alerts come from Prometheus and the webhook now: see [notify] in the node's configuration";
    Router::new()
        .route(
            "/api/health",
            get(async || data(&json!({ "status": "ok", "timestamp": jiff::Timestamp::now().to_string() }))),
        )
        .route("/api/projects", get(projects::list).post(projects::create))
        .route("/api/projects/all-data", get(projects::all_data))
        .route("/api/projects/{id}/activate", put(projects::activate))
        .route("/api/projects/reorder", gone("projects are listed by name"))
        .route("/api/specs", get(projects::specs))
        .route("/api/changes", get(changes::list))
        .route("/api/changes/archived", get(changes::archived))
        .route("/api/changes/{id}/tasks", get(changes::groups))
        .route("/api/changes/tasks/{id}/{task}", patch(edits::toggle))
        .route("/api/flow/changes", get(changes::list))
        .route("/api/flow/changes/counts", get(projects::counts))
        .route("/api/flow/changes/{id}", get(changes::show))
        .route("/api/flow/changes/{id}/{document}", get(changes::document))
        .route("/api/flow/changes/{id}/archive", post(changes::archive))
        .route("/api/flow/changes/{id}/sync", post(changes::show))
        .route("/api/flow/changes/{id}/stage", gone("a change has no stages: its progress follows from its tasks"))
        .route("/api/flow/sync", post(projects::sync))
        .route("/api/flow/sync/all", post(projects::sync))
        .route("/api/flow/tasks", list())
        .route("/api/flow/tasks/{id}", one())
        .route("/api/flow/backlog/tasks", get(tasks::backlog))
        .route("/api/flow/backlog/tasks/{id}", one())
        .route("/api/flow/backlog/sync", post(projects::sync))
        .route(
            "/api/flow/backlog/{*other}",
            gone("the files of a backlog are tasks like others: see /api/flow/backlog/tasks"),
        )
        .route("/api/tasks", list())
        .route("/api/tasks/search", get(tasks::list))
        .route("/api/tasks/archived", get(tasks::archived))
        .route(
            "/api/tasks/reorder",
            gone("the order of tasks is that of their file: set `order` alone with PATCH /api/tasks/ID"),
        )
        .route("/api/tasks/{id}", one())
        .route("/api/tasks/{id}/archive", post(edits::archive))
        .route("/api/tasks/{id}/unarchive", post(edits::unarchive))
        .route(
            "/api/git/{*other}",
            gone("a node runs no git commands for you; conflicts between tasks are settled with `zyflow conflict`"),
        )
        .route("/api/alerts", gone(alerts))
        .route("/api/alerts/{*other}", gone(alerts))
        .route("/ws", get(events::socket))
}

fn gone(instead: &'static str) -> MethodRouter<Web> {
    any(move || async move {
        (StatusCode::GONE, Refusal::new(Code::Usage, format!("this call no longer exists: {instead}")))
    })
}

type Answer = Result<Json<Value>, Refusal>;

fn data(data: &Value) -> Json<Value> {
    Json(json!({ "success": true, "data": data }))
}

/// A request's JSON; no body counts as an empty object.
fn parsed<T: DeserializeOwned>(body: &str) -> Result<T, Refusal> {
    serde_json::from_str(if body.is_empty() { "{}" } else { body })
        .map_err(|error| Refusal::new(Code::Usage, format!("the request can't be read: {error}")))
}

/// What the address of any call may ask for.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Asked {
    project_id: Option<String>,
    change_id: Option<String>,
    status: Option<String>,
    priority: Option<String>,
    stage: Option<String>,
    tags: String,
    #[serde(alias = "search")]
    q: String,
    standalone: bool,
    include_archived: bool,
    kanban: bool,
    page: usize,
    limit: Option<usize>,
}

/// A visitor with the projects that they see.
struct Caller {
    visitor: Visitor,
    projects: Vec<Row<Project>>,
    asked: Asked,
}

impl FromRequestParts<Web> for Caller {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, web: &Web) -> Result<Self, Refusal> {
        let visitor = Visitor::from_request_parts(parts, web).await?;
        let Query(mut asked) =
            Query::<Asked>::try_from_uri(&parts.uri).map_err(|error| Refusal::new(Code::Usage, error.body_text()))?;
        asked.project_id = asked.project_id.or_else(|| web.active.get(&visitor.credential.token.hash()));
        Ok(Self { projects: visitor.hosted.client.projects(NOW).await?.value, visitor, asked })
    }
}

impl Caller {
    /// The project that was named or activated, or the only one. It is never guessed among several: a restart forgets the active one.
    fn project(&self) -> Result<&Row<Project>, Refusal> {
        match (&self.asked.project_id, self.projects.as_slice()) {
            (Some(name), all) => all.iter().find(|project| project.record.name == *name).ok_or_else(|| {
                Refusal::new(Code::NotFound, format!("there is no project `{name}`: /api/projects lists all"))
            }),
            (None, [only]) => Ok(only),
            (None, _) => Err(Refusal::new(
                Code::Usage,
                "no project is active: add ?projectId=NAME, or call PUT /api/projects/NAME/activate",
            )),
        }
    }

    fn ops(&self) -> zyflow_ops::Caller {
        self.visitor.hosted.caller()
    }
}
