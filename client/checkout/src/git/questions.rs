//! What git is asked about files: one question for many files, and each answer kept as long as it can't change.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use zyflow_spec::decode;

use super::ask::{Asker, GitError};
use super::missing::{Entry, Missing, Past};
use super::output::{self, Conversion, ObjectId, Step};
use super::refs::Refs;
use super::repository::{LastSeen, Others, Repository};
use super::source::{Before, Source, is_committed_here};
use super::{Head, LOCK_OLD, LOCKS, OPERATIONS, Place, Stash, TABLES, Trace, Traces, is_cloning};
use crate::path::FilePath;

/// Most paths that one process is given: 512 of the longest stay below the 2 MiB that Linux allows for arguments.
const PATHS_MAX: usize = 512;

/// Most moves of HEAD that are looked through, newest first: more than anybody makes between two looks at a file.
const STEPS_MAX: &str = "64";

/// Most commits of a pull that are looked through for where they begin.
const COMMITS_MAX: &str = "1024";

/// Most branches of a pull that are followed to where they begin.
const FORKS_MAX: usize = 8;

/// Most commits whose files are remembered: HEAD, where it was before, and a few on the way.
const TREES_MAX: usize = 8;

/// Most texts that are read at once: 64, a few megabytes at the very most.
const TEXTS_MAX: usize = 64;

/// Most texts that are kept: four times as many.
const TEXTS_KEPT_MAX: usize = 256;

/// How long before a file was seen last git may have noted what it then did to it: 60 s. A stash is written first, and the files are taken
/// away after that.
const NOTED_BEFORE_MAX: u64 = 60;

/// The repository that holds a checkout, and what git said about it last.
#[derive(Debug)]
pub struct Git {
    place: Place,
    asker: Asker,
    refs: Refs,
    /// How HEAD moved, as long as the refs are what they were.
    steps: Option<Vec<Step>>,
    /// Which of the moves of HEAD changed a file, as long as the refs are what they were.
    changed_by: BTreeMap<FilePath, Vec<bool>>,
    /// Blobs by commit and path: what a commit has never changes.
    trees: BTreeMap<ObjectId, BTreeMap<FilePath, Option<ObjectId>>>,
    /// Where what HEAD has beyond another commit begins, for these two.
    forks: Option<((ObjectId, ObjectId), Vec<ObjectId>)>,
    /// Texts by commit and path, as long as the refs are what they were.
    texts: BTreeMap<(ObjectId, FilePath), Option<String>>,
    /// Who put the text of a file into the work tree, until git was at work again.
    sources: BTreeMap<FilePath, Source>,
    /// What git changes of a text on its way, until it was at work again.
    conversions: BTreeMap<FilePath, Conversion>,
    /// Entries of the index, as long as it is what it was.
    index: (Option<Trace>, BTreeMap<FilePath, Option<Entry>>),
}

impl Repository for Git {
    fn folders(&self) -> Vec<PathBuf> {
        let tables = [&self.place.dir, &self.place.common].map(|folder| folder.join(TABLES));
        tables.into_iter().filter(|folder| folder.is_dir()).chain([self.place.dir.clone()]).collect()
    }

    fn is_folder(&self, folder: &Path) -> bool {
        let place = folder.strip_prefix(&self.place.dir).or_else(|_| folder.strip_prefix(&self.place.common));
        place.is_ok_and(|place| place == Path::new("") || place == Path::new(TABLES))
    }

    fn traces(&mut self) -> Traces {
        self.refresh();
        let index = Trace::of(&self.place.dir.join("index"));
        Traces { commit: self.refs.head.commit.clone(), index, stashes: self.refs.stashes.clone() }
    }

