//! Read-only copies of the live plan, in a folder that ignores itself.

mod folder;

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::io;

use zyflow_machine::id::{RecordId, Revision};
use zyflow_machine::record::Status;

use super::worktree::replace;
use super::{Marker, Result};
use crate::beneath::Root;
use crate::globs::Globs;
use crate::{Cluster, FilePath, Touched};

pub(super) use folder::remove;

#[derive(Debug, Default)]
pub(super) struct Copies {
    /// The revision that the copies show, or `None` if all must be checked.
    revision: Option<Revision>,
    paths: BTreeSet<String>,
    /// The identity of the folder that has them.
    folder: Option<String>,
}

impl Copies {
    pub(super) fn update(&mut self, cluster: &impl Cluster, marker: &Marker) -> Result<()> {
        let Some((project, _)) = cluster.project(&marker.project)? else { return Ok(()) };
        let Some(folder) = folder::prepare(marker)? else { return Ok(()) };
        if Root::identity_at(&folder) != self.folder {
            self.revision = None;
        }
        let is_ignored = || folder.join(".gitignore").is_file();
        let (root, revision) = (Root::open(&folder)?, *cluster.applied().borrow());
        let (touched, revision) = match self.revision.map_or(Touched::Unknown, |since| cluster.touched(since)) {
            Touched::Changes { changes, up_to } if changes.is_empty() => {
                self.revision = Some(up_to);
                return Ok(());
            }
            Touched::Changes { changes, up_to } => (Some(changes), up_to),
            Touched::Unknown => {
                let found = crate::scan::walk(&root, &Globs::new(&["**/[!.]*".to_owned()]), &[String::new()])?;
                self.paths = found.files.iter().map(|(path, _)| path.as_str().to_owned()).collect();
                (None, revision)
            }
        };
        let (mut paths, consent) = (BTreeSet::new(), Globs::default().with_consent(&marker.allowed));
        for (name, change, _) in cluster.paths(project)?.into_iter().filter(|(.., is_deleted)| !is_deleted) {
            if touched.as_ref().is_none_or(|touched| touched.contains(&change))
                && let Ok(path) = FilePath::parse(&name)
                && !path.split().1.starts_with('.')
                && consent.is_allowed(&path)
            {
                let text = render(cluster, change)?;
                if is_ignored()
                    && !super::report::read(&root, &name)
                        .is_ok_and(|old| old.is_some_and(|old| old.bytes == text.as_bytes()))
                {
                    replace(&root, &path, text.as_bytes(), make_read_only)?;
                }
            }
            paths.insert(name);
        }
        for path in self.paths.difference(&paths).filter_map(|path| FilePath::parse(path).ok()) {
            or_absent(root.folder_of(&path).and_then(|folder| folder.unlink(path.split().1)))?;
        }
        *self = Self { revision: Some(revision), paths, folder: root.identity().ok() };
        Ok(())
    }
}

pub(super) fn or_absent(result: io::Result<()>) -> io::Result<()> {
    result.or_else(|error| if error.kind() == io::ErrorKind::NotFound { Ok(()) } else { Err(error) })
}

/// The cluster's text, with a comment on each task whose checkbox doesn't show its status.
fn render(cluster: &impl Cluster, change: RecordId) -> Result<String> {
    let (tasks, mut text) = (cluster.tasks(change)?, String::new());
    for line in cluster.document(change, None)?.into_iter().flat_map(|document| document.blocks) {
        line.block.print_into(&mut text);
        if let Some(task) = tasks.get(&line.id).filter(|task| !matches!(task.status.value, Status::Todo | Status::Done))
        {
            let ending = text.split_off(text.trim_end().len());
            let separator = if text.ends_with("---") { '\n' } else { ' ' };
            write!(text, "{separator}<!-- {} -->{ending}", task.status.value)
                .expect("invariant: a string accepts text");
        }
    }
    Ok(text)
}

/// Windows can't replace a read-only file.
fn make_read_only(file: &cap_std::fs::File) -> io::Result<()> {
    let mut permissions = file.metadata()?.permissions();
    permissions.set_readonly(cfg!(unix));
    file.set_permissions(permissions)
}
