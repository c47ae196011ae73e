//! A folder with the objects of a backup, read to their last byte and put in order.
//!
//! Needs no key: the trailers and the chain are looked at here, what is sealed in [`super::replay`].

use std::collections::BTreeSet;
use std::io::BufReader;
use std::path::{Path, PathBuf};

use fs_err as fs;
use zyflow_crypto::backup::{self, ChainKeys, Checked, number_in, object_name};
use zyflow_crypto::{KeyId, KeyRing};
use zyflow_machine::id::Revision;

use super::BackupError;

/// An object that was read to its last byte.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Object {
    /// Where it is.
    pub path: PathBuf,
    /// What it says of itself, its hash and its length.
    pub checked: Checked,
    /// The data keys that it is encrypted with.
    pub keys: BTreeSet<KeyId>,
}

impl Object {
    /// Its name.
    #[must_use]
    pub fn name(&self) -> String {
        object_name(self.checked.header.number)
    }

    pub(super) fn open(&self) -> Result<BufReader<fs::File>, BackupError> {
        let file = fs::File::open(&self.path).map_err(BackupError::file("open", &self.path))?;
        Ok(BufReader::with_capacity(1 << 20, file))
    }
}

/// The objects of a backup, in order, at least one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Archive {
    objects: Vec<Object>,
}

impl Archive {
    /// Reads every object in a folder, and checks that each follows the one before.
    ///
    /// # Errors
    /// There is none, one is damaged, missing or in another's place, or can't be read.
    pub fn open(dir: &Path) -> Result<Self, BackupError> {
        let failed = || BackupError::file("read", dir);
        let mut numbers = Vec::new();
        for entry in fs::read_dir(dir).map_err(failed())? {
            let name = entry.map_err(failed())?.file_name();
            numbers.extend(name.to_str().and_then(number_in));
        }
        numbers.sort_unstable();
        let mut objects: Vec<Object> = Vec::with_capacity(numbers.len());
        for number in numbers {
            let name = object_name(number);
            let path = dir.join(&name);
            let file = fs::File::open(&path).map_err(BackupError::file("open", &path))?;
            let (checked, keys) =
                backup::check_with_keys(BufReader::with_capacity(1 << 20, file)).map_err(BackupError::object(&name))?;
            if checked.header.number != number {
                return Err(BackupError::damaged(&name, "its number doesn't match its name"));
            }
            match objects.last() {
                Some(last) => last.checked.precedes(&checked.header),
                None => backup::may_begin(&checked.header),
            }
            .map_err(BackupError::object(&name))?;
            objects.push(Object { path, checked, keys });
        }
        if objects.is_empty() {
            return Err(BackupError::Empty { dir: dir.to_owned() });
        }
        Ok(Self { objects })
    }

    /// All objects, in order.
    #[must_use]
    pub fn objects(&self) -> &[Object] {
        &self.objects
    }

    /// The last revision that any object holds.
    #[must_use]
    pub fn last(&self) -> Revision {
        Revision(self.objects.iter().map(|object| object.checked.header.last).max().unwrap_or_default())
    }

    /// The chains, each from its base on, oldest first.
    #[must_use]
    pub fn chains(&self) -> Vec<&[Object]> {
        self.objects.chunk_by(|_, next| next.checked.header.previous.is_some()).collect()
    }
}

/// The data keys that `chain` needs.
pub(super) fn keys_of(chain: &[Object]) -> ChainKeys {
    let number = |object: Option<&Object>| object.map_or(0, |object| object.checked.header.number);
    let keys = chain.iter().flat_map(|object| &object.keys).copied().collect();
    ChainKeys { first: number(chain.first()), last: number(chain.last()), keys }
}

/// Fails if `ring` lacks a key that `chain` needs.
pub(super) fn require_keys(chain: &[Object], ring: &KeyRing) -> Result<(), BackupError> {
    let chain = keys_of(chain);
    match chain.keys.iter().copied().find(|key| !ring.has(*key)) {
        Some(missing) => Err(BackupError::MissingKey { chain, missing }),
        None => Ok(()),
    }
}
