//! The section `[console]` of the configuration.

use std::net::SocketAddr;
use std::path::PathBuf;

use serde::Deserialize;
use zyflow_web::private_url;

/// How other machines reach the console. This machine always does, on the HTTP port.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Console {
    /// What people open, `https://HOST[:PORT]`.
    pub url: Option<String>,
    /// A port of its own, `IP:PORT`.
    pub listen: Option<SocketAddr>,
    /// The certificate of that port, with its chain. Without one, a proxy has to add TLS.
    pub cert: Option<PathBuf>,
    /// The key of `cert`.
    pub key: Option<PathBuf>,
    /// Signing in without a certificate.
    pub oidc: Option<Oidc>,
}

/// An `OpenID` provider that says who somebody is.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Oidc {
    /// The provider, exactly as its tokens name it.
    pub issuer: String,
    /// What the provider calls the console.
    pub client_id: String,
    /// The file with the client's secret, mode 0600.
    pub client_secret_file: Option<PathBuf>,
    /// How the secret is sent, if the provider's metadata misleads.
    pub client_auth: Option<zyflow_web::ClientAuth>,
    /// Another client, for `zyflow login`.
    pub device_client_id: Option<String>,
    /// The file with that client's secret.
    pub device_client_secret_file: Option<PathBuf>,
    /// Whether the claim `hd` must be `domain`. By default, only at Google.
    pub require_hd: Option<bool>,
    /// The claim that names a person.
    #[serde(default = "Oidc::claim")]
    pub claim: String,
    /// The claim has to end with `@` and this; the name is what stands before.
    pub domain: Option<String>,
}

impl Oidc {
    fn claim() -> String {
        "email".to_owned()
    }
}

impl Console {
    pub(super) fn files(&mut self) -> impl Iterator<Item = &mut PathBuf> {
        let secrets =
            self.oidc.iter_mut().flat_map(|oidc| [&mut oidc.client_secret_file, &mut oidc.device_client_secret_file]);
        [&mut self.cert, &mut self.key].into_iter().chain(secrets).flatten()
    }

    pub(super) fn check(&self) -> Result<(), (&'static str, String)> {
        match &self.url {
            Some(url) if private_url(url).map_err(|reason| ("console.url", reason))?.path() != "/" => {
                return Err((
                    "console.url",
                    format!("`{url}`: write https://HOST or https://HOST:PORT, without a path"),
                ));
            }
            None if self.listen.is_some() => {
                return Err(("console.url", "write the address that people open to reach console.listen".to_owned()));
            }
            Some(_) if self.listen.is_none() => {
                return Err(("console.listen", "write the port that serves console.url, or its proxy".to_owned()));
            }
            Some(_) | None => {}
        }
        if self.cert.is_some() != self.key.is_some() || (self.cert.is_some() && self.listen.is_none()) {
            return Err(("console.cert", "give console.listen, console.cert and console.key together".to_owned()));
        }
        let Some(oidc) = &self.oidc else { return Ok(()) };
        private_url(&oidc.issuer).map_err(|reason| ("console.oidc.issuer", reason))?;
        if oidc.device_client_secret_file.is_some() && oidc.device_client_id.is_none() {
            return Err(("console.oidc.device_client_id", "name the client that the secret belongs to".to_owned()));
        }
        if (oidc.claim == "email" || oidc.require_hd == Some(true)) && oidc.domain.is_none() {
            return Err((
                "console.oidc.domain",
                "name the domain of your users' email addresses, such as example.com".to_owned(),
            ));
        }
        Ok(())
    }
}
