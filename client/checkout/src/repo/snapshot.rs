//! A repository's refs, remotes and worktrees at one moment.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use super::{Marker, Plumbing, Result};
use crate::git::Repository as _;
use crate::git::{Git, Place};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Snapshot {
    /// By full name.
    pub(super) refs: BTreeMap<String, Ref>,
    /// The [`repository_name`] of each remote.
    pub(super) remotes: BTreeMap<String, String>,
    pub(super) trees: Vec<Tree>,
    pub(super) private: BTreeSet<String>,
    pub(super) email: String,
    pub(super) is_shallow: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Ref {
    pub(super) commit: String,
    pub(super) committed_ms: u64,
    /// The ref that a symbolic ref points to, or a branch's upstream.
    pub(super) target: String,
}

/// A worktree.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Tree {
    /// The project's folder in it.
    pub(super) root: PathBuf,
    pub(super) place: Place,
    /// The name of its report.
    pub(super) branch: String,
    /// Empty before the first commit.
    pub(super) commit: String,
    /// The text of its `HEAD` file.
    head: String,
}

impl Snapshot {
    pub(super) fn read(git: &Plumbing, marker: &Marker) -> Result<Self> {
        let mut snapshot = Self { is_shallow: marker.common.join("shallow").exists(), ..Self::default() };
        let format = "--format=%(refname) %(objectname) %(committerdate:unix) %(symref)%(upstream)";
        for line in git.run(&["for-each-ref", format, "refs/heads", "refs/remotes"])?.lines() {
            if let [name, commit, seconds, target] = line.split(' ').collect::<Vec<_>>()[..] {
                let committed_ms = seconds.parse().unwrap_or(0_u64).saturating_mul(1000);
                snapshot.refs.insert(
                    name.to_owned(),
                    Ref { commit: commit.to_owned(), committed_ms, target: target.to_owned() },
                );
            }
        }
        let keys = r"^(remote\..*\.url|branch\..*\.zyflowprivate|user\.email)$";
        for entry in git.find(&["config", "-z", "--get-regexp", keys])?.unwrap_or_default().split_terminator('\0') {
            let (key, value) = entry.split_once('\n').unwrap_or((entry, "true"));
            let name = |section, suffix| Some(key.strip_prefix(section)?.strip_suffix(suffix)?.to_owned());
            if let Some(remote) = name("remote.", ".url") {
                snapshot.remotes.entry(remote).or_insert_with(|| repository_name(value, &marker.root));
            } else if let Some(branch) = name("branch.", ".zyflowprivate") {
                snapshot.private.extend((!["false", "no", "off", "0"].contains(&value)).then_some(branch));
            } else {
                value.clone_into(&mut snapshot.email);
            }
        }
        let listing = git.run(&["worktree", "list", "--porcelain"])?;
        snapshot.trees = listing.split("\n\n").filter_map(|entry| Tree::parse(entry, marker)).collect();
        Ok(snapshot)
    }

    /// A name for a remote branch that is the same in every clone: `REPOSITORY BRANCH`.
    pub(super) fn shared_name(&self, name: &str) -> Option<String> {
        let name = name.strip_prefix("refs/remotes/")?;
        self.remotes.iter().find_map(|(remote, repository)| {
            Some(format!("{repository} {}", name.strip_prefix(remote)?.strip_prefix('/')?))
        })
    }

    /// Remote branches by their shared names.
    pub(super) fn remote_branches(&self) -> BTreeMap<String, &Ref> {
        self.refs.iter().filter_map(|(name, branch)| Some((self.shared_name(name)?, branch))).collect()
    }
}

impl Tree {
    fn parse(entry: &str, marker: &Marker) -> Option<Self> {
        let field = |name| entry.lines().find_map(|line| line.strip_prefix(name));
        let top = Path::new(field("worktree ")?).canonicalize().ok()?;
        // For a submodule, git lists its own folder instead of the worktree.
        let root =
            if top == marker.common { marker.root.clone() } else { top.join(&marker.prefix).canonicalize().ok()? };
        let place = Place::discover(&root)?.canonical().filter(|place| place.common == marker.common)?;
        let read = |name: &str| std::fs::read_to_string(place.dir.join(name)).ok();
        let head = read("HEAD")?;
        let names = [head.strip_prefix("ref: ").filter(|name| !name.contains("/.invalid")), field("branch ")];
        let name = names.into_iter().flatten().next().map(str::to_owned);
        let name = name
            .or_else(|| read("rebase-merge/head-name"))
            .or_else(|| read("rebase-apply/head-name"))
            .unwrap_or_default();
        let folder = if place.dir == place.common { &top } else { &place.dir }.file_name()?.display();
        let branch =
            name.trim().strip_prefix("refs/heads/").map_or_else(|| format!("detached in {folder}"), str::to_owned);
        let commit =
            Some(field("HEAD ")?).filter(|id| id.bytes().any(|digit| digit != b'0')).unwrap_or_default().to_owned();
        Some(Self { root, place, branch, commit, head })
    }

    /// Fails while the files may not be those of the branch.
    pub(super) fn check_settled(&self) -> Result<()> {
        let has_moved = std::fs::read_to_string(self.place.dir.join("HEAD"))? != self.head;
        // Before its first commit, a new repository looks like a clone in progress.
        let reason = Git::new(self.place.clone(), &self.root)
            .operation()
            .filter(|_| !self.commit.is_empty())
            .or_else(|| has_moved.then_some("git is switching branches"));
        reason.map_or(Ok(()), |reason| Err(super::Error::Waiting(format!("its report is frozen: {reason}"))))
    }
}

/// A remote's address without scheme, credentials, port and `.git`, so that SSH and HTTPS clones agree.
fn repository_name(url: &str, root: &Path) -> String {
    let network = match url.split_once("://") {
        Some((_, rest)) => rest.split_once('/'),
        None => url.split_once(':'),
    };
    let name =
        if let Some((authority, path)) = network.filter(|(host, _)| host.len() > 1 && !host.contains(['/', '\\'])) {
            let host = authority.rsplit('@').next().and_then(|host| host.split(':').next()).unwrap_or_default();
            format!("{host}/{}", path.trim_start_matches('/')).to_lowercase()
        } else {
            let path = root.join(url.trim_start_matches("file://"));
            path.canonicalize().unwrap_or(path).display().to_string()
        };
    name.trim_end_matches('/').trim_end_matches(".git").trim_end_matches('/').to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_spelling_of_an_address_gives_one_name_without_credentials() {
        for url in [
            "git@example.com:Team/app.git",
            "https://ann:secret@example.com/team/app/",
            "ssh://git@example.com:22/team/app.git",
        ] {
            assert_eq!(repository_name(url, Path::new("/")), "example.com/team/app");
        }
    }
}
