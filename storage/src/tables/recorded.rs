//! An applied entry as memory keeps it: its rows encoded, side by side in one buffer.
//!
//! A decoded row lies in a dozen allocations. To keep those until another thread has written the row costs more than deciding it did, as each is
//! fetched from memory again to be freed and to be reused. So each row is encoded as soon as the machine has made it, and freed at once;
//! whoever wants one decodes it (docs/decisions.md#4).

use std::ops::Range;
use std::sync::{Arc, OnceLock};

use zyflow_machine::event::{Fact, Provenance, RowChange};
use zyflow_machine::id::{ClusterTime, EventId, RecordId, Revision};
use zyflow_machine::record::{Record, Retention, RowKind};
use zyflow_machine::rows::{NewRow, Rows};
use zyflow_machine::view::Stored;
use zyflow_machine::{Digest, Level, format};

use super::body::{self, Body, Front};
use super::entry::{Change, Row};
use super::flush::{moves, status_of};
use super::packed;

/// The most room that is made for rows that are only expected: 1 MiB.
const EXPECTED_BYTES_MAX: usize = 1 << 20;

/// Bytes that a row takes in memory besides its texts, roughly, once somebody has decoded it.
const FIXED_BYTES: usize = 1024;

/// An entry of more rows keeps them decoded too: a watcher would hold up the thread that keeps the cluster together for over a millisecond.
const DECODED_LATER_MAX: usize = 1024;

const ENCODED_HERE: &str = "invariant: this process has encoded it";

/// What one applied entry changed. [`Recorded::outlines`] cost nothing to look at; [`Recorded::change`] has everything.
#[derive(Debug)]
pub struct Recorded {
    revision: Revision,
    time: Option<ClusterTime>,
    outlines: Vec<Outline>,
    /// Not sealed yet.
    bodies: Vec<u8>,
    retention: Option<Retention>,
    decoded: OnceLock<Arc<Change>>,
}

/// What is known of a row without decoding it.
#[derive(Debug)]
pub struct Outline {
    /// Which record.
    pub id: RecordId,
    /// Its kind.
    pub kind: RowKind,
    /// What it belongs to.
    pub parent: RecordId,
    /// The type of the event: one of `Fact::NAMES`, or empty for an attachment.
    pub name: &'static str,
    /// Whether it changes nothing but the runtime state of a task.
    pub is_runtime_only: bool,
    /// Whether it may give the record another order, or bring it back.
    pub is_moved: bool,
    pub(crate) version: EventId,
    pub(crate) previous: Option<EventId>,
    pub(crate) status: Option<u8>,
    pub(crate) is_live: bool,
    /// What it adds to the digest.
    pub(crate) summand: Digest,
    body: Range<usize>,
}

/// The rows of an entry while the machine makes them.
pub(crate) struct Recorder {
    level: Level,
    /// How many rows will probably come.
    expected: usize,
    time: Option<ClusterTime>,
    outlines: Vec<Outline>,
    bodies: Vec<u8>,
    /// Each with the number of its row.
    retentions: Vec<(usize, Retention)>,
}

/// One row of an entry.
#[derive(Clone)]
pub(crate) struct RecordedRow {
    entry: Arc<Recorded>,
    at: usize,
}

impl Recorded {
    /// The rows that the machine has made at a revision, in version order, in the format that `level` allows.
    #[must_use]
    pub fn new(revision: Revision, rows: Vec<(RowChange, Arc<Provenance>)>, level: Level) -> Self {
        let mut recorder = Recorder::new(level, rows.len());
        for (change, provenance) in rows {
            let encoded = &format::encode_record(change.record.as_ref());
            let summand = change.record.as_ref().map_or(Digest::ZERO, |_| Digest::of_encoded_row(change.id, encoded));
            recorder.push(NewRow { change, encoded, summand, provenance: &provenance });
        }
        recorder.finish(revision)
    }

    /// The entry's revision.
    #[must_use]
    pub fn revision(&self) -> Revision {
        self.revision
    }

    /// The time of all its events; `None` = it has none.
    #[must_use]
    pub fn time(&self) -> Option<ClusterTime> {
        self.time
    }

    /// One for each row, in version order.
    #[must_use]
    pub fn outlines(&self) -> &[Outline] {
        &self.outlines
    }

    /// All of it, decoded once for all who ask.
    #[must_use]
    pub fn change(&self) -> &Arc<Change> {
        let rows = || self.outlines.iter().map(|outline| self.decode(outline)).collect();
        self.decoded.get_or_init(|| Arc::new(Change { revision: self.revision, rows: rows() }))
    }

    /// The row of one of its outlines, by its number.
    ///
    /// # Panics
    /// Where it has no such row.
    #[must_use]
    pub fn row(&self, at: usize) -> Arc<Row> {
        self.decoded.get().map_or_else(|| self.decode(&self.outlines[at]), |change| Arc::clone(&change.rows[at]))
    }

    /// Its rows as SQLite gets them, one after the other, not sealed yet.
    #[must_use]
    pub fn bodies(&self) -> &[u8] {
        &self.bodies
    }

    /// The retention from here on, where the entry is about that.
    pub(crate) fn retention(&self) -> Option<Retention> {
        self.retention
    }

    /// What SQLite gets of one of its rows, not sealed yet.
    pub(crate) fn body(&self, outline: &Outline) -> &[u8] {
        &self.bodies[outline.body.clone()]
    }

