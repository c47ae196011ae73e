//! `zyflowd check`: what a configuration that can be read would stumble over, files and certificate included. Changes nothing.

use std::fs::File;
use std::path::Path;

use zyflow_crypto::TlsError;
use zyflow_stdx::error_chain;

use crate::config::Config;
use crate::pki::certificates::{Source, check_owner};
use crate::pki::data_keys::{SourceError, VaultError, load_now};

/// What is worth a look though the node would start.
///
/// # Errors
/// Files that the configuration names and this user can't read, or a certificate that the node would refuse.
pub fn look(config: &Config, needs_vault: bool) -> Result<Vec<String>, String> {
    let tls = &config.tls;
    let mut files: Vec<(&str, &Path)> = vec![("tls.ca", &tls.ca), ("tls.cert", &tls.cert), ("tls.key", &tls.key)];
    match &config.vault {
        None => files.push(("node.key_file", &config.node.key_file)),
        Some(vault) => files.push(("vault.token_file", &vault.token_file)),
    }
    if let Some(join) = &config.join {
        files.push(("join.ca_key", &join.ca_key));
    }
    files.extend(config.console.cert.as_deref().map(|file| ("console.cert", file)));
    files.extend(config.console.key.as_deref().map(|file| ("console.key", file)));
    let secret = config.console.oidc.as_ref().and_then(|oidc| oidc.client_secret_file.as_deref());
    files.extend(secret.map(|file| ("console.oidc.client_secret_file", file)));
    let unreadable = files.into_iter().filter_map(|(key, path)| {
        let error = File::open(path).err()?;
        Some(format!("{key}: {} can't be read by the current user: {error}", path.display()))
    });
    let unreadable: Vec<String> = unreadable.collect();
    if !unreadable.is_empty() {
        return Err(unreadable.join("\n"));
    }
    let mut warnings = Vec::new();
    match Source::new(config).load() {
        Ok(material) => check_owner(config, &material).map_err(|error| error.to_string())?,
        // A start has it renewed.
        Err(error @ TlsError::Expired { .. }) => warnings.push(error_chain(&error)),
        Err(error) => return Err(error_chain(&error)),
    }
    if config.vault.is_some() {
        let runtime =
            tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(|error| error.to_string())?;
        match runtime.block_on(load_now(config)) {
            Ok(_) => {}
            Err(SourceError::Vault(away @ VaultError::Away { .. })) if !needs_vault => warnings.push(away.to_string()),
            Err(error) => return Err(error_chain(&error)),
        }
    }
    let join = config.join.as_ref().map(|join| ("join.advertise", &join.advertise));
    let addresses = [("peer.advertise", &config.peer.advertise), ("api.advertise", &config.api.advertise)];
    let is_own = |address: &str| ["127.", "localhost:", "[::1]:"].iter().any(|own| address.starts_with(own));
    let loopback = addresses.into_iter().chain(join).filter(|(_, address)| is_own(address));
    warnings
        .extend(loopback.map(|(key, address)| format!("{key} is {address}: only this machine reaches the node there")));
    Ok(warnings)
}
