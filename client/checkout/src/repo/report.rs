//! Decides which branches are reported, and reads how their task files differ from their merge bases.

use std::collections::BTreeMap;

use zyflow_api::v1;
use zyflow_api::v1::git_request::{End, Operation, Report};

use super::plumbing::Version;
use super::snapshot::{Snapshot, Tree};
use super::trunk::Relation;
use super::{Error, Link, Plumbing, Result, Session, digest};
use crate::FilePath;
use crate::beneath::Root;
use crate::scan::{Found, Parked, look};

/// An unpushed branch that has been idle this long gets no first report, because that would have expired by now.
const IDLE_MS_MAX: u64 = 14 * 24 * 3_600_000;

/// Bytes of one report: several hundred plans of the usual size.
const REPORT_BYTES_MAX: usize = 3 << 20;

/// Where a report comes from.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Source {
    pub(super) name: String,
    pub(super) tip: String,
    /// The shared name of its remote branch; empty if it has none.
    pub(super) pushed_to: String,
    pub(super) tree: Option<Tree>,
}

/// What was last read from a source.
#[derive(Clone, Debug, Default)]
pub(super) struct Summary {
    /// 0 if there is nothing to report.
    pub(super) digest: u64,
    /// The reported paths, each with its problem.
    pub(super) files: BTreeMap<String, Option<String>>,
}

/// The branches and worktrees to report, given the clone's stored reports by name.
pub(super) fn sources(
    snapshot: &Snapshot,
    trunk: &str,
    stored: &BTreeMap<&str, &v1::Branch>,
    now_ms: u64,
) -> BTreeMap<String, Source> {
    let pushed_to = |name: &str| {
        let mut refs = snapshot.remotes.keys().map(|remote| format!("refs/remotes/{remote}/{name}"));
        refs.find(|remote| name != trunk && snapshot.refs.contains_key(remote))
            .and_then(|remote| snapshot.shared_name(&remote))
            .unwrap_or_default()
    };
    let source = |name: &str, tip: &str| Source {
        name: name.to_owned(),
        tip: tip.to_owned(),
        pushed_to: pushed_to(name),
        tree: None,
    };
    // A pull request stays open after its local branch is deleted.
    let remote_branches = snapshot.remote_branches();
    let pushed = stored
        .values()
        .filter_map(|report| Some(source(&report.name, &remote_branches.get(&report.pushed_to)?.commit)));
    let local = snapshot.refs.iter().filter_map(|(name, branch)| {
        let source = source(name.strip_prefix("refs/heads/")?, &branch.commit);
        let is_gone = !branch.target.is_empty() && !snapshot.refs.contains_key(&branch.target);
        let is_active = !is_gone && now_ms.saturating_sub(branch.committed_ms) < IDLE_MS_MAX;
        (is_active || !source.pushed_to.is_empty() || stored.contains_key(&*source.name)).then_some(source)
    });
    let trees =
        snapshot.trees.iter().map(|tree| Source { tree: Some(tree.clone()), ..source(&tree.branch, &tree.commit) });
    let mut all = BTreeMap::new();
    all.extend(pushed.chain(local).chain(trees).map(|source| (source.name.clone(), source)));
    all.retain(|name, _| !snapshot.private.contains(name));
    all
}

/// What brings a stored report up to date.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    Nothing,
    Replace,
    EndAsGone,
}

impl Action {
    pub(super) fn of(source: &Source, digest: u64, stored: Option<&v1::Branch>) -> Self {
        let Some(stored) = stored.filter(|stored| stored.digest == digest) else {
            return if stored.is_none() && digest == 0 { Self::Nothing } else { Self::Replace };
        };
        let has_moved = stored.tip != source.tip || stored.pushed_to != source.pushed_to;
        match stored.ending() {
            v1::Ending::None if source.pushed_to.is_empty() && !stored.pushed_to.is_empty() => Self::EndAsGone,
            v1::Ending::None | v1::Ending::Expired if has_moved => Self::Replace,
            v1::Ending::Gone if stored.tip != source.tip => Self::Replace,
            v1::Ending::None | v1::Ending::Expired | v1::Ending::Gone | v1::Ending::Dismissed => Self::Nothing,
        }
    }
}

impl<L: Link> Session<L> {
    pub(super) fn stored(&self) -> BTreeMap<&str, &v1::Branch> {
        self.state
            .branches
            .iter()
            .filter(|report| report.clone == self.marker.clone)
            .map(|report| (&*report.name, report))
            .collect()
    }

