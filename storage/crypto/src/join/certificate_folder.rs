//! Creates a CA and certificates in a folder, interchangeable with those of `deploy/certificates.sh`.

use std::path::{Path, PathBuf};
use std::time::Duration;

use zyflow_stdx::atomic_file::Staged;

use super::authority::{BACKDATED, self_signed};
use super::{Authority, AuthorityError, CERTIFICATE_DAYS, NodeKey, Request};
use crate::holder::{is_name, number_of};
use crate::identity::{Identity, Role, is_cluster_name};

/// The default lifetime of a CA.
const CA_DAYS: u64 = 3_650;

/// A folder with `ca.pem` and `ca.key`, and a `.pem` and `.key` file for each certificate. No file is overwritten.
#[derive(Clone, Copy, Debug)]
pub struct CertificateFolder<'a> {
    /// The folder, which must exist.
    pub path: &'a Path,
    /// The cluster's name.
    pub cluster: &'a str,
    /// The lifetime of new certificates. The default is ten years for a CA, and otherwise [`CERTIFICATE_DAYS`].
    pub days: Option<u16>,
}

/// Why a certificate was not created.
#[derive(Debug, thiserror::Error)]
pub enum IssueError {
    /// The cluster's name is invalid.
    #[error("the cluster's name '{0}' must have at most 63 characters of a-z 0-9 . _ - with a letter or digit first")]
    Cluster(String),
    /// A person's name is invalid.
    #[error("the name '{0}' must have at most 48 letters, digits and . _ - with a letter or digit first")]
    Name(String),
    /// A node's or an agent's id is invalid.
    #[error("an id is a number from 1, of at most 18 digits, not '{0}'")]
    Id(String),
    /// The certificate or its key exists.
    #[error("{0} exists and is not overwritten: move it away first, if nothing needs it any more")]
    Exists(PathBuf),
    /// The certificate cannot be stored.
    #[error("cannot write {0}: {1}")]
    Write(PathBuf, #[source] std::io::Error),
    /// A key cannot be used.
    #[error(transparent)]
    Authority(#[from] AuthorityError),
}

impl CertificateFolder<'_> {
    /// Creates the CA.
    ///
    /// # Errors
    /// See [`IssueError`].
    pub fn create_ca(&self) -> Result<(), IssueError> {
        self.create("ca", |key| self_signed(key, self.cluster, self.lifetime(CA_DAYS)))
    }

    /// Creates a certificate. The subject is the id of a node or agent, or the name of a client or administrator.
    ///
    /// # Errors
    /// See [`IssueError`].
    pub fn issue(&self, role: Role, subject: &str) -> Result<(), IssueError> {
        let node_id = match role {
            Role::Client | Role::Admin if is_name(subject) => number_of(subject),
            Role::Client | Role::Admin => return Err(IssueError::Name(subject.to_owned())),
            Role::Voter | Role::Learner | Role::Agent => {
                let is_canonical = subject.len() <= 18 && !subject.starts_with(['0', '+']);
                subject.parse().ok().filter(|_| is_canonical).ok_or_else(|| IssueError::Id(subject.to_owned()))?
            }
        };
        let identity = Identity { cluster: self.cluster.to_owned(), role, node_id };
        let name = format!("{}-{subject}", if role == Role::Voter { "node" } else { role.as_str() });
        self.create(&name, |key| {
            let authority = Authority::load(&self.path.join("ca.pem"), &self.path.join("ca.key"))?;
            let request = Request::parse(&key.request()?)?;
            authority.issue(request, &identity, (&name, role.is_node()), self.lifetime(CERTIFICATE_DAYS))
        })
    }

    fn lifetime(&self, default_days: u64) -> Duration {
        Duration::from_hours(24 * self.days.map_or(default_days, u64::from)) + BACKDATED
    }

    fn create(
        &self,
        name: &str,
        sign: impl FnOnce(&NodeKey) -> Result<String, AuthorityError>,
    ) -> Result<(), IssueError> {
        if !is_cluster_name(self.cluster) {
            return Err(IssueError::Cluster(self.cluster.to_owned()));
        }
        let [key_path, path] = ["key", "pem"].map(|extension| self.path.join(format!("{name}.{extension}")));
        if let Some(existing) = [&key_path, &path].into_iter().find(|path| path.exists()) {
            return Err(IssueError::Exists(existing.clone()));
        }
        let key = NodeKey::generate()?;
        let certificate = sign(&key)?;
        key.store(&key_path)?;
        let stored = Staged::new(&path, certificate.as_bytes()).and_then(|staged| {
            #[cfg(unix)]
            std::fs::set_permissions(staged.path(), std::os::unix::fs::PermissionsExt::from_mode(0o644))?;
            staged.create()
        });
        stored.map_err(|source| IssueError::Write(path, source))
    }
}
