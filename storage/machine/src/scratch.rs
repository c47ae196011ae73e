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
//! `records` has one for each of `rows`.

use crate::decide::{Decided, Halt};
use crate::digest::Digest;
use crate::encoded::EncodedRecords;
use crate::event::{Event, Fact, Provenance, RowChange};
use crate::evolve::evolve;
use crate::id::{EventId, ORDINALS_MAX, RecordId, Revision};
use crate::order_key::fold;
use crate::outcome::Reject;
use crate::record::Kind;
use crate::view::{Changed, Stored, View};
use std::cell::{Cell, OnceCell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

/// An order and the record that stands there.
type Standing = (Vec<u8>, RecordId);
type Address = (Kind, RecordId, Vec<u8>, RecordId);

fn address(id: RecordId, stored: &Stored) -> Address {
    (stored.kind, stored.parent, stored.order.clone(), id)
}

/// A row whose record is still shared with the [`Scratch`] that made it.
struct Made {
    id: RecordId,
    stored: Arc<Stored>,
    previous: Option<EventId>,
    fact: Fact,
    /// The record when the command began, until that ends.
    before: Option<Arc<Stored>>,
}

/// A view that can be written to, one command at a time.
pub(crate) struct Scratch<'v, V: View> {
    view: &'v V,
    revision: Revision,
    ordinal: u32,
    ordinal_at_start: u32,
    /// In version order.
    rows: Vec<Made>,
    records: EncodedRecords,
    /// One for each row of the commands before this one.
    provenances: Vec<Arc<Provenance>>,
    /// What this command adds to the digest.
    added: Digest,
    latest: BTreeMap<RecordId, Arc<Stored>>,
    places: OnceCell<BTreeSet<Address>>,
    /// The projects and changes that were read from the view: each new status asks for both.
    parents: RefCell<BTreeMap<RecordId, Arc<Stored>>>,
    /// The other record that was read from the view last, which usually is replaced next: its version and its summand.
    read: Cell<Option<(EventId, Digest)>>,
}

