//! Finds a version in the cluster's history for a file that has no usable one: after a restore, or in a new clone.

use zyflow_machine::id::Revision;
use zyflow_spec::{BlockKind, align, parse};

use super::file::File;
use super::history::text_at;
use crate::base::Record;
use crate::cluster::{Cluster, ClusterError, Undone};
use crate::git::Repository;
use crate::reconcile::{By, Side, Take, Version};
use crate::scan::Scanned;

/// If a restore has undone a file's versions, replaces them by the backup's text, so that all later work is an edit
/// again. Earlier versions go too, or a reopened task would look like an outdated copy. Returns whether it did.
pub(super) fn after_restore(cluster: &impl Cluster, record: &mut Record) -> Result<bool, ClusterError> {
    let is_undone = |revision: Revision, restore: &Undone| restore.cut < revision && revision < restore.at;
    let texts =
        || record.versions.iter().map(|version| &version.text).chain(record.intent.iter().map(|intent| &intent.text));
    let restores =
        cluster.undone()?.into_iter().filter(|restore| texts().any(|text| is_undone(text.revision, restore)));
    let Some(restore) = restores.max_by_key(|restore| restore.at) else { return Ok(false) };
    let text = record.change.map_or(Ok(None), |change| text_at(cluster, change, restore.cut))?;
    tracing::info!(path = record.path, cut = %restore.cut, is_in_backup = text.is_some(), "a restore undid the merge base");
    record.intent.take_if(|intent| is_undone(intent.text.revision, &restore));
    record.change.take_if(|_| text.is_none());
    record.versions = text.map(|text| Version { text, by: By::Found }).into_iter().collect();
    Ok(true)
}

/// Whether a file's newest version is a backup's text.
pub(super) fn is_at_backup(cluster: &impl Cluster, file: &File) -> bool {
    cluster.undone().unwrap_or_default().iter().any(|restore| Some(restore.cut) == file.revision())
}

/// In a folder that has replaced the synced one, a past text of the cluster is outdated, not an edit.
pub(super) fn in_replaced_folder(
    cluster: &impl Cluster,
    file: &mut File,
    side: &Side,
    local: &str,
) -> Result<(), ClusterError> {
    if let (Side::Live { change, text }, None) = (side, file.record.agreed())
        && !text.is(local)
        && let Some(past) = file.history.search(cluster, *change, &[], local)?
    {
        file.learn(*change, past);
    }
    Ok(())
}

/// A committed file needs no `--take`, as git has its text. `None` if it is modified, or seems to be another plan.
pub(super) fn take_for_committed(
    cluster: &impl Cluster,
    git: &mut impl Repository,
    file: &mut File,
    side: &Side,
    scanned: &Scanned,
) -> Option<Take> {
    let Side::Live { change, text } = side else { return None };
    if text.is(&scanned.text) || git.is_clean(&file.path, &scanned.bytes) != Ok(Some(true)) {
        return None;
    }
    if file.history.search(cluster, *change, &[], &scanned.text).ok()?.is_some() {
        return Some(Take::Cluster);
    }
    let local = parse(&scanned.text);
    let tasks =
        align(&text.blocks, &local).into_iter().zip(&local.blocks).filter(|(_, block)| block.kind == BlockKind::Task);
    let (shared, own): (Vec<_>, Vec<_>) = tasks.partition(|(id, block)| {
        text.blocks.iter().any(|line| Some(line.id) == *id && line.block.plain_title() == block.plain_title())
    });
    (shared.len() >= own.len()).then_some(Take::Merge)
}
