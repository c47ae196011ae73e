//! Tasks of other programs: read from their files, and brought into texts and fields of a project.
//!
//! ```text
//!   file or folder ─▶ read, check ─▶ Source: files, each with its tasks ─▶ place, known: what is there already ─▶ fit: new lines, then fields
//! ```
//! | program | what is read |
//! |---|---|
//! | beads | `.beads/issues.jsonl`, one issue a line |
//! | Backlog.md | its folder: each task is a file, which ZyFlow reads as it stands |
//! | GitHub | issues as CSV, or as a project exports them |
//! | ZyFlow until 0.6 | `tasks.db` |
//!
//! A task that has a name in its program keeps it as the label `id:NAME`, and is known by that when the import is repeated.
//!
//! It talks to no cluster. A file that can't be understood as a whole is refused as a whole.

mod backlog;
mod beads;
mod check;
mod database;
pub mod dependencies;
pub mod fit;
mod github;
pub mod known;
mod name;
pub mod place;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use zyflow_machine::record::{Priority, Status};
use zyflow_sdk::{Code, Failure};

pub use beads::{Exported, line as beads_line};

/// What a label begins with that is the name of a task in the program that it comes from.
pub const NAME_LABEL: &str = "id:";

/// Most bytes of a file that is imported: 256 MiB, as much as a program of one team writes in years.
const BYTES_MAX: u64 = 256 << 20;

/// Most tasks in one made file: people have to find their way in it.
const TASKS_PER_FILE: usize = 4_000;

/// Most bytes of text in one made file. One of more than a mebibyte isn't synced, and people write on in it.
const TEXT_BYTES_MAX: usize = 512 << 10;

/// Most bytes of notes and labels in one made file. A change is read in one message of at most 16 MiB, and later imports add to it.
const FIELD_BYTES_MAX: usize = 4 << 20;

/// Bytes of a line beside its title: marks, indentation and a part of a heading.
const LINE_BYTES: usize = 32;

/// Why a file with NUL characters is refused: that is how UTF-16 without a byte order mark reads.
const NO_TEXT: &str = "it has NUL characters, so it is binary or in another encoding: save the file as UTF-8";

/// A program whose tasks can be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Program {
    /// Its issues.jsonl.
    Beads,
    /// The folder of Backlog.md.
    Backlog,
    /// Issues as CSV or TSV.
    Github,
    /// The tasks.db of the legacy ZyFlow app (up to 0.6).
    Zyflow,
}

impl Program {
    /// What its tasks are called after, where a file has to be made for them.
    fn name(self) -> &'static str {
        match self {
            Self::Beads => "beads",
            Self::Backlog => "backlog",
            Self::Github => "github",
            Self::Zyflow => "zyflow",
        }
    }
}

/// A task as another program has it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Task {
    /// Its name there.
    pub name: String,
    /// What it is about, in one line.
    pub title: String,
    /// The heading that it stands under.
    pub heading: Option<String>,
    /// The task that it is a part of.
    pub parent: Option<String>,
    /// Where the work stands.
    pub status: Status,
    /// Who works on it.
    pub assignee: Option<String>,
    /// How urgent it is.
    pub priority: Option<Priority>,
    /// When it is due, `YYYY-MM-DD`.
    pub due: Option<String>,
    /// Free words.
    pub labels: BTreeSet<String>,
    /// What must be done before, by name.
    pub blocked_by: BTreeSet<String>,
    /// All else that was written about it.
    pub note: String,
}

/// Tasks that belong into one file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct File {
    /// Its path within the project.
    pub path: String,
    /// The text, where the program's own file is one that is synced.
    pub text: Option<String>,
    /// The tasks, where it is made for them or is there already.
    pub tasks: Vec<Task>,
    /// The program had its tasks from this file. So what isn't in it any more was taken out, and they need no other name than their lines.
    pub is_mirrored: bool,
    /// The program has archived or deleted the file, so it is never made again.
    pub is_gone: bool,
}

impl File {
    /// Whether it is made for the import.
    #[must_use]
    pub fn is_made(&self) -> bool {
        self.text.is_none() && !self.is_mirrored
    }
}

/// What was read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Source {
    /// The files.
    pub files: Vec<File>,
    /// What is left out or changed, and why.
    pub notes: Vec<String>,
}

