//! A file in git's own folder that tells commands in every worktree which project the repository is bound to.

use std::fs::{File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use fs_err as fs;

use super::{Error, Plumbing, Result, digest};
use crate::git::Place;

const FOLDER: &str = "zyflow/checkouts";

/// How long to wait for the lock: longer than one request to the cluster can take.
const LOCK_TIMEOUT: Duration = Duration::from_mins(1);

const LOCK_RETRY: Duration = Duration::from_millis(5);

/// The binding of a repository, or of one of its folders, to a project with the git workflow.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Marker {
    /// The project's name.
    pub project: String,
    /// The bound folder.
    pub root: PathBuf,
    /// Identifies this clone's reports.
    pub(super) clone: String,
    /// The path of the project's folder in each worktree: empty, or ending in `/`.
    pub(super) prefix: String,
    /// The git folder that all worktrees share.
    pub(super) common: PathBuf,
    /// See [`crate::Terms::allowed`].
    pub(super) allowed: Vec<String>,
}

impl Marker {
    /// The binding that covers a folder of any worktree. It starts no process.
    #[must_use]
    pub fn find(folder: &Path) -> Option<Self> {
        let folder = folder.canonicalize().ok()?;
        let (top, common) = (folder.ancestors().find(|top| top.join(".git").exists())?, common_of(&folder)?);
        fs::read_dir(common.join(FOLDER)).ok()?.find_map(|entry| {
            let text = fs::read_to_string(entry.ok()?.path()).ok()?;
            let mut lines = text.lines().map(str::to_owned);
            let [project, root, clone, prefix] = lines.by_ref().take(4).collect::<Vec<_>>().try_into().ok()?;
            // A copy of a clone has the marker too, but is not bound.
            (folder.starts_with(top.join(&prefix)) && common_of(root.as_ref())? == common).then(|| Self {
                project,
                root: root.into(),
                clone,
                prefix,
                common: common.clone(),
                allowed: lines.collect(),
            })
        })
    }

    pub(super) fn create(config: &crate::Config, allowed: Vec<String>) -> Result<Self> {
        let (project, root) = (config.project.clone(), config.root.clone());
        let common = common_of(&root).ok_or_else(|| {
            Error::Waiting(format!(
                "the project {project} uses the git workflow, but this folder is not in a git repository"
            ))
        })?;
        match Self::find(&root) {
            Some(marker) if marker.root != root => {
                return Err(Error::Waiting(format!(
                    "the checkout {} covers this worktree already: remove one of the two",
                    marker.root.display()
                )));
            }
            Some(marker) if marker.project == project && marker.allowed == allowed => return Ok(marker),
            Some(_) | None => {}
        }
        let (clone, prefix) = (
            format!("{:016x}", digest(&(&config.author, root.to_string_lossy()))),
            Plumbing::new(&root).run(&["rev-parse", "--show-prefix"])?,
        );
        let text = format!("{project}\n{}\n{clone}\n{prefix}\n{}", root.display(), allowed.join("\n"));
        let marker = Self { project, root, clone, prefix, common, allowed };
        fs::create_dir_all(marker.common.join(FOLDER))?;
        fs::write(marker.path(), text)?;
        Ok(marker)
    }

    pub(super) fn remove(&self) -> io::Result<()> {
        fs::remove_file(self.path())
    }

    /// Orders the edits and reports of all ZyFlow processes, so that an older report can't replace a newer one.
    pub(super) async fn lock(&self) -> Result<File> {
        let path = self.path().with_extension("lock");
        let (file, started) = (File::open(&path).or_else(|_| File::create(&path))?, tokio::time::Instant::now());
        // On a file system without locks, the next pass corrects the order.
        while matches!(file.try_lock(), Err(TryLockError::WouldBlock)) {
            if started.elapsed() > LOCK_TIMEOUT {
                return Err(Error::Waiting(format!("another zyflow process holds {}", path.display())));
            }
            tokio::time::sleep(LOCK_RETRY).await;
        }
        Ok(file)
    }

    pub(super) fn branch_id(&self, name: &str) -> u64 {
        digest(&(&self.clone, name))
    }

    fn path(&self) -> PathBuf {
        self.common.join(FOLDER).join(format!("{:016x}", digest(&self.prefix)))
    }
}

fn common_of(folder: &Path) -> Option<PathBuf> {
    Some(Place::discover(folder)?.canonical()?.common)
}
