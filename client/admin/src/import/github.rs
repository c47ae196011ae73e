//! Issues of GitHub as a table: what `gh` and scripts write as CSV, and what a project exports as TSV.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use zyflow_machine::record::{Priority, Status};

use super::{ImportError, Task, check, note, one_line, unknown_words};

/// Names that a column may have in the first line, in small letters.
const COLUMNS: [(&str, &[&str]); 9] = [
    ("title", &["title", "name"]),
    ("number", &["number", "issue", "issue number", "id", "#"]),
    ("url", &["url", "link", "html_url"]),
    ("status", &["status", "state"]),
    ("assignees", &["assignees", "assignee"]),
    ("labels", &["labels", "label"]),
    ("priority", &["priority"]),
    ("due", &["due", "due date", "target date", "end date"]),
    ("body", &["body", "description"]),
];

/// The tasks of a table, and what was left out.
pub(super) fn read(path: &Path, text: &str) -> Result<(Vec<Task>, Vec<String>), ImportError> {
    let first = text.lines().next().unwrap_or_default();
    let count = |separator: &u8| first.bytes().filter(|byte| byte == separator).count();
    // Of equally frequent ones the last counts: a table with one column is CSV.
    let separator = [b';', b'\t', b','].into_iter().max_by_key(count).unwrap_or(b',');
    if let Some(line) = open_quote(text, separator) {
        let reason = "a quote is opened there and never closed, so the file was cut off: export it again";
        return Err(ImportError::content(path, format!("line {line}"), reason));
    }
    let mut reader = csv::ReaderBuilder::new().delimiter(separator).flexible(true).from_reader(text.as_bytes());
    let failed = |error: csv::Error| {
        let place = error.position().map_or_else(|| "at the end".to_owned(), |place| format!("line {}", place.line()));
        ImportError::content(path, place, error.to_string())
    };
    let names: Vec<String> = reader.headers().map_err(failed)?.iter().map(|name| name.trim().to_lowercase()).collect();
    let place = |(column, known): &(&'static str, &[&str])| {
        Some((*column, known.iter().find_map(|name| names.iter().position(|there| there == name))?))
    };
    let places: BTreeMap<&str, usize> = COLUMNS.iter().filter_map(place).collect();
    if !places.contains_key("title") {
        let reason = format!("there is no column `Title` among {}", names.join(", "));
        return Err(ImportError::content(path, "line 1", reason));
    }
    let (mut tasks, mut notes, mut seen) = (Vec::new(), Vec::new(), BTreeSet::new());
    let mut unknown = Unknown::default();
    for record in reader.records() {
        let record = record.map_err(failed)?;
        let line = record.position().map_or(0, csv::Position::line);
        if record.len() == 1 && record[0].trim().is_empty() {
            continue;
        }
        if record.len() != names.len() {
            let (values, columns) = (record.len(), names.len());
            let reason = format!("it has values for {values} of {columns} columns: export the table again");
            return Err(ImportError::content(path, format!("line {line}"), reason));
        }
        let of = |column: &str| places.get(column).and_then(|at| record.get(*at)).unwrap_or_default().trim();
        if of("title").is_empty() {
            notes.push(format!("line {line} was left out, as it has no title"));
            continue;
        }
        let place = format!("line {line}");
        let mut task = check::task(task(&of, &mut unknown), &place, &mut notes)
            .map_err(|reason| ImportError::content(path, &place, reason))?;
        let name = task.name.clone();
        let is_draft = name.starts_with(DRAFT);
        for again in 2.. {
            if seen.insert(task.name.clone()) {
                break;
            }
            if !is_draft {
                return Err(ImportError::content(path, place, format!("it has {name} again")));
            }
            task.name = format!("{name} {again}");
        }
        tasks.push(task);
    }
    notes.extend(unknown_words("status", unknown.statuses).chain(unknown_words("priority", unknown.priorities)));
    Ok((tasks, notes))
}

/// The line of a quoted value that the text ends in. The reader of CSV would take the end of the text for the end of the value.
fn open_quote(text: &str, separator: u8) -> Option<usize> {
    // A quote opens a value only at its start. Right behind a closing quote it opens the value again, and both stand for one.
    let (mut opened, mut may_open, mut line) = (None, true, 1);
    for byte in text.bytes() {
        match (opened, byte) {
            (Some(_), b'"') => (opened, may_open) = (None, true),
            (Some(_), _) => {}
            (None, b'"') if may_open => opened = Some(line),
            (None, _) => may_open = [separator, b'\n', b'\r'].contains(&byte),
        }
        line += usize::from(byte == b'\n');
    }
    opened
}

/// Words that mean nothing here, with how many tasks have each. A GitHub project can name its own.
#[derive(Default)]
struct Unknown {
    statuses: BTreeMap<String, usize>,
    priorities: BTreeMap<String, usize>,
}

/// What the name of a draft begins with: it has no number.
const DRAFT: &str = "gh-draft ";

