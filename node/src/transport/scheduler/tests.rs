//! Work is a sleep of the thread here: it takes at least as long as it says, so what is counted doesn't depend on the machine's speed.

use std::convert::Infallible;

use futures::{StreamExt, stream};
use http_body_util::{BodyExt, StreamBody};
use tokio::task::JoinHandle;

use super::*;

/// Requests that each caller has sent before the first is read.
const REQUESTS: usize = 10;

/// Whose request was read, in their order; `None`: another task ran.
type Order = Arc<Mutex<Vec<Option<usize>>>>;

/// A call that reads all requests that are there before it answers, as the pipelined ones do. Each request takes a slice.
async fn call(turns: &Turns, caller: usize, order: &Order) -> InTurns<Body> {
    let service = tower::service_fn(|request: http::Request<Body>| {
        let order = Arc::clone(order);
        let read = request.into_body().into_data_stream().for_each(move |_| {
            // This is the work: it keeps the thread for a slice.
            std::thread::sleep(SLICE);
            order.lock().push(Some(caller));
            std::future::ready(())
        });
        let answers = stream::once(read).map(|()| Ok::<_, Status>(Frame::data(Bytes::from("done"))));
        std::future::ready(Ok::<_, Infallible>(http::Response::new(Body::new(StreamBody::new(answers)))))
    });
    let requests = stream::repeat_with(|| Ok::<_, Status>(Frame::data(Bytes::from("request")))).take(REQUESTS);
    let request = http::Request::new(Body::new(StreamBody::new(requests)));
    turns.wrap(service).call(request).await.unwrap().into_body()
}

fn read(answer: InTurns<Body>) -> JoinHandle<()> {
    tokio::spawn(async { assert_eq!(answer.collect().await.unwrap().to_bytes(), "done") })
}

/// Runs so many calls at once, beside a task that always has something to do.
async fn order_of(callers: usize) -> Vec<Option<usize>> {
    let (turns, order) = (Turns::start(), Order::default());
    let answers = futures::future::join_all((0..callers).map(|caller| call(&turns, caller, &order))).await;
    let noted = Arc::clone(&order);
    let other = tokio::spawn(async move {
        loop {
            noted.lock().push(None);
            tokio::task::yield_now().await;
        }
    });
    futures::future::try_join_all(answers.into_iter().map(read)).await.unwrap();
    other.abort();
    order.lock().clone()
}

#[tokio::test]
async fn other_tasks_wait_no_longer_for_many_calls_than_for_one() {
    for callers in [1, 10] {
        let order = order_of(callers).await;
        assert_eq!(order.iter().flatten().count(), callers * REQUESTS);
        let longest = order.split(Option::is_none).map(<[_]>::len).max().unwrap();
        // Tokio wakes those that have yielded in no fixed order, so two slices may meet.
        assert!(longest <= 2, "{longest} slices in a row, with {callers} callers");
    }
}

#[tokio::test]
async fn no_call_is_done_before_the_others_have_had_turns() {
    let served: Vec<usize> = order_of(5).await.into_iter().flatten().collect();
    let first_round = &served[..REQUESTS];
    assert!((0..5).all(|caller| first_round.contains(&caller)), "{served:?}");
}

#[tokio::test]
async fn a_call_that_is_never_polled_again_or_is_dropped_holds_up_nobody() {
    let (turns, order) = (Turns::start(), Order::default());
    let mut stuck = call(&turns, 0, &order).await;
    let mut dropped = call(&turns, 1, &order).await;
    let served = call(&turns, 2, &order).await;
    turns.state.lock().used = SLICE;
    assert!(stuck.frame().now_or_never().is_none() && dropped.frame().now_or_never().is_none());
    assert_eq!(turns.state.lock().waiting, 2);
    drop(dropped);
    tokio::time::timeout(Duration::from_secs(30), read(served)).await.unwrap().unwrap();
    assert_eq!(*order.lock(), [Some(2); REQUESTS]);
    // Its turn has kept.
    read(stuck).await.unwrap();
}
