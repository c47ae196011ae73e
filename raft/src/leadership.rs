//! Waits for changes of the vote, the role, the leader or the membership.
//!
//! openraft's server metrics also change with every append, which is too often for the tasks that wait here.

use openraft::alias::WatchReceiverOf;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::Fatal;
use openraft::metrics::RaftServerMetrics;
use zyflow_storage::types::TypeConfig;

use crate::shared::Shared;

type Metrics = RaftServerMetrics<TypeConfig>;

/// A subscription to those changes.
pub(crate) struct Leadership {
    metrics: WatchReceiverOf<TypeConfig, Metrics>,
    seen: Metrics,
}

impl Shared {
    /// Subscribes to changes from now on.
    pub(crate) fn leadership(&self) -> Leadership {
        let mut metrics = self.raft.server_metrics();
        let seen = metrics.borrow_and_update().clone();
        Leadership { metrics, seen }
    }
}

impl Leadership {
    /// Waits for the next change, and fails if openraft has stopped. Cancel safe.
    pub(crate) async fn changed(&mut self) -> Result<(), Fatal<TypeConfig>> {
        loop {
            self.metrics.changed().await.map_err(|_closed| Fatal::Stopped)?;
            let current = self.metrics.borrow_and_update();
            self.seen.last_leader_contact = current.last_leader_contact;
            if self.seen != *current {
                self.seen = current.clone();
                return Ok(());
            }
        }
    }
}