    fn operation(&mut self) -> Option<&'static str> {
        let is_there = |file: &str| self.place.dir.join(file).symlink_metadata().is_ok();
        let locked = LOCKS.iter().find_map(|(file, if_old)| {
            let lock = self.place.dir.join(file).symlink_metadata().ok()?;
            let age = lock.modified().ok().and_then(|taken| taken.elapsed().ok()).unwrap_or_default();
            Some(if age < LOCK_OLD { "a git command is running" } else { *if_old })
        });
        let by_file = || OPERATIONS.iter().find(|(file, _)| is_there(file)).map(|(_, what)| *what);
        let by_file = locked.or_else(by_file);
        if !is_there("index") && is_cloning(&self.place.dir) {
            return Some("git is cloning");
        }
        // Its lock is let go soon; where HEAD stands is asked then.
        by_file.or_else(|| {
            self.refresh();
            self.refs.operation
        })
    }

    fn head(&mut self) -> &Head {
        self.refresh();
        &self.refs.head
    }

    fn head_failure(&self) -> Option<&GitError> {
        self.refs.failure.as_ref().map(|(_, error)| error)
    }

    fn work_tree_moved(&mut self) {
        self.sources.clear();
        self.conversions.clear();
    }

    fn is_renamed(&mut self, old: &str, new: &str) -> bool {
        let renamed = format!("Branch: renamed refs/heads/{old} to refs/heads/{new}");
        let is_renamed = self.steps().is_ok_and(|steps| steps.iter().any(|step| step.action == renamed));
        // A branch that was made anew under the old name is the bound one.
        is_renamed && self.is_branch(old).is_ok_and(|is_there| !is_there)
    }

    fn missing(&mut self, files: &[LastSeen]) -> Result<BTreeMap<FilePath, Missing>, GitError> {
        let paths = || files.iter().map(|file| file.path.clone()).collect();
        let head = self.head().commit.clone();
        if let Some(error) = self.head_failure() {
            return Err(error.clone());
        }
        let mut found = BTreeMap::new();
        let mut left = Vec::new();
        for file in files {
            let index = self.entry(&file.path, &paths)?;
            let is_in_head = match &head {
                Some(head) if index.is_none() => self.blob(head, &file.path, &paths)?.is_some(),
                Some(_) | None => false,
            };
            if index.is_none() && !is_in_head {
                left.push(file);
            }
            found.insert(file.path.clone(), Missing { index, is_in_head, ..Missing::default() });
        }
        let Some(head) = head.filter(|_| !left.is_empty()) else { return Ok(found) };
        found.extend(self.pasts(&left, &head)?);
        Ok(found)
    }

    fn source(&mut self, path: &FilePath, others: Others<'_>) -> Result<Source, GitError> {
        self.refresh();
        if let Some(error) = self.head_failure() {
            return Err(error.clone());
        }
        if let Some(source) = self.sources.get(path) {
            return Ok(*source);
        }
        let asked = unknown(path, others, |path| self.sources.contains_key(path));
        let args =
            ["status", "--porcelain=v2", "-z", "--untracked-files=all", "--ignored=traditional", "--no-renames", "--"];
        for paths in asked.chunks(PATHS_MAX) {
            let answer = self.ask_about(&args, paths, &[])?;
            let mut sources = output::sources(&answer, &self.refs.prefix);
            let source = |path: &FilePath| (path.clone(), sources.remove(path).unwrap_or(Source::Head));
            self.sources.extend(paths.iter().map(source));
        }
        Ok(self.sources.get(path).copied().unwrap_or(Source::Saved))
    }

    fn is_committed_here(&mut self, path: &FilePath, before: Before<'_>, others: Others<'_>) -> Result<bool, GitError> {
        if before == Before::Same {
            return Ok(false);
        }
        let steps = self.steps()?;
        if !self.changed_by.contains_key(path) {
            let asked = unknown(path, others, |path| self.changed_by.contains_key(path));
            // The oldest is compared with its own parents.
            let earlier = steps.iter().skip(1).map(|step| step.commit.clone()).chain([String::new()]);
            let pairs: Vec<(ObjectId, ObjectId)> = steps.iter().map(|step| step.commit.clone()).zip(earlier).collect();
            let differs = self.differences(&pairs, &asked, "--root")?;
            let changed_by = |path: &FilePath| differs.iter().map(|differs| differs.contains(path)).collect();
            self.changed_by.extend(asked.iter().map(|path| (path.clone(), changed_by(path))));
        }
        let changed_by = self.changed_by.get(path).map(Vec::as_slice).unwrap_or_default();
        is_committed_here(&steps, |step| changed_by.get(step) == Some(&true), before).ok_or(GitError::NoReflog)
    }

    fn is_clean(&mut self, path: &FilePath, bytes: &[u8]) -> Result<Option<bool>, GitError> {
        let head = self.head().commit.clone();
        if let Some(error) = self.head_failure() {
            return Err(error.clone());
        }
        let Some(head) = head else { return Ok(None) };
        let Some(blob) = self.blob(&head, path, &Vec::new)? else { return Ok(None) };
        Ok(Some(self.stored_as(path, bytes)? == blob))
    }

    fn is_hidden(&mut self, path: &FilePath, others: Others<'_>) -> Result<bool, GitError> {
        // Most checkouts aren't sparse, and need no process to know it.
        if !self.place.dir.join("info/sparse-checkout").exists() {
            return Ok(false);
        }
        Ok(self.entry(path, others)?.is_some_and(|entry| entry.is_hidden))
    }

    fn text_at(&mut self, commit: &str, path: &FilePath, others: Others<'_>) -> Result<Option<String>, GitError> {
        self.refresh();
        if let Some(text) = self.texts.get(&(commit.to_owned(), path.clone())) {
            return Ok(text.clone());
        }
        if self.texts.len() >= TEXTS_KEPT_MAX {
            self.texts.clear();
        }
        let others = others();
        let others = others.iter().filter(|other| *other != path).take(TEXTS_MAX - 1);
        let asked: Vec<&FilePath> = [path].into_iter().chain(others).collect();
        let input: String = asked.iter().flat_map(|path| [commit, ":./", path.as_str(), "\n"]).collect();
        let answer = self.asker.ask(&["cat-file", "--batch"], input.as_bytes())?;
        let bytes = if answer.is_cut() { answer.bytes } else { answer.success()? };
        let text = |blob: Option<&[u8]>| blob.and_then(|blob| decode(blob).ok()).map(|(text, _)| text);
        let mut texts = output::blobs(&bytes).into_iter().map(text);
        // One that is too large to be read whole is no text that could be synced.
        let found = texts.next().flatten();
        let texts = asked.into_iter().zip([found.clone()].into_iter().chain(texts));
        self.texts.extend(texts.map(|(path, text)| ((commit.to_owned(), path.clone()), text)));
        Ok(found)
    }

    fn is_as_known(&mut self, path: &FilePath) -> Result<bool, GitError> {
        // Unlike `git status` this doesn't compare texts.
        let differs = self.ask_about(&["diff-files", "--name-only", "-z", "--"], std::slice::from_ref(path), &[])?;
        Ok(differs.is_empty())
    }

    fn forks(&mut self, commit: &str) -> Result<Vec<ObjectId>, GitError> {
        let Some(head) = self.head().commit.clone() else { return Ok(Vec::new()) };
        let key = (commit.to_owned(), head);
        if let Some((_, forks)) = self.forks.as_ref().filter(|(known, _)| *known == key) {
            return Ok(forks.clone());
        }
        let range = format!("{}..{}", key.0, key.1);
        let answer = self.asker.ask(&["rev-list", "--boundary", "-n", COMMITS_MAX, &range, "--"], &[])?.success()?;
        let answer = String::from_utf8_lossy(&answer);
        let mut forks: Vec<ObjectId> =
            answer.lines().filter_map(|line| line.strip_prefix('-')).take(FORKS_MAX).map(str::to_owned).collect();
        if forks.is_empty() {
            forks.extend(self.common_commit(&key.0, &key.1)?);
        }
        self.forks = Some((key, forks.clone()));
        Ok(forks)
    }

    fn stored_as(&mut self, path: &FilePath, bytes: &[u8]) -> Result<ObjectId, GitError> {
        let answer = self.asker.ask(&["hash-object", "--stdin", "--path", path.as_str()], bytes)?.success()?;
        Ok(String::from_utf8_lossy(&answer).trim().to_owned())
    }

    fn conversion(&mut self, path: &FilePath, others: Others<'_>) -> Result<Conversion, GitError> {
        if let Some(conversion) = self.conversions.get(path) {
            return Ok(*conversion);
        }
        let setting = self.asker.ask(&["config", "--get", "core.autocrlf"], &[])?.found()?;
        let is_set = setting.is_some_and(|setting| !matches!(setting.trim_ascii(), b"false" | b""));
        let by_setting = if is_set { Conversion::LineEnds } else { Conversion::Nothing };
        let asked = unknown(path, others, |path| self.conversions.contains_key(path));
        let input: String = asked.iter().flat_map(|path| [path.as_str(), "\0"]).collect();
        let args: Vec<&str> = ["check-attr", "-z", "--stdin"].into_iter().chain(output::ATTRIBUTES).collect();
        let found = output::conversions(&self.asker.ask(&args, input.as_bytes())?.success()?);
        let conversion = |path: &FilePath| found.get(path).copied().unwrap_or_default().max(by_setting);
        self.conversions.extend(asked.iter().map(|path| (path.clone(), conversion(path))));
        Ok(self.conversions.get(path).copied().unwrap_or_default())
    }
}

