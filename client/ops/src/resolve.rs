//! Resolves names to records: projects by name, changes by path or a unique end of it, tasks by id or number.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::Serialize;
use utoipa::ToSchema;
use zyflow_api::naming::meant;
use zyflow_machine::command::{BlockOp, Body, EditMode};
use zyflow_machine::id::{RecordId, Revision};
use zyflow_machine::limits::BLOCKED_BY_PER_TASK_MAX;
use zyflow_machine::record;
use zyflow_sdk::Client;
use zyflow_sdk::read::{Answer, Read, Row, Which};

use crate::coordinator::Change;
use crate::{Caller, Code, Failure, Id, Result};

/// Names a task.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "clap", derive(clap::Args))]
pub struct TaskRef {
    /// An id from `zyflow task list`, or CHANGE#1.2 for task 1.2 of a change.
    pub task: String,
    /// Project of the change, if its path fits changes of several projects.
    #[cfg_attr(feature = "clap", arg(long, value_name = "NAME"))]
    pub project: Option<String>,
}

impl From<String> for TaskRef {
    fn from(task: String) -> Self {
        Self { task, project: None }
    }
}

impl From<Id> for TaskRef {
    fn from(id: Id) -> Self {
        id.to_string().into()
    }
}

impl TaskRef {
    pub(crate) async fn resolve(&self, caller: &Caller) -> Result<RecordId> {
        Locator { read: caller.read, ..Locator::new(caller, self.project.as_deref()) }.id(&self.task).await
    }

    /// The task and its file, in the newest state.
    pub(crate) async fn locate(&self, caller: &Caller) -> Result<(RecordId, Arc<Text>)> {
        let mut locator = Locator::new(caller, self.project.as_deref());
        let id = locator.id(&self.task).await?;
        Ok((id, locator.file_of(id).await?))
    }
}

/// Restricts a query to a project or a change.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "clap", derive(clap::Args))]
pub struct Scope {
    /// Only in this project.
    #[cfg_attr(feature = "clap", arg(long, value_name = "NAME"))]
    pub project: Option<String>,
    /// Only in this change: its path, or a unique end of it.
    #[cfg_attr(feature = "clap", arg(long, value_name = "CHANGE"))]
    pub change: Option<String>,
}

impl Scope {
    /// The ids of the project and the change.
    pub(crate) async fn resolve(&self, caller: &Caller) -> Result<(Option<RecordId>, Option<RecordId>)> {
        let project = match &self.project {
            Some(name) => Some(project(&caller.client, caller.read, name).await?.value.id),
            None => None,
        };
        let change = match &self.change {
            Some(name) => Some(change_for(caller, caller.read, self.project.as_deref(), name).await?.id.0),
            None => None,
        };
        Ok((project, change))
    }
}

/// A synced file, which the command line calls a change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[schema(as = FileEntry)]
pub struct FoundChange {
    /// Stays the same when the file is moved.
    pub id: Id,
    /// The path within the project.
    pub path: String,
    /// The project's name.
    pub project: String,
}

/// The project with this name.
pub async fn project(client: &Client, read: Read, name: &str) -> Result<Answer<Row<record::Project>>> {
    let projects = client.projects(read).await?;
    let found = projects.value.iter().find(|row| row.record.name == name).cloned().ok_or_else(|| {
        Failure::new(Code::NotFound, format!("there is no project `{name}`: `zyflow project list` shows all"))
    })?;
    Ok(projects.map(|_| found))
}

/// All live changes, of one project or of all.
pub async fn changes(client: &Client, read: Read, project_name: Option<&str>) -> Result<Answer<Vec<FoundChange>>> {
    let Answer { mut revision, mut time, value: projects } = match project_name {
        Some(name) => project(client, read, name).await?.map(|project| vec![project]),
        None => client.projects(read).await?,
    };
    let mut value = Vec::new();
    for project in projects {
        let changes = client.changes(read, project.id).await?;
        (revision, time) = (changes.revision, changes.time);
        value.extend(changes.value.into_iter().filter_map(|row| {
            Some(FoundChange { id: Id(row.id), path: row.record?.path, project: project.record.name.clone() })
        }));
    }
    Ok(Answer { revision, time, value })
}

/// The only change whose path matches `name`, or else the one with that id.
pub async fn change(client: &Client, read: Read, project_name: Option<&str>, name: &str) -> Result<FoundChange> {
    let candidates = match client.find(read, (Which::Change(name.to_owned()), project_name), false).await? {
        Some(found) if !found.value.changes.is_empty() => found_changes(found.value.changes),
        // The node is too old to search, or the name is an id, or the project is what is missing.
        Some(_) | None => changes(client, read, project_name).await?.value,
    };
    let by_id = candidates.iter().find(|change| name.parse() == Ok(change.id.0)).cloned();
    pick(candidates, name).or_else(|failure| by_id.ok_or(failure))
}

