//! The cluster's side of every path, and what of it moved.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;
use zyflow_machine::id::{RecordId, Revision};
use zyflow_machine::record::Policy;
use zyflow_spec::Strategies;

use super::Rules;
use super::files::Mark;
use super::host::Host;
use super::letter_case::one_path_each;
use super::rest::Rest;
use crate::cluster::{Cluster, ClusterError, Touched};
use crate::globs::Globs;
use crate::path::FilePath;
use crate::plan::Side;
use crate::text::{KnownText, strategies};

/// How long a project that doesn't exist is not asked for again unless something is applied.
pub(super) const PROJECT_RETRY: Duration = Duration::from_secs(1);

/// The project as the cluster has it.
#[derive(Default)]
pub(super) struct Project {
    /// `None` = there is none of that name.
    pub(super) id: Option<RecordId>,
    pub(super) is_deleted: bool,
    pub(super) globs: Globs,
    /// The same for names as they stand in the folder: they ignore letter case where it does.
    pub(super) looked_for: Globs,
    /// What the globs are made from.
    pub(super) files: Vec<String>,
    pub(super) policy: Policy,
    pub(super) strategies: Strategies,
    /// Changes that have no file of their own here, as the folder ignores letter case.
    pub(super) nameless: Vec<String>,
    pub(super) consent_note: Option<String>,
}

/// What the cluster has applied here, and how much of it was looked at.
pub(super) struct News {
    pub(super) applied: watch::Receiver<Revision>,
    pub(super) looked_at: Revision,
    /// What was applied when the rules went round last: whatever they read is at least as new.
    pub(super) then: Revision,
    pub(super) is_due: bool,
    /// The list of changes may be another one.
    pub(super) is_list_due: bool,
    pub(super) list_rest: Rest,
}

impl News {
    pub(super) fn new(applied: watch::Receiver<Revision>) -> Self {
        let now = *applied.borrow();
        Self { applied, looked_at: now, then: now, is_due: false, is_list_due: true, list_rest: Rest::default() }
    }
}

/// Which change stands at which path, and whether it is deleted.
#[derive(Default)]
pub(super) struct Sides {
    by_path: BTreeMap<FilePath, (RecordId, bool)>,
    paths: BTreeMap<RecordId, BTreeSet<FilePath>>,
}

impl Sides {
    pub(super) fn get(&self, path: &FilePath) -> Option<RecordId> {
        self.by_path.get(path).map(|(change, _)| *change)
    }

    /// Whether that is news.
    pub(super) fn set(&mut self, path: &FilePath, change: RecordId, is_deleted: bool) -> bool {
        let before = self.by_path.insert(path.clone(), (change, is_deleted));
        if before.is_none_or(|(before, _)| before != change) {
            self.forget(path, before.map(|(change, _)| change));
            self.paths.entry(change).or_default().insert(path.clone());
        }
        before != Some((change, is_deleted))
    }

    pub(super) fn retain(&mut self, is_kept: impl Fn(&FilePath, RecordId) -> bool) {
        let gone = self.by_path.extract_if(.., |path, (change, _)| !is_kept(path, *change));
        for (path, (change, _)) in gone.collect::<Vec<_>>() {
            self.forget(&path, Some(change));
        }
    }

    fn forget(&mut self, path: &FilePath, change: Option<RecordId>) {
        let Some(change) = change else { return };
        let Some(paths) = self.paths.get_mut(&change) else { return };
        paths.remove(path);
        if paths.is_empty() {
            self.paths.remove(&change);
        }
    }
}

impl<C: Cluster, H: Host> Rules<C, H> {
    /// Something was applied: makes due what it is about.
    pub(super) fn cluster_moved(&mut self, now: Instant) -> Result<(), ClusterError> {
        let since = self.news.looked_at;
        let applied = *self.news.applied.borrow_and_update();
        self.news.then = applied;
        for path in self.files.within(Mark::Behind(Revision(0))..=Mark::Behind(applied)) {
            if let Some(file) = self.files.get_mut(&path) {
                file.applied(applied, now);
            }
        }
        match self.cluster.touched(since) {
            Touched::Changes { up_to, changes } => {
                self.news.looked_at = up_to;
                self.news.is_list_due |= self.project.id.is_none();
                for change in changes {
                    let paths = self.sides.paths.get(&change);
                    // One that stands nowhere yet is new.
                    self.news.is_list_due |= paths.is_none();
                    for path in paths.into_iter().flatten() {
                        self.refusals.clear(path);
                        if let Some(file) = self.files.get_mut(path) {
                            file.due_now(now);
                        }
                    }
                }
            }
            Touched::Unknown => {
                self.news.looked_at = applied;
                self.news.is_list_due = true;
                self.due_where_documents_differ(now)?;
            }
        }
        self.wake(now);
        Ok(())
    }

