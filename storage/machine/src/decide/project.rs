//! Projects: made under names that no live sibling has; each with a policy, which is set as a whole.

use super::note::automatic_point;
use super::{Cause, Decided, check_name, check_seen, exists, invalid, known, not_found, stale};
use crate::event::Fact;
use crate::id::{RecordId, Revision};
use crate::level::Level;
use crate::limits::{self, check};
use crate::outcome::Reject;
use crate::record::{Attached, CONFLICT_FIELDS, Policy, Record, RowKind, Settings, Trunk};
use crate::scratch::Scratch;
use crate::view::View;

pub(super) fn create_project<V: View>(
    scratch: &mut Scratch<'_, V>,
    name: &str,
    files: &[String],
) -> Decided<Vec<RecordId>, V> {
    check_definition(scratch, None, name, files)?;
    let projects = scratch.children(RowKind::Project, RecordId::ROOT)?;
    check("projects", projects.len() + 1, limits::PROJECTS_MAX)?;
    let project = scratch.create(Fact::ProjectCreated { name: name.to_owned(), files: files.to_vec() })?;
    if scratch.level() >= Level(5) {
        scratch.attach(project, Attached::Settings(Settings { implied_order: true, ..Settings::default() }))?;
    }
    Ok(vec![project])
}

/// Checks the name and patterns of the project `own`, or of a new one.
fn check_definition<V: View>(
    scratch: &Scratch<'_, V>,
    own: Option<RecordId>,
    name: &str,
    files: &[String],
) -> Decided<(), V> {
    check_name("project", name)?;
    check("globs of a project", files.len(), limits::GLOBS_PER_PROJECT_MAX)?;
    for glob in files {
        check("bytes of a glob", glob.len(), limits::PATH_BYTES_MAX)?;
        if glob.is_empty() || glob.contains(char::is_control) {
            return Err(invalid("a glob is empty or holds a control character").into());
        }
    }
    if let Some(id) = scratch.find(RowKind::Project, RecordId::ROOT, name.as_bytes())?.filter(|id| Some(*id) != own) {
        return Err(exists(RowKind::Project, name, id).into());
    }
    Ok(())
}

/// Renames a project or changes its patterns. Returns the rollback point, if anything has changed.
pub(super) fn edit<V: View>(
    scratch: &mut Scratch<'_, V>,
    cause: Cause<'_>,
    project: RecordId,
    name: Option<&str>,
    files: Option<&[String]>,
) -> Decided<Option<RecordId>, V> {
    let stored = known(scratch, RowKind::Project, project)?;
    let Some(Record::Project(now)) = &stored.record else { return Err(not_found("project", project).into()) };
    let (name, files) = (name.unwrap_or(&now.name), files.unwrap_or(&now.files));
    if name == now.name && files == now.files {
        return Ok(None);
    }
    define(scratch, project, name, files)?;
    automatic_point(scratch, cause, "project-edit", &format!("project {project} was edited")).map(Some)
}

/// Sets the name and patterns of a project, and restores it if it was deleted.
pub(super) fn define<V: View>(
    scratch: &mut Scratch<'_, V>,
    project: RecordId,
    name: &str,
    files: &[String],
) -> Decided<(), V> {
    check_definition(scratch, Some(project), name, files)?;
    let stored = known(scratch, RowKind::Project, project)?;
    scratch.change(project, &stored, Fact::ProjectCreated { name: name.to_owned(), files: files.to_vec() })?;
    let Some(Record::Project(old)) = &stored.record else { return Ok(()) };
    if old.files == files {
        return Ok(());
    }
    if let Some(Attached::Trunk(trunk)) = scratch.attached(project, Trunk::KEY)? {
        // The next checkout takes in the whole trunk, with the files that match now.
        scratch.attach(project, Attached::Trunk(Trunk { sequence: trunk.sequence + 1, is_partial: true, ..trunk }))?;
    }
    let mut settings = Settings::of(scratch.attached(project, Settings::KEY)?);
    settings.original_files.get_or_insert_with(|| old.files.clone());
    scratch.attach(project, Attached::Settings(settings))
}

/// Deletes a project and its files. Returns the rollback point.
pub(super) fn delete<V: View>(
    scratch: &mut Scratch<'_, V>,
    cause: Cause<'_>,
    project: RecordId,
) -> Decided<RecordId, V> {
    if known(scratch, RowKind::Project, project)?.record.is_none() {
        return Err(not_found("project", project).into());
    }
    let mut rows = Vec::new();
    for (_, change) in scratch.children(RowKind::Change, project)? {
        rows.extend(scratch.children(RowKind::Block, change)?.into_iter().map(|(_, block)| (RowKind::Block, block)));
        rows.push((RowKind::Change, change));
        // One rollback must be able to restore it.
        check("records of a project to delete", rows.len() + 1, limits::ROLLBACK_RECORDS_MAX)?;
    }
    for (kind, id) in rows.into_iter().chain([(RowKind::Project, project)]) {
        let stored = known(scratch, kind, id)?;
        scratch.change(id, &stored, if kind == RowKind::Block { Fact::BlockDeleted } else { Fact::ChangeDeleted })?;
    }
    automatic_point(scratch, cause, "project-delete", &format!("project {project} was deleted"))
}

pub(super) fn configure<V: View>(
    scratch: &mut Scratch<'_, V>,
    project: RecordId,
    edit: impl FnOnce(&mut Settings),
) -> Decided<(), V> {
    announce_settings(scratch, project)?;
    let mut settings = Settings::of(scratch.attached(project, Settings::KEY)?);
    edit(&mut settings);
    scratch.attach(project, Attached::Settings(settings))
}

/// Attachments have no events. This one tells watchers and checkouts that the project's rules have changed.
pub(super) fn announce_settings<V: View>(scratch: &mut Scratch<'_, V>, project: RecordId) -> Decided<(), V> {
    let stored = known(scratch, RowKind::Project, project)?;
    let Some(Record::Project(now)) = &stored.record else { return Err(not_found("project", project).into()) };
    Ok(scratch.change(project, &stored, Fact::PolicySet(now.policy.value.clone()))?)
}

pub(super) fn set_policy<V: View>(
    scratch: &mut Scratch<'_, V>,
    project: RecordId,
    expected: Option<Revision>,
    policy: &Policy,
) -> Decided<Vec<RecordId>, V> {
    check_policy(policy)?;
    let stored = known(scratch, RowKind::Project, project)?;
    let Some(Record::Project(now)) = &stored.record else { return Err(not_found("project", project).into()) };
    if let Some(expected) = expected {
        check_seen(scratch, expected)?;
        if now.policy.at > expected {
            return Err(stale(scratch, project, "policy", super::changed_at(&stored, now.policy.at)));
        }
    }
    if now.policy.value != *policy {
        scratch.change(project, &stored, Fact::PolicySet(policy.clone()))?;
    }
    Ok(Vec::new())
}

fn check_policy(policy: &Policy) -> Result<(), Reject> {
    if let Some(field) = policy.strategies.keys().find(|field| !CONFLICT_FIELDS.contains(&field.as_str())) {
        return Err(invalid(format!("no conflict is about `{field}`; fields are {}", CONFLICT_FIELDS.join(", "))));
    }
    let convention = policy.convention.as_deref().unwrap_or_default();
    check("bytes of a convention", convention.len(), limits::CONVENTION_BYTES_MAX)
}
