//! The state as a batch sees it while it is applied: the view below, and above it what the batch's own commands have done.
//!
//! ```text
//!   command n      before: what its records were when it began   -> undone as one where it is refused
//!   commands < n   latest: newest version of each touched record
//!   ------------------------------------------------------------
//!   view           the state at the revision before
//! ```
//!
//! Invariants: `places`, once it is asked for, holds exactly the address of every record in `latest`; a refused command leaves no row and no ordinal;
//! `made` has one for each of `rows`.

use crate::decide::{Decided, Halt};
use crate::digest::Digest;
use crate::event::{Event, Fact, Provenance, RowChange};
use crate::evolve::evolve;
use crate::format;
use crate::id::{EventId, ORDINALS_MAX, RecordId, Revision};
use crate::level::Level;
use crate::order_key::fold;
use crate::outcome::Reject;
use crate::record::{Attached, Attachment, Record, RowKind};
use crate::rows::{NewRow, Rows};
use crate::view::{Changed, Stored, View};
use std::cell::{Cell, OnceCell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

/// An order and the record that stands there.
type Standing = (Vec<u8>, RecordId);
type Address = (RowKind, RecordId, Vec<u8>, RecordId);

/// What is needed of a row without fetching it from [`Rows`].
struct Made {
    id: RecordId,
    version: EventId,
    kind: RowKind,
    parent: RecordId,
    is_live: bool,
    summand: Digest,
    before: Before,
}

/// Where to find a record as it was when a command began.
#[derive(Clone, Copy)]
enum Before {
    /// The command has created it.
    Nowhere,
    /// In the row of an earlier command.
    Row(usize),
    View,
}

/// The newest version of a touched record.
enum Latest {
    Row(usize),
    /// The view's, put back by a command that was refused.
    Undone(Arc<Stored>),
}

/// The state of one command's checks for dependency cycles.
#[derive(Default)]
pub(crate) struct CycleChecks {
    pub(crate) blockers: BTreeSet<RecordId>,
    pub(crate) visits: usize,
}

/// A view that can be written to, one command at a time.
pub(crate) struct Scratch<'v, V: View> {
    view: &'v V,
    revision: Revision,
    level: Level,
    pub(crate) cycle_checks: RefCell<CycleChecks>,
    /// Tasks that this command has left closed but claimed.
    finished_with_claim: Vec<RecordId>,
    /// The bytes that this command has added to each change.
    growth: BTreeMap<RecordId, isize>,
    ordinal: u32,
    ordinal_at_start: u32,
    rows: &'v mut dyn Rows,
    /// In version order.
    made: Vec<Made>,
    /// How many of them the commands before this one have made.
    committed: usize,
    /// Of this command.
    provenance: Option<Arc<Provenance>>,
    /// Reused for each record.
    encoded: Vec<u8>,
    /// What this command adds to the digest.
    added: Digest,
    latest: BTreeMap<RecordId, Latest>,
    places: OnceCell<BTreeSet<Address>>,
    /// The projects and changes that were read from the view: each new status asks for both.
    parents: RefCell<BTreeMap<RecordId, Arc<Stored>>>,
    /// The other record that was read from the view last, which usually is replaced next: its version and its summand.
    read: Cell<Option<(EventId, Digest)>>,
}

impl<'v, V: View> Scratch<'v, V> {
    /// One that puts what is made into `rows`, which are empty.
    pub(crate) fn new(view: &'v V, revision: Revision, rows: &'v mut dyn Rows) -> Self {
        Self {
            view,
            revision,
            level: Level::FIRST,
            cycle_checks: RefCell::default(),
            finished_with_claim: Vec::new(),
            growth: BTreeMap::new(),
            ordinal: 0,
            ordinal_at_start: 0,
            rows,
            made: Vec::new(),
            committed: 0,
            provenance: None,
            encoded: Vec::new(),
            added: Digest::ZERO,
            latest: BTreeMap::new(),
            places: OnceCell::new(),
            parents: RefCell::default(),
            read: Cell::new(None),
        }
    }

    /// The revision that is being made.
    pub(crate) fn revision(&self) -> Revision {
        self.revision
    }

