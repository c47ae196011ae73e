//! Rollback: a new revision whose state, in a scope, equals the state at an older one. History stays; docs/decisions.md#13 says what goes back.
//!
//! ```text
//!   for each record of the scope that changed after `to`          then = at `to`, now = before this entry
//!     then lives, now lives     set back where they differ
//!     then lives, now deleted   there again, under its id
//!     then not,   now lives     deleted (a conflict: settled; a project stays, with nothing in it)
//!     a claim                   stays with a holder who had the task then too, else the task is given back
//! ```
//!
//! All steps are found before the first is taken. No two live blocks of a change get the same place: those that live afterwards are those
//! that lived at `to`, each where it stood then. A deleted one may stand at the same place as a live one.

use super::change::check_unique;
use super::note::automatic_point;
use super::retention::horizon;
use super::task::check_no_circle;
use super::{Cause, Decided, Halt, check_not_undone, check_seen, invalid, known, not_found};
use crate::command::{NewBlock, Scope, TaskField};
use crate::event::Fact;
use crate::id::{RecordId, Revision};
use crate::limits::{self, check};
use crate::outcome::{Outcome, Reject, StaleField};
use crate::record::{
    Attached, Block, Claim, Conflict, Overlay, Record, RowKind, Settled, SettledBy, Settlement, Strategy, TaskFields,
    Transfer,
};
use crate::scratch::Scratch;
use crate::view::{Changed, Stored, View};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Why a rollback behind other commands of its entry is refused: the revision before the entry would not be the state before it.
pub(crate) const ROLLBACK_NOT_FIRST: &str = "a rollback is the first command of its entry";

/// A rollback, as it was asked for.
pub(super) struct Rollback {
    pub(super) scope: Scope,
    pub(super) to: Revision,
    pub(super) expected: Option<Revision>,
}

/// What has to happen to a record.
struct Step {
    id: RecordId,
    now: Arc<Stored>,
    facts: Vec<Fact>,
}

/// What has been found so far.
struct Found {
    at: Revision,
    author: String,
    steps: Vec<Step>,
    /// Tasks that are in another file now.
    returning: Vec<Changed>,
    stale: Vec<StaleField>,
    /// The project that is being searched was deleted, together with the drafts of its branches.
    restores_project: bool,
}

impl Rollback {
    pub(super) fn decide<V: View>(&self, scratch: &mut Scratch<'_, V>, cause: Cause<'_>) -> Decided<Vec<RecordId>, V> {
        self.check_revisions(scratch)?;
        if scratch.is_touched() {
            return Err(invalid(ROLLBACK_NOT_FIRST).into());
        }
        let author = cause.author.to_owned();
        let mut found = Found {
            at: scratch.revision(),
            author,
            steps: Vec::new(),
            returning: Vec::new(),
            stale: Vec::new(),
            restores_project: false,
        };
        match self.scope {
            Scope::All => {
                for (_, project) in scratch.children(RowKind::Project, RecordId::ROOT)? {
                    self.look_at_project(scratch, &mut found, project)?;
                }
                for changed in scratch.changed(RowKind::Project, RecordId::ROOT, self.to)? {
                    if now_of(&changed).is_none() {
                        self.look_at_project(scratch, &mut found, changed.id)?;
                    }
                }
            }
            Scope::Project(project) => {
                self.check_was_there(scratch, RowKind::Project, project)?;
                self.look_at_project(scratch, &mut found, project)?;
            }
            Scope::Change(change) => self.look_at_change_alone(scratch, &mut found, change)?,
        }
        if !found.stale.is_empty() {
            return Err(Halt::Outcome(Outcome::Stale { revision: scratch.revision(), fields: found.stale }));
        }
        self.take(scratch, cause, found)
    }

    fn check_revisions<V: View>(&self, scratch: &Scratch<'_, V>) -> Decided<(), V> {
        let newest = Revision(scratch.revision().0.saturating_sub(1));
        let oldest = horizon(scratch)?;
        if self.to < oldest || self.to > newest {
            return Err(Reject::NoRevision { revision: self.to, oldest, newest }.into());
        }
        check_not_undone(scratch, self.to)?;
        let Some(expected) = self.expected else { return Ok(()) };
        if expected < self.to {
            return Err(invalid("what the author saw can't be older than what it goes back to").into());
        }
        check_seen(scratch, expected)
    }

