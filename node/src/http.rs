//! The plain HTTP port: `/metrics`, `/healthz`, `/readyz`. They show no contents of any project and take no input. Where the configuration says
//! so, metrics take a token as well.
//!
//! `/healthz` says whether the process should be restarted: once a part of it has failed for good. `/readyz` says whether it should be sent
//! requests: only while a write can commit. Neither asks other nodes, so a slow peer never makes this node look ill.

pub(crate) mod console;
pub(crate) mod port;

use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::{Router, extract::State, routing::get};
use std::sync::Arc;

/// What the port answers from.
pub trait Probe: Send + Sync + 'static {
    /// The metrics in Prometheus' text format.
    fn metrics(&self) -> String;
    /// Why whoever shows this token, or none, may not see them; `None` = they may.
    fn refuse(&self, token: Option<&str>) -> Option<String>;
    /// Why the process has to be restarted, or `None` if it hasn't.
    fn failed(&self) -> Option<String>;
    /// Why the node isn't ready, or `None` if it is.
    fn unready(&self) -> Option<String>;
}

/// The three paths.
pub fn router(probe: Arc<dyn Probe>) -> Router {
    Router::new()
        .route("/metrics", get(metrics))
        .route("/healthz", get(healthy))
        .route("/readyz", get(ready))
        .with_state(probe)
}

/// For load balancers, on the console's port. The reasons, which can name files and addresses, are left out.
fn public_router(probe: Arc<dyn Probe>) -> Router {
    Router::new()
        .route("/healthz", get(async |probe| healthy(probe).await.status()))
        .route("/readyz", get(async |probe| ready(probe).await.status()))
        .with_state(probe)
}

async fn metrics(State(probe): State<Arc<dyn Probe>>, headers: HeaderMap) -> Response {
    let shown = headers.get(header::AUTHORIZATION).and_then(|value| value.to_str().ok());
    match probe.refuse(shown.and_then(|shown| shown.strip_prefix("Bearer "))) {
        Some(reason) => (StatusCode::FORBIDDEN, format!("{reason}\n")).into_response(),
        None => ([("content-type", "text/plain; version=0.0.4")], probe.metrics()).into_response(),
    }
}

async fn healthy(State(probe): State<Arc<dyn Probe>>) -> Response {
    said("ok", probe.failed().map(|reason| format!("failed: {reason}")).as_deref())
}

async fn ready(State(probe): State<Arc<dyn Probe>>) -> Response {
    said("ready", probe.unready().as_deref())
}

/// 200 and `well`, or 503 and what is wrong.
fn said(well: &str, wrong: Option<&str>) -> Response {
    let status = if wrong.is_none() { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    (status, format!("{}\n", wrong.unwrap_or(well))).into_response()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A node that has failed, or not, and isn't ready in either case.
    struct Node(Option<&'static str>);

    impl Probe for Node {
        fn metrics(&self) -> String {
            String::new()
        }

        fn refuse(&self, _token: Option<&str>) -> Option<String> {
            None
        }

        fn failed(&self) -> Option<String> {
            self.0.map(ToOwned::to_owned)
        }

        fn unready(&self) -> Option<String> {
            Some("no leader".to_owned())
        }
    }

    #[tokio::test]
    async fn a_node_that_failed_is_to_be_restarted_and_one_without_a_leader_is_not() {
        for (failure, health) in [(None, StatusCode::OK), (Some("the log failed"), StatusCode::SERVICE_UNAVAILABLE)] {
            let node: Arc<dyn Probe> = Arc::new(Node(failure));
            assert_eq!(healthy(State(Arc::clone(&node))).await.status(), health);
            assert_eq!(ready(State(node)).await.status(), StatusCode::SERVICE_UNAVAILABLE);
        }
    }
}
