//! The calling side: what openraft asks of a peer, over the protocol.
//!
//! openraft's own defaults for three of these calls compile and do nothing (pre-vote grants always, appends go one by one,
//! leadership can't be handed over); all three are implemented here. A transport error is never an answer: in particular it
//! is no granted pre-vote, or a node that is cut off would elect itself term after term.

use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream::{BoxStream, Stream, StreamExt};
use openraft::RaftNetworkFactory;
use openraft::RaftNetworkV2;
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::RPCOption;
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse,
    VoteRequest, VoteResponse,
};
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};
use tonic::transport::Channel;
use tonic::{Request, Response, Status, Streaming};
use tracing::debug;
use zyflow_stdx::error_chain;
use zyflow_storage::types::{NodeId, NodeInfo, TypeConfig, Vote};

use super::distance::ANSWER_MAX;
use super::pacing::Pacing;
use super::peers::{Lane, Peers};
use super::proto;
use super::proto::peer_client::PeerClient;
use super::snapshot;
use super::wire::{self, Ends, WireError};
use crate::applier::{Snapshot, SnapshotFile};
use crate::config::millis;

/// How long an append may go unanswered before its stream is given up: many times the slowest sync of a healthy disk, and
/// less than anybody wants to wait for a half-dead peer.
const APPEND_ANSWER_DEADLINE: Duration = Duration::from_secs(3);

/// A voter syncs twice before it responds, and may first have to finish other writes.
const VOTE_ANSWER_DEADLINE: Duration = Duration::from_secs(20);

/// How long heartbeats for reads share one stream. The next one passes the peer's gate anew, and goes to its newest address.
const BEATS_SHARED: Duration = Duration::from_millis(100);

/// Makes a [`Link`] for each thing that openraft wants from a peer.
pub(crate) struct Links {
    pub(crate) peers: Arc<Peers>,
}

impl Links {
    fn link(&self, target: NodeId, node: &NodeInfo, lane: Lane) -> Link {
        Link {
            peers: Arc::clone(&self.peers),
            target,
            address: node.address.clone(),
            lane,
            is_silent: false,
            last_beat: None,
            beats: None,
        }
    }
}

impl RaftNetworkFactory<TypeConfig> for Links {
    type Network = Link;

    async fn new_client(&mut self, target: NodeId, node: &NodeInfo) -> Link {
        self.link(target, node, Lane::Bulk)
    }

    async fn new_heartbeat_client(&mut self, target: NodeId, node: &NodeInfo) -> Link {
        self.link(target, node, Lane::Pulse)
    }

    async fn new_snapshot_client(&mut self, target: NodeId, node: &NodeInfo) -> Link {
        self.link(target, node, Lane::Snapshot)
    }
}

/// One peer, as openraft calls it.
pub(crate) struct Link {
    peers: Arc<Peers>,
    target: NodeId,
    address: String,
    lane: Lane,
    /// It left the last heartbeat unanswered.
    is_silent: bool,
    /// When the last heartbeat was sent. Only reads cause heartbeats in quick succession.
    last_beat: Option<Instant>,
    beats: Option<Beats>,
}

impl Link {
    fn ends(&self) -> Ends {
        Ends { from: self.peers.own, to: self.target }
    }

    fn client(&self, lane: Lane) -> PeerClient<Channel> {
        self.peers.client(self.target, &self.address, lane)
    }

    /// Waits for the response to a call that needs no disk write, and measures the round trip.
    async fn ping<T>(
        &mut self,
        call: impl Future<Output = Result<T, RPCError<TypeConfig>>>,
    ) -> Result<T, RPCError<TypeConfig>> {
        let begun = Instant::now();
        let response = self.call(ANSWER_MAX, call).await?;
        self.peers.distances.hear(self.target, begun.elapsed(), Instant::now());
        Ok(response)
    }

    /// Waits for the response to a call. openraft accepts late responses, so `limit` only bounds the calls in flight.
    async fn call<T>(
        &mut self,
        limit: Duration,
        call: impl Future<Output = Result<T, RPCError<TypeConfig>>>,
    ) -> Result<T, RPCError<TypeConfig>> {
        let target = self.target;
        let answer = timeout(limit, call).await.unwrap_or_else(|_elapsed| {
            Err(RPCError::Network(NetworkError::from_string(format!("node {target} did not answer in {limit:?}"))))
        });
        match &answer {
            Ok(_) => self.peers.outages.note_answer(target),
            Err(error) => self.peers.outages.note_silence(target, error),
        }
        answer
    }