impl<'v, V: View> Scratch<'v, V> {
    /// With room for so many rows.
    pub(crate) fn new(view: &'v V, revision: Revision, rows: usize) -> Self {
        Self {
            view,
            revision,
            ordinal: 0,
            ordinal_at_start: 0,
            rows: Vec::with_capacity(rows),
            records: EncodedRecords::default(),
            provenances: Vec::with_capacity(rows),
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

    /// Whether the command has changed a record of this kind.
    pub(crate) fn has_changed(&self, kind: Kind) -> bool {
        self.rows[self.provenances.len()..].iter().any(|made| made.stored.kind == kind)
    }

    /// Keeps what the command did and begins the next one; returns what it adds to the digest.
    pub(crate) fn commit(&mut self, provenance: Provenance) -> Digest {
        for made in &mut self.rows[self.provenances.len()..] {
            made.before = None;
        }
        self.provenances.resize(self.rows.len(), Arc::new(provenance));
        self.ordinal_at_start = self.ordinal;
        std::mem::take(&mut self.added)
    }

    /// Undoes the command.
    pub(crate) fn undo(&mut self) {
        for made in self.rows.split_off(self.provenances.len()) {
            self.set(made.id, made.before);
        }
        self.records.truncate(self.rows.len());
        self.added = Digest::ZERO;
        self.ordinal = self.ordinal_at_start;
    }

    /// The rows of all commands, and their records as bytes.
    pub(crate) fn finish(self) -> (Vec<(RowChange, Arc<Provenance>)>, EncodedRecords) {
        // First, so that no record is shared any more and none has to be copied.
        drop(self.latest);
        let rows = self.rows.into_iter().map(|Made { id, stored, previous, fact, before: _ }| {
            let Stored { version, kind, parent, order, record } = Arc::unwrap_or_clone(stored);
            RowChange { version, id, kind, parent, order, record, previous, fact }
        });
        (rows.zip(self.provenances).collect(), self.records)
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

    fn put(&mut self, event: Event, current: Option<&Arc<Stored>>) {
        let RowChange { version, id, kind, parent, order, record, previous, fact } =
            evolve(event, current.map(Arc::as_ref))
                .expect("invariant: decide makes only facts that fit the record it read");
        let replaced = current.map_or(Digest::ZERO, |current| self.summand(id, current));
        self.added = self.added.add(self.records.push(id, record.as_ref())).remove(replaced);
        let before = current.and_then(|current| self.before(current));
        let stored = Arc::new(Stored { version, kind, parent, order, record });
        self.set(id, Some(Arc::clone(&stored)));
        self.rows.push(Made { id, stored, previous, fact, before });
    }

    /// What a version adds to the digest.
    fn summand(&self, id: RecordId, stored: &Stored) -> Digest {
        let hashed = || stored.record.as_ref().map_or(Digest::ZERO, |record| Digest::of_row(id, record));
        let kept = match (self.row_of(stored.version), self.read.get()) {
            (Some(at), _) => self.records.summand(at),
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
        self.rows.binary_search_by_key(&version, |made| made.stored.version).ok()
    }

    fn set(&mut self, id: RecordId, stored: Option<Arc<Stored>>) {
        if let Some(places) = self.places.get_mut() {
            if let Some(old) = self.latest.get(&id) {
                places.remove(&address(id, old));
            }
            places.extend(stored.as_ref().map(|new| address(id, new)));
        }
        match stored {
            Some(new) => self.latest.insert(id, new),
            None => self.latest.remove(&id),
        };
    }

    /// Most entries set fields and never ask.
    fn places(&self) -> &BTreeSet<Address> {
        self.places.get_or_init(|| self.latest.iter().map(|(id, stored)| address(*id, stored)).collect())
    }

    /// The newest version of a record as it was when the command began.
    pub(crate) fn before(&self, current: &Arc<Stored>) -> Option<Arc<Stored>> {
        match self.row_of(current.version).filter(|at| *at >= self.provenances.len()) {
            Some(at) => self.rows[at].before.clone(),
            None => Some(Arc::clone(current)),
        }
    }

    /// See [`View::get`].
    pub(crate) fn get(&self, id: RecordId) -> Decided<Option<Arc<Stored>>, V> {
        let mut parents = self.parents.borrow_mut();
        if let Some(stored) = self.latest.get(&id).or_else(|| parents.get(&id)) {
            return Ok(Some(Arc::clone(stored)));
        }
        let Some((stored, summand)) = self.view.get_summed(id).map_err(Halt::View)? else { return Ok(None) };
        if matches!(stored.kind, Kind::Project | Kind::Change) {
            parents.insert(id, Arc::clone(&stored));
        } else {
            self.read.set(summand.map(|summand| (stored.version, summand)));
        }
        Ok(Some(stored))
    }

    /// Whether a command before this one of the same entry has changed anything.
    pub(crate) fn is_touched(&self) -> bool {
        self.latest.values().any(|stored| stored.version.revision() == self.revision)
    }

    /// See [`View::get_at`]; `revision` is before this entry's.
    pub(crate) fn get_at(&self, id: RecordId, revision: Revision) -> Decided<Option<Arc<Stored>>, V> {
        self.view.get_at(id, revision).map_err(Halt::View)
    }

    /// See [`View::changed`]; `revision` is before this entry's.
    pub(crate) fn changed(&self, kind: Kind, parent: RecordId, revision: Revision) -> Decided<Vec<Changed>, V> {
        let mut changed = self.view.changed(kind, parent, revision).map_err(Halt::View)?;
        changed.retain(|each| !self.latest.contains_key(&each.id));
        let from = (kind, parent, Vec::new(), RecordId::ROOT);
        let here = self.places().range(from..).take_while(|place| (place.0, place.1) == (kind, parent));
        for (_, _, _, id) in here {
            let Some(now) = self.latest.get(id).filter(|now| now.version.revision() > revision) else { continue };
            let then = self.view.get_at(*id, revision).map_err(Halt::View)?;
            changed.push(Changed { id: *id, now: Arc::clone(now), then });
        }
        changed.sort_unstable_by_key(|each| each.id);
        Ok(changed)
    }

    /// See [`View::find`].
    pub(crate) fn find(&self, kind: Kind, parent: RecordId, order: &[u8]) -> Decided<Option<RecordId>, V> {
        let from = (kind, parent, order.to_vec(), RecordId::ROOT);
        let here = self
            .places()
            .range(from..)
            .take_while(|place| (place.0, place.1, place.2.as_slice()) == (kind, parent, order));
        for (_, _, _, id) in here {
            if self.latest.get(id).is_some_and(|stored| stored.record.is_some()) {
                return Ok(Some(*id));
            }
        }
        let below = self.view.find(kind, parent, order).map_err(Halt::View)?;
        Ok(below.filter(|id| !self.latest.contains_key(id)))
    }

    /// See [`View::next`].
    pub(crate) fn next(&self, kind: Kind, parent: RecordId, after: Option<&[u8]>) -> Decided<Option<Standing>, V> {
        let here = self.next_here(kind, parent, after);
        let mut below = self.view.next(kind, parent, after).map_err(Halt::View)?;
        while let Some((order, id)) = &below
            && self.has_left(*id, order)
        {
            // A live one may stand where a deleted one did.
            let other = self.view.find(kind, parent, order).map_err(Halt::View)?;
            if let Some(other) = other.filter(|other| !self.has_left(*other, order)) {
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

    fn has_left(&self, id: RecordId, order: &[u8]) -> bool {
        self.latest.get(&id).is_some_and(|stored| stored.order != order)
    }

    fn next_here(&self, kind: Kind, parent: RecordId, after: Option<&[u8]>) -> Option<Standing> {
        let last = RecordId::from_u64(u64::MAX);
        let from = match after {
            Some(order) => Bound::Excluded((kind, parent, order.to_vec(), last)),
            None => Bound::Included((kind, parent, Vec::new(), RecordId::ROOT)),
        };
        let place = self.places().range((from, Bound::Unbounded)).next();
        place.filter(|place| (place.0, place.1) == (kind, parent)).map(|place| (place.2.clone(), place.3))
    }

    /// See [`View::children`].
    pub(crate) fn children(&self, kind: Kind, parent: RecordId) -> Decided<Vec<Standing>, V> {
        let mut all = self.view.children(kind, parent).map_err(Halt::View)?;
        all.retain(|(_, id)| !self.latest.contains_key(id));
        let from = (kind, parent, Vec::new(), RecordId::ROOT);
        for (_, _, order, id) in self.places().range(from..).take_while(|place| (place.0, place.1) == (kind, parent)) {
            if self.latest.get(id).is_some_and(|stored| stored.record.is_some()) {
                all.push((order.clone(), *id));
            }
        }
        all.sort_unstable();
        Ok(all)
    }

    /// See [`View::count`].
    pub(crate) fn count(&self, kind: Kind, parent: RecordId) -> Decided<usize, V> {
        let mut count = self.view.count(kind, parent).map_err(Halt::View)?;
        let from = (kind, parent, Vec::new(), RecordId::ROOT);
        for (_, _, _, id) in self.places().range(from..).take_while(|place| (place.0, place.1) == (kind, parent)) {
            let below = self.view.get(*id).map_err(Halt::View)?;
            count -= usize::from(below.is_some_and(|stored| stored.record.is_some()));
            count += usize::from(self.latest.get(id).is_some_and(|stored| stored.record.is_some()));
        }
        Ok(count)
    }

    /// See [`View::alike`].
    pub(crate) fn alike(&self, kind: Kind, parent: RecordId, folded: &str) -> Decided<Vec<Standing>, V> {
        let mut alike = self.view.alike(kind, parent, folded).map_err(Halt::View)?;
        alike.retain(|(_, id)| !self.latest.contains_key(id));
        let from = (kind, parent, Vec::new(), RecordId::ROOT);
        for (_, _, order, id) in self.places().range(from..).take_while(|place| (place.0, place.1) == (kind, parent)) {
            let is_live = self.latest.get(id).is_some_and(|stored| stored.record.is_some());
            if is_live && fold(&String::from_utf8_lossy(order)) == folded {
                alike.push((order.clone(), *id));
            }
        }
        alike.sort_unstable();
        Ok(alike)
    }
}

/// What is over its limit when an entry has no ordinal left.
pub(crate) const OUT_OF_ORDINALS: &str = "row changes of one entry";
