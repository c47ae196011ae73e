//! `zyflow point`.

use clap::Subcommand;
use serde_json::json;
use zyflow_ops::{Caller, Result, point};

use crate::{Data, Reply};

/// The subcommands of `zyflow point`.
#[derive(Debug, Subcommand)]
pub enum PointCommand {
    /// Create a rollback point for the newest revision, or for an older one with --at.
    Create {
        /// Name of the rollback point.
        name: String,
        /// Why you create it.
        #[arg(long, default_value = "")]
        note: String,
        /// The project that it belongs to; then a role in that project is enough.
        #[arg(long, value_name = "NAME")]
        project: Option<String>,
    },
    /// List all rollback points.
    List,
    /// Show a rollback point.
    Show {
        /// Name of the rollback point.
        name: String,
    },
    /// Delete a rollback point; the revision that it names stays.
    Remove {
        /// Name of the rollback point.
        name: String,
    },
}

/// Runs a point command.
pub async fn run(caller: &Caller, command: PointCommand) -> Result<Reply> {
    Ok(match command {
        PointCommand::Create { name, note, project } => {
            let commit = point::create(caller, &name, note, project.as_deref()).await?;
            let id = commit.new_id()?;
            Reply::written(commit, |at| Data::Fields(json!({ "name": name, "id": id, "at": at })))
        }
        PointCommand::List => Reply::read(point::list(caller).await?, Data::Points),
        PointCommand::Show { name } => Reply::new(Data::fields(point::get(caller, &name).await?), None),
        PointCommand::Remove { name } => {
            Reply::written(point::remove(caller, &name).await?, |id| Data::Fields(json!({ "name": name, "id": id })))
        }
    })
}
