//! Finds the trunk in a clone, compares it with the project's record, and advances the record.

use std::collections::{BTreeMap, BTreeSet};

use zyflow_api::v1;
use zyflow_api::v1::git_request::{Advance, Operation};

use super::plumbing::batches;
use super::snapshot::Snapshot;
use super::{Error, Link, Result, Session};

/// The weight of one request: its bytes, plus [`FILE_WEIGHT`] for each file. The update must fit into a log entry.
const REQUEST_WEIGHT_MAX: usize = 400_000;
const FILE_WEIGHT: usize = 2_000;

const RESET: &str = "run `zyflow trunk reset`";

/// A clone's trunk branch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Location {
    pub(super) remote: Option<String>,
    pub(super) repository: String,
    pub(super) branch: String,
    /// The remote's default branch, if the clone knows it.
    default: Option<String>,
    /// Empty if the branch doesn't exist.
    pub(super) commit: String,
}

/// How a clone's trunk relates to the record.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Relation {
    Same,
    Ahead,
    /// There is no record, or the only clone that can move the trunk has rewritten it.
    Replaces,
    Behind,
    FetchNeeded,
    Diverged,
    /// A fork, or a clone without the trunk's remote.
    Foreign,
    Unrelated,
    #[default]
    Missing,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Trunk {
    pub(super) location: Location,
    pub(super) relation: Relation,
    /// The commits that merge bases are computed with.
    pub(super) bases: Vec<String>,
}

impl Location {
    pub(super) fn of(snapshot: &Snapshot, record: &v1::Trunk, clone: &str) -> Self {
        let is_fetched =
            |remote: &str| snapshot.refs.keys().any(|name| name.starts_with(&format!("refs/remotes/{remote}/")));
        let remotes = snapshot.remotes.iter().filter(|(name, _)| is_fetched(name));
        let remote = remotes.min_by_key(|(name, repository)| {
            (**repository != record.repository, *name != "upstream", *name != "origin")
        });
        let folder = remote.map_or_else(|| "refs/heads/".to_owned(), |(name, _)| format!("refs/remotes/{name}/"));
        let get = |branch: &str| snapshot.refs.get(&format!("{folder}{branch}"));
        let default = get("HEAD").and_then(|head| head.target.strip_prefix(&folder));
        let mut names = vec![record.branch.as_str()];
        names.extend(default.filter(|_| !record.is_chosen));
        if record.branch.is_empty() {
            names.extend(["main", "master", "trunk"]);
            names.extend(snapshot.trees.first().filter(|_| remote.is_none()).map(|tree| tree.branch.as_str()));
        }
        let branch = names.into_iter().find(|name| get(name).is_some()).unwrap_or(&record.branch);
        Self {
            remote: remote.map(|(name, _)| name.clone()),
            repository: remote.map_or_else(|| local_name(clone), |(_, repository)| repository.clone()),
            branch: branch.to_owned(),
            default: default.map(str::to_owned),
            commit: get(branch).map(|found| found.commit.clone()).unwrap_or_default(),
        }
    }
}

fn local_name(clone: &str) -> String {
    format!("local:{clone}")
}

impl<L: Link> Session<L> {
    pub(super) fn compare_trunk(&self) -> Result<Trunk> {
        let (git, record) = (&self.git, &self.record);
        let location = Location::of(&self.snapshot, record, &self.marker.clone);
        let (old, new) = (&record.commit, &location.commit);
        let is_own = [&location.repository, &local_name(&self.marker.clone)].contains(&&record.repository);
        let has_record = old == new && !old.is_empty() || git.has(old)?;
        let relation = if !old.is_empty() && !is_own {
            if has_record || self.snapshot.is_shallow || git.has(&record.root)? {
                Relation::Foreign
            } else {
                Relation::Unrelated
            }
        } else if new.is_empty() {
            Relation::Missing
        } else if (old, &record.repository, &record.branch) == (new, &location.repository, &location.branch)
            && !record.is_partial
        {
            Relation::Same
        } else if has_record && git.is_ancestor(old, new)? {
            Relation::Ahead
        } else if old.is_empty() || location.remote.is_none() {
            Relation::Replaces
        } else if !has_record {
            Relation::FetchNeeded
        } else if git.is_ancestor(new, old)? {
            Relation::Behind
        } else {
            Relation::Diverged
        };
        let mut bases: Vec<_> = has_record.then(|| old.clone()).into_iter().collect();
        if !has_record && relation != Relation::FetchNeeded {
            let milestones: Vec<_> = record.milestones.values().map(String::as_str).collect();
            bases.extend(git.objects(&milestones)?.into_iter().flatten().next_back().map(|(id, _)| id));
        }
        if !new.is_empty() && (is_own || bases.is_empty()) {
            bases.push(new.clone());
        }
        Ok(Trunk { location, relation, bases })
    }

