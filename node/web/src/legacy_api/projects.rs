//! The legacy routes about whole projects.

use axum::extract::{Path, State};
use serde::Deserialize;
use serde_json::{Value, json};
use zyflow_machine::record::Project;
use zyflow_sdk::read::Row;

use super::plan::Plan;
use super::{Answer, Caller, NOW, data, parsed};
use crate::Web;
use crate::refusal::Refusal;

fn shown(name: &str) -> Value {
    json!({ "id": name, "name": name })
}

fn listed(caller: &Caller, projects: &[Value]) -> Value {
    json!({ "projects": projects, "activeProjectId": caller.project().ok().map(|project| &project.record.name) })
}

pub(super) async fn list(caller: Caller) -> Answer {
    let projects: Vec<_> = caller.projects.iter().map(|project| shown(&project.record.name)).collect();
    Ok(data(&listed(&caller, &projects)))
}

/// Makes a project that is named like the folder. A token may not bind that.
pub(super) async fn create(caller: Caller, body: String) -> Answer {
    #[derive(Deserialize)]
    struct New {
        path: String,
    }
    let New { path } = parsed(&body)?;
    let name = path.rsplit(['/', '\\']).find(|part| !part.is_empty()).unwrap_or_default();
    zyflow_ops::project::create(&caller.ops(), name, None).await?;
    Ok(data(&json!({ "project": shown(name), "then": "bind the folder on its machine with `zyflow checkout add`" })))
}

pub(super) async fn activate(State(web): State<Web>, mut caller: Caller, Path(name): Path<String>) -> Answer {
    caller.asked.project_id = Some(name);
    let name = &caller.project()?.record.name;
    web.active.insert(caller.visitor.credential.token.hash(), name.clone());
    Ok(data(&json!({ "project": shown(name) })))
}

pub(super) async fn all_data(caller: Caller) -> Answer {
    let mut projects = Vec::new();
    for project in &caller.projects {
        let mut item = shown(&project.record.name);
        item["changes"] =
            caller.changes(project).await?.iter().filter(|plan| plan.status() != "archived").map(Plan::shown).collect();
        item["specs"] = specs_of(&caller, project).await?;
        projects.push(item);
    }
    Ok(data(&listed(&caller, &projects)))
}

pub(super) async fn specs(caller: Caller) -> Answer {
    Ok(data(&json!({ "specs": specs_of(&caller, caller.project()?).await? })))
}

async fn specs_of(caller: &Caller, project: &Row<Project>) -> Result<Value, Refusal> {
    fn id(path: &str) -> Option<&str> {
        path.strip_prefix("openspec/specs/")?.strip_suffix("/spec.md")
    }
    let shown = |plan: &Plan| {
        let requirements = plan.content().lines().filter(|line| line.starts_with("### Requirement")).count();
        json!({ "id": id(&plan.text.path), "title": plan.title(), "requirementsCount": requirements })
    };
    Ok(caller.plans(project, |path| id(path).is_some()).await?.iter().map(shown).collect())
}

pub(super) async fn counts(caller: Caller) -> Answer {
    let mut answer = json!({ "counts": {}, "detailed": {} });
    for project in &caller.projects {
        let plans = caller.changes(project).await?;
        let with = |status: &str| plans.iter().filter(|plan| status == "all" || plan.status() == status).count();
        let name = &project.record.name;
        answer["counts"][name] = with(caller.asked.status.as_deref().unwrap_or("active")).into();
        answer["detailed"][name] =
            json!({ "active": with("active"), "completed": with("completed"), "total": with("all") });
    }
    Ok(data(&answer))
}

/// Checkouts sync all the time, so there is nothing to start: this counts the files that the caller sees.
pub(super) async fn sync(caller: Caller) -> Answer {
    let mut synced = 0;
    for project in &caller.projects {
        synced += caller
            .visitor
            .hosted
            .client
            .changes(NOW, project.id)
            .await?
            .value
            .iter()
            .filter(|change| change.record.is_some())
            .count();
    }
    Ok(data(&json!({ "synced": synced, "created": 0, "updated": 0 })))
}