    pub(crate) fn level(&self) -> Level {
        self.level
    }

    /// The command's first event, which must exist.
    pub(crate) fn first_event(&self) -> EventId {
        self.made[self.committed].version
    }

    /// Whether the command has created this record.
    pub(crate) fn is_new(&self, id: RecordId) -> bool {
        (id.0.revision(), id.0.ordinal()) >= (self.revision, self.ordinal_at_start)
    }

    pub(crate) fn take_finished_with_claim(&mut self) -> Vec<RecordId> {
        std::mem::take(&mut self.finished_with_claim)
    }

    pub(crate) fn take_growth(&mut self) -> BTreeMap<RecordId, isize> {
        std::mem::take(&mut self.growth)
    }

    /// Whether the command has changed a record of this kind.
    pub(crate) fn has_changed(&self, kind: RowKind) -> bool {
        self.made[self.committed..].iter().any(|made| made.kind == kind)
    }

    /// Begins a command, which [`Scratch::commit`] or [`Scratch::undo`] ends.
    pub(crate) fn begin(&mut self, level: Level, provenance: Provenance) {
        self.level = level;
        self.cycle_checks.take();
        self.finished_with_claim.clear();
        self.growth.clear();
        self.provenance = Some(Arc::new(provenance));
    }

    /// Keeps what the command did; returns what it adds to the digest.
    pub(crate) fn commit(&mut self) -> Digest {
        self.provenance = None;
        self.committed = self.made.len();
        self.ordinal_at_start = self.ordinal;
        std::mem::take(&mut self.added)
    }

    /// Undoes the command.
    pub(crate) fn undo(&mut self) -> Result<(), V::Error> {
        for at in self.committed..self.made.len() {
            let Made { id, before, .. } = self.made[at];
            let latest = match before {
                Before::Nowhere => None,
                Before::Row(at) => Some(Latest::Row(at)),
                Before::View => self.view.get(id)?.map(Latest::Undone),
            };
            self.set(id, latest);
        }
        self.made.truncate(self.committed);
        self.rows.truncate(self.committed);
        self.provenance = None;
        self.added = Digest::ZERO;
        self.ordinal = self.ordinal_at_start;
        Ok(())
    }

    /// The next position of this entry.
    pub(crate) fn take_id(&mut self) -> Result<EventId, Reject> {
        let id = EventId::new(self.revision, self.ordinal).ok_or_else(|| Reject::OverLimit {
            what: OUT_OF_ORDINALS.to_owned(),
            actual: u64::from(self.ordinal) + 1,
            limit: u64::from(ORDINALS_MAX),
        })?;
        self.ordinal += 1;
        Ok(id)
    }

    /// Makes a record; its id is the event's.
    pub(crate) fn create(&mut self, fact: Fact) -> Result<RecordId, Reject> {
        let id = self.take_id()?;
        let record = RecordId(id);
        self.put(Event { id, record, fact }, None);
        Ok(record)
    }

    /// Changes a record; `current` is its newest version.
    pub(crate) fn change(&mut self, record: RecordId, current: &Arc<Stored>, fact: Fact) -> Result<(), Reject> {
        let id = self.take_id()?;
        self.put(Event { id, record, fact }, Some(current));
        Ok(())
    }

    /// The data of an attachment.
    pub(crate) fn attached(&self, owner: RecordId, key: &[u8]) -> Decided<Option<Attached>, V> {
        Ok(self.attachment(owner, key)?.and_then(|(_, stored)| Attached::of(&stored).cloned()))
    }

    /// Creates or replaces an attachment, unless it has this value already.
    pub(crate) fn attach(&mut self, owner: RecordId, value: Attached) -> Decided<(), V> {
        self.set_attachment(owner, value.key(), Some(value))
    }

    /// `None` deletes the attachment.
    pub(crate) fn set_attachment(&mut self, owner: RecordId, key: Vec<u8>, value: Option<Attached>) -> Decided<(), V> {
        let (id, current) = self.attachment(owner, &key)?.unzip();
        if current.as_deref().and_then(Attached::of) == value.as_ref() {
            return Ok(());
        }
        let version = self.take_id()?;
        let change = RowChange {
            version,
            id: id.unwrap_or(RecordId(version)),
            kind: RowKind::Attachment,
            parent: owner,
            order: key,
            record: value.map(|value| Record::Attachment(Box::new(Attachment { owner, value }))),
            previous: current.as_ref().map(|stored| stored.version),
            fact: None,
        };
        self.put_row(change, current.as_ref());
        Ok(())
    }

