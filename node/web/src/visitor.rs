//! Who makes a request: a program shows its token in a header, a browser its session in a cookie that no script can read.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderName, header};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::timeout;
use zyflow_commands::Hosted;
use zyflow_sdk::{Client, Code};

use crate::guard::Site;
use crate::refusal::Refusal;
use crate::{Credential, WITHIN, Web};

/// Somebody whose token was accepted.
pub(crate) struct Visitor {
    pub(crate) hosted: Hosted,
    pub(crate) credential: Credential,
    _place: OwnedSemaphorePermit,
}

impl FromRequestParts<Web> for Visitor {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, web: &Web) -> Result<Self, Refusal> {
        let (credential, name) = identify(parts, web).await?;
        let Ok(Ok(place)) = timeout(WITHIN, Arc::clone(&web.working).acquire_owned()).await else {
            return Err(Refusal::new(Code::Overloaded, "this node has too many requests, and did nothing: try again"));
        };
        let (host, shown) = (Arc::clone(&web.host), credential.clone());
        let client = Client::in_process(&web.cluster, move || host.connect(&shown));
        Ok(Self { hosted: Hosted { client, name }, credential, _place: place })
    }
}

/// The token of a request, and whose it is.
pub(crate) async fn identify(parts: &Parts, web: &Web) -> Result<(Credential, String), Refusal> {
    let credential = credential(parts, web).map_err(|reason| Refusal::new(Code::Denied, reason).of_token())?;
    let name = web.host.identify(&credential).await.map_err(|error| Refusal::from(error).of_token())?;
    Ok((credential, name))
}

fn credential(parts: &Parts, web: &Web) -> Result<Credential, String> {
    let site = parts.extensions.get::<Site>().ok_or("the request's host wasn't checked")?;
    let shown = match parts.headers.get(header::AUTHORIZATION).and_then(|value| value.to_str().ok()?.split_once(' ')) {
        Some((scheme, token)) if scheme.eq_ignore_ascii_case("bearer") => Some(token.trim()),
        Some(_) | None => Cookie::session(web, site).read(&parts.headers),
    };
    let shown = shown.ok_or(
        "you aren't signed in: run `zyflow console`, or send a token in the header `authorization: Bearer TOKEN`",
    )?;
    Ok(Credential { token: shown.parse().map_err(|error| format!("{error}"))?, is_near: site.is_near })
}

/// One of our cookies. The name has the cluster's in it, as browsers don't tell ports apart.
pub(crate) struct Cookie {
    name: String,
    attributes: String,
}

impl Cookie {
    pub(crate) fn session(web: &Web, site: &Site) -> Self {
        Self::new(web, site, "session", "Strict")
    }

    /// Holds a secret while the browser is at the provider, from whose page it comes back.
    pub(crate) fn attempt(web: &Web, site: &Site) -> Self {
        Self::new(web, site, "login", "Lax")
    }

    /// Holds why the provider's answer was refused, until the page asks. In the page's address anybody could write that text.
    pub(crate) fn problem(web: &Web, site: &Site) -> Self {
        Self::new(web, site, "problem", "Strict")
    }

    fn new(web: &Web, site: &Site, purpose: &str, same_site: &str) -> Self {
        let (prefix, secure) = if site.origin.starts_with("https:") { ("__Host-", "; Secure") } else { ("", "") };
        Self {
            name: format!("{prefix}zyflow-{}-{purpose}", web.cluster),
            attributes: format!("Path=/; HttpOnly; SameSite={same_site}{secure}"),
        }
    }

    pub(crate) fn read<'h>(&self, headers: &'h HeaderMap) -> Option<&'h str> {
        // Bytes, as the cookies of other programs on this host may be anything.
        let mut pairs =
            headers.get_all(header::COOKIE).iter().flat_map(|line| line.as_bytes().split(|byte| *byte == b';'));
        pairs.find_map(|pair| str::from_utf8(pair).ok()?.trim().strip_prefix(self.name.as_str())?.strip_prefix('='))
    }

    pub(crate) fn set(&self, value: &str, life: Duration) -> (HeaderName, String) {
        (header::SET_COOKIE, format!("{}={value}; Max-Age={}; {}", self.name, life.as_secs(), self.attributes))
    }

    pub(crate) fn remove(&self) -> (HeaderName, String) {
        self.set("", Duration::ZERO)
    }
}
