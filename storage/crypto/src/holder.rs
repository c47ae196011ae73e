//! What people call the holder of a certificate: the name under which rights are given, and that stands beside what they did.
//!
//! ```text
//!   common name   URI                       name
//!   client-ann    spiffe://team/client/N    ann, where N is the number of that name (`deploy/certificates.sh` makes it so)
//!   admin-ann     spiffe://team/admin/N     ann: the same person
//!   any           spiffe://team/voter/3     node-3
//!   any           spiffe://team/agent/5     agent-5
//!   any other     spiffe://team/client/7    client-7
//! ```
//! The CA vouches for both, but other tools than ours put anything into a common name. So it counts only where the number says the same; and
//! then no two people have one name, and nobody is called as a node, an agent or a group of certificates is.

use std::path::Path;

use sha2::{Digest, Sha256};
use x509_parser::prelude::{FromDer, X509Certificate};

use crate::identity::{Identity, IdentityError, Role, identity_of};
use crate::tls::{TlsError, certificates};

/// The longest name of a person or tool, as the script has it.
const NAME_CHARS_MAX: usize = 48;

/// Beginnings of names that aren't people's.
const OTHERS: [&str; 4] = ["node-", "agent-", "client-", "admin-"];

/// The group of all whose certificate is a client's.
const GROUP: &str = "clients";

/// The holder of a certificate, with their name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Holder {
    /// What the certificate speaks for.
    pub identity: Identity,
    /// What people call them: letters, digits and `. _ -`.
    pub name: String,
    /// SHA-256 of the public key, which identifies the device across renewals.
    pub key: [u8; 32],
}

/// The holder of a DER certificate.
///
/// # Errors
/// It speaks for nobody: see [`identity_of`].
pub fn holder_of(cert_der: &[u8]) -> Result<Holder, IdentityError> {
    let identity = identity_of(cert_der)?;
    let certificate = X509Certificate::from_der(cert_der).ok();
    let common_name = certificate.as_ref().and_then(|(_, certificate)| {
        let mut names = certificate.subject().iter_common_name();
        names.next().and_then(|name| name.as_str().ok())
    });
    let name = name_of(&identity, common_name.unwrap_or_default());
    let key = certificate.map(|(_, parsed)| Sha256::digest(&parsed.public_key().subject_public_key.data).into());
    Ok(Holder { identity, name, key: key.unwrap_or_default() })
}

/// The holder of the certificate in a PEM file.
///
/// # Errors
/// The file can't be used, or its certificate speaks for nobody.
pub fn holder_in(path: &Path) -> Result<Holder, TlsError> {
    let chain = certificates("certificate", path)?;
    holder_of(&chain[0]).map_err(|source| TlsError::Identity { cert: path.to_owned(), source })
}

/// Whom a person's certificate speaks for; `None` = nobody is called that.
#[must_use]
pub fn identity_of_person(cluster: &str, name: &str) -> Option<Identity> {
    is_persons(name).then(|| Identity { cluster: cluster.to_owned(), role: Role::Client, node_id: number_of(name) })
}

/// Whether a person or tool may have that name.
pub(crate) fn is_persons(name: &str) -> bool {
    is_name(name) && name != GROUP && !OTHERS.iter().any(|other| name.starts_with(other))
}

fn name_of(identity: &Identity, common_name: &str) -> String {
    let Identity { role, node_id, .. } = identity;
    match role {
        Role::Voter | Role::Learner => return format!("node-{node_id}"),
        Role::Agent => return format!("agent-{node_id}"),
        Role::Client | Role::Admin => {}
    }
    let own = common_name.strip_prefix(role.as_str()).and_then(|rest| rest.strip_prefix('-'));
    match own.filter(|name| is_name(name) && number_of(name) == *node_id) {
        Some(name) if !is_persons(name) => common_name.to_owned(),
        Some(name) => name.to_owned(),
        None => format!("{role}-{node_id}"),
    }
}

pub(crate) fn is_name(name: &str) -> bool {
    name.len() <= NAME_CHARS_MAX
        && name.starts_with(|first: char| first.is_ascii_alphanumeric())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'_' | b'-'))
}

/// 60 bits of the name's SHA-256, as `deploy/certificates.sh` has it.
pub(crate) fn number_of(name: &str) -> u64 {
    let digest = Sha256::digest(name.as_bytes());
    digest[..8].iter().fold(0, |number: u64, byte| number << 8 | u64::from(*byte)) >> 4
}

#[cfg(test)]
mod tests {
    use super::*;

    fn named(common_name: &str, role: Role, node_id: u64) -> String {
        name_of(&Identity { cluster: "team".to_owned(), role, node_id }, common_name)
    }

    #[test]
    fn a_person_is_one_whatever_their_certificate_lets_them_do() {
        // printf ann | openssl dgst -sha256 -r | cut -c 1-15
        assert_eq!(number_of("ann"), 0x499_15e0_d7d4_b402);
        assert_eq!(named("client-ann", Role::Client, number_of("ann")), "ann");
        assert_eq!(named("admin-ann", Role::Admin, number_of("ann")), "ann");
        assert_eq!(named("voter-3", Role::Voter, 3), "node-3");
        assert_eq!(named("anything", Role::Learner, 4), "node-4");
        assert_eq!(named("agent-5", Role::Agent, 5), "agent-5");
    }

    #[test]
    fn a_common_name_that_the_number_doesnt_know_is_nobodys() {
        for (common_name, number) in [
            ("client-ann", 7),
            ("ann", number_of("ann")),
            ("admin-ann", number_of("ann")),
            ("", 7),
            ("client-", number_of("")),
        ] {
            assert_eq!(named(common_name, Role::Client, number), format!("client-{number}"), "{common_name}");
        }
        let odd = "ann, by bob";
        assert_eq!(named(&format!("client-{odd}"), Role::Client, number_of(odd)), format!("client-{}", number_of(odd)));
    }

    #[test]
    fn nobody_is_called_as_a_node_an_agent_or_a_group() {
        for name in ["node-3", "agent-5", "clients", "client-7", "admin-7"] {
            let common_name = format!("client-{name}");
            assert_eq!(named(&common_name, Role::Client, number_of(name)), common_name);
        }
    }
}
