//! The cluster's side: the project, the change at each path, and the files that each applied revision affects.

use std::collections::{BTreeMap, BTreeSet};

use tokio::sync::watch;
use tokio::time::Instant;
use zyflow_machine::id::{RecordId, Revision};
use zyflow_machine::record::Policy;
use zyflow_spec::Strategies;

use super::env::Env;
use super::file::File;
use super::files::{Files, Tag};
use super::host::{Clock as _, Host};
use super::letter_case::{Listed, one_path_each};
use super::refusals::Refusals;
use super::throttle::Throttle;
use super::wait::Wait;
use crate::cluster::{Cluster, ClusterError, Touched};
use crate::config::Config;
use crate::globs::{Globs, consent_note};
use crate::path::FilePath;
use crate::reconcile::Side;
use crate::status::CheckoutStatus;
use crate::terms::PROJECT_DELETED;
use crate::text::{KnownText, strategies};

#[derive(Default)]
pub(super) struct Project {
    /// `None` if it doesn't exist.
    pub(super) id: Option<RecordId>,
    pub(super) globs: Globs,
    /// The same, but ignoring letter case if the folder does.
    pub(super) disk_globs: Globs,
    pub(super) policy: Policy,
    pub(super) strategies: Strategies,
    patterns: Vec<String>,
    is_deleted: bool,
    consent_note: Option<String>,
}

pub(super) struct Remote {
    pub(super) refusals: Refusals,
    project: Project,
    /// The change at each path, and whether it is deleted.
    changes: BTreeMap<FilePath, (RecordId, bool)>,
    paths: BTreeMap<RecordId, BTreeSet<FilePath>>,
    case_notes: Vec<String>,
    applied: watch::Receiver<Revision>,
    /// The applied revision at the last poll. Every later read is at least as new.
    polled: Revision,
    /// The files that were changed up to this revision have been scheduled.
    checked: Revision,
    is_poll_due: bool,
    is_list_due: bool,
    list_throttle: Throttle,
}

impl Remote {
    pub(super) fn new(applied: watch::Receiver<Revision>) -> Self {
        let polled = *applied.borrow();
        let (refusals, project, changes, paths, case_notes, list_throttle) = Default::default();
        Self {
            refusals,
            project,
            changes,
            paths,
            case_notes,
            applied,
            polled,
            checked: polled,
            is_poll_due: false,
            is_list_due: true,
            list_throttle,
        }
    }

    pub(super) fn project(&self) -> &Project {
        &self.project
    }

    pub(super) fn applied(&self) -> Revision {
        *self.applied.borrow()
    }

    pub(super) fn polled(&self) -> Revision {
        self.polled
    }

    pub(super) fn checked(&self) -> Revision {
        self.checked
    }

    /// The next pass, as soon as a revision is applied.
    pub(super) fn after(&self, revision: Revision, now: Instant) -> Wait {
        if self.applied() >= revision { Wait::Until(now) } else { Wait::Revision(revision) }
    }

    pub(super) fn on_applied(&mut self) {
        self.is_poll_due = true;
    }

    pub(super) fn relist(&mut self) {
        self.is_list_due = true;
    }

    pub(super) fn list_due(&self) -> Option<Instant> {
        self.list_throttle.until().filter(|_| self.is_list_due)
    }

    /// Schedules the files that new revisions affect. Returns whether there were any revisions.
    pub(super) fn poll(
        &mut self,
        cluster: &impl Cluster,
        files: &mut Files,
        now: Instant,
    ) -> Result<bool, ClusterError> {
        if !std::mem::take(&mut self.is_poll_due) {
            return Ok(false);
        }
        self.polled = *self.applied.borrow_and_update();
        for path in files.tagged_paths(Tag::Behind(Revision(0))..=Tag::Behind(self.polled)) {
            files.update(&path, |file| file.progress.resume());
            files.schedule(&path, now);
        }
        let mut affected = Vec::new();
        if let Touched::Changes { up_to, changes } = cluster.touched(self.checked) {
            self.checked = up_to;
            self.is_list_due |= changes.iter().any(|change| !self.paths.contains_key(change));
            affected.extend(changes.iter().filter_map(|change| self.paths.get(change)).flatten());
        } else {
            (self.checked, self.is_list_due) = (self.polled, true);
            for (path, (change, _)) in &self.changes {
                let Some(file) = files.get(path) else { continue };
                let document = cluster.document(*change, None)?.filter(|document| !document.deleted);
                if document.zip(file.record.base()).is_none_or(|(document, base)| document.blocks != base.blocks) {
                    affected.push(path);
                }
            }
        }
        for path in affected {
            self.refusals.clear(path);
            files.schedule(path, now);
        }
        Ok(true)
    }

    /// Reads the project and its paths, if that is due. Returns whether its patterns have changed.
    pub(super) fn list(
        &mut self,
        env: &Env<impl Cluster, impl Host>,
        files: &mut Files,
        now: Instant,
    ) -> Result<bool, ClusterError> {
        if !self.is_list_due || !self.list_throttle.is_over(now) {
            return Ok(false);
        }
        let start = env.clock.now();
        let has_new_patterns = self.project.refresh(env, files.ignores_case())?;
        if let Some(project) = self.project.id {
            let mut listed = env.cluster.paths(project)?;
            (self.is_list_due, self.case_notes) = (false, one_path_each(&mut listed, files));
            self.follow_moves(&listed, files, now);
            self.add_paths(listed, files, now);
        }
        self.list_throttle.after(start, env.clock.now());
        Ok(has_new_patterns)
    }

