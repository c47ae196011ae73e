//! Certificates and data keys for a new cluster.

use std::error::Error;
use std::path::Path;

use zyflow_crypto::join::CertificateFolder;
use zyflow_crypto::{Role, create_key_file};
use zyflow_platform::make_private_folder;

const USAGE: &str =
    "usage: [--days N] DIR CLUSTER {ca | node ID | learner ID | agent ID | client NAME | admin NAME}... | key FILE";

/// Creates the files that `deploy/certificates.sh` creates for these arguments, without running any program.
///
/// # Errors
/// An argument is invalid, or a file exists or cannot be written.
pub fn make(arguments: &[&str]) -> Result<(), String> {
    create(arguments, None).map_err(|error| error.to_string())
}

fn create(arguments: &[&str], days: Option<u16>) -> Result<(), Box<dyn Error>> {
    match arguments {
        ["--days", days, rest @ ..] => match days.parse() {
            Ok(days @ 1..=36_500) => create(rest, Some(days)),
            _ => Err(format!("--days takes 1 to 36500, not '{days}'").into()),
        },
        ["key", file] => Ok(create_key_file(Path::new(file)).map(drop)?),
        [path, cluster, wanted @ ..] if !wanted.is_empty() => {
            let folder = CertificateFolder { path: Path::new(path), cluster, days };
            make_private_folder(folder.path).map_err(|error| format!("cannot create {path}: {error}"))?;
            let mut words = wanted.iter().copied();
            while let Some(kind) = words.next() {
                let role = match kind {
                    "ca" => {
                        folder.create_ca()?;
                        continue;
                    }
                    "node" => Role::Voter,
                    _ => Role::ALL.into_iter().find(|role| role.as_str() == kind).ok_or(USAGE)?,
                };
                folder.issue(role, words.next().ok_or(USAGE)?)?;
            }
            Ok(())
        }
        _ => Err(USAGE.into()),
    }
}
