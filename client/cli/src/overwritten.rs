//! Mentions overwritten edits in the output of other commands.

use std::time::Duration;

use zyflow_commands::conflict::{self, ConflictCommand};
use zyflow_ops::resolve::Scope;
use zyflow_ops::{Result, overwrite};
use zyflow_sdk::read::PlacedConflict;

use crate::context::Context;
use crate::{Report, present};

/// `checkout status` must stay quick when the cluster is unreachable.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Runs `zyflow conflict`. A list of conflicts leaves out the settled records, so it points to them.
pub(crate) async fn run_conflict(context: &Context, command: ConflictCommand) -> Result<Report> {
    let scope = if let ConflictCommand::List(args) = &command { Some(args.scope.clone()) } else { None };
    let report = present::run(context, conflict::run, command).await?;
    if let Some(scope) = scope.filter(|_| context.is_for_people()) {
        let count = recent(context, &scope).await.len();
        if count > 0 {
            context.remark(&hint(count));
        }
    }
    Ok(report)
}

/// Empty if the cluster can't say.
pub(crate) async fn recent(context: &Context, scope: &Scope) -> Vec<PlacedConflict> {
    let query = async { overwrite::recent(&context.caller()?, scope).await };
    let Ok(Ok(found)) = tokio::time::timeout(TIMEOUT, query).await else {
        context.remark("overwritten edits could not be read: try `zyflow conflict overwritten`");
        return Vec::new();
    };
    found.value
}

pub(crate) fn hint(count: usize) -> String {
    format!("{count} overwritten {}: see `zyflow conflict overwritten`", if count == 1 { "edit" } else { "edits" })
}
