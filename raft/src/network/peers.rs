//! Connections to the other nodes, when each was last heard, and what it said of itself: its clock, its room, its majority.
//!
//! A connection is made when it is first used, kept, and made again after it broke; between attempts openraft and the
//! forwarder wait. HTTP/2 keep-alive finds out within seconds when a peer is gone without a word.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;
use tonic::Status;
use tonic::transport::{Channel, Endpoint, Uri};
use tracing::{error, warn};
use zyflow_storage::types::{NodeId, Vote};

use super::distance::Distances;
use super::gate;
use super::outages::Outages;
use super::pacing::Committed;
use super::proto::AppendRequest;
use super::proto::peer_client::PeerClient;
use super::quorum::Responses;
use super::wire::MESSAGE_BYTES_MAX;
use crate::clock::{Clock, PeerClocks};
use crate::error::Reach;
use crate::levels::Levels;
use crate::log::LogWatch;
use crate::lost_data::{self, LogEnds};
use crate::metrics::Counters;
use crate::net::Net;
use crate::seldom::Seldom;

/// How often a silent connection is asked whether it lives.
pub(crate) const KEEP_ALIVE: Duration = Duration::from_secs(1);
/// How long it may take to say so.
pub(crate) const KEEP_ALIVE_TIMEOUT: Duration = Duration::from_secs(2);
/// Flow control of one stream: several full append messages, so that the pipeline is never the window's.
pub(crate) const STREAM_WINDOW_BYTES: u32 = 4 << 20;
/// Flow control of one connection: several such streams.
pub(crate) const CONNECTION_WINDOW_BYTES: u32 = 16 << 20;
/// A voter counts as reachable while it was heard this lately: longer than the longest election timeout, in which every
/// campaigning node calls every other.
const REACHABLE_AGE_MAX: Duration = Duration::from_secs(2);

/// The least time from a failed attempt to connect to the next one. Calls pile up behind an attempt that hangs, and each of them makes its own
/// afterwards. Far shorter than the time between two heartbeats, so that they are worked off.
const RECONNECT_PAUSE: Duration = Duration::from_millis(10);

/// Connections that don't wait for each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Lane {
    /// Entries and forwarded commands.
    Bulk,
    /// Heartbeats, votes, barriers: small, and late is as bad as lost.
    Pulse,
    /// Snapshots.
    Snapshot,
}

/// What is known of a follower's disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Room {
    /// It has answered no append lately.
    Unheard,
    /// It is of a release that doesn't say.
    Untold,
    /// Too little for writes, should it lead.
    Low,
    /// It could take writes.
    Enough,
}

/// One per node.
pub(crate) struct Peers {
    pub(crate) own: NodeId,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) clocks: PeerClocks,
    pub(crate) committed: Committed,
    pub(crate) responses: Mutex<Responses>,
    /// Why the leader, which may be this node, can't commit writes.
    pub(crate) leader_obstacle: Mutex<Option<String>>,
    pub(crate) levels: Levels,
    pub(crate) log_ends: LogEnds,
    log: Arc<dyn LogWatch>,
    /// Members whose losses were logged lately.
    logged: Seldom,
    pub(crate) counters: Arc<Counters>,
    pub(crate) distances: Distances,
    pub(crate) outages: Outages,
    net: Arc<dyn Net>,
    channels: Mutex<BTreeMap<(NodeId, Lane), (String, Channel)>>,
    heard: Mutex<BTreeMap<NodeId, Instant>>,
    /// Whether each has room for writes, and when it was heard; `None`: it is of a release that doesn't say.
    room: Mutex<BTreeMap<NodeId, (Option<bool>, Instant)>>,
    /// When a majority last answered each that leads, as far as it says so; this node's own too, while it leads.
    quorum_acked: Mutex<BTreeMap<NodeId, Instant>>,
    /// Told when a node answers again that had left a heartbeat of this one unanswered.
    pub(crate) returned: Notify,
    /// Where the members are, by the newest membership: openraft keeps calling a member of long standing where it used to be.
    addresses: Mutex<BTreeMap<NodeId, String>>,
    /// Why this node serves nothing any more though its process stays, see [`crate::shared::Shared::failure`].
    out_of_service: watch::Sender<Option<Arc<str>>>,
}