    /// What a person should know about the trunk: `Err` if something waits for them.
    pub(super) fn trunk_status(&self) -> std::result::Result<Option<String>, String> {
        let (Location { branch, default, .. }, repository) = (&self.trunk.location, &self.record.repository);
        let commit = format!("the recorded trunk commit {:.10}", self.record.commit);
        let choose = format!("zyflow project set {} --trunk", self.marker.project);
        let advice = if self.snapshot.is_shallow {
            "This clone is shallow: run `git fetch --unshallow`".to_owned()
        } else {
            format!("If a force push has removed that commit, {RESET}")
        };
        Ok(match self.trunk.relation {
            Relation::Same | Relation::Ahead | Relation::Replaces => default
                .as_ref()
                .filter(|default| *default != branch && !self.record.is_chosen)
                .map(|default| format!("the trunk is `{branch}`, but the remote's default is `{default}`: choose with `{choose} BRANCH`")),
            Relation::Behind => Some(format!("fetch needed: `{branch}` is behind {commit}; run `git fetch`. {advice}")),
            Relation::FetchNeeded => Some(format!("fetch needed: this clone lacks {commit}; run `git fetch`. {advice}")),
            Relation::Foreign => Some(format!("this clone only reports, as the trunk is in {repository}. If it has moved here, {RESET}")),
            Relation::Diverged => return Err(format!("merges wait, as `{branch}` doesn't descend from {commit}. {advice}")),
            Relation::Unrelated => return Err(format!("nothing is synced: this repository is unrelated to {repository}. If the project has moved here, {RESET}")),
            Relation::Missing if self.snapshot.refs.is_empty() => Some("there is no trunk before the first commit".to_owned()),
            Relation::Missing => return Err(format!("this clone lacks the trunk branch: fetch it, or name it with `{choose} BRANCH`")),
        })
    }

    pub(super) fn can_advance(&self) -> bool {
        matches!(self.trunk.relation, Relation::Ahead | Relation::Replaces)
    }

    /// Takes in the clone's new trunk commits, until another checkout is faster.
    pub(super) async fn advance(&mut self) -> Result<()> {
        if !self.can_advance() {
            return Ok(());
        }
        let location = self.trunk.location.clone();
        let is_whole = self.trunk.relation == Relation::Replaces || self.record.is_partial;
        let commits = if is_whole { Vec::new() } else { self.commits_before(&location.commit)? };
        for commit in commits.into_iter().chain([location.commit.clone()]) {
            if !self.take_in(&Location { commit, ..location.clone() }, is_whole).await? {
                break;
            }
        }
        Ok(())
    }

    /// The first-parent commits between the record and `tip` that may change task files, oldest first.
    fn commits_before(&self, tip: &str) -> Result<Vec<String>> {
        let range = format!("{}..{tip}", self.record.commit);
        let descendants = self.git.run(&["rev-list", "--ancestry-path", &range, "--"])?;
        let descendants: BTreeSet<_> = descendants.lines().filter(|commit| *commit != tip).collect();
        let commits = self.git.run_on(&["rev-list", "--first-parent", "--reverse", &range], &self.folders)?;
        Ok(commits.lines().filter(|commit| descendants.contains(commit)).map(str::to_owned).collect())
    }

    /// Returns whether the record is now at this commit.
    async fn take_in(&mut self, location: &Location, is_whole: bool) -> Result<bool> {
        for advance in self.requests(location, is_whole)? {
            self.send(Operation::Advance(advance)).await?;
            if self.state.is_outdated {
                return Ok(false);
            }
        }
        Ok(self.record.commit == location.commit)
    }

