//! Renews the vault's token, and checks regularly that a restart would get the data key.

use std::time::Duration;

use reqwest::{Method, StatusCode};
use serde_json::Value;
use tokio::sync::watch;
use tokio::time::sleep;
use tracing::{info, warn};
use zyflow_stdx::error_chain;

use super::vault;
use crate::config::Vault;

const INTERVAL_MIN: Duration = Duration::from_secs(1);
const INTERVAL_MAX: Duration = Duration::from_mins(5);
/// The interval while there is a problem.
const RETRY: Duration = Duration::from_secs(10);

/// The result of the last check.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct VaultHealth {
    /// Why the data key can't be read.
    pub problem: Option<String>,
    /// How much longer the token was valid; `None` if it never expires, or that is unknown.
    pub token_life: Option<Duration>,
}

/// Runs until no receiver is left.
pub async fn watch_vault(vault: Vault, health: watch::Sender<VaultHealth>) {
    // The node has just read the key.
    let mut problem = None;
    while !health.is_closed() {
        let token_life = renew(&vault).await;
        let usual = if problem.is_some() { RETRY } else { INTERVAL_MAX };
        let old = health.send_replace(VaultHealth { problem: problem.clone(), token_life });
        match (old.problem, problem) {
            (None, Some(problem)) => warn!(problem, "this node couldn't get its data key if it restarted now"),
            (Some(_), None) => info!("the vault is usable again"),
            _ => {}
        }
        // A token that has just expired reports no life, so the previous one counts once more.
        sleep(token_life.or(old.token_life).map_or(usual, |life| (life / 3).clamp(INTERVAL_MIN, usual))).await;
        problem = vault::text(&vault).await.err().map(|error| error_chain(&error));
    }
}

/// Renews the token if it is renewable, and returns its remaining life.
async fn renew(vault: &Vault) -> Option<Duration> {
    let calls = [
        (Method::POST, "auth/token/renew-self", "/auth/lease_duration"),
        (Method::GET, "auth/token/lookup-self", "/data/ttl"),
    ];
    for (method, path, field) in calls {
        if let Ok((StatusCode::OK, body)) = vault::call(vault, method, path).await {
            let seconds = serde_json::from_slice::<Value>(&body).ok()?.pointer(field)?.as_u64()?;
            return (seconds > 0).then(|| Duration::from_secs(seconds));
        }
    }
    None
}
