//! This node's certificate while it runs: read again when its files change, renewed before it ends.
//!
//! ```text
//!   files of the configuration ──┐  whichever is newer
//!   renewed.pem in the data  ────┴─▶ [TlsMaterial] ─▶ next connection, either way; those that are open stay
//!        ▲
//!        └── from a third of its life before the end on: asked of the nodes that have the CA's key
//! ```
//! The files of the configuration are never written: they are their owner's, and a service may not write there. A renewed certificate has the
//! same key.

use std::fs;
use std::io::{self};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use tonic::transport::{Endpoint, Uri};
use tracing::{info, warn};
use zyflow_api::v1;
use zyflow_api::v1::admin_client::AdminClient;
use zyflow_api::v1::join_client::JoinClient;
use zyflow_crypto::join::{AuthorityError, renewal_request};
use zyflow_crypto::tls::ReloadError;
use zyflow_crypto::{
    Acceptor, ConnectError, Connector, TlsError, TlsFiles, TlsMaterial, Validity, connect_without_certificate,
};
use zyflow_raft::Consensus;
use zyflow_stdx::atomic_file::{self, Staged};
use zyflow_stdx::error_chain;

use crate::config::Config;
use crate::pki::issuer::Issuer;

/// The renewed certificate, in the data folder.
const RENEWED_FILE: &str = "renewed.pem";

/// How often the files are looked at, at least. Those of certificates with short lives are looked at more often.
const LOOK_MAX: Duration = Duration::from_secs(30);
/// And at most.
const LOOK_MIN: Duration = Duration::from_millis(500);

/// How long to wait after a renewal that failed, at most.
const RETRY_MAX: Duration = Duration::from_hours(1);

/// How long a node may take to renew a certificate.
const ANSWER_WITHIN: Duration = Duration::from_secs(10);

