//! `zyflow mcp`: serves the tools of `zyflow-mcp` on standard input and output.

use rmcp::ServiceExt;
use zyflow_commands::options::Global;
use zyflow_ops::{Code, Failure, Result};

use crate::{Context, Output, Report};

/// Serves one agent until it closes its end.
pub(super) async fn serve(context: &Context) -> Result<Report> {
    // Says at once what is wrong with the profile, instead of with each tool.
    context.profile()?;
    let failed = |reason: String| Failure::new(Code::File, format!("the agent can't be served: {reason}"));
    let context = Context::new(Global { at: None, ..context.global.clone() });
    let server = zyflow_mcp::Server::new(move || context.caller());
    let running = Box::pin(server.serve(rmcp::transport::stdio())).await.map_err(|error| failed(error.to_string()))?;
    running.waiting().await.map_err(|error| failed(error.to_string()))?;
    Ok(Output::Nothing.into())
}
