//! One bidirectional stream, of commands or of lookups, that many callers share.
//!
//! ```text
//!   callers --send--> [outgoing] --HTTP/2 stream--> node
//!      ^                                              |
//!      +-- oneshot by `call` <-- reader task <--------+
//! ```
//! A call writes its request into the stream and waits on a oneshot; the reader hands out answers in whatever order they
//! come. A hundred callers on one stream cost one wake-up for many requests, which is where the time of unary calls goes.
//!
//! Invariants: a call's entry is gone when its future is (answered, or dropped by a deadline). Once the stream has broken,
//! every call fails, those outstanding included; whoever owns the pipeline opens another. The reader ends with the stream,
//! or is aborted with the pipeline.

use crate::channel::{status_error, was_sent};
use crate::error::ClientError;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::task::JoinHandle;
use tokio_stream::wrappers::ReceiverStream;
use tonic::metadata::AsciiMetadataValue;
use tonic::transport::Channel;
use tonic::{Code, Request, Response, Status, Streaming};
use zyflow_api::MESSAGE_BYTES_MAX;
use zyflow_api::v1::lookup_client::LookupClient;
use zyflow_api::v1::propose_client::ProposeClient;
use zyflow_api::v1::{LookupRequest, LookupResponse, ProposeRequest, ProposeResponse};

/// Most outstanding calls on one stream; more callers wait. Well above what keeps a leader's batches full.
const OUTSTANDING_CALLS_MAX: usize = 4096;

/// Requests that may wait for the stream to take them.
const OUTGOING_MAX: usize = 1024;

/// A request that goes over such a stream.
pub(crate) trait Piped: Sized + Send + 'static {
    type Answer: Send + 'static;

    /// Whether nodes of older releases lack the stream.
    const IS_NEWER: bool = false;

    /// With the number that its answer repeats.
    fn numbered(self, call: u64) -> Self;

    fn number_of(answer: &Self::Answer) -> u64;

    fn open(
        channel: Channel,
        requests: Request<ReceiverStream<Self>>,
    ) -> impl Future<Output = Opened<Self::Answer>> + Send;
}

type Opened<A> = Result<Response<Streaming<A>>, Status>;

impl Piped for ProposeRequest {
    type Answer = ProposeResponse;

    fn numbered(self, call: u64) -> Self {
        Self { call, ..self }
    }

    fn number_of(answer: &ProposeResponse) -> u64 {
        answer.call
    }

    async fn open(channel: Channel, requests: Request<ReceiverStream<Self>>) -> Opened<ProposeResponse> {
        ProposeClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX).propose(requests).await
    }
}

impl Piped for LookupRequest {
    type Answer = LookupResponse;

    const IS_NEWER: bool = true;

    fn numbered(self, call: u64) -> Self {
        Self { call, ..self }
    }

    fn number_of(answer: &LookupResponse) -> u64 {
        answer.call
    }

    async fn open(channel: Channel, requests: Request<ReceiverStream<Self>>) -> Opened<LookupResponse> {
        LookupClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX).tasks(requests).await
    }
}

/// The span that a script or a CI job that is traced has handed to this program.
pub(crate) fn inherited_span() -> Option<AsciiMetadataValue> {
    std::env::var("TRACEPARENT").ok()?.parse().ok()
}

/// The place of a connection's stream, which is opened when it is first needed.
pub(crate) struct Slot<Q: Piped> {
    current: Mutex<Option<Arc<Pipeline<Q>>>>,
    /// The span that all its calls belong to.
    parent: Option<AsciiMetadataValue>,
}

impl<Q: Piped> Slot<Q> {
    pub(crate) fn new(parent: Option<AsciiMetadataValue>) -> Self {
        Self { current: Mutex::default(), parent }
    }

    /// The open stream; a broken one is replaced, unless the node knows no such call.
    pub(crate) fn get(&self, address: &str, channel: &Channel) -> Arc<Pipeline<Q>> {
        let mut current = self.current.lock();
        current.take_if(|pipeline| pipeline.has_ended() && !pipeline.is_unknown());
        let open = || Arc::new(Pipeline::open(address, channel.clone(), self.parent.clone()));
        Arc::clone(current.get_or_insert_with(open))
    }
}

/// A stream to one node.
pub(crate) struct Pipeline<Q: Piped> {
    address: String,
    outgoing: mpsc::Sender<Q>,
    waiting: Arc<Mutex<Waiting<Q::Answer>>>,
    next_call: AtomicU64,
    outstanding: Semaphore,
    reader: JoinHandle<()>,
}

