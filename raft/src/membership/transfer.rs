//! Who leads: leadership is transferred to a voter that is named.

use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;
use tokio::time::{Instant, timeout_at};
use zyflow_storage::types::{NodeId, TypeConfig};

use crate::consensus::Consensus;
use crate::error::MembershipError;
use crate::shared::{Route, Shared};

/// A transfer that came to nothing is tried again after this: longer than an election takes.
const TRANSFER_RETRY: Duration = Duration::from_secs(3);

/// How often a leader checks whether the target has responded.
const RESPONSE_POLL: Duration = Duration::from_millis(5);

impl Consensus {
    /// Hands leadership to another voter and waits until it leads. Leader only. While it is under way no command is
    /// accepted; those that wait go to the new leader.
    ///
    /// # Errors
    /// This node doesn't lead, `to` is no voter or couldn't write though this node can, or it doesn't lead by the deadline.
    pub async fn transfer_leader(&self, to: NodeId, deadline: Instant) -> Result<(), MembershipError> {
        let shared = &self.inner.shared;
        if shared.route() == Route::Here && shared.hindrance().is_none() && shared.is_hindered(to) {
            // It would hand over again at once.
            let reason =
                format!("node {to} couldn't write: its disk is nearly full, or its clock is ahead of the others'");
            return Err(MembershipError::Refused(reason));
        }
        shared.transfer_leader(to, deadline).await
    }
}

impl Shared {
    pub(crate) async fn transfer_leader(&self, to: NodeId, deadline: Instant) -> Result<(), MembershipError> {
        if self.route() != Route::Here {
            return Err(MembershipError::NotLeader { leader: self.status().leader });
        }
        if !self.voters().contains(&to) {
            return Err(MembershipError::NotA { node: to, role: "voter" });
        }
        if to == self.config.node_id {
            return Ok(());
        }
        let late = || MembershipError::DeadlineExceeded { what: "the transfer of leadership" };
        let fatal = |error: openraft::errors::Fatal<TypeConfig>| MembershipError::Fatal(error.to_string());
        // A leader can't take a transfer back, so the target must first show that it is alive.
        let asked = Instant::now();
        self.raft.trigger().heartbeat().await.map_err(fatal)?;
        while !self.peers.responses.lock().has_responded_since(to, asked) {
            if asked.elapsed() > self.quorum_timeout() || Instant::now() >= deadline {
                return Err(MembershipError::Refused(format!("node {to} does not respond; the leader is unchanged")));
            }
            tokio::time::sleep(RESPONSE_POLL).await;
        }
        timeout_at(deadline, self.caught_up(to)).await.map_err(|_elapsed| late())??;
        loop {
            self.raft.trigger().transfer_leader(to).await.map_err(fatal)?;
            let until = deadline.min(Instant::now() + TRANSFER_RETRY);
            match timeout_at(until, self.led_by_another()).await {
                Ok(leader) => {
                    let leader = leader?;
                    let other = || MembershipError::Refused(format!("node {leader} won the election, not node {to}"));
                    return if leader == to { Ok(()) } else { Err(other()) };
                }
                Err(_elapsed) if Instant::now() >= deadline => return Err(late()),
                // Nobody leads yet, or this node again.
                Err(_elapsed) => {}
            }
        }
    }

    /// Waits until `node` has all that this leader's log had a moment ago.
    pub(crate) async fn caught_up(&self, node: NodeId) -> Result<(), MembershipError> {
        let mut metrics = self.raft.metrics();
        let wanted = metrics.borrow_watched().last_log_index;
        loop {
            let matched = {
                let now = metrics.borrow_and_update();
                let replication =
                    now.replication.as_ref().ok_or(MembershipError::NotLeader { leader: now.current_leader })?;
                replication.get(&node).copied().flatten().map(|id| id.index)
            };
            if matched >= wanted {
                return Ok(());
            }
            stopped(metrics.changed().await)?;
        }
    }

    /// Waits until this node follows another one.
    async fn led_by_another(&self) -> Result<NodeId, MembershipError> {
        let mut metrics = self.raft.server_metrics();
        loop {
            let leader = metrics.borrow_and_update().current_leader;
            if let Some(leader) = leader
                && leader != self.config.node_id
            {
                return Ok(leader);
            }
            stopped(metrics.changed().await)?;
        }
    }
}

fn stopped<E>(changed: Result<(), E>) -> Result<(), MembershipError> {
    changed.map_err(|_| MembershipError::Fatal("consensus stopped".to_owned()))
}
