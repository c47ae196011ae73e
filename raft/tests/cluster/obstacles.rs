//! What keeps a leader from sealing an entry, who leads then, and what stops a node.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tokio::time::Instant;
use zyflow_raft::{Clock, ConsensusConfig, NodeId, NodeInfo, ProposeError, SystemClock};

use super::support::{Cluster, PATIENCE, never, numbered, project, soon, steady, until};

/// How long a writer may wait while the leader changes: the promise of the product.
const WRITER_WAITS_MAX: Duration = Duration::from_secs(3);

const DAY_MS: u64 = 24 * 3_600_000;

/// A clock that is some days ahead.
struct Ahead(u64);

impl Clock for Ahead {
    fn now_ms(&self) -> u64 {
        SystemClock.now_ms() + self.0 * DAY_MS
    }
}

/// Node 1, which leads a new cluster first, has too little disk.
fn first_is_full(config: &mut ConsensusConfig) {
    if config.node_id == 1 {
        config.disk_free_bytes_min = u64::MAX;
    }
}

/// Proposes on every node, and asks that nobody wait for long.
async fn writers_go_on(cluster: &Cluster, what: &str) {
    for id in [1, 2, 3] {
        let began = Instant::now();
        cluster.accept(id, project(&format!("{what} on node {id}"))).await;
        zyflow_testkit::speed_target(format!("{what}: a write on node {id}"), began.elapsed(), WRITER_WAITS_MAX);
    }
}

