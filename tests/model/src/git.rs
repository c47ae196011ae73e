//! Git in the model: one branch that all clones push to and pull from, with its index, its reflog, stashes and locks.
//!
//! A command that changes the work tree is seen half way: first the files and the lock, then the index, and HEAD last.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::rc::Rc;

use zyflow_checkout::FilePath;
use zyflow_checkout::git::Repository;
use zyflow_checkout::git::missing::{Entry, Missing, Past};
use zyflow_checkout::git::output::{Conversion, ObjectId, Step};
use zyflow_checkout::git::source::{Before, Source, is_committed_here};
use zyflow_checkout::git::{Branch, GitError, Head, INDEX_LOCK, LastSeen, Others, Stash, Trace, Traces};
use zyflow_checkout::scan::Stamp;
use zyflow_checkout::watch::Hint;
use zyflow_spec::{common_places, decode};

use super::Plant;
use super::book::{Commit, tokens};
use super::exemptions::Exemption;
use super::script::Verb;
use super::site::Site;

const BRANCH: &str = "main";

/// Where the repository is.
const GIT: &str = "/g";

/// What a command has still to do.
#[derive(Clone, Debug)]
struct Rest {
    is_locked: bool,
    index: Option<String>,
    head: Option<(usize, &'static str)>,
}

/// The repository of one machine.
#[derive(Clone, Debug, Default)]
pub(super) struct Repo {
    pub(super) head: usize,
    index: Option<String>,
    /// The file as git knows it.
    known: Option<Stamp>,
    /// The newest first.
    steps: Vec<Step>,
    stashes: Vec<(usize, Stash)>,
    /// How often the index was written.
    writes: u64,
    rest: Option<Rest>,
}

impl Repo {
    /// Whether HEAD ever moved.
    pub(super) fn has_moved(&self) -> bool {
        !self.steps.is_empty()
    }

    pub(super) fn begin(&mut self, text: &str) {
        self.index = Some(text.to_owned());
        self.writes = 1;
    }
}

fn lock() -> PathBuf {
    Path::new(GIT).join(INDEX_LOCK)
}

fn id(commit: usize) -> ObjectId {
    format!("c{commit}")
}

fn number(id: &str) -> Option<usize> {
    id.strip_prefix('c')?.parse().ok()
}

impl Site {
    pub(super) fn git_act(&mut self, verb: Verb) {
        while self.git.rest.is_some() {
            self.git_goes_on();
        }
        let head = self.git.head;
        match verb {
            Verb::Commit => self.commit("commit: x"),
            Verb::Push => {
                let mut book = self.book.borrow_mut();
                if book.ancestors(head).contains(&book.hub) {
                    book.hub = head;
                }
            }
            Verb::Pull => drop(self.pull()),
            Verb::Merge(side) => {
                if !self.pull() {
                    let hub = self.book.borrow().hub;
                    let text = self.text_of(if side % 2 == 0 { head } else { hub });
                    let merge = self.make_commit(vec![head, hub], text);
                    self.go_clean(merge, "commit (merge): merged");
                }
            }
            Verb::Discard => {
                let index = self.git.index.clone();
                self.check_out(index.clone(), index, None);
            }
            Verb::Reset(back) => {
                let parent = |commit: usize| self.book.borrow().commits[commit].parents.first().copied();
                let to = (0..=back % 3).fold(head, |commit, _| parent(commit).unwrap_or(commit));
                self.go_to(to, "reset: moving to HEAD~1");
            }
            Verb::Jump(back) => self.jump(back),
            Verb::Stash => {
                let (Some(text), Some(at_head)) = (self.text(), self.text_of(head)) else { return };
                if text == at_head {
                    return;
                }
                let stashed = self.make_commit(vec![head], Some(text));
                let at = self.seconds();
                let stash = Stash { commit: id(stashed), at, parents: vec![id(head), id(head)] };
                self.git.stashes.insert(0, (stashed, stash));
                self.check_out(Some(at_head.clone()), Some(at_head), None);
            }
            Verb::Pop => {
                let Some((stashed, _)) = self.git.stashes.first().cloned() else { return };
                // Git refuses where the file has changes, and leaves the stash where texts clash.
                let (ours, base) = (self.text_of(head), self.text_of(self.book.borrow().commits[stashed].parents[0]));
                if self.text() != ours {
                    return;
                }
                let theirs = self.text_of(stashed);
                if let Ok(merged) = merge(base, ours.clone(), theirs) {
                    // What the stashed edit took away is taken away now.
                    self.taken_away(&ours.unwrap_or_default(), merged.as_deref().unwrap_or_default());
                    self.git.stashes.remove(0);
                    let index = self.git.index.clone();
                    self.check_out(merged, index, None);
                }
            }
            other => panic!("not of a writer: {other:?}"),
        }
    }

