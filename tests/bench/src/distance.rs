//! What distance between the nodes costs: five nodes in one process, with real log, real tables and real TLS on loopback, whose messages come as late
//! as if they were far apart. For each round trip: how long a write takes, and how long nobody can write after the leader has died.
//!
//! ```text
//! ./x bench distance [MILLISECONDS ...]
//! ```

#![expect(
    clippy::unwrap_used,
    clippy::print_stdout,
    reason = "a measurement that fails should panic, and its figures are printed"
)]

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;
use zyflow_raft::{NodeId, NodeInfo};

use crate::raft_cluster::{Cluster, project};

const NODES: [NodeId; 5] = [1, 2, 3, 4, 5];
/// Writes of which the middle one is told.
const WRITES: usize = 21;
/// Leaders that die, one after the other; each comes back before the next.
const DEATHS: usize = 20;

pub fn run(args: std::env::Args) {
    let given: Vec<u64> = args.map(|arg| arg.parse().expect("milliseconds")).collect();
    let round_trips = if given.is_empty() { vec![0, 160, 400] } else { given };
    println!("| round trip | a write | after a leader's death, median of {DEATHS} | range |\n|---|---|---|---|");
    for round_trip in round_trips {
        // A cluster of its own, with its threads.
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
        runtime.block_on(measure(Duration::from_millis(round_trip)));
    }
}

async fn measure(round_trip: Duration) {
    let mut cluster = Cluster::of(&NODES, |_| {}).await;
    let members: BTreeMap<_, _> =
        cluster.nodes.values().map(|node| (node.id, NodeInfo::at(node.address.clone()))).collect();
    for (from, to) in NODES.iter().flat_map(|from| NODES.map(|to| (*from, to))) {
        cluster.fabric.slow(from, to, round_trip / 2);
    }
    cluster.node(1).consensus().initialize(members).await.unwrap();
    let leader = cluster.leader().await;
    let mut writes = Vec::new();
    for at in 0..WRITES {
        writes.push(write(&cluster, leader, &format!("write {at}")).await);
    }
    let mut pauses = Vec::new();
    for at in 0..DEATHS {
        let leader = cluster.leader().await;
        let other = NODES.into_iter().find(|node| *node != leader).unwrap();
        cluster.settle().await;
        let begun = Instant::now();
        cluster.halt(leader).await;
        write(&cluster, other, &format!("after death {at}")).await;
        pauses.push(begun.elapsed());
        cluster.restart(leader).await;
        cluster.settle().await;
    }
    writes.sort_unstable();
    pauses.sort_unstable();
    let (write, pause) = (writes[WRITES / 2].as_millis(), pauses[DEATHS / 2].as_millis());
    println!(
        "| {} ms | {write} ms | {pause} ms | {} to {} ms |",
        round_trip.as_millis(),
        pauses[0].as_millis(),
        pauses[DEATHS - 1].as_millis()
    );
    for id in NODES {
        cluster.halt(id).await;
    }
}

/// Until a project is made; asked again where it isn't known whether it was.
async fn write(cluster: &Cluster, at: NodeId, name: &str) -> Duration {
    let begun = Instant::now();
    while cluster.propose(at, project(name)).await.is_err() {}
    begun.elapsed()
}
