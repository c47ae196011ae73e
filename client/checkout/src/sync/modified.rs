//! Lists the files that git calls modified because of a write-back. One file is checked per step, so that a save
//! waits for at most one git process.

use std::collections::{BTreeMap, BTreeSet};

use super::file::File;
use super::files::Files;
use crate::git::{Repository, Traces};
use crate::path::FilePath;

#[derive(Debug, Default)]
pub(super) struct ModifiedFiles {
    head: Option<String>,
    /// The digests of HEAD's texts; `None` if it lacks the file.
    committed: BTreeMap<FilePath, Option<blake3::Hash>>,
    due: BTreeSet<FilePath>,
    removed: BTreeSet<FilePath>,
    modified: BTreeSet<FilePath>,
}

impl ModifiedFiles {
    pub(super) fn on_change(&mut self, path: &FilePath) {
        self.removed.remove(path);
        self.due.insert(path.clone());
    }

    pub(super) fn on_removal(&mut self, path: &FilePath) {
        self.removed.insert(path.clone());
        self.due.insert(path.clone());
    }

    pub(super) fn is_due(&self) -> bool {
        !self.due.is_empty()
    }

    pub(super) fn paths(&self) -> Vec<String> {
        self.modified.iter().map(ToString::to_string).collect()
    }

    pub(super) fn check_next(&mut self, git: &mut impl Repository, traces: &Traces, files: &Files) {
        if self.head != traces.commit {
            self.head.clone_from(&traces.commit);
            self.committed.clear();
            self.due.extend(files.paths(|file| file.record.wrote.is_some()).into_iter().chain(self.removed.clone()));
        }
        let Some(file) = self.due.pop_first().and_then(|path| files.get(&path)) else { return };
        if self.is_modified(git, file) {
            self.modified.insert(file.path.clone());
        } else {
            self.modified.remove(&file.path);
        }
    }

    fn is_modified(&mut self, git: &mut impl Repository, file: &File) -> bool {
        let File { path, record, .. } = file;
        let is_written = file.is_present && record.wrote.is_some() && record.wrote == file.capture.last().digest;
        let digest = |text: String| blake3::hash(text.as_bytes());
        let written = record.base().filter(|_| is_written).map(|base| digest(base.text()));
        if written.is_none() && !self.removed.contains(path) {
            return false;
        }
        if !self.committed.contains_key(path)
            && let Ok(text) = git.text_at("HEAD", path, &Vec::new)
        {
            self.committed.insert(path.clone(), text.map(digest));
        }
        self.committed.get(path).is_some_and(|committed| *committed != written)
    }
}
