//! Data keys between nodes: which has which, and a new one for all of them. What a key is for, and where it is stored, is the holder's.
//!
//! Also here: a log and snapshots that are sealed under an old key, renewed so that the key can go.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;
use tokio::time::{Instant, timeout_at};
use zyflow_crypto::KeyId;
use zyflow_stdx::error_chain;
use zyflow_storage::types::NodeId;

use crate::consensus::Consensus;
use crate::network::peers::Lane;
use crate::network::proto;

/// How long a node may take to store a key.
pub(crate) const ANSWER_WITHIN: Duration = Duration::from_secs(5);

/// What a node asks another about data keys, or tells it.
#[derive(Clone, Debug, Default)]
pub struct KeysAsked {
    /// Keys to take over, sealed under one that the other node has; empty = none.
    pub given: Vec<u8>,
    /// The key to seal with from now on.
    pub activate: Option<KeyId>,
    /// Keys that the asking node lacks.
    pub wanted: Vec<KeyId>,
    /// A key that it has, for the answer.
    pub under: Option<KeyId>,
}

/// What a node says of its data keys.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeysHeld {
    /// Id and generation, whether the log needs it, and whether a snapshot does.
    pub keys: Vec<(KeyId, u32, bool, bool)>,
    /// The one that it seals with.
    pub active: Option<KeyId>,
    /// The one in its key file.
    pub of_file: Option<KeyId>,
    /// Those that were wanted, sealed; empty = none.
    pub given: Vec<u8>,
    /// Why it didn't do what was asked.
    pub refused: Option<String>,
}

/// Who has the data keys of a node.
pub trait KeyHolder: Send + Sync {
    /// Answers another node. May wait for the disk.
    fn answer(&self, asked: KeysAsked) -> KeysHeld;
}

impl Consensus {
    /// Lets other nodes ask this one for data keys.
    pub fn answer_for_keys(&self, holder: Arc<dyn KeyHolder>) {
        // The first one stays: a node has one.
        drop(self.inner.shared.keys.set(holder));
    }

    /// Everybody but this node who has a copy of the log: voters and learners, with their addresses.
    #[must_use]
    pub fn others(&self) -> Vec<(NodeId, String)> {
        let shared = &self.inner.shared;
        let status = shared.status();
        status.voters.into_iter().chain(status.learners).filter(|(node, _)| *node != shared.config.node_id).collect()
    }

    /// Asks another node about its data keys.
    ///
    /// # Errors
    /// Why there is no answer, for people.
    pub async fn ask_for_keys(&self, node: NodeId, address: &str, asked: KeysAsked) -> Result<KeysHeld, String> {
        let shared = &self.inner.shared;
        if let Some(reason) = shared.failure() {
            return Err(format!("this node has stopped calling its peers: {reason}"));
        }
        let mut client = shared.peers.client(node, address, Lane::Pulse);
        let request = proto::KeysRequest {
            from: shared.config.node_id,
            to: node,
            given: asked.given.into(),
            activate: asked.activate.map(|key| key.0),
            wanted: asked.wanted.iter().map(|key| key.0).collect(),
            under: asked.under.map_or(0, |key| key.0),
        };
        match timeout_at(Instant::now() + ANSWER_WITHIN, client.keys(request)).await {
            Ok(Ok(reply)) => Ok(held_of(reply.into_inner())),
            Ok(Err(status)) if status.code() == tonic::Code::Unimplemented => {
                Err("it runs an older release, which can't change its key".to_owned())
            }
            Ok(Err(status)) => {
                shared.peers.note_refusal(node, &status);
                Err(status.message().to_owned())
            }
            Err(_elapsed) => Err("it doesn't answer".to_owned()),
        }
    }

    /// The data keys that the snapshots of this node are sealed under. Blocks.
    ///
    /// # Errors
    /// Why they can't be read, for people.
    pub fn keys_of_snapshots(&self) -> Result<BTreeSet<KeyId>, String> {
        self.inner.shared.snapshots.keys().map_err(|error| error_chain(&error))
    }

    /// Has a snapshot under the data key `active` take the place of the older ones and of the log up to `last`, as soon as nobody needs that: what
    /// is sealed under older keys goes. `None` ends it.
    pub async fn renew_log(&self, last: Option<u64>, active: KeyId) {
        let shared = &self.inner.shared;
        shared.renewing.keys.store(last.unwrap_or(0), Ordering::Relaxed);
        let Some(last) = last else { return };
        let covered = shared.raft.metrics().borrow_watched().snapshot.map_or(0, |id| id.index);
        let snapshots = shared.snapshots.clone();
        let kept = tokio::task::spawn_blocking(move || snapshots.keep_under(active)).await;
        let is_there = match kept {
            Ok(Ok(is_there)) => is_there,
            Ok(Err(error)) => return tracing::warn!(reason = error_chain(&error), "older snapshots can't be deleted"),
            Err(error) => return tracing::warn!(%error, "older snapshots can't be deleted"),
        };
        if !(is_there && covered >= last)
            && let Err(error) = shared.raft.trigger().snapshot().await
        {
            tracing::debug!(%error, "no snapshot is built: consensus has ended");
        }
    }
}

pub(crate) fn asked_of(message: proto::KeysRequest) -> KeysAsked {
    KeysAsked {
        given: message.given.into(),
        activate: message.activate.map(KeyId),
        wanted: message.wanted.into_iter().map(KeyId).collect(),
        under: Some(KeyId(message.under)),
    }
}

pub(crate) fn reply_of(held: KeysHeld) -> proto::KeysReply {
    let key = |(id, generation, in_log, in_snapshot): (KeyId, u32, bool, bool)| proto::HeldKey {
        id: id.0,
        generation,
        in_log,
        in_snapshot,
    };
    proto::KeysReply {
        keys: held.keys.into_iter().map(key).collect(),
        active: held.active.map_or(0, |key| key.0),
        of_file: held.of_file.map_or(0, |key| key.0),
        given: held.given.into(),
        refused: held.refused.unwrap_or_default(),
    }
}

fn held_of(reply: proto::KeysReply) -> KeysHeld {
    let key = |key: proto::HeldKey| (KeyId(key.id), key.generation, key.in_log, key.in_snapshot);
    KeysHeld {
        keys: reply.keys.into_iter().map(key).collect(),
        active: Some(KeyId(reply.active)),
        of_file: Some(KeyId(reply.of_file)),
        given: reply.given.into(),
        refused: (!reply.refused.is_empty()).then_some(reply.refused),
    }
}
