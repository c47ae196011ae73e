//! What can be done to the nodes and agents of a [`World`]: each fault begins, is shown to have happened, and heals.

mod agents;
mod machines;
mod members;
mod packets;

use std::time::Duration;

use anyhow::Context;
use futures::future::try_join_all;
use rand::SeedableRng;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::time::{Instant, sleep_until};

use crate::history::{End, Kind, Nemesis, Process, Recorder};
use crate::schedule::{Step, Targets};
use crate::world::World;
use crate::world::machine::Machine;
use crate::world::switch::Trouble;

/// Who still hears whom.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Partition {
    /// One node is alone.
    One,
    /// Two halves.
    Halves,
    /// Each node hears its neighbours, so that every node sees a majority, and no two see the same.
    Ring,
    /// Two halves, and one node that hears both.
    Bridge,
    /// The leader is on the smaller side.
    LeaderInMinority,
    /// The leader is on the larger side.
    LeaderInMajority,
    /// A node is heard, but hears nobody.
    OneWay,
    /// One node is alone, and then it isn't, several times a second.
    Flapping,
    /// The leader reaches one follower, and a bare majority of the others reach each other.
    Partial,
}

/// Which files are damaged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Place {
    /// The log.
    Log,
    /// The tables.
    Tables,
}

/// What is done to a machine with an agent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AgentFault {
    /// The agent is killed, and started again at the end.
    Kill,
    /// It reaches no node.
    Partition,
    /// What was not synced is lost, of the checkout and of what the agent remembers.
    PowerCut,
}

/// What is done.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Fault {
    /// Some nodes don't hear some others.
    Partition(Partition),
    /// Packets between nodes are lost, late, or out of order.
    Packets {
        /// Lost, in percent.
        loss: u8,
        /// Late by at least so much, in milliseconds.
        delay_ms: u64,
        /// Late by up to so much more, each by another time, so that they overtake each other.
        jitter_ms: u64,
    },
    /// The nodes are far apart: each pair has a round trip of its own between these two, in milliseconds.
    Distances {
        /// The nearest.
        from_ms: u64,
        /// The farthest.
        to_ms: u64,
    },
    /// The process is killed, and started again at the end.
    Kill,
    /// The process stands still.
    Pause,
    /// What was not synced is lost.
    PowerCut {
        /// Some pages that were not synced survive, and others don't.
        torn: bool,
    },
    /// The wall clock is wrong by so much, in milliseconds.
    Clock {
        /// Ahead, or behind where negative.
        offset_ms: i64,
    },
    /// Nothing more can be written.
    FullDisk,
    /// A sync fails.
    SyncError,
    /// Each sync takes so much longer, in milliseconds.
    SlowDisk {
        /// By how much.
        delay_ms: u64,
    },
    /// All disks are slow, and the targets are killed.
    SlowElection,
    /// Some bits on disk are others.
    BitFlips {
        /// Where.
        place: Place,
        /// How many.
        flips: u16,
    },
    /// The node is removed, wiped and added again.
    Membership,
    /// A node of the released program runs today's for a while, and then the released one again.
    Upgrade,
    /// Snapshots are made, and the log before them is purged.
    Snapshot,
    /// A new data key.
    KeyRotation,
    /// A backup is made.
    Backup,
    /// A machine that isn't a node is hit: the targets in the history are numbers of agents.
    Agent(AgentFault),
}

/// Does all steps of a schedule, several at once where they overlap. Of each fault three entries tell: its function is [`Fault::name`], and its
/// value `{"phase": "begins | begun | healed | skipped", "targets": [..], "detail": ..}`. It is `healed` only where it did something: a cut that
/// no packet met is `skipped`. Nodes that end by themselves are started again meanwhile.
///
/// # Errors
/// Where the world itself fails: a fault that can't be had here is skipped, and that is no error.
pub async fn perform_all(world: &World, steps: &[Step], recorder: &Recorder) -> anyhow::Result<()> {
    let began = Instant::now();
    let perform = async |(number, step): (usize, &Step)| {
        sleep_until(began + Duration::from_millis(step.at_ms)).await;
        perform(world, number, step, recorder).await
    };
    let all = try_join_all(steps.iter().enumerate().map(perform));
    tokio::select! {
        done = all => done.map(|_| ()),
        failed = world.keep_running() => failed.map(|never| match never {}),
    }
}