impl Git {
    /// Git in the checkout at `root`, whose repository lies at `place`.
    #[must_use]
    pub fn new(place: Place, root: &Path) -> Self {
        Self {
            place,
            asker: Asker::new(root),
            refs: Refs::default(),
            steps: None,
            changed_by: BTreeMap::new(),
            trees: BTreeMap::new(),
            forks: None,
            texts: BTreeMap::new(),
            sources: BTreeMap::new(),
            conversions: BTreeMap::new(),
            index: (None, BTreeMap::new()),
        }
    }

    /// Asks another program than `git`, and waits for it for so long.
    #[cfg(test)]
    pub(crate) fn use_program(&mut self, program: &Path, answer_max: std::time::Duration) {
        self.asker.use_program(program, answer_max);
    }

    /// Where the repository lies.
    #[must_use]
    pub fn place(&self) -> &Place {
        &self.place
    }

    /// The git folder of this work tree.
    #[must_use]
    pub fn dir(&self) -> &Path {
        &self.place.dir
    }

    fn refresh(&mut self) {
        if self.refs.refresh(&self.place, &mut self.asker) {
            self.steps = None;
            self.changed_by.clear();
            self.texts.clear();
        }
    }

    /// The same for files that neither the index nor HEAD has.
    fn pasts(&mut self, files: &[&LastSeen], head: &str) -> Result<Vec<(FilePath, Missing)>, GitError> {
        let paths: Vec<FilePath> = files.iter().map(|file| file.path.clone()).collect();
        let seen: BTreeSet<&str> = files.iter().filter_map(|file| file.commit.as_deref()).collect();
        let mut common = BTreeMap::new();
        for commit in seen.into_iter().filter(|commit| *commit != head) {
            common.insert(commit.to_owned(), self.common_commit(commit, head)?);
        }
        let (steps, stashes) = (self.steps()?, self.refs.stashes.clone());
        let with_head = |commit: &ObjectId| (commit.clone(), head.to_owned());
        let mut pairs: Vec<(ObjectId, ObjectId)> = steps.iter().map(|step| with_head(&step.commit)).collect();
        pairs.extend(common.iter().flat_map(|(seen, common)| [seen].into_iter().chain(common)).map(with_head));
        pairs.extend(stashes.iter().flat_map(|stash| additions(stash, head)));
        // What a commit has and HEAD hasn't; for a stash, what it added to the commit that it was made on.
        let added = self.differences(&pairs, &paths, "--diff-filter=A")?;
        let has = |pair: &(ObjectId, ObjectId), path: &FilePath| {
            pairs.iter().position(|other| other == pair).is_some_and(|at| added[at].contains(path))
        };
        let mut found = Vec::new();
        for LastSeen { path, commit, at } in files {
            let is_since = |time: u64| at.is_none_or(|at| time.saturating_add(NOTED_BEFORE_MAX) >= at);
            let is_stashed = stashes.iter().filter(|stash| is_since(stash.at));
            let is_stashed = is_stashed.flat_map(|stash| additions(stash, head)).any(|pair| has(&pair, path));
            let seen = commit.as_ref().filter(|commit| has(&with_head(commit), path));
            let passed = steps.iter().find(|step| is_since(step.at) && has(&with_head(&step.commit), path));
            let past = match (seen, passed) {
                (Some(seen), _) => {
                    let common = common.get(seen).and_then(Option::as_ref);
                    Past::Seen { is_removed_since: common.is_some_and(|common| has(&with_head(common), path)) }
                }
                (None, Some(step)) => {
                    let common = self.common_commit(&step.commit, head)?;
                    Past::Passed { is_ancestor: common.as_ref() == Some(&step.commit) }
                }
                (None, None) => Past::Never,
            };
            found.push((path.clone(), Missing { is_stashed, past, ..Missing::default() }));
        }
        Ok(found)
    }