    fn requests(&self, location: &Location, is_whole: bool) -> Result<Vec<Advance>> {
        let Location { repository, branch, commit, .. } = location.clone();
        let new = self.task_files(&commit)?;
        let old = if is_whole { BTreeMap::new() } else { self.task_files(&self.record.commit)? };
        let changed: Vec<_> = new.iter().filter(|(path, id)| old.get(*path) != Some(id)).collect();
        let texts =
            self.git.texts(changed.iter().filter(|(path, _)| self.is_task_file(path)).map(|(_, id)| id.as_str()))?;
        let files = changed.into_iter().map(|(path, id)| v1::GitFile {
            path: path.clone(),
            text: self.is_task_file(path).then(|| texts[id].clone().ok()).flatten(),
            ..v1::GitFile::default()
        });
        let mut parts = batches(files.collect(), REQUEST_WEIGHT_MAX, |file| FILE_WEIGHT + file.text().len());
        parts.resize_with(parts.len().max(1), Vec::new);

        let paths: Vec<_> = if is_whole {
            new.into_keys().collect()
        } else {
            old.into_keys().filter(|path| !new.contains_key(path)).collect()
        };
        let root = if is_whole {
            self.git.run(&["rev-list", "--first-parent", "--max-parents=0", &commit, "--"])?
        } else {
            self.record.root.clone()
        };
        let trunk = v1::Trunk {
            repository,
            branch,
            root,
            ignores: self.ignore_files(&commit)?,
            commit,
            is_chosen: self.record.is_chosen,
            ..v1::Trunk::default()
        };
        let left = (0..parts.len()).rev();
        let request = |((files, left), sequence)| Advance {
            trunk: Some(v1::Trunk { sequence, is_partial: left > 0, ..trunk.clone() }),
            files,
            paths: paths.clone(),
            is_whole,
        };
        Ok(parts.into_iter().zip(left).zip(self.record.sequence..).map(request).collect())
    }

    /// Includes the files without consent, which would otherwise count as deleted.
    pub(super) fn task_files(&self, commit: &str) -> Result<BTreeMap<String, String>> {
        let mut files = self.git.tree(commit, &self.folders)?;
        files.retain(|path, _| crate::FilePath::parse(path).is_ok_and(|path| self.globs.matches(&path)));
        Ok(files)
    }

    /// The input of [`super::Ignores`]: the `.gitignore` files above and among the task files.
    fn ignore_files(&self, commit: &str) -> Result<BTreeMap<String, String>> {
        let prefix = &self.marker.prefix;
        let mut paths = vec![".gitignore".to_owned()];
        for folder in self.folders.iter().map(|folder| format!("{prefix}{folder}")) {
            paths.extend(
                folder.match_indices('/').filter_map(|(end, _)| Some(format!("{}/.gitignore", folder.get(..end)?))),
            );
            paths.push(folder);
        }
        let top = self.marker.root.join("../".repeat(prefix.matches('/').count()));
        let mut files = super::Plumbing::new(&top).tree(commit, &paths)?;
        files.retain(|path, _| path.rsplit('/').next() == Some(".gitignore"));
        let texts = self.git.texts(files.values().map(String::as_str))?;
        let files = files.into_iter().filter_map(|(path, id)| Some((path, texts[&id].clone().ok()?)));
        Ok(files.chain((!prefix.is_empty()).then(|| (String::new(), prefix.clone()))).collect())
    }

    /// The remote that has this clone's trunk.
    pub fn trunk_remote(&self) -> Option<&str> {
        self.trunk.location.remote.as_deref()
    }

    /// The record that [`Session::reset_trunk`] would store, and the files that would change.
    ///
    /// # Errors
    /// If the clone has no trunk, or git or the cluster fails.
    pub async fn preview_reset(&self) -> Result<(v1::Trunk, Vec<v1::git_response::Pending>)> {
        if self.trunk.location.commit.is_empty() {
            return Err(Error::Waiting(
                "this clone lacks the trunk branch: name it with `zyflow project set --trunk`".to_owned(),
            ));
        }
        let (mut record, mut files) = (None, Vec::new());
        for advance in self.requests(&self.trunk.location, true)? {
            record.clone_from(&advance.trunk);
            files.extend(self.link.call(&self.marker.project, Operation::Preview(advance)).await?.pending);
        }
        Ok((record.unwrap_or_default(), files))
    }

    /// Moves the record to this clone's trunk, whatever its ancestry.
    ///
    /// # Errors
    /// If the record has changed since this session read it, or git or the cluster fails.
    pub async fn reset_trunk(&mut self) -> Result<()> {
        let is_done = self.take_in(&self.trunk.location.clone(), true).await?;
        if is_done {
            Ok(())
        } else {
            Err(Error::Waiting("the trunk record has changed since the preview: try again".to_owned()))
        }
    }
}
