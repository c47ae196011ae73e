//! Where HEAD and the stashes are, whatever format the repository keeps its refs in: git is asked, and only when a file was replaced that
//! it can't move a ref without.
//!
//! ```text
//!   HEAD · logs/HEAD · refs/heads/BRANCH · packed-refs · refs/stash and its log   format "files"
//!   reftable/tables.list (of this work tree, and of all)                          format "reftable"
//! ```

use std::path::Path;
use std::time::{Duration, Instant};

use fs_err as fs;

use super::ask::{Asker, GitError};
use super::output::ObjectId;
use super::{Place, TABLES, Trace};

/// How long git isn't asked again after it refused, if nothing changes: 2 s.
const REFUSED: Duration = Duration::from_secs(2);

/// Most looks until the answer is about the files that were looked at: the second is needed after a switch.
const LOOKS_MAX: u32 = 3;

/// The branch that a repository with reftable names in its `HEAD`, for programs that don't know the format.
const NO_BRANCH: &str = ".invalid";

const BRANCHES: &str = "refs/heads/";

/// Where HEAD stands.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Head {
    /// The branch.
    pub branch: Branch,
    /// The commit, where there is one and git has named it.
    pub commit: Option<ObjectId>,
}

/// The branch that is checked out.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Branch {
    /// Git doesn't say.
    #[default]
    Unknown,
    /// None: HEAD is detached.
    Detached,
    /// This one.
    On(String),
}

/// A stash.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stash {
    /// Its commit.
    pub commit: ObjectId,
    /// When it was made, in seconds since 1970.
    pub at: u64,
    /// The commit that it was made on, that of the index, and that of untracked files if there is one.
    pub parents: Vec<ObjectId>,
}

/// What git said last about its refs.
#[derive(Debug, Default)]
pub(super) struct Refs {
    looked_at: Option<RefTraces>,
    pub(super) head: Head,
    /// The checkout's folder within the work tree: empty, or with a `/` at its end.
    pub(super) prefix: String,
    pub(super) stashes: Vec<Stash>,
    /// What is under way, where that is no file in the git folder.
    pub(super) operation: Option<&'static str>,
    /// Until when git isn't asked again, as it refused.
    pub(super) failure: Option<(Instant, GitError)>,
}

/// The files without which no ref moves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct RefTraces {
    head: [Option<Trace>; 4],
    tables: [Option<Trace>; 2],
    /// Both, as git writes the log first: who asks in between is told of no stash.
    stash: [Option<Trace>; 2],
}

impl Refs {
    /// Reads HEAD and the stashes again if they may have moved, and returns whether it did.
    pub(super) fn refresh(&mut self, place: &Place, asker: &mut Asker) -> bool {
        let mut has_moved = false;
        for _ in 0..LOOKS_MAX {
            let traces = self.ref_traces(place);
            let before = self.looked_at.replace(traces);
            let failure = self.failure.as_ref().map(|(until, _)| *until);
            if before == Some(traces) && failure.is_none_or(|until| Instant::now() < until) {
                break;
            }
            has_moved = true;
            let before = before.filter(|_| failure.is_none());
            let is_stash_moved =
                before.is_none_or(|before| (before.stash, before.tables) != (traces.stash, traces.tables));
            self.failure =
                self.ask_refs(asker, &traces, is_stash_moved).err().map(|error| (Instant::now() + REFUSED, error));
            if self.failure.is_some() {
                self.head.branch = Self::branch_by_file(place);
            }
        }
        has_moved
    }

    fn ref_traces(&self, place: &Place) -> RefTraces {
        let (dir, common) = (&place.dir, &place.common);
        let branch = match &self.head.branch {
            Branch::On(branch) => Trace::of(&common.join(BRANCHES).join(branch)),
            Branch::Unknown | Branch::Detached => None,
        };
        let (head, log) = (Trace::of(&dir.join("HEAD")), Trace::of(&dir.join("logs/HEAD")));
        let tables = |folder: &Path| Trace::of(&folder.join(TABLES).join("tables.list"));
        RefTraces {
            head: [head, log, branch, Trace::of(&common.join("packed-refs"))],
            tables: [tables(dir), tables(common)],
            stash: ["logs/refs/stash", "refs/stash"].map(|file| Trace::of(&common.join(file))),
        }
    }

    fn ask_refs(&mut self, asker: &mut Asker, traces: &RefTraces, is_stash_moved: bool) -> Result<(), GitError> {
        self.head = self.ask_head(asker)?;
        let has_tables = traces.tables.iter().any(Option::is_some);
        if has_tables {
            self.operation = Self::ask_operation(asker)?;
        }
        if is_stash_moved {
            self.stashes = if has_tables || traces.stash.iter().any(Option::is_some) {
                Self::ask_stashes(asker)?
            } else {
                Vec::new()
            };
        }
        Ok(())
    }

    fn ask_head(&mut self, asker: &mut Asker) -> Result<Head, GitError> {
        let answer = asker.ask(&["rev-parse", "--show-prefix", "HEAD", "--symbolic-full-name", "HEAD"], &[])?;
        if !answer.is_refused() {
            let text = String::from_utf8_lossy(&answer.bytes).into_owned();
            let mut lines = text.lines();
            if let (Some(prefix), Some(commit), Some(name)) = (lines.next(), lines.next(), lines.next()) {
                prefix.clone_into(&mut self.prefix);
                return Ok(Head { branch: branch_of(name), commit: Some(commit.to_owned()) });
            }
        }
        // There is no commit yet, or git refuses to say anything.
        let name = asker.ask(&["symbolic-ref", "-q", "HEAD"], &[])?.found()?;
        let prefix = asker.ask(&["rev-parse", "--show-prefix"], &[])?.success()?;
        String::from_utf8_lossy(&prefix).trim_end_matches('\n').clone_into(&mut self.prefix);
        let branch = name.map_or(Branch::Detached, |name| branch_of(String::from_utf8_lossy(&name).trim_end()));
        Ok(Head { branch, commit: None })
    }

