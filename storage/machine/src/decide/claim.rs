//! Claims: a task has one holder for a while, by compare-and-set against the cluster's clock.
//!
//! An expired claim excludes no one, but stays in the record until the task is claimed or released, so nothing has to
//! run when time passes. Its holder can still renew it or finish the task. Since level 5, a [`Ticket`] tells the
//! holder's workers apart.

use super::task::{Change, changes};
use super::{Cause, Decided, check_name, invalid, known, not_found, stale, task_of};
use crate::command::TaskField;
use crate::event::Fact;
use crate::id::{ClusterTime, RecordId};
use crate::limits::{self, check};
use crate::outcome::{CLAIM_ENDED, Reject};
use crate::planted::{Bug, is_planted};
use crate::record::{Attached, Claim, Extent, RowKind, Settings, Status, TaskFields, Ticket};
use crate::scratch::Scratch;
use crate::signature::Signature;
use crate::view::View;

/// The fields of [`crate::command::Body::Claim`].
pub(super) struct Request<'c> {
    pub(super) holder: &'c str,
    pub(super) lease_ms: u64,
    pub(super) fields: &'c [TaskField],
    pub(super) mark: Option<&'c str>,
}

/// Returns the claim id, if the command has an extension.
pub(super) fn claim<V: View>(
    scratch: &mut Scratch<'_, V>,
    cause: Cause<'_>,
    task: RecordId,
    request: &Request<'_>,
) -> Decided<Vec<RecordId>, V> {
    check_name("holder", request.holder)?;
    if request.lease_ms == 0 {
        return Err(invalid("a lease of no time takes nothing").into());
    }
    let lease = usize::try_from(request.lease_ms).unwrap_or(usize::MAX);
    check("milliseconds of a lease", lease, usize::try_from(limits::LEASE_MS_MAX).unwrap_or(usize::MAX))?;
    let stored = scratch.get(task)?.ok_or_else(|| not_found("task", task))?;
    let (_, before) = task_of(&stored, task)?;
    let extension = cause.extension.cloned().unwrap_or_default();
    let offer = extension.offer.filter(|offer| offer.record == task);
    let must_be_free = offer.filter(|_| !is_planted(Bug::SameNameRenews));
    if must_be_free.is_some_and(|offer| stored.version.revision() > offer.revision) {
        return Err(stale(scratch, task, "any", stored.version));
    }
    let previous = ticket(scratch, task)?;
    let is_reserved = previous.as_ref().is_some_and(Ticket::is_reservation);
    let renewed = before.claim.value.as_ref().filter(|claim| {
        may_control(cause, request.holder, claim, previous.as_ref())
            && (must_be_free.is_none() || is_reserved && claim.holds_at(cause.now))
    });
    if let Some(other) = &before.claim.value
        && renewed.is_none()
        && other.holds_at(cause.now)
        && !is_planted(Bug::TaskTakenTwice)
    {
        return Err(claimed(task, other).into());
    }
    if !before.status.value.is_open() {
        return Err(invalid(format!("task {task} is {}: only an open task can be taken", before.status.value)).into());
    }
    let Change { fields, mark } = changes(scratch, task, &stored, request.fields, request.mark)?;
    let holder = renewed.map_or(request.holder, |claim| &claim.holder);
    let claim = Claim { holder: holder.to_owned(), until: ClusterTime(cause.now.0.saturating_add(request.lease_ms)) };
    scratch.change(task, &stored, Fact::Claimed { claim, fields, mark })?;
    if cause.extension.is_none() && previous.is_none() {
        return Ok(Vec::new());
    }

    let mut ticket = previous.clone().filter(|_| renewed.is_some()).unwrap_or_else(|| issue(scratch, cause, holder));
    let is_exclusive = !extension.by_name || offer.is_some() || extension.claim_id.is_some();
    if is_exclusive && !extension.worker.is_empty() {
        (ticket.worker, ticket.is_exclusive) = (extension.worker, true);
    }
    ticket.extent = ticket.extent.max(extension.extent);
    if offer.is_some() {
        ticket.is_from_queue = true;
        ticket.queue_assignee = queue_assignee(before, previous.as_ref(), request).zip(Some(scratch.revision()));
    }
    let id = RecordId(ticket.id);
    scratch.attach(task, Attached::Ticket(ticket))?;
    Ok(cause.extension.map(|_| id).into_iter().collect())
}

pub(super) fn release<V: View>(
    scratch: &mut Scratch<'_, V>,
    cause: Cause<'_>,
    task: RecordId,
    holder: Option<&str>,
) -> Decided<Vec<RecordId>, V> {
    let stored = scratch.get(task)?.ok_or_else(|| not_found("task", task))?;
    let claim = task_of(&stored, task)?.1.claim.value.as_ref();
    if let Some((claim, holder)) = claim.zip(holder)
        && !may_control(cause, holder, claim, ticket(scratch, task)?.as_ref())
    {
        return if claim.holds_at(cause.now) { Err(claimed(task, claim).into()) } else { Ok(Vec::new()) };
    }
    let abandons = cause.extension.is_some_and(|extension| extension.abandons);
    if claim.is_some() || abandons {
        scratch.change(task, &stored, Fact::Released)?;
    }
    if abandons {
        let ticket = Ticket { is_from_queue: true, ..issue(scratch, cause, holder.unwrap_or_default()) };
        scratch.attach(task, Attached::Ticket(ticket))?;
    }
    Ok(Vec::new())
}