    /// What a peer answered.
    fn hear<T>(peers: &Peers, target: NodeId, answer: Result<Response<T>, Status>) -> Result<T, RPCError<TypeConfig>> {
        match answer {
            Ok(response) => {
                peers.hear(target);
                peers.responses.lock().record(target, Instant::now());
                Ok(response.into_inner())
            }
            Err(status) => {
                peers.note_refusal(target, &status);
                Err(unreachable(target, &status))
            }
        }
    }

    fn read<T>(&self, read: Result<T, WireError>) -> Result<T, RPCError<TypeConfig>> {
        read.map_err(|error| malformed(self.target, &error))
    }
}

/// What openraft reads of appends.
type Results<'s> = BoxStream<'s, Result<AppendResult<TypeConfig>, RPCError<TypeConfig>>>;

impl Link {
    /// A heartbeat: one append without entries, and its answer.
    async fn beat<'s, S>(&mut self, input: S) -> Result<Results<'s>, RPCError<TypeConfig>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + Send + Unpin + 'static,
    {
        let Some(request) = input.into_future().await.0 else { return Ok(futures::stream::empty().boxed()) };
        if self.peers.responses.lock().is_ahead_of_quorum(self.peers.own, self.target) {
            return Err(RPCError::Network(NetworkError::from_string("heartbeat withheld: this leader has no quorum")));
        }
        let mut messages = messages(&self.peers, self.ends(), &request);
        for message in &mut messages {
            message.round_trip_ms = Some(millis(self.peers.distances.farthest_confirmed(&[self.target].into())));
        }
        let (peers, target, mut client) = (Arc::clone(&self.peers), self.target, self.client(self.lane));
        let vote = request.vote;
        let now = Instant::now();
        let is_for_reads = self.last_beat.replace(now).is_some_and(|last| now - last < BEATS_SHARED);
        if let Some(old) = self.beats.take_if(|beats| beats.opened.elapsed() > BEATS_SHARED) {
            old.close();
        }
        let open = self.beats.take();
        let calling = async move {
            let count = messages.len();
            let mut beats = if let Some(open) = open {
                for message in messages {
                    // A stream that has ended says so with its answer.
                    drop(open.more.send(message));
                }
                open
            } else {
                let (more, mut later) = mpsc::unbounded_channel();
                if !is_for_reads {
                    later.close();
                }
                let later = futures::stream::poll_fn(move |context| later.poll_recv(context));
                let opened = client.append(Request::new(futures::stream::iter(messages).chain(later))).await;
                let replies = opened.map_err(|status| unreachable(target, &status))?.into_inner();
                let answers = Answers { peers: Arc::clone(&peers), target, vote, replies, flow: Arc::default() };
                Beats { more, answers, opened: now }
            };
            beats.answers.flow.send(&peers, count);
            let answer = beats.answers.receive().await?;
            let goes_on = matches!(answer, Some(Ok(_))) && !beats.more.is_closed();
            Ok((answer, goes_on.then_some(beats)))
        };
        let answer = self.ping(calling).await;
        if std::mem::replace(&mut self.is_silent, answer.is_err()) && answer.is_ok() {
            self.peers.returned.notify_one();
        }
        let (answer, beats) = answer?;
        self.beats = beats;
        let answer = answer.ok_or_else(|| NetworkError::from_string("the stream ended without an answer"));
        Ok(futures::stream::iter([answer.map_err(RPCError::Network)]).boxed())
    }
}

/// A stream of heartbeats that stays open, since each round of reads needs one. Every heartbeat on it has been answered.
struct Beats {
    more: mpsc::UnboundedSender<proto::AppendRequest>,
    answers: Answers,
    opened: Instant,
}

impl Beats {
    /// Ends it in order: HTTP/2 gives up a connection on which too many streams are reset.
    fn close(self) {
        let mut replies = self.answers.replies;
        tokio::spawn(async move { drop(timeout(ANSWER_MAX, replies.message()).await) });
    }
}

/// An append as it goes over the wire.
fn messages(peers: &Peers, ends: Ends, request: &AppendEntriesRequest<TypeConfig>) -> Vec<proto::AppendRequest> {
    let quorum_silence_ms = peers.quorum_silence(peers.own).map(millis);
    if let Some(committed) = request.leader_commit {
        peers.note_commit(ends.to, &request.vote, committed.index);
    }
    let mut messages = wire::append_messages(ends, request, peers.now_ms(), quorum_silence_ms);
    for message in &mut messages {
        message.promise_level = peers.levels.asked();
        message.members = peers.log_ends.all();
        message.write_obstacle.clone_from(&peers.leader_obstacle.lock());
    }
    messages
}

