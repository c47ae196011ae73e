//! The certificate of a profile, renewed before it ends: by a node that has the CA's key, for the key that is there.
//!
//! `zyflow` does it beside its commands once a third of the certificate's life is left, and asks again a day later where nobody could. One that is over
//! is renewed before the command, for 90 days after its end.

use crate::channel::{channel_without_certificate, status_error};
use crate::client::Client;
use crate::code::Code;
use crate::error::ClientError;
use crate::profile::Profile;
use std::fs;
use std::io::{self};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};
use tokio::time::timeout;
use zyflow_api::v1;
use zyflow_api::v1::admin_client::AdminClient;
use zyflow_crypto::join::{AuthorityError, renewal_request};
use zyflow_crypto::{TlsError, TlsMaterial, Validity};
use zyflow_stdx::atomic_file::Staged;

/// How long after a try that came to nothing the next one is.
const PAUSE: Duration = Duration::from_hours(24);

/// Why there is no new certificate.
#[derive(Debug, thiserror::Error)]
pub enum RenewError {
    /// The files of the profile.
    #[error(transparent)]
    Own(#[from] AuthorityError),
    /// No node does it.
    #[error(transparent)]
    Client(#[from] ClientError),
    /// What came back can't be used.
    #[error("the renewed certificate can't be used: {0}")]
    Certificate(#[from] TlsError),
    /// It can't be kept.
    #[error("{path}: {source}")]
    File {
        /// The file.
        path: PathBuf,
        /// What the system said.
        source: io::Error,
    },
}

/// Whether it is time to have the certificate of a profile renewed, and nobody has tried lately.
#[must_use]
pub fn is_due(profile: &Profile) -> bool {
    let now = SystemTime::now();
    let tried = fs::metadata(mark(&profile.cert)).and_then(|mark| mark.modified());
    let tried = tried.is_ok_and(|tried| now.duration_since(tried).is_ok_and(|since| since < PAUSE));
    !tried && Validity::of(&profile.cert).is_ok_and(|validity| validity.is_due(now))
}

/// Has a certificate renewed that is over already, and puts the new one in its place. Says whether there was something to do.
///
/// # Errors
/// See [`RenewError`]; the certificate stays as it is.
pub async fn renew_ended(profile: &Profile, within: Duration) -> Result<bool, RenewError> {
    // What can't be read is told where it is needed.
    if Validity::of(&profile.cert).map_or(true, |validity| !validity.left(SystemTime::now()).is_zero()) {
        return Ok(false);
    }
    let (certificate, request) = renewal_request(&profile.cert, &profile.key)?;
    let request = v1::RenewCertificateRequest { certificate, request };
    let mut last = None;
    for address in &profile.endpoints {
        let asking = async {
            let channel = channel_without_certificate(address, profile).await?;
            let answer = AdminClient::new(channel).renew_certificate(request.clone()).await;
            answer.map_err(|status| status_error(address, &status))
        };
        let late = |_| ClientError::Deadline { waited: within, last: None, may_apply: true };
        match timeout(within, asking).await.map_err(late).flatten() {
            Ok(answer) => return keep(profile, &answer.into_inner().certificate).map(|()| true),
            Err(error) => last = Some(error),
        }
    }
    last.map_or(Ok(false), |error| Err(error.into()))
}

/// Has the certificate of a profile renewed, and puts the new one in its place.
///
/// # Errors
/// See [`RenewError`]; the certificate stays as it is.
pub async fn renew(client: &Client, profile: &Profile, within: Duration) -> Result<(), RenewError> {
    let failed = |source| RenewError::File { path: profile.cert.clone(), source };
    let (certificate, request) = renewal_request(&profile.cert, &profile.key)?;
    // Before anybody is asked: a try that is cut short is one too.
    let mark = mark(&profile.cert);
    fs::write(&mark, "").map_err(failed)?;
    let renewed = ask(client, v1::RenewCertificateRequest { certificate, request }, within).await?;
    keep(profile, &renewed)?;
    fs::remove_file(&mark).map_err(failed)
}

/// Puts a renewed certificate in the place of the old one, if it is one for this profile.
fn keep(profile: &Profile, renewed: &str) -> Result<(), RenewError> {
    let failed = |source| RenewError::File { path: profile.cert.clone(), source };
    // Where a link leads there, the link stays.
    let cert = profile.cert.canonicalize().map_err(failed)?;
    let file = Staged::new(&cert, renewed.as_bytes()).map_err(failed)?;
    let files = Profile { cert: file.path().to_owned(), ..profile.clone() }.tls_files();
    TlsMaterial::load(&files, Some(&profile.cluster))?;
    file.keep_permissions().and_then(Staged::replace).map_err(failed)
}

async fn ask(client: &Client, request: v1::RenewCertificateRequest, within: Duration) -> Result<String, ClientError> {
    // The preferred node has answered last. A lost machine may take the whole deadline.
    let (first, count, mut tried) = (client.preferred(), client.endpoints().len(), 0);
    loop {
        let call = |mut admin: AdminClient<_>| {
            let request = request.clone();
            async move { admin.renew_certificate(request).await }
        };
        match client.admin((first + tried) % count, within, call).await {
            Ok(answer) => return Ok(answer.certificate),
            Err(error)
                if tried + 1 < count && matches!(error.code(), Code::Precondition | Code::Connect | Code::Timeout) =>
            {
                tried += 1;
            }
            Err(error) => return Err(error),
        }
    }
}

/// There while a certificate waits for its renewal.
fn mark(cert: &Path) -> PathBuf {
    let mut name = cert.as_os_str().to_owned();
    name.push(".renewing");
    PathBuf::from(name)
}
