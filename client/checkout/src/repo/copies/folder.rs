//! The folder of the read-only copies.
//!
//! `git clean -x` fails if a file appears in a folder that it is emptying. So the copies are stored in git's own
//! folder, and `.zyflow/live` is a link that appears together with its ignore rule, in one rename. If that is not
//! possible, it is a plain folder.

use std::io::{self, Write as _};
use std::path::PathBuf;
use std::time::Duration;

use fs_err as fs;

use super::or_absent;
use crate::beneath::Root;
use crate::platform;
use crate::repo::{COPIES, Marker, Plumbing, Result};

const PARENT: &str = ".zyflow";
const LINK_RULES: &[u8] = b"/.gitignore\n/live\n";

/// A folder that has changed this recently may be in the middle of its removal.
const QUIET: Duration = Duration::from_secs(1);

/// Returns the folder to write to, or `None` if git must be left alone for now.
pub(super) fn prepare(marker: &Marker) -> Result<Option<PathBuf>> {
    let (root, git) = (Root::open(&marker.root)?, Root::open(&marker.common)?);
    let (plain, stored) = (marker.root.join(COPIES), marker.common.join(store(marker)));
    let is_linked = || has_link_rules(marker) && plain.read_link().is_ok_and(|target| target == stored);
    if root.folder(COPIES).is_ok() && plain.join(".gitignore").is_file() && !plain.is_symlink() {
        return Ok(Some(plain));
    }
    if !is_linked() {
        let changed = marker.root.join(PARENT).symlink_metadata().and_then(|parent| parent.modified());
        if changed.is_ok_and(|at| at.elapsed().is_ok_and(|age| age < QUIET)) || is_stashed(marker)? {
            return Ok(None);
        }
        unlink(marker)?;
        if link(marker, &root, &git).is_err() {
            make(&root, COPIES, b"*\n")?;
            return Ok(Some(plain).filter(|plain| !plain.is_symlink()));
        }
    }
    make(&git, &store(marker), b"*\n")?;
    Ok(Some(stored))
}

pub(in crate::repo) fn remove(marker: &Marker) -> io::Result<()> {
    unlink(marker)?;
    [(&marker.root, COPIES), (&marker.common, &store(marker))].into_iter().try_for_each(|(root, folder)| {
        or_absent(Root::open(root)?.folder(folder).and_then(|_| fs::remove_dir_all(root.join(folder))))
    })
}

/// The path of the copies within git's folder.
fn store(marker: &Marker) -> String {
    format!("zyflow/live-{}", marker.clone)
}

/// Creates a folder with a `.gitignore`, unless it has one.
fn make(root: &Root, folder: &str, rules: &[u8]) -> io::Result<()> {
    let (folder, _) = root.make_folder(folder)?;
    if folder.metadata(".gitignore")?.is_some() {
        return Ok(());
    }
    let mut file = folder.create_new(".gitignore")?;
    file.write_all(rules)?;
    folder.adopt(&file)
}

fn link(marker: &Marker, root: &Root, git: &Root) -> io::Result<()> {
    let name = format!("link-{}", marker.clone);
    let staged = marker.common.join("zyflow").join(&name);
    or_absent(fs::remove_dir_all(&staged))?;
    make(git, &format!("zyflow/{name}"), LINK_RULES)?;
    platform::link_folder(marker.common.join(store(marker)), staged.join("live"))?;
    platform::rename_new(git.folder("zyflow")?.dir(), &name, root.folder("")?.dir(), PARENT)
        .inspect_err(|_| drop(fs::remove_dir_all(&staged)))
}

fn has_link_rules(marker: &Marker) -> bool {
    let parent = marker.root.join(PARENT);
    let rules = parent.join(".gitignore");
    !parent.is_symlink() && rules.is_file() && fs::read(rules).is_ok_and(|rules| rules == LINK_RULES)
}

/// Removes the link and its rule. Other files in the folder stay.
fn unlink(marker: &Marker) -> io::Result<()> {
    let (parent, link, is_own) = (marker.root.join(PARENT), marker.root.join(COPIES), has_link_rules(marker));
    if link.read_link().is_ok_and(|target| is_own || target.ends_with(store(marker))) {
        fs::remove_file(link)?;
    }
    if is_own {
        fs::remove_file(parent.join(".gitignore"))?;
        drop(fs::remove_dir(parent));
    }
    Ok(())
}

/// `git stash pop` fails if a file that `git stash --all` took exists again.
fn is_stashed(marker: &Marker) -> Result<bool> {
    let git = Plumbing::new(&marker.root);
    let names = git.run(&["stash", "list", &format!("--format=%H^3:./{COPIES}")])?;
    Ok(git.objects(&names.lines().collect::<Vec<_>>())?.iter().any(Option::is_some))
}
