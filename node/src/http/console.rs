//! Connects the web console (`zyflow-web`) to this node: its ports, its way to the services, and the links that lead to it.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::Path;
use std::sync::Arc;

use futures::future::OptionFuture;
use tokio::io::DuplexStream;
use tokio::net::TcpListener;
use tokio::sync::{mpsc, watch};
use zyflow_api::ApiError;
use zyflow_api::v1::{self, ErrorCode};
use zyflow_crypto::{AccessToken, Connector, Role as Certificate, read_private_file};
use zyflow_machine::record::Role;
use zyflow_web::{Credential, Host, Identity, OidcClient, Provider, Settings, Web};

use crate::auth::accounts::{Accounts, Update};
use crate::auth::{Asker, Looked, Rights};
use crate::config::Config;
use crate::http::port::{self, Tls};
use crate::transport::stream::{ApiStream, Caller};

/// Bytes on their way between the console and the services, each way of a connection.
const PIPE_BYTES: usize = 256 << 10;

/// What the console needs of the configuration, with its files read.
pub(crate) struct Setup {
    settings: Settings,
    tls: Option<Tls>,
}

impl Setup {
    pub(crate) fn load(config: &Config) -> io::Result<Self> {
        let console = &config.console;
        let tls =
            console.cert.as_ref().zip(console.key.as_ref()).map(|(cert, key)| Tls::load(cert, key)).transpose()?;
        let mut provider = None;
        if let Some(oidc) = console.oidc.clone() {
            provider = Some(Provider {
                issuer: oidc.issuer,
                client: client(oidc.client_id, oidc.client_secret_file.as_deref())?,
                device_client: oidc
                    .device_client_id
                    .map(|id| client(id, oidc.device_client_secret_file.as_deref()))
                    .transpose()?,
                client_auth: oidc.client_auth,
                require_hd: oidc.require_hd,
                claim: oidc.claim,
                domain: oidc.domain,
            });
        }
        let url = console.url.as_deref().map(zyflow_web::private_url).transpose().map_err(io::Error::other)?;
        Ok(Self { settings: Settings { cluster: config.node.cluster.clone(), url, provider }, tls })
    }

    /// Serves the HTTP port, with the paths that it has besides, and the console's own port, until the node stops.
    pub(crate) async fn serve(
        self,
        host: NodeHost,
        (http, probe): (TcpListener, Arc<dyn super::Probe>),
        own: Option<TcpListener>,
        mut stopped: watch::Receiver<bool>,
    ) {
        let web = Web::new(self.settings, host);
        let local = port::serve(http, None, web.for_this_machine(super::router(Arc::clone(&probe))));
        let own = OptionFuture::from(
            own.map(|own| port::serve(own, self.tls, web.for_everybody().merge(super::public_router(probe)))),
        );
        tokio::select! {
            _ = futures::future::join(local, own) => {}
            _ = stopped.wait_for(|stop| *stop) => {}
        }
    }
}

fn client(id: String, secret_file: Option<&Path>) -> io::Result<OidcClient> {
    let secret = secret_file.map(read_private_file).transpose().map_err(io::Error::other)?;
    Ok(OidcClient { id, secret: secret.map(|secret| String::from_utf8_lossy(secret.as_ref()).trim().to_owned()) })
}

/// This node, as the console sees it.
pub(crate) struct NodeHost {
    pub(crate) rights: Rights,
    pub(crate) accounts: Accounts,
    /// Where the API server takes its connections from.
    pub(crate) connections: mpsc::Sender<io::Result<ApiStream>>,
    pub(crate) connector: Connector,
}

#[tonic::async_trait]
impl Host for NodeHost {
    async fn identify(&self, shown: &Credential) -> Result<String, ApiError> {
        let (looked, _) = self.rights.look_for(&Asker::showing(&shown.token, shown.is_near)?, Looked::sight).await?;
        Ok(looked.asker.name.clone())
    }