    /// What was made later can't go back as such; what was deleted at `to` is deleted again.
    fn check_was_there<V: View>(&self, scratch: &Scratch<'_, V>, kind: RowKind, id: RecordId) -> Decided<(), V> {
        known(scratch, kind, id)?;
        match scratch.get_at(id, self.to)? {
            Some(_) => Ok(()),
            None => Err(not_found(&format!("at revision {} the {}", self.to, kind.noun()), id).into()),
        }
    }

    fn look_at_project<V: View>(&self, scratch: &Scratch<'_, V>, found: &mut Found, id: RecordId) -> Decided<(), V> {
        let now = known(scratch, RowKind::Project, id)?;
        found.restores_project = now.record.is_none();
        if now.version.revision() > self.to {
            let changed = Changed { id, then: scratch.get_at(id, self.to)?, now };
            self.note_stale(found, &changed);
            found.add(&changed, of_project(&changed))?;
        }
        let mut changes: BTreeMap<RecordId, Option<Changed>> =
            scratch.children(RowKind::Change, id)?.into_iter().map(|(_, change)| (change, None)).collect();
        for changed in scratch.changed(RowKind::Change, id, self.to)? {
            changes.insert(changed.id, Some(changed));
        }
        changes.into_iter().try_for_each(|(change, changed)| self.look_at_change(scratch, found, change, changed))
    }

    /// A change whose siblings stay: none of them may have its path meanwhile.
    fn look_at_change_alone<V: View>(
        &self,
        scratch: &Scratch<'_, V>,
        found: &mut Found,
        id: RecordId,
    ) -> Decided<(), V> {
        self.check_was_there(scratch, RowKind::Change, id)?;
        let now = known(scratch, RowKind::Change, id)?;
        let then = scratch.get_at(id, self.to)?;
        if let Some(Record::Change(was)) = then.as_ref().and_then(|then| then.record.as_ref()) {
            if known(scratch, RowKind::Project, was.project)?.record.is_none() {
                return Err(not_found("project", was.project).into());
            }
            let others = scratch.count(RowKind::Change, was.project)? - usize::from(now.record.is_some());
            check("changes of a project", others + 1, limits::CHANGES_PER_PROJECT_MAX)?;
            check_unique(scratch, was.project, &was.path, Some(id))?;
        }
        let changed = (now.version.revision() > self.to).then_some(Changed { id, now, then });
        self.look_at_change(scratch, found, id, changed)
    }

    /// `changed` = the change's own record; its blocks and conflicts may have changed without it.
    fn look_at_change<V: View>(
        &self,
        scratch: &Scratch<'_, V>,
        found: &mut Found,
        id: RecordId,
        changed: Option<Changed>,
    ) -> Decided<(), V> {
        // Reports say what branches have now, so they are not rolled back.
        let (overlay, overlay_then) = (super::git::overlay(scratch, id)?, self.overlay_then(scratch, id)?);
        let (overlay, overlay_then) = if found.restores_project { Default::default() } else { (overlay, overlay_then) };
        let was_on_trunk = overlay_then.is_on_trunk;
        if overlay.as_ref().is_some_and(|overlay| !overlay.is_on_trunk && !was_on_trunk) {
            return Ok(());
        }
        let mut deleted = None;
        if let Some(changed) = changed {
            self.note_stale(found, &changed);
            match (now_of(&changed), then_of(&changed)) {
                (Some(Record::Change(now)), Some(Record::Change(then))) if now.path == then.path => {}
                (_, Some(Record::Change(then))) => {
                    found.add(&changed, vec![Fact::ChangeRestored { path: then.path.clone() }])?;
                }
                (Some(_), _) => deleted = Some(changed),
                // It lives neither then nor now, and so do its blocks; nobody is asked about its conflicts.
                (None, _) => return Ok(()),
            }
        }
        self.look_for_departed(scratch, found, id)?;
        for mut changed in scratch.changed(RowKind::Block, id, self.to)? {
            changed.then.take_if(|then| then.parent != id);
            let is_withdrawn = changed.now.record.is_none() && overlay_then.drafts.contains(&changed.id);
            if deleted.is_none() && overlay.as_ref().is_some_and(|overlay| is_withdrawn || overlay.governs(changed.id))
            {
                continue;
            }
            self.note_stale(found, &changed);
            let mut facts = of_block(&changed);
            if let Some((&(shown, own), Fact::BlockRestored { fields, .. })) =
                overlay_then.shown.get(&changed.id).zip(facts.first_mut())
            {
                fields
                    .iter_mut()
                    .filter(|field| **field == TaskField::Status(shown))
                    .for_each(|field| *field = TaskField::Status(own));
            }
            found.add(&changed, facts)?;
        }
        for changed in scratch.changed(RowKind::Conflict, id, self.to)? {
            self.note_stale(found, &changed);
            let facts = found.of_conflict(&changed);
            found.add(&changed, facts)?;
        }
        match deleted {
            Some(changed) => Ok(found.add(&changed, vec![Fact::ChangeDeleted])?),
            None => Ok(()),
        }
    }

