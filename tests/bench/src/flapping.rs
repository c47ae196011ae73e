//! How long nobody can write while a node's links go down and up every second: three nodes in one process, with real log, real tables and real TLS
//! on loopback; the other two hear each other all the time. The longest pauses of a writer at each of them.
//!
//! ```text
//! ./x bench flapping [ROUNDS]
//! ```

#![expect(
    clippy::unwrap_used,
    clippy::print_stdout,
    reason = "a measurement that fails should panic, and its figures are printed"
)]

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::time::{Instant, interval};
use zyflow_raft::{Consensus, NodeId};

use crate::raft_cluster::{Cluster, project};

const PERIOD: Duration = Duration::from_secs(1);

/// In a round the links of this node to these go down.
type Cut = fn(&Roles, u32) -> (NodeId, Vec<NodeId>);

/// What goes down for a second, and is up again for the next.
const CASES: [(&str, Cut); 3] = [
    ("the first leader", |roles, _| (roles.leader, vec![roles.one, roles.other])),
    ("its link to one of the others", |roles, _| (roles.leader, vec![roles.one])),
    ("each node in turn", |roles, round| {
        let nodes = [roles.leader, roles.one, roles.other];
        (nodes[usize::try_from(round % 3).unwrap()], nodes.to_vec())
    }),
];

struct Roles {
    leader: NodeId,
    one: NodeId,
    other: NodeId,
}

#[tokio::main]
pub async fn run(mut args: std::env::Args) {
    let rounds: u32 = args.next().map_or(20, |rounds| rounds.parse().expect("a number of rounds"));
    for (what, cut) in CASES {
        let mut cluster = Cluster::start().await;
        let (one, other) = cluster.followers().await;
        let roles = Roles { leader: cluster.leader().await, one, other };
        let stop = Arc::new(AtomicBool::new(false));
        let writers =
            [one, other].map(|at| tokio::spawn(pauses(cluster.node(at).consensus().clone(), at, Arc::clone(&stop))));
        let mut ticks = interval(PERIOD);
        for round in 0..rounds {
            let (node, others) = cut(&roles, round);
            ticks.tick().await;
            cluster.fabric.isolate(node, &others);
            ticks.tick().await;
            cluster.fabric.heal(node, &others);
        }
        stop.store(true, Ordering::Relaxed);
        println!("down every other second: {what}");
        for writer in writers {
            let mut pauses = writer.await.unwrap();
            pauses.sort_unstable_by(|one, other| other.cmp(one));
            let longest: Vec<u128> = pauses.iter().take(8).map(Duration::as_millis).collect();
            println!("  {} writes; the longest in ms: {longest:?}", pauses.len());
        }
        for id in [one, other, roles.leader] {
            cluster.halt(id).await;
        }
    }
}

/// How long each write took, one after the other.
async fn pauses(consensus: Consensus, at: u64, stop: Arc<AtomicBool>) -> Vec<Duration> {
    let mut pauses = Vec::new();
    while !stop.load(Ordering::Relaxed) {
        let begun = Instant::now();
        let name = format!("{at} {}", pauses.len());
        while consensus.propose(project(&name), Instant::now() + PERIOD * 10).await.is_err() {}
        pauses.push(begun.elapsed());
    }
    pauses
}
