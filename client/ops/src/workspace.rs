//! The folder that a local caller works in.

use std::path::PathBuf;

/// Documents that are listed for one plan.
const DOCUMENTS_MAX: usize = 30;

/// Folders to read for them.
const FOLDERS_MAX: usize = 100;

/// The folder that a local caller works in.
#[derive(Clone, Debug)]
pub struct Workspace {
    /// The current folder.
    pub folder: PathBuf,
    /// The project that it is bound to, which the queue prefers.
    pub project: Option<String>,
}

impl Workspace {
    /// The Markdown files beside and below a task file; `None` if that file is not in this workspace.
    pub(crate) fn documents_beside(&self, path: &str) -> Option<Vec<String>> {
        let root = self.folder.ancestors().find(|root| root.join(path).is_file())?;
        let (mut folders, mut documents) = (vec![path.rsplit_once('/')?.0.to_owned()], Vec::new());
        for _ in 0..FOLDERS_MAX {
            let Some(folder) = folders.pop() else { break };
            for entry in std::fs::read_dir(root.join(&folder)).into_iter().flatten().flatten() {
                let name = format!("{folder}/{}", entry.file_name().display());
                if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                    folders.push(name);
                } else if name != path && entry.path().extension().is_some_and(|extension| extension == "md") {
                    documents.push(name);
                }
            }
        }
        documents.sort_by_cached_key(|name| (name.matches('/').count(), name.clone()));
        documents.truncate(DOCUMENTS_MAX);
        Some(documents)
    }
}
