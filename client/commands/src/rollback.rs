//! `zyflow rollback`.

use clap::Args;
use zyflow_machine::id::Revision;
use zyflow_ops::resolve::Scope;
use zyflow_ops::rollback::{self, Rollback};
use zyflow_ops::{Caller, Result};

use crate::{Data, Reply};

/// The arguments of `zyflow rollback`.
#[derive(Debug, Args)]
pub struct RollbackArgs {
    /// The state to restore: a rollback point or a revision.
    to: String,
    /// Restore only this project; with --change, the project of that change.
    #[arg(long, value_name = "NAME")]
    project: Option<String>,
    /// Restore only this change: its path, or a unique end of it. A deleted change has the path that it had last.
    #[arg(long, value_name = "CHANGE")]
    change: Option<String>,
    /// Show what would change, and change nothing.
    #[arg(long)]
    dry_run: bool,
    /// Only do this if nothing that would be restored has changed since this revision.
    #[arg(long, visible_alias = "expected", value_name = "REV")]
    expect: Option<u64>,
}

/// Runs or previews a rollback.
pub async fn run(caller: &Caller, args: RollbackArgs) -> Result<Reply> {
    let scope = Scope { project: args.project, change: args.change };
    let request = Rollback { to: args.to, scope, expect: args.expect.map(Revision) };
    if args.dry_run {
        let preview = rollback::preview(caller, &request).await?;
        let now = preview.now;
        return Ok(Reply::new(Data::Preview(preview), Some(now)));
    }
    Ok(Reply::written(rollback::run(caller, &request).await?, Data::fields))
}