    fn look_for_departed<V: View>(
        &self,
        scratch: &Scratch<'_, V>,
        found: &mut Found,
        change: RecordId,
    ) -> Decided<(), V> {
        for id in scratch.children(RowKind::Attachment, change)?.iter().filter_map(|(key, _)| Transfer::task_of(key)) {
            let then = scratch.get_at(id, self.to)?.filter(|then| then.parent == change && then.record.is_some());
            if let Some(now) = scratch.get(id)?.filter(|now| now.parent != change && then.is_some()) {
                let changed = Changed { id, now, then };
                self.note_stale(found, &changed);
                found.returning.push(changed);
            }
        }
        Ok(())
    }

    fn overlay_then<V: View>(&self, scratch: &Scratch<'_, V>, change: RecordId) -> Decided<Overlay, V> {
        let Some((id, _)) = scratch.attachment(change, Overlay::KEY)? else { return Ok(Overlay::default()) };
        Ok(Overlay::of(scratch.get_at(id, self.to)?.as_deref().and_then(Attached::of).cloned()).unwrap_or_default())
    }

    fn note_stale(&self, found: &mut Found, changed: &Changed) {
        let version = changed.now.version;
        let is_stale = self.expected.is_some_and(|expected| version.revision() > expected);
        if is_stale && found.stale.len() < limits::STALE_FIELDS_MAX {
            let field = if changed.now.record.is_some() { "any" } else { "existence" };
            found.stale.push(StaleField { record: changed.id, field: field.to_owned(), changed_at: version });
        }
    }

    fn take<V: View>(
        &self,
        scratch: &mut Scratch<'_, V>,
        cause: Cause<'_>,
        Found { steps, returning, .. }: Found,
    ) -> Decided<Vec<RecordId>, V> {
        if steps.is_empty() && returning.is_empty() {
            return Ok(Vec::new());
        }
        let what = match self.scope {
            Scope::All => "everything".to_owned(),
            Scope::Project(id) => format!("project {id}"),
            Scope::Change(id) => format!("change {id}"),
        };
        let note = format!("{what} went back to revision {}", self.to);
        let point = automatic_point(scratch, cause, "rollback", &note)?;
        let mut waiting = Vec::new();
        for Step { id, mut now, facts } in steps {
            for fact in facts {
                if let Fact::BlockRestored { fields, .. } = &fact
                    && fields.iter().any(|field| matches!(field, TaskField::BlockedBy(_)))
                {
                    waiting.push(id);
                }
                if let Fact::ProjectCreated { name, files } = &fact {
                    super::project::define(scratch, id, name, files)?;
                } else {
                    scratch.change(id, &now, fact)?;
                }
                now = scratch.get(id)?.unwrap_or(now);
            }
        }
        for changed in &returning {
            move_back(scratch, changed)?;
            waiting.push(changed.id);
        }
        if self.scope != Scope::All {
            // Tasks outside of the scope may wait by now for some inside.
            check_no_circle(scratch, &waiting)?;
        }
        Ok(vec![point])
    }
}

impl Found {
    fn add(&mut self, changed: &Changed, facts: Vec<Fact>) -> Result<(), Reject> {
        if facts.is_empty() {
            return Ok(());
        }
        check("records that a rollback changes", self.steps.len() + 1, limits::ROLLBACK_RECORDS_MAX)?;
        self.steps.push(Step { id: changed.id, now: Arc::clone(&changed.now), facts });
        Ok(())
    }

