//! The versions that a file has had on disk. They are the usual candidates for its merge base.

use crate::text::KnownText;

/// Versions per file in memory. Ten busy editors cause 15 writes a second, and a tool holds a file for some seconds.
pub const VERSIONS_MAX: usize = 256;

/// Versions that survive a restart. They are stored on every sync.
pub const STORED_VERSIONS_MAX: usize = 16;

/// Bytes of all versions of a file.
pub const VERSION_BYTES_MAX: usize = 4 << 20;

/// A text that was on disk, and whose edits the cluster has accepted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Version {
    /// The text.
    pub text: KnownText,
    /// What wrote it.
    pub by: By,
}

/// What wrote a version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum By {
    /// A person or a tool.
    Writer,
    /// A person or a tool, but a write-back replaced it at once.
    Crossing,
    /// This checkout's write-back, or git.
    Us,
    /// Unknown: it was found at startup, and may be the result of several saves.
    Found,
}