    pub(crate) fn attachment(&self, owner: RecordId, key: &[u8]) -> Decided<Option<(RecordId, Arc<Stored>)>, V> {
        let Some(id) = self.find(RowKind::Attachment, owner, key)? else { return Ok(None) };
        Ok(Some(id).zip(self.get(id)?))
    }

    fn put(&mut self, event: Event, current: Option<&Arc<Stored>>) {
        let change = evolve(event, current.map(Arc::as_ref))
            .expect("invariant: decide makes only facts that fit the record it read");
        if let Some(Record::Block(block)) = &change.record
            && block.task.as_ref().is_some_and(|task| task.is_finished_with_claim())
        {
            self.finished_with_claim.push(change.id);
        }
        let bytes = |record: Option<&Record>| record.map_or(0, Record::file_bytes).cast_signed();
        let growth = bytes(change.record.as_ref()) - bytes(current.and_then(|current| current.record.as_ref()));
        if growth != 0 {
            *self.growth.entry(change.parent).or_default() += growth;
        }
        self.put_row(change, current);
    }

    fn put_row(&mut self, change: RowChange, current: Option<&Arc<Stored>>) {
        let (id, is_live) = (change.id, change.record.is_some());
        self.encoded.clear();
        format::append_record(&mut self.encoded, change.record.as_ref());
        let summand = if is_live { Digest::of_encoded_row(id, &self.encoded) } else { Digest::ZERO };
        let replaced = current.map_or(Digest::ZERO, |current| self.summand(id, current));
        self.added = self.added.add(summand).remove(replaced);
        let before = current.map_or(Before::Nowhere, |current| self.where_before(current));
        let (version, kind, parent) = (change.version, change.kind, change.parent);
        self.made.push(Made { id, version, kind, parent, is_live, summand, before });
        let provenance = self.provenance.as_ref().expect("invariant: only a command that has begun makes rows");
        self.rows.push(NewRow { change, encoded: &self.encoded, summand, provenance });
        self.set(id, Some(Latest::Row(self.made.len() - 1)));
    }

    /// What a version adds to the digest.
    fn summand(&self, id: RecordId, stored: &Stored) -> Digest {
        let hashed = || stored.record.as_ref().map_or(Digest::ZERO, |record| Digest::of_row(id, record));
        let kept = match (self.row_of(stored.version), self.read.get()) {
            (Some(at), _) => self.made[at].summand,
            (None, Some((version, summand))) if version == stored.version => summand,
            (None, _) => return hashed(),
        };
        debug_assert_eq!(kept, hashed(), "a node that hashes {id} again would get another digest");
        kept
    }

    /// The number of the row with this version, where this entry has made it.
    fn row_of(&self, version: EventId) -> Option<usize> {
        if version.revision() != self.revision {
            return None;
        }
        self.made.binary_search_by_key(&version, |made| made.version).ok()
    }

    fn set(&mut self, id: RecordId, latest: Option<Latest>) {
        if let Some(mut places) = self.places.take() {
            if let Some(old) = self.latest.get(&id) {
                places.remove(&self.address(id, old));
            }
            places.extend(latest.as_ref().map(|new| self.address(id, new)));
            self.places = OnceCell::from(places);
        }
        match latest {
            Some(new) => self.latest.insert(id, new),
            None => self.latest.remove(&id),
        };
    }

    /// Most entries set fields and never ask.
    fn places(&self) -> &BTreeSet<Address> {
        self.places.get_or_init(|| self.latest.iter().map(|(id, latest)| self.address(*id, latest)).collect())
    }

    fn address(&self, id: RecordId, latest: &Latest) -> Address {
        let (kind, parent) = match latest {
            Latest::Row(at) => (self.made[*at].kind, self.made[*at].parent),
            Latest::Undone(stored) => (stored.kind, stored.parent),
        };
        (kind, parent, self.order(latest).to_vec(), id)
    }

