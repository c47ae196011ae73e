//! Liveness: while a majority is fully connected, writes resume, whatever the other links and the disks do.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, anyhow, bail, ensure};
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use tokio::sync::oneshot;
use turmoil::Sim;
use zyflow_machine::command::{Author, Body, Command};
use zyflow_raft::{NodeId, Role, Status};

use crate::facts::{Disks, Facts};
use crate::graph::Graph;
use crate::log::Disk;
use crate::net::host_of;
use crate::node::{Ask, Machine};

const TICK: Duration = Duration::from_millis(10);
/// Every node gets a write this often, so that the logs differ when a fault begins.
const WRITE_TICKS: u32 = 25;
const AFTER_PARTITION: Duration = Duration::from_secs(5);
/// A follower still hears a leader over a one-way link, until the connection's keep-alive fails after 3 s.
const AFTER_ONE_WAY: Duration = Duration::from_secs(8);
const AFTER_SLOW_FAILOVER: Duration = Duration::from_secs(15);
const AFTER_REPAIR: Duration = Duration::from_secs(30);
const RANDOM_GRAPHS: usize = 12;

/// Runs the scenario `NAME:NODES:SEED`. Call it once per process.
pub fn run(scenario: &str) -> anyhow::Result<()> {
    let [name, nodes, seed] = scenario.split(':').collect::<Vec<_>>()[..] else { bail!("expected NAME:NODES:SEED") };
    let (nodes, seed) = (nodes.parse()?, seed.parse()?);
    mad_turmoil::rand::set_rng(StdRng::seed_from_u64(seed));
    let dir = tempfile::Builder::new().prefix(&format!("sim-{}-", std::process::id())).tempdir()?;
    let mut cluster = Cluster::start(nodes, seed, dir.path())?;
    let mut pauses = Vec::new();
    match name {
        "graphs" => {
            for graph in Graph::all(nodes).iter().filter(|graph| graph.majority().is_some()) {
                pauses.push(cluster.partition(graph, AFTER_PARTITION).with_context(|| format!("{graph:?}"))?);
            }
        }
        "one-way" => {
            for _ in 0..RANDOM_GRAPHS {
                let graph = Graph::random_with_majority(nodes, &mut cluster.rng);
                pauses.push(cluster.partition(&graph, AFTER_ONE_WAY).with_context(|| format!("{graph:?}"))?);
            }
        }
        "disks" => {
            // The real log syncs twice for a vote, and the model once.
            for stall_ms in [300, 600, 1400] {
                for fast in [0, nodes / 2] {
                    for (nth, machine) in cluster.shuffled().iter().enumerate() {
                        machine.disk.stall(if nth < fast { 0 } else { stall_ms });
                    }
                    pauses.push(cluster.fail_over().with_context(|| format!("{stall_ms} ms, {fast} fast disks"))?);
                }
            }
        }
        "distance" => {
            for round_trip_ms in [160, 400] {
                cluster.set_round_trip(round_trip_ms);
                pauses.push(cluster.fail_over().with_context(|| format!("{round_trip_ms} ms"))?);
            }
            cluster.settle()?;
            cluster.set_round_trip(900);
            let end = cluster.sim.elapsed() + Duration::from_secs(8);
            while cluster.sim.elapsed() < end + AFTER_REPAIR {
                cluster.step()?;
                let is_ready = cluster.statuses().any(|status| status.write_obstacle.is_none());
                ensure!(cluster.sim.elapsed() < end || !is_ready, "a node that can't commit is ready");
            }
        }
        _ => bail!("unknown scenario {name}"),
    }
    println!("{scenario}: {} faults, longest pause {:?}", pauses.len(), pauses.iter().max().context("no faults")?);
    Ok(())
}

struct Cluster {
    sim: Sim<'static>,
    machines: Vec<Arc<Machine>>,
    facts: Arc<Facts>,
    rng: StdRng,
}

impl Cluster {
    fn start(nodes: usize, seed: u64, dir: &Path) -> anyhow::Result<Self> {
        let mut sim = turmoil::Builder::new()
            .rng_seed(seed)
            .tick_duration(TICK)
            .min_message_latency(Duration::ZERO)
            .max_message_latency(TICK)
            .simulation_duration(Duration::from_hours(2))
            .tcp_capacity(4096)
            .build();
        let (facts, mut rng) = (Arc::new(Facts::new()), StdRng::seed_from_u64(seed));
        let ids: Vec<NodeId> = (1..).take(nodes).collect();
        let mut machines = Vec::new();
        for id in &ids {
            let (folder, disk) = (dir.join(host_of(*id)), Disk::new(rng.random(), None));
            std::fs::create_dir(&folder)?;
            let machine = Arc::new(Machine::new(*id, ids.clone(), folder, disk, None, Arc::clone(&facts)));
            machines.push(Arc::clone(&machine));
            sim.host(host_of(*id), move || Arc::clone(&machine).run());
        }
        Ok(Self { sim, machines, facts, rng })
    }