impl Peers {
    pub(crate) fn new(
        own: NodeId,
        net: Arc<dyn Net>,
        clock: Arc<dyn Clock>,
        counters: Arc<Counters>,
        distances: Distances,
        log: Arc<dyn LogWatch>,
        out_of_service: watch::Sender<Option<Arc<str>>>,
    ) -> Self {
        Self {
            own,
            clock,
            clocks: PeerClocks::default(),
            committed: Committed::default(),
            responses: Mutex::default(),
            leader_obstacle: Mutex::default(),
            levels: Levels::default(),
            log_ends: LogEnds::default(),
            log,
            logged: Seldom::default(),
            counters,
            distances,
            outages: Outages::default(),
            net,
            channels: Mutex::new(BTreeMap::new()),
            heard: Mutex::new(BTreeMap::new()),
            room: Mutex::new(BTreeMap::new()),
            quorum_acked: Mutex::new(BTreeMap::new()),
            returned: Notify::new(),
            addresses: Mutex::new(BTreeMap::new()),
            out_of_service,
        }
    }

    /// Notes where the members are now.
    pub(crate) fn learn_addresses(&self, addresses: BTreeMap<NodeId, String>) {
        *self.addresses.lock() = addresses;
    }

    /// A client of that node, at its newest address, else at this one; cheap. An address that changed makes a new connection.
    pub(crate) fn client(&self, node: NodeId, address: &str, lane: Lane) -> PeerClient<Channel> {
        let newest = self.addresses.lock().get(&node).cloned();
        let address = newest.as_deref().unwrap_or(address);
        let mut channels = self.channels.lock();
        let known = channels.get(&(node, lane)).filter(|(at, _)| at == address).map(|(_, channel)| channel.clone());
        let channel = known.unwrap_or_else(|| {
            let channel = connect_lazily(Arc::clone(&self.net), node, address.to_owned());
            channels.insert((node, lane), (address.to_owned(), channel.clone()));
            channel
        });
        PeerClient::new(channel)
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX)
    }

    /// Notes that a node said something.
    pub(crate) fn hear(&self, node: NodeId) {
        self.heard.lock().insert(node, Instant::now());
    }

    /// Notes what a leader says of itself in an append.
    pub(crate) fn hear_leader(&self, node: NodeId, append: &AppendRequest) {
        self.hear_clock(node, append.clock_ms);
        let silence = append.quorum_silence_ms.map(Duration::from_millis);
        self.note_quorum(node, silence.and_then(|silence| Instant::now().checked_sub(silence)));
        self.leader_obstacle.lock().clone_from(&append.write_obstacle);
        if let Some(round_trip) = append.round_trip_ms {
            self.distances.adopt(node, Duration::from_millis(round_trip));
        }
    }

    /// Notes what a follower says of itself in the answer to an append.
    pub(crate) fn hear_follower(&self, node: NodeId, clock_ms: u64, has_room: Option<bool>) {
        self.hear_clock(node, clock_ms);
        self.responses.lock().record(node, Instant::now());
        self.room.lock().insert(node, (has_room, Instant::now()));
    }

    fn hear_clock(&self, node: NodeId, clock_ms: u64) {
        self.hear(node);
        self.clocks.hear(node, clock_ms, Instant::now());
    }

    /// What a follower said lately of its disk.
    pub(crate) fn room(&self, node: NodeId) -> Room {
        let room = self.room.lock();
        match room.get(&node).filter(|(_, heard)| heard.elapsed() <= REACHABLE_AGE_MAX) {
            None => Room::Unheard,
            Some((None, _)) => Room::Untold,
            Some((Some(false), _)) => Room::Low,
            Some((Some(true), _)) => Room::Enough,
        }
    }

    /// Notes up to where this node, which leads, knows the log to be committed, for a member and for itself.
    pub(crate) fn note_commit(&self, node: NodeId, vote: &Vote, committed: u64) {
        self.log_ends.commit(node, vote, committed);
        let durable = *self.log.durable_watermark().borrow();
        if let Some(durable) = durable {
            self.log_ends.note(self.own, durable.min(committed));
        }
    }

    /// Notes when a majority last answered a node that leads; `None`: it doesn't lead, or doesn't say.
    pub(crate) fn note_quorum(&self, node: NodeId, acked: Option<Instant>) {
        let mut known = self.quorum_acked.lock();
        match acked {
            Some(acked) => known.insert(node, acked),
            None => known.remove(&node),
        };
    }

    /// How long no majority has answered a node that leads; `None`: it doesn't say.
    pub(crate) fn quorum_silence(&self, node: NodeId) -> Option<Duration> {
        self.quorum_acked.lock().get(&node).map(Instant::elapsed)
    }

    /// How long ago a node was heard.
    pub(crate) fn silence(&self, node: NodeId) -> Option<Duration> {
        let heard = self.heard.lock();
        heard.get(&node).map(Instant::elapsed)
    }

    /// Which of the voters were heard lately. This node hears itself.
    pub(crate) fn reach(&self, voters: BTreeSet<NodeId>) -> Reach {
        let recent = |voter: &NodeId| {
            *voter == self.own || self.silence(*voter).is_some_and(|silence| silence <= REACHABLE_AGE_MAX)
        };
        Reach { reachable: voters.iter().copied().filter(recent).collect(), voters }
    }

    /// Looks at what a peer refused a call with: it may say that this node was removed. Nobody else tells it, since its leader stops
    /// calling it.
    pub(crate) fn note_refusal(&self, peer: NodeId, status: &Status) {
        if !gate::says_removed(status) {
            return;
        }
        let reason = format!("it was removed from the cluster, says node {peer}; stop it, its id is never used again");
        if lost_data::leave_service(&self.out_of_service, &reason) {
            error!(peer, reason, "this node has stopped serving and voting");
        }
    }

    /// Looks at what a member refused an append with: it may say that it has lost its data.
    pub(crate) fn note_loss(&self, node: NodeId, status: &Status) {
        if lost_data::is_loss(status) && self.logged.is_due(&node.to_string(), Instant::now()) {
            warn!(node, reason = status.message(), "a member is ignored");
        }
    }

    /// The role that this node's certificate had when it was last connected to.
    pub(crate) fn role(&self, node: NodeId) -> Option<zyflow_crypto::Role> {
        self.net.role(node)
    }

    /// Milliseconds since 1970 on this node's wall clock.
    pub(crate) fn now_ms(&self) -> u64 {
        self.clock.now_ms()
    }
}

/// The URI is never resolved: the connector knows the address. It only becomes the `:authority` of requests.
fn connect_lazily(net: Arc<dyn Net>, node: NodeId, address: String) -> Channel {
    let failed_at: Arc<Mutex<Option<Instant>>> = Arc::default();
    Endpoint::from_static("http://node.zyflow.internal")
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .http2_keep_alive_interval(KEEP_ALIVE)
        .keep_alive_timeout(KEEP_ALIVE_TIMEOUT)
        .keep_alive_while_idle(true)
        .connect_with_connector_lazy(tower::service_fn(move |_: Uri| {
            let (net, address, failed_at) = (Arc::clone(&net), address.clone(), Arc::clone(&failed_at));
            async move {
                let failed = *failed_at.lock();
                if let Some(failed) = failed.filter(|failed| failed.elapsed() < RECONNECT_PAUSE) {
                    tokio::time::sleep_until(failed + RECONNECT_PAUSE).await;
                }
                let connected = net.connect(node, address).await;
                *failed_at.lock() = connected.is_err().then(Instant::now);
                connected.map(TokioIo::new)
            }
        }))
}
