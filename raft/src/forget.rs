//! What was forgotten has to go from the log and from older snapshots too: a new snapshot takes their place, on every node by itself.

use std::sync::atomic::{AtomicU64, Ordering};

use openraft::async_runtime::watch::WatchReceiver;
use zyflow_machine::id::Revision;
use zyflow_stdx::error_chain;

use crate::consensus::Consensus;

/// Up to which entry the log shall go as soon as it can; 0 = none of it.
#[derive(Debug, Default)]
pub(crate) struct Renewing {
    /// For old data keys.
    pub(crate) keys: AtomicU64,
    /// For what was forgotten.
    pub(crate) forgotten: AtomicU64,
}

impl Renewing {
    pub(crate) fn up_to(&self) -> u64 {
        self.keys.load(Ordering::Relaxed).max(self.forgotten.load(Ordering::Relaxed))
    }
}

impl Consensus {
    /// Has the log up to an entry, and the snapshots of before it, go as soon as a snapshot covers it. Says whether they are gone. To be asked again
    /// until they are.
    ///
    /// # Errors
    /// Why older snapshots can't be deleted, for people.
    pub async fn renew_since(&self, at: Revision) -> Result<bool, String> {
        let shared = &self.inner.shared;
        let (covered, purged) = {
            let metrics = shared.raft.metrics();
            let metrics = metrics.borrow_watched();
            (metrics.snapshot.map_or(0, |id| id.index), metrics.purged.map_or(0, |id| id.index))
        };
        let snapshots = shared.snapshots.clone();
        let kept = tokio::task::spawn_blocking(move || snapshots.keep_since(at.0)).await;
        let are_gone = kept.map_err(|error| error.to_string())?.map_err(|error| error_chain(&error))?;
        let is_done = are_gone && purged >= at.0;
        shared.renewing.forgotten.store(if is_done { 0 } else { at.0 }, Ordering::Relaxed);
        if covered < at.0
            && !is_done
            && let Err(error) = shared.raft.trigger().snapshot().await
        {
            tracing::debug!(%error, "no snapshot is built: consensus has ended");
        }
        Ok(is_done)
    }
}
