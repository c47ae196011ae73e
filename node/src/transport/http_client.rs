//! The HTTP client for the outside services that the configuration names.

use std::time::Duration;

use reqwest::{ClientBuilder, RequestBuilder, StatusCode};
use zyflow_stdx::error_chain;

/// A client for `address`. Requests carry secrets, so it follows no redirect, and uses a proxy only for HTTPS.
pub(crate) fn builder(address: &str, timeout: Duration) -> ClientBuilder {
    let builder = reqwest::Client::builder()
        .redirect(reqwest::redirect::Policy::none())
        .timeout(timeout)
        .user_agent(concat!("zyflow/", env!("CARGO_PKG_VERSION")));
    // Plain HTTP must work on a machine without root certificates.
    if address.starts_with("http:") { builder.no_proxy().tls_certs_only([]) } else { builder }
}

/// Sends a request and reads a response of limited size. The error omits the URL, which may be a secret.
pub(crate) async fn send(request: RequestBuilder, bytes_max: usize) -> Result<(StatusCode, Vec<u8>), String> {
    let failed = |error: reqwest::Error| error_chain(&error.without_url());
    let mut response = request.send().await.map_err(failed)?;
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await.map_err(failed)? {
        if body.len() + chunk.len() > bytes_max {
            return Err(format!(
                "length limit exceeded: the response ({}) has over {bytes_max} bytes",
                response.status()
            ));
        }
        body.extend(chunk);
    }
    Ok((response.status(), body))
}
