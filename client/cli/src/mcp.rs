//! `zyflow mcp`: serves the tools of `zyflow-mcp` on standard input and output.

use std::time::Duration;

use clap::Args;
use rmcp::ServiceExt;
use zyflow_commands::options::Global;
use zyflow_ops::{Code, Failure, Result, Worker};

use crate::{Context, Output, Report, workspace};

#[derive(Debug, Args)]
pub(super) struct McpArgs {
    /// How long claims outlast this process. They are renewed while it runs.
    #[arg(long, value_name = "TIME", default_value = "1h", value_parser = zyflow_commands::options::duration)]
    lease: Duration,
}

/// Serves one agent until it closes its end.
pub(super) async fn serve(context: &Context, args: McpArgs) -> Result<Report> {
    // Says at once what is wrong with the profile, instead of with each tool.
    let first = context.caller()?;
    let (id, _lock) = workspace::exclusive_worker_id(&first.worker.id);
    let workspace = workspace::with_project(&first).await;
    drop(first);
    let failed = |reason: String| Failure::new(Code::File, format!("the MCP server failed: {reason}"));
    let context = Context::new(Global { at: None, ..context.global.clone() });
    let connect = move || {
        let mut caller = context.caller()?;
        (caller.worker, caller.workspace) = (Worker { id: id.clone(), by_name: false }, workspace.clone());
        Ok(caller)
    };
    let server = zyflow_mcp::Server::new(connect).with_lease(args.lease);
    let running =
        Box::pin(server.clone().serve(rmcp::transport::stdio())).await.map_err(|error| failed(error.to_string()))?;
    tokio::select! {
        ended = running.waiting() => drop(ended.map_err(|error| failed(error.to_string()))?),
        () = server.renew_claims() => {}
    }
    Ok(Output::Nothing.into())
}
