//! `zyflow project`.

use clap::Subcommand;
use serde_json::json;
use zyflow_ops::project::DEFAULT_FILES;
use zyflow_ops::{Caller, Result, project, resolve};

use crate::{Data, Reply, policy};

/// The subcommands of `zyflow project`.
#[derive(Debug, Subcommand)]
pub enum ProjectCommand {
    /// List all projects.
    List,
    /// Show a project and its changes.
    Show {
        /// Name of the project.
        name: String,
    },
    /// Show or change the rules of a project: for conflicts, statuses and marks.
    Policy(policy::PolicyArgs),
    /// Create a project.
    Create {
        /// Name of the project.
        name: String,
        /// Glob for the files of a checkout that are synced; may be repeated.
        #[arg(long = "files", value_name = "GLOB", default_values = DEFAULT_FILES)]
        files: Vec<String>,
    },
}

/// Runs a project command.
pub async fn run(caller: &Caller, command: ProjectCommand) -> Result<Reply> {
    Ok(match command {
        ProjectCommand::Policy(args) => policy::run(caller, args).await?,
        ProjectCommand::List => Reply::read(project::list(caller).await?, Data::Projects),
        ProjectCommand::Show { name } => {
            let mut item = json!(project::get(caller, &name).await?.value);
            Reply::read(resolve::changes(&caller.client, caller.read, Some(&name)).await?, |changes| {
                item["changes"] = changes.into_iter().map(|change| change.path).collect();
                Data::Fields(item)
            })
        }
        ProjectCommand::Create { name, files } => {
            let commit = project::create(caller, &name, Some(files)).await?;
            Reply::new(Data::Fields(json!({ "name": name, "id": commit.new_id()? })), Some(commit.revision))
        }
    })
}
