//! Changes and their tasks, read from the cluster and put into the shapes of the legacy API.

use serde::Serialize;
use serde_json::{Value, json};
use zyflow_api::ApiError;
use zyflow_api::convert::record_id;
use zyflow_machine::id::{RecordId, Revision};
use zyflow_machine::record::{Policy, Priority, Project, Status};
use zyflow_ops::coordinator::Change;
use zyflow_sdk::read::{Consistency, Read, Row};
use zyflow_sdk::{Client, Code};

use super::{Caller, NOW};
use crate::refusal::Refusal;

/// Where tasks stand that belong to no change: here every task has a file.
pub(super) const INBOX: &str = "openspec/changes/inbox/tasks.md";

/// One file of a project.
pub(super) struct Plan {
    pub(super) record: RecordId,
    pub(super) revision: Revision,
    pub(super) project: String,
    pub(super) text: Change,
    pub(super) tasks: Vec<Task>,
}

#[derive(Clone, Serialize)]
#[serde(rename_all = "camelCase")]
#[expect(clippy::struct_field_names, reason = "they are those of the legacy API")]
pub(super) struct Task {
    pub(super) id: u64,
    project_id: String,
    pub(super) change_id: Option<String>,
    pub(super) stage: &'static str,
    pub(super) origin: &'static str,
    pub(super) title: String,
    pub(super) description: String,
    pub(super) status: &'static str,
    pub(super) priority: &'static str,
    pub(super) tags: Vec<String>,
    assignee: Option<String>,
    due_date: Option<String>,
    /// Its line in the file, from 1.
    pub(super) order: usize,
    pub(super) group_title: String,
    pub(super) group_order: usize,
    task_order: usize,
    pub(super) display_id: Option<String>,
}

impl Task {
    pub(super) fn record(&self) -> RecordId {
        RecordId::from_u64(self.id)
    }

    /// What the calls about files call it: `task-1-2` by its number, else by its place.
    pub(super) fn name(&self) -> String {
        match &self.display_id {
            Some(number) => format!("task-{}", number.replace('.', "-")),
            None => format!("task-group-{}-{}", self.group_order, self.task_order),
        }
    }

    /// As those calls show it.
    pub(super) fn in_file(&self) -> Value {
        json!({
            "id": self.name(), "title": self.title, "completed": self.status == "done",
            "groupId": format!("group-{}", self.group_order), "lineNumber": self.order, "displayId": self.display_id,
        })
    }
}

/// The id of the change at a path: its folder, or the whole path where that isn't its own.
pub(super) fn change_id(path: &str) -> &str {
    path.strip_suffix("/tasks.md").and_then(|folder| folder.rsplit('/').next()).unwrap_or(path)
}

pub(super) fn is_archived(path: &str) -> bool {
    path.contains("changes/archive/")
}

pub(super) fn is_backlog(path: &str) -> bool {
    path.starts_with("backlog/")
}

impl Plan {
    /// `None` = it is deleted.
    pub(super) async fn read(
        client: &Client,
        project: &str,
        record: RecordId,
        at: Option<Revision>,
    ) -> Result<Option<Self>, Refusal> {
        // Whoever knows the record has just asked this node for the newest state.
        let found = client.document(Read { consistency: Consistency::Local, at, ..NOW }, record).await?;
        let Some(change) = &found.value.change.record else { return Ok(None) };
        let text = Change::new(&change.path, &found.value, &Policy::default());
        Ok(Some(Self {
            record,
            revision: found.revision,
            project: project.to_owned(),
            tasks: tasks(project, &text),
            text,
        }))
    }

    pub(super) fn id(&self) -> &str {
        change_id(&self.text.path)
    }

    pub(super) fn content(&self) -> String {
        self.text.blocks.iter().map(|part| part.block.print()).collect()
    }

    /// Tasks that are done, and all that count.
    pub(super) fn counts(&self) -> (usize, usize) {
        let with = |status| self.tasks.iter().filter(|task| task.status == status).count();
        (with("done"), self.tasks.len() - with("archived"))
    }

    pub(super) fn status(&self) -> &'static str {
        match self.counts() {
            _ if is_archived(&self.text.path) => "archived",
            (done, all) if done == all && all > 0 => "completed",
            _ => "active",
        }
    }

    pub(super) fn title(&self) -> String {
        let heading = self.text.blocks.iter().find(|part| part.block.heading_level() == 1);
        heading.map_or_else(|| self.id().to_owned(), |part| part.block.plain_title().into_owned())
    }

    pub(super) fn shown(&self) -> Value {
        let (done, all) = self.counts();
        json!({
            "id": self.id(), "projectId": self.project, "title": self.title(), "specPath": self.text.path, "status": self.status(),
            "currentStage": "task", "progress": (done * 100 + all / 2) / all.max(1), "totalTasks": all, "completedTasks": done,
        })
    }
}

