//! Serves HTTP on a port, with or without TLS, within limits on connections and on the time that a caller may take.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::ConnectInfo;
use hyper::server::conn::http1;
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, timeout};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::{ServerConfig, crypto::aws_lc_rs};
use tower::ServiceExt;
use tracing::{debug, warn};

use crate::transport::stream::Io;

/// Connections at once: six for each browser that gets events, and as many for programs. Further ones wait.
const CONNECTIONS_MAX: usize = 2_048;

/// How long a handshake may take.
const HANDSHAKE_WITHIN: Duration = Duration::from_secs(10);

/// How long a connection may be without a request: longer than Prometheus and load balancers usually pause.
const REQUEST_WITHIN: Duration = Duration::from_secs(75);

/// How long an answer may lie unread before its connection is closed, and its memory freed.
const UNREAD_MS_MAX: u32 = 30_000;

/// Pause after a connection that can't be accepted.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// How soon a renewed certificate is used.
const RELOAD_AFTER: Duration = Duration::from_mins(1);

/// A certificate for browsers, which somebody else renews.
pub(crate) struct Tls {
    cert: PathBuf,
    key: PathBuf,
    acceptor: TlsAcceptor,
    loaded: Instant,
}

impl Tls {
    pub(crate) fn load(cert: &Path, key: &Path) -> io::Result<Self> {
        let unusable = |path: &Path, error: &dyn std::error::Error| {
            io::Error::other(format!("{} can't be used: {error}", path.display()))
        };
        let chain =
            CertificateDer::pem_file_iter(cert).and_then(Iterator::collect).map_err(|error| unusable(cert, &error))?;
        let secret = PrivateKeyDer::from_pem_file(key).map_err(|error| unusable(key, &error))?;
        let config = ServerConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
            .with_safe_default_protocol_versions()
            .and_then(|builder| builder.with_no_client_auth().with_single_cert(chain, secret))
            .map_err(|error| unusable(cert, &error))?;
        Ok(Self {
            cert: cert.to_owned(),
            key: key.to_owned(),
            acceptor: Arc::new(config).into(),
            loaded: Instant::now(),
        })
    }

    fn acceptor(&mut self) -> TlsAcceptor {
        if self.loaded.elapsed() >= RELOAD_AFTER {
            self.loaded = Instant::now();
            match Self::load(&self.cert, &self.key) {
                Ok(new) => *self = new,
                Err(error) => warn!(%error, "the console keeps its current certificate"),
            }
        }
        self.acceptor.clone()
    }
}

/// Accepts connections until the future is dropped. They end with the runtime.
pub(crate) async fn serve(listener: TcpListener, mut tls: Option<Tls>, router: Router) {
    let places = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    while let Ok(place) = Arc::clone(&places).acquire_owned().await {
        match listener.accept().await {
            Ok((stream, address)) => {
                let serving = connection(stream, tls.as_mut().map(Tls::acceptor), router.clone());
                tokio::spawn(async move {
                    if let Err(error) = serving.await {
                        debug!(%address, %error, "an HTTP connection broke");
                    }
                    drop(place);
                });
            }
            Err(error) => {
                warn!(%error, "a connection can't be accepted");
                sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

async fn connection(stream: TcpStream, tls: Option<TlsAcceptor>, router: Router) -> io::Result<()> {
    stream.set_nodelay(true)?;
    rustix::net::sockopt::set_tcp_user_timeout(&stream, UNREAD_MS_MAX)?;
    let address = stream.peer_addr()?;
    let stream: Box<dyn Io> = match tls {
        Some(tls) => Box::new(timeout(HANDSHAKE_WITHIN, tls.accept(stream)).await??),
        None => Box::new(stream),
    };
    let service = router.map_request(move |mut request: hyper::Request<hyper::body::Incoming>| {
        request.extensions_mut().insert(ConnectInfo(address));
        request
    });
    let mut http = http1::Builder::new();
    http.timer(TokioTimer::new()).header_read_timeout(REQUEST_WITHIN);
    http.serve_connection(TokioIo::new(stream), TowerToHyperService::new(service))
        .with_upgrades()
        .await
        .map_err(io::Error::other)
}