impl Source {
    /// Gives each task to the file that it stands in already. `homes` has these paths by the names of the tasks.
    pub fn gather(&mut self, homes: &BTreeMap<String, String>) {
        let mut elsewhere: BTreeMap<(&String, bool), Vec<Task>> = BTreeMap::new();
        for file in &mut self.files {
            for task in std::mem::take(&mut file.tasks) {
                match homes.get(&task.name).filter(|home| **home != file.path) {
                    Some(home) => elsewhere.entry((home, file.is_mirrored)).or_default().push(task),
                    None => file.tasks.push(task),
                }
            }
        }
        for ((path, is_mirrored), tasks) in elsewhere {
            match self.files.iter_mut().find(|file| file.is_mirrored == is_mirrored && file.path == *path) {
                Some(file) => file.tasks.extend(tasks),
                None => self.files.push(File { path: path.clone(), tasks, is_mirrored, ..File::default() }),
            }
        }
        self.files.retain(|file| file.text.is_some() || !file.tasks.is_empty());
    }
}

/// Why nothing can be imported.
#[derive(Debug, thiserror::Error)]
pub enum ImportError {
    /// A file or a folder.
    #[error("{} can't be read: {source}", path.display())]
    File {
        /// Which.
        path: PathBuf,
        /// Why.
        source: std::io::Error,
    },
    /// Nothing that is known.
    #[error(
        "{} is in no known format: beads' issues.jsonl, a Backlog.md folder, issues as CSV, or the legacy app's tasks.db. If it is one of these, name its program with --from",
        .0.display()
    )]
    Unknown(PathBuf),
    /// A part of it.
    #[error("{}, {place}: {reason}; nothing was imported", path.display())]
    Content {
        /// Which file.
        path: PathBuf,
        /// Where in it.
        place: String,
        /// What is wrong.
        reason: String,
    },
    /// It has the tasks of several projects.
    #[error("{} has several projects: choose one with --only: {}", path.display(), projects.join(", "))]
    Several {
        /// Which file.
        path: PathBuf,
        /// Their ids.
        projects: Vec<String>,
    },
}

impl From<ImportError> for Failure {
    fn from(error: ImportError) -> Self {
        let code = match &error {
            ImportError::File { .. } => Code::File,
            ImportError::Unknown(_) | ImportError::Several { .. } => Code::Usage,
            ImportError::Content { .. } => Code::Check,
        };
        Self::new(code, error.to_string())
    }
}

impl ImportError {
    fn content(path: &Path, place: impl Into<String>, reason: impl Into<String>) -> Self {
        Self::Content { path: path.to_owned(), place: place.into(), reason: reason.into() }
    }
}

/// Reads all tasks of a file or a folder. `program` is who wrote it (`None` = as it looks), `only` the project of a database with several, and `into`
/// the path of the file that is made for tasks which have none (`None` = one that is named after the program).
///
/// # Errors
/// See [`ImportError`].
pub fn read(
    path: &Path,
    program: Option<Program>,
    only: Option<&str>,
    into: Option<&str>,
) -> Result<Source, ImportError> {
    let (path, program) = found(path, program)?;
    let usual = format!("openspec/changes/imported-{}/tasks.md", program.name());
    let into = into.unwrap_or(&usual);
    Ok(match program {
        Program::Backlog => backlog::read(&path)?,
        Program::Zyflow => database::read(&path, only, into)?,
        Program::Beads => made(beads::read(&path, &text_of(&path)?)?, into),
        Program::Github => made(github::read(&path, &text_of(&path)?)?, into),
    })
}

/// Tasks without a file of their own, in files that are made for them.
fn made((tasks, notes): (Vec<Task>, Vec<String>), into: &str) -> Source {
    let file = |(nth, tasks): (usize, Vec<Task>)| File { path: place::part(into, nth), tasks, ..File::default() };
    Source { files: parts(tasks).into_iter().enumerate().map(file).collect(), notes }
}