    /// What arose later is about values that don't stand any more; what was settled later is open again.
    fn of_conflict(&self, changed: &Changed) -> Vec<Fact> {
        let Some(Record::Conflict(now)) = now_of(changed) else { return Vec::new() };
        let settled = |author: &str, settlement| Settled { at: self.at, author: author.to_owned(), settlement };
        match then_of(changed) {
            Some(Record::Conflict(then)) if has_same_settlement(now, then) => Vec::new(),
            Some(Record::Conflict(Conflict { settled: then, .. })) => {
                let then = then.as_ref().map(|then| settled(&then.author, then.settlement.clone()));
                vec![Fact::ConflictRestored { settled: then }]
            }
            Some(_) | None if now.settled.is_none() => {
                let settlement = Settlement { strategy: Strategy::Skip, by: SettledBy::System, value: None };
                vec![Fact::ConflictSettled(settled(&self.author, settlement))]
            }
            Some(_) | None => Vec::new(),
        }
    }
}

/// Returns a task to the file that it was in, even from a file outside the scope: it can't be in both.
fn move_back<V: View>(scratch: &mut Scratch<'_, V>, changed: &Changed) -> Decided<(), V> {
    let Some(Record::Block(then)) = then_of(changed) else { return Ok(()) };
    let stored = super::transfer::move_to(scratch, changed.id, then.change, &then.order.value, &line_of(then))?;
    scratch.change(changed.id, &stored, restored(then))?;
    if let Some(Record::Block(now)) = now_of(changed)
        && let Some(claim) =
            claim_of(now).filter(|claim| claim_of(then).is_some_and(|then| then.holder == claim.holder))
    {
        let stored = known(scratch, RowKind::Block, changed.id)?;
        scratch.change(changed.id, &stored, Fact::Claimed { claim: claim.clone(), fields: Vec::new(), mark: None })?;
    }
    Ok(())
}

fn now_of(changed: &Changed) -> Option<&Record> {
    changed.now.record.as_ref()
}

fn then_of(changed: &Changed) -> Option<&Record> {
    changed.then.as_ref().and_then(|then| then.record.as_ref())
}

fn has_same_settlement(one: &Conflict, other: &Conflict) -> bool {
    let settlement = |conflict: &Conflict| conflict.settled.as_ref().map(|settled| settled.settlement.clone());
    settlement(one) == settlement(other)
}

fn of_project(changed: &Changed) -> Vec<Fact> {
    let Some(Record::Project(then)) = then_of(changed) else { return Vec::new() };
    let now = if let Some(Record::Project(now)) = now_of(changed) { Some(now) } else { None };
    let mut facts = Vec::new();
    if now.is_none_or(|now| (&now.name, &now.files) != (&then.name, &then.files)) {
        facts.push(Fact::ProjectCreated { name: then.name.clone(), files: then.files.clone() });
    }
    if now.is_none_or(|now| now.policy.value != then.policy.value) {
        facts.push(Fact::PolicySet(then.policy.value.clone()));
    }
    facts
}

fn of_block(changed: &Changed) -> Vec<Fact> {
    match (now_of(changed), then_of(changed)) {
        (now, Some(Record::Block(then))) => {
            let now = now.and_then(|now| if let Record::Block(now) = now { Some(now) } else { None });
            let is_same = now.is_some_and(|now| has_same_values(now, then));
            let mut facts = if is_same { Vec::new() } else { vec![restored(then)] };
            let is_task = then.task.is_some();
            if let Some(claim) = now.and_then(claim_of).filter(|_| is_task)
                && claim_of(then).is_none_or(|then| then.holder != claim.holder)
            {
                facts.push(Fact::Released);
            }
            facts
        }
        (Some(_), _) => vec![Fact::BlockDeleted],
        (None, _) => Vec::new(),
    }
}

fn claim_of(block: &Block) -> Option<&Claim> {
    block.task.as_ref()?.claim.value.as_ref()
}

fn restored(then: &Block) -> Fact {
    let new = TaskFields::default();
    let fields = then.task.iter().flat_map(|task| task.values()).filter(|field| !new.has(field)).collect();
    Fact::BlockRestored { order: then.order.value.clone(), block: line_of(then), fields }
}

fn line_of(block: &Block) -> NewBlock {
    NewBlock {
        kind: block.kind,
        lead: block.lead.clone(),
        mark: block.mark.value.clone(),
        text: block.text.value.clone(),
    }
}

/// Whether two versions of a block differ at most by claim and by when each field was set.
fn has_same_values(one: &Block, other: &Block) -> bool {
    let values = |block: &Block| block.task.as_ref().map(|task| task.values());
    (one.kind, &one.lead, &one.mark.value, &one.text.value, &one.order.value)
        == (other.kind, &other.lead, &other.mark.value, &other.text.value, &other.order.value)
        && values(one) == values(other)
}
