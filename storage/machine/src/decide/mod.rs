//! From a command and the state to what happens: either all of it, as events, or nothing and a reason.
//!
//! A function of the command, the view and the revision; no other input. Each event goes through [`crate::evolve`] into the
//! scratch view at once, so a command sees the effects of its own earlier parts and of the commands before it in the batch; the
//! machine undoes them together where the command halts. Only revisions are compared here, never texts: what may be merged is the
//! proposer's business.

mod change;
mod claim;
mod edit;
mod expect;
mod file_size;
mod forget;
mod git;
mod group;
mod note;
mod place;
mod project;
mod retention;
mod rights;
mod rollback;
mod task;
mod transfer;

pub(crate) use rollback::ROLLBACK_NOT_FIRST;

use crate::command::{Body, Extension, NewBlock, Step};
use crate::id::{ClusterTime, EventId, RecordId, Revision};
use crate::level::Level;
use crate::limits::{self, check};
use crate::outcome::{Outcome, Reject, StaleField};
use crate::planted::{Bug, is_planted};
use crate::record::{Attached, Block, KIND_TASK, Record, RightsChange, RowKind, Status, TaskFields};
use crate::scratch::Scratch;
use crate::view::{Stored, View};
use std::sync::Arc;

/// Why a command goes no further.
#[derive(Debug)]
pub(crate) enum Halt<E> {
    /// This is what the proposer is told.
    Outcome(Outcome),
    /// The state can't be read: the node must stop.
    View(E),
}

impl<E> From<Reject> for Halt<E> {
    fn from(reject: Reject) -> Self {
        Self::Outcome(Outcome::Rejected(reject))
    }
}

/// The result of a part of a decision over the view `V`.
pub(crate) type Decided<T, V> = Result<T, Halt<<V as View>::Error>>;

/// In whose name and when a command happens.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Cause<'c> {
    /// Who, as they say themselves.
    pub(crate) author: &'c str,
    /// When, by the cluster's clock.
    pub(crate) now: ClusterTime,
    pub(crate) extension: Option<&'c Extension>,
}

impl Cause<'_> {
    fn worker(&self) -> &str {
        self.extension.map_or("", |extension| &extension.worker)
    }
}

/// Applies a command's body and extension; returns the ids of the records it created.
pub(crate) fn decide_command<V: View>(
    scratch: &mut Scratch<'_, V>,
    cause: Cause<'_>,
    body: &Body,
) -> Decided<Vec<RecordId>, V> {
    check("bytes of a worker id", cause.worker().len(), limits::NAME_BYTES_MAX)?;
    let steps = cause.extension.map_or(&[][..], |extension| &extension.steps);
    check("steps of a command", steps.len(), limits::GROUP_COMMANDS_MAX)?;
    let mut created = decide(scratch, cause, body)?;
    for step in steps {
        match step {
            Step::Configure { project, implied_order, strict_claims } => {
                project::configure(scratch, *project, |settings| {
                    settings.implied_order = implied_order.unwrap_or(settings.implied_order);
                    settings.strict_claims = strict_claims.unwrap_or(settings.strict_claims);
                })?;
            }
            Step::StartWithGit if matches!(body, Body::CreateProject { .. }) => {
                project::configure(scratch, created[0], |settings| settings.git_workflow = true)?;
            }
            Step::StartWithGit => return Err(invalid("only a new project can start with a workflow").into()),
            Step::Git(update) => git::update(scratch, cause, update)?,
            Step::SetAccount(account) => {
                check("credentials of an account", account.credentials.len(), limits::CREDENTIALS_PER_ACCOUNT_MAX)?;
                scratch.attach(RecordId::ROOT, Attached::Account(account.clone()))?;
            }
            Step::EditProject { project, name, files } => {
                created.extend(project::edit(scratch, cause, *project, name.as_deref(), files.as_deref())?);
            }
            Step::DeleteProject(project) => created.push(project::delete(scratch, cause, *project)?),
            Step::PointFor(project) if matches!(body, Body::CreatePoint { is_automatic: false, .. }) => {
                scratch.attach(created[0], Attached::Project(*project))?;
            }
            Step::PointFor(_) => return Err(invalid("only a new rollback point can be assigned to a project").into()),
        }
    }
    if scratch.level() >= Level(5) {
        claim::release_finished(scratch)?;
        // Refusing these would lose what exists elsewhere already, or keep a secret.
        let is_exempt = matches!(body, Body::Rollback { .. } | Body::Forget(_)) || matches!(steps, [Step::Git(_)]);
        file_size::update(scratch, !is_exempt)?;
    }
    Ok(created)
}

