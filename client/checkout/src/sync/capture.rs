//! Delivers a file's complete text. Syncing half of a text would delete the rest everywhere.
//!
//! | the file | is read |
//! |---|---|
//! | was closed or moved in, and has not shrunk | at once |
//! | changed otherwise | after a debounce |
//! | is empty | after a longer wait, as many tools truncate before they write |
//! | lacks lines, and is open for writing | once it is closed, or has been idle for long |

use std::time::SystemTime;

use tokio::time::Instant;
use zyflow_machine::command::{BlockOp, Body};
use zyflow_machine::record::Settlement;

use super::host::Disk;
use super::wait::Wait;
use crate::config::Timing;
use crate::path::FilePath;
use crate::scan::{Scanned, Stamp};
use crate::status::FileState;

/// The reads of one file, and the events since.
#[derive(Debug, Default)]
pub(super) struct Capture {
    /// `None` before the first read.
    last: Option<Reading>,
    debounce: Option<Debounce>,
    /// The file's stamp when it was last closed or moved in.
    closed: Option<Stamp>,
    emptied_since: Option<Instant>,
    unchanged: Unchanged,
}

/// The result of a read. The default is a missing file.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Reading {
    pub(super) stamp: Option<Stamp>,
    /// The stamp was old enough that any later write changes it.
    pub(super) is_stamp_reliable: bool,
    pub(super) digest: Option<[u8; 32]>,
    pub(super) is_linked: bool,
}

#[derive(Clone, Copy, Debug)]
struct Debounce {
    first_event: Instant,
    until: Instant,
    /// The file is read then even if it keeps changing.
    deadline: Instant,
    stamp: Option<Stamp>,
}

impl Capture {
    pub(super) fn last(&self) -> Reading {
        self.last.unwrap_or_default()
    }

    /// Records a read, and returns the previous one.
    pub(super) fn record_read(&mut self, scanned: Option<&Scanned>, time: SystemTime) -> Option<Reading> {
        self.last.replace(scanned.map_or_else(Reading::default, |scanned| Reading {
            stamp: Some(scanned.stamp),
            is_stamp_reliable: scanned.stamp.is_old(time),
            digest: Some(scanned.digest),
            is_linked: scanned.is_linked,
        }))
    }

    pub(super) fn record_write(&mut self, stamp: Option<Stamp>, digest: [u8; 32]) {
        self.last = Some(Reading { stamp, digest: Some(digest), ..Reading::default() });
    }

    /// Records a file event, and returns when to read the file.
    pub(super) fn on_event(&mut self, stamp: Option<Stamp>, is_closed: bool, now: Instant, timing: &Timing) -> Instant {
        let has_shrunk = stamp.is_none_or(|stamp| stamp.bytes < self.last().stamp.map_or(1, |last| last.bytes));
        if is_closed && !has_shrunk {
            (self.debounce, self.closed) = (None, stamp);
            return now;
        }
        let first_event = self.debounce.map_or(now, |debounce| debounce.first_event);
        let is_truncated = has_shrunk && !is_closed && stamp.is_some();
        let (quiet, cap) =
            if is_truncated { (timing.quiet_cap, timing.emptied_hold) } else { (timing.quiet, timing.quiet_cap) };
        let deadline = first_event + cap;
        let until = (now + quiet).min(deadline).max(now);
        self.debounce = Some(Debounce { first_event, until, deadline, stamp });
        until
    }

    /// Waits until the file has stopped changing, even if the event has not arrived yet.
    pub(super) fn debounce(&mut self, stamp: Option<Stamp>, now: Instant, timing: &Timing) -> Result<(), Wait> {
        let has_changed = match self.debounce {
            // A new file is empty for a moment.
            None => stamp.is_some_and(|new| {
                stamp != self.closed && self.last.map_or(new.bytes == 0, |last| stamp != last.stamp)
            }),
            Some(debounce) if now >= debounce.deadline => false,
            Some(debounce) if debounce.stamp == stamp && now < debounce.until => {
                return Err(Wait::Until(debounce.until));
            }
            Some(debounce) => debounce.stamp != stamp,
        };
        if has_changed {
            return Err(Wait::Until(self.on_event(stamp, false, now, timing)));
        }
        self.debounce = None;
        Ok(())
    }

