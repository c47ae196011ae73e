//! TCP connections through the proxy that `HTTPS_PROXY` and `NO_PROXY` select.

use std::io;
use std::time::Duration;

use hyper::Uri;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::client::legacy::connect::proxy::Tunnel;
use hyper_util::client::proxy::matcher::Matcher;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tower::ServiceExt as _;
use zyflow_stdx::error_chain;

/// Connects to `HOST:PORT`. If the proxy opens no tunnel within `patience`, it connects directly: many proxies refuse
/// internal addresses and other ports than 443.
pub(super) async fn connect(address: &str, patience: Duration) -> io::Result<TcpStream> {
    let target = format!("https://{address}").parse::<Uri>().ok();
    let Some((proxy, target)) = target.and_then(|target| Some((Matcher::from_env().intercept(&target)?, target)))
    else {
        return TcpStream::connect(address).await;
    };
    let mut tunnel = Tunnel::new(proxy.uri().clone(), HttpConnector::new());
    if let Some(credentials) = proxy.basic_auth() {
        tunnel = tunnel.with_auth(credentials.clone());
    }
    let problem = match timeout(patience, Box::pin(tunnel.oneshot(target))).await {
        Ok(Ok(stream)) => return Ok(stream.into_inner()),
        Ok(Err(error)) => error_chain(&error),
        Err(elapsed) => elapsed.to_string(),
    };
    let direct = timeout(patience / 2, TcpStream::connect(address)).await.unwrap_or_else(|late| Err(late.into()));
    direct
        .map_err(|error| io::Error::new(error.kind(), format!("{error}; through the proxy {}: {problem}", proxy.uri())))
}