/// openraft pauses before it tries again.
fn unreachable(target: NodeId, status: &Status) -> RPCError<TypeConfig> {
    RPCError::Unreachable(Unreachable::from_string(format!("node {target}: {}", error_chain(status))))
}

fn malformed(target: NodeId, error: &WireError) -> RPCError<TypeConfig> {
    RPCError::Unreachable(Unreachable::from_string(format!("node {target} answered {error}")))
}

impl RaftNetworkV2<TypeConfig> for Link {
    type SnapshotData = SnapshotFile;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<AppendResult<TypeConfig>, RPCError<TypeConfig>> {
        let mut answers = self.stream_append(futures::stream::iter([request]), option).await?;
        let mut newest = None;
        while let Some(answer) = answers.next().await {
            newest = Some(answer?);
        }
        newest.ok_or_else(|| RPCError::Network(NetworkError::from_string("the stream ended without an answer")))
    }

    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        option: RPCOption,
    ) -> BoxFuture<
        's,
        Result<BoxStream<'s, Result<AppendResult<TypeConfig>, RPCError<TypeConfig>>>, RPCError<TypeConfig>>,
    >
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + Send + Unpin + 'static,
    {
        Box::pin(async move {
            if self.lane == Lane::Pulse {
                return self.beat(input).await;
            }
            let flow = Arc::new(Flow::default());
            let (ends, peers, sent) = (self.ends(), Arc::clone(&self.peers), Arc::clone(&flow));
            // openraft's pause after an error is in its stream of requests. Opening before the first one is asked for would
            // try again without any pause for as long as the peer refuses connections.
            let (first, others) = input.into_future().await;
            let Some(first) = first else { return Ok(futures::stream::empty().boxed()) };
            let vote = first.vote;
            let pacing = Pacing::new(peers.committed.clone());
            let requests = pacing.paced(futures::stream::iter([first]).chain(others));
            let messages = requests.flat_map(move |request| {
                let messages = messages(&peers, ends, &request);
                sent.send(&peers, messages.len());
                futures::stream::iter(messages)
            });
            let mut client = self.client(self.lane);
            // A dead connection must not hold up a whole stream session; a live one opens a stream in microseconds.
            let limit = option.soft_ttl().max(APPEND_ANSWER_DEADLINE);
            let opened = timeout(limit, client.append(Request::new(messages))).await.map_err(|_elapsed| {
                RPCError::Network(NetworkError::from_string(format!(
                    "node {} opened no stream in {limit:?}",
                    self.target
                )))
            })?;
            let replies = opened.map_err(|status| unreachable(self.target, &status))?.into_inner();
            let answers = Answers { peers: Arc::clone(&self.peers), target: self.target, vote, replies, flow };
            let results = futures::stream::unfold(Some(answers), Answers::next).inspect(move |result| {
                if let Ok(Ok(Some(matching))) = result {
                    pacing.hear(matching.index);
                }
            });
            let stream: BoxStream<'s, _> = results.boxed();
            Ok(stream)
        })
    }

    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        let message = wire::vote_message(self.ends(), &request, self.peers.log_ends.of(self.target));
        let (peers, target, mut client) = (Arc::clone(&self.peers), self.target, self.client(Lane::Pulse));
        let calling = async move { Self::hear(&peers, target, client.vote(message).await) };
        let reply = self.call(VOTE_ANSWER_DEADLINE, calling).await?;
        self.read(wire::vote_response(&reply))
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        let message = wire::vote_message(self.ends(), &request, self.peers.log_ends.of(self.target));
        let (peers, target, mut client) = (Arc::clone(&self.peers), self.target, self.client(Lane::Pulse));
        let calling = async move { Self::hear(&peers, target, client.pre_vote(message).await) };
        let reply = self.ping(calling).await?;
        self.read(wire::vote_response(&reply))
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let (had, last) = (self.peers.log_ends.of(self.target), snapshot.meta.last_log_id);
        let sending = snapshot::send(self.client(Lane::Snapshot), self.ends(), had, vote, snapshot);
        let reply = tokio::select! {
            closed = cancel => return Err(closed.into()),
            sent = timeout(option.soft_ttl(), sending) => sent,
        };
        match reply {
            Ok(Ok(answered)) => {
                self.peers.hear(self.target);
                self.peers.counters.snapshots_sent.add(1);
                if let Some(last) = last.filter(|_| answered == vote) {
                    self.peers.log_ends.hear(self.target, &vote, last.index);
                }
                Ok(SnapshotResponse::new(answered))
            }
            Ok(Err(error)) => {
                Err(Unreachable::from_string(format!("snapshot to node {}: {}", self.target, error_chain(&error)))
                    .into())
            }
            Err(_elapsed) => {
                Err(NetworkError::from_string(format!("a snapshot to node {} took too long", self.target)).into())
            }
        }
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RPCError<TypeConfig>> {
        let message = wire::transfer_message(self.ends(), &request);
        let (peers, target, mut client) = (Arc::clone(&self.peers), self.target, self.client(Lane::Pulse));
        let calling = async move { Self::hear(&peers, target, client.transfer_leader(message).await) };
        let reply = self.call(ANSWER_MAX, calling).await?;
        self.read(wire::transfer_response(&request, &reply))
    }
}

