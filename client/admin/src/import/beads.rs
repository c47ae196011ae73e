//! beads' JSON lines: one issue a line, read and written.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde::{Deserialize, Serialize};
use zyflow_machine::record::{Priority, Status};

use super::{ImportError, NAME_LABEL, Task, check, note, one_line, unknown_words};

/// Types of issues that beads never lists as ready.
const WORKFLOW_TYPES: [&str; 6] = ["gate", "molecule", "merge-request", "agent", "role", "rig"];

/// An issue, as far as ZyFlow has a place for it. Later versions may have more.
#[derive(Debug, Deserialize)]
struct Issue {
    id: String,
    title: String,
    description: Option<String>,
    design: Option<String>,
    acceptance_criteria: Option<String>,
    notes: Option<String>,
    status: Option<String>,
    priority: Option<i64>,
    #[serde(rename = "issue_type")]
    kind: Option<String>,
    assignee: Option<String>,
    due_at: Option<String>,
    labels: Option<Vec<String>>,
    dependencies: Option<Vec<Dependency>>,
    comments: Option<Vec<Comment>>,
    ephemeral: Option<bool>,
    defer_until: Option<String>,
    pinned: Option<bool>,
    is_template: Option<bool>,
}

#[derive(Debug, Deserialize, Serialize)]
struct Dependency {
    issue_id: Option<String>,
    depends_on_id: String,
    #[serde(rename = "type")]
    kind: Option<String>,
}

#[derive(Debug, Deserialize)]
struct Comment {
    author: Option<String>,
    text: Option<String>,
}

/// The tasks of a file of issues, and what was left out.
pub(super) fn read(path: &Path, text: &str) -> Result<(Vec<Task>, Vec<String>), ImportError> {
    if text.trim_start().starts_with('[') {
        let reason = "it is one JSON array, and not one issue a line: write the file with `bd export`";
        return Err(ImportError::content(path, "as a whole", reason));
    }
    let (mut tasks, mut notes, mut seen) = (Vec::new(), Vec::new(), BTreeSet::new());
    let (mut left_out, mut others, mut statuses) = (0, BTreeMap::<String, usize>::new(), BTreeMap::new());
    for (line, number) in text.lines().zip(1..).filter(|(line, _)| !line.trim().is_empty()) {
        let place = format!("line {number}");
        let refused = |reason: String| ImportError::content(path, &place, reason);
        let failed = |error: serde_json::Error| {
            if error.is_eof() {
                return refused("it ends early".to_owned());
            }
            refused(format!("it is not an issue, or is from a later version of beads: {error}"))
        };
        let record: serde_json::Value = serde_json::from_str(line).map_err(failed)?;
        if let Some(kind) = record["_type"].as_str().filter(|kind| *kind != "issue") {
            *others.entry(kind.to_owned()).or_default() += 1;
            continue;
        }
        let issue = Issue::deserialize(record).map_err(failed)?;
        let is_task = issue.status.as_deref() != Some("tombstone") && issue.ephemeral != Some(true);
        if !is_task || issue.kind.as_deref() == Some("message") {
            left_out += 1;
        } else if seen.insert(issue.id.clone()) {
            tasks.push(check::task(task(issue, &mut statuses), &place, &mut notes).map_err(refused)?);
        } else {
            return Err(refused(format!("it has the issue {} again", issue.id)));
        }
    }
    if left_out > 0 {
        notes.push(format!("{left_out} deleted issues and messages were left out"));
    }
    notes.extend(others.iter().map(|(kind, count)| format!("lines of the type `{kind}` that were left out: {count}")));
    notes.extend(unknown_words("status", statuses));
    Ok((tasks, notes))
}