    fn connect(&self, shown: &Credential) -> DuplexStream {
        let (theirs, ours) = tokio::io::duplex(PIPE_BYTES);
        let caller = Caller { holder: None, token: Some(shown.token.clone()), is_near: shown.is_near };
        // Where too many wait, the pipe is closed, and the client tries again.
        drop(self.connections.try_send(Ok(ApiStream::new(ours, caller))));
        theirs
    }

    fn connector(&self) -> &Connector {
        &self.connector
    }

    async fn redeem(&self, link: &Credential) -> Result<AccessToken, ApiError> {
        self.rights.redeem(&link.token, link.is_near).await
    }

    async fn admit(&self, user: &Identity, most: Role) -> Result<AccessToken, ApiError> {
        let Identity { name, issuer, subject } = user;
        self.rights.require_own_role(name).await?;
        let bind = || {
            let mut account = self.accounts.get(name)?;
            if account.subjects.entry(issuer.clone()).or_insert_with(|| subject.clone()) != subject {
                let message = format!(
                    "the name {name} belongs to another account at this provider: an administrator can release it with `zyflow auth end`"
                );
                return Err(ApiError::new(ErrorCode::Denied, message));
            }
            Ok(Update { account, rights: Vec::new(), result: () })
        };
        if self.accounts.is_replicated() {
            self.accounts.update(name, bind).await?;
        }
        self.rights.admit(name, most).await
    }

    async fn sign_out(&self, session: &Credential) -> Result<(), ApiError> {
        self.rights.sign_out(&session.token, session.is_near).await
    }
}

/// Makes links to this node's console.
#[derive(Clone)]
pub(crate) struct Links {
    url: Option<String>,
    /// The HTTP port, where this machine reaches it over loopback.
    local: Option<SocketAddr>,
    /// What others call this machine.
    machine: String,
}

impl Links {
    pub(crate) fn new(config: &Config) -> Self {
        let mut local = config.http.listen;
        match local.ip() {
            IpAddr::V4(Ipv4Addr::UNSPECIFIED) => local.set_ip(Ipv4Addr::LOCALHOST.into()),
            IpAddr::V6(Ipv6Addr::UNSPECIFIED) => local.set_ip(Ipv6Addr::LOCALHOST.into()),
            IpAddr::V4(_) | IpAddr::V6(_) => {}
        }
        let machine = config.api.advertise.rsplit_once(':').unwrap_or_default().0.to_owned();
        Self { url: config.console.url.clone(), local: local.ip().is_loopback().then_some(local), machine }
    }

    pub(crate) async fn make(&self, rights: &Rights, asker: &Asker) -> Result<v1::OpenConsoleResponse, ApiError> {
        let (mut notes, machine, name) = (Vec::new(), &self.machine, &asker.name);
        let url = match (&self.url, self.local) {
            (Some(url), _) => url.trim_end_matches('/').to_owned(),
            (None, Some(local)) => {
                if !asker.is_near {
                    let port = local.port();
                    notes.push(format!(
                        "The link works on {machine} only, as its node has no console.url. From elsewhere, run `ssh -L {port}:{local} {machine}` first."
                    ));
                }
                format!("http://{local}")
            }
            (None, None) => {
                let message = format!(
                    "the console on {machine} has no address: set url and listen in the section [console] of its configuration"
                );
                return Err(ApiError::new(ErrorCode::Precondition, message));
            }
        };
        let (token, until) = rights.make_link(asker).await?;
        let by_name = rights.look(&Asker::known(name, Certificate::Client)).ok().map(|looked| looked.allowed.cluster);
        if by_name != Some(rights.look(asker)?.allowed.cluster) {
            notes.push(format!("To be an administrator in the console too, run `zyflow auth grant {name} admin`."));
        }
        notes.extend(zyflow_web::left_out().map(str::to_owned));
        // Browsers send no fragment, so the secret stands in no log of a proxy, and a chat's preview doesn't use it up.
        Ok(v1::OpenConsoleResponse { link: format!("{url}/#{token}"), expires_ms: until.0, notes })
    }
}
