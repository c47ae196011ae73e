//! The user's folders for configuration and state, following the XDG Base Directory Specification.
//!
//! They hold private keys, so an unknown home folder is an error. The current folder is never a fallback: it is often
//! a git repository.

use std::path::PathBuf;

/// Neither the environment nor the user database names a home folder.
#[derive(Debug, thiserror::Error)]
#[error("cannot find your home folder: set HOME to a folder where ZyFlow may store its keys")]
pub struct NoHome;

/// `HOME`, or else the home folder in the system's user database.
pub fn home() -> Result<PathBuf, NoHome> {
    variable("HOME").or_else(|| std::env::home_dir().filter(|home| home.is_absolute())).ok_or(NoHome)
}

/// `XDG_CONFIG_HOME`, or else `~/.config`.
pub fn config() -> Result<PathBuf, NoHome> {
    variable("XDG_CONFIG_HOME").map_or_else(|| Ok(home()?.join(".config")), Ok)
}

/// `XDG_STATE_HOME`, or else `~/.local/state`.
pub fn state() -> Result<PathBuf, NoHome> {
    variable("XDG_STATE_HOME").map_or_else(|| Ok(home()?.join(".local/state")), Ok)
}

fn variable(name: &str) -> Option<PathBuf> {
    std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from)
}