fn task<'r>(of: &dyn Fn(&str) -> &'r str, unknown: &mut Unknown) -> Task {
    // A spreadsheet may have made 12.0 of 12.
    let number = of("number").trim_start_matches('#').trim_end_matches(".0");
    // A project has issues of several repositories, and drafts.
    let from_url = || {
        let mut parts = of("url").rsplit('/');
        let (number, _, repository, owner) = (parts.next()?, parts.next()?, parts.next()?, parts.next()?);
        number.parse::<u64>().ok().map(|number| format!("gh-{owner}/{repository}#{number}"))
    };
    let from_number = || (!number.is_empty()).then(|| format!("gh-{number}"));
    let title: String = one_line(of("title")).to_lowercase().chars().take(60).collect();
    let name = from_url().or_else(from_number).unwrap_or_else(|| format!("{DRAFT}{title}"));
    let list = |column: &str| -> Vec<String> {
        let words = of(column).split([',', ';', '\n']).map(|word| word.trim().trim_start_matches('@').to_owned());
        words.filter(|word| !word.is_empty()).collect()
    };
    let mut labels: BTreeSet<String> = list("labels").into_iter().collect();
    let status = match of("status").to_lowercase().as_str() {
        "" | "open" | "todo" | "to do" | "backlog" | "ready" | "new" => Status::Todo,
        "closed" | "done" | "merged" | "completed" | "complete" => Status::Done,
        "in progress" | "doing" | "started" => Status::InProgress,
        "in review" | "review" => Status::Review,
        "blocked" => Status::Blocked,
        other => {
            *unknown.statuses.entry(other.to_owned()).or_default() += 1;
            labels.insert(other.to_owned());
            Status::Todo
        }
    };
    let mut people = list("assignees").into_iter();
    let assignee = people.next();
    let others = people.collect::<Vec<_>>().join(", ");
    let priority = match of("priority").to_lowercase().as_str() {
        "urgent" | "critical" | "high" | "p0" | "p1" => Some(Priority::High),
        "medium" | "normal" | "p2" => Some(Priority::Medium),
        "low" | "p3" | "p4" => Some(Priority::Low),
        "" => None,
        other => {
            *unknown.priorities.entry(other.to_owned()).or_default() += 1;
            labels.insert(other.to_owned());
            None
        }
    };
    Task {
        name,
        title: one_line(of("title")),
        status,
        assignee,
        priority,
        due: Some(of("due").to_owned()).filter(|due| !due.is_empty()),
        labels,
        note: note([("", Some(of("body"))), ("Also assigned to", Some(others.as_str())), ("", Some(of("url")))]),
        ..Task::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tables_of_issues_are_read_whoever_wrote_them() {
        let comma = "Number,Title,State,Labels,Assignees,Body\r\n12,\"Rank, and \"\"sort\"\"\",OPEN,\"bug, search\",\"@ann, bob\",\"two\nlines\"\r\n13,Pack,CLOSED,,,\r\n";
        let (tasks, notes) = read(Path::new("a.csv"), comma).unwrap();
        assert_eq!(notes, Vec::<String>::new());
        assert_eq!((tasks[0].name.as_str(), tasks[0].title.as_str()), ("gh-12", "Rank, and \"sort\""));
        assert_eq!(tasks[0].assignee.as_deref(), Some("ann"));
        assert_eq!(tasks[0].labels, ["bug".to_owned(), "search".to_owned()].into());
        assert_eq!(tasks[0].note, "two\nlines\n\nAlso assigned to: bob");
        assert_eq!(tasks[1].status, Status::Done);
        let tabs = "Title\tURL\tAssignees\tStatus\nRank\thttps://github.com/a/b/issues/7\tann\tIn Progress\nA draft\t\t\tIce box\nSort\thttps://github.com/a/c/issues/7\t\t\nA draft\t\t\t\n\t\t\t\n";
        let (tasks, notes) = read(Path::new("a.tsv"), tabs).unwrap();
        assert_eq!(
            tasks.iter().map(|task| task.name.as_str()).collect::<Vec<_>>(),
            ["gh-a/b#7", "gh-draft a draft", "gh-a/c#7", "gh-draft a draft 2"]
        );
        assert_eq!((tasks[0].status, tasks[1].status), (Status::InProgress, Status::Todo));
        assert!(tasks[1].labels.contains("ice box"));
        let told = [
            "line 6 was left out, as it has no title",
            "tasks whose status `ice box` is unknown here, and became a label: 1",
        ];
        assert_eq!(notes, told);
    }

    #[test]
    fn a_table_is_the_same_after_a_spreadsheet_has_saved_it() {
        let tasks = |text: &str| read(Path::new("a.csv"), text).unwrap();
        assert_eq!(tasks("Number,Title\n10.0,Rank\n  \n"), tasks("Number,Title\n10,Rank\n"));
    }

    #[test]
    fn what_is_no_table_of_issues_is_refused() {
        let said = |text: &str| read(Path::new("a.csv"), text).unwrap_err().to_string();
        assert_eq!(said("a,b\n1,2\n"), "a.csv, line 1: there is no column `Title` among a, b; nothing was imported");
        assert!(said("Title,State\nRank\n").starts_with("a.csv, line 2: "));
        assert!(said("Title,Number\nA,1\nB,1\n").contains("line 3: it has gh-1 again"));
        assert!(said("Title,Due\nA,01/02/2026\n").contains("line 2: the due date \"01/02/2026\" is invalid"));
        assert!(said("Title,Labels\nA,b\u{7}\n").contains("line 2: the label \"b\\u{7}\" has a control character"));
    }

    #[test]
    fn a_table_that_is_cut_within_quotes_is_refused() {
        let start = "Title,Body\nA 5\" disk,\"\"\nB,\"";
        for rest in ["", "one", "one, \"\"two\"\"", "one\n", "one\nC,two\n"] {
            let error = read(Path::new("a.csv"), &format!("{start}{rest}")).unwrap_err().to_string();
            assert!(error.contains("a quote is opened there and never closed"), "{rest}: {error}");
            assert_eq!(read(Path::new("a.csv"), &format!("{start}{rest}\"")).unwrap().0.len(), 2, "{rest}");
        }
        assert_eq!(read(Path::new("a.csv"), "Title\nRank; sort\n").unwrap().0[0].title, "Rank; sort");
    }
}
