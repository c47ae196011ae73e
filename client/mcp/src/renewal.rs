//! Renews the claims of a running server, so that they end only when it does.

use std::time::Duration;

use zyflow_ops::queue::{Claimed, Lease};
use zyflow_ops::{Id, queue};
use zyflow_sdk::Exit;

use crate::Server;

/// Renewals during one lease. All but the last may fail without losing the claim.
const RENEWALS_PER_LEASE: u64 = 4;

impl Server {
    /// Renews the claims that this server has made or resumed. Never returns.
    pub async fn renew_claims(&self) {
        loop {
            tokio::time::sleep(Duration::from_millis(self.lease_ms.div_ceil(RENEWALS_PER_LEASE))).await;
            let claims = self.claims.lock().clone();
            let Some(caller) = (!claims.is_empty()).then(|| (self.connect)().ok()).flatten() else { continue };
            for (task, id) in claims {
                let lease = Lease { claim_id: Some(id), ..self.lease() };
                let renewed = Box::pin(queue::claim(&caller, &Id(task).into(), &lease, None)).await;
                if renewed.is_err_and(|failure| failure.code.exit() != Exit::Unavailable) {
                    self.claims.lock().retain(|other, other_id| (*other, *other_id) != (task, id));
                }
            }
        }
    }

    pub(crate) fn lease(&self) -> Lease {
        Lease { duration_ms: self.lease_ms, ..Lease::default() }
    }

    pub(crate) fn start_renewing(&self, claimed: &Claimed) {
        self.claims.lock().extend(claimed.claims.iter().map(|(task, id)| (task.0, *id)));
    }

    pub(crate) fn stop_renewing(&self, task: Id) {
        self.claims.lock().remove(&task.0);
    }
}
