//! What every request has to pass, so that no other page can use a visitor's browser against the node.
//!
//! The host must be one of ours, which stops a name that somebody has pointed at this machine. The origin, where a browser names one, must be
//! that host, which stops forms, scripts and sockets of other pages, also of those on another port.

use std::net::SocketAddr;
use std::time::Duration;

use axum::body::{Body, HttpBody as _, to_bytes};
use axum::extract::{ConnectInfo, Request, State};
use axum::http::{HeaderValue, header};
use axum::middleware::Next;
use axum::response::Response;
use reqwest::Url;
use tokio::time::timeout;
use zyflow_sdk::Code;
use zyflow_sdk::url::is_loopback;

use crate::refusal::Refusal;
use crate::visitor::identify;
use crate::{BODY_BYTES_MAX, Web};

/// How long the body of a request may take to arrive.
const BODY_WITHIN: Duration = Duration::from_secs(30);

/// Bytes of a body that are read before it is known whose it is.
const STRANGER_BYTES_MAX: u64 = 16 << 10;

/// The page may load its own files and call its own node. No text can become markup or a script.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; \
                      form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'";

const HEADERS: [(&str, &str); 6] = [
    ("content-security-policy", POLICY),
    ("cache-control", "no-store"),
    ("cross-origin-opener-policy", "same-origin"),
    ("cross-origin-resource-policy", "same-origin"),
    ("referrer-policy", "same-origin"),
    ("x-content-type-options", "nosniff"),
];

/// Which port a request came to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Port {
    /// The HTTP port, from this machine.
    Local,
    /// The console's own.
    Public,
}

/// Where a request was sent to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Site {
    /// As a browser writes it: `https://tasks.example.com`.
    pub(crate) origin: String,
    /// Whether the caller is on this machine.
    pub(crate) is_near: bool,
}

impl Site {
    fn of(host: &str, public: Option<&Url>, port: Port) -> Option<Self> {
        let with = |scheme: &str| Url::parse(&format!("{scheme}://{host}")).ok();
        let origin = match port {
            Port::Local => with("http").filter(is_loopback)?.origin(),
            Port::Public => {
                // Debian's configuration of nginx leaves out the port.
                let public = public?;
                let is_ours = public.host_str() == Some(host) || with(public.scheme())?.origin() == public.origin();
                is_ours.then(|| public.origin())?
            }
        };
        Some(Self { origin: origin.ascii_serialization(), is_near: port == Port::Local })
    }
}

pub(crate) async fn check(
    State((web, port)): State<(Web, Port)>,
    request: Request,
    next: Next,
) -> Result<Response, Refusal> {
    let (mut parts, body) = request.into_parts();
    let host = parts.headers.get(header::HOST).and_then(|host| host.to_str().ok()).unwrap_or_default();
    let site = Site::of(host, web.url.as_deref(), port).ok_or_else(|| {
        Refusal::new(
            Code::Denied,
            format!("the console isn't served as `{host}`: use the address in console.url of the node's configuration"),
        )
    })?;
    if parts.headers.get(header::ORIGIN).is_some_and(|origin| *origin != *site.origin) {
        return Err(of_another_page());
    }
    parts.extensions.insert(site);
    if body.size_hint().upper().is_none_or(|bytes| bytes > STRANGER_BYTES_MAX) {
        identify(&parts, &web).await?;
    }
    // Read here, so that a slow sender holds no place among those that are worked on.
    let Ok(Ok(body)) = timeout(BODY_WITHIN, to_bytes(body, BODY_BYTES_MAX)).await else {
        let (mebibytes, time) = (BODY_BYTES_MAX >> 20, BODY_WITHIN.as_secs());
        return Err(Refusal::new(
            Code::Limit,
            format!("a request may have {mebibytes} MiB and take {time} s to arrive: send less"),
        ));
    };
    let mut response = next.run(Request::from_parts(parts, Body::from(body))).await;
    for (name, value) in HEADERS {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    Ok(response)
}

/// Keeps tokens and tasks off the network where a port has no TLS.
pub(crate) async fn only_this_machine(
    ConnectInfo(peer): ConnectInfo<SocketAddr>,
    request: Request,
    next: Next,
) -> Result<Response, Refusal> {
    if !peer.ip().to_canonical().is_loopback() {
        let message = "this port has no TLS, so it serves the console only to its own machine: see [console] in the node's configuration";
        return Err(Refusal::new(Code::Denied, message));
    }
    Ok(next.run(request).await)
}

/// For metrics and health, which monitors call by any name, and no page has to.
pub(crate) async fn no_pages(request: Request, next: Next) -> Result<Response, Refusal> {
    if request.headers().contains_key(header::ORIGIN) {
        return Err(of_another_page());
    }
    Ok(next.run(request).await)
}

fn of_another_page() -> Refusal {
    Refusal::new(
        Code::Denied,
        "this request comes from another site's page, and is refused; a proxy has to pass the header Host on",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_port_answers_only_to_its_own_names() {
        let public = Url::parse("https://tasks.example.com").unwrap();
        for (host, port, expected) in [
            ("Tasks.Example.com:443", Port::Public, Some(("https://tasks.example.com", false))),
            ("tasks.example.com", Port::Local, None),
            ("localhost:9000", Port::Local, Some(("http://localhost:9000", true))),
            ("localhost:9000", Port::Public, None),
            ("tasks.example.com:8443", Port::Public, None),
            ("other.example.com", Port::Public, None),
            ("", Port::Local, None),
        ] {
            let expected = expected.map(|(origin, is_near)| Site { origin: origin.to_owned(), is_near });
            assert_eq!(Site::of(host, Some(&public), port), expected, "{host}");
        }
    }
}