    fn order<'s>(&'s self, latest: &'s Latest) -> &'s [u8] {
        match latest {
            Latest::Row(at) => self.rows.order(*at),
            Latest::Undone(stored) => &stored.order,
        }
    }

    /// The newest version of a record, if it was touched.
    fn touched(&self, id: RecordId) -> Option<Arc<Stored>> {
        self.latest.get(&id).map(|latest| match latest {
            Latest::Row(at) => self.rows.stored(*at),
            Latest::Undone(stored) => Arc::clone(stored),
        })
    }

    /// Whether a record was touched and lives.
    fn is_live_here(&self, id: RecordId) -> bool {
        self.latest.get(&id).is_some_and(|latest| match latest {
            Latest::Row(at) => self.made[*at].is_live,
            Latest::Undone(stored) => stored.record.is_some(),
        })
    }

    fn where_before(&self, current: &Stored) -> Before {
        match self.row_of(current.version) {
            Some(at) if at >= self.committed => self.made[at].before,
            Some(at) => Before::Row(at),
            None => Before::View,
        }
    }

    /// The newest version of a record as it was when the command began.
    pub(crate) fn before(&self, id: RecordId, current: &Arc<Stored>) -> Decided<Option<Arc<Stored>>, V> {
        match self.row_of(current.version).filter(|at| *at >= self.committed).map(|at| self.made[at].before) {
            None => Ok(Some(Arc::clone(current))),
            Some(Before::Nowhere) => Ok(None),
            Some(Before::Row(at)) => Ok(Some(self.rows.stored(at))),
            Some(Before::View) => self.view.get(id).map_err(Halt::View),
        }
    }

    /// See [`View::get`].
    pub(crate) fn get(&self, id: RecordId) -> Decided<Option<Arc<Stored>>, V> {
        let mut parents = self.parents.borrow_mut();
        if let Some(stored) = self.touched(id).or_else(|| parents.get(&id).cloned()) {
            return Ok(Some(stored));
        }
        let Some((stored, summand)) = self.view.get_summed(id).map_err(Halt::View)? else { return Ok(None) };
        if matches!(stored.kind, RowKind::Project | RowKind::Change) {
            parents.insert(id, Arc::clone(&stored));
        } else {
            self.read.set(summand.map(|summand| (stored.version, summand)));
        }
        Ok(Some(stored))
    }

    /// Whether a command before this one of the same entry has changed anything.
    pub(crate) fn is_touched(&self) -> bool {
        !self.made.is_empty()
    }

    /// See [`View::get_at`]; `revision` is before this entry's.
    pub(crate) fn get_at(&self, id: RecordId, revision: Revision) -> Decided<Option<Arc<Stored>>, V> {
        self.view.get_at(id, revision).map_err(Halt::View)
    }

    /// See [`View::changed`]; `revision` is before this entry's.
    pub(crate) fn changed(&self, kind: RowKind, parent: RecordId, revision: Revision) -> Decided<Vec<Changed>, V> {
        let mut changed = self.view.changed(kind, parent, revision).map_err(Halt::View)?;
        changed.retain(|each| !self.latest.contains_key(&each.id));
        let from = (kind, parent, Vec::new(), RecordId::ROOT);
        let here = self.places().range(from..).take_while(|place| (place.0, place.1) == (kind, parent));
        for (_, _, _, id) in here {
            let Some(now) = self.touched(*id).filter(|now| now.version.revision() > revision) else { continue };
            let then = self.view.get_at(*id, revision).map_err(Halt::View)?;
            changed.push(Changed { id: *id, now, then });
        }
        changed.sort_unstable_by_key(|each| each.id);
        Ok(changed)
    }

    /// See [`View::find`].
    pub(crate) fn find(&self, kind: RowKind, parent: RecordId, order: &[u8]) -> Decided<Option<RecordId>, V> {
        let from = (kind, parent, order.to_vec(), RecordId::ROOT);
        let here = self
            .places()
            .range(from..)
            .take_while(|place| (place.0, place.1, place.2.as_slice()) == (kind, parent, order));
        for (_, _, _, id) in here {
            if self.is_live_here(*id) {
                return Ok(Some(*id));
            }
        }
        let below = self.view.find(kind, parent, order).map_err(Halt::View)?;
        Ok(below.filter(|id| !self.latest.contains_key(id)))
    }

