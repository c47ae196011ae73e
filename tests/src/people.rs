//! People with certificates of their own.

use std::path::{Path, PathBuf};

use anyhow::Context;
use zyflow_client::Profile;

use crate::Harness;

/// A profile with a client's certificate in this name, for these nodes.
///
/// # Errors
/// A file can't be written.
pub fn profile_of(harness: &Harness, name: &str, nodes: &[u64]) -> anyhow::Result<PathBuf> {
    let layout = harness.cluster.layout();
    let certificates = layout.dir().join("certs");
    let file = |ending: &str| certificates.join(format!("client-{name}.{ending}"));
    if !file("pem").exists() {
        certify(&certificates, "client", name)?;
    }
    let mut profile = Profile::load(&layout.profile())?;
    let address = |node: &u64| layout.ports(*node).map(|ports| format!("127.0.0.1:{}", ports.api));
    profile.endpoints = nodes.iter().filter_map(address).collect();
    (profile.cert, profile.key) = (file("pem"), file("key"));
    let path = harness.folder().join(format!("{name}-{}.toml", nodes.len()) + &nodes[0].to_string());
    std::fs::write(&path, toml::to_string(&profile)?)?;
    Ok(path)
}

/// Issues a certificate with the CA in `folder`, which belongs to a development cluster.
///
/// # Errors
/// The certificate exists, or cannot be written.
pub fn certify(folder: &Path, role: &str, name: &str) -> anyhow::Result<()> {
    let folder = folder.to_str().context("a UTF-8 path")?;
    zyflow_client::certificates::make(&[folder, "dev", role, name]).map_err(anyhow::Error::msg)
}

/// Restarts every node with the CA's key and a join port.
///
/// # Errors
/// If a node doesn't start.
pub async fn allow_invitations(harness: &mut Harness) -> anyhow::Result<()> {
    let key = harness.cluster.layout().dir().join("certs/ca.key");
    let addresses = std::cell::RefCell::new(crate::spare::free_addresses::<9>()?.into_iter());
    harness
        .configure(|config| {
            let address = addresses.borrow_mut().next().unwrap_or_default();
            format!("{config}\n[join]\nlisten = '{address}'\nadvertise = '{address}'\nca_key = '{}'\n", key.display())
        })
        .await
}
