//! The list of checkouts on the disk. It is written whole, to a temporary file that is fsynced and renamed.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use zyflow_checkout::{Terms, WritePolicy};
use zyflow_spec::Convention;
use zyflow_stdx::atomic_file;

use crate::CheckoutsError;

/// One line of the list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Binding {
    /// Canonical path of the folder.
    pub root: PathBuf,
    /// Name of the project.
    pub project: String,
    /// When the engine may write.
    pub policy: Policy,
    /// Name of its folder of state, unique.
    pub state: String,
    /// What marks mean in it, as `zyflow_spec::Convention` writes it; absent = as the project says, or each file's own dialect.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub convention: Option<Convention>,
    /// Stored in a file of its own, as earlier releases refuse unknown fields in the list.
    #[serde(skip)]
    pub terms: Terms,
}

impl Binding {
    /// A new one, whose folder of state has a name that begins with `kind`.
    #[must_use]
    pub fn new(root: PathBuf, project: &str, policy: Policy, convention: Option<Convention>, kind: &str) -> Self {
        let state = format!("{kind}{}", uuid::Uuid::now_v7().simple());
        Self { root, project: project.to_owned(), policy, state, convention, terms: Terms::default() }
    }
}

/// [`WritePolicy`] as the list spells it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Policy {
    /// Never.
    Off,
    /// Only while the file is as git or we left it.
    Clean,
    /// Whenever the cluster has something newer.
    Always,
}

impl From<Policy> for WritePolicy {
    fn from(policy: Policy) -> Self {
        match policy {
            Policy::Off => Self::Off,
            Policy::Clean => Self::Clean,
            Policy::Always => Self::Always,
        }
    }
}

/// The folder with the list, and with what is remembered of each checkout.
#[derive(Clone, Debug)]
pub struct List {
    folder: PathBuf,
}

impl List {
    /// The list in this folder, which needn't exist.
    #[must_use]
    pub fn new(folder: PathBuf) -> Self {
        Self { folder }
    }

    /// The folder.
    #[must_use]
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// Where is remembered what a checkout agreed on.
    #[must_use]
    pub fn state(&self, binding: &Binding) -> PathBuf {
        self.folder.join(&binding.state)
    }

    /// All bindings.
    ///
    /// # Errors
    /// The list can't be read.
    pub fn load(&self) -> Result<Vec<Binding>, CheckoutsError> {
        let mut bindings: Vec<Binding> = self.read("bindings.json")?;
        let mut terms: BTreeMap<String, Terms> = self.read("terms.json")?;
        for binding in &mut bindings {
            binding.terms = terms.remove(&binding.state).unwrap_or_default();
        }
        Ok(bindings)
    }

    /// Puts these in the place of all that there were.
    ///
    /// # Errors
    /// The list can't be written.
    pub fn save(&self, bindings: &[Binding]) -> Result<(), CheckoutsError> {
        // The terms of both lists, so that a crash between the two writes loses none.
        let old = self.load()?;
        let terms: BTreeMap<_, _> =
            old.iter().chain(bindings).map(|binding| (&binding.state, &binding.terms)).collect();
        self.write("terms.json", &terms)?;
        self.write("bindings.json", bindings)
    }

    /// What a file beside the list says; nothing where there is none.
    ///
    /// # Errors
    /// It can't be read.
    pub fn read<T: Default + DeserializeOwned>(&self, name: &str) -> Result<T, CheckoutsError> {
        let path = self.folder.join(name);
        match std::fs::read(&path) {
            Ok(bytes) => serde_json::from_slice(&bytes).map_err(|source| CheckoutsError::Damaged { path, source }),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(T::default()),
            Err(source) => Err(CheckoutsError::List { path, source }),
        }
    }

    /// Writes a file beside the list.
    ///
    /// # Errors
    /// It can't be written.
    pub fn write(&self, name: &str, contents: &(impl Serialize + ?Sized)) -> Result<(), CheckoutsError> {
        let path = self.folder.join(name);
        write_whole(&self.folder, &path, contents).map_err(|source| CheckoutsError::List { path, source })
    }
}

fn write_whole(folder: &Path, path: &Path, contents: &(impl Serialize + ?Sized)) -> io::Result<()> {
    std::fs::create_dir_all(folder)?;
    atomic_file::replace(path, &serde_json::to_vec_pretty(contents)?)
}