    /// Where a stash can't be popped, its text is taken as it is.
    pub(super) fn take_stash(&mut self) {
        if !self.git.stashes.is_empty() {
            let (stashed, _) = self.git.stashes.remove(0);
            let (text, index) = (self.text_of(stashed), self.git.index.clone());
            self.check_out(text, index, None);
        }
    }

    /// Whether a command is half way.
    pub(super) fn is_git_at_work(&self) -> bool {
        self.git.rest.is_some()
    }

    fn seconds(&self) -> u64 {
        500_000 * 3600 + self.now().as_secs()
    }

    fn text_of(&self, commit: usize) -> Option<String> {
        self.book.borrow().commits[commit].text.clone()
    }

    fn make_commit(&self, parents: Vec<usize>, text: Option<String>) -> usize {
        let mut book = self.book.borrow_mut();
        book.commits.push(Commit { parents, text });
        book.commits.len() - 1
    }

    fn note_step(&mut self, commit: usize, action: &str) {
        self.git.head = commit;
        let step = Step { commit: id(commit), at: self.seconds(), action: action.to_owned() };
        self.git.steps.insert(0, step);
    }

    fn commit(&mut self, action: &str) {
        let text = self.text();
        self.hint(Hint::Locked(lock()));
        self.hint(Hint::Unlocked(lock()));
        if text == self.text_of(self.git.head) {
            // There is nothing to commit, and the index notes how the file looks now.
            self.git.known = self.stamp();
            self.git.writes += 1;
            return;
        }
        // Whoever commits in the middle of a cut and paste deletes the line for all who pull that.
        self.taken_away_for_good();
        let commit = self.make_commit(vec![self.git.head], text.clone());
        self.git.index = text;
        self.git.known = self.stamp();
        self.git.writes += 1;
        self.note_step(commit, action);
    }

    /// Whether texts didn't clash.
    fn pull(&mut self) -> bool {
        let (head, hub) = (self.git.head, self.book.borrow().hub);
        let common = self.book.borrow().common(head, hub).unwrap_or_default();
        if common == hub {
            return true;
        }
        if common == head {
            self.go_clean(hub, "pull: Fast-forward");
            return true;
        }
        let merged = merge(self.text_of(common), self.text_of(head), self.text_of(hub));
        let Ok(text) = merged else { return false };
        let merge = self.make_commit(vec![head, hub], text);
        self.go_clean(merge, "pull: Merge made by the 'ort' strategy.");
        true
    }

    /// Goes to a commit, unless the file has changes that would be overwritten.
    fn go_clean(&mut self, to: usize, action: &'static str) {
        let (ours, theirs) = (self.text_of(self.git.head), self.text_of(to));
        if self.text() == ours {
            self.go_to(to, action);
        } else if ours == theirs {
            self.note_step(to, action);
        }
    }

    fn go_to(&mut self, to: usize, action: &'static str) {
        if to != self.git.head {
            let text = self.text_of(to);
            self.check_out(text.clone(), text, Some((to, action)));
        }
    }

    /// HEAD moves, and with it the file, to an older text that was shown here.
    fn jump(&mut self, back: usize) {
        let shown: Vec<String> = self.record().versions.iter().map(|shown| shown.text.text()).collect();
        let Some(index) = self.past.len().checked_sub(1 + back % self.past.len().max(1)) else { return };
        let text = decode(&self.past[index]).unwrap().0;
        if shown.contains(&text) {
            let commit = self.make_commit(vec![self.git.head], Some(text));
            self.go_to(commit, "reset: moving to x");
        }
    }

