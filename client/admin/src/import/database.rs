//! `tasks.db` of ZyFlow until 0.6, an SQLite file that its versions changed as they went: columns may be missing.
//!
//! It is read from a copy, as its writer may be running and only its log may have the newest tasks. Tasks of a change came from the change's own
//! files; the others stood only there. Its ids are given anew at every start, so they count only within one reading.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use rusqlite::types::ValueRef;
use rusqlite::{Connection, OpenFlags};
use zyflow_machine::record::{Priority, Status};

use super::{File, ImportError, Source, Task, check, made, name, note, one_line};

/// What is read of a table.
struct Table {
    name: &'static str,
    /// Columns that every version has.
    needed: &'static [&'static str],
    /// Columns that are read where the table has them.
    optional: &'static [&'static str],
    /// Columns that order the rows, where the table has them.
    order: &'static [&'static str],
}

const TASKS: Table = Table {
    name: "tasks",
    needed: &["id", "title", "status"],
    optional: &[
        "project_id",
        "change_id",
        "description",
        "priority",
        "tags",
        "assignee",
        "group_title",
        "backlog_file_id",
        "parent_task_id",
        "blocked_by",
        "plan",
        "acceptance_criteria",
        "notes",
        "due_date",
        "milestone",
        "created_at",
    ],
    order: &["group_order", "sub_order", "task_order", "order", "id"],
};

const CHANGES: Table =
    Table { name: "changes", needed: &["id", "status"], optional: &["project_id", "spec_path"], order: &["id"] };

/// Times above this are in milliseconds, below in seconds: the program wrote both.
const MILLISECONDS_FROM: i64 = 100_000_000_000;

/// What it means where the database has something that no known version writes.
const FOREIGN: &str = "so this is a database of another program, or of a later version than ZyFlow 0.6";

pub(super) fn read(path: &Path, only: Option<&str>, into: &str) -> Result<Source, ImportError> {
    let (rows, changes) = tables(path)?;
    let projects: BTreeSet<&[u8]> = rows.iter().map(|row| row.bytes("project_id")).collect();
    let wanted = match only.map(str::as_bytes) {
        Some(only) if projects.contains(only) => only,
        None if projects.len() <= 1 => projects.first().copied().unwrap_or_default(),
        Some(_) | None => {
            let projects = projects.into_iter().map(|id| String::from_utf8_lossy(id).into_owned()).collect();
            return Err(ImportError::Several { path: path.to_owned(), projects });
        }
    };
    let rows = of_project(path, "task", &rows, wanted)?;
    let changes = changes.map(|changes| of_project(path, "change", &changes, wanted)).transpose()?;
    let changes: Option<BTreeMap<&str, &Found>> =
        changes.as_ref().map(|changes| changes.iter().map(|change| (change.text("id"), change)).collect());

    let names = names(&rows);
    let mut by_id = BTreeMap::new();
    for (row, name) in rows.iter().zip(&names) {
        // Tasks from Backlog.md wait for each other by the ids of their files.
        by_id.extend(["id", "backlog_file_id"].map(|column| (row.text(column), name.as_str())));
    }
    let mut of_changes: BTreeMap<&str, Vec<Task>> = BTreeMap::new();
    let (mut alone, mut notes) = (Vec::new(), Vec::new());
    for (row, name) in rows.iter().zip(&names) {
        let place = format!("task {}", row.text("id"));
        let task = row.task(name, &by_id).and_then(|task| check::task(task, &place, &mut notes));
        let task = task.map_err(|reason| ImportError::content(path, place, reason))?;
        match row.text("change_id") {
            "" => alone.push(task),
            change => of_changes.entry(change).or_default().push(task),
        }
    }
    let mut files: Vec<File> = Vec::new();
    for (id, tasks) in of_changes {
        let change = changes.as_ref().and_then(|changes| changes.get(id));
        let is_gone = match change.map(|change| change.text("status")) {
            Some("active" | "completed") => false,
            Some("archived") => true,
            Some(other) => {
                let reason = format!("its status {other:?} is unknown, {FOREIGN}");
                return Err(ImportError::content(path, format!("change {id}"), reason));
            }
            None => changes.is_some(),
        };
        let path = tasks_path(id, change.map_or("", |change| change.text("spec_path")));
        match files.iter_mut().find(|file| file.path == path) {
            Some(file) => file.tasks.extend(tasks),
            None => files.push(File { path, text: None, tasks, is_mirrored: true, is_gone }),
        }
    }
    files.extend(made((alone, Vec::new()), into).files);
    Ok(Source { files, notes })
}

