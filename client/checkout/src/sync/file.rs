//! The state of one synced file.

use std::time::SystemTime;

use tokio::time::Instant;
use zyflow_machine::id::{RecordId, Revision};

use super::capture::Capture;
use super::git_activity::{ChangedBy, GitActivity};
use super::history::History;
use super::phase::Progress;
use super::revert_loop::RevertLoop;
use super::wait::Wait;
use crate::base::Record;
use crate::config::Timing;
use crate::path::FilePath;
use crate::scan::Stamp;
use crate::status::{FileState, FileStatus, WRITING_IS_OFF};
use crate::text::KnownText;

pub(super) struct File {
    pub(super) path: FilePath,
    /// The part that survives a restart.
    pub(super) record: Record,
    pub(super) progress: Progress,
    pub(super) capture: Capture,
    pub(super) history: History,
    pub(super) revert_loop: RevertLoop,
    pub(super) unsynced: Unsynced,
    /// The digest of its bytes when it was last in sync.
    pub(super) synced_digest: Option<[u8; 32]>,
    /// The path that its change has moved to.
    pub(super) moved_to: Option<String>,
    /// It existed at the last event or scan.
    pub(super) is_present: bool,
    /// It has been synced during this run, so each later text is a single save.
    pub(super) is_watched: bool,
    /// It was there when the folder was bound.
    pub(super) is_original: bool,
}

/// What has happened to a file since it was last in sync.
#[derive(Default)]
pub(super) struct Unsynced {
    since: Option<SystemTime>,
    pub(super) first_event: Option<Instant>,
    pub(super) changed_by: ChangedBy,
    pub(super) git: Option<GitActivity>,
}

impl File {
    pub(super) fn new(path: FilePath, now: Instant) -> Self {
        Self {
            record: Record::new(path.as_str()),
            path,
            progress: Progress::new(now),
            capture: Capture::default(),
            history: History::default(),
            revert_loop: RevertLoop::default(),
            unsynced: Unsynced::default(),
            synced_digest: None,
            moved_to: None,
            is_present: false,
            is_watched: false,
            is_original: false,
        }
    }

    pub(super) fn on_event(&mut self, stamp: Option<Stamp>, is_closed: bool, now: Instant, timing: &Timing) {
        self.is_present = stamp.is_some();
        self.unsynced.first_event.get_or_insert(now);
        let at = self.capture.on_event(stamp, is_closed, now, timing);
        if at > now {
            self.progress.unschedule();
        }
        self.progress.schedule(at);
    }

    /// Takes the result of a pass or of a response.
    pub(super) fn advance(&mut self, result: Result<(), Wait>, now: Instant, timing: &Timing) {
        match &result {
            Ok(()) => self.mark_synced(),
            Err(Wait::Retry(reason)) if !self.progress.is_failing() => {
                tracing::warn!(path = self.path.as_str(), reason, "file is not in sync; retrying");
            }
            Err(_) => {}
        }
        self.progress.advance(result, now, timing);
    }

    pub(super) fn mark_synced(&mut self) {
        (self.unsynced, self.synced_digest, self.is_watched) = (Unsynced::default(), self.capture.last().digest, true);
    }

    /// Adds a version that has no new edit.
    pub(super) fn learn(&mut self, change: RecordId, text: KnownText) {
        self.record.learn(change, text, self.is_watched);
    }

    /// The revision of its newest version.
    pub(super) fn revision(&self) -> Option<Revision> {
        self.record.base().map(|text| text.revision)
    }

    /// The revision from which on the cluster's text has the edits of all its versions.
    pub(super) fn needed_revision(&self) -> Revision {
        self.record.versions.iter().map(|version| version.text.revision).max().unwrap_or_default()
    }

    /// Whether it is worth a line in the status.
    pub(super) fn is_listed(&self) -> bool {
        let status = self.progress.status();
        self.is_present
            || self.record.base().is_some()
            || self.record.flight.is_some()
            || matches!(status, FileState::Parked(_))
            || matches!(status, FileState::Unsynced(reason) if self.progress.is_failing() && reason != WRITING_IS_OFF)
    }

    /// Records the time at which the status first shows it as unsynced.
    pub(super) fn date_status(&mut self, time: SystemTime) {
        if !self.progress.is_synced() {
            self.unsynced.since.get_or_insert(time);
        }
    }

    pub(super) fn status(&self) -> FileStatus {
        FileStatus {
            path: self.path.to_string(),
            state: self.progress.status().clone(),
            unsynced_since: self.unsynced.since,
            revision: self.revision(),
            written_by: self.record.versions.last().map(|version| version.by),
            unread: self.record.unread.clone(),
            is_linked: self.capture.last().is_linked,
            ..FileStatus::default()
        }
    }
}