/// Looks on while nobody has a reason to hand over.
async fn nobody_hands_over(cluster: &Cluster) {
    let terms = |cluster: &Cluster| cluster.running().map(|node| (node.id, node.status().term)).collect::<Vec<_>>();
    let before = terms(cluster);
    never("leadership moves", Duration::from_secs(2), || {
        let now = terms(cluster);
        (now != before).then(|| format!("the terms were {before:?} and are {now:?}"))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_without_room_lets_another_lead() {
    let cluster = Cluster::start_with(first_is_full).await;
    writers_go_on(&cluster, "room").await;
    assert_ne!(cluster.leader().await, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn of_two_that_remain_the_one_with_room_leads() {
    let mut cluster = Cluster::start_with(first_is_full).await;
    writers_go_on(&cluster, "before").await;
    let leader = cluster.leader().await;
    cluster.halt(leader).await;
    let heir: NodeId = if leader == 2 { 3 } else { 2 };
    // Node 1 may be elected, and hands over at once.
    for at in 0..5 {
        cluster.accept(heir, project(&format!("after {at}"))).await;
    }
    assert_eq!(cluster.leader().await, heir);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn full_disks_everywhere_refuse_commands_at_once_and_move_no_leader() {
    let cluster = Cluster::start_with(|config| {
        steady(config);
        config.disk_free_bytes_min = u64::MAX;
    })
    .await;
    for id in [1, 2, 3] {
        let began = Instant::now();
        let error = cluster.refusal(id, project("no room")).await;
        assert!(matches!(error, ProposeError::DiskFull { needed: u64::MAX, .. }), "{error:?}");
        zyflow_testkit::speed_target("a refusal with full disks", began.elapsed(), Duration::from_secs(2));
    }
    nobody_hands_over(&cluster).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_whose_clock_is_ahead_lets_another_lead() {
    let cluster = Cluster::start_with(|config| {
        if config.node_id == 1 {
            config.clock = Arc::new(Ahead(1));
        }
    })
    .await;
    writers_go_on(&cluster, "time").await;
    assert_ne!(cluster.leader().await, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clocks_a_day_apart_are_survived_and_move_the_leader_once_at_most() {
    let cluster = Cluster::start_with(|config| {
        steady(config);
        config.clock = Arc::new(Ahead(3 - config.node_id));
    })
    .await;
    writers_go_on(&cluster, "any time").await;
    assert_ne!(cluster.leader().await, 1, "it is ahead of both others");
    nobody_hands_over(&cluster).await;
    writers_go_on(&cluster, "any time later").await;
}

/// The others have no room, so the one whose clock is wrong goes on leading, and holds back what it can't stamp.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_whose_clock_is_ahead_stamps_nothing() {
    static AHEAD_MS: AtomicU64 = AtomicU64::new(0);
    struct Adjusted;
    impl Clock for Adjusted {
        fn now_ms(&self) -> u64 {
            SystemClock.now_ms() + AHEAD_MS.load(Ordering::Relaxed)
        }
    }
    let cluster = Cluster::start_with(|config| {
        steady(config);
        if config.node_id == 1 {
            config.clock = Arc::new(Adjusted);
        } else {
            config.disk_free_bytes_min = u64::MAX;
        }
    })
    .await;
    assert_eq!(cluster.leader().await, 1);
    cluster.accept(1, project("right time")).await;
    AHEAD_MS.store(3_600_000, Ordering::Relaxed);
    let deadline = Instant::now() + Duration::from_millis(500);
    let error = cluster.node(1).consensus().propose(project("wrong time"), deadline).await.unwrap_err();
    assert!(matches!(error, ProposeError::ClockAhead { ahead } if ahead > Duration::from_secs(3500)), "{error:?}");
    nobody_hands_over(&cluster).await;
    // Set right, it goes on.
    AHEAD_MS.store(0, Ordering::Relaxed);
    cluster.accept(1, project("right again")).await;
}

/// Forwarded, in the leader's log, the leader dies, and the next one refuses the second try.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_refusal_after_a_lost_try_does_not_say_that_nothing_happened() {
    let mut cluster = Cluster::start_with(|config| {
        steady(config);
        if config.node_id != 1 {
            config.disk_free_bytes_min = u64::MAX;
        }
    })
    .await;
    assert_eq!(cluster.leader().await, 1);
    let session = cluster.session(2).await;
    cluster.fabric.slow(2, 1, Duration::from_secs(1));
    let sealed = cluster.node(1).consensus().counts().commands_sealed;
    let consensus = cluster.node(2).consensus().clone();
    let proposing =
        tokio::spawn(async move { consensus.propose(numbered(project("perhaps"), session, 1), soon()).await });
    until("the command in the leader's log", || {
        (cluster.node(1).consensus().counts().commands_sealed > sealed).then_some(())
    })
    .await;
    cluster.fabric.isolate(1, &[1, 2, 3]);
    cluster.halt(1).await;
    let error = proposing.await.unwrap().unwrap_err();
    assert!(matches!(error, ProposeError::Lost { .. }), "{error:?}");
    assert!(!error.to_string().contains("nothing was changed"), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backlog_makes_commands_wait_and_then_refuses_them() {
    // Nothing may wait for SQLite, so right after each command the next has to wait.
    let cluster = Cluster::start_with(|config| config.backlog_ops_max = 0).await;
    let leader = cluster.leader().await;
    let began = Instant::now();
    let mut at = 0;
    let refused = loop {
        at += 1;
        let deadline = Instant::now() + Duration::from_millis(20);
        let answer = cluster.node(leader).consensus().propose(project(&format!("hasty {at}")), deadline).await;
        // Any other error is that of a machine too busy to answer by then.
        if let Err(refused @ ProposeError::Overloaded { .. }) = answer {
            break refused;
        }
        assert!(began.elapsed() < PATIENCE, "SQLite is slower than this: {answer:?}");
    };
    assert!(matches!(refused, ProposeError::Overloaded { limit: 0, .. }), "{refused:?}");
    // With patience it goes on.
    cluster.accept(leader, project("patient")).await;
}

/// The leader's writes stand still: what can't be served in its caller's time is told so, as early as that is known, and not that the time is up.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_can_not_be_served_in_time_is_refused_and_does_not_time_out() {
    let cluster = Cluster::start_with(|config| {
        steady(config);
        config.writes_in_flight = 1;
    })
    .await;
    let leader = cluster.leader().await;
    let consensus = cluster.node(leader).consensus();
    let propose = |name: &'static str, within: Duration| {
        let consensus = consensus.clone();
        async move {
            let began = Instant::now();
            (consensus.propose(project(name), began + within).await, began.elapsed())
        }
    };
    cluster.fabric.isolate(leader, &[1, 2, 3]);
    let sealed = consensus.counts().commands_sealed;
    let _under_way = tokio::spawn(propose("under way", PATIENCE));
    until("a write that stands still", || (consensus.counts().commands_sealed > sealed).then_some(())).await;
    let patient = tokio::spawn(propose("patient", PATIENCE));
    let (queued, _) = propose("in the queue", Duration::from_millis(500)).await;
    assert!(matches!(queued, Err(ProposeError::Overloaded { .. })), "{queued:?}");
    let patience = Duration::from_millis(400);
    assert!(consensus.check_room(patience).is_err(), "it is refused without waiting");
    let (refused, took) = propose("behind a queue that has stood for longer", patience).await;
    assert!(matches!(refused, Err(ProposeError::Overloaded { .. })), "{refused:?}");
    zyflow_testkit::speed_target("a refusal behind a stalled queue", took, patience);
    cluster.fabric.heal(leader, &[1, 2, 3]);
    let (served, _) = patient.await.unwrap();
    assert!(served.is_ok(), "{served:?}");
}

/// The leader's writes stand still, because it reaches only one of four followers. All that waits is of that follower.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_leader_and_the_follower_that_fills_its_queue_refuse_before_they_see_a_command() {
    let (cluster, leader, others) = five_with_one_write_at_a_time().await;
    let (follower, cut_off) = (cluster.node(others[0]).consensus(), &others[1..]);
    let leads = cluster.node(leader).consensus();
    let propose = |name: String| {
        let follower = follower.clone();
        tokio::spawn(async move { follower.propose(project(&name), soon()).await })
    };
    let hasty = Duration::from_millis(400);
    assert_eq!((leads.check_room(hasty), follower.check_room(hasty)), (Ok(()), Ok(())));

    cluster.fabric.isolate(leader, cut_off);
    let sealed = leads.counts().commands_sealed;
    let mut patient = vec![propose("under way".to_owned())];
    until("a write that stands still", || (leads.counts().commands_sealed > sealed).then_some(())).await;
    patient.extend((0..10).map(|at| propose(format!("patient {at}"))));
    until("the leader's refusal", || leads.check_room(hasty).err()).await;
    let refusal = loop {
        let refused = follower.propose(project("hasty"), Instant::now() + hasty).await;
        assert!(matches!(refused, Err(ProposeError::Overloaded { .. })), "{refused:?}");
        // On a busy machine the moment may be over by now.
        if let Err(refusal) = follower.check_room(hasty) {
            break refusal;
        }
    };
    assert!(matches!(refusal, ProposeError::Overloaded { backlog: 10, .. }), "{refusal:?}");
    assert_eq!((leads.check_room(PATIENCE), follower.check_room(PATIENCE)), (Ok(()), Ok(())));

    cluster.fabric.heal(leader, cut_off);
    for proposing in patient {
        proposing.await.unwrap().unwrap();
    }
    until("room on both", || leads.check_room(hasty).and(follower.check_room(hasty)).ok()).await;
}

/// The leader's writes stand still, because it reaches only one of four followers. However patient the callers are, it holds only so many bytes.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn large_commands_are_refused_while_too_many_bytes_wait() {
    let (cluster, leader, others) = five_with_one_write_at_a_time().await;
    let (follower, cut_off) = (cluster.node(others[0]).consensus(), &others[1..]);
    let leads = cluster.node(leader).consensus();
    let large = project(&"n".repeat(1 << 20));

    cluster.fabric.isolate(leader, cut_off);
    let (sealed, deadline) = (leads.counts().commands_sealed, soon() + PATIENCE);
    let mut proposed: FuturesUnordered<_> = (0..70).map(|_| leads.propose(large.clone(), deadline)).collect();
    let refusal = Err(ProposeError::Overloaded { backlog: 64, limit: 64 });
    for _ in 64..70 {
        assert_eq!(proposed.next().await.unwrap(), refusal);
    }
    assert_eq!(follower.propose(large.clone(), deadline).await, refusal, "what is forwarded counts too");
    let written = until("a write", || Some(leads.counts().commands_sealed - sealed).filter(|count| *count > 0)).await;
    assert!(written <= 2, "one write has {written} MiB");
    let mut small = Box::pin(leads.propose(project("small"), deadline));
    assert!(futures::poll!(&mut small).is_pending(), "a small command has its turn");

    cluster.fabric.heal(leader, cut_off);
    small.await.unwrap();
    while let Some(answer) = proposed.next().await {
        answer.unwrap();
    }
    follower.propose(large.clone(), soon()).await.expect("there is room again");
}

/// A cluster of five nodes, its leader and the followers.
async fn five_with_one_write_at_a_time() -> (Cluster, NodeId, Vec<NodeId>) {
    let ids = [1, 2, 3, 4, 5];
    let cluster = Cluster::of(&ids, |config| {
        steady(config);
        config.writes_in_flight = 1;
    })
    .await;
    let members = ids.map(|id| (id, NodeInfo::at(cluster.node(id).address.clone())));
    cluster.node(1).consensus().initialize(members.into()).await.unwrap();
    let leader = cluster.leader().await;
    cluster.settle().await;
    let others: Vec<NodeId> = ids.into_iter().filter(|id| *id != leader).collect();
    (cluster, leader, others)
}