/// The file with the tasks of a change: it lies beside the proposal or the spec.
fn tasks_path(id: &str, spec_path: &str) -> String {
    let spec_path = spec_path.replace('\\', "/");
    let start = ["openspec/changes/", ".moai/"].into_iter().find_map(|root| spec_path.rfind(root));
    let within = &spec_path[start.unwrap_or_default()..];
    let folder = match within.rsplit_once('/') {
        Some((folder, name)) if Path::new(name).extension().is_some_and(|extension| extension == "md") => folder,
        Some(_) => within.trim_end_matches('/'),
        None => "",
    };
    if folder.is_empty() { format!("openspec/changes/{id}/tasks.md") } else { format!("{folder}/tasks.md") }
}

/// A name for each task that stays when the tasks are numbered anew.
fn names(rows: &[Found]) -> Vec<String> {
    let mut names = vec![String::new(); rows.len()];
    let mut counts: BTreeMap<String, usize> = BTreeMap::new();
    // Tasks that agree in time and title are counted. New numbers keep their order, which moving them on the board doesn't.
    let mut order: Vec<usize> = (0..rows.len()).collect();
    order.sort_by_cached_key(|at| (!rows[*at].text("change_id").is_empty(), rows[*at].text("id").parse::<i64>().ok()));
    for at in order {
        let name = name::of_row(rows[at].text("created_at"), &one_line(rows[at].text("title")));
        let count = counts.entry(name.clone()).or_default();
        *count += 1;
        names[at] = if *count == 1 { name } else { format!("{name}-{count}") };
    }
    names
}

/// The rows of the tasks, and those of the changes where the database has that table.
fn tables(path: &Path) -> Result<(Vec<Raw>, Option<Vec<Raw>>), ImportError> {
    let failed = |source| ImportError::File { path: path.to_owned(), source };
    let refused = |reason: String| ImportError::content(path, "as a whole", reason);
    let damaged = |error: rusqlite::Error| refused(format!("it is cut off or damaged ({error}): copy it again"));
    let folder = tempfile::TempDir::new().map_err(failed)?;
    let copy = folder.path().join("tasks.db");
    let length = fs::copy(path, &copy).map_err(failed)?;
    let log = path.with_file_name(format!("{}-wal", path.file_name().unwrap_or_default().to_string_lossy()));
    if log.exists() {
        fs::copy(&log, folder.path().join("tasks.db-wal")).map_err(failed)?;
    }
    let connection = Connection::open_with_flags(&copy, OpenFlags::SQLITE_OPEN_READ_WRITE).map_err(damaged)?;
    let pragma = |name: &str| connection.pragma_query_value(None, name, |row| row.get::<_, i64>(0)).map_err(damaged);
    let version = pragma("user_version")?;
    if version != 0 {
        return Err(refused(format!("it says that its format has version {version}, {FOREIGN}")));
    }
    // SQLite misses whole pages by itself, but fills up a part of one with zeros.
    if !length.is_multiple_of(pragma("page_size")?.unsigned_abs()) {
        return Err(refused("it is cut off within a page: copy it again".to_owned()));
    }
    let read = |table: &Table| {
        let there = columns(&connection, table).map_err(damaged)?;
        if there.is_empty() {
            return Ok(None);
        }
        if let Some(column) = table.needed.iter().find(|column| !there.contains(**column)) {
            return Err(refused(format!("its table `{}` has no column `{column}`, {FOREIGN}", table.name)));
        }
        rows(&connection, table, &there).map(Some).map_err(damaged)
    };
    let tasks = read(&TASKS)?.ok_or_else(|| refused(format!("it has no table `tasks`, {FOREIGN}")))?;
    Ok((tasks, read(&CHANGES)?))
}

