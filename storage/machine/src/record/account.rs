//! The credentials of a user or node. It complements [`super::Principal`], which is a released type and can't grow.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{Attached, RowKind};
use crate::id::{ClusterTime, RecordId};
use crate::view::View;

const KEY_PREFIX: &str = "account/";

/// How a user or node authenticates. A change counts as a change of permissions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Account {
    /// The principal's name, such as `ann` or `node-4`.
    pub name: String,
    /// The user was invited with a role, and gets nothing from the group `clients`.
    pub is_restricted: bool,
    /// Certificates that are not among the credentials are revoked.
    pub refuses_unlisted: bool,
    /// Oldest first.
    pub credentials: Vec<Credential>,
    /// Who created an access token, by its number, unless the owner did.
    pub token_issuers: BTreeMap<u64, String>,
    /// The user's subject at each `OpenID` issuer, as of their first sign-in.
    pub subjects: BTreeMap<String, String>,
}

/// An invitation or a node token. Once it is redeemed, it represents the device that holds the certificate.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Credential {
    /// The hash of the secret, in hexadecimal.
    pub hash: String,
    /// What it is exchanged for.
    pub grant: Grant,
    /// Who created it; empty if that was before level 5.
    pub issuer: String,
    /// Until when it can be redeemed.
    pub expires: ClusterTime,
    /// SHA-256 of the public key that redeemed it, in hexadecimal.
    pub key: Option<String>,
    /// The name that the device reported.
    pub machine: String,
    /// A certificate may be issued for the key.
    pub is_approved: bool,
    /// It can't be redeemed, and its key is refused.
    pub is_revoked: bool,
    /// The scope and role that the user has only through this invitation. Withdrawing it unused revokes the role.
    pub role: Option<(RecordId, super::Role)>,
}

/// What a credential is exchanged for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Grant {
    /// A user's certificate.
    #[default]
    User,
    /// A learner's certificate and the data key.
    Learner,
    /// A voter's certificate and the data key.
    Voter {
        /// The node may promote itself until the token expires.
        promotes: bool,
        /// The node gets the CA's key.
        signs: bool,
    },
}

impl Account {
    pub(crate) fn key(name: &str) -> Vec<u8> {
        format!("{KEY_PREFIX}{name}").into_bytes()
    }

    /// Reads an account. An unknown name has an empty one.
    ///
    /// # Errors
    /// If the view can't be read.
    pub fn read<V: View>(view: &V, name: &str) -> Result<Self, V::Error> {
        Ok(Self::of(name, Attached::read(view, RecordId::ROOT, &Self::key(name))?))
    }

    /// Reads all stored accounts, by name.
    ///
    /// # Errors
    /// If the view can't be read.
    pub fn all<V: View>(view: &V) -> Result<Vec<Self>, V::Error> {
        let mut accounts = Vec::new();
        for (_, id) in view.children(RowKind::Attachment, RecordId::ROOT)? {
            if let Some(Attached::Account(account)) = view.get(id)?.as_deref().and_then(Attached::of) {
                accounts.push(account.clone());
            }
        }
        Ok(accounts)
    }

    pub(crate) fn of(name: &str, attached: Option<Attached>) -> Self {
        if let Some(Attached::Account(account)) = attached {
            return account;
        }
        Self { name: name.to_owned(), ..Self::default() }
    }

    /// Whether a certificate with this key came from one of the credentials.
    #[must_use]
    pub fn lists(&self, key: &str) -> bool {
        self.with_key(key).next().is_some()
    }

    /// Whether a certificate with this key is revoked.
    #[must_use]
    pub fn refuses(&self, key: &str) -> bool {
        self.with_key(key).any(|device| device.is_revoked) || (self.refuses_unlisted && !self.lists(key))
    }

    fn with_key(&self, key: &str) -> impl Iterator<Item = &Credential> {
        self.credentials.iter().filter(move |device| device.is_approved && device.key.as_deref() == Some(key))
    }
}

impl Credential {
    /// What administrators call it: the start of its hash.
    #[must_use]
    pub fn id(&self) -> &str {
        self.hash.get(..12).unwrap_or(&self.hash)
    }
}
