//! `zyflow spec`: the text of changes, and of files on this machine.
//!
//! `check` and `merge` need no cluster. `merge` is a three-way merge that knows tasks; like `git merge-file` it writes its
//! result over OURS, which is what git expects of a merge driver:
//!
//! ```text
//!   git config merge.zyflow.driver "zyflow spec merge %O %A %B"
//!   echo "tasks.md merge=zyflow" >> .gitattributes
//! ```

use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use serde_json::{Value, json};
use zyflow_commands::change::ChangeArgs;
use zyflow_sdk::{Code, Failure};
use zyflow_spec::{CheckReport, Convention, DecodeError, Dialect, Encoding, FILE_BYTES_MAX, Problem};
use zyflow_stdx::atomic_file::Staged;

use super::context::Context;
use super::report::{Output, Report};

/// How deep folders are entered: deeper than any real project, and a bound for links that lead in circles.
const FOLDER_DEPTH_MAX: usize = 64;

#[derive(Debug, Subcommand)]
pub(super) enum SpecCommand {
    /// Print the text of a change.
    Show(ChangeArgs),
    /// Check whether task files can be synced without loss; count their tasks, and report problems.
    Check {
        /// Files to check; in folders, all *.md files.
        #[arg(required = true, value_name = "PATH")]
        paths: Vec<PathBuf>,
        /// How the files write the status of tasks, for example kiro or kiro,~=blocked [default: detected for each file].
        #[arg(long, value_name = "DIALECT[,MARK=STATUS..]")]
        dialect: Option<Convention>,
    },
    /// Merge THEIRS into OURS task by task; conflicts are listed with both values, and the exit code is 4.
    Merge(MergeArgs),
}

#[derive(Debug, Args)]
pub(super) struct MergeArgs {
    /// The common ancestor of both files.
    base: PathBuf,
    /// Our version; it is overwritten with the result.
    ours: PathBuf,
    /// Their version.
    theirs: PathBuf,
    /// Print the result instead of overwriting OURS.
    #[arg(short = 'p', long)]
    stdout: bool,
}

pub(super) async fn run(context: &Context, command: SpecCommand) -> Result<Report, Failure> {
    match command {
        SpecCommand::Show(args) => super::present::run(context, zyflow_commands::change::text, args).await,
        SpecCommand::Check { paths, dialect } => check(&paths, dialect.as_ref()),
        SpecCommand::Merge(args) => merge(&args),
    }
}

fn check(paths: &[PathBuf], dialect: Option<&Convention>) -> Result<Report, Failure> {
    let mut files = Vec::new();
    for path in paths {
        collect(path, true, FOLDER_DEPTH_MAX, &mut files)?;
    }
    let (mut items, mut bad) = (Vec::new(), Vec::new());
    for file in files {
        let shown = file.display().to_string();
        let mut report = report(&file, &shown, dialect)?;
        // In a folder of documents most lists hold no tasks, and aren't meant to.
        if !paths.contains(&file) && !is_task_file(&file) {
            report.problems.retain(|problem| !matches!(problem, Problem::NoTasks { .. }));
        }
        if !report.lossless {
            bad.push(shown.clone());
        }
        items.push(json!({
            "path": shown,
            "bytes": report.bytes,
            "lossless": report.lossless,
            "dialect": report.dialect.to_string(),
            "tasks": report.tasks,
            "done": report.done,
            "problems": report.problems.iter().map(ToString::to_string).collect::<Vec<_>>(),
        }));
    }
    let failure = bad.first().map(|first| {
        let message = format!(
            "{} of {} files can't be synced without loss, the first is {first}: the column `problems` says why",
            bad.len(),
            items.len()
        );
        Failure::new(Code::Check, message)
    });
    let columns = &["lossless", "bytes", "tasks", "done", "dialect", "path", "problems"];
    Ok(Report { output: Output::List { columns, items, revision: None }, failure })
}

/// Whether a file's name says that it holds tasks.
fn is_task_file(file: &Path) -> bool {
    let name = file.file_name().unwrap_or_default().to_string_lossy().to_lowercase();
    name.contains("task") || name.contains("todo")
}

/// The report on one file. One over the limit is never read into memory.
fn report(file: &Path, shown: &str, dialect: Option<&Convention>) -> Result<CheckReport, Failure> {
    match oversize(file)? {
        None => {
            let bytes = read(file)?;
            Ok(dialect.map_or_else(
                || zyflow_spec::check(&bytes, Some(shown)),
                |convention| zyflow_spec::check_as(&bytes, convention),
            ))
        }
        Some(bytes) => Ok(CheckReport {
            bytes,
            lossless: false,
            dialect: Dialect::Prose,
            tasks: 0,
            done: 0,
            problems: vec![Problem::TooLarge { bytes, limit: FILE_BYTES_MAX }],
        }),
    }
}