fn tasks(project: &str, text: &Change) -> Vec<Task> {
    let origin = match text.path.as_str() {
        INBOX => "inbox",
        path if is_backlog(path) => "backlog",
        _ => "openspec",
    };
    let (mut tasks, mut line) = (Vec::new(), 1);
    let (mut group_title, mut group_order, mut task_order) = (String::new(), 0, 0);
    for part in &text.blocks {
        if let Some(fields) = &part.row.record.task {
            task_order += 1;
            tasks.push(Task {
                id: part.row.id.to_u64(),
                project_id: project.to_owned(),
                change_id: (origin == "openspec").then(|| change_id(&text.path).to_owned()),
                stage: "task",
                origin,
                title: part.block.plain_title().into_owned(),
                description: fields.note.value.clone(),
                status: status(fields.status.value),
                priority: match fields.priority.value {
                    Some(Priority::Low) => "low",
                    Some(Priority::Medium) | None => "medium",
                    Some(Priority::High) => "high",
                },
                tags: fields.labels.value.iter().cloned().collect(),
                assignee: fields.assignee.value.clone(),
                due_date: fields.due.value.clone(),
                order: line,
                group_title: group_title.clone(),
                group_order,
                task_order,
                display_id: part.block.explicit_id().map(str::to_owned),
            });
        } else if part.block.heading_level() > 1 {
            (group_title, group_order, task_order) = (part.block.plain_title().into_owned(), group_order + 1, 0);
        }
        line += part.block.print().matches('\n').count();
    }
    tasks
}

/// The nearest of the five that there were.
fn status(status: Status) -> &'static str {
    match status {
        Status::Todo | Status::Blocked => "todo",
        Status::InProgress => "in-progress",
        Status::Review => "review",
        Status::Done => "done",
        Status::Cancelled | Status::Archived => "archived",
    }
}

impl Caller {
    /// The files of a project whose paths are wanted.
    pub(super) async fn plans(
        &self,
        project: &Row<Project>,
        is_wanted: impl Fn(&str) -> bool,
    ) -> Result<Vec<Plan>, Refusal> {
        let (client, mut plans) = (&self.visitor.hosted.client, Vec::new());
        for change in client.changes(NOW, project.id).await?.value {
            if change.record.is_some_and(|change| is_wanted(&change.path)) {
                plans.extend(Plan::read(client, &project.record.name, change.id, None).await?);
            }
        }
        Ok(plans)
    }

    /// Those that the former program would call changes.
    pub(super) async fn changes(&self, project: &Row<Project>) -> Result<Vec<Plan>, Refusal> {
        self.plans(project, |path| path != INBOX && path.rsplit('/').next() == Some("tasks.md")).await
    }

    pub(super) async fn change(&self, id: &str) -> Result<Plan, Refusal> {
        only(self.plans(self.project()?, |path| change_id(path) == id).await?, "change", id)
    }

    /// A task by its number, or by the id in its file of a backlog.
    pub(super) async fn task(&self, id: &str) -> Result<(Plan, Task), Refusal> {
        let client = &self.visitor.hosted.client;
        let plans = if let Ok(number) = id.parse() {
            let found = client.task(NOW, record_id("task", number).map_err(ApiError::from)?).await?.value;
            Vec::from_iter(Plan::read(client, &found.project_name, found.block.record.change, None).await?)
        } else {
            self.plans(self.project()?, is_backlog).await?
        };
        let is_meant = |task: &&Task| {
            id.parse().map_or_else(|_| task.display_id.as_deref() == Some(id), |number: u64| number == task.id)
        };
        only(
            plans
                .into_iter()
                .filter_map(|plan| plan.tasks.iter().find(is_meant).cloned().map(|task| (plan, task)))
                .collect(),
            "task",
            id,
        )
    }
}

/// The former program took the first of several, and so changed the wrong one.
pub(super) fn only<T>(mut found: Vec<T>, kind: &str, id: &str) -> Result<T, Refusal> {
    match (found.pop(), found.is_empty()) {
        (Some(one), true) => Ok(one),
        (Some(_), false) => {
            Err(Refusal::new(Code::Ambiguous, format!("more than one {kind} is called `{id}`: rename one of them")))
        }
        (None, _) => Err(Refusal::new(Code::NotFound, format!("there is no {kind} `{id}`"))),
    }
}