    /// Returns whether this is new.
    pub(super) fn set_change(&mut self, path: &FilePath, change: RecordId, is_deleted: bool) -> bool {
        let before = self.changes.insert(path.clone(), (change, is_deleted));
        if before == Some((change, is_deleted)) {
            return false;
        }
        if let Some((before, _)) = before {
            self.unindex(path, before);
        }
        self.paths.entry(change).or_default().insert(path.clone());
        true
    }

    pub(super) fn change_at(&self, path: &FilePath) -> Option<RecordId> {
        self.changes.get(path).map(|(change, _)| *change)
    }

    pub(super) fn is_live(&self, path: &FilePath) -> bool {
        self.changes.get(path).is_some_and(|(_, is_deleted)| !is_deleted)
    }

    pub(super) fn side(&self, cluster: &impl Cluster, file: &File) -> Result<Side, ClusterError> {
        let Some(change) = self.change_at(&file.path).or(file.record.change) else { return Ok(Side::Absent) };
        let side = side_of(cluster, change)?;
        // The list may still name the deleted change that this file's new one replaces.
        if let (Side::Deleted { .. }, Some(own)) = (&side, file.record.change.filter(|own| *own != change))
            && let live @ Side::Live { .. } = side_of(cluster, own)?
        {
            return Ok(live);
        }
        Ok(side)
    }

    pub(super) fn report(&self, config: &Config, status: &mut CheckoutStatus) {
        if self.project.is_deleted {
            status.paused.get_or_insert_with(|| PROJECT_DELETED.to_owned());
        } else if self.project.id.is_none() {
            status.notes.push(format!("project `{}` doesn't exist in the cluster", config.project));
        }
        status.notes.extend(self.project.consent_note.iter().chain(&self.case_notes).cloned());
        status.applied = self.checked;
    }

    fn follow_moves(&mut self, listed: &[Listed], files: &mut Files, now: Instant) {
        let live = listed.iter().filter(|(.., is_deleted)| !is_deleted);
        let live: BTreeMap<_, _> = live.map(|(path, change, _)| (*change, path)).collect();
        let new_path = |path: &FilePath, change| live.get(&change).copied().filter(|new| *new != path.as_str());
        let left: Vec<_> = self.changes.extract_if(.., |path, (change, _)| new_path(path, *change).is_some()).collect();
        for (path, (change, _)) in left {
            self.unindex(&path, change);
        }
        let moved_to = |file: &File| new_path(&file.path, file.record.change?).cloned();
        for path in files.paths(|file| file.moved_to != moved_to(file)) {
            files.update(&path, |file| file.moved_to = moved_to(file));
            files.schedule(&path, now);
        }
    }

    fn add_paths(&mut self, mut listed: Vec<Listed>, files: &mut Files, now: Instant) {
        // A live change hides the deleted ones of its path, and a later one hides earlier ones.
        listed.sort_by_key(|(_, change, is_deleted)| (!is_deleted, *change));
        let listed = listed
            .into_iter()
            .filter_map(|(path, change, is_deleted)| Some((FilePath::parse(&path).ok()?, (change, is_deleted))));
        for (path, (change, is_deleted)) in listed.collect::<BTreeMap<_, _>>() {
            if self.project.globs.is_file(&path) && self.set_change(&path, change, is_deleted) {
                if !is_deleted {
                    files.add(&path, now);
                }
                files.schedule(&path, now);
                self.refusals.retry_all(files, now);
            }
        }
    }

    fn unindex(&mut self, path: &FilePath, change: RecordId) {
        if self.paths.get_mut(&change).is_some_and(|paths| paths.remove(path) && paths.is_empty()) {
            self.paths.remove(&change);
        }
    }
}

impl Project {
    /// Returns whether its patterns have changed.
    fn refresh(&mut self, env: &Env<impl Cluster, impl Host>, ignores_case: bool) -> Result<bool, ClusterError> {
        let found = env.cluster.project(&env.config.project)?;
        self.is_deleted = found.is_none() && env.config.terms.project_id.is_some();
        let old_id = std::mem::replace(&mut self.id, found.as_ref().map(|(id, _)| *id));
        let Some((id, record)) = found else { return Ok(false) };
        (self.strategies, self.policy) = (strategies(&record.policy.value), record.policy.value);
        if old_id == self.id && self.patterns == record.files {
            return Ok(false);
        }
        self.patterns = record.files;
        let allowed = env.config.terms.consent(&*env.cluster, id, &self.patterns)?;
        self.consent_note = consent_note(&self.patterns, &allowed);
        let on_disk = if ignores_case { Globs::ignoring_case } else { Globs::new };
        self.globs = Globs::new(&self.patterns).with_consent(&allowed);
        self.disk_globs = on_disk(&self.patterns).with_consent(&allowed);
        (self.globs.only, self.disk_globs.only) = (env.host.only(), env.host.only());
        Ok(true)
    }
}

fn side_of(cluster: &impl Cluster, change: RecordId) -> Result<Side, ClusterError> {
    Ok(match cluster.document(change, None)? {
        None => Side::Absent,
        Some(document) if document.deleted => Side::Deleted { change, at: document.revision },
        Some(document) => {
            Side::Live { change, text: KnownText { revision: document.revision, blocks: document.blocks } }
        }
    })
}