/// Refuses a command that presents the id of a lost claim.
pub(super) fn check_id<V: View>(
    scratch: &Scratch<'_, V>,
    cause: Cause<'_>,
    task: RecordId,
    sets: &[TaskField],
) -> Decided<(), V> {
    let Some(id) = cause.extension.and_then(|extension| extension.claim_id) else { return Ok(()) };
    let stored = scratch.get(task)?.ok_or_else(|| not_found("task", task))?;
    let (_, fields) = task_of(&stored, task)?;
    let is_finished = !fields.status.value.is_open() || fields.status.value == Status::Review && !sets.is_empty();
    let is_latest = ticket(scratch, task)?.is_some_and(|ticket| ticket.id == id);
    match &fields.claim.value {
        Some(_) if is_latest => Ok(()),
        // Finishing ends a claim, so this may be a retry.
        None if is_latest && is_finished && sets.iter().all(|field| fields.has(field)) => Ok(()),
        Some(other) if other.holds_at(cause.now) => Err(claimed(task, other).into()),
        Some(_) | None => Err(invalid(format!("{CLAIM_ENDED}, and task {task} is {}", fields.status.value)).into()),
    }
}

/// Refuses to finish another worker's task, if the project's claims are strict.
pub(super) fn check_finish<V: View>(scratch: &Scratch<'_, V>, cause: Cause<'_>, task: RecordId) -> Decided<(), V> {
    let stored = scratch.get(task)?.ok_or_else(|| not_found("task", task))?;
    let claim = task_of(&stored, task)?.1.claim.value.as_ref();
    let Some(claim) = claim.filter(|claim| claim.holds_at(cause.now)) else { return Ok(()) };
    let project = known(scratch, RowKind::Change, stored.parent)?.parent;
    if cause.extension.is_some_and(|extension| extension.claim_id.is_some())
        || !Settings::of(scratch.attached(project, Settings::KEY)?).strict_claims
    {
        return Ok(());
    }
    let is_own = Signature::of(cause.author).person == Some(&claim.holder)
        && ticket(scratch, task)?.is_none_or(|ticket| ticket.admits(cause.worker()));
    if is_own { Ok(()) } else { Err(claimed(task, claim).into()) }
}

/// Ends the claims of the tasks that the command has finished, whether by a status, a tick or a rollback.
pub(super) fn release_finished<V: View>(scratch: &mut Scratch<'_, V>) -> Decided<(), V> {
    for task in scratch.take_finished_with_claim() {
        if let Some(stored) = scratch.get(task)?
            && task_of(&stored, task).is_ok_and(|(_, fields)| fields.is_finished_with_claim())
        {
            scratch.change(task, &stored, Fact::Released)?;
        }
    }
    Ok(())
}

/// Whether the command may renew or release a claim. [`check_id`] has verified any claim id.
fn may_control(cause: Cause<'_>, holder: &str, claim: &Claim, ticket: Option<&Ticket>) -> bool {
    let Some(extension) = cause.extension else { return claim.holder == holder };
    let by_name = extension.by_name || is_planted(Bug::SameNameRenews);
    extension.claim_id.is_some()
        || claim.holder == holder && (by_name || ticket.is_none_or(|ticket| ticket.admits(&extension.worker)))
}

/// The assignee after a claim from the queue, unless a person has chosen it.
fn queue_assignee(before: &TaskFields, previous: Option<&Ticket>, request: &Request<'_>) -> Option<String> {
    if before.assignee.value.is_some() && !previous.is_some_and(|ticket| ticket.explains_assignee(before)) {
        return None;
    }
    let set = request.fields.iter().find_map(|field| if let TaskField::Assignee(to) = field { Some(to) } else { None });
    set.unwrap_or(&before.assignee.value).clone()
}

fn ticket<V: View>(scratch: &Scratch<'_, V>, task: RecordId) -> Decided<Option<Ticket>, V> {
    Ok(Ticket::of(scratch.attached(task, Ticket::KEY)?))
}

/// The ticket of a new claim. All claims of one command share an id.
fn issue<V: View>(scratch: &Scratch<'_, V>, cause: Cause<'_>, holder: &str) -> Ticket {
    let signature = Signature::of(cause.author);
    Ticket {
        id: scratch.first_event(),
        holder: holder.to_owned(),
        user: signature.agent.or(signature.person).unwrap_or_default().to_owned(),
        worker: cause.worker().to_owned(),
        is_exclusive: false,
        is_from_queue: false,
        queue_assignee: None,
        extent: Extent::Task,
    }
}

fn claimed(task: RecordId, claim: &Claim) -> Reject {
    Reject::Claimed { task, holder: claim.holder.clone(), until: claim.until }
}
