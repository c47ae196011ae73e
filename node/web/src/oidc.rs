//! Asks an `OpenID` provider who somebody is: by the authorization code flow with PKCE (RFC 7636), or by the device flow (RFC 8628).
//!
//! The provider's addresses and keys are read for each sign-in, which is rare: new keys need no care, and a node starts without the provider.

mod claims;
mod provider;

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine as _};
use reqwest::{RequestBuilder, Url};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use sha2::{Digest, Sha256};
use tokio::sync::Semaphore;
use zyflow_sdk::Code;
use zyflow_sdk::url::{failure_of, private_url};

pub use self::provider::{ClientAuth, Identity, OidcClient, Provider};
use crate::WITHIN;
use crate::refusal::Refusal;

const SCOPE: &str = "openid email profile";

/// Bytes of an answer of the provider; a set of keys has some thousand.
const ANSWER_BYTES_MAX: usize = 1 << 20;

/// Calls of the provider at once. Anybody can cause one, so further ones are refused.
const CALLS_MAX: usize = 32;

/// The secret of one sign-in, which the browser keeps. It is the verifier of PKCE; state and nonce follow from it.
pub(crate) struct Attempt(pub(crate) String);

impl Attempt {
    pub(crate) fn new() -> Result<Self, Refusal> {
        let mut secret = [0; 32];
        getrandom::fill(&mut secret).map_err(|error| Refusal::new(Code::NodeFailed, error.to_string()))?;
        Ok(Self(BASE64_URL_SAFE_NO_PAD.encode(secret)))
    }

    pub(crate) fn state(&self) -> String {
        self.hash("state ")
    }

    fn nonce(&self) -> String {
        self.hash("nonce ")
    }

    fn hash(&self, purpose: &str) -> String {
        BASE64_URL_SAFE_NO_PAD.encode(Sha256::digest(format!("{purpose}{}", self.0)))
    }
}

/// What somebody needs to sign in on another device.
#[derive(Deserialize, Serialize)]
pub(crate) struct Device {
    #[serde(rename = "device_code")]
    code: String,
    user_code: String,
    #[serde(alias = "verification_url")]
    verification_uri: String,
    interval: Option<u64>,
}

pub(crate) enum Polled {
    /// `authorization_pending` or `slow_down`.
    Waiting(String),
    Done(Identity),
}

#[derive(Deserialize)]
struct Discovery {
    issuer: String,
    authorization_endpoint: String,
    token_endpoint: String,
    jwks_uri: String,
    userinfo_endpoint: Option<String>,
    device_authorization_endpoint: Option<String>,
    #[serde(default)]
    token_endpoint_auth_methods_supported: Vec<String>,
}

#[derive(Deserialize)]
struct Tokens {
    id_token: String,
    access_token: String,
}

pub(crate) struct Oidc {
    provider: Provider,
    /// Or why there is none, which is told to whoever signs in.
    http: Result<reqwest::Client, String>,
    calls: Semaphore,
}

impl Oidc {
    pub(crate) fn new(provider: Provider) -> Self {
        let http = reqwest::Client::builder().timeout(WITHIN).redirect(reqwest::redirect::Policy::none()).build();
        Self { provider, http: http.map_err(failure_of), calls: Semaphore::new(CALLS_MAX) }
    }

    /// The provider's page to which a browser is sent.
    pub(crate) async fn page(&self, attempt: &Attempt, callback: &str) -> Result<Url, Refusal> {
        let mut page = private_url(&self.discover().await?.authorization_endpoint).map_err(unusable)?;
        page.query_pairs_mut().extend_pairs([
            ("response_type", "code"),
            ("scope", SCOPE),
            ("client_id", &self.provider.client.id),
            ("redirect_uri", callback),
            ("state", &attempt.state()),
            ("nonce", &attempt.nonce()),
            ("code_challenge", &attempt.hash("")),
            ("code_challenge_method", "S256"),
        ]);
        Ok(page)
    }

    pub(crate) async fn redeem_code(&self, attempt: &Attempt, code: &str, callback: &str) -> Result<Identity, Refusal> {
        let found = self.discover().await?;
        let form = [
            ("grant_type", "authorization_code"),
            ("code", code),
            ("redirect_uri", callback),
            ("code_verifier", &attempt.0),
        ];
        let client = &self.provider.client;
        let tokens = parsed(self.post(&found, client, &found.token_endpoint, &form).await?)?;
        self.identify(&found, client, &tokens, Some(&attempt.nonce())).await
    }

    pub(crate) async fn begin_device(&self) -> Result<Device, Refusal> {
        let (found, attempt) = (self.discover().await?, Attempt::new()?);
        let endpoint = found.device_authorization_endpoint.as_ref();
        let endpoint = endpoint.ok_or_else(|| unusable("it doesn't offer the device flow"))?;
        let (challenge, mut form) = (attempt.hash(""), vec![("scope", SCOPE)]);
        if self.provider.takes_pkce_for_devices() {
            form.extend([("code_challenge", challenge.as_str()), ("code_challenge_method", "S256")]);
        }
        let device: Device = parsed(self.post(&found, self.provider.device_client(), endpoint, &form).await?)?;
        // The caller holds the verifier, so that any node can finish the sign-in.
        Ok(Device { code: format!("{}.{}", attempt.0, device.code), ..device })
    }