    pub(super) fn stored_for(&self, name: &str) -> Option<&v1::Branch> {
        self.state.branches.iter().find(|report| report.name == name && report.clone == self.marker.clone)
    }

    pub(super) fn sources(&self) -> BTreeMap<String, Source> {
        if self.trunk.relation == Relation::Unrelated {
            return BTreeMap::new();
        }
        sources(&self.snapshot, &self.trunk.location.branch, &self.stored(), self.state.time_ms)
    }

    /// `None` if the source shares no history with the trunk.
    pub(super) fn merge_base(&self, source: &Source) -> Result<Option<String>> {
        if self.snapshot.refs.is_empty() && source.tip.is_empty() {
            return self.git.run(&["hash-object", "-t", "tree", "--stdin"]).map(Some);
        }
        if source.tip.is_empty() || self.trunk.bases.is_empty() {
            return Ok(None);
        }
        self.git.find(
            &["merge-base", &source.tip]
                .into_iter()
                .chain(self.trunk.bases.iter().map(String::as_str))
                .collect::<Vec<_>>(),
        )
    }

    /// Reads a source, and updates its report if necessary. The caller holds the marker's lock.
    pub(super) async fn report(&mut self, source: &Source, base: Option<&str>) -> Result<Summary> {
        let Some(base) = base else {
            if source.tree.is_none() && self.stored_for(&source.name).is_none() {
                return Ok(Summary::default());
            }
            let advice = if self.snapshot.is_shallow { ": run `git fetch --unshallow`" } else { "" };
            return Err(Error::Waiting(format!("not reported, as it has no merge base with the trunk{advice}")));
        };
        let files = self.differences(source, base)?;
        // A report against a trunk that the cluster doesn't have yet is sent again once it does.
        let content: Vec<_> = files.iter().map(|file| (&file.path, &file.base, &file.text)).collect();
        let digest = digest(&(content, self.trunk.relation == Relation::Diverged));
        let digest = if files.is_empty() || self.is_colleagues(source, base, digest)? { 0 } else { digest };
        if digest != 0 {
            self.check_public(source, base)?;
        }
        let summary =
            Summary { digest, files: files.iter().map(|file| (file.path.clone(), file.problem.clone())).collect() };
        match Action::of(source, digest, self.stored_for(&source.name)) {
            Action::Nothing => {}
            Action::Replace => self.replace(source.clone(), digest, files).await?,
            Action::EndAsGone => self.end(self.marker.branch_id(&source.name), v1::Ending::Gone).await?,
        }
        Ok(summary)
    }

    pub(super) async fn withdraw(&mut self, name: String) -> Result<()> {
        self.replace(Source { name, ..Source::default() }, 0, Vec::new()).await
    }

    pub(super) async fn end(&mut self, branch: u64, ending: v1::Ending) -> Result<()> {
        self.send(Operation::End(End { branch, ending: ending.into() })).await
    }

    async fn replace(
        &mut self,
        Source { name, tip, pushed_to, .. }: Source,
        digest: u64,
        files: Vec<v1::GitFile>,
    ) -> Result<()> {
        if files.iter().map(|file| file.base().len() + file.text().len()).sum::<usize>() > REPORT_BYTES_MAX {
            return Err(Error::Waiting(format!(
                "not reported, as its changed task files exceed {} MiB",
                REPORT_BYTES_MAX >> 20
            )));
        }
        let (id, clone) = (self.marker.branch_id(&name), self.marker.clone.clone());
        let branch = Some(v1::Branch { id, clone, name, pushed_to, tip, digest, ..v1::Branch::default() });
        self.send(Operation::Report(Report { branch, files })).await
    }

    /// Refuses a first report that would reveal a private branch, such as that of a detached HEAD on it.
    fn check_public(&self, source: &Source, base: &str) -> Result<()> {
        if source.tip.is_empty() || !source.pushed_to.is_empty() || self.stored_for(&source.name).is_some() {
            return Ok(());
        }
        for name in &self.snapshot.private {
            if let Some(private) = self.snapshot.refs.get(&format!("refs/heads/{name}"))
                && let Some(shared) = self.git.find(&["merge-base", &source.tip, &private.commit])?
                && !self.git.is_ancestor(&shared, base)?
            {
                return Err(Error::Waiting(format!(
                    "not reported until pushed, as it has commits of the private branch `{name}`"
                )));
            }
        }
        Ok(())
    }

