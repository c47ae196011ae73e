//! Pending invitations, stored by the node that created them, and the certificates issued for them.
//!
//! ```text
//!   data folder/join/people/ann.json      { hash of the secret, good until, hash of the key that took it }
//! ```
//! A link lets in one key, as a token for a node does (`joining.rs`). A new one for the same person ends the one before. What was taken stays
//! until then, so that the same machine may ask again where an answer was lost.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use zyflow_crypto::join::{Authority, Invitation, Request, SecretHash};
use zyflow_stdx::time;
use zyflow_stdx::time::wall_clock_ms;

use crate::pki::join_tokens::{JoiningError, TTL_MAX, Waiting, read, shown, store};

/// Links that are good at one time: a large team that begins on one day.
const INVITATIONS_MAX: usize = 1_024;

/// What is kept of a link.
#[derive(Debug, Serialize, Deserialize)]
struct Kept {
    /// Of the secret.
    hash: String,
    expires_ms: u64,
    /// SHA-256 of the public key that took it.
    key: Option<String>,
    /// Whether an administrator has let that key in.
    #[serde(default)]
    is_approved: bool,
}

/// The links of this node. One is used at a time: whoever has this holds the turn.
#[derive(Debug)]
pub(crate) struct Invitations {
    folder: PathBuf,
}

impl Invitations {
    /// In the folder of join tokens.
    pub(crate) fn open(joining: &Path) -> io::Result<Self> {
        let folder = joining.join("people");
        std::fs::create_dir_all(&folder)?;
        Ok(Self { folder })
    }

    /// A new link for somebody, and until when it is good, in milliseconds since 1970.
    pub(crate) fn make(
        &self,
        name: &str,
        authority: &Authority,
        address: &str,
        ttl: Duration,
    ) -> Result<(Invitation, u64), JoiningError> {
        let good = self.forget_expired()?;
        if good >= INVITATIONS_MAX {
            return Err(JoiningError::TooMany);
        }
        let invitation = Invitation::new(name.to_owned(), authority.hash(), address.to_owned())?;
        let ttl = time::millis(ttl.min(TTL_MAX));
        let expires_ms = wall_clock_ms().saturating_add(ttl);
        let kept = Kept { hash: invitation.secret_hash().to_hex(), expires_ms, key: None, is_approved: false };
        store(&self.path(name), &kept)?;
        Ok((invitation, expires_ms))
    }

    /// The certificate, in PEM, for whoever has the secret of a link and the key of `request`.
    pub(crate) fn redeem(
        &self,
        name: &str,
        secret: &[u8],
        request: &[u8],
        (authority, cluster): (&Authority, &str),
        asks: bool,
    ) -> Result<String, JoiningError> {
        // Whoever calls may be anybody: what isn't a name names no file.
        let identity = zyflow_crypto::holder::identity_of_person(cluster, name).ok_or(JoiningError::Unknown)?;
        let mut kept: Kept = read(&self.path(name))?.ok_or(JoiningError::Unknown)?;
        if SecretHash::from_hex(&kept.hash) != Some(SecretHash::of(secret)) {
            return Err(JoiningError::Unknown);
        }
        let request = Request::parse(request)?;
        let key = blake3::Hash::from_bytes(request.key_hash()).to_hex().to_string();
        match &kept.key {
            Some(first) if *first != key => return Err(JoiningError::InvitationUsed(name.to_owned())),
            _ if kept.expires_ms <= wall_clock_ms() => return Err(JoiningError::InvitationExpired(name.to_owned())),
            Some(_) | None => {}
        }
        // Whoever is let in without being asked for doesn't wait later either.
        let is_approved = kept.is_approved || !asks;
        if kept.key.is_none() || kept.is_approved != is_approved {
            (kept.key, kept.is_approved) = (Some(key.clone()), is_approved);
            store(&self.path(name), &kept)?;
        }
        if !is_approved {
            return Err(JoiningError::Waits(shown(&key)));
        }
        Ok(authority.certify_person(request, &identity, name)?)
    }

    /// Who has used a link and wasn't let in yet.
    pub(crate) fn waiting(&self) -> Result<Vec<Waiting>, JoiningError> {
        let mut waiting = Vec::new();
        for (path, kept) in self.all()? {
            let name = path.file_stem().and_then(|name| name.to_str()).unwrap_or_default().to_owned();
            if let Some(key) = kept.key.filter(|_| !kept.is_approved && kept.expires_ms > wall_clock_ms()) {
                waiting.push(Waiting { name, key: shown(&key) });
            }
        }
        Ok(waiting)
    }

    /// Lets in the key that took a link.
    pub(crate) fn approve(&self, name: &str) -> Result<(), JoiningError> {
        let kept: Kept = read(&self.path(name))?.ok_or(JoiningError::Unknown)?;
        store(&self.path(name), &Kept { is_approved: true, ..kept })
    }

    fn all(&self) -> Result<Vec<(PathBuf, Kept)>, JoiningError> {
        let failed = |source| JoiningError::File { path: self.folder.clone(), source };
        let mut all = Vec::new();
        for entry in std::fs::read_dir(&self.folder).map_err(failed)? {
            let path = entry.map_err(failed)?.path();
            if let Some(kept) = read::<Kept>(&path)? {
                all.push((path, kept));
            }
        }
        Ok(all)
    }

    /// Forgets what nobody took in time, and counts what is good.
    fn forget_expired(&self) -> Result<usize, JoiningError> {
        let failed = |source| JoiningError::File { path: self.folder.clone(), source };
        let mut good = 0;
        for (path, kept) in self.all()? {
            if kept.expires_ms <= wall_clock_ms() {
                std::fs::remove_file(&path).map_err(failed)?;
            } else {
                good += usize::from(kept.key.is_none());
            }
        }
        Ok(good)
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.join(format!("{name}.json"))
    }
}
