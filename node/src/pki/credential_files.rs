//! Credentials below level 5, which only the issuing node stores: `join/4.json` and `join/people/ann.json`.

use std::path::PathBuf;
use std::{fs, io};

use serde::{Deserialize, Serialize};
use zyflow_machine::id::ClusterTime;
use zyflow_machine::record::{Credential, Grant};
use zyflow_stdx::atomic_file;

use super::credentials::node_id;

/// The format of both releases.
#[derive(Serialize, Deserialize)]
struct Stored {
    node_id: Option<u64>,
    role: Option<String>,
    hash: String,
    expires_ms: u64,
    key: Option<String>,
    /// The first release approves every key.
    is_approved: Option<bool>,
}

/// The folder of the files. Each name has one credential at most.
#[derive(Clone, Debug)]
pub(crate) struct CredentialFiles(pub(crate) PathBuf);

impl CredentialFiles {
    pub(crate) fn names(&self) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for (folder, prefix) in [(self.0.clone(), "node-"), (self.0.join("people"), "")] {
            for entry in if_found(fs::read_dir(folder))?.into_iter().flatten() {
                let file = entry?.file_name();
                names.extend(file.to_string_lossy().strip_suffix(".json").map(|stem| format!("{prefix}{stem}")));
            }
        }
        Ok(names)
    }

    pub(crate) fn read(&self, name: &str) -> io::Result<Option<Credential>> {
        let Some(bytes) = if_found(self.path(name).and_then(fs::read))? else { return Ok(None) };
        let Stored { role, hash, expires_ms, key, is_approved, .. } = serde_json::from_slice(&bytes)?;
        let grant = match role.as_deref() {
            None => Grant::User,
            Some("voter") => Grant::Voter { promotes: false, signs: false },
            Some(_) => Grant::Learner,
        };
        let (expires, is_approved) = (ClusterTime(expires_ms), is_approved.unwrap_or(key.is_some()));
        Ok(Some(Credential { hash, grant, expires, key, is_approved, ..Credential::default() }))
    }

    /// Replaces the file; `None` deletes it.
    pub(crate) fn write(&self, name: &str, credential: Option<Credential>) -> io::Result<()> {
        let Some(Credential { hash, grant, expires, key, is_approved, .. }) = credential else {
            return if_found(self.path(name).and_then(fs::remove_file)).map(drop);
        };
        let role = match grant {
            Grant::User => None,
            Grant::Learner => Some("learner".to_owned()),
            Grant::Voter { .. } => Some("voter".to_owned()),
        };
        let stored =
            Stored { node_id: node_id(name), role, hash, expires_ms: expires.0, key, is_approved: Some(is_approved) };
        fs::create_dir_all(self.0.join("people"))?;
        atomic_file::replace(&self.path(name)?, &serde_json::to_vec(&stored)?)
    }

    fn path(&self, name: &str) -> io::Result<PathBuf> {
        if let Some(id) = node_id(name) {
            return Ok(self.0.join(format!("{id}.json")));
        }
        // The name may come from an unauthenticated caller.
        zyflow_crypto::holder::identity_of_person("", name).ok_or(io::ErrorKind::NotFound)?;
        Ok(self.0.join(format!("people/{name}.json")))
    }
}

fn if_found<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn released_files_are_read_and_written_back() {
        let folder = tempfile::tempdir().unwrap();
        let files = CredentialFiles(folder.path().to_owned());
        let first = r#"{"node_id":4,"role":"voter","hash":"ab","expires_ms":9,"key":"cd"}"#;
        fs::write(folder.path().join("4.json"), first).unwrap();
        files.write("node-4", files.read("node-4").unwrap()).unwrap();
        let written = fs::read_to_string(folder.path().join("4.json")).unwrap();
        assert_eq!(written, first.replace('}', r#","is_approved":true}"#));
        files.write("ann", Some(Credential::default())).unwrap();
        assert_eq!(files.names().unwrap(), ["node-4", "ann"]);
        assert_eq!(files.read("../4").unwrap(), None);
    }
}
