//! Writes the cluster's text to a file, or removes the file. The intent is stored before the write, and the new
//! version after it, so that a restart can tell which text a later save was made from.

use std::io;

use tokio::time::Instant;
use zyflow_spec::encode;

use super::components::Components;
use super::env::Env;
use super::file::File;
use super::host::{Disk, Host};
use super::wait::Wait;
use crate::base::{Intent, StateStore};
use crate::cluster::Cluster;
use crate::path::FilePath;
use crate::reconcile::By;
use crate::scan::Scanned;
use crate::write::{WriteError, Written};

pub(super) fn write(
    shared: &mut Components<impl Cluster, impl Host>,
    file: &mut File,
    scanned: Option<&Scanned>,
    intent: Intent,
    now: Instant,
) -> Result<(), Wait> {
    let bytes = encode(&intent.text.text(), scanned.map(|scanned| scanned.encoding).unwrap_or_default());
    file.record.intent = Some(intent);
    let saved = shared.state.save(file);
    let Intent { change, text } = file.record.intent.take().expect("invariant: it was just set");
    saved?;
    if let Some(reason) = shared.gate.obstacle(&mut shared.env, &shared.state.binding) {
        return Err(Wait::Retry(reason));
    }
    let written = match scanned {
        Some(scanned) => shared.env.disk.replace(&file.path, scanned, &bytes)?,
        None => create(&shared.env.disk, &shared.state.store, &file.path, &bytes)?,
    };
    keep_replaced(shared, file, scanned, written, now)?;
    if let Some(since) = file.revision() {
        shared.env.cluster.wrote(change, since);
    }
    tracing::debug!(path = file.path.as_str(), "file was written");
    let digest = blake3::hash(&bytes).into();
    (file.record.wrote, file.is_present) = (Some(digest), true);
    file.record.add_version(change, text, By::Us);
    file.revert_loop.written();
    shared.modified.on_change(&file.path);
    shared.deletions.cancel(&file.path);
    let saved = shared.state.save_synced(file);
    file.capture.record_write(shared.env.disk.stamp(&file.path), digest);
    saved
}

pub(super) fn remove(
    shared: &mut Components<impl Cluster, impl Host>,
    file: &mut File,
    scanned: &Scanned,
    now: Instant,
) -> Result<(), Wait> {
    let written = shared.env.disk.remove(&file.path, scanned)?;
    keep_replaced(shared, file, Some(scanned), written, now)?;
    tracing::info!(path = file.path.as_str(), "file was removed, as its change is deleted or moved");
    shared.modified.on_removal(&file.path);
    if let Err(error) = remove_created_folders(&mut shared.env, &shared.state.store, &file.path) {
        tracing::debug!(path = file.path.as_str(), %error, "cannot remove an empty folder");
    }
    file.progress.schedule(now);
    shared.state.remove(file)
}

fn keep_replaced(
    shared: &mut Components<impl Cluster, impl Host>,
    file: &mut File,
    scanned: Option<&Scanned>,
    written: Written,
    now: Instant,
) -> Result<(), Wait> {
    let (name, merged_digest) = match written {
        Written::Changed => return Err(Wait::Until(now)),
        Written::Done { kept: None } => return Ok(()),
        Written::Done { kept: Some(name) } => (name, scanned.map(|scanned| scanned.digest)),
        Written::Displaced { kept } => {
            file.progress.schedule(now);
            (kept, None)
        }
    };
    shared.replaced.add(&shared.env.disk, &file.path, &name, file.record.base().cloned(), merged_digest, now);
    Ok(())
}

fn create(disk: &impl Disk, store: &impl StateStore, path: &FilePath, bytes: &[u8]) -> Result<Written, WriteError> {
    for folder in disk.make_folder(path)? {
        if let Err(error) = store.remember_made(&folder) {
            tracing::warn!(folder = folder.path, %error, "cannot record a new folder, so it won't be removed with its file");
        }
    }
    disk.create(path, bytes)
}

/// Removes the empty folders above a file that were created for one. The user's folders stay.
fn remove_created_folders(
    env: &mut Env<impl Cluster, impl Host>,
    store: &impl StateStore,
    path: &FilePath,
) -> io::Result<()> {
    for (end, _) in path.as_str().rmatch_indices('/') {
        let folder = &path.as_str()[..end];
        let created = store.made_folder(folder).map_err(io::Error::other)?;
        if !created.map_or(Ok(false), |created| env.disk.remove_folder(&created))? {
            break;
        }
        env.disk.forget(&env.config.root.join(folder));
        store.forget_made(folder).map_err(io::Error::other)?;
    }
    Ok(())
}