fn decide<V: View>(scratch: &mut Scratch<'_, V>, cause: Cause<'_>, body: &Body) -> Decided<Vec<RecordId>, V> {
    if let Body::SetTask { task, .. }
    | Body::Claim { task, .. }
    | Body::Release { task, .. }
    | Body::Comment { task, .. } = body
    {
        let sets = if let Body::SetTask { fields, .. } = body { &fields[..] } else { &[] };
        claim::check_id(scratch, cause, *task, sets)?;
    }
    if let Body::Edit { change, .. } | Body::MoveChange { change, .. } | Body::DeleteChange { change, .. } = body {
        git::check_not_live(scratch, cause, *change)?;
    }
    match body {
        Body::CreateProject { name, files } => project::create_project(scratch, name, files),
        Body::SetPolicy { project, expected, policy } => project::set_policy(scratch, *project, *expected, policy),
        Body::CreateChange { project, path, blocks, ops } => {
            change::create_change(scratch, cause, *project, path, blocks, ops)
        }
        Body::MoveChange { change, path, from } => change::move_change(scratch, *change, path, from),
        Body::DeleteChange { change, base } => change::delete_change(scratch, cause, *change, *base),
        Body::Edit { change, base, mode, ops, conflicts } => {
            let edit = edit::Edit { change: *change, base: *base, mode: *mode, ops, conflicts, cause };
            edit.decide(scratch)
        }
        Body::SetTask { task, expected, fields, mark } => {
            task::set_task(scratch, cause, *task, *expected, fields, mark.as_deref())
        }
        Body::Claim { task, holder, lease_ms, fields, mark } => {
            let request = claim::Request { holder, lease_ms: *lease_ms, fields, mark: mark.as_deref() };
            claim::claim(scratch, cause, *task, &request)
        }
        Body::Release { task, holder } => claim::release(scratch, cause, *task, holder.as_deref()),
        Body::Comment { task, text } => note::comment(scratch, cause, *task, text),
        Body::CreatePoint { name, at, note, is_automatic } => {
            note::create_point(scratch, cause, name, *at, note, *is_automatic)
        }
        Body::RemovePoint { point } => note::remove_point(scratch, *point),
        Body::Expecting { expected, body } => {
            if !is_planted(Bug::ExpectedIgnored) {
                expect::check_expected(scratch, expected, body)?;
            }
            decide(scratch, cause, body)
        }
        Body::Group { bodies } => group::group(scratch, cause, bodies),
        Body::Rollback { scope, to, expected } => {
            let rollback = rollback::Rollback { scope: *scope, to: *to, expected: *expected };
            rollback.decide(scratch, cause)
        }
        Body::SetRetention { keep } => retention::set_retention(scratch, *keep),
        Body::Compact { to, time } => retention::compact(scratch, *to, *time),
        Body::SetRights { change: RightsChange::Revoked { .. }, .. } if is_planted(Bug::RightKept) => Ok(Vec::new()),
        Body::SetRights { name, change } => rights::set_rights(scratch, cause, name, change),
        Body::Forget(asked) => forget::forget(scratch, cause, asked),
        Body::Checked { .. } => Err(invalid("what a command was checked with stands around all of it").into()),
        // The machine's own business, and refused inside of other commands.
        Body::OpenSession | Body::CloseSession | Body::RaiseLevel { .. } => Ok(Vec::new()),
    }
}

/// The newest version of a record that must be there and be of that kind; it may be deleted.
fn known<V: View>(scratch: &Scratch<'_, V>, kind: RowKind, id: RecordId) -> Decided<Arc<Stored>, V> {
    let stored = scratch.get(id)?.ok_or_else(|| not_found(kind.noun(), id))?;
    if stored.kind != kind {
        return Err(Reject::WrongKind { what: kind.noun().to_owned(), id }.into());
    }
    Ok(stored)
}

fn not_found(what: &str, id: RecordId) -> Reject {
    Reject::NotFound { what: what.to_owned(), id }
}

fn invalid(why: impl Into<String>) -> Reject {
    Reject::Invalid(why.into())
}