async fn perform(world: &World, number: usize, step: &Step, recorder: &Recorder) -> anyhow::Result<()> {
    let seed = world.config().seed.wrapping_mul(1_000_003).wrapping_add(u64::try_from(number)?);
    let mut random = StdRng::seed_from_u64(seed);
    let hit = targets(world, &step.targets, &mut random).await;
    let end = Instant::now() + Duration::from_millis(step.lasts_ms);
    let mut stage = Stage { world, recorder, fault: step.fault, hit, end, random };
    stage.note("begins", None);
    let done = if stage.hit.is_empty() {
        Done::Skipped("there is no such machine now".to_owned())
    } else {
        Box::pin(done(&mut stage))
            .await
            .with_context(|| format!("{} on machines {:?}", step.fault.name(), stage.hit))?
    };
    match done {
        Done::Healed(detail) => stage.note("healed", Some(&detail)),
        Done::Skipped(reason) => stage.note("skipped", Some(&reason)),
    }
    Ok(())
}

async fn done(stage: &mut Stage<'_>) -> anyhow::Result<Done> {
    match stage.fault {
        Fault::Partition(kind) => packets::partition(stage, kind).await,
        Fault::Packets { loss, delay_ms, jitter_ms } => {
            let (delay, jitter) = (Duration::from_millis(delay_ms), Duration::from_millis(jitter_ms));
            packets::trouble(stage, Trouble { is_cut: false, loss, delay, jitter }).await
        }
        Fault::Distances { from_ms, to_ms } => packets::distances(stage, from_ms, to_ms).await,
        Fault::Kill => machines::kill(stage).await,
        Fault::Pause => machines::pause(stage).await,
        Fault::PowerCut { torn } => machines::power_cut(stage, torn).await,
        Fault::Clock { offset_ms } => machines::clock(stage, offset_ms).await,
        Fault::FullDisk => machines::full_disk(stage).await,
        Fault::SyncError => machines::sync_error(stage).await,
        Fault::SlowDisk { delay_ms } => machines::slow_disk(stage, Duration::from_millis(delay_ms)).await,
        Fault::SlowElection => machines::slow_election(stage).await,
        Fault::BitFlips { place, flips } => members::bit_flips(stage, place, flips).await,
        Fault::Membership => members::replace(stage).await,
        Fault::Upgrade => members::upgrade(stage).await,
        Fault::Snapshot => members::snapshot(stage).await,
        Fault::KeyRotation => members::new_key(stage).await,
        Fault::Backup => members::backup(stage).await,
        Fault::Agent(fault) => agents::perform(stage, fault).await,
    }
}

/// What came of a fault, once it has ended.
enum Done {
    /// It did this.
    Healed(String),
    /// It can't be had here, or met nobody.
    Skipped(String),
}

/// One fault while it is done.
struct Stage<'a> {
    world: &'a World,
    recorder: &'a Recorder,
    fault: Fault,
    /// Numbers of machines, at least one.
    hit: Vec<u64>,
    /// When it is to heal.
    end: Instant,
    /// For what is left to chance.
    random: StdRng,
}

impl Stage<'_> {
    /// It is in effect.
    fn begun(&self) {
        self.note("begun", None);
    }

    /// Waits until it is time to heal it.
    async fn lasts(&self) {
        sleep_until(self.end).await;
    }

    fn machines(&self) -> impl Iterator<Item = &Machine> {
        self.world.machines().iter().filter(|machine| self.hit.contains(&machine.number))
    }

    fn note(&self, phase: &str, detail: Option<&str>) {
        let value = json!({ "phase": phase, "targets": self.hit, "detail": detail });
        let end = End { kind: Kind::Info, value, revision: None, error: None };
        self.recorder.end(Process::Nemesis(Nemesis::Nemesis), None, self.fault.name(), end);
    }
}

async fn targets(world: &World, targets: &Targets, random: &mut StdRng) -> Vec<u64> {
    match targets {
        Targets::Nodes(nodes) => nodes.clone(),
        Targets::AnyAgent => world.agent_numbers().choose(random).copied().into_iter().collect(),
        Targets::All => world.node_ids(),
        Targets::Leader => world.leader().await.into_iter().collect(),
        Targets::Followers => {
            let leader = world.leader().await;
            world.node_ids().into_iter().filter(|number| Some(*number) != leader).collect()
        }
    }
}

impl Fault {
    /// Each of them once, with the numbers that they usually have.
    pub const ALL: [Self; 29] = [
        Self::Partition(Partition::One),
        Self::Partition(Partition::Halves),
        Self::Partition(Partition::Ring),
        Self::Partition(Partition::Bridge),
        Self::Partition(Partition::LeaderInMinority),
        Self::Partition(Partition::LeaderInMajority),
        Self::Partition(Partition::OneWay),
        Self::Partition(Partition::Flapping),
        Self::Partition(Partition::Partial),
        Self::Packets { loss: 20, delay_ms: 0, jitter_ms: 50 },
        Self::Distances { from_ms: 50, to_ms: 400 },
        Self::Kill,
        Self::Pause,
        Self::PowerCut { torn: true },
        Self::Clock { offset_ms: 120_000 },
        Self::FullDisk,
        Self::SyncError,
        Self::SlowDisk { delay_ms: 100 },
        Self::SlowElection,
        Self::BitFlips { place: Place::Log, flips: 16 },
        Self::BitFlips { place: Place::Tables, flips: 16 },
        Self::Membership,
        Self::Upgrade,
        Self::Snapshot,
        Self::KeyRotation,
        Self::Backup,
        Self::Agent(AgentFault::Kill),
        Self::Agent(AgentFault::Partition),
        Self::Agent(AgentFault::PowerCut),
    ];

