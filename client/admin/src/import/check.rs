//! Holds each task that is read to the rules of the state machine, so that no command of an import is rejected for a value.
//!
//! What is only too long or too much is cut, and that is told. What is malformed refuses the whole import.

use std::collections::BTreeSet;

use jiff::civil::Date;
use zyflow_machine::limits::{
    BLOCKED_BY_PER_TASK_MAX, LABEL_BYTES_MAX, LABELS_PER_TASK_MAX, NAME_BYTES_MAX, NOTE_BYTES_MAX,
};

use super::{NAME_LABEL, Task, one_line};

/// Most bytes of a title or a heading: far more than people write in a line, and a small part of a file.
const TITLE_BYTES_MAX: usize = 16 << 10;

/// Most labels that come over: one more is the task's name.
const LABELS_MAX: usize = LABELS_PER_TASK_MAX - 1;

/// The task as the cluster takes it, or what is wrong with it. What was changed is added to `notes`, under `place`.
pub(super) fn task(mut task: Task, place: &str, notes: &mut Vec<String>) -> Result<Task, String> {
    if task.name.trim().is_empty() || task.name.contains(char::is_control) {
        return Err(format!("the id {:?} is blank or has a control character: correct it", task.name));
    }
    task.due = task.due.as_deref().map(day).transpose()?;
    let mut tell = |what: String| notes.push(format!("{place}: {what}"));
    let mut labels = BTreeSet::new();
    for mut label in task.labels.iter().map(|label| one_line(label)).filter(|label| !label.is_empty()) {
        if label.contains(char::is_control) {
            return Err(format!("the label {label:?} has a control character: remove it"));
        }
        if label.starts_with(NAME_LABEL) {
            tell(format!("the label `{label}` was left out, because `{NAME_LABEL}` marks the name of a task"));
            continue;
        }
        cut(&mut label, "a label", LABEL_BYTES_MAX, &mut tell);
        labels.insert(label);
    }
    task.labels = first(labels, "labels", LABELS_MAX, &mut tell);
    task.blocked_by = first(task.blocked_by, "dependencies", BLOCKED_BY_PER_TASK_MAX, &mut tell);
    // With a NUL git would take the file for binary, and others would steer the terminal that shows it.
    for line in [Some(&mut task.title), task.heading.as_mut()].into_iter().flatten() {
        let is_hidden = |letter: char| letter.is_control() && !letter.is_whitespace();
        if line.contains(is_hidden) {
            *line = one_line(&line.replace(is_hidden, ""));
            tell("control characters were taken out of its title or heading".to_owned());
        }
    }
    cut(&mut task.title, "the title", TITLE_BYTES_MAX, &mut tell);
    cut(&mut task.note, "the note", NOTE_BYTES_MAX, &mut tell);
    if let Some(heading) = &mut task.heading {
        cut(heading, "the heading", TITLE_BYTES_MAX, &mut tell);
    }
    if let Some(assignee) = &mut task.assignee {
        cut(assignee, "the assignee", NAME_BYTES_MAX, &mut tell);
    }
    Ok(task)
}

/// The day of a date or a time, as `YYYY-MM-DD`. `01/02/2026` is refused, because it is two different days.
fn day(text: &str) -> Result<String, String> {
    let text = text.trim();
    let date = text.split_once('T').or_else(|| text.split_once(' ')).map_or(text, |(date, _)| date);
    let in_digits = ["%Y-%m-%d", "%Y/%m/%d"].into_iter().map(|format| Date::strptime(format, date));
    let in_words = ["%b %d, %Y", "%B %d, %Y"].into_iter().map(|format| Date::strptime(format, text));
    // A year of two digits may as well be a day.
    let found = in_digits.chain(in_words).flatten().find(|date| date.year() >= 1_000);
    found
        .map(|date| date.to_string())
        .ok_or_else(|| format!("the due date {text:?} is invalid: write it as YYYY-MM-DD"))
}

fn cut(text: &mut String, what: &str, bytes: usize, tell: &mut impl FnMut(String)) {
    if text.len() > bytes {
        text.truncate(text.floor_char_boundary(bytes));
        tell(format!("{what} was cut to {bytes} bytes"));
    }
}

fn first(words: BTreeSet<String>, what: &str, count: usize, tell: &mut impl FnMut(String)) -> BTreeSet<String> {
    if words.len() > count {
        tell(format!("only {count} of its {} {what} were kept", words.len()));
    }
    words.into_iter().take(count).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_due_date_is_a_day_that_can_be_read_in_one_way() {
        for text in ["2026-01-02", "2026-01-02T23:00:00-08:00", "2026-01-02 10:00", "2026/1/2", "Jan 2, 2026"] {
            assert_eq!(day(text).as_deref(), Ok("2026-01-02"), "{text}");
        }
        for text in ["next tuesday", "soon", "2026-02-30", "01/02/2026", "26-01-02", "-2026-01-02", "2026-01-021"] {
            assert!(day(text).is_err(), "{text}");
        }
    }

    #[test]
    fn what_is_too_long_is_cut_and_told() {
        let long = Task {
            name: "a".to_owned(),
            title: "é\0".repeat(TITLE_BYTES_MAX),
            assignee: Some("x".repeat(NAME_BYTES_MAX + 1)),
            labels: (0..100).map(|nth| nth.to_string()).chain(["id:b".to_owned(), " ".to_owned()]).collect(),
            ..Task::default()
        };
        let mut notes = Vec::new();
        let kept = task(long, "line 7", &mut notes).unwrap();
        assert_eq!((kept.title.len(), kept.labels.len()), (TITLE_BYTES_MAX, LABELS_MAX));
        let told = [
            "line 7: the label `id:b` was left out, because `id:` marks the name of a task",
            "line 7: only 63 of its 100 labels were kept",
            "line 7: control characters were taken out of its title or heading",
            "line 7: the title was cut to 16384 bytes",
            "line 7: the assignee was cut to 256 bytes",
        ];
        assert_eq!(notes, told);
    }
}
