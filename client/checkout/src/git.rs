//! What git is doing in the checkout, so that we keep out of its way: never committing, stashing or rebasing, only looking.
//!
//! Two ways to look, each for what it is good at:
//!
//! ```text
//!   files of the git folder   a few `stat`s, as often as one likes      did git do anything? is it in the middle of something?
//!   git itself (`ask`)        one process for many files, rarely        where is HEAD, what is in a commit, who put a text there?
//! ```
//! So an ordinary save starts no process, and no format of refs or of the index is read here. What git says goes into pure
//! functions, which decide: [`missing`] about files that are gone, [`source`] about texts that came while git was at work. Where git
//! gives no answer there is a [`GitError`], which is never taken for "no".

pub(crate) mod ask;
pub mod missing;
pub mod output;
mod questions;
mod refs;
mod repository;
pub mod source;

use std::path::{Path, PathBuf};
use std::time::Duration;

use fs_err as fs;

pub use ask::GitError;
use output::ObjectId;
pub use questions::Git;
pub use refs::{Branch, Head, Stash, is_unbound, reason_to_pause};
pub use repository::{LastSeen, Others, Repository};

use crate::platform;

/// What git holds while it writes the work tree.
pub const INDEX_LOCK: &str = "index.lock";

/// Locks that git takes while a command is running, and what else may be the cause of one that is old: a command that was cut off, as by a
/// power cut, leaves its lock behind.
const LOCKS: [(&str, &str); 3] = [
    (INDEX_LOCK, "a git command is running, or was cut off: if none is, run `git status` and remove .git/index.lock"),
    ("HEAD.lock", "a git command is running, or was cut off: if none is, run `git status` and remove .git/HEAD.lock"),
    (
        "reftable/tables.list.lock",
        "a git command is running, or was cut off: if none is, run `git status` and remove .git/reftable/tables.list.lock",
    ),
];

/// From this age on a lock counts as an old one. Few commands hold theirs for so long: 60 s.
const LOCK_OLD: Duration = Duration::from_mins(1);

/// Files and folders in the git folder that stand while an operation is under way.
const OPERATIONS: [(&str, &str); 6] = [
    ("MERGE_HEAD", "a merge is in progress"),
    ("CHERRY_PICK_HEAD", "a cherry-pick is in progress"),
    ("REVERT_HEAD", "a revert is in progress"),
    ("rebase-merge", "a rebase is in progress"),
    ("rebase-apply", "a rebase is in progress"),
    ("BISECT_LOG", "a bisect is in progress"),
];

/// Where a repository in the newer of the two formats keeps its refs.
const TABLES: &str = "reftable";

/// Where the repository lies that holds a checkout.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Place {
    /// Where `HEAD` and `index` of this work tree are.
    pub(crate) dir: PathBuf,
    /// Where refs and objects are: `dir` itself but for worktrees.
    pub(crate) common: PathBuf,
}

/// What git leaves behind when it does something: another one of these means that it did.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Traces {
    /// The commit that HEAD names.
    pub commit: Option<ObjectId>,
    /// The index: every checkout, stash, reset and merge replaces it; so do an `add` and a refresh.
    pub index: Option<Trace>,
    /// The stashes, the newest first.
    pub stashes: Vec<Stash>,
}

/// Enough of a file of git's to see that it was replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Trace {
    inode: u64,
    bytes: u64,
    changed: (i64, i64),
}

impl Trace {
    /// The trace of an index in memory that was written so many times.
    #[cfg(any(test, feature = "simulation"))]
    #[must_use]
    pub fn in_memory(times: u64) -> Self {
        Self { inode: times, bytes: 0, changed: (0, 0) }
    }

    fn of(path: &Path) -> Option<Self> {
        let metadata = path.symlink_metadata().ok()?;
        let (inode, changed) = platform::changed_at(&metadata);
        Some(Self { inode, bytes: metadata.len(), changed })
    }
}

/// So long after its last trace a repository without an index counts as one to which nothing was added yet: 3 s.
const CLONE_PAUSE: Duration = Duration::from_secs(3);

/// Whether `git clone` may still be at it: it fetches for as long as that takes, writes the work tree last, and gives up where a file is there
/// already.
fn is_cloning(dir: &Path) -> bool {
    let is_recent = |path: PathBuf| {
        let modified = path.metadata().and_then(|metadata| metadata.modified()).ok();
        modified.is_some_and(|modified| modified.elapsed().is_ok_and(|age| age < CLONE_PAUSE))
    };
    let packs = fs::read_dir(dir.join("objects/pack")).into_iter().flatten().flatten().map(|entry| entry.path());
    packs.chain(["", "refs/heads", "objects/pack"].map(|file| dir.join(file))).any(is_recent)
}

/// Whether git is told to look for a repository beyond a mount point.
fn crosses_file_systems() -> bool {
    let told = std::env::var("GIT_DISCOVERY_ACROSS_FILESYSTEM").unwrap_or_default().to_lowercase();
    !["", "0", "false", "no", "off"].contains(&told.as_str())
}

impl Place {
    /// The repository whose work tree holds `root`, if any. Like git, it takes none that lies beyond the file system of `root`.
    #[must_use]
    pub fn discover(root: &Path) -> Option<Self> {
        let (top, place) = root.ancestors().find_map(|folder| Some((folder, Self::at(&folder.join(".git"))?)))?;
        let device = |folder: &Path| platform::identity_at(folder).ok().map(|(device, _)| device);
        let below = root.ancestors().take_while(|folder| *folder != top);
        let is_beyond = below.filter_map(device).any(|own| device(top).is_some_and(|its| its != own));
        (!is_beyond || crosses_file_systems()).then_some(place)
    }

    /// The same place without links and `..`.
    pub(crate) fn canonical(&self) -> Option<Self> {
        Some(Self { dir: self.dir.canonicalize().ok()?, common: self.common.canonicalize().ok()? })
    }

    fn at(dot_git: &Path) -> Option<Self> {
        let dir = if dot_git.metadata().ok()?.is_dir() {
            dot_git.to_owned()
        } else {
            let text = fs::read_to_string(dot_git).ok()?;
            dot_git.parent()?.join(text.strip_prefix("gitdir:")?.trim())
        };
        dir.join("HEAD").is_file().then_some(())?;
        let common = match fs::read_to_string(dir.join("commondir")) {
            Ok(text) => dir.join(text.trim()),
            Err(_) => dir.clone(),
        };
        Some(Self { dir, common })
    }
}
