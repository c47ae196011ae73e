//! The data key from a Vault or `OpenBao` server: a field of a key-value secret, read when the node starts and when it is told to look again.
//!
//! The field holds the text of a data key file. A server that doesn't answer is waited for; one that refuses is a fault of the configuration.

use std::time::Duration;

use reqwest::redirect::{Action, Attempt, Policy};
use reqwest::{Method, StatusCode};
use serde_json::Value;
use tokio::time::sleep;
use tracing::warn;
use zeroize::{Zeroize, Zeroizing};
use zyflow_crypto::tls::https_config;
use zyflow_crypto::{PrivateFileError, TlsError, read_group_file};
use zyflow_stdx::Backoff;

use crate::config::Vault;
use crate::transport::http_client;

/// How long one answer may take.
const ANSWER_WITHIN: Duration = Duration::from_secs(5);

/// Bytes of an answer that are read: a key has a hundred.
const ANSWER_BYTES_MAX: usize = 256 << 10;

/// First pause before a server that didn't answer is asked again, and the longest.
const PAUSE: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(30);

/// Why the server gave no data key.
#[derive(Debug, thiserror::Error)]
pub enum VaultError {
    /// The token's file.
    #[error("the token for the vault: {0}")]
    Token(#[from] PrivateFileError),
    /// The token itself.
    #[error("{0} contains no token: write one line of letters, digits and . _ -")]
    NoToken(String),
    /// The certificates that the server is checked with.
    #[error("the certificates for the vault can't be used")]
    Tls(#[source] TlsError),
    /// The system's own.
    #[error("the system's certificates can't be read: install ca-certificates, or set vault.ca")]
    Roots(#[source] std::io::Error),
    /// It is away, sealed, or busy. Worth another try.
    #[error("cannot get the data key from {address}: {reason}")]
    Away {
        /// The server.
        address: String,
        /// What it said, or didn't.
        reason: String,
    },
    /// It says no.
    #[error("{address} refused `{path}` to this node ({status}): {advice}")]
    Refused {
        /// The server.
        address: String,
        /// What was asked for.
        path: String,
        /// What it answered.
        status: StatusCode,
        /// What to do.
        advice: &'static str,
    },
    /// It says something else.
    #[error(
        "`{path}` has no field `{field}` with a data key ({problem}): store it with `vault kv put MOUNT/NAME {field}=@data.key`"
    )]
    NoKey {
        /// What was asked for.
        path: String,
        /// Where the key should be.
        field: String,
        /// What is wrong.
        problem: &'static str,
    },
}

/// Asks until the server answers, and says meanwhile what the node waits for.
///
/// # Errors
/// It refuses, or what it gives is no text.
pub(super) async fn wait_for_text(vault: &Vault) -> Result<Zeroizing<String>, VaultError> {
    let mut pause = Backoff::new(PAUSE, PAUSE_MAX);
    loop {
        match text(vault).await {
            Err(VaultError::Away { address, reason }) => {
                warn!(address, reason, "the node waits for its data key");
                sleep(pause.next_delay()).await;
            }
            other => return other,
        }
    }
}

/// Asks once.
///
/// # Errors
/// [`VaultError`].
pub(super) async fn text(vault: &Vault) -> Result<Zeroizing<String>, VaultError> {
    let away = |reason: String| VaultError::Away { address: vault.address.clone(), reason };
    let (status, body) = call(vault, Method::GET, &vault.path).await?;
    let refused =
        |advice| VaultError::Refused { address: vault.address.clone(), path: vault.path.clone(), status, advice };
    match status {
        StatusCode::OK => field_of(vault, &body),
        StatusCode::FORBIDDEN => Err(refused("the token has expired, or its policy doesn't let it read this path")),
        StatusCode::NOT_FOUND => {
            Err(refused("nothing is stored there; in a store of version 2 the path is MOUNT/data/NAME"))
        }
        status
            if status.is_server_error()
                || [StatusCode::TOO_MANY_REQUESTS, StatusCode::PRECONDITION_FAILED].contains(&status) =>
        {
            Err(away(format!(
                "it answers {status}{}",
                if status.as_u16() == 503 { ": it is sealed, or starting" } else { "" }
            )))
        }
        _ => Err(refused("is this the address of a Vault or OpenBao server?")),
    }
}

/// Calls the API with the token that its file holds now. A standby redirects to the active server.
pub(super) async fn call(vault: &Vault, method: Method, path: &str) -> Result<(StatusCode, Vec<u8>), VaultError> {
    let contents = read_group_file(&vault.token_file)?;
    let token = str::from_utf8(&contents).unwrap_or_default().trim();
    if token.is_empty() || !token.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte)) {
        return Err(VaultError::NoToken(vault.token_file.display().to_string()));
    }
    let mut builder = http_client::builder(&vault.address, ANSWER_WITHIN).redirect(Policy::custom(follow));
    if let Some(ca) = vault.ca.as_ref().filter(|_| !vault.address.starts_with("http:")) {
        builder = builder.tls_backend_preconfigured(https_config(ca).map_err(VaultError::Tls)?);
    }
    let client = builder.build().map_err(|error| VaultError::Roots(std::io::Error::other(error)))?;
    let away = |reason: String| VaultError::Away { address: vault.address.clone(), reason };
    let address = format!("{}/v1/{}", vault.address.trim_end_matches('/'), path.trim_matches('/'));
    let mut request = client.request(method, address).header("x-vault-token", token).header("x-vault-request", "true");
    if !vault.namespace.is_empty() {
        request = request.header("x-vault-namespace", &vault.namespace);
    }
    http_client::send(request, ANSWER_BYTES_MAX).await.map_err(away)
}

/// Follows one temporary redirect, as Vault's own client does, but never sends the token over a network in plain text.
fn follow(attempt: Attempt<'_>) -> Action {
    let is_private = zyflow_web::private_url(attempt.url().as_str()).is_ok();
    if attempt.status() == StatusCode::TEMPORARY_REDIRECT && attempt.previous().len() == 1 && is_private {
        attempt.follow()
    } else {
        attempt.stop()
    }
}

/// The field, of a store of version 2 or 1.
fn field_of(vault: &Vault, body: &[u8]) -> Result<Zeroizing<String>, VaultError> {
    let none = |problem| VaultError::NoKey { path: vault.path.clone(), field: vault.field.clone(), problem };
    let mut answer: Value = serde_json::from_slice(body).map_err(|_| none("the answer isn't JSON"))?;
    let first = answer.get_mut("data").ok_or_else(|| none("the answer has no data"))?;
    let is_second = first.get("metadata").is_some_and(Value::is_object);
    let data = if is_second { first.get_mut("data") } else { Some(first) };
    match data.and_then(|data| data.get_mut(&vault.field)).map(Value::take) {
        Some(Value::String(text)) => Ok(Zeroizing::new(text)),
        Some(mut other) => {
            if let Value::String(text) = &mut other {
                text.zeroize();
            }
            Err(none("it isn't text"))
        }
        None => Err(none("it is missing")),
    }
}
