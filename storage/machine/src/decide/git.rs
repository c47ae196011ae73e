//! Applies a [`GitUpdate`], and keeps the statuses of tasks in step with the reports of branches.

use std::collections::{BTreeMap, BTreeSet};

use super::change::{check_path, check_unchanged, check_unique, create_change};
use super::edit::Edit;
use super::{Cause, Decided, check_seen, invalid, known, not_found, project, stale, task_of};
use crate::command::{EditMode, FileUpdate, GitUpdate, TaskField};
use crate::event::Fact;
use crate::id::{ClusterTime, RecordId, Revision};
use crate::level::Level;
use crate::record::{Attached, Overlay, Record, RowKind, Settings, Status, Trunk, TrunkFile};
use crate::scratch::Scratch;
use crate::signature::Signature;
use crate::view::View;

/// How long the queue holds back a task whose tick was withdrawn, in milliseconds: longer than most commit hooks run.
const HOLD_MS: u64 = 60_000;

pub(super) fn update<V: View>(scratch: &mut Scratch<'_, V>, cause: Cause<'_>, update: &GitUpdate) -> Decided<(), V> {
    let GitUpdate { project, base, files, attachments } = update;
    check_seen(scratch, *base)?;
    for key in attachments.iter().map(|(key, _)| key.as_slice()).chain([Settings::KEY, Trunk::KEY]) {
        check_attachment(scratch, *project, key, *base)?;
    }
    let mut changes = Vec::new();
    for file in files {
        changes.push(update_file(scratch, cause, update, file)?);
    }
    for (key, mut value) in attachments.clone() {
        if let Some(Attached::Branch(branch)) = &mut value {
            branch.changes = resolve_set(&branch.changes, &changes);
        }
        if key == Settings::KEY {
            project::announce_settings(scratch, *project)?;
        }
        scratch.set_attachment(*project, key, value)?;
    }
    Ok(())
}

/// The overlay of a change that comes from git.
pub(super) fn overlay<V: View>(scratch: &Scratch<'_, V>, change: RecordId) -> Decided<Option<Overlay>, V> {
    if scratch.level() < Level(5) { Ok(None) } else { Ok(Overlay::of(scratch.attached(change, Overlay::KEY)?)) }
}

/// Refuses a live checkout's edit of a file that comes from git. Only a checkout that has missed the switch sends one.
pub(super) fn check_not_live<V: View>(scratch: &Scratch<'_, V>, cause: Cause<'_>, change: RecordId) -> Decided<(), V> {
    if Signature::of(cause.author).machine.is_some() && overlay(scratch, change)?.is_some() {
        return Err(invalid("the project uses the git workflow: upgrade zyflow and restart its agent").into());
    }
    Ok(())
}

fn check_attachment<V: View>(scratch: &Scratch<'_, V>, owner: RecordId, key: &[u8], base: Revision) -> Decided<(), V> {
    match scratch.attachment(owner, key)? {
        Some((_, stored)) if stored.version.revision() > base => Err(stale(scratch, owner, "any", stored.version)),
        Some(_) | None => Ok(()),
    }
}

fn update_file<V: View>(
    scratch: &mut Scratch<'_, V>,
    cause: Cause<'_>,
    update: &GitUpdate,
    file: &FileUpdate,
) -> Decided<RecordId, V> {
    let change = match (file.change, &file.path) {
        (Some(change), path) => {
            place(scratch, update, change, path.as_deref())?;
            change
        }
        (None, Some(path)) => create_change(scratch, cause, update.project, path, &[], &[])?[0],
        (None, None) => return Err(invalid("a new change needs a path").into()),
    };
    let mut created = Vec::new();
    if !(file.ops.is_empty() && file.conflicts.is_empty()) {
        let (base, ops, conflicts) = (update.base, &file.ops, &file.conflicts);
        created = Edit { change, base, mode: EditMode::Merge, ops, conflicts, cause }.decide(scratch)?;
    }
    let mut new = resolve_overlay(file.overlay.clone().unwrap_or_default(), &created);
    new.shown = overlay(scratch, change)?.map(|old| old.shown).unwrap_or_default();
    new.held.retain(|_, until| cause.now < *until);
    show(scratch, &mut new, file.holds_withdrawn.then_some(ClusterTime(cause.now.0.saturating_add(HOLD_MS))))?;
    if let Some(TrunkFile { lines }) = &file.trunk {
        let lines = lines.iter().map(|(id, block)| (resolve(*id, &created), block.clone())).collect();
        scratch.attach(change, Attached::TrunkFile(TrunkFile { lines }))?;
    } else if !new.is_on_trunk {
        scratch.set_attachment(change, TrunkFile::KEY.to_vec(), None)?;
    }
    scratch.set_attachment(
        change,
        Overlay::KEY.to_vec(),
        file.overlay.as_ref().map(|_| Attached::Overlay(Box::new(new))),
    )?;
    Ok(change)
}