    /// The blob that a commit has at `path`.
    fn blob(&mut self, commit: &str, path: &FilePath, others: Others<'_>) -> Result<Option<ObjectId>, GitError> {
        let known = self.trees.get(commit);
        if let Some(blob) = known.and_then(|tree| tree.get(path)) {
            return Ok(blob.clone());
        }
        let asked = unknown(path, others, |path| known.is_some_and(|tree| tree.contains_key(path)));
        let mut tree = BTreeMap::new();
        for paths in asked.chunks(PATHS_MAX) {
            let answer = self.ask_about(&["ls-tree", "-z", commit, "--"], paths, &[])?;
            tree.extend(output::tree(&answer));
        }
        if self.trees.len() >= TREES_MAX && !self.trees.contains_key(commit) {
            self.trees.clear();
        }
        let known = self.trees.entry(commit.to_owned()).or_default();
        known.extend(asked.into_iter().map(|path| (path.clone(), tree.remove(&path))));
        Ok(known.get(path).cloned().flatten())
    }

    /// The entry that the index has for `path`.
    fn entry(&mut self, path: &FilePath, others: Others<'_>) -> Result<Option<Entry>, GitError> {
        let trace = Trace::of(&self.place.dir.join("index"));
        if self.index.0 != trace {
            self.index = (trace, BTreeMap::new());
        }
        if let Some(entry) = self.index.1.get(path) {
            return Ok(entry.clone());
        }
        let asked = unknown(path, others, |path| self.index.1.contains_key(path));
        let mut entries = BTreeMap::new();
        for paths in asked.chunks(PATHS_MAX) {
            let answer = self.ask_about(&["ls-files", "-t", "-s", "-z", "--"], paths, &[])?;
            entries.extend(output::index(&answer));
        }
        self.index.1.extend(asked.into_iter().map(|path| (path.clone(), entries.remove(&path))));
        Ok(self.index.1.get(path).cloned().flatten())
    }

