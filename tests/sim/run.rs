//! One run: a cluster, its clients and its faults from one seed, looked at after every step.
//!
//! ```text
//!   start | elect | faults, clients write and read, people edit | heal, some writes more | people rest | settle, compare
//! ```

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use turmoil::Sim;
use zyflow_machine::Digest;
use zyflow_raft::NodeId;

use crate::Plant;
use crate::chaos::Chaos;
use crate::client::{Client, Ledger};
use crate::facts::{Disks, Facts, Violation};
use crate::log::Disk;
use crate::net::host_of;
use crate::node::{Machine, lines};
use crate::people::People;

/// How far simulated time moves at once.
const TICK: Duration = Duration::from_millis(5);
/// Faults begin.
const CHAOS_BEGINS: Duration = Duration::from_secs(3);
/// Faults end.
const CHAOS_ENDS: Duration = Duration::from_secs(40);
/// After the faults, how long it may take until every client has written again, and then until all nodes are equal.
const CONVERGENCE_MAX: Duration = Duration::from_secs(15);
const CLIENTS: u32 = 4;
/// After that, how long it may take until all checkouts are in agreement: questions to people, and replaced files, take their time.
const REST_MAX: Duration = Duration::from_mins(4);
/// They are at rest when nothing has happened for so long.
const CALM: Duration = Duration::from_secs(12);

/// What a run was like.
pub struct Report {
    pub violation: Option<Violation>,
    /// How many were simulated.
    pub seconds: u64,
    pub summary: String,
    pub trace: String,
}

/// What a run consists of.
struct Run {
    people: RefCell<People>,
    machines: Vec<Arc<Machine>>,
    ledger: Arc<Ledger>,
    facts: Arc<Facts>,
    plant: Option<Plant>,
}

/// Runs `seed` in a folder of its own. Once in a process: the random numbers of everything in it come from the seed.
pub fn run(seed: u64, plant: Option<Plant>) -> anyhow::Result<Report> {
    // First of all: hash maps take their keys from what comes first on a thread.
    mad_turmoil::rand::set_rng(StdRng::seed_from_u64(seed));
    // Names that are drawn are the same wherever this seed runs.
    let dir = tempfile::Builder::new().prefix(&format!("sim-{}-", std::process::id())).tempdir()?;
    let mut rng = StdRng::seed_from_u64(seed);
    let nodes: u64 = if rng.random_range(0..4) == 0 { 5 } else { 3 };
    let latency_max = Duration::from_millis(rng.random_range(2..=40));
    let mut sim = turmoil::Builder::new()
        .rng_seed(seed)
        .tick_duration(TICK)
        .min_message_latency(Duration::ZERO)
        .max_message_latency(latency_max)
        .simulation_duration(CHAOS_ENDS + 4 * CONVERGENCE_MAX + REST_MAX)
        .tcp_capacity(4096)
        .build();
    let facts = Arc::new(Facts::new());
    facts.note(&format!("seed {seed}: {nodes} nodes, messages take up to {latency_max:?}"));
    let machines = (1..=nodes).map(|id| {
        let folder = dir.path().join(host_of(id));
        std::fs::create_dir(&folder)?;
        let disk = Disk::new(rng.random(), plant);
        Ok(Arc::new(Machine::new(id, (1..=nodes).collect(), folder, disk, plant, Arc::clone(&facts))))
    });
    let machines = machines.collect::<anyhow::Result<Vec<_>>>()?;
    for machine in &machines {
        let machine = Arc::clone(machine);
        sim.host(host_of(machine.id), move || Arc::clone(&machine).run());
    }
    let ledger = Arc::new(Ledger::default());
    for number in 1..=CLIENTS {
        let client = Client::new(number, rng.random(), machines.clone(), Arc::clone(&ledger), Arc::clone(&facts));
        sim.client(format!("client-{number}"), client.run());
    }
    let mut chaos = Chaos::new(rng.random(), machines.clone(), Arc::clone(&facts), CHAOS_BEGINS, latency_max);
    let (at_work, known) = (Arc::clone(&ledger), Arc::clone(&facts));
    let people = People::new(rng.random(), machines.clone(), at_work, known, plant.and_then(Plant::of_checkouts));
    // The other seeds stay at level 1.
    for name in ["git-1", "git-2"].into_iter().filter(|_| seed % 4 == 3) {
        sim.client(name, crate::git::run(rng.random(), machines.clone(), Arc::clone(&ledger), Arc::clone(&facts)));
    }
    let run = Run { people: RefCell::new(people), machines, ledger, facts, plant };
    run.go(&mut sim, &mut chaos);
    Ok(run.report(sim.elapsed()))
}