/// The task that an issue is. A status that is unknown here is counted in `statuses`.
fn task(issue: Issue, statuses: &mut BTreeMap<String, usize>) -> Task {
    let mut labels: BTreeSet<String> = issue.labels.unwrap_or_default().into_iter().collect();
    let is_work = issue.pinned != Some(true)
        && issue.is_template != Some(true)
        && issue.status.as_deref() != Some("pinned")
        && issue.kind.as_deref().is_none_or(|kind| !WORKFLOW_TYPES.contains(&kind));
    labels.extend((!is_work || issue.status.as_deref() == Some("deferred")).then(|| "deferred".to_owned()));
    labels
        .extend(issue.defer_until.filter(|time| is_work && !time.is_empty()).map(|time| format!("defer-until:{time}")));
    labels.extend(issue.kind.filter(|kind| kind != "task"));
    let status = match issue.status.as_deref().unwrap_or("open") {
        "" | "open" => Status::Todo,
        "in_progress" | "hooked" => Status::InProgress,
        "blocked" => Status::Blocked,
        "closed" => Status::Done,
        other => {
            *statuses.entry(other.to_owned()).or_default() += 1;
            labels.insert(other.to_owned());
            Status::Todo
        }
    };
    let (mut parent, mut blocked_by) = (None, BTreeSet::new());
    for dependency in issue.dependencies.unwrap_or_default() {
        let is_mine = dependency.issue_id.as_ref().is_none_or(|id| *id == issue.id);
        match dependency.kind.as_deref().unwrap_or("blocks") {
            "blocks" | "conditional-blocks" | "waits-for" if is_mine => {
                blocked_by.insert(dependency.depends_on_id);
            }
            "parent-child" if is_mine => parent = Some(dependency.depends_on_id),
            _ => {}
        }
    }
    let said = issue.comments.unwrap_or_default().into_iter().filter_map(|comment| {
        Some(format!("{}: {}", comment.author.unwrap_or_default(), comment.text.filter(|text| !text.is_empty())?))
    });
    let said: Vec<String> = said.collect();
    let parts = [
        ("", issue.description.as_deref()),
        ("Design", issue.design.as_deref()),
        ("Acceptance criteria", issue.acceptance_criteria.as_deref()),
        ("Notes", issue.notes.as_deref()),
    ];
    Task {
        title: one_line(&issue.title),
        heading: None,
        parent,
        status,
        assignee: issue.assignee.filter(|name| !name.is_empty()),
        priority: issue.priority.map(|priority| match priority {
            ..=1 => Priority::High,
            2 => Priority::Medium,
            3.. => Priority::Low,
        }),
        due: issue.due_at.filter(|at| !at.trim().is_empty()),
        labels,
        blocked_by,
        note: note(parts.into_iter().chain(said.iter().map(|said| ("", Some(said.as_str()))))),
        name: issue.id,
    }
}

/// A task of a cluster, for others to read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Exported {
    /// What it is called where it has no name from another program.
    pub id: String,
    /// What it is about.
    pub title: String,
    /// Where the work stands.
    pub status: Status,
    /// How urgent it is.
    pub priority: Option<Priority>,
    /// Who works on it.
    pub assignee: Option<String>,
    /// When it is due.
    pub due: Option<String>,
    /// Its labels.
    pub labels: BTreeSet<String>,
    /// Its note.
    pub note: String,
    /// The names of the tasks that must be done before.
    pub blocked_by: Vec<String>,
}

/// The name that a task has from another program, by its labels.
fn name_in(labels: &BTreeSet<String>) -> Option<&str> {
    labels.iter().find_map(|label| label.strip_prefix(NAME_LABEL))
}

impl Exported {
    /// What other tasks call it.
    #[must_use]
    pub fn name(&self) -> &str {
        name_in(&self.labels).unwrap_or(&self.id)
    }
}