/// Moves, restores or deletes a change. Git has its history, so a deletion needs no rollback point.
fn place<V: View>(
    scratch: &mut Scratch<'_, V>,
    update: &GitUpdate,
    change: RecordId,
    path: Option<&str>,
) -> Decided<(), V> {
    let stored = known(scratch, RowKind::Change, change)?;
    if stored.parent != update.project {
        return Err(not_found("change", change).into());
    }
    check_unchanged(scratch, change, update.base)?;
    check_attachment(scratch, change, Overlay::KEY, update.base)?;
    let before = if let Some(Record::Change(record)) = &stored.record { Some(record.path.as_str()) } else { None };
    if before == path {
        return Ok(());
    }
    let Some(path) = path.map(str::to_owned) else {
        for (_, block) in scratch.children(RowKind::Block, change)? {
            let stored = known(scratch, RowKind::Block, block)?;
            scratch.change(block, &stored, Fact::BlockDeleted)?;
        }
        return Ok(scratch.change(change, &stored, Fact::ChangeDeleted)?);
    };
    check_path(&path)?;
    check_unique(scratch, update.project, &path, Some(change))?;
    Ok(scratch.change(
        change,
        &stored,
        if before.is_some() { Fact::ChangeMoved { path } } else { Fact::ChangeRestored { path } },
    )?)
}

/// Sets the statuses that the reports imply, and restores those that they no longer imply. A status that a person has
/// set in between is kept. Reports state facts, so the project's rules for transitions don't apply.
fn show<V: View>(scratch: &mut Scratch<'_, V>, overlay: &mut Overlay, hold: Option<ClusterTime>) -> Decided<(), V> {
    let marked = overlay.work.values().flat_map(|work| work.marks.keys());
    for task in marked.chain(overlay.shown.keys()).copied().collect::<BTreeSet<_>>() {
        let Some(stored) = scratch.get(task)? else { continue };
        let Ok((_, fields)) = task_of(&stored, task) else { continue };
        let now = fields.status.value;
        let wanted = overlay.furthest(task).map(|(_, status)| if status.is_open() { status } else { Status::Review });
        let wanted = wanted.filter(|_| now.is_open());
        if wanted == overlay.shown.get(&task).map(|(shown, _)| *shown) {
            continue;
        }
        // A status that has reached the trunk stays.
        let is_merged =
            overlay.work.values().any(|work| work.retired.contains(&task) && work.marks.get(&task) == Some(&now));
        let own = overlay
            .shown
            .remove(&task)
            .filter(|(shown, _)| *shown == now && !is_merged)
            .map_or(now, |(_, before)| before);
        overlay.shown.extend(wanted.map(|wanted| (task, (wanted, own))));
        overlay.held.remove(&task);
        let next = wanted.unwrap_or(own);
        if next == now {
            continue;
        }
        scratch.change(task, &stored, Fact::TaskSet { fields: vec![TaskField::Status(next)], mark: None })?;
        if wanted.is_none() {
            overlay.held.extend(hold.map(|until| (task, until)));
            if next == Status::InProgress && fields.claim.value.is_none() {
                // Otherwise it would count as started by hand, and never return to the queue.
                let stored = known(scratch, RowKind::Block, task)?;
                scratch.change(task, &stored, Fact::Released)?;
            }
        }
    }
    Ok(())
}

fn resolve_overlay(mut overlay: Overlay, created: &[RecordId]) -> Overlay {
    overlay.merged = resolve_keys(&overlay.merged, created);
    overlay.added = resolve_keys(&overlay.added, created);
    overlay.drafts = resolve_set(&overlay.drafts, created);
    for work in overlay.work.values_mut() {
        work.marks = resolve_keys(&work.marks, created);
        work.lines = resolve_keys(&work.lines, created);
    }
    overlay
}

fn resolve_keys<T: Copy>(map: &BTreeMap<RecordId, T>, created: &[RecordId]) -> BTreeMap<RecordId, T> {
    map.iter().map(|(id, value)| (resolve(*id, created), *value)).collect()
}

fn resolve_set(ids: &BTreeSet<RecordId>, created: &[RecordId]) -> BTreeSet<RecordId> {
    ids.iter().map(|id| resolve(*id, created)).collect()
}

/// The inverse of [`crate::command::placeholder`].
fn resolve(id: RecordId, created: &[RecordId]) -> RecordId {
    usize::try_from(id.to_u64()).ok().and_then(|nth| created.get(nth.checked_sub(1)?)).copied().unwrap_or(id)
}