    pub(super) fn hold_if_emptied(&mut self, is_emptied: bool, now: Instant, timing: &Timing) -> Result<(), Wait> {
        self.emptied_since = is_emptied.then(|| self.emptied_since.unwrap_or(now));
        let Some(until) = self.emptied_since.map(|since| since + timing.emptied_hold).filter(|until| now < *until)
        else {
            return Ok(());
        };
        Err(Wait::Hold(
            until,
            FileState::Unsynced("the file is empty; waiting a few seconds before syncing it".to_owned()),
        ))
    }

    pub(super) fn await_close(
        &mut self,
        disk: &impl Disk,
        path: &FilePath,
        stamp: Stamp,
        now: Instant,
        timing: &Timing,
    ) -> Result<(), Wait> {
        if disk.is_open_for_writing(path.split().1, stamp)
            && now < self.unchanged.since(stamp, now) + timing.writer_hold
        {
            let reason = "lines are missing, and the file is still open for writing: waiting for it to be closed";
            return Err(Wait::Hold(now + timing.quiet_cap, FileState::Unsynced(reason.to_owned())));
        }
        // The writer may have finished after the read.
        if disk.stamp(path) == Some(stamp) { Ok(()) } else { Err(Wait::Until(now)) }
    }
}

/// Measures how long a file has had the same stamp.
#[derive(Debug, Default)]
pub(super) struct Unchanged(Option<(Stamp, Instant)>);

impl Unchanged {
    pub(super) fn since(&mut self, stamp: Stamp, now: Instant) -> Instant {
        self.0.take_if(|(known, _)| *known != stamp);
        self.0.get_or_insert((stamp, now)).1
    }
}

/// Whether a partial write could have caused this command. A text that only adds whole lines is safe to sync early.
pub(super) fn may_be_partial(body: &Body, text: &Scanned) -> bool {
    let Body::Edit { ops, conflicts, .. } = body else { return false };
    // A missing line that a colleague has edited becomes a conflict instead of a deletion.
    conflicts.iter().any(|conflict| !conflict.settlement.as_ref().is_some_and(Settlement::is_overwrite))
        || ops.iter().any(|op| !text.encoding.final_newline || matches!(op, BlockOp::Delete { .. }))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    fn stamp_of(folder: &Path, text: &str) -> Option<Stamp> {
        let path = folder.join("tasks.md");
        std::fs::write(&path, text).unwrap();
        let file = std::fs::File::open(path).ok()?;
        cap_std::fs::File::from_std(file).metadata().ok().as_ref().map(Stamp::from)
    }

    fn synced(folder: &Path) -> (Capture, Instant, Timing) {
        let mut capture = Capture::default();
        capture.record_write(stamp_of(folder, "# List\n- [ ] a\n- [ ] b\n"), [0; 32]);
        (capture, Instant::now(), Timing::default())
    }

    #[test]
    fn half_a_file_is_not_read_with_or_without_its_event() {
        for has_event in [true, false] {
            let folder = tempfile::tempdir().unwrap();
            let (mut capture, now, timing) = synced(folder.path());
            assert_eq!(capture.debounce(capture.last().stamp, now, &timing), Ok(()));
            let half = stamp_of(folder.path(), "# List\n- [ ] a\n");
            if has_event {
                capture.on_event(half, false, now, &timing);
            }
            for early in [now, now + timing.quiet_cap / 2] {
                assert_eq!(capture.debounce(half, early, &timing), Err(Wait::Until(now + timing.quiet_cap)));
            }
            assert_eq!(capture.debounce(half, now + timing.quiet_cap, &timing), Ok(()));
        }
    }

    #[test]
    fn a_closed_file_is_read_at_once_and_a_busy_one_at_the_deadline() {
        let folder = tempfile::tempdir().unwrap();
        let (mut capture, now, timing) = synced(folder.path());
        let whole = stamp_of(folder.path(), "# List\n- [ ] a\n- [ ] b\n- [ ] c\n");
        capture.on_event(whole, true, now, &timing);
        assert_eq!(capture.debounce(whole, now, &timing), Ok(()));
        for step in 0..10 {
            let stamp = stamp_of(folder.path(), &"- [ ] more\n".repeat(10 + step));
            assert!(capture.debounce(stamp, now, &timing).is_err(), "{step}");
        }
        let last = stamp_of(folder.path(), "- [ ] other\n");
        assert_eq!(capture.debounce(last, now + timing.quiet_cap, &timing), Ok(()));
    }
}
