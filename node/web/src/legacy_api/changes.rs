//! The legacy routes about changes.

use axum::extract::Path;
use serde::Deserialize;
use serde_json::{Value, json};
use zyflow_ops::resolve::FoundChange;
use zyflow_ops::{Id, change};
use zyflow_sdk::Code;

use super::plan::{Plan, Task};
use super::{Answer, Caller, data, parsed};
use crate::refusal::Refusal;

pub(super) async fn list(caller: Caller) -> Answer {
    let is_wanted = |plan: &&Plan| match caller.asked.status.as_deref() {
        Some(status) => status == "all" || plan.status() == status,
        None => plan.status() != "archived",
    };
    let changes: Value = caller.changes(caller.project()?).await?.iter().filter(is_wanted).map(Plan::shown).collect();
    Ok(data(&json!({ "changes": changes })))
}

pub(super) async fn archived(mut caller: Caller) -> Answer {
    caller.asked.status = Some("archived".to_owned());
    list(caller).await
}

pub(super) async fn show(caller: Caller, Path(id): Path<String>) -> Answer {
    let plan = caller.change(&id).await?;
    let unused = ["spec", "changes", "code", "test", "commit", "docs"];
    let mut stages: Value =
        unused.into_iter().map(|stage| (stage, json!({ "total": 0, "completed": 0, "tasks": [] }))).collect();
    let (completed, total) = plan.counts();
    let tasks: Vec<_> = plan.tasks.iter().filter(|task| task.status != "archived").collect();
    stages["task"] = json!({ "total": total, "completed": completed, "tasks": tasks });
    Ok(data(&json!({ "change": plan.shown(), "stages": stages })))
}

pub(super) async fn groups(caller: Caller, Path(id): Path<String>) -> Answer {
    let plan = caller.change(&id).await?;
    let group = |tasks: &[Task]| {
        let shown: Value = tasks.iter().map(Task::in_file).collect();
        json!({ "id": shown[0]["groupId"], "title": tasks[0].group_title, "tasks": shown })
    };
    let groups: Value = plan.tasks.chunk_by(|one, next| one.group_order == next.group_order).map(group).collect();
    Ok(data(&json!({ "changeId": id, "groups": groups })))
}

/// A text beside the tasks; it has content where the project's globs take it in.
pub(super) async fn document(caller: Caller, Path((id, document)): Path<(String, String)>) -> Answer {
    if !["proposal", "design", "spec"].contains(&document.as_str()) {
        return Err(Refusal::new(
            Code::NotFound,
            format!("a change has no `{document}`: ask for proposal, design or spec"),
        ));
    }
    let plan = caller.change(&id).await?;
    let (folder, ending) = (format!("{}/", plan.text.path.trim_end_matches("/tasks.md")), format!("/{document}.md"));
    let found = caller.plans(caller.project()?, |path| path.starts_with(&folder) && path.ends_with(&ending)).await?;
    Ok(data(&json!({ "changeId": id, "content": found.first().map(Plan::content) })))
}

pub(super) async fn archive(mut caller: Caller, Path(id): Path<String>, body: String) -> Answer {
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct How {
        project_id: Option<String>,
    }
    caller.asked.project_id = parsed::<How>(&body)?.project_id.or(caller.asked.project_id);
    let plan = caller.change(&id).await?;
    let found = FoundChange { id: Id(plan.record), path: plan.text.path, project: plan.project };
    change::archive(&caller.ops(), found, None, None).await?;
    Ok(data(&json!({ "changeId": id, "archived": true, "filesMoved": true })))
}
