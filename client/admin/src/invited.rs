//! How a person's machine comes to a cluster: a profile with a certificate of its own, for a link.
//!
//! ```text
//!   FOLDER/client-ann.key    made here, and never told to anybody       FOLDER/ca.pem        the cluster's CAs
//!   FOLDER/client-ann.pem    what the link was exchanged for            FOLDER/client.toml   the profile, written last
//! ```
//! Each step may be repeated with the same link: the key that is there is used again. A profile that is there is never written over.

use std::path::{Path, PathBuf};
use std::time::Duration;

use zyflow_api::v1;
use zyflow_crypto::join::{Invitation, NodeKey};
use zyflow_platform::make_private_folder;
use zyflow_sdk::{Client, Profile};

use crate::join::{JoinError, redeem, write_profile, write_whole};

/// Exchanges a link for a certificate, and writes the profile.
///
/// # Errors
/// See [`JoinError`]; what was made stays, and the next try with this link goes on from there.
pub async fn accept(invitation: &Invitation, profile: &Path, within: Duration) -> Result<Profile, JoinError> {
    if profile.exists() {
        return Err(JoinError::HasProfile(profile.to_owned()));
    }
    let made = exchange(invitation, profile, "", within).await?;
    write_profile(profile, &made)?;
    Ok(made)
}

/// Exchanges a link for a profile that is to replace the one at `profile`, whose files stay as they are.
///
/// # Errors
/// As [`accept`].
pub async fn accept_again(invitation: &Invitation, profile: &Path, within: Duration) -> Result<Profile, JoinError> {
    // A new key for each link: the old one may be revoked.
    exchange(invitation, profile, &format!("-{:.8}", invitation.secret_hash().to_hex()), within).await
}

/// Replaces a profile, and keeps the old one with the ending `.old`.
///
/// # Errors
/// If a file can't be written.
pub fn replace(path: &Path, new: &Profile) -> Result<(), JoinError> {
    let old = path.with_extension("old");
    std::fs::copy(path, &old).map_err(|source| JoinError::File { path: old, source })?;
    write_profile(path, new)
}

async fn exchange(
    invitation: &Invitation,
    profile: &Path,
    suffix: &str,
    within: Duration,
) -> Result<Profile, JoinError> {
    let folder = profile.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let made = make_private_folder(folder);
    made.map_err(|source| JoinError::File { path: folder.to_owned(), source })?;
    let name = |ending: &str| PathBuf::from(format!("client-{}{suffix}.{ending}", invitation.name));
    let (cert, key) = (name("pem"), name("key"));
    let key_path = folder.join(&key);
    let own = if key_path.exists() {
        NodeKey::load(&key_path)?
    } else {
        let own = NodeKey::generate()?;
        own.store(&key_path)?;
        own
    };
    let request = v1::RedeemRequest {
        node_id: 0,
        secret: invitation.secret().to_vec(),
        request: own.request()?,
        machine: zyflow_platform::machine_name(),
        name: invitation.name.clone(),
    };
    let (answer, cluster) = redeem(&invitation.address, invitation.ca, request, within).await?;
    if !answer.waits.is_empty() {
        return Err(JoinError::Waits { name: invitation.name.clone(), key: answer.waits });
    }
    // Beside the certificates of another cluster nothing is taken away.
    let ca = PathBuf::from(if folder.join("ca.pem").exists() {
        format!("{cluster}{suffix}-ca.pem")
    } else {
        "ca.pem".to_owned()
    });
    write_whole(&folder.join(&ca), &answer.authorities)?;
    write_whole(&folder.join(&cert), &answer.certificate)?;
    let endpoints = answer.members.iter().map(|member| member.api_address.clone()).filter(|api| !api.is_empty());
    let made = Profile { cluster, endpoints: endpoints.collect(), ca, cert, key };
    // What can't be used isn't left behind as a profile.
    let at = |path: &Path| folder.join(path);
    Client::new(&Profile { ca: at(&made.ca), cert: at(&made.cert), key: at(&made.key), ..made.clone() })?;

    Ok(made)
}
