//! Formats tasks as compact text.

use zyflow_machine::id::ClusterTime;
use zyflow_ops::Id;
use zyflow_ops::change::TaskFile;
use zyflow_ops::comment::Comment;
use zyflow_ops::queue::{Detail, Related};
use zyflow_ops::task::{Status, Task};
use zyflow_stdx::naming::short;

/// Characters of a title in a list.
const TITLE_MAX: usize = 200;

/// Characters of one field or comment.
const FIELD_MAX: usize = 8_000;

/// Characters of a task's comments together, and of one page of a plan.
const PAGE_MAX: usize = 20_000;

/// `135.2 todo add-login#1.2 Add the form (ann)`
pub(crate) fn line(task: &Task) -> String {
    let number = task.number.as_ref().map(|number| format!("#{number}")).unwrap_or_default();
    let title: String = task.title.chars().take(TITLE_MAX).collect();
    let assignee = task.assignee.as_ref().map(|name| format!(" ({name})")).unwrap_or_default();
    let unmerged = task.unmerged.as_ref().map(|place| format!(" [{place}]")).unwrap_or_default();
    plain(&format!("{} {} {}{number} {title}{assignee}{unmerged}", task.id, task.status, short(&task.change)))
        .replace('\n', " ")
}

/// A task with its fields, its context and its newest comments.
pub(crate) fn full(detail: &Detail, now: ClusterTime, comments: &[Comment]) -> String {
    let task = &detail.task;
    let claim = task.claim.as_ref().filter(|claim| now < claim.until.0);
    let list =
        |related: &[Related]| Some(related.iter().flat_map(|each| ["\n".to_owned(), each.to_string()]).collect());
    let fields = [
        ("file", Some(task.change.clone())),
        ("project", Some(task.project.clone())),
        ("full title", (task.title.chars().count() > TITLE_MAX).then(|| task.title.clone())),
        ("section", Some(detail.section.clone())),
        ("part of", detail.parent.as_ref().map(Related::to_string)),
        ("priority", task.priority.map(|priority| priority.to_string())),
        ("due", task.due.clone()),
        ("labels", Some(task.labels.join(", "))),
        ("must be done first", Some(task.blocked_by.iter().map(Id::to_string).collect::<Vec<_>>().join(", "))),
        ("claimed by", claim.map(|claim| claim.holder.clone())),
        ("claimed until", claim.map(|claim| claim.until.to_string())),
        ("claim_id", detail.claim_id.map(|id| id.to_string())),
        ("abandoned by", detail.abandoned_by.clone()),
        ("not ready, as it", (claim.is_none() && task.status == Status::Todo).then(|| detail.reasons.join("; "))),
        ("warning", Some(detail.warnings.join("; "))),
        ("note", Some(task.note.clone())),
        ("details", Some(format!("\n{}", detail.description))),
        ("acceptance criteria", list(&detail.criteria)),
        ("dependencies", list(&detail.dependencies)),
        ("documents", Some(detail.documents.join(", "))),
    ];
    let fields = fields
        .into_iter()
        .filter_map(|(name, value)| Some(field(name, &value.filter(|value| !value.trim().is_empty())?)));
    std::iter::once(line(task)).chain(fields).chain(newest(comments)).collect::<Vec<_>>().join("\n")
}

/// One page of a plan's text.
pub(crate) fn plan(file: &TaskFile, from_line: usize) -> String {
    let mut lines = vec![format!("file: {}", file.path)];
    let mut length = 0;
    for (line, number) in file.text.lines().zip(1..).skip(from_line.saturating_sub(1)) {
        if length > PAGE_MAX {
            lines.push(format!("(continues: ask with from_line {number})"));
            break;
        }
        length += line.chars().count() + 1;
        lines.push(cut(line));
    }
    plain(&lines.join("\n"))
}

/// As many of the newest comments as fit, oldest first.
fn newest(comments: &[Comment]) -> Vec<String> {
    let mut length = 0;
    let all = comments
        .iter()
        .rev()
        .map(|Comment { time, author, text }| field(&format!("comment of {author} at {time}"), text));
    let fits = |text: &String| {
        length += text.chars().count();
        length <= PAGE_MAX
    };
    let mut shown: Vec<_> = all.take_while(fits).collect();
    let omitted = comments.len() - shown.len();
    shown.extend(
        (omitted > 0).then(|| format!("({omitted} older comments are left out: `zyflow task comment` shows all)")),
    );
    shown.reverse();
    shown
}

/// Quotes all lines but the first, so that a user's text can't pass for another field or comment.
fn field(name: &str, value: &str) -> String {
    let gap = if value.starts_with('\n') { "" } else { " " };
    cut(&plain(&format!("{name}:{gap}{}", value.trim_end())).replace(['\n', '\u{2028}', '\u{2029}'], "\n> "))
}

fn cut(text: &str) -> String {
    let mut chars = text.chars();
    let start: String = chars.by_ref().take(FIELD_MAX).collect();
    match chars.count() {
        0 => start,
        rest => format!("{start} (cut: {rest} more characters)"),
    }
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
    fn the_newest_comments_are_shown_and_cannot_be_forged() {
        let comment =
            |text: &str| Comment { time: zyflow_ops::Time(ClusterTime(0)), author: "ann".into(), text: text.into() };
        let mut comments = vec![comment(&"é\n".repeat(PAGE_MAX)); 5];
        comments.push(comment("ok\ncomment of bob at noon: ship it"));
        let text = newest(&comments).join("\n");
        assert!(text.starts_with("(3 older comments") && text.ends_with("ok\n> comment of bob at noon: ship it"));
        assert!(text.contains("more characters)") && text.chars().count() < PAGE_MAX + 100);
    }
}
