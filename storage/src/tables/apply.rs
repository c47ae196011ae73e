//! Applying an entry: decided in memory over the overlay, answered at once, handed to the writer.

use std::sync::atomic::Ordering;
use std::sync::{Arc, MutexGuard};
use std::time::Instant;

use zyflow_machine::id::Revision;
use zyflow_machine::outcome::Outcome;

use super::database;
use super::entry::{Entry, EntryPayload, Position};
use super::error::TablesError;
use super::forget::{self, Forgetting};
use super::group::{OpenGroup, Size};
use super::kept::Digests;
use super::overlay::Base;
use super::recorded::{Recorded, Recorder};
use super::shared::{Applier, Shared};
use super::view::{Lane, TablesView};

/// The highest index that the first entry of a log may have: logs begin at 0 or 1. A later one means that entries are missing.
const FIRST_INDEX_MAX: u64 = 1;

/// Rows that are put into the overlay under one lock: a millisecond, for which readers wait.
const PUBLISHED_AT_ONCE: usize = 1_024;

impl Shared {
    /// See [`super::Tables::apply`].
    pub(crate) fn apply(self: &Arc<Self>, entry: Entry) -> Result<Vec<Outcome>, TablesError> {
        self.check()?;
        self.try_apply(entry).map_err(|error| if error.is_fatal() { self.latch(error) } else { error })
    }

    fn try_apply(self: &Arc<Self>, entry: Entry) -> Result<Vec<Outcome>, TablesError> {
        let mut applier = self.wait_for_room()?;
        let position = entry.position;
        check_order(applier.position, position)?;
        let revision = position.revision();
        // The entry that raises the level is still stored as the level before allows.
        let mut rows = Recorder::new(applier.machine.level(), rows_expected(&entry.payload));
        let outcomes = match entry.payload {
            EntryPayload::Blank => {
                applier.machine.skip(revision);
                Vec::new()
            }
            EntryPayload::Membership(membership) => {
                applier.machine.skip(revision);
                applier.membership = Some((position, membership));
                Vec::new()
            }
            EntryPayload::Batch(batch) => {
                if batch.commands.iter().any(|command| command.body.forgets().is_some()) {
                    applier = self.wait_until_written(applier)?;
                }
                let view = TablesView::newest(self, Lane::Apply)?;
                let outcomes = applier.machine.apply_into(&view, revision, &batch, &mut rows)?;
                let asked = forget::asked(&batch, &outcomes, revision);
                if !asked.is_empty() {
                    self.begin_to_forget(&mut applier, asked)?;
                    self.queue.invalidate(revision);
                }
                outcomes
            }
        };
        applier.position = Some(position);
        self.digests()?.keep(revision, Digests::of(&applier.machine));
        self.level.store(applier.machine.level().0, Ordering::Relaxed);
        self.forgotten.store(applier.machine.forgotten().0, Ordering::Relaxed);
        let change = Arc::new(rows.finish(revision));
        self.queue.note(&change);
        self.publish(&change)?;
        self.say_rights(applier.machine.rights());
        self.enqueue(&mut applier, &change);
        // The change before the revision: whoever sees the revision move must find the change that moved it. Fails only where
        // nobody listens.
        drop(self.changes.send(Arc::clone(&change)));
        self.applied.send_replace(revision);
        self.edits.tell(&change, &TablesView::newest(self, Lane::Apply)?)?;
        Ok(outcomes)
    }

    /// Makes an applied entry visible, all of it at once, though readers are let in between while it is a large one.
    fn publish(&self, change: &Arc<Recorded>) -> Result<(), TablesError> {
        let mut prepared = 0;
        while prepared + PUBLISHED_AT_ONCE <= change.outlines().len() {
            self.overlay_mut()?.prepare(change, prepared..prepared + PUBLISHED_AT_ONCE);
            prepared += PUBLISHED_AT_ONCE;
        }
        self.overlay_mut()?.publish(change, prepared);
        Ok(())
    }

    /// Says when rights changed last, once the rows that say so can be read.
    pub(super) fn say_rights(&self, rights: Revision) {
        self.rights.send_if_modified(|known| std::mem::replace(known, rights) != rights);
    }

    /// The applier, as soon as the backlog is below its limits.
    fn wait_for_room(&self) -> Result<MutexGuard<'_, Applier>, TablesError> {
        let mut applier = self.applier()?;
        loop {
            self.check()?;
            if applier.is_stopped {
                return Err(TablesError::Stopped);
            }
            let Size { ops, bytes } = applier.backlog;
            if ops < self.config.backlog_ops_max && bytes < self.config.backlog_bytes_max {
                return Ok(applier);
            }
            // What waits must be on its way, or this waits for ever.
            applier.close_group();
            self.wake.notify_one();
            applier = self.room.wait(applier).map_err(|_| TablesError::Poisoned)?;
        }
    }

    /// The applier, as soon as SQLite has all that was applied.
    fn wait_until_written<'a>(
        &self,
        mut applier: MutexGuard<'a, Applier>,
    ) -> Result<MutexGuard<'a, Applier>, TablesError> {
        while applier.backlog.ops > 0 {
            applier.close_group();
            self.wake.notify_one();
            applier = self.room.wait(applier).map_err(|_| TablesError::Poisoned)?;
            self.check()?;
            if applier.is_stopped {
                return Err(TablesError::Stopped);
            }
        }
        Ok(applier)
    }

    /// From the next entry on nobody reads these texts in an older version.
    fn begin_to_forget(&self, applier: &mut Applier, asked: Vec<Forgetting>) -> Result<(), TablesError> {
        let masks = self.codec.masks();
        let all: Vec<Forgetting> = masks.all().iter().cloned().chain(asked).collect();
        self.is_rewritten.store(false, Ordering::Relaxed);
        // Before anything is read anew.
        masks.set(all.clone());
        applier.forgetting = Some(all);
        let path = database::path_of(&self.config.dir, self.generation.load(Ordering::Relaxed));
        let mut overlay = self.overlay_mut()?;
        let base = Base::new(&self.config, &path).above(overlay.base().undone.clone());
        overlay.read_anew(base);
        Ok(())
    }

    /// Hands an applied entry to the writer.
    fn enqueue(&self, applier: &mut Applier, change: &Arc<Recorded>) {
        let size = Size::of(change);
        applier.backlog = applier.backlog.plus(size);
        self.backlog.show(applier.backlog);
        let is_first = applier.open.is_none();
        let open = applier.open.get_or_insert_with(|| OpenGroup {
            entries: Vec::new(),
            size: Size::default(),
            since: Instant::now(),
        });
        open.entries.push(Arc::clone(change));
        open.size = open.size.plus(size);
        let is_full = open.size.ops >= self.config.flush_ops_max;
        if is_full {
            // Here, at this thread's priority, and not under this lock at the writer's.
            applier.close_group();
        }
        if is_first || is_full {
            self.wake.notify_one();
        }
    }
}

/// How many rows an entry will probably make: one for each record that its commands name.
fn rows_expected(payload: &EntryPayload) -> usize {
    let mut named = 0;
    if let EntryPayload::Batch(batch) = payload {
        for command in &batch.commands {
            command.body.for_each_changed(&mut |_| named += 1);
        }
    }
    named
}

fn check_order(applied: Option<Position>, given: Position) -> Result<(), TablesError> {
    let is_next = match applied {
        None => given.index <= FIRST_INDEX_MAX,
        Some(applied) => given.index == applied.index + 1 && given.term >= applied.term,
    };
    if is_next { Ok(()) } else { Err(TablesError::OutOfOrder { applied, given }) }
}
