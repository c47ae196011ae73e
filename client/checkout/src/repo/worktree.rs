//! The worktree that a command runs in.

use std::collections::BTreeMap;
use std::io::{self, Write as _};
use std::path::Path;

use zyflow_api::v1;
use zyflow_api::v1::git_request::Operation;

use super::report::read;
use super::snapshot::Tree;
use super::trunk::Relation;
use super::{Error, Link, Result, Session};
use crate::FilePath;
use crate::beneath::Root;
use crate::path::TEMPORARY_PREFIX;
use crate::scan::Scanned;

/// One worktree of a bound repository.
#[derive(Debug)]
pub struct Worktree<L> {
    /// Its repository.
    pub session: Session<L>,
    tree: Tree,
    lock: Option<std::fs::File>,
}

#[expect(clippy::missing_errors_doc, reason = "see `Error`")]
impl<L: Link> Worktree<L> {
    /// The innermost worktree that contains `folder`.
    pub fn at(session: Session<L>, folder: &Path) -> Option<Self> {
        let folder = folder.canonicalize().ok()?;
        let tree = session
            .snapshot
            .trees
            .iter()
            .filter(|tree| folder.starts_with(&tree.root))
            .max_by_key(|tree| &tree.root)?
            .clone();
        Some(Self { session, tree, lock: None })
    }

    /// Keeps other ZyFlow processes from editing and reporting, until this is dropped.
    pub async fn lock(&mut self) -> Result<()> {
        if self.lock.is_none() {
            self.lock = Some(self.session.marker.lock().await?);
            self.session.send(Operation::State(v1::Nothing {})).await?;
        }
        Ok(())
    }

    /// Brings the cluster up to date with this worktree, without waiting for the agent.
    pub async fn publish(&mut self) -> Result<()> {
        self.lock().await?;
        let session = &mut self.session;
        if !session.record.is_partial {
            session.advance().await?;
        }
        let reason = || {
            session.trunk_status().err().unwrap_or_else(|| {
                format!(
                    "the branch `{}` is private: edit the file directly, or run `zyflow branches private --off`",
                    self.tree.branch
                )
            })
        };
        let source = session.sources().remove(&self.tree.branch).ok_or_else(|| Error::Waiting(reason()))?;
        session.report(&source, session.merge_base(&source)?.as_deref()).await.map(drop)
    }

    /// Tells the queue which work this worktree has.
    pub fn site(&self) -> Result<v1::Site> {
        let Session { git, record, marker, .. } = &self.session;
        let milestones = git.objects(&record.milestones.values().map(String::as_str).collect::<Vec<_>>())?;
        let head = format!("^{}", self.tree.commit);
        let mut args = vec!["rev-list", "--parents", "--ignore-missing", &head];
        args.extend(milestones.iter().flatten().map(|(id, _)| id.as_str()));
        let listing = git.run_on(&args, &[])?;
        let second_parents: BTreeMap<_, _> =
            listing.lines().map(|line| line.split(' ')).filter_map(|mut ids| Some((ids.next()?, ids.nth(1)))).collect();
        // A merge commit adds nothing to the branch that it merged.
        let is_lacking = |id: &str| {
            second_parents.get(id).is_some_and(|merged| merged.is_none_or(|merged| second_parents.contains_key(merged)))
        };
        let mut lacks = Vec::new();
        for (number, commit) in record.milestones.keys().zip(&milestones).rev() {
            match commit {
                // A shallow clone has no older commits, but it has their work.
                Some((id, _)) if !second_parents.contains_key(&**id) => break,
                Some((id, _)) if !is_lacking(id) => {}
                // The first milestone is whichever commit was the tip, even if it changed no task.
                Some((id, _))
                    if *number == 0
                        && git.run_on(&["rev-list", "-1", id, &head], &self.session.folders)?.is_empty() => {}
                None if self.session.snapshot.is_shallow && self.session.trunk.relation == Relation::Same => break,
                Some(_) | None => lacks.push(*number),
            }
        }
        // Unpushed branches of two clones only share their name.
        let shared = self.session.sources().remove(&self.tree.branch).filter(|source| !source.pushed_to.is_empty());
        Ok(v1::Site {
            project: marker.project.clone(),
            branch_id: marker.branch_id(&self.tree.branch),
            branch: shared.unwrap_or_default().name,
            lacks,
        })
    }

    /// Reads a task file.
    pub fn read(&self, path: &str) -> Result<Option<Scanned>> {
        read(&Root::open(&self.tree.root)?, path).map_err(|problem| Error::Waiting(format!("{path}: {problem}")))
    }

    /// Replaces, creates or removes a task file, if it still has the bytes `old`.
    pub fn write(&self, path: &str, old: Option<&[u8]>, new: Option<&[u8]>) -> Result<()> {
        let file = FilePath::parse(path).ok().filter(|file| self.session.globs.is_file(file));
        let file = file.ok_or_else(|| Error::Waiting(format!("{path} doesn't match the project's file patterns")))?;
        if self.read(path)?.as_ref().map(|now| &*now.bytes) != old {
            return Err(Error::Waiting(format!("{path} was changed at the same time: try again")));
        }
        let root = Root::open(&self.tree.root)?;
        Ok(match new {
            Some(bytes) => replace(&root, &file, bytes, cap_std::fs::File::sync_data),
            None => root.folder_of(&file)?.unlink(file.split().1),
        }?)
    }
}

/// Writes a file atomically and keeps its permissions. `finish` is called before the file gets its name.
pub(super) fn replace(
    root: &Root,
    path: &FilePath,
    bytes: &[u8],
    finish: impl FnOnce(&cap_std::fs::File) -> io::Result<()>,
) -> io::Result<()> {
    let ((folder, _), name) = (root.make_folder(path.split().0)?, path.split().1);
    let temporary =
        format!("{TEMPORARY_PREFIX}{:x}", super::digest(&(std::process::id(), zyflow_stdx::time::wall_clock_ms())));
    let written = folder.create_new(&temporary).and_then(|mut file| {
        file.write_all(bytes)?;
        folder.adopt(&file)?;
        folder.metadata(name)?.map_or(Ok(()), |old| file.set_permissions(old.permissions()))?;
        finish(&file)
    });
    written
        .and_then(|()| folder.dir().rename(&temporary, folder.dir(), name))
        .inspect_err(|_| drop(folder.unlink(&temporary)))
}
