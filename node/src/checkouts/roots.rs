//! Below which folders of this machine every certificate of the cluster may bind checkouts. Elsewhere an administrator must.
//!
//! A node reads and writes with the rights of the user that runs it, for callers that may be on other machines. So its configuration names
//! folders, `checkouts.roots`. Where it has no such key, the home of the user that runs the node counts. A system service has nobody's checkouts
//! in its home, and often its own data, so for one nothing counts until folders are named.
//!
//! ```text
//!   path asked for ── links, `..` and spelling followed ──▶ the folder itself ── below a root, its links followed too? ──▶ bound
//!                                                                            └─ and apart from the node's own data and keys
//! ```
//! Roots are looked at anew for each question: one may be made, or become a link, while the node runs. Not here: who asks (the Admin
//! service knows), and paths within a checkout, which never lead out of it.

use std::path::{Component, Path, PathBuf};

use rustix::process::geteuid;

use crate::config::Config;

/// Where the ids of people begin; those below are of system services. As `UID_MIN` of login.defs, and as macOS has it.
const PERSON_UID_MIN: u32 = if cfg!(target_os = "macos") { 500 } else { 1000 };

/// The user that has nothing of its own.
const NOBODY_UID: u32 = 65_534;

/// systemd sets it for every service that it starts.
const SERVICE_VARIABLE: &str = "INVOCATION_ID";

/// A person's own systemd (`systemctl --user`) sets it as well, the system's doesn't.
const USER_SERVICE_VARIABLE: &str = "MANAGERPID";

/// The folders below which every certificate may bind.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Roots {
    folders: Vec<PathBuf>,
    /// Data and keys of the node.
    own: Vec<PathBuf>,
    /// The user's home, if it is the root because none is configured.
    home: Option<PathBuf>,
}

/// Why only an administrator may bind a folder. Each completes "the folder can't be bound with this certificate: ".
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RootsError {
    /// It lies elsewhere.
    #[error("its real path is outside {0}, and elsewhere on this node only administrators may bind folders")]
    Outside(String),
    /// There are no roots.
    #[error("on this node only administrators may bind folders")]
    NoRoots,
    /// It holds, or lies in, what only the node itself may read.
    #[error("it contains the node's own data or keys, or is inside their folder")]
    OfTheNode,
    /// It may hold the configuration or keys of the node's user.
    #[error("it is the home of the node's user, or one of the hidden or configuration folders there")]
    Private,
}

impl Roots {
    /// What the configuration says, or else the home of the user that runs this process.
    #[must_use]
    pub fn new(config: &Config) -> Self {
        let folders = config.checkouts.roots.clone().unwrap_or_else(|| default_root().into_iter().collect());
        tracing::info!(roots = ?folders, "every certificate may bind checkouts below the roots");
        let keys = [&config.node.data, &config.node.key_file, &config.tls.key];
        let authority = config.join.iter().map(|join| &join.ca_key);
        let vault = config.vault.iter().map(|vault| &vault.token_file);
        let own = keys.into_iter().chain(authority).chain(vault);
        let home = folders.first().filter(|_| config.checkouts.roots.is_none()).and_then(|home| follow(home));
        Self { folders, own: own.filter(|path| !path.as_os_str().is_empty()).cloned().collect(), home }
    }

    /// Whether a canonical path is under the implicit root.
    #[must_use]
    pub fn is_in_home(&self, folder: &Path) -> bool {
        self.home.as_ref().is_some_and(|home| folder.starts_with(home))
    }

    /// The folders of the home that hold configuration and keys. They may be links into a repository of dotfiles.
    fn private(&self) -> Vec<PathBuf> {
        let Some(home) = &self.home else { return Vec::new() };
        let entries = std::fs::read_dir(home).into_iter().flatten().flatten();
        let hidden =
            entries.filter(|entry| entry.file_name().as_encoded_bytes().starts_with(b".")).map(|entry| entry.path());
        let named = ["XDG_CONFIG_HOME", "XDG_DATA_HOME", "XDG_STATE_HOME"]
            .into_iter()
            .filter_map(std::env::var_os)
            .map(PathBuf::from);
        hidden
            .chain(named)
            .chain([".config", "Library"].map(|name| home.join(name)))
            .filter_map(|path| follow(&path))
            .collect()
    }

    /// Whether every certificate may bind the folder that an absolute path leads to. The path needn't exist: who may not bind it isn't told
    /// whether it does.
    ///
    /// # Errors
    /// Why not.
    pub fn check(&self, path: &Path) -> Result<(), RootsError> {
        if self.folders.is_empty() {
            return Err(RootsError::NoRoots);
        }
        let outside = || {
            let folders: Vec<String> = self.folders.iter().map(|root| root.display().to_string()).collect();
            RootsError::Outside(folders.join(" or "))
        };
        let folder = follow(path).ok_or_else(outside)?;
        if !self.folders.iter().filter_map(|root| root.canonicalize().ok()).any(|root| folder.starts_with(root)) {
            return Err(outside());
        }
        let mut own = self.own.iter().filter_map(|own| follow(&std::path::absolute(own).ok()?));
        let is_of_the_node = own.any(|own| own.starts_with(&folder) || folder.starts_with(&own));
        if is_of_the_node {
            return Err(RootsError::OfTheNode);
        }
        let is_private =
            self.private().iter().any(|private| private.starts_with(&folder) || folder.starts_with(private));
        if is_private { Err(RootsError::Private) } else { Ok(()) }
    }
}

/// Where a path leads, with all links followed. What isn't there keeps its name. `None` = over a link that leads nowhere yet, so anybody's guess.
fn follow(path: &Path) -> Option<PathBuf> {
    for there in path.ancestors() {
        if let Ok(mut folder) = there.canonicalize() {
            for part in path.strip_prefix(there).ok()?.components() {
                match part {
                    Component::Normal(name) => folder.push(name),
                    Component::ParentDir => drop(folder.pop()),
                    Component::CurDir | Component::RootDir | Component::Prefix(_) => {}
                }
            }
            return Some(folder);
        }
        if there.is_symlink() {
            return None;
        }
    }
    None
}

fn default_root() -> Option<PathBuf> {
    let is_set = |variable| std::env::var_os(variable).is_some();
    let is_system_service = is_set(SERVICE_VARIABLE) && !is_set(USER_SERVICE_VARIABLE);
    home_of_person(geteuid().as_raw(), std::env::home_dir()?, is_system_service)
}

/// The home, where it is a person's.
fn home_of_person(uid: u32, home: PathBuf, is_system_service: bool) -> Option<PathBuf> {
    let is_person = !is_system_service && (uid == 0 || uid >= PERSON_UID_MIN && uid != NOBODY_UID);
    // Some accounts have `/` there, which would be everything.
    Some(home).filter(|home| is_person && home.is_absolute() && home.parent().is_some())
}

#[cfg(test)]
mod tests;