    fn due_where_documents_differ(&mut self, now: Instant) -> Result<(), ClusterError> {
        for (path, (change, _)) in &self.sides.by_path {
            let Some(file) = self.files.get_mut(path) else { continue };
            let document = self.cluster.document(*change, None)?;
            let is_same = document.is_some_and(|document| {
                !document.deleted && file.record.base().is_some_and(|base| base.blocks == document.blocks)
            });
            if !is_same {
                self.refusals.clear(path);
                file.due_now(now);
            }
        }
        Ok(())
    }

    /// Reads the project and its changes anew.
    pub(super) fn list(&mut self, now: Instant) -> Result<(), ClusterError> {
        let found = self.cluster.project(&self.config.project)?;
        self.project.is_deleted = found.is_none() && self.config.terms.project_id.is_some();
        let Some((project, record)) = found else {
            self.project.id = None;
            self.walks.postpone(now + PROJECT_RETRY);
            self.news.is_list_due = true;
            return Ok(());
        };
        if self.project.policy != record.policy.value {
            self.project.strategies = strategies(&record.policy.value);
            self.project.policy = record.policy.value;
        }
        if self.project.id != Some(project) || self.project.files != record.files {
            self.project.id = Some(project);
            let allowed = self.config.terms.consent(&*self.cluster, project, &record.files)?;
            self.project.consent_note = crate::globs::consent_note(&record.files, &allowed);
            self.project.globs = Globs::new(&record.files).with_consent(&allowed);
            let of_names = if self.files.ignores_case() { Globs::ignoring_case } else { Globs::new };
            self.project.looked_for = of_names(&record.files).with_consent(&allowed);
            (self.project.globs.only, self.project.looked_for.only) = (self.host.only(), self.host.only());
            self.project.files = record.files;
            self.walks.read_all(now);
        }
        let mut paths = self.cluster.paths(project)?;
        self.project.nameless = one_path_each(&mut paths, &self.files);
        self.note_moves(&paths, now);
        // A live change hides deleted ones of the same path, and a later one an earlier one.
        paths.sort_by_key(|(_, change, is_deleted)| (!is_deleted, *change));
        let mut has_changed = false;
        for (path, change, is_deleted) in paths {
            let Ok(path) = FilePath::parse(&path) else {
                tracing::debug!(path, "a task file has an invalid path");
                continue;
            };
            if !self.project.globs.is_file(&path) {
                continue;
            }
            let is_new = self.sides.set(&path, change, is_deleted);
            has_changed |= is_new;
            if is_new && (!is_deleted || self.files.contains(&path)) {
                self.file(&path, now).due_now(now);
            }
        }
        if has_changed {
            self.retry_refused(now);
        }
        Ok(())
    }

    /// The cluster's side of a path.
    pub(super) fn side(&self, path: &FilePath) -> Result<Side, ClusterError> {
        let recorded = self.files.get(path).and_then(|file| file.record.change);
        let listed = self.sides.get(path);
        let Some(change) = listed.or(recorded) else { return Ok(Side::Absent) };
        let side = self.side_of(change)?;
        // The list may be older than the change that was made for this file, and name the deleted one that it replaces.
        if let (Side::Deleted { .. }, Some(recorded)) = (&side, recorded.filter(|recorded| *recorded != change))
            && let live @ Side::Live { .. } = self.side_of(recorded)?
        {
            return Ok(live);
        }
        Ok(side)
    }

    fn side_of(&self, change: RecordId) -> Result<Side, ClusterError> {
        Ok(match self.cluster.document(change, None)? {
            None => Side::Absent,
            Some(document) if document.deleted => Side::Deleted { change, at: document.revision },
            Some(document) => {
                Side::Live { change, text: KnownText { revision: document.revision, blocks: document.blocks } }
            }
        })
    }
}
