//! The CA's key, on a node that has it.

use std::path::{Path, PathBuf};

use zyflow_crypto::join::{Authority, AuthorityError};

use crate::config::Join;

/// What a node needs to issue certificates.
#[derive(Debug)]
pub struct Issuer {
    /// The file with all CA certificates.
    pub(crate) ca: PathBuf,
    pub(crate) config: Join,
}

impl Issuer {
    /// Checks the CA's key.
    ///
    /// # Errors
    /// If the key can't be used, or belongs to none of the certificates in `ca`.
    pub fn open(config: &Join, ca: &Path) -> Result<Self, AuthorityError> {
        let issuer = Self { ca: ca.to_owned(), config: config.clone() };
        issuer.authority()?;
        Ok(issuer)
    }

    /// Reads the files each time, because the CA may have been replaced.
    pub(crate) fn authority(&self) -> Result<Authority, AuthorityError> {
        Authority::load(&self.ca, &self.config.ca_key)
    }
}

/// The released name.
#[doc(hidden)]
pub type Joining = Issuer;