/// A proposer can have seen only what was applied before this entry, and builds on nothing that a restore has undone.
fn check_seen<V: View>(scratch: &Scratch<'_, V>, base: Revision) -> Decided<(), V> {
    let revision = scratch.revision();
    if base >= revision {
        return Err(invalid(format!("revision {base} has not been reached: the state is at {}", revision.0 - 1)).into());
    }
    check_not_undone(scratch, base)
}

/// Refuses a revision that a restore from a backup has undone: its state is no part of this history, so nothing can be held against it.
fn check_not_undone<V: View>(scratch: &Scratch<'_, V>, revision: Revision) -> Decided<(), V> {
    for (_, id) in scratch.children(RowKind::Restore, RecordId::ROOT)? {
        let stored = scratch.get(id)?;
        if let Some(Record::Restore(restore)) = stored.as_ref().and_then(|stored| stored.record.as_ref())
            && restore.undid(revision, id.0.revision())
        {
            return Err(invalid(format!(
                "revision {revision} was undone when the cluster was restored to {} from a backup: look at the state as it \
                 is since {}, then repeat the command",
                restore.cut,
                id.0.revision()
            ))
            .into());
        }
    }
    Ok(())
}

/// Whether a mark is a check: `x` and `done` follow each other.
fn is_check(mark: &str) -> bool {
    matches!(mark.trim(), "x" | "X")
}

fn check_block(kind: u8, lead: &str, mark: &str, text: &str) -> Result<(), Reject> {
    check("bytes of a block", lead.len() + mark.len() + text.len(), limits::BLOCK_BYTES_MAX)?;
    check("bytes of a mark", mark.len(), limits::MARK_BYTES_MAX)?;
    if kind != KIND_TASK && !(lead.is_empty() && mark.is_empty()) {
        return Err(invalid("only a task has a lead and a mark"));
    }
    Ok(())
}

fn check_new_block(block: &NewBlock) -> Result<(), Reject> {
    check_block(block.kind, &block.lead, &block.mark, &block.text)
}

/// The status with which a block begins: a task's by its mark, none for another kind.
fn first_status(block: &NewBlock) -> Option<Status> {
    (block.kind == KIND_TASK).then(|| if is_check(&block.mark) { Status::Done } else { Status::Todo })
}

/// The task in a record, which must be a live one.
fn task_of(stored: &Stored, id: RecordId) -> Result<(&Block, &TaskFields), Reject> {
    let wrong_kind = || Reject::WrongKind { what: "task".to_owned(), id };
    match &stored.record {
        Some(Record::Block(block)) => {
            let task = block.task.as_deref().ok_or_else(wrong_kind)?;
            Ok((block, task))
        }
        Some(
            Record::Project(_)
            | Record::Change(_)
            | Record::Conflict(_)
            | Record::Comment(_)
            | Record::Point(_)
            | Record::Retention(_)
            | Record::Restore(_)
            | Record::Attachment(_)
            | Record::Principal(_),
        ) => Err(wrong_kind()),
        None => Err(not_found("task", id)),
    }
}

/// The answer that one record changed after what the proposer saw.
fn stale<V: View>(scratch: &Scratch<'_, V>, record: RecordId, field: &str, changed_at: EventId) -> Halt<V::Error> {
    let field = StaleField { record, field: field.to_owned(), changed_at };
    Halt::Outcome(Outcome::Stale { revision: scratch.revision(), fields: vec![field] })
}

/// The position that changed a record at `at`: its newest version, or else the first position of that revision, as later
/// versions hide it.
fn changed_at(stored: &Stored, at: Revision) -> EventId {
    if stored.version.revision() == at { stored.version } else { EventId::new(at, 0).unwrap_or(stored.version) }
}

fn check_name(what: &str, name: &str) -> Result<(), Reject> {
    check(&format!("bytes of a {what}'s name"), name.len(), limits::NAME_BYTES_MAX)?;
    if name.is_empty() || name.trim() != name || name.contains(char::is_control) {
        return Err(invalid(format!(
            "a {what}'s name is empty, begins or ends with a blank, or holds a control character"
        )));
    }
    Ok(())
}

fn exists(kind: RowKind, name: &str, id: RecordId) -> Reject {
    Reject::Exists { what: kind.noun().to_owned(), name: name.to_owned(), id }
}