impl Run {
    /// Until the end or the first violation.
    fn go(&self, sim: &mut Sim<'_>, chaos: &mut Chaos) {
        while sim.elapsed() < CHAOS_ENDS && self.step(sim).is_some() {
            if sim.elapsed() >= CHAOS_BEGINS {
                chaos.step(sim, sim.elapsed());
            }
        }
        self.facts.note("all faults are healed");
        chaos.heal(sim);
        self.ledger.book().is_healed = true;
        self.until(sim, "after the faults writes go on", |has_finished, _| has_finished);
        self.rest(sim);
        let is_settled = |_, run: &Self| {
            let digests: Vec<_> = run.digests().collect();
            let is_durable = |revision| run.machines.iter().all(|machine| machine.disk.durable() >= Some(revision));
            digests.len() == run.machines.len()
                && digests.windows(2).all(|pair| pair[0] == pair[1])
                && digests.first().is_some_and(|(revision, _)| is_durable(*revision))
        };
        self.until(sim, "after the faults all nodes become equal", is_settled);
        if self.facts.violation().is_none() {
            self.check_end();
        }
    }

    /// People go home, and their checkouts come to rest.
    fn rest(&self, sim: &mut Sim<'_>) {
        self.facts.note("people go home");
        self.people.borrow_mut().go_home();
        let (begin, mut moved) = (sim.elapsed(), sim.elapsed());
        while self.step(sim).is_some() {
            let people = &mut *self.people.borrow_mut();
            if !people.is_at_rest() {
                moved = sim.elapsed();
            } else if sim.elapsed() > moved + CALM {
                if !people.is_asked() {
                    return people.check();
                }
                moved = sim.elapsed();
            }
            if sim.elapsed() > begin + REST_MAX {
                let seen = format!("not within {REST_MAX:?}: {}", people.describe());
                self.facts.fail("after the faults all checkouts come to rest", seen);
            }
        }
    }

    /// One step, looked at; gives whether the clients have finished, or nothing after a violation.
    fn step(&self, sim: &mut Sim<'_>) -> Option<bool> {
        if self.facts.violation().is_some() {
            return None;
        }
        self.facts.set_time(sim.elapsed());
        let has_finished = match sim.step() {
            Ok(has_finished) => has_finished,
            Err(error) => {
                self.facts.fail("the simulation goes on", error.to_string());
                return None;
            }
        };
        self.people.borrow_mut().step(sim.elapsed());
        let disks = Disks {
            of: self.machines.iter().map(|machine| (machine.id, machine.disk.as_ref())).collect(),
            are_audited: self.plant != Some(Plant::AckBeforeDurable),
        };
        for machine in &self.machines {
            machine.check(&disks);
        }
        Some(has_finished)
    }

    fn until(&self, sim: &mut Sim<'_>, claim: &'static str, reached: impl Fn(bool, &Self) -> bool) {
        let deadline = sim.elapsed() + CONVERGENCE_MAX;
        while let Some(has_finished) = self.step(sim) {
            if reached(has_finished, self) {
                return;
            }
            if sim.elapsed() > deadline {
                let statuses: BTreeMap<NodeId, _> = self
                    .machines
                    .iter()
                    .map(|machine| (machine.id, machine.running().map(|running| running.consensus.status())))
                    .collect();
                self.facts.fail(claim, format!("not within {CONVERGENCE_MAX:?}: {statuses:#?}"));
            }
        }
    }

    fn digests(&self) -> impl Iterator<Item = (u64, Digest)> {
        self.machines.iter().filter_map(|machine| machine.running()).map(|running| {
            let (revision, digest) = running.tables.digest().expect("the tables of a running node have a digest");
            (revision.0, digest)
        })
    }

    /// What every node holds at the end, in memory and in SQLite.
    fn check_end(&self) {
        let change = self.ledger.book().change.expect("invariant: the clients have finished");
        for machine in &self.machines {
            let running = machine.running().expect("invariant: all nodes are equal, so all run");
            self.ledger.check_all(&lines(&running.tables, change), &self.facts);
            machine.flush(&running);
            let recomputed = running.tables.recompute_digest().expect("SQLite can be read");
            let kept = running.tables.digest().expect("the tables of a running node have a digest");
            if kept != recomputed {
                self.facts
                    .fail("SQLite holds what was applied", format!("node {}: {kept:?}, {recomputed:?}", machine.id));
            }
        }
    }

    fn report(&self, elapsed: Duration) -> Report {
        let book = self.ledger.book();
        let summary = format!(
            "{} nodes, {} writes acknowledged, {} retries, {} reads, {} words in plans, {} entries, {} leaders",
            self.machines.len(),
            book.acknowledged.len(),
            book.retries,
            book.reads,
            self.people.borrow().words(),
            self.facts.committed(),
            self.facts.terms(),
        );
        Report { violation: self.facts.violation(), seconds: elapsed.as_secs(), summary, trace: self.facts.trace() }
    }
}
