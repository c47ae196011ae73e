//! The settings of an `OpenID` provider, with the defaults that Google and Entra need.

use serde::Deserialize;

pub(super) const GOOGLE: &str = "https://accounts.google.com";
const ENTRA: &str = "https://login.microsoftonline.com/";

/// An `OpenID` provider, and how its claims become names.
#[derive(Default)]
pub struct Provider {
    /// The provider, exactly as its tokens name it.
    pub issuer: String,
    /// The console's client.
    pub client: OidcClient,
    /// The client of the device flow, if that is another one.
    pub device_client: Option<OidcClient>,
    /// `None` chooses by the provider's metadata.
    pub client_auth: Option<ClientAuth>,
    /// The claim that names a user.
    pub claim: String,
    /// The claim must be the name, `@` and this domain.
    pub domain: Option<String>,
    /// Whether the claim `hd` must be `domain`. `None` requires it at Google.
    pub require_hd: Option<bool>,
}

/// An application that is registered at the provider.
#[derive(Default)]
pub struct OidcClient {
    /// Its id.
    pub id: String,
    /// A public client has none.
    pub secret: Option<String>,
}

/// How a client sends its secret.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ClientAuth {
    /// In the `Authorization` header.
    ClientSecretBasic,
    /// In the form.
    ClientSecretPost,
}

/// A user whom the provider has authenticated.
pub struct Identity {
    /// The user's name in the cluster.
    pub name: String,
    /// The provider.
    pub issuer: String,
    /// The provider's permanent id of the account.
    pub subject: String,
}

impl Provider {
    pub(super) fn device_client(&self) -> &OidcClient {
        self.device_client.as_ref().unwrap_or(&self.client)
    }

    /// RFC 8628 has no PKCE, but Keycloak can require it. Google refuses a verifier that it doesn't expect.
    pub(super) fn takes_pkce_for_devices(&self) -> bool {
        self.issuer != GOOGLE
    }

    /// Google and Entra document only the form for their device flows.
    pub(super) fn client_auth(&self, supported: &[String]) -> ClientAuth {
        let supports = |method| supported.iter().any(|each| each == method);
        let needs_post = self.issuer == GOOGLE
            || self.issuer.starts_with(ENTRA)
            || (supports("client_secret_post") && !supports("client_secret_basic"));
        self.client_auth.unwrap_or(if needs_post {
            ClientAuth::ClientSecretPost
        } else {
            ClientAuth::ClientSecretBasic
        })
    }

    /// The required `hd`. A private Google account can have a verified company address, but has no `hd`.
    pub(super) fn hosted_domain(&self) -> Option<&str> {
        self.domain
            .as_deref()
            .filter(|domain| self.require_hd.unwrap_or(self.issuer == GOOGLE && *domain != "gmail.com"))
    }
}
