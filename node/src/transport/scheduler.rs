//! Calls of the API take turns on the consensus thread, so that no number of them keeps heartbeats and commits waiting.
//!
//! ```text
//!   | call a | b | c |  sockets, timers, consensus  | d | a |  sockets, timers, consensus  | ...
//!   '---- SLICE -----'                              '- SLICE'
//! ```
//! Tokio lets a task run until it has nothing left to do, and a stream whose sender is faster always has something. So all calls together get one
//! [`SLICE`], and then queue up behind whatever else is ready. What isn't read meanwhile stays encoded, and HTTP/2's flow control slows its sender.
//!
//! A turn is never owned: a call whose client reads nothing isn't polled, and must hold up nobody.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use hyper::body::{Body as HttpBody, Frame, SizeHint};
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::{Service, http};

/// How long calls run before the others do. It is far below the time between two heartbeats, and long enough that a busy leader gets to read
/// what it has to refuse: with 1 ms, refusals take seconds.
const SLICE: Duration = Duration::from_millis(20);

/// The turns of all calls on one thread. Clones share them.
#[derive(Clone)]
pub(crate) struct Turns {
    state: Arc<Mutex<State>>,
    queue: mpsc::UnboundedSender<oneshot::Sender<()>>,
}

#[derive(Default)]
struct State {
    /// How much of the slice is used.
    used: Duration,
    /// Calls in the queue.
    waiting: usize,
    /// Since when the call that has its turn runs.
    running_since: Option<Instant>,
}

impl Turns {
    /// Starts the task that gives the turns. It ends with the last clone.
    pub(crate) fn start() -> Self {
        let (state, (queue, waiting)) = (Arc::default(), mpsc::unbounded_channel());
        tokio::spawn(give_turns(Arc::clone(&state), waiting));
        Self { state, queue }
    }

    /// Has a service, or a part of one of its calls, take these turns.
    pub(crate) fn wrap<T>(&self, inner: T) -> InTurns<T> {
        InTurns { inner, turns: self.clone(), place: None }
    }

    /// A place in the queue; `None`: nobody waits, and the slice has time left.
    fn queue_up(&self) -> Option<oneshot::Receiver<()>> {
        let mut state = self.state.lock();
        if state.waiting == 0 && state.used < SLICE {
            return None;
        }
        let (call, place) = oneshot::channel();
        // The task is gone only when the runtime stops.
        self.queue.send(call).ok()?;
        state.waiting += 1;
        Some(place)
    }
}

async fn give_turns(state: Arc<Mutex<State>>, mut waiting: mpsc::UnboundedReceiver<oneshot::Sender<()>>) {
    while let Some(call) = waiting.recv().await {
        if state.lock().used >= SLICE {
            // Returns once tokio has run other tasks, and has looked at sockets and timers.
            tokio::task::yield_now().await;
            state.lock().used = Duration::ZERO;
        }
        state.lock().waiting -= 1;
        if call.send(()).is_ok() {
            after_the_woken().await;
        }
    }
}

/// Lets the tasks run that were woken so far. Unlike `yield_now`, it doesn't wait for those that they wake.
async fn after_the_woken() {
    let mut is_back = false;
    poll_fn(|context| {
        if std::mem::replace(&mut is_back, true) {
            return Poll::Ready(());
        }
        context.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}

/// A service, one of its calls, or the body of an answer, that works only in its turn.
pub(crate) struct InTurns<T> {
    inner: T,
    turns: Turns,
    place: Option<oneshot::Receiver<()>>,
}

impl<T: Unpin> InTurns<T> {
    fn poll_in_turn<R>(
        &mut self,
        context: &mut Context<'_>,
        work: impl FnOnce(Pin<&mut T>, &mut Context<'_>) -> Poll<R>,
    ) -> Poll<R> {
        if self.place.is_none() {
            self.place = self.turns.queue_up();
        }
        if let Some(place) = &mut self.place {
            // An error means that nobody gives turns any more.
            let _ = ready!(place.poll_unpin(context));
            self.place = None;
        }
        let since = Instant::now();
        self.turns.state.lock().running_since = Some(since);
        let polled = work(Pin::new(&mut self.inner), context);
        let mut state = self.turns.state.lock();
        state.running_since = None;
        state.used += since.elapsed();
        polled
    }
}

impl<S: Clone> Clone for InTurns<S> {
    fn clone(&self) -> Self {
        self.turns.wrap(self.inner.clone())
    }
}

impl<S> Service<http::Request<Body>> for InTurns<S>
where
    S: Service<http::Request<Body>, Response = http::Response<Body>, Future: Unpin>,
{
    type Response = http::Response<InTurns<Body>>;
    type Error = S::Error;
    type Future = InTurns<S::Future>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        let request = request.map(|body| Body::new(Requests { body, state: Arc::clone(&self.turns.state) }));
        self.turns.wrap(self.inner.call(request))
    }
}

impl<F, E> Future for InTurns<F>
where
    F: Future<Output = Result<http::Response<Body>, E>> + Unpin,
{
    type Output = Result<http::Response<InTurns<Body>>, E>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        self.poll_in_turn(context, F::poll).map_ok(|response| response.map(|body| self.turns.wrap(body)))
    }
}

/// A streaming call does all its work when it is asked for the next answer.
impl HttpBody for InTurns<Body> {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        self.poll_in_turn(context, Body::poll_frame)
    }

    fn is_end_stream(&self) -> bool {
        self.inner.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.inner.size_hint()
    }
}

/// The body of a request. Once a turn has taken a whole slice it seems to have nothing more, which ends the turn.
struct Requests {
    body: Body,
    state: Arc<Mutex<State>>,
}

impl HttpBody for Requests {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        if self.state.lock().running_since.is_some_and(|since| since.elapsed() >= SLICE) {
            context.waker().wake_by_ref();
            return Poll::Pending;
        }
        Pin::new(&mut self.body).poll_frame(context)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

#[cfg(test)]
mod tests;