/// Tasks in order, in parts that one file can hold.
fn parts(tasks: Vec<Task>) -> Vec<Vec<Task>> {
    let (mut parts, mut text_bytes, mut field_bytes) = (Vec::<Vec<Task>>::new(), 0, 0);
    for task in tasks {
        let text = task.title.len() + task.heading.as_ref().map_or(0, String::len) + LINE_BYTES;
        let fields = task.note.len() + task.labels.iter().map(String::len).sum::<usize>();
        let has_room = text_bytes + text <= TEXT_BYTES_MAX && field_bytes + fields <= FIELD_BYTES_MAX;
        match parts.last_mut() {
            Some(part) if has_room && part.len() < TASKS_PER_FILE => {
                part.push(task);
                (text_bytes, field_bytes) = (text_bytes + text, field_bytes + fields);
            }
            _ => {
                parts.push(vec![task]);
                (text_bytes, field_bytes) = (text, fields);
            }
        }
    }
    parts
}

/// The file or folder with the tasks, and whose it is.
fn found(path: &Path, program: Option<Program>) -> Result<(PathBuf, Program), ImportError> {
    let failed = |source| ImportError::File { path: path.to_owned(), source };
    if fs::metadata(path).map_err(failed)?.is_dir() {
        let files = [
            (".beads/issues.jsonl", Program::Beads),
            ("issues.jsonl", Program::Beads),
            (".beads/beads.jsonl", Program::Beads),
            ("backlog/tasks", Program::Backlog),
            (".backlog/tasks", Program::Backlog),
            ("tasks", Program::Backlog),
            (".zyflow/tasks.db", Program::Zyflow),
            ("tasks.db", Program::Zyflow),
        ];
        let is_it = |(file, whose): &&(&str, Program)| {
            program.is_none_or(|program| program == *whose) && path.join(file).exists()
        };
        let Some((file, whose)) = files.iter().find(is_it) else { return Err(ImportError::Unknown(path.to_owned())) };
        let place = if *whose == Program::Backlog { path.to_owned() } else { path.join(file) };
        return Ok((place, *whose));
    }
    if let Some(program) = program {
        return Ok((path.to_owned(), program));
    }
    let mut start = [0; 16];
    let length = fs::File::open(path).and_then(|mut file| file.read(&mut start)).map_err(failed)?;
    let extension = path.extension().and_then(|extension| extension.to_str()).unwrap_or_default().to_lowercase();
    let program = match extension.as_str() {
        _ if start[..length].starts_with(b"SQLite format 3\0") => Program::Zyflow,
        "jsonl" | "ndjson" => Program::Beads,
        "csv" | "tsv" => Program::Github,
        _ => return Err(ImportError::Unknown(path.to_owned())),
    };
    Ok((path.to_owned(), program))
}

/// The text of a file, without a mark of its encoding.
fn text_of(path: &Path) -> Result<String, ImportError> {
    let failed = |source| ImportError::File { path: path.to_owned(), source };
    let mut bytes = Vec::new();
    fs::File::open(path).and_then(|file| file.take(BYTES_MAX + 1).read_to_end(&mut bytes)).map_err(failed)?;
    if u64::try_from(bytes.len()).is_ok_and(|length| length > BYTES_MAX) {
        return Err(ImportError::content(path, "as a whole", format!("it has more than {BYTES_MAX} bytes")));
    }
    let wide = |unit: fn([u8; 2]) -> u16| {
        let (pairs, rest) = bytes[2..].as_chunks::<2>();
        let units: Vec<u16> = pairs.iter().copied().map(unit).collect();
        let text = String::from_utf16(&units).ok().filter(|_| rest.is_empty());
        text.ok_or_else(|| {
            ImportError::content(path, "as a whole", "it ends in the middle of a character: export it again")
        })
    };
    let text = match bytes.as_slice() {
        [0xff, 0xfe, ..] => wide(u16::from_le_bytes)?,
        [0xfe, 0xff, ..] => wide(u16::from_be_bytes)?,
        _ => {
            let text = str::from_utf8(&bytes).map_err(|error| {
                let place = format!("byte {}", error.valid_up_to());
                ImportError::content(path, place, "it isn't UTF-8, or was cut off there: save all of it as UTF-8")
            })?;
            text.strip_prefix('\u{feff}').unwrap_or(text).to_owned()
        }
    };
    if text.contains('\0') {
        return Err(ImportError::content(path, "as a whole", NO_TEXT));
    }
    Ok(text)
}