fn columns(connection: &Connection, table: &Table) -> rusqlite::Result<BTreeSet<String>> {
    let mut statement = connection.prepare("SELECT name FROM pragma_table_info(?)")?;
    statement.query_map([table.name], |row| row.get(0))?.collect()
}

fn rows(connection: &Connection, table: &Table, there: &BTreeSet<String>) -> rusqlite::Result<Vec<Raw>> {
    let has = |column: &&str| there.contains(*column);
    let listed = |columns: &[&str]| columns.iter().map(|column| format!("\"{column}\"")).collect::<Vec<_>>().join(", ");
    let wanted: Vec<&'static str> = table.needed.iter().chain(table.optional).copied().filter(has).collect();
    let order: Vec<&str> = table.order.iter().copied().filter(has).collect();
    let text = format!("SELECT {} FROM {} ORDER BY {}", listed(&wanted), table.name, listed(&order));
    let mut statement = connection.prepare(&text)?;
    let found = statement.query_map([], |row| {
        let values = wanted.iter().enumerate().map(|(at, column)| Ok((*column, bytes_of(row.get_ref(at)?))));
        Ok(Raw(values.collect::<rusqlite::Result<_>>()?))
    })?;
    found.collect()
}

fn bytes_of(value: ValueRef<'_>) -> Vec<u8> {
    match value {
        ValueRef::Null => Vec::new(),
        ValueRef::Integer(number) => number.to_string().into_bytes(),
        ValueRef::Real(number) => number.to_string().into_bytes(),
        ValueRef::Text(bytes) | ValueRef::Blob(bytes) => bytes.to_vec(),
    }
}