    /// The version in one of its rows, still encoded.
    pub(crate) fn front(&self, outline: &Outline) -> Front<'_> {
        outline.front(&self.bodies)
    }

    /// Bytes that it takes in memory, roughly, once it is decoded: then a new text stands in the record and in the fact, too.
    pub(crate) fn bytes(&self) -> usize {
        self.outlines.len() * FIXED_BYTES + self.bodies.capacity() + 2 * self.bodies.len()
    }

    fn decode(&self, outline: &Outline) -> Arc<Row> {
        let plain = packed::unpack(self.body(outline).to_vec()).expect(ENCODED_HERE);
        Arc::new(Body::from_plain(plain).row(outline.version, outline.id, outline.previous).expect(ENCODED_HERE))
    }
}

impl Recorder {
    /// For rows in the format that `level` allows.
    pub(crate) fn new(level: Level, expected: usize) -> Self {
        let outlines = Vec::with_capacity(expected.min(EXPECTED_BYTES_MAX / size_of::<Outline>()));
        Self { level, expected, time: None, outlines, bodies: Vec::new(), retentions: Vec::new() }
    }

    /// The entry, once the machine is done with it.
    pub(crate) fn finish(self, revision: Revision) -> Recorded {
        let Self { time, mut outlines, mut bodies, retentions, .. } = self;
        // Refused commands, and those that change nothing, leave room that would stay as long as the entry.
        outlines.shrink_to(2 * outlines.len());
        bodies.shrink_to(2 * bodies.len());
        let time = time.filter(|_| !outlines.is_empty());
        let retention = retentions.last().map(|(_, retention)| *retention);
        let recorded = Recorded { revision, time, outlines, bodies, retention, decoded: OnceLock::new() };
        if recorded.outlines.len() > DECODED_LATER_MAX {
            let _ = recorded.change();
        }
        recorded
    }
}

impl Rows for Recorder {
    fn push(&mut self, NewRow { change: row, encoded, summand, provenance }: NewRow<'_>) {
        let (start, record) = (self.bodies.len(), row.record.as_ref());
        let lies =
            body::append(&mut self.bodies, row.kind, row.parent, &row.order, (encoded, row.fact.as_ref(), provenance));
        let whole = self.bodies.len() - start;
        if self.level >= packed::SINCE {
            packed::pack(&mut self.bodies, start, &lies);
        }
        if self.outlines.is_empty() && self.expected > 1 {
            // The others are usually much like the first, and a buffer that grows is copied.
            let others = (self.expected - 1).saturating_mul(self.bodies.len() * 9 / 8);
            self.bodies.reserve_exact(others.saturating_add(whole).min(EXPECTED_BYTES_MAX));
        }
        if let Some(Record::Retention(said)) = record {
            self.retentions.push((self.outlines.len(), *said));
        }
        self.time = Some(provenance.time);
        self.outlines.push(Outline {
            id: row.id,
            kind: row.kind,
            parent: row.parent,
            name: row.fact.as_ref().map_or("", Fact::name),
            is_runtime_only: row.fact.as_ref().is_none_or(Fact::is_runtime_only),
            is_moved: row.fact.as_ref().is_some_and(moves),
            version: row.version,
            previous: row.previous,
            status: status_of(record),
            is_live: record.is_some(),
            summand,
            body: start..self.bodies.len(),
        });
    }

    fn truncate(&mut self, count: usize) {
        self.outlines.truncate(count);
        self.bodies.truncate(self.outlines.last().map_or(0, |last| last.body.end));
        self.retentions.retain(|(at, _)| *at < count);
    }

    fn stored(&self, at: usize) -> Arc<Stored> {
        let outline = &self.outlines[at];
        Arc::new(outline.front(&self.bodies).stored(outline.version).expect(ENCODED_HERE))
    }

    fn order(&self, at: usize) -> &[u8] {
        self.outlines[at].front(&self.bodies).order
    }
}

impl Outline {
    /// Its version, still encoded, among the bodies of its entry.
    fn front<'b>(&self, bodies: &'b [u8]) -> Front<'b> {
        Front::of(packed::beginning(&bodies[self.body.clone()])).expect(ENCODED_HERE)
    }

    /// Whether the record has its place among its siblings as before, and lives as before.
    pub(crate) fn keeps_place(&self) -> bool {
        self.previous.is_some() && self.is_live && !self.is_moved
    }

    /// Whether it inserts an existing task into another file.
    pub(crate) fn is_transfer(&self) -> bool {
        self.previous.is_some() && self.name == "inserted"
    }
}

impl RecordedRow {
    pub(crate) fn new(entry: &Arc<Recorded>, at: usize) -> Self {
        Self { entry: Arc::clone(entry), at }
    }

    pub(crate) fn outline(&self) -> &Outline {
        &self.entry.outlines[self.at]
    }

    pub(crate) fn front(&self) -> Front<'_> {
        self.entry.front(self.outline())
    }

    pub(crate) fn stored(&self) -> Arc<Stored> {
        match self.entry.decoded.get() {
            Some(change) => Arc::clone(&change.rows[self.at].stored),
            None => Arc::new(self.front().stored(self.outline().version).expect(ENCODED_HERE)),
        }
    }

    pub(crate) fn row(&self) -> Arc<Row> {
        self.entry.row(self.at)
    }
}
