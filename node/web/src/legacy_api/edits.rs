//! The legacy routes that change tasks.

use axum::extract::Path;
use serde::{Deserialize, Deserializer};
use serde_json::json;
use zyflow_ops::Id;
use zyflow_ops::task::{self, NewTask, Position, TaskPatch, Update};
use zyflow_sdk::Code;

use super::plan::{INBOX, Task, only};
use super::{Answer, Caller, data, parsed, tasks};
use crate::refusal::Refusal;

/// The fields of a task in a request. Unsupported ones, such as `stage`, are ignored.
#[derive(Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct TaskInput {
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

impl TaskInput {
    fn patch(self) -> Result<TaskPatch, Refusal> {
        let priority = |name: String| if name == "none" { Ok(None) } else { variant(&name) };
        Ok(TaskPatch {
            title: self.title,
            status: self.status.as_deref().map(variant).transpose()?,
            priority: self.priority.map(priority).transpose()?,
            assignee: self.assignee.map(Some),
            due: self.due_date.map(|time| time.split('T').next().map(str::to_owned)),
            labels: self.tags,
            note: self.description,
            ..TaskPatch::default()
        })
    }
}

fn variant<T: serde::de::DeserializeOwned>(name: &str) -> Result<T, Refusal> {
    parsed(&json!(name).to_string())
}

fn null_clears<'de, D: Deserializer<'de>>(value: D) -> Result<Option<String>, D::Error> {
    Ok(Some(Option::deserialize(value)?.unwrap_or_default()))
}

pub(super) async fn create(mut caller: Caller, body: String) -> Answer {
    let mut input: TaskInput = parsed(&body)?;
    caller.asked.project_id = input.project_id.take().or(caller.asked.project_id);
    let project = Some(caller.project()?.record.name.clone());
    let (change, creates_file) = match &input.change_id {
        Some(id) => (caller.change(id).await?.text.path, false),
        None => (INBOX.to_owned(), true),
    };
    let TaskPatch { title, status, assignee, priority, due, labels, note, .. } = input.patch()?;
    let title = title.ok_or_else(|| Refusal::new(Code::Usage, "a new task needs a `title`"))?;
    let (assignee, priority, due) = (assignee.flatten(), priority.flatten(), due.flatten());
    let new = NewTask {
        change,
        project,
        title,
        status,
        assignee,
        priority,
        due,
        labels,
        note,
        creates_file,
        ..NewTask::default()
    };
    let id = task::add(&caller.ops(), new, None).await?.value.id;
    tasks::show(caller, Path(id.0.to_u64().to_string())).await
}

pub(super) async fn update(mut caller: Caller, Path(id): Path<String>, body: String) -> Answer {
    let mut input: TaskInput = parsed(&body)?;
    caller.asked.project_id = input.project_id.take().or(caller.asked.project_id);
    let (plan, task) = caller.task(&id).await?;
    if input.change_id.is_some() && input.change_id != task.change_id {
        return Err(Refusal::new(
            Code::Usage,
            "nothing was changed: to move a task to another change, move its line to that file",
        ));
    }
    // Beside other fields it is a place in a column, or a line that may have moved since it was shown.
    let order = input.order.take().filter(|_| input == TaskInput::default());
    // Callers send back what they were shown, and a blocked task is shown as todo.
    input.status.take_if(|status| status == task.status);
    input.priority.take_if(|priority| priority == task.priority);
    input.title.take_if(|title| *title == task.title);
    let mut patch = input.patch()?;
    if let Some(line) = order.filter(|line| *line != task.order) {
        let is_before =
            |other: &&Task| other.id != task.id && (other.order < line || (other.order == line && line > task.order));
        let after = plan.tasks.iter().rfind(is_before).map(|other| other.record().to_string());
        patch.position = Some(after.map_or(Position::First, Position::After));
    }
    if patch != TaskPatch::default() {
        task::update(&caller.ops(), Update::new(task.record(), patch)).await?;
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
    task::remove(&caller.ops(), &Id(task.record()).into(), None).await?;
    Ok(data(&json!({ "id": task.id })))
}

pub(super) async fn toggle(caller: Caller, Path((id, name)): Path<(String, String)>) -> Answer {
    let plan = caller.change(&id).await?;
    let mut task = only(plan.tasks.into_iter().filter(|task| task.name() == name).collect(), "task", &name)?;
    task.status = if task.status == "done" { "todo" } else { "done" };
    let patch = TaskPatch { status: Some(variant(task.status)?), ..TaskPatch::default() };
    task::update(&caller.ops(), Update { expect: Some(plan.revision), ..Update::new(task.record(), patch) }).await?;
    Ok(data(&json!({ "task": task.in_file() })))
}
