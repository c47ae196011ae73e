//! Formats tasks as compact text.

use zyflow_ops::Id;
use zyflow_ops::comment::Comment;
use zyflow_ops::task::Task;

/// Characters of a title in a list.
const TITLE_MAX: usize = 200;

/// Characters of everything about one task.
const TASK_MAX: usize = 20_000;

/// `135.2 todo add-login#1.2 Add the form (ann)`
pub(crate) fn line(task: &Task) -> String {
    let number = task.number.as_ref().map(|number| format!("#{number}")).unwrap_or_default();
    let title: String = task.title.chars().take(TITLE_MAX).collect();
    let assignee = task.assignee.as_ref().map(|name| format!(" ({name})")).unwrap_or_default();
    plain(&format!("{} {} {}{number} {title}{assignee}", task.id, task.status, short(&task.change))).replace('\n', " ")
}

/// A task with its fields, the lines below it in its file, and its comments.
pub(crate) fn full(task: &Task, details: &str, comments: &[Comment]) -> String {
    let fields = [
        ("file", Some(task.change.clone())),
        ("project", Some(task.project.clone())),
        ("priority", task.priority.map(|priority| priority.to_string())),
        ("due", task.due.clone()),
        ("labels", Some(task.labels.join(", "))),
        ("must be done first", Some(task.blocked_by.iter().map(Id::to_string).collect::<Vec<_>>().join(", "))),
        ("claimed by", task.claim.as_ref().map(|claim| claim.holder.clone())),
        ("claimed until", task.claim.as_ref().map(|claim| claim.until.to_string())),
        ("note", Some(task.note.clone())),
    ];
    let mut lines = vec![line(task)];
    for (name, value) in fields {
        lines.extend(value.filter(|value| !value.is_empty()).map(|value| format!("{name}: {value}")));
    }
    lines.extend((!details.trim().is_empty()).then(|| format!("details:\n{}", details.trim_end())));
    lines
        .extend(comments.iter().map(|Comment { time, author, text }| format!("comment of {author} at {time}: {text}")));
    let mut text = plain(&lines.join("\n"));
    if let Some((end, _)) = text.char_indices().nth(TASK_MAX) {
        text.truncate(end);
        text.push_str("\n(cut: the rest is in the file)");
    }
    text
}

/// The part of a path that tells a change from others: `add-login` of `openspec/changes/add-login/tasks.md`.
fn short(path: &str) -> &str {
    let folder = path.strip_suffix("/tasks.md").unwrap_or(path);
    folder.rsplit('/').next().unwrap_or(folder)
}

/// Removes control characters.
pub(super) fn plain(text: &str) -> String {
    text.chars().filter(|char| !char.is_control() || matches!(char, '\n' | '\t')).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use zyflow_ops::coordinator::testing::change;

    fn task(path: &str, title: &str) -> Task {
        let block = change("- [ ] 1.2 x\n", &[]).blocks.remove(0).row;
        let [project_name, change_path, title_rest] = ["demo", path, ""].map(str::to_owned);
        let stored = zyflow_sdk::read::Task { project: block.id, block, project_name, change_path, title_rest };
        Task { id: Id("135.2".parse().unwrap()), title: title.to_owned(), ..stored.into() }
    }

    #[test]
    fn a_task_is_one_line() {
        let mut assigned = task("openspec/changes/add-login/tasks.md", "Add\u{1b}[2J the\nform");
        assigned.assignee = Some("ann".to_owned());
        assert_eq!(line(&assigned), "135.2 todo add-login#1.2 Add[2J the form (ann)");
        let long = Task { number: None, ..task("TODO.md", &"x".repeat(100_000)) };
        assert_eq!(line(&long).len(), "135.2 todo TODO.md ".len() + TITLE_MAX);
    }

    #[test]
    fn a_long_task_is_cut_between_two_characters() {
        let text = full(&task("a/tasks.md", "t"), &"é\n".repeat(TASK_MAX), &[]);
        assert!(text.ends_with("in the file)") && text.chars().count() < TASK_MAX + 100, "{}", text.len());
    }
}