/// Like [`change`], but a name that several projects have means the one of the caller's folder.
pub async fn change_for(caller: &Caller, read: Read, project: Option<&str>, name: &str) -> Result<FoundChange> {
    match change(&caller.client, read, project, name).await {
        Err(failure) if failure.code == Code::Ambiguous && project.is_none() => {
            let Some(local) = crate::git::local_project(caller) else { return Err(failure) };
            change(&caller.client, read, Some(&local), name).await.map_err(|_| failure)
        }
        found => found,
    }
}

/// The live change with this id.
pub async fn change_by_id(client: &Client, read: Read, id: Id) -> Result<FoundChange> {
    let missing = || Failure::new(Code::NotFound, format!("there is no change {id}"));
    let change = client.document(read, id.0).await?.value.change.record.ok_or_else(missing)?;
    let project = client.projects(read).await?.value.into_iter().find(|row| row.id == change.project);
    Ok(FoundChange { id, path: change.path, project: project.ok_or_else(missing)?.record.name })
}

/// The task with this id, or the one that `CHANGE#NUMBER` names.
pub async fn task(client: &Client, read: Read, project: Option<&str>, name: &str) -> Result<RecordId> {
    let caller = Caller::new(client.clone(), String::new(), read);
    Locator { read, ..Locator::new(&caller, project) }.id(name).await
}

/// A change with its parsed text.
#[derive(Clone, Debug)]
pub struct Text {
    /// The change.
    pub change: FoundChange,
    /// The revision that was read.
    pub revision: Revision,
    /// The text.
    pub text: Change,
}

impl Text {
    /// Reads the change that `name` matches, in one round trip if the node supports that.
    pub async fn read(client: &Client, read: Read, project: Option<&str>, name: &str) -> Result<Self> {
        match Self::find(client, read, Which::Change(name.to_owned()), project).await? {
            Some(text) => Ok(text),
            None => Self::of(client, read, change(client, read, project, name).await?).await,
        }
    }

    /// Like [`Text::read`], with the rule of [`change_for`].
    pub(crate) async fn read_for(caller: &Caller, read: Read, project: Option<&str>, name: &str) -> Result<Self> {
        match Self::find(&caller.client, read, Which::Change(name.to_owned()), project).await? {
            Some(text) => Ok(text),
            None => Self::of(&caller.client, read, change_for(caller, read, project, name).await?).await,
        }
    }

    pub(crate) async fn around(client: &Client, read: Read, task: RecordId) -> Result<Self> {
        if let Some(text) = Self::find(client, read, Which::Task(task.to_u64()), None).await? {
            return Ok(text);
        }
        let task = client.task(read, task).await?.value;
        let change =
            FoundChange { id: Id(task.block.record.change), path: task.change_path, project: task.project_name };
        Self::of(client, read, change).await
    }

    /// `None` unless the node finds exactly one change.
    async fn find(client: &Client, read: Read, which: Which, project: Option<&str>) -> Result<Option<Self>> {
        Ok(client.find(read, (which, project), true).await?.and_then(|Answer { revision, value, .. }| {
            let change = found_changes(value.changes).pop()?;
            let text = Change::new(&change.path, &value.document?, &value.project?.record.policy.value);
            Some(Self { change, revision, text })
        }))
    }

    async fn of(client: &Client, read: Read, change: FoundChange) -> Result<Self> {
        let policy = project(client, read, &change.project).await?.value.record.policy.value;
        let Answer { revision, value, .. } = client.document(read, change.id.0).await?;
        Ok(Self { text: Change::new(&change.path, &value, &policy), change, revision })
    }

    /// The command that merges `ops` into the change.
    #[must_use]
    pub fn edit(&self, ops: Vec<BlockOp>) -> Body {
        Body::Edit { change: self.change.id.0, base: self.revision, mode: EditMode::Merge, ops, conflicts: Vec::new() }
    }
}

/// Looks up tasks for one operation, and caches the file that it read last.
pub(crate) struct Locator<'a> {
    caller: &'a Caller,
    read: Read,
    project: Option<&'a str>,
    file: Option<Arc<Text>>,
}

impl<'a> Locator<'a> {
    /// Reads the newest state.
    pub(crate) fn new(caller: &'a Caller, project: Option<&'a str>) -> Self {
        Self { caller, read: caller.now(), project, file: None }
    }

    pub(crate) async fn id(&mut self, name: &str) -> Result<RecordId> {
        if let Ok(id) = name.parse() {
            return Ok(id);
        }
        let Some((path, number)) = name.rsplit_once('#') else {
            let message = format!("invalid task `{name}`: write its id as `zyflow task list` shows it, or CHANGE#1.2");
            return Err(Failure::new(Code::Usage, message));
        };
        if self.read.at.is_none()
            && let Some(id) = Box::pin(crate::git::local_task(self.caller, self.project, path, number)).await?
        {
            return Ok(id);
        }
        let file = Text::read_for(self.caller, self.read, self.project, path).await?;
        numbered(self.file.insert(Arc::new(file)), number)
    }