struct Waiting<A> {
    calls: BTreeMap<u64, oneshot::Sender<A>>,
    /// Why the stream has ended, once it has.
    ended: Option<Status>,
}

impl<Q: Piped> Pipeline<Q> {
    /// Opens a stream; a failure to do so is told to the first callers.
    fn open(address: &str, channel: Channel, parent: Option<AsciiMetadataValue>) -> Self {
        let (outgoing, requests) = mpsc::channel(OUTGOING_MAX);
        let waiting = Arc::new(Mutex::new(Waiting { calls: BTreeMap::new(), ended: None }));
        let mut call = Request::new(ReceiverStream::new(requests));
        if let Some(parent) = parent {
            call.metadata_mut().insert("traceparent", parent);
        }
        let reader = tokio::spawn(read(channel, call, Arc::clone(&waiting)));
        Self {
            address: address.to_owned(),
            outgoing,
            waiting,
            next_call: AtomicU64::new(1),
            outstanding: Semaphore::new(OUTSTANDING_CALLS_MAX),
            reader,
        }
    }

    /// Whether every further call would fail.
    fn has_ended(&self) -> bool {
        self.waiting.lock().ended.is_some()
    }

    /// Whether the node is of a release that has no such stream.
    pub(crate) fn is_unknown(&self) -> bool {
        Q::IS_NEWER && self.waiting.lock().ended.as_ref().is_some_and(|status| status.code() == Code::Unimplemented)
    }

    /// Whether there was no connection to open the stream on, so that nothing was sent.
    pub(crate) fn was_never_open(&self) -> bool {
        self.waiting.lock().ended.as_ref().is_some_and(|status| !was_sent(status))
    }

    /// Sends one request (its `call` is set here) and waits for the answer.
    pub(crate) async fn call(&self, request: Q) -> Result<Q::Answer, ClientError> {
        let _permit = self.outstanding.acquire().await.expect("invariant: this semaphore is never closed");
        let call = self.next_call.fetch_add(1, Ordering::Relaxed);
        let (answer, answered) = oneshot::channel();
        let _entry = {
            let mut waiting = self.waiting.lock();
            if let Some(status) = &waiting.ended {
                return Err(status_error(&self.address, status));
            }
            waiting.calls.insert(call, answer);
            Entry { waiting: &self.waiting, call }
        };
        // A stream that has ended drops its receiver, then says why; the oneshot tells when.
        drop(self.outgoing.send(request.numbered(call)).await);
        if let Ok(response) = answered.await {
            return Ok(response);
        }
        let ended = self.waiting.lock().ended.clone();
        let status = ended.unwrap_or_else(|| Status::unavailable("the stream is closing"));
        Err(status_error(&self.address, &status))
    }
}

impl<Q: Piped> Drop for Pipeline<Q> {
    fn drop(&mut self) {
        self.reader.abort();
    }
}

/// Takes a call out of the table when its caller is gone.
struct Entry<'a, A> {
    waiting: &'a Mutex<Waiting<A>>,
    call: u64,
}

impl<A> Drop for Entry<'_, A> {
    fn drop(&mut self) {
        self.waiting.lock().calls.remove(&self.call);
    }
}

async fn read<Q: Piped>(channel: Channel, call: Request<ReceiverStream<Q>>, waiting: Arc<Mutex<Waiting<Q::Answer>>>) {
    let status = answers(channel, call, &waiting).await;
    let mut waiting = waiting.lock();
    waiting.ended = Some(status);
    waiting.calls.clear();
}

/// Hands out answers until the stream ends, and says why it did.
async fn answers<Q: Piped>(
    channel: Channel,
    call: Request<ReceiverStream<Q>>,
    waiting: &Mutex<Waiting<Q::Answer>>,
) -> Status {
    let mut stream = match Q::open(channel, call).await {
        Ok(response) => response.into_inner(),
        Err(status) => return status,
    };
    loop {
        match stream.message().await {
            Ok(Some(response)) => {
                let caller = waiting.lock().calls.remove(&Q::number_of(&response));
                // A caller that has given up is no longer in the table, or has dropped its end: nobody to tell.
                if let Some(caller) = caller {
                    drop(caller.send(response));
                }
            }
            Ok(None) => return Status::unavailable("the node ended the stream"),
            Err(status) => return status,
        }
    }
}