    /// See [`View::next`].
    pub(crate) fn next(&self, kind: RowKind, parent: RecordId, after: Option<&[u8]>) -> Decided<Option<Standing>, V> {
        let here = self.next_here(kind, parent, after);
        let mut below = self.view.next(kind, parent, after).map_err(Halt::View)?;
        while let Some((order, id)) = &below
            && self.has_left(*id, parent, order)
        {
            // A live one may stand where a deleted one did.
            let other = self.view.find(kind, parent, order).map_err(Halt::View)?;
            if let Some(other) = other.filter(|other| !self.has_left(*other, parent, order)) {
                below = Some((order.clone(), other));
                break;
            }
            below = self.view.next(kind, parent, Some(order)).map_err(Halt::View)?;
        }
        Ok(match (here, below) {
            (Some(here), Some(below)) => Some(here.min(below)),
            (here, below) => here.or(below),
        })
    }

    fn has_left(&self, id: RecordId, parent: RecordId, order: &[u8]) -> bool {
        self.latest.get(&id).is_some_and(|latest| self.order(latest) != order || self.address(id, latest).1 != parent)
    }

    fn next_here(&self, kind: RowKind, parent: RecordId, after: Option<&[u8]>) -> Option<Standing> {
        let last = RecordId::from_u64(u64::MAX);
        let from = match after {
            Some(order) => Bound::Excluded((kind, parent, order.to_vec(), last)),
            None => Bound::Included((kind, parent, Vec::new(), RecordId::ROOT)),
        };
        let place = self.places().range((from, Bound::Unbounded)).next();
        place.filter(|place| (place.0, place.1) == (kind, parent)).map(|place| (place.2.clone(), place.3))
    }

    /// See [`View::children`].
    pub(crate) fn children(&self, kind: RowKind, parent: RecordId) -> Decided<Vec<Standing>, V> {
        let mut all = self.view.children(kind, parent).map_err(Halt::View)?;
        all.retain(|(_, id)| !self.latest.contains_key(id));
        let from = (kind, parent, Vec::new(), RecordId::ROOT);
        for (_, _, order, id) in self.places().range(from..).take_while(|place| (place.0, place.1) == (kind, parent)) {
            if self.is_live_here(*id) {
                all.push((order.clone(), *id));
            }
        }
        all.sort_unstable();
        Ok(all)
    }

    /// See [`View::count`].
    pub(crate) fn count(&self, kind: RowKind, parent: RecordId) -> Decided<usize, V> {
        let mut count = self.view.count(kind, parent).map_err(Halt::View)?;
        let from = (kind, parent, Vec::new(), RecordId::ROOT);
        for (_, _, _, id) in self.places().range(from..).take_while(|place| (place.0, place.1) == (kind, parent)) {
            let below = self.view.get(*id).map_err(Halt::View)?;
            count -= usize::from(below.is_some_and(|stored| stored.record.is_some()));
            count += usize::from(self.is_live_here(*id));
        }
        Ok(count)
    }

    /// See [`View::alike`].
    pub(crate) fn alike(&self, kind: RowKind, parent: RecordId, folded: &str) -> Decided<Vec<Standing>, V> {
        let mut alike = self.view.alike(kind, parent, folded).map_err(Halt::View)?;
        alike.retain(|(_, id)| !self.latest.contains_key(id));
        let from = (kind, parent, Vec::new(), RecordId::ROOT);
        for (_, _, order, id) in self.places().range(from..).take_while(|place| (place.0, place.1) == (kind, parent)) {
            if self.is_live_here(*id) && fold(&String::from_utf8_lossy(order)) == folded {
                alike.push((order.clone(), *id));
            }
        }
        alike.sort_unstable();
        Ok(alike)
    }
}

/// What is over its limit when an entry has no ordinal left.
pub(crate) const OUT_OF_ORDINALS: &str = "row changes of one entry";
