//! Where a node gets the data key that it begins with: its key file, which may be a credential of systemd, or a vault.

use std::time::SystemTime;

use zyflow_crypto::{KeyFileError, KeyRing, load_key_ring, parse_key_ring};

use super::vault::{self, VaultError};
use crate::config::{Config, Vault};

/// Why there is no data key.
#[derive(Debug, thiserror::Error)]
pub enum SourceError {
    /// From the file.
    #[error(transparent)]
    File(#[from] KeyFileError),
    /// From the vault.
    #[error(transparent)]
    Vault(#[from] VaultError),
    /// What the vault gave.
    #[error("the value of `{path}` in the vault isn't a data key: {problem}")]
    Malformed {
        /// What was asked for.
        path: String,
        /// What is wrong with it.
        problem: &'static str,
    },
}

/// The keys that the configuration names: the first is the cluster's, or was.
///
/// # Errors
/// [`SourceError`]. A vault that doesn't answer is none: it is waited for.
pub async fn load(config: &Config) -> Result<KeyRing, SourceError> {
    let Some(vault) = &config.vault else { return Ok(load_key_ring(&config.node.key_file, &config.node.data)?) };
    parse_text(vault, &vault::wait_for_text(vault).await?)
}

fn parse_text(vault: &Vault, text: &str) -> Result<KeyRing, SourceError> {
    parse_key_ring(text).map_err(|problem| SourceError::Malformed { path: vault.path.clone(), problem })
}

/// The same, but a vault that doesn't answer is an error: a running node goes on without it.
///
/// # Errors
/// [`SourceError`].
pub(crate) async fn load_now(config: &Config) -> Result<KeyRing, SourceError> {
    let Some(vault) = &config.vault else { return load(config).await };
    parse_text(vault, &vault::text(vault).await?)
}

/// When the key file was changed last. `None` where there is none, as for a vault.
pub(super) fn changed(config: &Config) -> Option<SystemTime> {
    config.node.key_file.metadata().and_then(|file| file.modified()).ok()
}