/// The size of a file that is over the limit.
fn oversize(file: &Path) -> Result<Option<usize>, Failure> {
    let metadata = std::fs::metadata(file).map_err(|error| file_failure("read", file, &error))?;
    let bytes = usize::try_from(metadata.len()).unwrap_or(usize::MAX);
    Ok((bytes > FILE_BYTES_MAX).then_some(bytes))
}

/// A named file whatever it is called; of folders, all Markdown files, in order of their names.
fn collect(path: &Path, is_named: bool, depth: usize, files: &mut Vec<PathBuf>) -> Result<(), Failure> {
    let failed = |error: std::io::Error| file_failure("read", path, &error);
    let metadata = if is_named { std::fs::metadata(path) } else { std::fs::symlink_metadata(path) };
    let kind = metadata.map_err(failed)?.file_type();
    if kind.is_dir() {
        if depth == 0 {
            let message =
                format!("{} is more than {FOLDER_DEPTH_MAX} folders deep: check it by itself", path.display());
            return Err(Failure::new(Code::Limit, message));
        }
        let entries = std::fs::read_dir(path).and_then(Iterator::collect::<Result<Vec<_>, _>>);
        let mut inside: Vec<_> = entries.map_err(failed)?.into_iter().map(|entry| entry.path()).collect();
        inside.sort();
        inside.retain(|entry| entry.file_name().is_none_or(|name| name != ".git"));
        return inside.iter().try_for_each(|entry| collect(entry, false, depth - 1, files));
    }
    let is_markdown = path.extension().is_some_and(|extension| extension.eq_ignore_ascii_case("md"));
    if is_named || (kind.is_file() && is_markdown) {
        files.push(path.to_owned());
    }
    Ok(())
}

fn merge(args: &MergeArgs) -> Result<Report, Failure> {
    let (base, _) = decoded(&args.base)?;
    let (ours, encoding) = decoded(&args.ours)?;
    let (theirs, _) = decoded(&args.theirs)?;
    let merged = zyflow_spec::merge_text(&base, &ours, &theirs);
    let bytes = zyflow_spec::encode(&merged.text, encoding);
    let conflicts: Vec<Value> = merged
        .conflicts
        .iter()
        .map(|conflict| {
            json!({
                "field": format!("{:?}", conflict.field).to_lowercase(),
                "base": conflict.base, "ours": conflict.ours, "theirs": conflict.theirs,
                "stands": standing(conflict),
            })
        })
        .collect();
    let told: Vec<String> = conflicts
        .iter()
        .map(|conflict| {
            let (field, ours, theirs) = (&conflict["field"], &conflict["ours"], &conflict["theirs"]);
            format!(
                "\n  {field}: ours {ours}, theirs {theirs}; kept: {}",
                conflict["stands"].as_str().unwrap_or("ours")
            )
        })
        .collect();
    let failure = (!told.is_empty()).then(|| {
        let message = format!(
            "{} conflicts in {}. The file has one value of each: check them, and edit the file where the other value is right:{}",
            told.len(),
            args.ours.display(),
            told.concat()
        );
        Failure::new(Code::Conflict, message)
    });
    let value = json!({ "text": merged.text, "conflicts": conflicts });
    if args.stdout {
        return Ok(Report { output: Output::Text { text: bytes, value }, failure });
    }
    replace(&args.ours, &bytes)?;
    Ok(Report { output: Output::Text { text: Vec::new(), value }, failure })
}

/// Whose value the merged text holds: ours, but for what we deleted and they edited, which stays.
fn standing(conflict: &zyflow_spec::Conflict<usize>) -> &'static str {
    if conflict.ours.is_none() { "theirs" } else { "ours" }
}

pub(crate) fn decoded(path: &Path) -> Result<(String, Encoding), Failure> {
    let unreadable = |error: DecodeError| Failure::new(Code::Check, format!("{}: {error}", path.display()));
    if let Some(bytes) = oversize(path)? {
        return Err(unreadable(DecodeError::TooLarge { bytes, limit: FILE_BYTES_MAX }));
    }
    zyflow_spec::decode(&read(path)?).map_err(unreadable)
}

fn read(path: &Path) -> Result<Vec<u8>, Failure> {
    std::fs::read(path).map_err(|error| file_failure("read", path, &error))
}

/// Puts other contents in a file's place, all or nothing; its mode stays.
pub(crate) fn replace(path: &Path, bytes: &[u8]) -> Result<(), Failure> {
    let written = || {
        // Through a link to what it points at: the link stays.
        let target = std::fs::canonicalize(path)?;
        Staged::new(&target, bytes)?.keep_permissions()?.replace()
    };
    written().map_err(|error| file_failure("write", path, &error))
}

fn file_failure(what: &str, path: &Path, error: &std::io::Error) -> Failure {
    let code = if error.kind() == std::io::ErrorKind::NotFound { Code::NotFound } else { Code::File };
    Failure::new(code, format!("cannot {what} {}: {error}; check the path and its permissions", path.display()))
}
