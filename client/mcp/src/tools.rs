//! Runs the tools.

use std::time::Duration;

use rmcp::model::JsonObject;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use zyflow_machine::id::{RequestId, Revision};
use zyflow_machine::record;
use zyflow_ops::queue::{Detail, Lease, Whole};
use zyflow_ops::resolve::Scope;
use zyflow_ops::task::{NewTask, Priority, Status, Task, TaskQuery};
use zyflow_ops::{Caller, Code, Failure, Id, Result, change, comment, queue, resolve, task};
use zyflow_sdk::read::{Answer, TaskFilter};

use crate::{Server, format, schema, update};

/// Tasks in a list, unless the agent asks for another number.
pub(crate) const LIMIT_DEFAULT: u32 = 30;

/// Conditional attempts to add a task. In a file that never rests, a rare duplicate is better than a failure.
const ADD_TRIES_MAX: usize = 8;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Next {
    project: Option<String>,
    change: Option<String>,
    #[serde(default = "yes")]
    claim: bool,
    whole: Option<Whole>,
    request_id: Option<String>,
    branch: Option<String>,
}

fn yes() -> bool {
    true
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Get {
    task: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Find {
    text: Option<String>,
    status: Option<Status>,
    assignee: Option<String>,
    project: Option<String>,
    change: Option<String>,
    limit: Option<u32>,
    #[serde(default)]
    ready: bool,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Plan {
    change: String,
    project: Option<String>,
    from_line: Option<usize>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Add {
    change: String,
    title: String,
    after: Option<String>,
    project: Option<String>,
    priority: Option<Priority>,
    #[serde(alias = "dependencies")]
    blocked_by: Option<Vec<String>>,
}

/// Runs one tool.
pub(super) async fn call(server: &Server, caller: Caller, name: &str, arguments: JsonObject) -> Result<String> {
    match name {
        "task_next" => next(server, caller, parsed(name, arguments)?).await,
        "task_get" => {
            let Get { task } = parsed(name, arguments)?;
            describe(&caller, queue::detail(&caller, &task.into()).await?).await
        }
        "task_find" => find(&caller, parsed(name, arguments)?).await,
        "task_update" => update::run(server, &caller, parsed(name, arguments)?).await,
        "task_add" => add(&caller, parsed(name, arguments)?).await,
        "plan_get" => {
            let Plan { change, project, from_line } = parsed(name, arguments)?;
            let found = resolve::change_for(&caller, caller.read, project.as_deref(), &change).await?;
            let mut file = change::get(&caller, found).await?.value;
            file.text =
                Box::pin(zyflow_ops::git::local_text(&caller, project.as_deref(), &change)).await?.unwrap_or(file.text);
            Ok(format::plan(&file, from_line.unwrap_or(1)))
        }
        other => {
            let names: Vec<String> = schema::tools().iter().map(|tool| tool.name.to_string()).collect();
            Err(Failure::new(Code::Usage, format!("there is no tool `{other}`; choose from {}", names.join(", "))))
        }
    }
}

/// Some models fill unused arguments with `null`, `""`, `0` or `[]`, so these count as omitted.
fn parsed<T: DeserializeOwned>(name: &str, mut arguments: JsonObject) -> Result<T> {
    let is_blank = |value: &Value| value.is_null() || *value == 0 || *value == "";
    arguments.retain(|_, value| !is_blank(value) && !value.as_array().is_some_and(|items| items.iter().all(is_blank)));
    // White space must not overwrite a field either. A blank comment overwrites nothing, and is refused later.
    arguments.retain(|key, value| key == "comment" || value.as_str().is_none_or(|text| !text.trim().is_empty()));
    serde_json::from_value(arguments.into()).map_err(|error| Failure::new(Code::Usage, format!("{name}: {error}")))
}

async fn next(
    server: &Server,
    mut caller: Caller,
    Next { project, change, claim, whole, request_id, branch }: Next,
) -> Result<String> {
    let (scope, lease) = (Scope { project, change }, Lease { whole, ..server.lease() });
    caller.branch = branch;
    if !claim {
        return match queue::next(&caller, &scope, &lease, Duration::ZERO).await? {
            queue::Next::Task(id) => describe(&caller, queue::detail(&caller, &id.value.into()).await?).await,
            queue::Next::Nothing(why) => Ok(format::plain(&why)),
        };
    }
    let key = request_id.map(|id| json!([server.identity, caller.name, caller.worker.id, id]).to_string());
    caller.key = key.map(|key| RequestId::keyed(key.as_bytes(), b"task_next"));
    let commit = match queue::claim_next(&caller, &scope, &lease, Duration::ZERO).await? {
        queue::Next::Task(commit) => commit,
        queue::Next::Nothing(why) => return Ok(format::plain(&why)),
    };
    let caller = caller.after(commit.revision);
    if commit.is_duplicate {
        // The first call may be long ago, so make sure that its claim still holds.
        let renewal = Lease { claim_id: commit.value.id(), ..server.lease() };
        queue::claim(&caller, &commit.value.task.into(), &renewal, None).await.map_err(|failure| {
            Failure::new(
                failure.code,
                format!("this request_id was used before; send a new one for a new task ({})", failure.message),
            )
        })?;
    }
    let text = describe(&caller, queue::claimed_detail(&caller, &commit.value).await?).await?;
    // A claim that the agent never hears of must expire.
    server.start_renewing(&commit.value);
    Ok(text)
}

async fn describe(caller: &Caller, detail: Answer<Detail>) -> Result<String> {
    let comments = comment::list(caller, &detail.value.task.id.into()).await?.value;
    Ok(format::full(&detail.value, detail.time, &comments))
}

async fn find(caller: &Caller, Find { text, status, assignee, project, change, limit, ready }: Find) -> Result<String> {
    let (status, limit) = (status.map(Into::into), limit.unwrap_or(LIMIT_DEFAULT).max(1));
    let filter = TaskFilter { status, assignee, search: text, is_ready: ready, limit, ..TaskFilter::default() };
    let found = task::list(caller, TaskQuery { scope: Scope { project, change }, filter, skip: 0 }).await?.value;
    let more = found.is_truncated.then(|| "(there are more: narrow it, or raise limit)".to_owned());
    let lines: Vec<_> = found.tasks.iter().map(format::line).chain(more).collect();
    Ok(if lines.is_empty() { "no task".to_owned() } else { lines.join("\n") })
}

async fn add(caller: &Caller, Add { change, title, after, project, priority, blocked_by }: Add) -> Result<String> {
    let title = title.split_whitespace().collect::<Vec<_>>().join(" ");
    let new = NewTask { change, project, title, after, priority, blocked_by, ..NewTask::default() };
    for _ in 0..ADD_TRIES_MAX {
        match add_if_missing(caller, new.clone(), true).await {
            Err(failure) if failure.code == Code::Stale => {}
            result => return result,
        }
    }
    add_if_missing(caller, new, false).await
}

/// With `is_strict`, fails if the file changes between the search and the write.
async fn add_if_missing(caller: &Caller, new: NewTask, is_strict: bool) -> Result<String> {
    let title = new.title.clone();
    let scope = Scope { project: new.project.clone(), change: Some(new.change.clone()) };
    let filter = TaskFilter { text: Some(title.clone()), ..TaskFilter::default() };
    let similar = task::list(caller, TaskQuery { scope, filter, skip: 0 }).await?;
    let is_duplicate = |task: &&Task| {
        let numbered = task.number.as_ref().map(|number| format!("{number} {}", task.title));
        record::Status::from(task.status).is_open() && (task.title == title || numbered.as_ref() == Some(&title))
    };
    if let Some(task) = similar.value.tasks.iter().find(is_duplicate) {
        return Ok(format!("nothing added, it already exists: {}", format::line(task)));
    }
    let commit = task::add(caller, new, is_strict.then_some(similar.revision)).await?;
    Ok(format!("added: {}", format::line(&read_back(caller, commit.revision, commit.value.id).await?)))
}

pub(crate) async fn read_back(caller: &Caller, revision: Revision, id: Id) -> Result<Task> {
    Ok(task::get(&caller.after(revision), &id.into()).await?.value)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn an_argument_that_no_tool_knows_is_refused() {
        let error = parsed::<update::Request>(
            "task_update",
            serde_json::from_value(json!({ "task": "1.1", "author": "ann" })).unwrap(),
        )
        .err()
        .unwrap();
        assert!(error.message.contains("unknown field `author`"), "{}", error.message);
    }
}