    /// Whether the source only contains fetched work of another person or clone.
    fn is_colleagues(&self, source: &Source, base: &str, digest: u64) -> Result<bool> {
        let tip = &source.tip;
        if tip.is_empty()
            || tip == base
            || self.stored_for(&source.name).is_some()
            || !self.git.run(&["rev-list", "-1", tip, "--not", "--remotes", "--"])?.is_empty()
        {
            return Ok(false);
        }
        let is_same = |report: &v1::Branch| {
            report.digest == digest || !report.pushed_to.is_empty() && report.pushed_to == source.pushed_to
        };
        let is_reported = self.state.branches.iter().any(|report| report.clone != self.marker.clone && is_same(report));
        let (email, authors) =
            (&self.snapshot.email, self.git.run(&["rev-list", "--format=%ae%n%ce", &format!("{base}..{tip}"), "--"])?);
        let is_own = email.is_empty() || authors.lines().any(|author| author.eq_ignore_ascii_case(email));
        Ok((is_reported || !is_own) && self.differences(source, tip)?.is_empty())
    }

    fn differences(&self, source: &Source, base: &str) -> Result<Vec<v1::GitFile>> {
        let check_settled = || source.tree.as_ref().map_or(Ok(()), Tree::check_settled);
        check_settled()?;
        let (mut paths, folder) = match &source.tree {
            Some(tree) => (Plumbing::new(&tree.root).diff_worktree(base, &self.folders)?, &tree.root),
            None => (self.git.diff_commits(base, &source.tip, &self.folders)?, &self.marker.root),
        };
        paths.retain(|path, [old, _]| {
            self.is_task_file(path) && (*old != Version::Absent || !self.ignores.contains(path))
        });
        let blobs = self.git.texts(
            paths
                .values()
                .flatten()
                .filter_map(|version| if let Version::Blob(id) = version { Some(&**id) } else { None }),
        )?;
        let (root, mut files) = (Root::open(folder)?, Vec::new());
        for (path, versions) in paths {
            let [base, text] = versions.map(|version| match version {
                Version::Absent => Ok(None),
                Version::Blob(id) => blobs[&id].clone().map(Some),
                Version::OnDisk => read(&root, &path).map(|file| file.map(|file| file.text)),
            });
            match (base, text) {
                (base, text) if base == text => {}
                (Ok(base), Ok(text)) => files.push(v1::GitFile { path, base, text, problem: None }),
                (_, Err(problem)) | (Err(problem), _) => {
                    files.push(v1::GitFile { path, problem: Some(problem.to_string()), ..v1::GitFile::default() });
                }
            }
        }
        check_settled()?;
        Ok(files)
    }
}

pub(super) fn read(root: &Root, path: &str) -> std::result::Result<Option<crate::scan::Scanned>, Parked> {
    match FilePath::parse(path).map_or(Found::Absent, |path| look(root, &path)) {
        Found::Absent => Ok(None),
        Found::Text(file) => Ok(Some(file)),
        Found::Parked(problem) => Err(problem),
        Found::Unstable | Found::Locked => Err(Parked::Unreadable("another program is writing it".to_owned())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::repo::snapshot::Ref;

    #[test]
    fn an_idle_branch_is_reported_only_if_it_is_pushed() {
        let refs = ["refs/heads/idle", "refs/heads/open", "refs/remotes/origin/open"]
            .map(|name| (name.to_owned(), Ref::default()));
        let snapshot = Snapshot {
            refs: refs.into(),
            remotes: [("origin".into(), "host/app".into())].into(),
            ..Snapshot::default()
        };
        let names = |now| sources(&snapshot, "main", &BTreeMap::new(), now).into_keys().collect::<Vec<_>>();
        assert_eq!(names(IDLE_MS_MAX - 1), ["idle", "open"]);
        assert_eq!(names(IDLE_MS_MAX), ["open"]);
    }

    #[test]
    fn an_expired_report_returns_only_with_new_work() {
        let stored = v1::Branch { digest: 1, ending: v1::Ending::Expired.into(), ..v1::Branch::default() };
        let action =
            |tip: &str, digest| Action::of(&Source { tip: tip.into(), ..Source::default() }, digest, Some(&stored));
        assert_eq!(
            [action("", 1), action("", 2), action("new", 1)],
            [Action::Nothing, Action::Replace, Action::Replace]
        );
    }
}