    fn is_branch(&mut self, name: &str) -> Result<bool, GitError> {
        let name = format!("refs/heads/{name}");
        Ok(self.asker.ask(&["show-ref", "--verify", "--quiet", &name], &[])?.found()?.is_some())
    }

    /// What HEAD and another commit have in common; `None` = nothing, or git has that commit no more.
    fn common_commit(&mut self, commit: &str, head: &str) -> Result<Option<ObjectId>, GitError> {
        let answer = self.asker.ask(&["merge-base", commit, head], &[])?;
        let is_unknown = answer.is_refused();
        let bytes = if is_unknown { None } else { answer.found()? };
        Ok(bytes.map(|bytes| String::from_utf8_lossy(&bytes).trim().to_owned()).filter(|commit| !commit.is_empty()))
    }

    /// How HEAD moved, the newest first. Empty where git keeps no reflog.
    fn steps(&mut self) -> Result<Vec<Step>, GitError> {
        if let Some(steps) = &self.steps {
            return Ok(steps.clone());
        }
        let args = ["log", "-g", "-n", STEPS_MAX, "--date=unix", "--format=%H%x09%gd%x09%gs", "HEAD", "--"];
        let steps = output::steps(&self.asker.ask(&args, &[])?.success()?);
        self.steps = Some(steps.clone());
        Ok(steps)
    }

    /// For each pair of commits which of `paths` differ from the second to the first.
    fn differences(
        &mut self,
        pairs: &[(ObjectId, ObjectId)],
        paths: &[FilePath],
        option: &str,
    ) -> Result<Vec<BTreeSet<FilePath>>, GitError> {
        let separator = |other: &ObjectId| if other.is_empty() { "" } else { " " };
        let input: String =
            pairs.iter().flat_map(|(one, other)| [one.as_str(), separator(other), other.as_str(), "\n"]).collect();
        let args = ["diff-tree", "--stdin", "-r", "--always", "--relative", "--name-only", "-z", option, "--"];
        let mut found = vec![BTreeSet::new(); pairs.len()];
        for paths in paths.chunks(PATHS_MAX) {
            let answer = self.ask_about(&args, paths, input.as_bytes())?;
            for (all, some) in found.iter_mut().zip(output::differences(&answer, pairs)) {
                all.extend(some);
            }
        }
        Ok(found)
    }

    fn ask_about(&mut self, args: &[&str], paths: &[FilePath], input: &[u8]) -> Result<Vec<u8>, GitError> {
        let args: Vec<&str> = args.iter().copied().chain(paths.iter().map(FilePath::as_str)).collect();
        self.asker.ask(&args, input)?.success()
    }
}

/// `path` and those of `others` that aren't known yet.
fn unknown(path: &FilePath, others: Others<'_>, is_known: impl Fn(&FilePath) -> bool) -> Vec<FilePath> {
    let all: BTreeSet<FilePath> = others().into_iter().filter(|other| !is_known(other)).chain([path.clone()]).collect();
    all.into_iter().collect()
}

/// The pairs of commits whose difference is what a stash added: to the index, and as files that git didn't know.
fn additions(stash: &Stash, head: &str) -> Vec<(ObjectId, ObjectId)> {
    let base = stash.parents.first().map(|base| (stash.commit.clone(), base.clone()));
    let untracked = stash.parents.get(2).map(|untracked| (untracked.clone(), head.to_owned()));
    base.into_iter().chain(untracked).collect()
}
