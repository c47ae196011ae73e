//! A node's HTTP services: the console, `/api/v1`, MCP and the legacy API.
//!
//! ```text
//!   request ─▶ guard: host, origin ─▶ visitor: cookie or token ─▶ zyflow-ops ─▶ the node's gRPC services, over a pipe
//! ```
//! This crate is a client of the node that it runs in. Each caller gets a connection that carries their token, so the
//! gRPC services check all permissions. Any node can serve any request: only the legacy API's active project is local.

mod assets;
mod commands;
mod events;
mod guard;
mod legacy_api;
mod login;
mod mcp;
mod nodes;
mod oidc;
mod refusal;
mod v1;
mod visitor;

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::DefaultBodyLimit;
use axum::middleware::{from_fn, from_fn_with_state};
use axum::routing::{any, get, post};
use reqwest::Url;
use tokio::io::DuplexStream;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use zyflow_api::ApiError;
use zyflow_crypto::{AccessToken, Connector};
use zyflow_machine::record::Role;
use zyflow_sdk::Code;

pub use assets::left_out;
pub use oidc::{ClientAuth, Identity, OidcClient, Provider};
use refusal::Refusal;
pub use zyflow_sdk::url::private_url;

/// How long a session lasts: a working day.
pub const SESSION_LIFE: Duration = Duration::from_hours(12);

/// Bytes of a request: more than the longest line or note takes in JSON.
const BODY_BYTES_MAX: usize = 2 << 20;

/// Requests of visitors that are worked on at once; each may hold a list of 20,000 tasks. Others wait.
const WORKING_MAX: usize = 16;

/// Streams of events at once: three quarters of the node's watches, so that `zyflow log` still gets one.
const STREAMS_MAX: usize = 192;

/// How long a call of the cluster may take.
const WITHIN: Duration = Duration::from_secs(10);

/// What the configuration says.
pub struct Settings {
    /// The cluster's name.
    pub cluster: String,
    /// What people on other machines open.
    pub url: Option<Url>,
    /// Who names people that have no certificate.
    pub provider: Option<Provider>,
}

/// A token that somebody has shown, and that nobody has checked yet.
#[derive(Clone, Debug)]
pub struct Credential {
    /// The token.
    pub token: AccessToken,
    /// Whether they are on this machine.
    pub is_near: bool,
}

/// The node that serves. It is a trait because the node depends on this crate.
#[tonic::async_trait]
pub trait Host: Send + Sync + 'static {
    /// Whose token this is, if it lets them see anything.
    async fn identify(&self, shown: &Credential) -> Result<String, ApiError>;
    /// A connection to the node's services, on which each call is made with this token.
    fn connect(&self, shown: &Credential) -> DuplexStream;
    /// How other nodes are called, with this node's certificate.
    fn connector(&self) -> &Connector;
    /// Replaces a link by a session.
    async fn redeem(&self, link: &Credential) -> Result<AccessToken, ApiError>;
    /// A session for a person whom the provider has named, with no role above `most`.
    async fn admit(&self, user: &Identity, most: Role) -> Result<AccessToken, ApiError>;
    /// Ends a session.
    async fn sign_out(&self, session: &Credential) -> Result<(), ApiError>;
}

/// The console of one node. Clones share it.
#[derive(Clone)]
pub struct Web {
    cluster: Arc<str>,
    url: Option<Arc<Url>>,
    oidc: Option<Arc<oidc::Oidc>>,
    host: Arc<dyn Host>,
    working: Arc<Semaphore>,
    streams: Arc<Semaphore>,
    active: legacy_api::ActiveProjects,
}

impl Web {
    /// The console of `host`.
    pub fn new(settings: Settings, host: impl Host) -> Self {
        Self {
            cluster: settings.cluster.into(),
            url: settings.url.map(Arc::new),
            oidc: settings.provider.map(|provider| Arc::new(oidc::Oidc::new(provider))),
            host: Arc::new(host),
            working: Arc::new(Semaphore::new(WORKING_MAX)),
            streams: Arc::new(Semaphore::new(STREAMS_MAX)),
            active: legacy_api::active_projects(),
        }
    }

    /// The paths of a port without TLS: other machines get `probes` and nothing else. Requests must carry their `ConnectInfo`.
    pub fn for_this_machine(&self, probes: Router) -> Router {
        self.router(guard::Port::Local)
            .route_layer(from_fn(guard::only_this_machine))
            .merge(probes.route_layer(from_fn(guard::no_pages)))
    }

    /// The paths of the console's own port.
    pub fn for_everybody(&self) -> Router {
        self.router(guard::Port::Public)
    }

    /// A place for a stream of events, to be held as long as that runs.
    fn place_for_stream(&self) -> Result<OwnedSemaphorePermit, Refusal> {
        let full = |_| {
            Refusal::new(
                Code::Overloaded,
                format!("this node already sends events to {STREAMS_MAX} browsers and sockets: use another node"),
            )
        };
        Arc::clone(&self.streams).try_acquire_owned().map_err(full)
    }

    fn router(&self, port: guard::Port) -> Router {
        assets::router()
            .route("/login", get(login::ways))
            .route("/login/link", post(login::by_link))
            .route("/login/oidc", get(login::to_provider))
            .route("/login/oidc/callback", get(login::from_provider))
            .route("/login/device", post(login::begin_device))
            .route("/login/device/token", post(login::finish_device))
            .route("/logout", post(login::sign_out))
            .route("/api/command", post(commands::run))
            .route("/api/details/{task}", get(commands::details))
            .route("/api/events", get(events::stream))
            .route("/api/nodes", get(nodes::list))
            .route("/api/joins", post(nodes::joins))
            .merge(v1::router())
            .merge(legacy_api::router())
            .route("/mcp", any(mcp::serve))
            .route_layer(DefaultBodyLimit::max(BODY_BYTES_MAX))
            .route_layer(from_fn_with_state((self.clone(), port), guard::check))
            .with_state(self.clone())
    }
}

/// The address of a view of the console at `url`.
#[must_use]
pub fn link(url: &str, query: &[(&str, &str)]) -> Option<String> {
    Url::parse_with_params(url, query).ok().map(String::from)
}