    /// Git writes the file, then its index, then HEAD.
    fn check_out(&mut self, text: Option<String>, index: Option<String>, head: Option<(usize, &'static str)>) {
        let now = self.text();
        self.hint(Hint::Locked(lock()));
        self.book.borrow_mut().may_stay_cut(self.at);
        if text != now {
            // Who throws away their own edits may get their way.
            let kept: BTreeSet<u64> = tokens(text.as_deref().unwrap_or_default()).collect();
            {
                let book = &mut *self.book.borrow_mut();
                let is_own = |token: &u64| book.is_own(self.at, *token);
                let gone =
                    tokens(now.as_deref().unwrap_or_default()).filter(|token| !kept.contains(token) && is_own(token));
                let gone: Vec<u64> = gone.collect();
                book.may_lose(Exemption::LostByDiscarding, gone);
            }
            let to = head.as_ref().map_or(self.git.head, |(commit, _)| *commit);
            self.is_put_back = self.text_of(to) == self.text_of(self.git.head);
            if let Some(text) = &text {
                let bytes = self.encoded(text);
                self.replace_file(bytes);
            } else {
                self.overwritten(&now.unwrap_or_default(), "");
                self.take_name_away();
            }
        }
        self.git.rest = Some(Rest { is_locked: true, index, head });
    }

    /// The next part of a command that is half way.
    pub(super) fn git_goes_on(&mut self) {
        let Some(rest) = self.git.rest.take() else { return };
        if rest.is_locked {
            self.git.index.clone_from(&rest.index);
            self.git.writes += 1;
            self.git.known = self.stamp().filter(|_| self.text() == rest.index);
            self.hint(Hint::Unlocked(lock()));
            self.git.rest = Some(Rest { is_locked: false, ..rest });
        } else if let Some((commit, action)) = rest.head {
            self.note_step(commit, action);
        }
    }
}

/// Two texts were changed in one place.
struct Clash;

/// A merge of texts by lines, as git does it.
fn merge(base: Option<String>, ours: Option<String>, theirs: Option<String>) -> Result<Option<String>, Clash> {
    if ours == base || ours == theirs {
        return Ok(theirs);
    }
    if theirs == base {
        return Ok(ours);
    }
    let (Some(base), Some(ours), Some(theirs)) = (base, ours, theirs) else { return Err(Clash) };
    let lines = |text: &str| text.split_inclusive('\n').map(str::to_owned).collect::<Vec<_>>();
    let (base, ours, theirs) = (lines(&base), lines(&ours), lines(&theirs));
    let places = |other: &[String]| common_places(&base, other).into_iter().collect::<BTreeMap<usize, usize>>();
    let (by_ours, by_theirs) = (places(&ours), places(&theirs));
    let (mut merged, mut from) = (String::new(), (0, 0, 0));
    let stable = (0..base.len()).filter_map(|at| Some((at, *by_ours.get(&at)?, *by_theirs.get(&at)?)));
    for to in stable.chain([(base.len(), ours.len(), theirs.len())]).collect::<Vec<_>>() {
        let parts = (&base[from.0..to.0], &ours[from.1..to.1], &theirs[from.2..to.2]);
        let part = match parts {
            (base, ours, theirs) if ours == base || ours == theirs => theirs,
            (base, ours, theirs) if theirs == base => ours,
            _ => return Err(Clash),
        };
        merged.extend(part.iter().map(String::as_str));
        merged.extend(base.get(to.0).map(String::as_str));
        from = (to.0 + 1, to.1 + 1, to.2 + 1);
    }
    Ok(Some(merged))
}

/// The rules' way to the repository of their machine.
pub(super) struct ModelGit {
    site: Rc<RefCell<Site>>,
    head: Head,
    /// As long as the work tree hasn't moved.
    sources: BTreeMap<FilePath, Source>,
}

impl ModelGit {
    pub(super) fn new(site: Rc<RefCell<Site>>) -> Self {
        Self { site, head: Head::default(), sources: BTreeMap::new() }
    }

    /// The text that a commit has.
    fn text_of(&self, commit: &str) -> Option<String> {
        let site = self.site.borrow();
        let commit = if commit == "HEAD" { site.git.head } else { number(commit)? };
        site.text_of(commit)
    }
}

impl Repository for ModelGit {
    fn folders(&self) -> Vec<PathBuf> {
        Vec::new()
    }

    fn is_folder(&self, folder: &Path) -> bool {
        folder == Path::new(GIT)
    }

    fn traces(&mut self) -> Traces {
        let site = self.site.borrow();
        let stashes = site.git.stashes.iter().map(|(_, stash)| stash.clone()).collect();
        Traces { commit: Some(id(site.git.head)), index: Some(Trace::in_memory(site.git.writes)), stashes }
    }

    fn operation(&mut self) -> Option<&'static str> {
        let site = self.site.borrow();
        site.git.rest.as_ref().is_some_and(|rest| rest.is_locked).then_some("a git command is running")
    }

    fn head(&mut self) -> &Head {
        let commit = Some(id(self.site.borrow().git.head));
        self.head = Head { branch: Branch::On(BRANCH.to_owned()), commit };
        &self.head
    }

    fn head_failure(&self) -> Option<&GitError> {
        None
    }

    fn work_tree_moved(&mut self) {
        self.sources.clear();
    }

    fn is_renamed(&mut self, _old: &str, _new: &str) -> bool {
        false
    }