/// One row as it is stored: only those of the chosen project have to be text.
struct Raw(BTreeMap<&'static str, Vec<u8>>);

impl Raw {
    fn bytes(&self, column: &str) -> &[u8] {
        self.0.get(column).map(Vec::as_slice).unwrap_or_default()
    }
}

/// The rows of a project as text. In the first versions only changes had a project.
fn of_project(path: &Path, what: &str, rows: &[Raw], project: &[u8]) -> Result<Vec<Found>, ImportError> {
    let is_wanted = |row: &&Raw| {
        let is_unnamed = !row.0.contains_key("project_id") || (what == "change" && project.is_empty());
        is_unnamed || row.bytes("project_id") == project
    };
    let found = |row: &Raw| {
        let mut texts = BTreeMap::new();
        for (column, bytes) in &row.0 {
            let Ok(text) = str::from_utf8(bytes) else {
                let place = format!("{what} {}", String::from_utf8_lossy(row.bytes("id")));
                return Err(ImportError::content(path, place, format!("its `{column}` isn't UTF-8: correct it")));
            };
            texts.insert(*column, text.to_owned());
        }
        Ok(Found(texts))
    };
    rows.iter().filter(is_wanted).map(found).collect()
}

/// One row: its values as text.
struct Found(BTreeMap<&'static str, String>);

impl Found {
    fn text(&self, column: &str) -> &str {
        self.0.get(column).map(String::as_str).unwrap_or_default()
    }

    fn some(&self, column: &str) -> Option<String> {
        Some(self.text(column).trim()).filter(|text| !text.is_empty()).map(str::to_owned)
    }

    /// A list as JSON: of words, or of numbers.
    fn list(&self, column: &str) -> Result<BTreeSet<String>, String> {
        let Some(text) = self.some(column) else { return Ok(BTreeSet::new()) };
        let values: Option<Vec<serde_json::Value>> =
            serde_json::from_str(&text).map_err(|_| format!("its `{column}` is not a JSON array: correct it"))?;
        let word = |value: serde_json::Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        Ok(values.into_iter().flatten().map(word).filter(|word| !word.is_empty()).collect())
    }

    /// The task of this row, or what is wrong with it. `names` are those of all tasks by their ids.
    fn task(&self, name: &str, names: &BTreeMap<&str, &str>) -> Result<Task, String> {
        let name_of = |id: String| names.get(id.as_str()).map_or(id.clone(), |name| (*name).to_owned());
        Ok(Task {
            name: name.to_owned(),
            title: one_line(self.text("title")),
            heading: self.some("group_title"),
            parent: self.some("parent_task_id").map(name_of),
            status: match self.text("status") {
                "todo" => Status::Todo,
                "in-progress" => Status::InProgress,
                "review" => Status::Review,
                "done" => Status::Done,
                "archived" => Status::Archived,
                other => return Err(format!("its status {other:?} is unknown, {FOREIGN}")),
            },
            assignee: self.some("assignee"),
            priority: match self.text("priority") {
                "high" => Some(Priority::High),
                "medium" => Some(Priority::Medium),
                "low" => Some(Priority::Low),
                "" => None,
                other => return Err(format!("its priority {other:?} is unknown, {FOREIGN}")),
            },
            due: self.some("due_date").and_then(due),
            labels: self.list("tags")?.into_iter().chain(self.some("milestone")).collect(),
            blocked_by: self.list("blocked_by")?.into_iter().map(name_of).collect(),
            note: note([
                ("", Some(self.text("description"))),
                ("Plan", Some(self.text("plan"))),
                ("Acceptance criteria", Some(self.text("acceptance_criteria"))),
                ("Notes", Some(self.text("notes"))),
            ]),
        })
    }
}

/// The day of a time in seconds or milliseconds, of which 0 is none. Any other text stays as it is.
fn due(text: String) -> Option<String> {
    let Ok(time) = text.parse::<i64>() else { return Some(text) };
    let seconds = if time > MILLISECONDS_FROM { time / 1_000 } else { time };
    let day = jiff::Timestamp::from_second(seconds).map(|time| time.to_zoned(jiff::tz::TimeZone::UTC).date());
    (seconds > 0).then(|| day.map_or(text, |day| day.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    const RAKE: &str = "(1, 'web', 'a', 'Rake', '', 'todo', 'low', NULL, NULL, 0, NULL, NULL, NULL)";

    /// Its writer is running: what is newest stands in the log.
    fn database(folder: &Path, rows: &str) -> (std::path::PathBuf, Connection) {
        let path = folder.join("tasks.db");
        let connection = Connection::open(&path).unwrap();
        // A version in the middle: without plan, notes and milestone.
        connection
            .execute_batch(&format!(
                "PRAGMA journal_mode = WAL;
                 CREATE TABLE tasks (id INTEGER PRIMARY KEY, project_id TEXT, change_id TEXT, title TEXT, description TEXT, status TEXT, priority TEXT,
                   tags TEXT, assignee TEXT, \"order\" INTEGER, group_title TEXT, blocked_by TEXT, due_date INTEGER);
                 INSERT INTO tasks VALUES {rows}"
            ))
            .unwrap();
        (path, connection)
    }

    #[test]
    fn tasks_of_changes_and_others_are_read_from_any_version() {
        let folder = tempfile::TempDir::new().unwrap();
        let (path, _writer) = database(
            folder.path(),
            "(1, 'web', 'add-login', 'Write the form', '', 'review', 'high', '[\"ui\"]', 'ann', 7, 'Setup', '[]', 1767312000),
             (2, 'web', 'add-login', 'Test it', NULL, 'todo', 'medium', NULL, NULL, 3, 'Setup', '[1]', 1767312000000),
             (3, 'web', NULL, 'Call the bank', 'by noon', 'in-progress', 'low', '[]', NULL, 0, NULL, NULL, NULL)",
        );
        let source = read(&path, None, "openspec/changes/imported-zyflow/tasks.md").unwrap();
        let paths: Vec<(&str, bool)> = source.files.iter().map(|file| (file.path.as_str(), file.is_mirrored)).collect();
        assert_eq!(
            paths,
            [("openspec/changes/add-login/tasks.md", true), ("openspec/changes/imported-zyflow/tasks.md", false)]
        );
        let [one, two] = &source.files[0].tasks[..] else { panic!("two tasks") };
        assert_eq!((one.title.as_str(), two.title.as_str()), ("Test it", "Write the form"));
        assert_eq!((one.due.as_deref(), two.due.as_deref()), (Some("2026-01-02"), Some("2026-01-02")));
        assert_eq!(
            (two.status, two.priority, two.assignee.as_deref()),
            (Status::Review, Some(Priority::High), Some("ann"))
        );
        assert_eq!(one.blocked_by, [two.name.clone()].into());
        assert_eq!(source.files[1].tasks[0].note, "by noon");
    }

    #[test]
    fn of_several_projects_one_has_to_be_chosen() {
        let folder = tempfile::TempDir::new().unwrap();
        let row = |id: u8, project: &str| {
            format!("({id}, '{project}', NULL, 'Rake', '', 'todo', '', '', '', 0, '', '', NULL)")
        };
        let (path, _writer) = database(folder.path(), &[row(1, "web"), row(2, "app")].join(", "));
        let error = read(&path, None, "tasks.md").unwrap_err().to_string();
        assert!(error.ends_with("has several projects: choose one with --only: app, web"), "{error}");
        assert_eq!(read(&path, Some("app"), "tasks.md").unwrap().files[0].tasks.len(), 1);
        fs::write(folder.path().join("other.db"), b"SQLite format 3\0 and nothing else").unwrap();
        assert!(read(&folder.path().join("other.db"), None, "tasks.md").is_err());
    }

    #[test]
    fn a_database_of_another_program_or_a_later_version_is_refused() {
        for (change, told) in [
            ("ALTER TABLE tasks RENAME TO items", "it has no table `tasks`"),
            ("ALTER TABLE tasks RENAME title TO name", "its table `tasks` has no column `title`"),
            ("ALTER TABLE tasks DROP status", "its table `tasks` has no column `status`"),
            ("PRAGMA user_version = 7", "its format has version 7"),
            ("UPDATE tasks SET status = 'paused'", "task 1: its status \"paused\" is unknown"),
            ("UPDATE tasks SET priority = 'urgent'", "task 1: its priority \"urgent\" is unknown"),
            ("UPDATE tasks SET title = CAST(x'636166e9' AS TEXT)", "task 1: its `title` isn't UTF-8"),
            ("UPDATE tasks SET tags = '[\"a'", "task 1: its `tags` is not a JSON array"),
            ("UPDATE tasks SET due_date = 'next tuesday'", "task 1: the due date \"next tuesday\" is invalid"),
            ("CREATE TABLE changes AS SELECT 'a' AS id, 'frozen' AS status", "change a: its status \"frozen\""),
        ] {
            let folder = tempfile::TempDir::new().unwrap();
            let (path, writer) = database(folder.path(), RAKE);
            writer.execute_batch(change).unwrap();
            let error = read(&path, None, "tasks.md").unwrap_err().to_string();
            assert!(error.contains(told), "{change}: {error}");
        }
    }

    #[test]
    fn a_database_that_is_cut_is_refused() {
        let folder = tempfile::TempDir::new().unwrap();
        let (path, writer) = database(folder.path(), RAKE);
        drop(writer);
        let whole = fs::read(&path).unwrap();
        for missing in [1, 20, 4_096, whole.len() - 50] {
            fs::write(&path, &whole[..whole.len() - missing]).unwrap();
            let error = read(&path, None, "tasks.md").unwrap_err().to_string();
            assert!(error.contains("it is cut off"), "{missing}: {error}");
        }
    }

    #[test]
    fn the_tasks_of_a_change_lie_beside_its_spec() {
        for (spec_path, path) in [
            ("openspec/changes/a/proposal.md", "openspec/changes/a/tasks.md"),
            (".moai/specs/a/spec.md", ".moai/specs/a/tasks.md"),
            ("C:\\web\\.moai\\specs\\a", ".moai/specs/a/tasks.md"),
            ("", "openspec/changes/a/tasks.md"),
        ] {
            assert_eq!(tasks_path("a", spec_path), path);
        }
    }
}
