//! The client's calls to the operating system: local sockets, signals, processes and file ownership.
//!
//! `zyflow-checkout` has its own module for synced folders. The macOS and Windows code is not tested yet.

#![expect(clippy::missing_errors_doc, reason = "the errors are those of the system calls")]

#[cfg(unix)]
mod unix;
#[cfg(windows)]
mod windows;

#[cfg(unix)]
use unix as system;
#[cfg(windows)]
use windows as system;

use std::fs::DirBuilder;
use std::io;
use std::path::Path;

pub use system::{
    Signals, as_owner, change_mark, connect, end_process, give_to, has_own_group, has_usual_mode, is_nobody_there,
    listen, machine_name, owner_of, user_number,
};

/// Makes a folder that only this user may look into, and what is missing above it.
pub fn make_private_folder(folder: &Path) -> io::Result<()> {
    let mut builder = DirBuilder::new();
    system::be_private(&mut builder);
    builder.recursive(true).create(folder)
}
