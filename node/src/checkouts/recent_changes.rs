//! Recently modified changes, so that a checkout scans only those.
//!
//! What is applied is heard on the tables' bus, an entry at a time, also those that touch nothing. So a revision that is left out shows that
//! something was missed: the bus dropped what was too old, or a snapshot was installed, which is on no bus. Then what lies before is
//! unknown, and the checkout looks at everything.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use tokio::sync::broadcast::error::TryRecvError;
use tokio::sync::{broadcast, watch};
use zyflow_checkout::Touched;
use zyflow_machine::id::{ClusterTime, RecordId, Revision};
use zyflow_machine::record::RowKind;
use zyflow_storage::tables::{Outline, Recorded, Tables};

/// Revisions whose touched changes are remembered; a checkout that is further behind looks at every document.
const TOUCHED_REVISIONS_MAX: usize = 4_096;

/// A revision, the leader's clock, and the changes that it touched, each with whether its text may be another.
type Entry = (Revision, ClusterTime, BTreeMap<RecordId, bool>);

/// See the module.
pub(crate) struct TouchedLog {
    bus: broadcast::Receiver<Arc<Recorded>>,
    applied: watch::Receiver<Revision>,
    /// Everything after this revision is known.
    from: Revision,
    /// Up to this one.
    up_to: Revision,
    entries: VecDeque<Entry>,
}

impl TouchedLog {
    /// Hears of everything that is applied from now on.
    pub(crate) fn new(tables: &Tables) -> Self {
        // In this order: what is applied in between is heard twice and not never.
        let bus = tables.subscribe();
        Self::heard(bus, tables.applied())
    }

    fn heard(bus: broadcast::Receiver<Arc<Recorded>>, applied: watch::Receiver<Revision>) -> Self {
        let from = *applied.borrow();
        Self { bus, applied, from, up_to: from, entries: VecDeque::new() }
    }

    /// What was touched after `since`.
    pub(crate) fn since(&mut self, since: Revision) -> Touched {
        self.drain();
        if since < self.from {
            return Touched::Unknown;
        }
        Touched::Changes {
            up_to: self.up_to,
            changes: self.after(since).flat_map(|(.., changes)| changes.keys()).copied().collect(),
        }
    }

    fn after(&self, since: Revision) -> impl Iterator<Item = &Entry> {
        self.entries.range(self.entries.partition_point(|(revision, ..)| *revision <= since)..)
    }

    /// The revisions after `since` that touched the text of a change, and when the leader had each, as far as is remembered.
    pub(crate) fn of_change(&self, change: RecordId, since: Revision) -> impl Iterator<Item = (Revision, ClusterTime)> {
        let newer = self.after(since).filter(move |(.., changes)| changes.get(&change) == Some(&true));
        newer.map(|(revision, time, _)| (*revision, *time))
    }

    fn drain(&mut self) {
        // Before the bus: every entry is on it before it counts as applied.
        let applied = *self.applied.borrow_and_update();
        loop {
            match self.bus.try_recv() {
                Ok(change) => self.hear(&change),
                // Seen by the revisions that are left out.
                Err(TryRecvError::Lagged(_)) => {}
                Err(TryRecvError::Empty | TryRecvError::Closed) => break,
            }
        }
        if applied > self.up_to {
            self.begin_anew(applied);
            self.up_to = applied;
        }
        let excess = self.entries.len().saturating_sub(TOUCHED_REVISIONS_MAX);
        if let Some((revision, ..)) = self.entries.drain(..excess).next_back() {
            self.from = revision;
        }
    }

    fn hear(&mut self, change: &Recorded) {
        if change.revision() <= self.up_to {
            return;
        }
        let before = Revision(change.revision().0 - 1);
        if before != self.up_to {
            self.begin_anew(before);
        }
        self.up_to = change.revision();
        let mut touched = BTreeMap::new();
        for row in change.outlines() {
            if let Some(id) = touched_by(row) {
                *touched.entry(id).or_insert(false) |= !row.is_runtime_only;
            }
        }
        if let Some(time) = change.time().filter(|_| !touched.is_empty()) {
            self.entries.push_back((change.revision(), time, touched));
        }
    }

    /// Nothing up to `from` is known any more.
    fn begin_anew(&mut self, from: Revision) {
        self.entries.clear();
        self.from = from;
    }
}

