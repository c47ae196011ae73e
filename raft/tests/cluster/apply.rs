//! Writers don't wait while followers apply.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Condvar, Mutex};
use std::task::{Context, Wake, Waker};
use std::time::Duration;

use zyflow_machine::command::Body;

use super::support::{Cluster, command, project, steady, until};

/// After this a held thread goes on, so that the test fails and doesn't hang.
const HELD_MAX: Duration = Duration::from_secs(20);

/// Holds every thread that wakes it. Whoever applies an entry wakes those who watch the revision.
#[derive(Default)]
struct Trap {
    held: AtomicUsize,
    is_open: Mutex<bool>,
    opened: Condvar,
}

impl Wake for Trap {
    fn wake(self: Arc<Self>) {
        self.held.fetch_add(1, Ordering::SeqCst);
        drop(self.opened.wait_timeout_while(self.is_open.lock().unwrap(), HELD_MAX, |is_open| !*is_open));
        self.held.fetch_sub(1, Ordering::SeqCst);
    }
}

/// On one thread, as in a node.
#[tokio::test]
async fn followers_acknowledge_entries_while_they_apply_an_earlier_one() {
    let cluster = Cluster::start_with(steady).await;
    let (leader, (one, other)) = (cluster.leader().await, cluster.followers().await);
    cluster.accept(leader, project("before")).await;
    cluster.settle().await;
    let trap = Arc::new(Trap::default());
    let waker = Waker::from(Arc::clone(&trap));
    let mut revisions = [one, other].map(|id| cluster.node(id).consensus().tables().applied());
    let mut watching: Vec<_> = revisions.iter_mut().map(|revision| Box::pin(revision.changed())).collect();
    for changed in &mut watching {
        assert!(changed.as_mut().poll(&mut Context::from_waker(&waker)).is_pending());
    }

    let bodies = (0..100).map(|nth| project(&format!("one of a hundred projects, number {nth}")).body).collect();
    cluster.accept(leader, command(Body::Group { bodies })).await;
    until("both followers applying", || (trap.held.load(Ordering::SeqCst) == 2).then_some(())).await;
    for nth in 0..10 {
        cluster.accept(leader, project(&format!("meanwhile {nth}"))).await;
    }
    assert_eq!(trap.held.load(Ordering::SeqCst), 2, "the writes had to wait for the followers");

    *trap.is_open.lock().unwrap() = true;
    trap.opened.notify_all();
    cluster.settle().await;
    assert!(cluster.has_project(one, "meanwhile 9").await);
}
