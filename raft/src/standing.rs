//! How a node stands, as others may ask: also one that is in no cluster yet.

use std::sync::atomic::Ordering;

use tokio::time::{Instant, timeout_at};
use zyflow_machine::id::Revision;
use zyflow_storage::types::NodeId;

use crate::consensus::Consensus;
use crate::keys::ANSWER_WITHIN;
use crate::network::peers::Lane;
use crate::network::proto;
use crate::shared::Shared;

/// How a node stands.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Standing {
    /// What it has applied; 0 = it has begun in no cluster yet.
    pub applied: Revision,
    /// Whether it still has a text somewhere that was forgotten.
    pub is_forgetting: bool,
    /// What it waits for with that.
    pub waits_for: String,
    /// Where clients reach it.
    pub api: String,
}

impl Shared {
    pub(crate) fn standing(&self) -> Standing {
        let is_forgetting =
            !self.tables.forgetting().0.is_empty() || self.renewing.forgotten.load(Ordering::Relaxed) > 0;
        let waits_for = self.waits_for.lock().clone();
        Standing { applied: *self.tables.applied().borrow(), is_forgetting, waits_for, api: self.config.api.clone() }
    }
}

impl Consensus {
    /// How this node stands.
    #[must_use]
    pub fn standing(&self) -> Standing {
        self.inner.shared.standing()
    }

    /// What this node waits for before it has forgotten everything, for people; empty = nothing.
    pub fn say_what_is_waited_for(&self, reason: String) {
        *self.inner.shared.waits_for.lock() = reason;
    }

    /// Asks another node how it stands.
    ///
    /// # Errors
    /// Why there is no answer, for people.
    pub async fn standing_of(&self, node: NodeId, address: &str) -> Result<Standing, String> {
        let shared = &self.inner.shared;
        if let Some(reason) = shared.failure() {
            return Err(format!("this node has stopped calling its peers: {reason}"));
        }
        let mut client = shared.peers.client(node, address, Lane::Pulse);
        let request = proto::StandingRequest { from: shared.config.node_id, to: node };
        match timeout_at(Instant::now() + ANSWER_WITHIN, client.standing(request)).await {
            Ok(Ok(reply)) => {
                let proto::StandingReply { applied, is_forgetting, api_address, waits_for } = reply.into_inner();
                Ok(Standing { applied: Revision(applied), is_forgetting, waits_for, api: api_address })
            }
            Ok(Err(status)) => {
                shared.peers.note_refusal(node, &status);
                Err(status.message().to_owned())
            }
            Err(_elapsed) => Err("it doesn't answer".to_owned()),
        }
    }
}