    /// With reftable, what a cherry-pick and a revert leave behind while they stand are refs and no files.
    fn ask_operation(asker: &mut Asker) -> Result<Option<&'static str>, GitError> {
        let input = b"CHERRY_PICK_HEAD\nREVERT_HEAD\n";
        let answer = asker.ask(&["cat-file", "--batch-check=%(objectname)"], input)?.success()?;
        let text = String::from_utf8_lossy(&answer);
        let mut under_way = text.lines().map(|line| !line.ends_with(" missing"));
        let (is_picking, is_reverting) = (under_way.next() == Some(true), under_way.next() == Some(true));
        Ok(if is_picking {
            Some("a cherry-pick is in progress")
        } else {
            is_reverting.then_some("a revert is in progress")
        })
    }

    fn ask_stashes(asker: &mut Asker) -> Result<Vec<Stash>, GitError> {
        let answer = asker.ask(&["stash", "list", "-n", "32", "--format=%H%x09%ct%x09%P"], &[])?.success()?;
        let stash = |line: &str| {
            let mut parts = line.split('\t');
            let (commit, at, parents) = (parts.next()?, parts.next()?.parse().ok()?, parts.next()?);
            Some(Stash { commit: commit.to_owned(), at, parents: parents.split(' ').map(str::to_owned).collect() })
        };
        Ok(String::from_utf8_lossy(&answer).lines().filter_map(stash).collect())
    }

    /// The branch as `HEAD` names it, where git says nothing: a checkout whose repository belongs to another user goes on with all that
    /// needs no answer.
    fn branch_by_file(place: &Place) -> Branch {
        let Ok(text) = fs::read_to_string(place.dir.join("HEAD")) else { return Branch::Unknown };
        match text.trim().strip_prefix("ref:").map(str::trim) {
            // A power cut may have emptied it.
            None if text.trim_matches(['\0', '\n']).is_empty() => Branch::Unknown,
            None => Branch::Detached,
            Some(name) if name.strip_prefix(BRANCHES) == Some(NO_BRANCH) => Branch::Unknown,
            Some(name) => branch_of(name),
        }
    }
}

fn branch_of(name: &str) -> Branch {
    if name == "HEAD" { Branch::Detached } else { Branch::On(name.strip_prefix(BRANCHES).unwrap_or(name).to_owned()) }
}

/// Why a checkout that is bound to `bound` must not be touched, as another branch is checked out, or may be. A checkout that was bound
/// where there was no branch works on any.
#[must_use]
pub fn reason_to_pause(bound: Option<&str>, branch: &Branch, failure: Option<&GitError>) -> Option<String> {
    let bound = bound.filter(|bound| *bound != NO_BRANCH)?;
    match branch {
        Branch::On(branch) if branch == bound => None,
        Branch::On(branch) => Some(format!("on branch {branch}, and the checkout is bound to {bound}")),
        Branch::Detached => Some(format!("HEAD is detached, and the checkout is bound to {bound}")),
        Branch::Unknown => {
            let reason = failure.map_or_else(|| "HEAD can't be read".to_owned(), ToString::to_string);
            Some(format!("cannot determine whether the bound branch {bound} is checked out: {reason}"))
        }
    }
}

/// Whether a checkout that is bound to `bound` is to be bound to the branch that is checked out. So it is where it was bound before there was
/// a repository or a commit, as `git init` names a branch that people rename, and where a former version couldn't read the branch.
#[must_use]
pub fn is_unbound(bound: Option<&str>, had_commit: bool, head: &Head, is_answered: bool) -> bool {
    match bound {
        None => !had_commit,
        Some(NO_BRANCH) => true,
        Some(_) => !had_commit && is_answered && head.commit.is_none(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_checkout_keeps_to_its_branch() {
        let refused = GitError::Refused { command: "rev-parse".to_owned(), reason: "dubious ownership".to_owned() };
        let on = |branch: &str| Branch::On(branch.to_owned());
        for (bound, branch, reason) in [
            (None, on("main"), None),
            (Some("main"), on("main"), None),
            (Some("main"), on("other"), Some("on branch other")),
            (Some("main"), Branch::Detached, Some("HEAD is detached")),
            (Some("main"), Branch::Unknown, Some("dubious ownership")),
            (Some(".invalid"), on("main"), None),
        ] {
            let found = reason_to_pause(bound, &branch, Some(&refused));
            assert_eq!(found.is_some(), reason.is_some(), "{found:?}");
            assert!(found.unwrap_or_default().contains(reason.unwrap_or_default()));
        }
    }

    #[test]
    fn a_repository_that_came_later_binds_once() {
        let unborn = Head { branch: Branch::On("main".to_owned()), commit: None };
        let main = Head { commit: Some("aa".to_owned()), ..unborn.clone() };
        for (name, bound, had_commit, head, is_answered, expected) in [
            ("made after the binding", None, false, &main, true, true),
            ("bound while HEAD was detached: works on any branch", None, true, &main, true, false),
            ("reftable, bound by a former version", Some(".invalid"), true, &main, true, true),
            ("renamed before the first commit", Some("master"), false, &unborn, true, true),
            ("another branch", Some("master"), true, &main, true, false),
            ("another branch without a commit", Some("master"), true, &unborn, true, false),
            ("git refuses to name a commit", Some("master"), false, &unborn, false, false),
        ] {
            assert_eq!(is_unbound(bound, had_commit, head, is_answered), expected, "{name}");
        }
    }
}