/// Why there is no new certificate.
#[derive(Debug, thiserror::Error)]
pub enum RenewError {
    /// Nobody could be asked.
    #[error(
        "the configuration names no node that has the CA's key: set `tls.renew`, or replace the certificate by hand"
    )]
    Nobody,
    /// What has to be shown for it.
    #[error(transparent)]
    Own(#[from] AuthorityError),
    /// A node can't be reached.
    #[error("{0}")]
    Connect(#[from] ConnectError),
    /// A node refused, or its connection broke.
    #[error("{address}: {reason}")]
    Refused {
        /// Which.
        address: String,
        /// Why.
        reason: String,
    },
    /// What came back can't be used.
    #[error("the renewed certificate can't be used: {0}")]
    Certificate(#[from] TlsError),
    /// It can't be kept.
    #[error("{path}: {source}")]
    File {
        /// The file.
        path: PathBuf,
        /// What the system said.
        source: io::Error,
    },
}

/// The certificate is another node's, or nobody's who may be a node.
#[derive(Debug, thiserror::Error)]
#[error("the certificate {path} is for {found}, not for {expected}: make one for this node with certificates.sh")]
pub struct OwnerError {
    /// The file.
    path: PathBuf,
    /// What it says.
    found: String,
    /// What the configuration says.
    expected: String,
}

/// Refuses a certificate that isn't that of the configured node.
///
/// # Errors
/// Whose it is.
pub fn check_owner(config: &Config, material: &TlsMaterial) -> Result<(), OwnerError> {
    let found = material.identity();
    if found.role.is_node() && found.node_id == config.node.id {
        return Ok(());
    }
    let node = |id, cluster: &str| format!("node {id} of {cluster}");
    let found = if found.role.is_node() { node(found.node_id, &found.cluster) } else { found.to_string() };
    let expected = node(config.node.id, &config.node.cluster);
    Err(OwnerError { path: config.tls.cert.clone(), found, expected })
}

/// Where the certificate is and who renews it.
#[derive(Clone, Debug)]
pub struct Source {
    files: TlsFiles,
    cluster: String,
    renewed: PathBuf,
    renew: Vec<String>,
}

impl Source {
    /// As the configuration has it.
    #[must_use]
    pub fn new(config: &Config) -> Self {
        let files = TlsFiles { ca: config.tls.ca.clone(), cert: config.tls.cert.clone(), key: config.tls.key.clone() };
        let (cluster, renewed) = (config.node.cluster.clone(), config.node.data.join(RENEWED_FILE));
        Self { files, cluster, renewed, renew: config.tls.renew.clone() }
    }

    /// The files to use now: the renewed certificate where it is newer than the configured one and has its key. A certificate of a new CA that is
    /// put in place by hand is newer than what was renewed before.
    fn current(&self) -> TlsFiles {
        let renewed = TlsFiles { cert: self.renewed.clone(), ..self.files.clone() };
        let from = |path: &Path| Validity::of(path).map(|validity| validity.from).ok();
        let is_newer =
            from(&renewed.cert).is_some_and(|renewed| from(&self.files.cert).is_none_or(|own| own < renewed));
        let is_usable = is_newer
            && match TlsMaterial::load(&renewed, Some(&self.cluster)) {
                Ok(_) | Err(TlsError::Expired { .. }) => true,
                Err(_) => false,
            };
        if is_usable { renewed } else { self.files.clone() }
    }

    /// Reads the certificate.
    ///
    /// # Errors
    /// It can't be used.
    pub fn load(&self) -> Result<TlsMaterial, TlsError> {
        TlsMaterial::load(&self.current(), Some(&self.cluster))
    }

    /// The same at the start, where one that is over is renewed first.
    ///
    /// # Errors
    /// It can't be used.
    pub async fn load_or_renew(&self, issuer: Option<&Issuer>) -> Result<TlsMaterial, TlsError> {
        match self.load() {
            Err(over @ TlsError::Expired { what: "certificate", .. }) => match self.renew(issuer).await {
                Ok(()) => self.load(),
                Err(error) => {
                    warn!(error = %error_chain(&error), "the certificate has expired and wasn't renewed");
                    Err(over)
                }
            },
            loaded => loaded,
        }
    }

    /// Has the certificate renewed, here or by the first node that does it.
    ///
    /// # Errors
    /// Why the last one didn't.
    async fn renew(&self, issuer: Option<&Issuer>) -> Result<(), RenewError> {
        let current = self.current();
        let (certificate, request) = renewal_request(&current.cert, &current.key)?;
        if let Some(issuer) = issuer {
            let authority = issuer.authority()?;
            let renewed = authority.renew(authority.check_renewal(&certificate, &request)?)?;
            return self.keep(&renewed);
        }
        let mut last = RenewError::Nobody;
        let members = fs::read_to_string(self.members_file()).unwrap_or_default();
        for address in self.renew.iter().map(String::as_str).chain(members.lines()) {
            let request = v1::RenewRequest { certificate: certificate.clone(), request: request.clone() };
            match self.ask(address, request).await {
                Ok(renewed) => return self.keep(&renewed),
                Err(error) => last = error,
            }
        }
        Err(last)
    }

    async fn ask(&self, address: &str, request: v1::RenewRequest) -> Result<String, RenewError> {
        let refused = |reason: String| RenewError::Refused { address: address.to_owned(), reason };
        let stream = connect_without_certificate(address, &self.cluster, &self.files.ca).await?;
        let endpoint =
            Endpoint::from_shared(format!("http://{address}")).map_err(|error| refused(error.to_string()))?;
        let stream = Arc::new(Mutex::new(Some(TokioIo::new(stream))));
        // The connection is there already; for one call no other is made.
        let connector = tower::service_fn(move |_: Uri| {
            let stream = stream.lock().take();
            std::future::ready(stream.ok_or_else(|| io::Error::from(io::ErrorKind::NotConnected)))
        });
        let asking = async {
            let channel =
                endpoint.connect_with_connector(connector).await.map_err(|error| refused(error_chain(&error)))?;
            let answer = if self.renew.iter().any(|join| join == address) {
                JoinClient::new(channel).renew(request).await.map(|answer| answer.into_inner().certificate)
            } else {
                let v1::RenewRequest { certificate, request } = request;
                let request = v1::RenewCertificateRequest { certificate, request };
                AdminClient::new(channel).renew_certificate(request).await.map(|answer| answer.into_inner().certificate)
            };
            answer.map_err(|status| refused(status.message().to_owned()))
        };
        timeout(ANSWER_WITHIN, asking).await.map_err(|_| refused("no answer in time".to_owned()))?
    }

    /// Keeps a renewed certificate, if it is one for this node.
    fn keep(&self, pem: &str) -> Result<(), RenewError> {
        let failed = |source| RenewError::File { path: self.renewed.clone(), source };
        let file = Staged::new(&self.renewed, pem.as_bytes()).map_err(failed)?;
        let files = TlsFiles { cert: file.path().to_owned(), ..self.files.clone() };
        TlsMaterial::load(&files, Some(&self.cluster))?;
        file.replace().map_err(failed)
    }

    /// Stores the other members' API addresses, for a start with an expired certificate.
    fn remember_members(&self, consensus: &Consensus) {
        let mut status = consensus.status();
        status.api_addresses.remove(&status.node_id);
        let text = status.api_addresses.into_values().collect::<Vec<_>>().join("\n");
        if fs::read_to_string(self.members_file()).unwrap_or_default() != text
            && let Err(error) = atomic_file::replace(&self.members_file(), text.as_bytes())
        {
            warn!(%error, "cannot store the addresses for certificate renewal");
        }
    }

    fn members_file(&self) -> PathBuf {
        self.renewed.with_file_name("renewal-addresses")
    }

    /// What the files hold, so that a change shows.
    fn fingerprint(&self) -> [u8; 32] {
        let mut hasher = blake3::Hasher::new();
        for path in [&self.files.ca, &self.files.cert, &self.files.key, &self.renewed] {
            hasher.update(&fs::read(path).unwrap_or_default());
            hasher.update(b"\0");
        }
        *hasher.finalize().as_bytes()
    }
}

/// Watches over the certificate of a running node.
pub struct Certificates {
    source: Source,
    acceptor: Acceptor,
    connector: Connector,
    issuer: Option<Arc<Issuer>>,
    validity: watch::Sender<Validity>,
}

impl Certificates {
    /// Of a node that has begun with that material.
    #[must_use]
    pub fn new(source: Source, material: TlsMaterial, issuer: Option<Arc<Issuer>>) -> Self {
        let validity = watch::Sender::new(material.validity());
        Self {
            source,
            acceptor: Acceptor::new(material.clone()),
            connector: Connector::new(material),
            issuer,
            validity,
        }
    }

    /// Accepts with the certificate of the moment.
    #[must_use]
    pub fn acceptor(&self) -> Acceptor {
        self.acceptor.clone()
    }

    /// Connects with the certificate of the moment.
    #[must_use]
    pub fn connector(&self) -> Connector {
        self.connector.clone()
    }

    /// How long the certificate of the moment is good.
    #[must_use]
    pub fn validity(&self) -> watch::Receiver<Validity> {
        self.validity.subscribe()
    }

    /// Watches until the node stops. SIGHUP makes it look at once.
    pub async fn keep(self, consensus: Consensus, mut stopped: watch::Receiver<bool>) {
        let mut hangup = signal(SignalKind::hangup()).ok();
        let (mut known, mut next_try) = (self.source.fingerprint(), Instant::now());
        loop {
            let validity = *self.validity.borrow();
            let pause = (validity.life() / 60).clamp(LOOK_MIN, LOOK_MAX);
            let hung_up = async {
                match &mut hangup {
                    Some(hangup) => drop(hangup.recv().await),
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                _ = stopped.wait_for(|stop| *stop) => return,
                () = hung_up => info!("reading the certificates again on request"),
                () = sleep(pause) => {}
            }
            if self.issuer.is_none() {
                self.source.remember_members(&consensus);
            }
            if validity.is_due(SystemTime::now()) && Instant::now() >= next_try {
                next_try = Instant::now() + (validity.life() / 90).min(RETRY_MAX);
                if let Err(error) = self.source.renew(self.issuer.as_deref()).await {
                    let days_left = validity.left(SystemTime::now()).as_secs() / (24 * 60 * 60);
                    warn!(days_left, error = %error_chain(&error), "the certificate of this node expires soon and wasn't renewed");
                }
            }
            let found = self.source.fingerprint();
            if found != known {
                known = found;
                self.reload();
            }
        }
    }

    fn reload(&self) {
        let material = match self.source.load() {
            Ok(material) => material,
            Err(error) => {
                return warn!(error = %error_chain(&error), "the certificates have changed and can't be used: the old ones stay");
            }
        };
        let validity = material.validity();
        let reloaded: Result<(), ReloadError> =
            self.acceptor.reload(material.clone()).and_then(|()| self.connector.reload(material));
        match reloaded {
            Ok(()) => {
                let days = validity.left(SystemTime::now()).as_secs() / (24 * 60 * 60);
                self.validity.send_replace(validity);
                info!(days, "the certificates were read again");
            }
            Err(error) => warn!(%error, "the changed certificates were rejected"),
        }
    }
}