    /// The ids of a task's blockers. Empty names are skipped.
    pub(crate) async fn blockers(&mut self, names: &[String]) -> Result<BTreeSet<RecordId>> {
        let names: BTreeSet<_> = names.iter().filter(|name| !name.is_empty()).collect();
        if names.len() > BLOCKED_BY_PER_TASK_MAX {
            return Err(Failure::new(
                Code::Limit,
                format!("a task can wait for {BLOCKED_BY_PER_TASK_MAX} tasks at most"),
            ));
        }
        let mut ids = BTreeSet::new();
        for name in names {
            ids.insert(self.id(name).await?);
        }
        Ok(ids)
    }

    pub(crate) async fn file_of(&mut self, task: RecordId) -> Result<Arc<Text>> {
        let cached = self.file.take().filter(|file| file.text.tasks().any(|(part, ..)| part.row.id == task));
        let file = match cached {
            Some(file) => file,
            None => Arc::new(Text::around(&self.caller.client, self.read, task).await?),
        };
        Ok(Arc::clone(self.file.insert(file)))
    }
}

fn found_changes(changes: Vec<(RecordId, String, String)>) -> Vec<FoundChange> {
    changes.into_iter().map(|(id, path, project)| FoundChange { id: Id(id), path, project }).collect()
}

/// The exact path, else the only one that ends so; `add-login` also means `.../add-login/tasks.md`.
fn pick(changes: Vec<FoundChange>, text: &str) -> Result<FoundChange> {
    let mut fitting = meant(changes, text, |change| &change.path);
    match (fitting.pop(), fitting.is_empty()) {
        (Some(only), true) => Ok(only),
        (None, _) => Err(Failure::new(
            Code::NotFound,
            format!("there is no change `{text}`: `zyflow change list` shows all paths"),
        )),
        (Some(last), false) => {
            fitting.push(last);
            let all: Vec<_> = fitting.iter().map(|change| format!("{} of {}", change.path, change.project)).collect();
            let message = format!(
                "`{text}` matches several changes ({}): write more of the path, or add --project",
                all.join(", ")
            );
            Err(Failure::new(Code::Ambiguous, message))
        }
    }
}

/// The only task with this number of its own.
fn numbered(text: &Text, number: &str) -> Result<RecordId> {
    let path = &text.change.path;
    let tasks = text.text.tasks().filter(|(part, ..)| part.block.explicit_id() == Some(number));
    let found: Vec<_> = tasks.map(|(part, ..)| part.row.id).collect();
    match found.as_slice() {
        [only] => Ok(*only),
        [] => Err(Failure::new(
            Code::NotFound,
            format!("no task of {path} has the number {number}: `zyflow task list --change {path}` shows all"),
        )),
        several => {
            let ids: Vec<_> = several.iter().map(ToString::to_string).collect();
            let message =
                format!("several tasks of {path} have the number {number}: name one by its id ({})", ids.join(", "));
            Err(Failure::new(Code::Ambiguous, message))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn all() -> Vec<FoundChange> {
        let paths =
            ["tasks.md", "specs/tasks.md", "openspec/changes/add-login/tasks.md", "openspec/changes/login/tasks.md"];
        let found = |(index, path): (u64, &str)| FoundChange {
            id: Id(RecordId::from_u64(index)),
            path: path.to_owned(),
            project: "demo".to_owned(),
        };
        (0..).zip(paths).map(found).collect()
    }

    fn picked(text: &str) -> Result<String, Code> {
        pick(all(), text).map(|change| change.path).map_err(|failure| failure.code)
    }

    #[test]
    fn a_change_is_meant_by_its_path_or_a_unique_end() {
        assert_eq!(picked("tasks.md"), Ok("tasks.md".to_owned()));
        assert_eq!(picked("add-login"), Ok("openspec/changes/add-login/tasks.md".to_owned()));
        assert_eq!(picked("login"), Ok("openspec/changes/login/tasks.md".to_owned()));
        assert_eq!(picked("login/tasks.md"), Ok("openspec/changes/login/tasks.md".to_owned()));
        assert_eq!(picked("specs"), Ok("specs/tasks.md".to_owned()));
        assert_eq!(picked("asks.md"), Err(Code::NotFound));
        assert_eq!(picked(""), Err(Code::NotFound));
        let twice: Vec<_> = all().into_iter().chain(all()).collect();
        assert_eq!(pick(twice, "add-login").map_err(|failure| failure.code), Err(Code::Ambiguous));
    }
}
