//! `zyflow project`.

use clap::Subcommand;
use serde_json::json;
use zyflow_ops::git::{self, Workflow};
use zyflow_ops::project::{DEFAULT_FILES, Edit};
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
        /// How files and the cluster are kept in agreement.
        #[arg(long, value_enum, default_value_t)]
        workflow: Workflow,
    },
    /// Rename a project; first creates a rollback point. Checkouts follow it.
    Rename {
        /// Name of the project.
        name: String,
        /// Its new name.
        to: String,
        /// Only show what would change.
        #[arg(long)]
        dry_run: bool,
    },
    /// Delete a project and its tasks; first creates a rollback point. Files stay on disk.
    Delete {
        /// Name of the project.
        name: String,
        /// Only show what would change.
        #[arg(long)]
        dry_run: bool,
    },
    /// Change a project's file patterns, workflow or trunk branch; first creates a rollback point.
    Set {
        /// Name of the project.
        name: String,
        /// How files and the cluster are kept in agreement.
        #[arg(long, value_enum, required_unless_present_any = ["trunk", "files"])]
        workflow: Option<Workflow>,
        /// The branch on which a tick counts as done, instead of the remote's default branch.
        #[arg(long, value_name = "BRANCH")]
        trunk: Option<String>,
        /// Glob for the files that are synced, replacing all earlier ones; may be repeated.
        #[arg(long, value_name = "GLOB", conflicts_with_all = ["workflow", "trunk"])]
        files: Vec<String>,
        /// Only show what would change.
        #[arg(long)]
        dry_run: bool,
    },
}

/// Runs a project command.
pub async fn run(caller: &Caller, command: ProjectCommand) -> Result<Reply> {
    Ok(match command {
        ProjectCommand::Policy(args) => policy::run(caller, args).await?,
        ProjectCommand::List => Reply::read(project::list(caller).await?, Data::Projects),
        ProjectCommand::Show { name } => {
            let mut item = json!(project::get(caller, &name).await?.value);
            item["workflow"] = json!(Workflow::of(caller, &name).await?);
            Reply::read(resolve::changes(&caller.client, caller.read, Some(&name)).await?, |changes| {
                item["changes"] = changes.into_iter().map(|change| change.path).collect();
                Data::Fields(item)
            })
        }
        ProjectCommand::Rename { name, to, dry_run } => edit(caller, &name, Edit::Rename(to), dry_run).await?,
        ProjectCommand::Delete { name, dry_run } => edit(caller, &name, Edit::Delete, dry_run).await?,
        ProjectCommand::Set { name, files, dry_run, .. } if !files.is_empty() => {
            edit(caller, &name, Edit::Files(files), dry_run).await?
        }
        ProjectCommand::Set { name, workflow, trunk, dry_run, .. } => {
            Reply::new(Data::fields(Box::pin(git::configure(caller, &name, workflow, trunk, dry_run)).await?), None)
        }
        ProjectCommand::Create { name, files, workflow } => {
            let commit = project::create_with(caller, &name, files, workflow).await?;
            Reply::new(Data::Fields(json!({ "name": name, "id": commit.new_id()? })), Some(commit.revision))
        }
    })
}

async fn edit(caller: &Caller, name: &str, edit: Edit, dry_run: bool) -> Result<Reply> {
    Ok(Reply::new(Data::fields(Box::pin(project::edit(caller, name, edit, dry_run)).await?), None))
}
