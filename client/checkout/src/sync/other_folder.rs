//! Another folder in the place of the one that was synced: a new clone, a copy, a backup that was unpacked.
//!
//! What was agreed on is about the old one. Read against that, each line that the new folder lacks would be a deletion, and each older text an
//! edit. So its files are new here: one that is missing is made, one that holds a text which the cluster had is brought up to date, and any other is
//! merged without taking anything away.

use std::time::Duration;

use tokio::time::Instant;

use super::Rules;
use super::file::File;
use super::flight::Cargo;
use super::host::{Disk as _, Host, Memory as _, Repository as _};
use crate::base::{Record, StoreError};
use crate::cluster::{Cluster, ClusterError};
use crate::path::{FilePath, TEMPORARY_PREFIX};
use crate::plan::Side;
use crate::scan::Scanned;

/// A folder that was put in the place of another is left alone until nothing has come into it for this long: `git clone` and `cp` fill it, and a file
/// that we made would be in their way.
const FILLING: Duration = Duration::from_secs(2);

/// Which folder this is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Folder {
    /// The one that was synced last under its path, or the first.
    Same,
    /// Another one. What was agreed on in the old one is still remembered.
    Other,
    /// Another one, that is being synced from the beginning.
    BegunAnew,
}

impl<C: Cluster, H: Host> Rules<C, H> {
    /// Forgets what was agreed on in the old folder. What was on its way from there still goes out.
    pub(super) fn begin_in_other_folder(&mut self, now: Instant) -> Result<(), StoreError> {
        if std::mem::replace(&mut self.folder, Folder::BegunAnew) == Folder::BegunAnew {
            return Ok(());
        }
        tracing::info!(root = %self.config.root.display(), "the checkout's folder was replaced: merging its files again");
        for path in self.files.paths() {
            let Some(file) = self.files.get_mut(&path) else { continue };
            let flight = file.record.flight.take();
            *file = File::new(Record::new(path.as_str()), now);
            if let Some(flight) = flight {
                self.send(Cargo::Left(path.clone()), Some(flight.request), flight.body);
            }
            self.memory.remove(&path)?;
        }
        self.binding.head = self.git.as_mut().and_then(|git| git.head().commit.clone());
        Ok(())
    }

    /// Why a folder that was put in the place of the one that was synced is left alone for now, if so.
    pub(super) fn wait_for_folder(&self) -> Option<String> {
        if self.folder != Folder::Other {
            return None;
        }
        let entries = self.disk.entries("").unwrap_or_default();
        if entries.iter().all(|entry| entry.name.starts_with(TEMPORARY_PREFIX)) {
            let reason = "an empty folder stands where the checkout was: it is synced once its files are back, or a new clone is there";
            return Some(reason.to_owned());
        }
        let is_filled = self.disk.moved_within(FILLING);
        is_filled.then(|| "the folder was replaced, and is still being filled".to_owned())
    }

    /// From now on this is the folder that is synced under its path.
    pub(super) fn remember_folder(&mut self) {
        let stored = self.disk.identity().and_then(|folder| self.memory.remember_folder(&folder));
        if let Err(error) = stored {
            tracing::warn!(%error, "cannot store the folder's identity; after a restart it may be treated as replaced");
        }
        self.folder = Folder::Same;
    }

    /// Remembers a text that the cluster had once as what was agreed on, in a folder that isn't the one which was synced.
    pub(super) fn learn_past(&mut self, path: &FilePath, side: &Side, scanned: &Scanned) -> Result<(), ClusterError> {
        let Side::Live { change, text } = side else { return Ok(()) };
        let is_known = self.files.get(path).is_some_and(|file| file.record.agreed().is_some());
        if is_known || text.text() == scanned.text {
            return Ok(());
        }
        let past = self.past(path, *change, &scanned.text)?;
        if let (Some(past), Some(file)) = (past, self.files.get_mut(path)) {
            file.record.learn(*change, past.text, file.is_watched);
        }
        Ok(())
    }
}
