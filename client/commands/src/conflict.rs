//! `zyflow conflict`.

use clap::{Args, Subcommand};
use zyflow_ops::coordinator::resolution::Take;
use zyflow_ops::overwrite;
use zyflow_ops::resolve::Scope;
use zyflow_ops::{Caller, Code, Failure, Id, Result, conflict};

use crate::{Data, Reply};

/// The subcommands of `zyflow conflict`.
#[derive(Debug, Subcommand)]
pub enum ConflictCommand {
    /// List open conflicts.
    List(ListArgs),
    /// Show a conflict with all its values.
    Show {
        /// Id of the conflict, as `zyflow conflict list` shows it.
        id: String,
    },
    /// Resolve conflicts: choose the value that applies, in every checkout.
    Resolve(ResolveArgs),
    /// List the edits that a save has overwritten in the last week, perhaps from an outdated copy.
    Overwritten(Scope),
    /// Put overwritten edits back, in every checkout.
    Restore {
        /// Ids of the edits, as `zyflow conflict overwritten` shows them. It stops at the first that fails.
        #[arg(required = true)]
        ids: Vec<String>,
    },
}

/// The arguments of `zyflow conflict list`.
#[derive(Debug, Args)]
pub struct ListArgs {
    #[command(flatten)]
    /// Where to look.
    pub scope: Scope,
    /// Also list resolved conflicts.
    #[arg(long)]
    all: bool,
}

/// The arguments of `zyflow conflict resolve`.
#[derive(Debug, Args)]
pub struct ResolveArgs {
    /// Ids of the conflicts, as `zyflow conflict list` shows them. All of them are resolved in the same way.
    #[arg(required = true)]
    ids: Vec<String>,
    /// The value to use: current (the one that applies now), other (the one that doesn't), base (the one before both edits), spec (the file's),
    /// runtime (the cluster's), or a text of your own.
    #[arg(long, value_name = "current|other|base|TEXT", allow_hyphen_values = true)]
    take: String,
    /// Only show what would be changed.
    #[arg(long)]
    dry_run: bool,
}

/// Runs a conflict command.
pub async fn run(caller: &Caller, command: ConflictCommand) -> Result<Reply> {
    Ok(match command {
        ConflictCommand::List(args) => {
            Reply::read(conflict::list(caller, &args.scope, args.all).await?, Data::Conflicts)
        }
        ConflictCommand::Show { id } => {
            Reply::read(conflict::get(caller, conflict_id(&id)?).await?.map(Box::new), Data::Conflict)
        }
        ConflictCommand::Overwritten(scope) => Reply::read(overwrite::list(caller, &scope).await?, Data::Overwrites),
        ConflictCommand::Restore { ids } => {
            let (mut items, mut revision) = (Vec::new(), None);
            for id in ids.iter().map(|id| conflict_id(id)).collect::<Result<Vec<_>>>()? {
                let commit = overwrite::restore(caller, id).await?;
                revision = Some(commit.revision);
                items.push(commit.value);
            }
            Reply::new(Data::Resolved(items), revision)
        }
        ConflictCommand::Resolve(args) => {
            let ids = args.ids.iter().map(|id| conflict_id(id)).collect::<Result<Vec<_>>>()?;
            let (take, mut items, mut revision) = (take(&args.take), Vec::new(), None);
            // Check all of them first, so that a mistyped id changes nothing.
            for id in ids {
                items.push(conflict::preview(caller, id, &take).await?);
            }
            if !args.dry_run {
                // Each is a separate operation, so that each gets its own rollback point.
                for item in &mut items {
                    let commit = conflict::resolve(caller, item.id, &take).await?;
                    (*item, revision) = (commit.value, Some(commit.revision));
                }
            }
            Reply::new(Data::Resolved(items), revision)
        }
    })
}

fn take(word: &str) -> Take {
    match word {
        "current" => Take::Current,
        "other" => Take::Other,
        "base" => Take::Base,
        "spec" => Take::Spec,
        "runtime" => Take::Runtime,
        text => Take::Text(text.to_owned()),
    }
}

fn conflict_id(text: &str) -> Result<Id> {
    text.parse().map(Id).map_err(|_| {
        let message =
            format!("invalid conflict id `{text}`: write it as `zyflow conflict list` shows it, for example 128.3");
        Failure::new(Code::Usage, message)
    })
}
