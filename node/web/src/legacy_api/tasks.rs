//! The legacy routes that read tasks.

use axum::extract::Path;
use serde_json::{Value, json};

use super::plan::{Task, change_id, is_archived, is_backlog};
use super::{Answer, Asked, Caller, data};
use crate::refusal::Refusal;

/// Tasks on a page of the archive, unless the caller says otherwise.
const PAGE_USUAL: usize = 20;

pub(super) async fn list(caller: Caller) -> Answer {
    let mut tasks = found(&caller, |path| match &caller.asked.change_id {
        Some(id) => change_id(path) == id,
        None => caller.asked.include_archived || !is_archived(path),
    })
    .await?;
    if caller.asked.kanban {
        let column = |status| (status, json!(tasks.iter().filter(|task| task.status == status).collect::<Vec<_>>()));
        let columns: Value = ["todo", "in-progress", "review", "done", "archived"].into_iter().map(column).collect();
        return Ok(data(&json!({ "tasksByStatus": columns })));
    }
    tasks.truncate(caller.asked.limit.unwrap_or(usize::MAX));
    Ok(data(&json!({ "tasks": tasks })))
}

pub(super) async fn backlog(caller: Caller) -> Answer {
    Ok(data(&json!({ "tasks": found(&caller, is_backlog).await? })))
}

pub(super) async fn archived(mut caller: Caller) -> Answer {
    caller.asked.status = Some("archived".to_owned());
    let all = found(&caller, |_| true).await?;
    let (page, limit) = (caller.asked.page.max(1), caller.asked.limit.filter(|limit| *limit > 0).unwrap_or(PAGE_USUAL));
    let pagination =
        json!({ "page": page, "limit": limit, "total": all.len(), "totalPages": all.len().div_ceil(limit) });
    Ok(data(&json!({ "tasks": all.chunks(limit).nth(page - 1).unwrap_or_default(), "pagination": pagination })))
}

pub(super) async fn show(caller: Caller, Path(id): Path<String>) -> Answer {
    Ok(data(&json!({ "task": caller.task(&id).await?.1 })))
}

async fn found(caller: &Caller, is_wanted: impl Fn(&str) -> bool) -> Result<Vec<Task>, Refusal> {
    let plans = caller.plans(caller.project()?, is_wanted).await?;
    let words = caller.asked.q.to_lowercase();
    Ok(plans.into_iter().flat_map(|plan| plan.tasks).filter(|task| fits(&caller.asked, &words, task)).collect())
}

fn fits(asked: &Asked, words: &str, task: &Task) -> bool {
    let fields = [(&asked.status, task.status), (&asked.priority, task.priority), (&asked.stage, task.stage)];
    fields.into_iter().all(|(wanted, has)| wanted.as_deref().is_none_or(|wanted| wanted == has))
        && (task.status != "archived" || asked.include_archived || asked.status.is_some())
        && (!asked.standalone || task.origin == "inbox")
        && (asked.tags.is_empty() || asked.tags.split(',').any(|tag| task.tags.iter().any(|has| has == tag)))
        && [&task.title, &task.description].into_iter().any(|text| text.to_lowercase().contains(words))
}
