//! The former calls that change tasks. Unlike then, each reaches the file too.

use axum::extract::Path;
use serde::{Deserialize, Deserializer};
use serde_json::json;
use zyflow_client::Code;
use zyflow_machine::command::{BlockOp, Body, EditMode};
use zyflow_machine::id::RecordId;

use super::plan::{INBOX, Plan, Task, only};
use super::{Answer, Caller, data, parsed, tasks};
use crate::refusal::Refusal;

/// What a caller says of a task. What has no meaning here, such as `stage`, is passed over.
#[derive(Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Said {
    project_id: Option<String>,
    change_id: Option<String>,
    title: Option<String>,
    status: Option<String>,
    priority: Option<String>,
    tags: Option<Vec<String>>,
    order: Option<usize>,
    #[serde(deserialize_with = "null_clears")]
    description: Option<String>,
    #[serde(deserialize_with = "null_clears")]
    assignee: Option<String>,
    #[serde(deserialize_with = "null_clears")]
    due_date: Option<String>,
}

fn null_clears<'de, D: Deserializer<'de>>(value: D) -> Result<Option<String>, D::Error> {
    Ok(Some(Option::deserialize(value)?.unwrap_or_default()))
}

pub(super) async fn create(mut caller: Caller, body: String) -> Answer {
    let mut said: Said = parsed(&body)?;
    caller.asked.project_id = said.project_id.take().or(caller.asked.project_id);
    let title = said.title.as_deref().ok_or_else(|| Refusal::new(Code::Usage, "a new task needs a `title`"))?;
    let project = [format!("--project={}", caller.project()?.record.name)];
    let path = match &said.change_id {
        Some(id) => caller.change(id).await?.text.path,
        None => match caller.run("change create", &project, &[INBOX]).await {
            Err(refusal) if refusal.code != Code::Exists => return Err(refusal),
            Ok(_) | Err(_) => INBOX.to_owned(),
        },
    };
    let added = caller.run("task add", &project, &[&path, title]).await?;
    let id = added["id"].as_str().and_then(|id| id.parse::<RecordId>().ok());
    let id =
        id.ok_or_else(|| Refusal::new(Code::Protocol, "the task was added, but its id isn't known: list the tasks"))?;
    if let Err(refusal) = set_fields(&caller, id, &said).await {
        caller.run("task remove --yes", &[], &[&id.to_string()]).await?;
        return Err(refusal);
    }
    tasks::show(caller, Path(id.to_u64().to_string())).await
}

pub(super) async fn update(mut caller: Caller, Path(id): Path<String>, body: String) -> Answer {
    let mut said: Said = parsed(&body)?;
    caller.asked.project_id = said.project_id.take().or(caller.asked.project_id);
    let (plan, task) = caller.task(&id).await?;
    if said.change_id.is_some() && said.change_id != task.change_id {
        return Err(Refusal::new(
            Code::Usage,
            "nothing was changed: to move a task to another change, move its line to that file",
        ));
    }
    // Beside other fields it is a place in a column, or a line that may have moved since it was shown.
    let order = said.order.take().filter(|_| said == Said::default());
    // Callers send back what they were shown, and a blocked task is shown as todo.
    said.status.take_if(|status| status == task.status);
    said.priority.take_if(|priority| priority == task.priority);
    said.title.take_if(|title| *title == task.title);
    // What can be refused beforehand is, so that nothing is done by half.
    said.title.as_deref().map(|title| rewording(&plan, &task, title)).transpose()?;
    set_fields(&caller, task.record(), &said).await?;
    if let Some(title) = &said.title {
        // The fields may have changed its line.
        let (plan, task) = caller.task(&id).await?;
        caller.visitor.hosted.propose(rewording(&plan, &task, title)?, &format!("task {id}")).await?;
    }
    if let Some(line) = order.filter(|line| *line != task.order) {
        let is_before =
            |other: &&Task| other.id != task.id && (other.order < line || (other.order == line && line > task.order));
        let place = plan
            .tasks
            .iter()
            .rfind(is_before)
            .map_or_else(|| "--first".to_owned(), |other| format!("--after={}", other.record()));
        caller.run("task move", &[place], &[&task.record().to_string()]).await?;
    }
    tasks::show(caller, Path(id)).await
}

pub(super) async fn archive(caller: Caller, id: Path<String>) -> Answer {
    update(caller, id, json!({ "status": "archived" }).to_string()).await
}

pub(super) async fn unarchive(caller: Caller, Path(id): Path<String>) -> Answer {
    if caller.task(&id).await?.1.status != "archived" {
        return Err(Refusal::new(Code::NotFound, format!("task {id} isn't archived")));
    }
    update(caller, Path(id), json!({ "status": "done" }).to_string()).await
}

pub(super) async fn delete(caller: Caller, Path(id): Path<String>) -> Answer {
    let (_, task) = caller.task(&id).await?;
    caller.run("task remove --yes", &[], &[&task.record().to_string()]).await?;
    Ok(data(&json!({ "id": task.id })))
}

pub(super) async fn toggle(caller: Caller, Path((id, name)): Path<(String, String)>) -> Answer {
    let plan = caller.change(&id).await?;
    let mut task = only(plan.tasks.into_iter().filter(|task| task.name() == name).collect(), "task", &name)?;
    task.status = if task.status == "done" { "todo" } else { "done" };
    let options = [format!("--status={}", task.status), format!("--expect={}", plan.revision)];
    caller.run("task set", &options, &[&task.record().to_string()]).await?;
    Ok(data(&json!({ "task": task.in_file() })))
}

async fn set_fields(caller: &Caller, task: RecordId, said: &Said) -> Result<(), Refusal> {
    let day = said.due_date.as_deref().and_then(|time| time.split('T').next()).map(str::to_owned);
    let fields = [
        ("status", &said.status),
        ("priority", &said.priority),
        ("note", &said.description),
        ("assignee", &said.assignee),
        ("due", &day),
    ];
    let mut options: Vec<_> =
        fields.into_iter().filter_map(|(name, value)| Some(format!("--{name}={}", value.as_ref()?))).collect();
    if let Some(tags) = &said.tags {
        // The empty one makes no tags mean none.
        options.extend(tags.iter().map(String::as_str).chain([""]).map(|tag| format!("--label={tag}")));
    }
    if !options.is_empty() {
        caller.run("task set", &options, &[&task.to_string()]).await?;
    }
    Ok(())
}

/// The edit that gives a task other words, and leaves its number and the rest of its line.
fn rewording(plan: &Plan, task: &Task, title: &str) -> Result<Body, Refusal> {
    if title.trim().is_empty() || title.contains(['\n', '\r']) {
        return Err(Refusal::new(Code::Usage, "the title of a task must be one line, and not empty"));
    }
    let block = plan.text.blocks.iter().find(|part| part.row.id == task.record()).map(|part| &part.row.record);
    let edit = block
        .filter(|block| block.lead.ends_with('[') && !block.lead.contains('|') && !task.title.is_empty())
        .and_then(|block| {
            let (before, after) = block.text.value.rsplit_once(&task.title)?;
            let text = format!("{before}{}{after}", title.trim());
            Some(BlockOp::SetText { block: task.record(), kind: block.kind, lead: block.lead.clone(), text })
        });
    let edit = edit.ok_or_else(|| {
        Refusal::new(Code::Invalid, format!("this title is more than a plain line: edit it in {}", plan.text.path))
    })?;
    Ok(Body::Edit {
        change: plan.record,
        base: plan.revision,
        mode: EditMode::Merge,
        ops: vec![edit],
        conflicts: Vec::new(),
    })
}
