//! `zyflow change`, and `zyflow spec show`.

use std::io::Read as _;
use std::path::{Path, PathBuf};

use clap::Subcommand;
use serde_json::json;
use zyflow_ops::change::{NewFile, TaskFile};
use zyflow_ops::resolve::FoundChange;
use zyflow_ops::{Caller, Code, Failure, Result, change, resolve};
use zyflow_sdk::read::Read;
use zyflow_spec::FILE_BYTES_MAX;

use crate::options::ExpectArgs;
use crate::{Data, Reply};

/// The subcommands of `zyflow change`.
#[derive(Debug, Subcommand)]
pub enum ChangeCommand {
    /// List all changes.
    List {
        /// Only changes of this project.
        #[arg(long, value_name = "NAME")]
        project: Option<String>,
    },
    /// Show a change, and how many tasks of each status it has.
    Show(ChangeArgs),
    /// Create a change, and its file in every checkout.
    Create(CreateArgs),
    /// Replace the text of a change, in every checkout; lines that stay keep their tasks.
    Write(WriteArgs),
    /// Delete a change, and its file in every checkout.
    Delete(DeleteArgs),
    /// Move the file of a change to another path, in every checkout; its tasks keep their history.
    Move(MoveArgs),
    /// Archive an OpenSpec change, as `openspec archive` does: its file moves to archive/DATE-NAME.
    Archive(ArchiveArgs),
}

/// The arguments of `zyflow change delete`.
#[derive(Debug, clap::Args)]
pub struct DeleteArgs {
    #[command(flatten)]
    which: ChangeArgs,
    #[command(flatten)]
    expect: ExpectArgs,
}

/// The arguments of `zyflow change move`.
#[derive(Debug, clap::Args)]
pub struct MoveArgs {
    #[command(flatten)]
    which: ChangeArgs,
    /// The new path.
    #[arg(long, value_name = "PATH")]
    to: String,
    #[command(flatten)]
    expect: ExpectArgs,
}

/// The arguments of `zyflow change archive`.
#[derive(Debug, clap::Args)]
pub struct ArchiveArgs {
    #[command(flatten)]
    which: ChangeArgs,
    /// Date in the name of the archived folder [default: today].
    #[arg(long, value_name = "YYYY-MM-DD")]
    date: Option<jiff::civil::Date>,
    #[command(flatten)]
    expect: ExpectArgs,
}

/// The arguments of `zyflow change create`.
#[derive(Debug, clap::Args)]
pub struct CreateArgs {
    /// Path of its file within the project.
    path: String,
    /// Project of the new change.
    #[arg(long, value_name = "NAME")]
    project: String,
    /// Read its text from this file, or from standard input with - [default: no text].
    #[arg(long, value_name = "FILE")]
    pub(super) from: Option<PathBuf>,
}

/// The arguments of `zyflow change write`.
#[derive(Debug, clap::Args)]
pub struct WriteArgs {
    #[command(flatten)]
    which: ChangeArgs,
    /// Read the new text from this file, or from standard input with -.
    #[arg(long, value_name = "FILE")]
    from: PathBuf,
    #[command(flatten)]
    expect: ExpectArgs,
}

/// Which change.
#[derive(Debug, Clone, clap::Args)]
pub struct ChangeArgs {
    /// Path of its file, or a unique end of that path, for example add-login.
    pub change: String,
    /// Its project, if the path exists in several projects.
    #[arg(long, value_name = "NAME")]
    pub project: Option<String>,
}

impl ChangeArgs {
    async fn find(&self, caller: &Caller, read: Read) -> Result<FoundChange> {
        resolve::change_for(caller, read, self.project.as_deref(), &self.change).await
    }
}

/// Runs a change command.
pub async fn run(caller: &Caller, command: ChangeCommand) -> Result<Reply> {
    let now = caller.now();
    Ok(match command {
        ChangeCommand::List { project } => {
            Reply::read(resolve::changes(&caller.client, caller.read, project.as_deref()).await?, Data::Changes)
        }
        ChangeCommand::Show(which) => {
            let file = change::get(caller, which.find(caller, caller.read).await?).await?;
            Reply::read(file, |TaskFile { id, path, project, blocks, tasks, .. }| {
                Data::Fields(json!({ "id": id, "path": path, "project": project, "blocks": blocks, "tasks": tasks }))
            })
        }
        ChangeCommand::Create(CreateArgs { path, project, from }) => {
            let text = from.as_deref().map(read).transpose()?.unwrap_or_default();
            Reply::written(change::create(caller, NewFile { project, path, text }).await?, Data::fields)
        }
        ChangeCommand::Write(WriteArgs { which, from, expect }) => {
            let (text, found) = (read(&from)?, which.find(caller, now).await?);
            Reply::written(change::write(caller, found, &text, expect.revision()).await?, Data::fields)
        }
        ChangeCommand::Delete(DeleteArgs { which, expect }) => {
            let found = which.find(caller, now).await?;
            Reply::written(change::delete(caller, found, expect.revision()).await?, Data::fields)
        }
        ChangeCommand::Move(MoveArgs { which, to, expect }) => {
            let found = which.find(caller, now).await?;
            Reply::written(change::rename(caller, found, to, expect.revision()).await?, Data::fields)
        }
        ChangeCommand::Archive(ArchiveArgs { which, date, expect }) => {
            let found = which.find(caller, now).await?;
            Reply::written(change::archive(caller, found, date, expect.revision()).await?, Data::fields)
        }
    })
}

/// Runs `zyflow spec show`.
pub async fn text(caller: &Caller, which: ChangeArgs) -> Result<Reply> {
    let file = change::get(caller, which.find(caller, caller.read).await?).await?;
    let TaskFile { id, path, project, text, .. } = file.value;
    Ok(Reply::new(Data::Text { id, project, change: path, revision: file.revision.0, text }, None))
}

/// The text of a file, as all checkouts have it.
fn read(path: &Path) -> Result<String> {
    let failed = |error: std::io::Error| {
        let code = if error.kind() == std::io::ErrorKind::NotFound { Code::NotFound } else { Code::File };
        Failure::new(code, format!("cannot read {}: {error}; check the path and its permissions", path.display()))
    };
    // One byte more than allowed tells a file that is too large.
    let limit = u64::try_from(FILE_BYTES_MAX).unwrap_or(u64::MAX).saturating_add(1);
    let mut bytes = Vec::new();
    if path == Path::new("-") {
        std::io::stdin().take(limit).read_to_end(&mut bytes).map_err(failed)?;
    } else {
        std::fs::File::open(path).and_then(|file| file.take(limit).read_to_end(&mut bytes)).map_err(failed)?;
    }
    let decoded = zyflow_spec::decode(&bytes);
    decoded.map(|(text, _)| text).map_err(|error| Failure::new(Code::Check, format!("{}: {error}", path.display())))
}
