//! The next certificate for whoever shows the one that they have, and its key.
//!
//! ```text
//!   life of a certificate   |--------------- good ---------------|--- over ---|
//!                                          | due                               | the last day
//! ```
//! It speaks for the same holder, with the same key, for as long. One that is over can be renewed for a while, so that a machine that was
//! off isn't lost. Whether its holder still may take part is the issuing node's to know.

use std::path::Path;
use std::time::{Duration, SystemTime};

use rustls_pki_types::{CertificateDer, UnixTime};
use x509_parser::prelude::{FromDer, X509Certificate};

use super::authority::{Authority, AuthorityError, NodeKey, Request};
use crate::holder::{Holder, holder_of};
use crate::tls::{TlsError, Validity, certificates, is_issued_by};

/// How long after its end a certificate is renewed.
pub const RENEWABLE_FOR: Duration = Duration::from_hours(24 * 90);

/// A certificate that its holder wants to have renewed, as it has been checked.
pub struct Renewal {
    request: Request,
    holder: Holder,
    common_name: String,
    life: Duration,
}

impl Renewal {
    /// Who wants it.
    #[must_use]
    pub fn holder(&self) -> &Holder {
        &self.holder
    }
}

impl Authority {
    /// Checks what somebody shows who wants their certificate renewed: it is of this cluster's CA, or of one that went before it; it isn't
    /// over for too long; and the request is signed by its key.
    ///
    /// # Errors
    /// What is wrong with it.
    pub fn check_renewal(&self, certificate: &[u8], request: &[u8]) -> Result<Renewal, AuthorityError> {
        let refused = |reason: &str| AuthorityError::Request(reason.to_owned());
        let request = Request::parse(request)?;
        let der = CertificateDer::from(certificate.to_vec());
        let (_, parsed) = X509Certificate::from_der(&der).map_err(|_| refused("its certificate is unreadable"))?;
        let validity = Validity::of_der(&der).ok_or_else(|| refused("its certificate has no dates"))?;
        if SystemTime::now() > validity.until + RENEWABLE_FOR {
            return Err(refused("its certificate expired too long ago: issue a new one"));
        }
        // As of its last moment: that it is over is no reason here.
        let until = validity.until.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        if !is_issued_by(&self.authorities, &der, UnixTime::since_unix_epoch(until)) {
            return Err(refused("its certificate is of another CA"));
        }
        if parsed.public_key().subject_public_key.data.as_ref() != request.public_key() {
            return Err(refused("it is signed by another key than that of its certificate"));
        }
        let holder = holder_of(&der).map_err(|error| AuthorityError::Request(error.to_string()))?;
        let common_name = parsed.subject().iter_common_name().next().and_then(|name| name.as_str().ok());
        let common_name = common_name.unwrap_or_default().to_owned();
        Ok(Renewal { request, holder, common_name, life: validity.life() })
    }

    /// The next certificate, in PEM.
    ///
    /// # Errors
    /// It can't be signed.
    pub fn renew(&self, renewal: Renewal) -> Result<String, AuthorityError> {
        let Renewal { request, holder, common_name, life } = renewal;
        let answers = holder.identity.role.is_node();
        self.issue(request, &holder.identity, (&common_name, answers), life)
    }
}

/// What is sent to have the certificate in `cert` renewed: itself, and a request signed by its key.
///
/// # Errors
/// A file can't be used.
pub fn renewal_request(cert: &Path, key: &Path) -> Result<(Vec<u8>, Vec<u8>), AuthorityError> {
    let chain = certificates("certificate", cert).map_err(|error: TlsError| AuthorityError::Certificate(error))?;
    Ok((chain[0].to_vec(), NodeKey::load(key)?.request()?))
}