/// A task as a line of beads' file, without the line's end.
#[must_use]
pub fn line(task: &Exported) -> String {
    let status = match task.status {
        Status::Todo => "open",
        Status::InProgress | Status::Review => "in_progress",
        Status::Blocked => "blocked",
        Status::Done | Status::Cancelled | Status::Archived => "closed",
    };
    let priority = match task.priority {
        Some(Priority::High) => 1,
        Some(Priority::Medium) | None => 2,
        Some(Priority::Low) => 3,
    };
    let labels: Vec<&String> = task.labels.iter().filter(|label| !label.starts_with(NAME_LABEL)).collect();
    let depends = |on: &String| {
        let (issue_id, kind) = (Some(task.name().to_owned()), Some("blocks".to_owned()));
        Dependency { issue_id, depends_on_id: on.clone(), kind }
    };
    let mut issue = serde_json::json!({
        "id": task.name(), "title": task.title, "status": status, "priority": priority, "issue_type": "task",
    });
    let mut set = |key: &str, value: serde_json::Value| issue[key] = value;
    if !task.note.is_empty() {
        set("description", task.note.clone().into());
    }
    if let Some(assignee) = &task.assignee {
        set("assignee", assignee.clone().into());
    }
    if let Some(due) = &task.due {
        set("due_at", format!("{due}T00:00:00Z").into());
    }
    if !labels.is_empty() {
        set("labels", serde_json::json!(labels));
    }
    if !task.blocked_by.is_empty() {
        set("dependencies", serde_json::json!(task.blocked_by.iter().map(depends).collect::<Vec<_>>()));
    }
    issue.to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    const ISSUES: &str = r#"{"id":"bd-1","title":"Write the  index","description":"One file each.","status":"in_progress","priority":1,"issue_type":"bug","assignee":"ann","labels":["search"],"created_at":"2026-01-02T00:00:00Z","comments":[{"author":"bob","text":"half way"}]}

{"id":"bd-2","title":"Rank","status":"open","priority":2,"issue_type":"task","dependencies":[{"issue_id":"bd-2","depends_on_id":"bd-1","type":"blocks"},{"issue_id":"bd-2","depends_on_id":"bd-9","type":"related"}],"later":{"field":1}}
{"id":"bd-3","title":"Gone","status":"tombstone","priority":2}
"#;

    #[test]
    fn issues_become_tasks_with_all_that_was_said() {
        let (tasks, notes) = read(Path::new("issues.jsonl"), ISSUES).unwrap();
        let words = |words: &[&str]| words.iter().map(|word| (*word).to_owned()).collect::<BTreeSet<_>>();
        let one = Task {
            name: "bd-1".to_owned(),
            title: "Write the index".to_owned(),
            status: Status::InProgress,
            assignee: Some("ann".to_owned()),
            priority: Some(Priority::High),
            labels: words(&["search", "bug"]),
            note: "One file each.\n\nbob: half way".to_owned(),
            ..Task::default()
        };
        let two = Task {
            name: "bd-2".to_owned(),
            title: "Rank".to_owned(),
            priority: Some(Priority::Medium),
            blocked_by: words(&["bd-1"]),
            ..Task::default()
        };
        assert_eq!(tasks, [one, two]);
        assert_eq!(notes, ["1 deleted issues and messages were left out"]);
    }

    #[test]
    fn a_file_that_was_cut_is_refused_and_the_line_is_named() {
        let cut = &ISSUES[..ISSUES.len() - 20];
        let error = read(Path::new("issues.jsonl"), cut).unwrap_err().to_string();
        assert_eq!(error, "issues.jsonl, line 4: it ends early; nothing was imported");
        assert!(read(Path::new("a"), "[\n{}\n]").unwrap_err().to_string().contains("it is one JSON array"));
        let twice = format!("{ISSUES}{ISSUES}");
        assert!(read(Path::new("a"), &twice).unwrap_err().to_string().contains("line 5: it has the issue bd-1 again"));
    }

    #[test]
    fn a_later_version_is_read_as_far_as_it_is_understood_and_the_rest_is_told() {
        let later = r#"{"_type":"memory","key":"a"}
{"_type":"issue","id":"bd-1","title":"Rank","status":"deferred","estimate":{"days":2}}"#;
        let (tasks, notes) = read(Path::new("a"), later).unwrap();
        assert_eq!((tasks.len(), tasks[0].status), (1, Status::Todo));
        let told = [
            "lines of the type `memory` that were left out: 1",
            "tasks whose status `deferred` is unknown here, and became a label: 1",
        ];
        assert_eq!(notes, told);
        let error = read(Path::new("a"), r#"{"id":"bd-1","title":"Rank","priority":"P1"}"#).unwrap_err().to_string();
        assert!(error.contains("line 1: it is not an issue, or is from a later version"), "{error}");
    }

    #[test]
    fn what_is_written_reads_back() {
        let task = Exported {
            id: "zy-7-1".to_owned(),
            title: "Rank \"all\"".to_owned(),
            status: Status::Blocked,
            priority: Some(Priority::Low),
            assignee: Some("ann".to_owned()),
            due: Some("2026-03-04".to_owned()),
            labels: ["id:bd-2".to_owned(), "search".to_owned()].into(),
            note: "two\nlines".to_owned(),
            blocked_by: vec!["bd-1".to_owned()],
        };
        let (tasks, _) = read(Path::new("a"), &line(&task)).unwrap();
        assert_eq!(tasks[0].name, "bd-2");
        assert_eq!((&tasks[0].title, tasks[0].status, tasks[0].priority), (&task.title, task.status, task.priority));
        assert_eq!((&tasks[0].assignee, &tasks[0].due, &tasks[0].note), (&task.assignee, &task.due, &task.note));
        assert_eq!((tasks[0].labels.len(), tasks[0].blocked_by.len()), (1, 1));
    }
}
