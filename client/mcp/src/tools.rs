//! Runs the tools. `task_update` and `task_add` skip what is already done, so an agent can safely retry them.

use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use zyflow_machine::id::Revision;
use zyflow_machine::record;
use zyflow_machine::signature::Signature;
use zyflow_ops::queue::Lease;
use zyflow_ops::resolve::Scope;
use zyflow_ops::task::{NewTask, Status, Task, TaskPatch, TaskQuery};
use zyflow_ops::{Caller, Code, Failure, Id, Result, comment, queue, task};
use zyflow_sdk::read::TaskFilter;

use crate::{format, schema};

/// Tasks in a list, unless the agent asks for another number.
pub(crate) const LIMIT_DEFAULT: u32 = 30;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Next {
    project: Option<String>,
    change: Option<String>,
    #[serde(default = "yes")]
    claim: bool,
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
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Update {
    task: String,
    claim: Option<bool>,
    status: Option<Status>,
    note: Option<String>,
    comment: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Add {
    change: String,
    title: String,
    after: Option<String>,
}

/// Runs one tool.
pub(super) async fn call(caller: &Caller, name: &str, arguments: Value) -> Result<String> {
    match name {
        "task_next" => next(caller, parsed(name, arguments)?).await,
        "task_get" => {
            let Get { task } = parsed(name, arguments)?;
            describe(caller, task::get(caller, &task.into()).await?.value).await
        }
        "task_find" => find(caller, parsed(name, arguments)?).await,
        "task_update" => update(caller, parsed(name, arguments)?).await,
        "task_add" => add(caller, parsed(name, arguments)?).await,
        other => {
            let names: Vec<String> = schema::tools().iter().map(|tool| tool.name.to_string()).collect();
            Err(Failure::new(Code::Usage, format!("there is no tool `{other}`; there are {}", names.join(", "))))
        }
    }
}

fn parsed<T: DeserializeOwned>(name: &str, arguments: Value) -> Result<T> {
    serde_json::from_value(arguments).map_err(|error| Failure::new(Code::Usage, format!("{name}: {error}")))
}

async fn next(caller: &Caller, Next { project, change, claim }: Next) -> Result<String> {
    let scope = Scope { project, change };
    let found = if !claim {
        queue::next(caller, &scope).await?.map(|found| found.value)
    } else if let Some(commit) = queue::claim_next(caller, &scope, &Lease::default()).await? {
        Some(read_back(caller, commit.revision, commit.value).await?)
    } else {
        None
    };
    match found {
        Some(task) => describe(caller, task).await,
        None => Ok(queue::NOTHING_READY.to_owned()),
    }
}

async fn describe(caller: &Caller, task: Task) -> Result<String> {
    let comments = comment::list(caller, &task.id.into()).await?.value;
    Ok(format::full(&task, &task::details(caller, &task.id.into()).await?, &comments))
}

async fn find(caller: &Caller, Find { text, status, assignee, project, change, limit }: Find) -> Result<String> {
    let (status, limit) = (status.map(Into::into), limit.unwrap_or(LIMIT_DEFAULT).max(1));
    let filter = TaskFilter { status, assignee, search: text, limit, ..TaskFilter::default() };
    let found = task::list(caller, TaskQuery { scope: Scope { project, change }, filter, skip: 0 }).await?.value;
    let more = found.is_truncated.then(|| "(there are more: narrow it, or raise limit)".to_owned());
    let lines: Vec<_> = found.tasks.iter().map(format::line).chain(more).collect();
    Ok(if lines.is_empty() { "no task".to_owned() } else { lines.join("\n") })
}

async fn update(caller: &Caller, mut request: Update) -> Result<String> {
    let before = task::get(caller, &request.task.into()).await?.value;
    // A renewal leaves the status and the assignee alone.
    let is_holder = before.claim.as_ref().is_some_and(|claim| claim.holder == caller.name);
    let claim = (request.claim == Some(true)).then(|| Lease { only: is_holder, ..Lease::default() });
    let releases = request.claim == Some(false) && before.claim.is_some();
    let status_after_claim = if claim.is_some() && !is_holder { Status::InProgress } else { before.status };
    let status = request.status.filter(|status| *status != status_after_claim);
    let note = request.note.filter(|note| *note != before.note);
    if request.comment.is_some()
        && let Some(last) = comment::list(caller, &before.id.into()).await?.value.pop()
    {
        request.comment.take_if(|text| *text == last.text && Signature::of(&last.author).person == Some(&caller.name));
    }

    let steps = [
        (claim.is_some(), "claimed for an hour"),
        (status.is_some() || note.is_some(), "set"),
        (request.comment.is_some(), "commented"),
        (releases, "released"),
    ];
    let done: Vec<_> = steps.into_iter().filter_map(|(applies, step)| applies.then_some(step)).collect();
    if done.is_empty() {
        return Ok(format!("nothing changed, it was so already: {}", format::line(&before)));
    }
    let patch = TaskPatch { status, note, comment: request.comment, ..TaskPatch::default() };
    let commit = task::update(caller, task::Update { claim, releases, ..task::Update::new(before.id, patch) }).await?;
    Ok(format!("{}: {}", done.join(", "), format::line(&read_back(caller, commit.revision, before.id).await?)))
}

async fn add(caller: &Caller, Add { change, title, after }: Add) -> Result<String> {
    let title = title.split_whitespace().collect::<Vec<_>>().join(" ");
    let scope = Scope { project: None, change: Some(change.clone()) };
    let filter = TaskFilter { text: Some(title.clone()), ..TaskFilter::default() };
    let similar = task::list(caller, TaskQuery { scope, filter, skip: 0 }).await?.value.tasks;
    let is_duplicate = |task: &&Task| {
        let numbered = task.number.as_ref().map(|number| format!("{number} {}", task.title));
        record::Status::from(task.status).is_open() && (task.title == title || numbered.as_ref() == Some(&title))
    };
    if let Some(task) = similar.iter().find(is_duplicate) {
        return Ok(format!("nothing added, it is there already: {}", format::line(task)));
    }
    let commit = task::add(caller, NewTask { change, title, after, ..NewTask::default() }, None).await?;
    Ok(format!("added: {}", format::line(&read_back(caller, commit.revision, commit.value.id).await?)))
}

async fn read_back(caller: &Caller, revision: Revision, id: Id) -> Result<Task> {
    Ok(task::get(&caller.after(revision), &id.into()).await?.value)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn an_argument_that_no_tool_knows_is_refused() {
        let error = parsed::<Update>("task_update", json!({ "task": "1.1", "author": "ann" })).err().unwrap();
        assert!(error.message.contains("unknown field `author`"), "{}", error.message);
    }
}