/// What a checkout has to look at for this event.
fn touched_by(row: &Outline) -> Option<RecordId> {
    match row.kind {
        // A change that was moved, or is there again, is a matter of the project's list.
        RowKind::Change if row.is_moved => Some(row.parent),
        RowKind::Block => Some(row.parent),
        // A project's globs and policy: whoever doesn't know it as a change reads the list anew.
        RowKind::Project | RowKind::Change => Some(row.id),
        RowKind::Conflict
        | RowKind::Comment
        | RowKind::Point
        | RowKind::Retention
        | RowKind::Restore
        | RowKind::Attachment
        | RowKind::Principal => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zyflow_machine::Level;
    use zyflow_machine::command::{Author, TaskField};
    use zyflow_machine::event::{Fact, Provenance, RowChange};
    use zyflow_machine::id::EventId;

    struct Bus {
        changes: broadcast::Sender<Arc<Recorded>>,
        applied: watch::Sender<Revision>,
    }

    fn document(revision: u64) -> RecordId {
        RecordId(EventId::new(Revision(revision), 0).unwrap())
    }

    impl Bus {
        /// Room for four changes; the state is at 10.
        fn new() -> (Self, TouchedLog) {
            let bus = Self { changes: broadcast::Sender::new(4), applied: watch::Sender::new(Revision(10)) };
            let log = TouchedLog::heard(bus.changes.subscribe(), bus.applied.subscribe());
            (bus, log)
        }

        /// An entry that touches the document of its own number, or none.
        fn apply(&self, revision: u64, touches: bool) {
            let version = EventId::new(Revision(revision), 1).unwrap();
            let fact = Fact::TaskSet { fields: vec![TaskField::Note(String::new())], mark: None };
            let provenance = Provenance { author: Author::default(), time: ClusterTime(0), request: None };
            let (id, kind, parent) = (RecordId(version), RowKind::Block, document(revision));
            let row = RowChange {
                version,
                id,
                kind,
                parent,
                order: Vec::new(),
                record: None,
                previous: None,
                fact: Some(fact),
            };
            let rows = if touches { vec![(row, Arc::new(provenance))] } else { Vec::new() };
            drop(self.changes.send(Arc::new(Recorded::new(Revision(revision), rows, Level::NEWEST))));
            self.applied.send_replace(Revision(revision));
        }
    }

    fn known(log: &mut TouchedLog, since: u64) -> Option<(u64, Vec<RecordId>)> {
        match log.since(Revision(since)) {
            Touched::Changes { up_to, changes } => Some((up_to.0, changes.into_iter().collect())),
            Touched::Unknown => None,
        }
    }

    #[test]
    fn what_was_applied_is_told_from_any_revision_that_was_heard() {
        let (bus, mut log) = Bus::new();
        assert_eq!(known(&mut log, 10), Some((10, vec![])));
        bus.apply(11, true);
        bus.apply(12, false);
        bus.apply(13, true);
        assert_eq!(known(&mut log, 9), None);
        assert_eq!(known(&mut log, 10), Some((13, vec![document(11), document(13)])));
        assert_eq!(known(&mut log, 11), Some((13, vec![document(13)])));
    }

    /// Or the next write of the file would seem to have taken all the time since.
    #[test]
    fn no_file_waits_to_be_written_for_a_note() {
        let (bus, mut log) = Bus::new();
        bus.apply(11, true);
        assert_eq!(known(&mut log, 10), Some((11, vec![document(11)])));
        assert_eq!(log.of_change(document(11), Revision(10)).count(), 0);
    }

    #[test]
    fn a_snapshot_that_was_installed_leaves_nothing_known() {
        let (bus, mut log) = Bus::new();
        bus.apply(11, true);
        assert_eq!(known(&mut log, 10), Some((11, vec![document(11)])));
        bus.applied.send_replace(Revision(500));
        assert_eq!(known(&mut log, 11), None, "nothing has followed it yet");
        assert_eq!(known(&mut log, 500), Some((500, vec![])));
        bus.apply(501, true);
        assert_eq!(known(&mut log, 11), None);
        assert_eq!(known(&mut log, 500), Some((501, vec![document(501)])));
    }

    #[test]
    fn a_snapshot_is_noticed_by_the_entry_after_it() {
        let (bus, mut log) = Bus::new();
        bus.apply(11, true);
        bus.apply(501, true);
        assert_eq!(known(&mut log, 11), None);
        assert_eq!(known(&mut log, 499), None);
        assert_eq!(known(&mut log, 500), Some((501, vec![document(501)])));
    }

    #[test]
    fn what_the_bus_has_dropped_is_unknown() {
        let (bus, mut log) = Bus::new();
        for revision in 11..=20 {
            bus.apply(revision, true);
        }
        assert_eq!(known(&mut log, 15), None);
        assert_eq!(known(&mut log, 16), Some((20, (17..=20).map(document).collect())));
    }
}