    fn missing(&mut self, files: &[LastSeen]) -> Result<BTreeMap<FilePath, Missing>, GitError> {
        let site = self.site.borrow();
        let book = site.book.borrow();
        let has = |commit: usize| book.commits[commit].text.is_some();
        let missing = |file: &LastSeen| {
            let entry = site.git.index.as_ref().map(|text| Entry { blob: blob(text), is_hidden: false });
            let is_in_head = has(site.git.head);
            let seen = file.commit.as_deref().and_then(number).filter(|seen| has(*seen));
            let past = seen.map_or(Past::Never, |seen| Past::Seen {
                is_removed_since: book.common(seen, site.git.head).is_some_and(has),
            });
            Missing { index: entry, is_in_head, is_stashed: false, past }
        };
        Ok(files.iter().map(|file| (file.path.clone(), missing(file))).collect())
    }

    fn source(&mut self, path: &FilePath, _others: Others<'_>) -> Result<Source, GitError> {
        let site = self.site.borrow();
        if site.book.borrow().plant == Some(Plant::PullIsSave) {
            return Ok(Source::Saved);
        }
        let source = || match site.text() {
            text if text == site.text_of(site.git.head) => Source::Head,
            text if text == site.git.index => Source::Staged,
            _ => Source::Saved,
        };
        Ok(*self.sources.entry(path.clone()).or_insert_with(source))
    }

    fn is_committed_here(&mut self, _path: &FilePath, before: Before<'_>, _: Others<'_>) -> Result<bool, GitError> {
        let site = self.site.borrow();
        let book = site.book.borrow();
        let text = |commit: &str| number(commit).and_then(|commit| book.commits[commit].text.clone());
        let steps = &site.git.steps;
        let parent = |commit: &str| Some(*book.commits[number(commit)?].parents.first()?);
        let earlier = |step: usize| match steps.get(step + 1) {
            Some(step) => text(&step.commit),
            // The oldest is compared with its own parent.
            None => parent(&steps[step].commit).and_then(|parent| book.commits[parent].text.clone()),
        };
        let differs = |step: usize| text(&steps[step].commit) != earlier(step);
        is_committed_here(steps, differs, before).ok_or(GitError::NoReflog)
    }

    fn is_clean(&mut self, _path: &FilePath, bytes: &[u8]) -> Result<Option<bool>, GitError> {
        Ok(self.text_of("HEAD").map(|text| decode(bytes).is_ok_and(|(now, _)| now == text)))
    }

    fn is_hidden(&mut self, _path: &FilePath, _others: Others<'_>) -> Result<bool, GitError> {
        Ok(false)
    }

    fn text_at(&mut self, commit: &str, _: &FilePath, _others: Others<'_>) -> Result<Option<String>, GitError> {
        Ok(self.text_of(commit))
    }

    fn is_as_known(&mut self, _path: &FilePath) -> Result<bool, GitError> {
        let site = self.site.borrow();
        Ok(site.git.known.is_some() && site.git.known == site.stamp())
    }

    fn forks(&mut self, commit: &str) -> Result<Vec<ObjectId>, GitError> {
        let site = self.site.borrow();
        let book = site.book.borrow();
        let Some(from) = number(commit) else { return Ok(Vec::new()) };
        let known = book.ancestors(from);
        let new = book.ancestors(site.git.head).into_iter().filter(|commit| !known.contains(commit));
        let parents = new.flat_map(|commit| book.commits[commit].parents.clone());
        let mut forks: Vec<usize> = parents.filter(|parent| known.contains(parent)).collect();
        if forks.is_empty() {
            forks.extend(book.common(from, site.git.head));
        }
        forks.sort_unstable();
        forks.dedup();
        Ok(forks.into_iter().map(id).collect())
    }

    fn stored_as(&mut self, _path: &FilePath, bytes: &[u8]) -> Result<ObjectId, GitError> {
        Ok(blob(&decode(bytes).map(|(text, _)| text).unwrap_or_default()))
    }

    fn conversion(&mut self, _path: &FilePath, _others: Others<'_>) -> Result<Conversion, GitError> {
        Ok(Conversion::Nothing)
    }
}

fn blob(text: &str) -> ObjectId {
    blake3::hash(text.as_bytes()).to_hex().to_string()
}

/// What is in no commit and in no file any more of a text that a stash holds isn't lost.
pub(super) fn stashed_tokens(site: &Site) -> Vec<u64> {
    let texts = site.git.stashes.iter().filter_map(|(commit, _)| site.text_of(*commit));
    texts.flat_map(|text| tokens(&text).collect::<Vec<_>>()).collect()
}