    pub(crate) async fn poll_device(&self, code: &str) -> Result<Polled, Refusal> {
        let (found, client) = (self.discover().await?, self.provider.device_client());
        let (verifier, code) = code.split_once('.').unwrap_or(("", code));
        let mut form = vec![("grant_type", "urn:ietf:params:oauth:grant-type:device_code"), ("device_code", code)];
        form.extend(self.provider.takes_pkce_for_devices().then_some(("code_verifier", verifier)));
        let answer = self.post(&found, client, &found.token_endpoint, &form).await?;
        if let Some(reason @ ("authorization_pending" | "slow_down")) = answer["error"].as_str() {
            return Ok(Polled::Waiting(reason.to_owned()));
        }
        self.identify(&found, client, &parsed(answer)?, None).await.map(Polled::Done)
    }

    async fn identify(
        &self,
        found: &Discovery,
        client: &OidcClient,
        tokens: &Tokens,
        nonce: Option<&str>,
    ) -> Result<Identity, Refusal> {
        let refused = |reason: String| Refusal::new(Code::Denied, format!("you weren't signed in: {reason}"));
        let keys = self.call(self.request(reqwest::Method::GET, &found.jwks_uri)?).await?;
        let token = claims::verified(&self.provider, client, &keys, &tokens.id_token, nonce).map_err(refused)?;
        let mut name = claims::name(&self.provider, &token);
        // Some providers put little more than the subject into the token.
        if let (Err(_), Some(endpoint)) = (&name, &found.userinfo_endpoint) {
            let info =
                self.call(self.request(reqwest::Method::GET, endpoint)?.bearer_auth(&tokens.access_token)).await?;
            if info["sub"] == token["sub"] {
                name = claims::name(&self.provider, &info);
            }
        }
        Ok(Identity {
            name: name.map_err(refused)?,
            issuer: self.provider.issuer.clone(),
            subject: claims::subject(&token),
        })
    }

    async fn discover(&self) -> Result<Discovery, Refusal> {
        let url = format!("{}/.well-known/openid-configuration", self.provider.issuer.trim_end_matches('/'));
        let found: Discovery = parsed(self.call(self.request(reqwest::Method::GET, &url)?).await?)?;
        if found.issuer != self.provider.issuer {
            return Err(unusable(format!("its issuer is `{}`: set console.oidc.issuer to that", found.issuer)));
        }
        Ok(found)
    }

    async fn post(
        &self,
        found: &Discovery,
        client: &OidcClient,
        url: &str,
        form: &[(&str, &str)],
    ) -> Result<Value, Refusal> {
        let (mut request, mut form) = (self.request(reqwest::Method::POST, url)?, form.to_vec());
        match (&client.secret, self.provider.client_auth(&found.token_endpoint_auth_methods_supported)) {
            (None, _) => form.push(("client_id", &client.id)),
            (Some(secret), ClientAuth::ClientSecretPost) => {
                form.extend([("client_id", client.id.as_str()), ("client_secret", secret)]);
            }
            (Some(secret), ClientAuth::ClientSecretBasic) => {
                // RFC 6749, section 2.3.1. Okta refuses a `client_id` in the body as well.
                let encoded = |text: &str| form_urlencoded::byte_serialize(text.as_bytes()).collect::<String>();
                request = request.basic_auth(encoded(&client.id), Some(encoded(secret)));
            }
        }
        self.call(request.form(&form)).await
    }

    fn request(&self, method: reqwest::Method, url: &str) -> Result<RequestBuilder, Refusal> {
        Ok(self.http.as_ref().map_err(unusable)?.request(method, private_url(url).map_err(unusable)?))
    }

    async fn call(&self, request: RequestBuilder) -> Result<Value, Refusal> {
        let _place = self
            .calls
            .try_acquire()
            .map_err(|_| Refusal::new(Code::Overloaded, "too many people are signing in: try again"))?;
        let mut answer = request.send().await.map_err(failure_of).map_err(unusable)?;
        if answer.status().is_server_error() {
            return Err(unusable(format!("it answered {}", answer.status())));
        }
        let mut body = Vec::new();
        while let Some(chunk) = answer.chunk().await.map_err(failure_of).map_err(unusable)? {
            body.extend(chunk);
            if body.len() > ANSWER_BYTES_MAX {
                return Err(unusable("its answer is too large"));
            }
        }
        serde_json::from_slice(&body).map_err(|_| unusable(format!("it answered {} without JSON", answer.status())))
    }
}

/// An answer, unless it is an error.
fn parsed<T: DeserializeOwned>(answer: Value) -> Result<T, Refusal> {
    if let Some(error) = answer["error"].as_str() {
        let reason = answer["error_description"].as_str().unwrap_or(error);
        return Err(Refusal::new(Code::Denied, format!("the provider didn't sign you in: {reason}")));
    }
    serde_json::from_value(answer).map_err(unusable)
}

fn unusable(reason: impl std::fmt::Display) -> Refusal {
    Refusal::new(
        Code::Connect,
        format!("the OpenID provider can't be used: {reason}. `zyflow console` signs you in without it"),
    )
}