    /// Cuts the links that `graph` lacks, with the leader as its vertex 0. Returns how long writes paused.
    fn partition(&mut self, graph: &Graph, limit: Duration) -> anyhow::Result<Duration> {
        let leader = self.settle()?;
        let mut nodes: Vec<NodeId> = self.shuffled().iter().map(|machine| machine.id).collect();
        nodes.sort_by_key(|node| *node != leader);
        for (from, to) in graph.missing() {
            self.sim.partition_oneway(host_of(nodes[from]), host_of(nodes[to]));
        }
        let majority: Vec<NodeId> = graph.majority().into_iter().flatten().map(|vertex| nodes[vertex]).collect();
        let (end, mut longest) = (self.sim.elapsed() + limit, Duration::ZERO);
        while self.sim.elapsed() < end {
            longest = longest.max(self.write(&majority, limit)?);
        }
        for (from, to) in graph.missing() {
            self.sim.repair_oneway(host_of(nodes[from]), host_of(nodes[to]));
        }
        Ok(longest)
    }

    /// Kills the leader, and returns how long writes paused.
    fn fail_over(&mut self) -> anyhow::Result<Duration> {
        let leader = self.settle()?;
        self.sim.crash(host_of(leader));
        let others: Vec<NodeId> = self.statuses().map(|status| status.node_id).collect();
        let pause = self.write(&others, AFTER_SLOW_FAILOVER)?;
        self.sim.bounce(host_of(leader));
        Ok(pause)
    }

    fn set_round_trip(&self, round_trip_ms: u64) {
        for (nth, one) in self.machines.iter().enumerate() {
            for other in &self.machines[..nth] {
                self.sim.set_link_latency(host_of(one.id), host_of(other.id), Duration::from_millis(round_trip_ms / 2));
            }
        }
    }

    /// Waits until every node can write, and returns the leader.
    fn settle(&mut self) -> anyhow::Result<NodeId> {
        for machine in self.shuffled() {
            self.write(&[machine.id], AFTER_REPAIR).context("after the repair")?;
        }
        Ok(self.statuses().find(|status| status.role == Role::Leader).context("no leader")?.node_id)
    }

    /// Sends writes to all nodes until one of `nodes` commits one, and returns how long that took.
    fn write(&mut self, nodes: &[NodeId], limit: Duration) -> anyhow::Result<Duration> {
        let (begun, mut replies) = (self.sim.elapsed(), Vec::new());
        while self.sim.elapsed() < begun + limit {
            for machine in &self.machines {
                let body = Body::CreateProject { name: "p".to_owned(), files: Vec::new() };
                let author = Author { name: "sim".to_owned(), clock_ms: 0 };
                let command = Command { request: None, author, body, extension: None };
                let (reply, outcome) = oneshot::channel();
                machine.ask(Ask::Propose { command, patience: limit, reply });
                replies.push((machine.id, outcome));
            }
            (0..WRITE_TICKS).try_for_each(|_| self.step())?;
            if replies.iter_mut().any(|(node, reply)| nodes.contains(node) && matches!(reply.try_recv(), Ok(Ok(_)))) {
                return Ok(self.sim.elapsed().saturating_sub(begun));
            }
        }
        bail!("no write on {nodes:?} in {limit:?}: {:?}", self.statuses().collect::<Vec<_>>())
    }

    /// Advances by one tick, and checks the safety invariants.
    fn step(&mut self) -> anyhow::Result<()> {
        self.facts.set_time(self.sim.elapsed());
        self.sim.step().map_err(|error| anyhow!("{error}"))?;
        let of = self.machines.iter().map(|machine| (machine.id, machine.disk.as_ref())).collect();
        let disks = Disks { of, are_audited: true };
        for machine in &self.machines {
            machine.check(&disks);
        }
        self.facts.violation().map_or(Ok(()), |violation| Err(anyhow!("{violation:?}")))
    }

    fn statuses(&self) -> impl Iterator<Item = Status> {
        self.machines.iter().filter_map(|machine| Some(machine.running()?.consensus.status()))
    }

    fn shuffled(&mut self) -> Vec<Arc<Machine>> {
        let mut machines = self.machines.clone();
        machines.shuffle(&mut self.rng);
        machines
    }
}