    /// The one with this name, with the numbers that it usually has.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|fault| fault.name() == name)
    }

    /// Its name in a history.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Partition(Partition::One) => "partition-one",
            Self::Partition(Partition::Halves) => "partition-halves",
            Self::Partition(Partition::Ring) => "partition-ring",
            Self::Partition(Partition::Bridge) => "partition-bridge",
            Self::Partition(Partition::LeaderInMinority) => "partition-leader-in-minority",
            Self::Partition(Partition::LeaderInMajority) => "partition-leader-in-majority",
            Self::Partition(Partition::OneWay) => "partition-one-way",
            Self::Partition(Partition::Flapping) => "partition-flapping",
            Self::Partition(Partition::Partial) => "partition-partial",
            Self::Packets { .. } => "packets",
            Self::Distances { .. } => "distances",
            Self::Kill => "kill",
            Self::Pause => "pause",
            Self::PowerCut { .. } => "power-cut",
            Self::Clock { .. } => "clock",
            Self::FullDisk => "full-disk",
            Self::SyncError => "sync-error",
            Self::SlowDisk { .. } => "slow-disk",
            Self::SlowElection => "slow-election",
            Self::BitFlips { place: Place::Log, .. } => "bit-flips-log",
            Self::BitFlips { place: Place::Tables, .. } => "bit-flips-tables",
            Self::Membership => "membership",
            Self::Upgrade => "upgrade",
            Self::Snapshot => "snapshot",
            Self::KeyRotation => "key-rotation",
            Self::Backup => "backup",
            Self::Agent(AgentFault::Kill) => "agent-kill",
            Self::Agent(AgentFault::Partition) => "agent-partition",
            Self::Agent(AgentFault::PowerCut) => "agent-power-cut",
        }
    }

    /// What it does, in a few words.
    #[must_use]
    pub fn describe(self) -> &'static str {
        match self {
            Self::Partition(Partition::One) => "one node is isolated",
            Self::Partition(Partition::Halves) => "the cluster is split into two halves",
            Self::Partition(Partition::Ring) => "each node reaches a different majority",
            Self::Partition(Partition::Bridge) => "two halves, and one node that reaches both",
            Self::Partition(Partition::LeaderInMinority) => "the leader is on the smaller side",
            Self::Partition(Partition::LeaderInMajority) => "the leader is on the larger side",
            Self::Partition(Partition::OneWay) => "one node can send but not receive",
            Self::Partition(Partition::Flapping) => "one node is isolated and reconnected twice a second",
            Self::Partition(Partition::Partial) => "the leader reaches only one node of a connected majority",
            Self::Packets { .. } => "packets between nodes are dropped and reordered",
            Self::Distances { .. } => "the nodes are 50 to 400 ms apart",
            Self::Kill => "processes are killed",
            Self::Pause => "processes are suspended",
            Self::PowerCut { .. } => "machines lose unsynced data, except for random pages",
            Self::Clock { .. } => "the clock is ahead or behind, by 16 ms to four minutes",
            Self::FullDisk => "a disk is full",
            Self::SyncError => "a sync of the log fails",
            Self::SlowDisk { .. } => "each sync takes 100 ms longer",
            Self::SlowElection => "the leader is killed while each sync takes 150 ms longer",
            Self::BitFlips { place: Place::Log, .. } => "bits of a log flip, and the node is replaced",
            Self::BitFlips { place: Place::Tables, .. } => "bits of a database flip, and the node is replaced",
            Self::Membership => "a node is replaced by an empty one",
            Self::Upgrade => "a node is upgraded to this release, and downgraded again",
            Self::Snapshot => "a node is away for so long that it gets a snapshot",
            Self::KeyRotation => "the data key changes",
            Self::Backup => "a backup is made",
            Self::Agent(AgentFault::Kill) => "an agent is killed",
            Self::Agent(AgentFault::Partition) => "an agent reaches no node",
            Self::Agent(AgentFault::PowerCut) => "an agent's machine loses unsynced data, except for random pages",
        }
    }
}
