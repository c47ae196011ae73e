//! Recognises a new file as a missing one that was moved, so that its change moves with it.
//!
//! It must have the same text or `id:`, or most of the same tasks, or be where OpenSpec archives the old one. If a
//! colleague has moved the change first, their path wins and a conflict records the other.

use zyflow_machine::command::{Body, EditMode, NewConflict};
use zyflow_machine::id::RecordId;
use zyflow_machine::record::ConflictClass;

use super::file::File;
use super::files::{Files, Tag};
use super::host::Disk;
use crate::path::FilePath;
use crate::reconcile::moved;
use crate::scan::Found;

/// The command for a new file, if it was moved.
pub(super) fn command(disk: &impl Disk, others: &Files, path: &FilePath, text: &str) -> Option<Body> {
    let missing = others.tagged(Tag::Missing..=Tag::Missing).filter_map(|file| {
        let base = file.record.base().filter(|_| file.record.flight.is_none() && !has_followed(file, others))?;
        disk.stamp(&file.path).is_none().then(|| (file, base.clone()))
    });
    let (files, texts): (Vec<_>, Vec<_>) = missing.unzip();
    let is_certain = |at: &usize| texts[*at].is(text) || is_archive_of(path.as_str(), files[*at].path.as_str());
    let old = files[(0..files.len()).find(is_certain).or_else(|| moved::origin(text, &texts))?];
    let (change, from, path) = (old.record.change?, old.path.to_string(), path.to_string());
    if old.moved_to.is_none() {
        return Some(Body::MoveChange { change, path, from });
    }
    let conflict = NewConflict {
        block: None,
        class: ConflictClass::Structure,
        field: "place".to_owned(),
        base: Some(from),
        spec: Some(path),
        runtime: old.moved_to.clone(),
        settlement: None,
    };
    Some(Body::Edit {
        change,
        base: old.revision()?,
        mode: EditMode::Merge,
        ops: Vec::new(),
        conflicts: vec![conflict],
    })
}

/// The change, its old path and its winning path, if `body` comes from [`command`].
pub(super) fn of_command(body: &Body) -> Option<(RecordId, &str, &str)> {
    if let Body::MoveChange { change, path, from } = body {
        return Some((*change, from, path));
    }
    let Body::Edit { change, conflicts, .. } = body else { return None };
    let conflict = conflicts.first().filter(|conflict| conflict.block.is_none() && conflict.field == "place")?;
    Some((*change, conflict.base.as_deref()?, conflict.runtime.as_deref()?))
}

/// Whether a file was moved to the same path here as in the cluster, such as by a pull.
pub(super) fn has_followed(file: &File, others: &Files) -> bool {
    file.moved_to
        .as_deref()
        .and_then(|path| others.named(path))
        .is_some_and(|new| new.is_present && new.record.wrote.is_none())
}

/// Whether a missing file's text is in a newer file, or in OpenSpec's archive, which may not be synced.
pub(super) fn exists_elsewhere(disk: &impl Disk, file: &File, others: &Files) -> bool {
    let Some(base) = file.record.base() else { return false };
    let has_text = |path: &FilePath| matches!(disk.look(path), Found::Text(found) if base.is(&found.text));
    let is_newer =
        |other: &File| other.is_present && other.record.change.is_none_or(|change| change.0.revision() > base.revision);
    if others.iter().any(|other| is_newer(other) && has_text(&other.path)) {
        return true;
    }
    let (folder, name) = file.path.split();
    let Some((changes, change)) = folder.rsplit_once('/') else { return false };
    let entries = disk.entries(&format!("{changes}/archive")).unwrap_or_default();
    let mut archived = entries.iter().filter(|entry| entry.is_utf8 && entry.is_folder && is_dated(&entry.name, change));
    archived.any(|entry| {
        FilePath::parse(&format!("{changes}/archive/{}/{name}", entry.name)).is_ok_and(|path| has_text(&path))
    })
}

/// OpenSpec archives `changes/x/` as `changes/archive/DATE-x/`.
fn is_archive_of(new: &str, old: &str) -> bool {
    let Some((top, old)) = old.rsplit_once("changes/") else { return false };
    let new = new.strip_prefix(top).and_then(|new| new.strip_prefix("changes/archive/")?.split_once('/'));
    new.zip(old.split_once('/')).is_some_and(|(new, old)| new.1 == old.1 && is_dated(new.0, old.0))
}

fn is_dated(dated: &str, name: &str) -> bool {
    dated.strip_suffix(name).is_some_and(|date| date.is_empty() || date.ends_with('-'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_archived_change_is_known_by_its_name() {
        let old = "openspec/changes/add-login/tasks.md";
        assert!(is_archive_of("openspec/changes/archive/2026-01-02-add-login/tasks.md", old));
        assert!(is_archive_of("openspec/changes/archive/add-login/tasks.md", old));
        assert!(!is_archive_of("openspec/changes/archive/2026-01-02-login/tasks.md", old));
        assert!(!is_archive_of("openspec/changes/archive/2026-01-02-add-login/other.md", old));
        assert!(!is_archive_of("openspec/changes/login/tasks.md", "tasks.md"));
    }
}
