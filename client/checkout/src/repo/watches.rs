//! Watches git's folders and the task folders of every worktree, and notes what must be read again.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::{Link, Session};
use crate::beneath::Root;
use crate::globs::Globs;
use crate::scan::walk;
use crate::watch::{Hint, Watcher};

/// Quiet time after a complete save.
const AFTER_SAVE: Duration = Duration::from_millis(10);

/// Quiet time after git or an editor was seen at work.
const AFTER_ACTIVITY: Duration = Duration::from_millis(60);

pub(super) struct Watches {
    pub(super) watcher: Watcher,
    /// The worktrees, and the git folder, whose folders are all watched.
    walked: BTreeSet<PathBuf>,
    /// The task files in the bound folder.
    pub(super) files: BTreeSet<String>,
    /// Worktrees that have not changed since they were read.
    pub(super) unchanged: BTreeSet<PathBuf>,
    pub(super) has_git_changed: bool,
}

impl Watches {
    pub(super) fn new(root: &Path) -> Self {
        Self {
            watcher: Watcher::new(root),
            walked: BTreeSet::new(),
            files: BTreeSet::new(),
            unchanged: BTreeSet::new(),
            has_git_changed: true,
        }
    }

    pub(super) fn invalidate(&mut self) {
        self.walked.clear();
        self.unchanged.clear();
        self.has_git_changed = true;
    }

    /// Returns how long to wait for further hints, or `None` if this one doesn't matter.
    pub(super) fn note(&mut self, hint: &Hint, session: &Session<impl Link>) -> Option<Duration> {
        let (Hint::Settled(path)
        | Hint::Touched(path)
        | Hint::Folder(path)
        | Hint::Locked(path)
        | Hint::Unlocked(path)) = hint
        else {
            self.invalidate();
            return Some(AFTER_ACTIVITY);
        };
        let (trees, common) = (&session.snapshot.trees, &session.marker.common);
        let root = trees.iter().map(|tree| &tree.root).chain([common]).filter(|root| path.starts_with(root)).max()?;
        let name = path.strip_prefix(root).ok()?.to_str()?.replace(std::path::MAIN_SEPARATOR, "/");
        if matches!(hint, Hint::Folder(_)) && (root == common || session.globs.is_folder(&name)) {
            self.watcher.forget(path);
            self.walked.remove(root);
            self.has_git_changed = true;
        } else if root != common && !session.is_task_file(&name) && !name.ends_with(".gitignore") {
            return None;
        }
        if root == common {
            self.has_git_changed = true;
            self.unchanged
                .retain(|root| !trees.iter().any(|tree| tree.root == *root && path.parent() == Some(&tree.place.dir)));
            return Some(AFTER_ACTIVITY);
        }
        if *root == session.marker.root && session.is_task_file(&name) {
            self.files.remove(&name);
            self.files.extend(path.exists().then_some(name));
        }
        self.unchanged.remove(root);
        Some(if matches!(hint, Hint::Settled(_)) { AFTER_SAVE } else { AFTER_ACTIVITY })
    }

    /// Watches new folders. Call it before reading them.
    pub(super) fn update(&mut self, session: &Session<impl Link>) {
        let git_files = Globs::new(
            &["refs/heads/**/*", "refs/remotes/**/*", "reftable/*", "worktrees/*/reftable/*"].map(str::to_owned),
        );
        let trees = session.snapshot.trees.iter().map(|tree| (&tree.root, &session.globs));
        let roots: BTreeMap<_, _> = trees.chain([(&session.marker.common, &git_files)]).collect();
        if self.walked.iter().eq(roots.keys().copied()) {
            return;
        }
        self.walked.retain(|root| roots.contains_key(root));
        for (root, globs) in roots {
            // A folder that was created before its parent was watched gave no hint, so walk until none is new.
            while !self.walked.contains(root) {
                let found = Root::open(root).and_then(|root| walk(&root, globs, &[String::new()])).unwrap_or_default();
                let folders = found
                    .folders
                    .iter()
                    .map(|folder| if folder.is_empty() { root.clone() } else { root.join(folder) })
                    .collect();
                if self.watcher.watch(&folders, false).is_empty() {
                    self.walked.insert(root.clone());
                }
                if *root == session.marker.root {
                    self.files = found.files.iter().map(|(path, _)| path.as_str().to_owned()).collect();
                }
            }
        }
    }
}
