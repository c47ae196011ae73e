//! Stores the checkout state: the binding, and each file's record without forgotten texts.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use zyflow_machine::command::Body;
use zyflow_machine::forget::Texts;
use zyflow_machine::id::Revision;

use super::file::File;
use super::wait::Wait;
use crate::base::{Binding, Record, StateStore, StoreError};
use crate::path::FilePath;

pub(super) struct State<S> {
    pub(super) store: S,
    pub(super) binding: Binding,
    /// Unreadable records, by the hash of their path.
    damaged: BTreeMap<String, StoreError>,
    /// Records whose last save failed.
    unsaved: BTreeSet<FilePath>,
    /// The texts that were forgotten during this run. Versions in memory keep them, to recognise outdated buffers.
    forgotten: Texts,
    /// The files that have such a version.
    redacted: BTreeSet<FilePath>,
    /// If the texts are unknown, no version from before this revision is stored.
    cutoff: Revision,
}

impl<S: StateStore> State<S> {
    pub(super) fn new(store: S, binding: Binding, damaged: BTreeMap<String, StoreError>) -> Self {
        let (unsaved, forgotten, redacted, cutoff) = Default::default();
        Self { store, binding, damaged, unsaved, forgotten, redacted, cutoff }
    }

    /// Nothing may happen to a file unless its stored record is current.
    pub(super) fn check(&mut self, file: &File) -> Result<(), Wait> {
        if let Some(error) = self.damaged.get(&file.path.hash()) {
            return Err(Wait::parked(error));
        }
        if self.unsaved.contains(&file.path) { self.save(file) } else { Ok(()) }
    }

    pub(super) fn save(&mut self, File { path, record, .. }: &File) -> Result<(), Wait> {
        let record =
            if self.redacted.contains(path) { record.without(&self.forgotten) } else { record.since(self.cutoff) };
        self.unsaved.remove(path);
        self.store.save(path, &record).map_err(|error| {
            self.unsaved.insert(path.clone());
            Wait::Retry(format!("cannot store the sync state: {error}"))
        })
    }

    /// Saves a record whose newest version the cluster has. Such a file needs no `--take` any more.
    pub(super) fn save_synced(&mut self, file: &File) -> Result<(), Wait> {
        self.binding.asked.remove(file.path.as_str());
        self.save(file)
    }

    /// From now on, any file at this path is a new one.
    pub(super) fn remove(&self, file: &mut File) -> Result<(), Wait> {
        self.store.remove(&file.path).map_err(|error| Wait::Retry(format!("cannot remove the sync state: {error}")))?;
        (file.record, file.moved_to) = (Record::new(file.path.as_str()), None);
        Ok(())
    }

    pub(super) fn save_binding(&self) {
        if let Err(error) = self.store.bind(&self.binding) {
            tracing::warn!(%error, "cannot store the binding; retrying at the next change");
        }
    }

    pub(super) fn forget_texts(&mut self, texts: &Texts) {
        self.forgotten = Texts::new(self.forgotten.all().iter().chain(texts.all()).cloned());
    }

    /// Returns whether this is a new cutoff.
    pub(super) fn forget_before(&mut self, cutoff: Revision) -> bool {
        std::mem::replace(&mut self.cutoff, cutoff) != cutoff
    }

    /// Saves a record again if it has versions that must not be stored.
    pub(super) fn redact(&mut self, file: &File) -> Result<(), Wait> {
        if matches!(file.record.without(&self.forgotten), Cow::Owned(_)) {
            self.redacted.insert(file.path.clone());
        } else if matches!(file.record.since(self.cutoff), Cow::Borrowed(_)) {
            return Ok(());
        }
        self.save(file)
    }

    /// Conflicts quote older versions, which may have a forgotten text.
    pub(super) fn redact_command(&self, mut body: Body) -> Body {
        if let Body::Edit { conflicts, .. } = &mut body {
            for conflict in conflicts {
                self.forgotten.clean_new_conflict(conflict);
            }
        }
        body
    }
}
