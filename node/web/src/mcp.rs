//! `/mcp`: the tools of `zyflow mcp` over Streamable HTTP, without sessions, so that each request shows its token and any node can answer.

use std::sync::Arc;

use axum::extract::Request;
use axum::response::{IntoResponse, Response};
use rmcp::transport::streamable_http_server::session::never::NeverSessionManager;
use rmcp::transport::streamable_http_server::{StreamableHttpServerConfig, StreamableHttpService};

use crate::visitor::Visitor;

pub(crate) async fn serve(visitor: Visitor, request: Request) -> Response {
    // The guard has checked host and origin.
    let config = StreamableHttpServerConfig::default()
        .disable_allowed_hosts()
        .with_legacy_session_mode(false)
        .with_json_response(true);
    let server = visitor.hosted.tools().with_identity(&visitor.credential.token.hash());
    let service =
        StreamableHttpService::new(move || Ok(server.clone()), Arc::new(NeverSessionManager::default()), config);
    Box::pin(service.handle(request)).await.into_response()
}