/// How much of a stream is under way.
#[derive(Debug, Default)]
struct Flow {
    sent: AtomicU64,
    answered: AtomicU64,
}

impl Flow {
    fn send(&self, peers: &Peers, count: usize) {
        let count_u64 = u64::try_from(count).unwrap_or(u64::MAX);
        let sent = self.sent.fetch_add(count_u64, Ordering::Relaxed) + count_u64;
        let in_flight = sent - self.answered.load(Ordering::Relaxed).min(sent);
        peers.counters.appends_sent.add(count);
        peers.counters.appends_in_flight_max.raise_to(in_flight);
    }
}

/// The answers of one append stream.
struct Answers {
    peers: Arc<Peers>,
    target: NodeId,
    /// Under which it was asked.
    vote: Vote,
    replies: Streaming<proto::AppendReply>,
    flow: Arc<Flow>,
}

impl Answers {
    /// One step of the stream; it ends with its first error.
    async fn next(
        answers: Option<Self>,
    ) -> Option<(Result<AppendResult<TypeConfig>, RPCError<TypeConfig>>, Option<Self>)> {
        let mut answers = answers?;
        match answers.receive().await {
            Ok(None) => None,
            Ok(Some(result)) => Some((Ok(result), Some(answers))),
            Err(error) => {
                debug!(target_node = answers.target, %error, "an append stream broke");
                Some((Err(error), None))
            }
        }
    }

    async fn receive(&mut self) -> Result<Option<AppendResult<TypeConfig>>, RPCError<TypeConfig>> {
        let reply = loop {
            let owed = self.flow.sent.load(Ordering::Relaxed);
            match timeout(APPEND_ANSWER_DEADLINE, self.replies.message()).await {
                Ok(reply) => {
                    break reply.map_err(|status| {
                        self.peers.note_loss(self.target, &status);
                        unreachable(self.target, &status)
                    })?;
                }
                // Quiet is fine while nothing was sent before this wait began.
                Err(_elapsed) if owed == self.flow.answered.load(Ordering::Relaxed) => {}
                Err(_elapsed) => {
                    return Err(RPCError::Network(NetworkError::from_string(format!(
                        "node {} left an append unanswered for {APPEND_ANSWER_DEADLINE:?}",
                        self.target
                    ))));
                }
            }
        };
        let Some(reply) = reply else { return Ok(None) };
        self.flow.answered.fetch_add(1, Ordering::Relaxed);
        self.peers.counters.appends_answered.add(1);
        let result = wire::append_result(&reply).map_err(|error| malformed(self.target, &error))?;
        match &result {
            Ok(Some(matching)) => self.peers.log_ends.hear(self.target, &self.vote, matching.index),
            // To openraft that can't happen, and it would end. A node of an older release doesn't notice by itself that it has lost its data.
            Err(AppendError::Conflict { log_id: at, hint: _ })
                if self.peers.log_ends.contradict(self.target, &self.vote, at.index) =>
            {
                let reason = format!("node {} lacks entry {} of the log, which it had", self.target, at.index);
                return Err(RPCError::Unreachable(Unreachable::from_string(reason)));
            }
            Ok(None) | Err(AppendError::Conflict { .. } | AppendError::HigherVote(_)) => {}
        }
        self.peers.hear_follower(self.target, reply.clock_ms, reply.has_room);
        self.peers.levels.hear(self.target, reply.level.as_ref());
        Ok(Some(result))
    }
}