/// What is told of the words in a column that mean nothing here, with how many tasks have each.
fn unknown_words(column: &str, counts: BTreeMap<String, usize>) -> impl Iterator<Item = String> {
    counts
        .into_iter()
        .map(move |(word, count)| format!("tasks whose {column} `{word}` is unknown here, and became a label: {count}"))
}

/// One line of words, whatever stood there.
fn one_line(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Parts of a note, each under its name; those that are empty are left out.
fn note<'a>(parts: impl IntoIterator<Item = (&'a str, Option<&'a str>)>) -> String {
    let part = |(name, text): (&str, Option<&str>)| {
        let text = text.map(str::trim).filter(|text| !text.is_empty())?;
        Some(if name.is_empty() { text.to_owned() } else { format!("{name}: {text}") })
    };
    parts.into_iter().filter_map(part).collect::<Vec<_>>().join("\n\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_known_by_what_it_is() {
        let folder = tempfile::TempDir::new().unwrap();
        let whose = |path: &Path| found(path, None).map(|(_, program)| program).ok();
        let write = |name: &str, text: &[u8]| {
            let path = folder.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(&path, text).unwrap();
            path
        };
        assert_eq!(whose(&write("state", b"SQLite format 3\0")), Some(Program::Zyflow));
        assert_eq!(whose(&write("a.JSONL", b"{}")), Some(Program::Beads));
        assert_eq!(whose(&write("issues.csv", b"Title")), Some(Program::Github));
        assert_eq!(whose(&write("plan.txt", b"Title")), None);
        write("one/.beads/issues.jsonl", b"");
        write("two/backlog/tasks/task-1 - Rake.md", b"");
        assert_eq!(whose(&folder.path().join("one")), Some(Program::Beads));
        assert_eq!(whose(&folder.path().join("two")), Some(Program::Backlog));
        assert_eq!(whose(folder.path()), None);
    }

    /// The first of 4,001 tasks is gone: the last one stands in the second file, and not in the first one too.
    #[test]
    fn a_task_stays_in_the_file_that_has_it() {
        let task = |number: usize| Task { name: number.to_string(), ..Task::default() };
        let tasks: Vec<Task> = (1..=TASKS_PER_FILE + 1).map(task).collect();
        let into = "openspec/changes/x/tasks.md";
        let before = made((tasks.clone(), Vec::new()), into);
        let homes =
            |file: &File| file.tasks.iter().map(|task| (task.name.clone(), file.path.clone())).collect::<Vec<_>>();
        let homes: BTreeMap<String, String> = before.files.iter().flat_map(homes).collect();
        let mut now = made((tasks[1..].to_vec(), Vec::new()), into);
        assert_eq!(now.files.len(), 1);
        now.gather(&homes);
        let shown: Vec<(&str, usize)> = now.files.iter().map(|file| (file.path.as_str(), file.tasks.len())).collect();
        assert_eq!(shown, [(into, TASKS_PER_FILE - 1), ("openspec/changes/x-2/tasks.md", 1)]);
        let long = Task { title: "x".repeat(TEXT_BYTES_MAX / 2), ..Task::default() };
        assert_eq!(made((vec![long; 3], Vec::new()), into).files.len(), 3, "each file stays under its limit");
        let noted = Task { note: "x".repeat(FIELD_BYTES_MAX / 2), ..Task::default() };
        assert_eq!(made((vec![noted; 3], Vec::new()), into).files.len(), 2, "each change can be read in one message");
    }

    #[test]
    fn a_text_is_read_as_people_save_it() {
        let folder = tempfile::TempDir::new().unwrap();
        let path = folder.path().join("a.csv");
        let utf16: Vec<u8> = "\u{feff}제목".encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in ["제목".as_bytes(), "\u{feff}제목".as_bytes(), &utf16] {
            fs::write(&path, bytes).unwrap();
            assert_eq!(text_of(&path).unwrap(), "제목");
        }
        fs::write(&path, b"caf\xe9").unwrap();
        assert!(text_of(&path).unwrap_err().to_string().contains("byte 3: it isn't UTF-8"));
        fs::write(&path, &utf16[..utf16.len() - 1]).unwrap();
        assert!(text_of(&path).unwrap_err().to_string().contains("it ends in the middle of a character"));
        fs::write(&path, b"T\0i\0").unwrap();
        assert!(text_of(&path).unwrap_err().to_string().contains("another encoding"));
    }
}
