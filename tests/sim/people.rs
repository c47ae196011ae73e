//! People who edit one plan, each in a checkout on a node's machine: with the rules that are shipped, on files, git and editors in memory.
//!
//! They work on while their node is down, as people do. At the end all that they wrote has to be there, in every checkout.

use std::sync::Arc;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use tokio::sync::mpsc::UnboundedSender;
use tokio::sync::oneshot::{self, Receiver, error::TryRecvError};
use zyflow_machine::command::{Author, Command};
use zyflow_machine::outcome::Outcome;
use zyflow_machine::record::{Conflict, Record};
use zyflow_model::team::{self, Team};
use zyflow_node::auth::Rights;
use zyflow_node::checkouts::cluster::NodeCluster;
use zyflow_raft::ProposeError;

use crate::client::Ledger;
use crate::facts::Facts;
use crate::node::{Ask, Machine, Running};

/// How long a command of a checkout may wait for its outcome.
const PATIENCE: Duration = Duration::from_secs(10);
/// Between two things that people do, in milliseconds.
const PAUSE_MS: std::ops::RangeInclusive<u64> = 10..=500;
/// Places in a plan, and calls until a machine fails.
const NUMBER_MAX: u32 = 40;

/// What people do, how often, and whether a place or a number follows.
const WORKS: [(&str, u32, bool); 27] = [
    ("save add", 12, true),
    ("save tick", 10, true),
    ("save reword", 10, true),
    ("save delete", 5, true),
    ("save move", 3, true),
    ("save renumber", 1, true),
    ("stale add", 6, true),
    ("stale tick", 4, true),
    ("stale reword", 4, true),
    ("cross add", 4, true),
    ("cross reword", 2, true),
    ("cut", 4, true),
    ("paste", 8, true),
    ("open", 4, false),
    ("held add", 5, true),
    ("truncate", 1, false),
    ("part", 1, false),
    ("commit", 4, false),
    ("push", 3, false),
    ("pull", 4, false),
    ("stash", 1, false),
    ("pop", 2, false),
    ("overflow", 1, false),
    ("scan", 1, false),
    ("revert", 1, true),
    ("fall", 3, true),
    ("crash", 2, false),
];

/// See the module.
pub struct People {
    team: Team<NodeCluster>,
    machines: Vec<Arc<Machine>>,
    ledger: Arc<Ledger>,
    facts: Arc<Facts>,
    rng: StdRng,
    asked: Vec<(team::Ask, Answer)>,
    /// What each file held when it was last looked at.
    bytes_seen: Vec<Option<Vec<u8>>>,
    /// Of the process that each checkout runs in: [`Running::life`].
    lives: Vec<Option<UnboundedSender<Ask>>>,
    next: Duration,
    is_home: bool,
}

impl People {
    /// One at each machine. `plant`: what their checkouts do wrongly.
    pub fn new(
        seed: u64,
        machines: Vec<Arc<Machine>>,
        ledger: Arc<Ledger>,
        facts: Arc<Facts>,
        plant: Option<&str>,
    ) -> Self {
        let mut rng = StdRng::seed_from_u64(seed);
        let team = Team::new(machines.len(), rng.random(), plant).expect("invariant: the plants have the same names");
        ledger.book().plan = team.first_blocks();
        let (bytes_seen, lives) = (vec![None; machines.len()], vec![None; machines.len()]);
        Self {
            team,
            machines,
            ledger,
            facts,
            rng,
            asked: Vec::new(),
            bytes_seen,
            lives,
            next: Duration::ZERO,
            is_home: false,
        }
    }

    /// What happens in one step of the simulation, which is at `now`.
    pub fn step(&mut self, now: Duration) {
        if !self.ledger.book().is_planned {
            return;
        }
        if now >= self.next && !self.is_home {
            self.next = now + Duration::from_millis(self.rng.random_range(PAUSE_MS));
            self.work();
        }
        let (answered, asked) = std::mem::take(&mut self.asked).into_iter().map(heard).partition(|one| one.1.is_ok());
        let answered: Vec<(team::Ask, Result<Option<Outcome>, _>)> = answered;
        self.asked = asked.into_iter().filter_map(|(ask, heard)| Some((ask, heard.err()?))).collect();
        for (ask, outcome) in answered {
            self.facts.note(&format!("  heard {:?}: {outcome:?}", ask.request));
            self.team.answer(ask, outcome.ok().flatten());
        }
        for (at, machine) in self.machines.iter().enumerate() {
            // A machine may crash and run again between two steps: its checkout must not go on with the tables of the old process.
            if self.lives[at].take_if(|life| life.is_closed()).is_some() {
                self.team.stop(at);
            }
            if !self.team.is_running(at)
                && let Some(running) = machine.running()
            {
                self.team.start(at, Arc::new(cluster(&running)));
                self.lives[at] = Some(running.life());
            }
            let asked = self.team.step(at, now);
            let bytes = self.team.bytes_at(at);
            if bytes != self.bytes_seen[at] {
                self.facts.note(&format!("the file of person {at} has the words {:?}", self.team.words_at(at)));
                self.bytes_seen[at] = bytes;
            }
            for ask in asked {
                self.facts.note(&format!("person {at} asks {:?} {:?}", ask.request, ask.body));
                let author = Author { name: format!("person {at}"), clock_ms: 0 };
                let command = Command { request: ask.request, author, body: ask.body.clone(), extension: None };
                let (reply, answer) = oneshot::channel();
                machine.ask(Ask::Propose { command, patience: PATIENCE, reply });
                self.asked.push((ask, answer));
            }
        }
    }

    fn work(&mut self) {
        let at = self.rng.random_range(0..self.machines.len());
        let (what, _, has_number) = WORKS
            .choose_weighted(&mut self.rng, |(_, weight, _)| *weight)
            .expect("invariant: the weights are positive");
        let what =
            if *has_number { format!("{what} {}", self.rng.random_range(0..NUMBER_MAX)) } else { (*what).to_owned() };
        self.facts.note(&format!("person {at}: {what}"));
        self.team.act(at, &what).expect("invariant: everything in the table can be done");
    }

    /// They end what they have begun.
    pub fn go_home(&mut self) {
        self.is_home = true;
        self.team.go_home();
    }

    /// Whether all checkouts are in agreement, and nothing is on its way.
    pub fn is_at_rest(&mut self) -> bool {
        self.asked.is_empty() && self.team.is_at_rest()
    }

    /// Whether somebody was asked something, and has answered.
    pub fn is_asked(&mut self) -> bool {
        self.team.is_asked()
    }

    /// How the checkouts stand.
    pub fn describe(&mut self) -> String {
        self.team.describe()
    }

    /// How many words they have written.
    pub fn words(&self) -> u64 {
        self.team.words()
    }

    /// At rest, all that was written is there, once, everywhere.
    pub fn check(&mut self) {
        let conflicts = self.machines.iter().find_map(|machine| machine.running()).map(|running| conflicts(&running));
        if let Err(broken) = self.team.check(conflicts.unwrap_or_default()) {
            self.facts.fail("no edit is lost, and none comes twice", broken);
        }
    }
}

/// Where an answer comes.
type Answer = Receiver<Result<Outcome, ProposeError>>;

/// The answer to a command: `Ok(None)` = there will be none, `Err` = there is none yet.
fn heard((ask, mut answer): (team::Ask, Answer)) -> (team::Ask, Result<Option<Outcome>, Answer>) {
    match answer.try_recv() {
        Ok(outcome) => (ask, Ok(outcome.ok())),
        Err(TryRecvError::Closed) => (ask, Ok(None)),
        Err(TryRecvError::Empty) => (ask, Err(answer)),
    }
}

/// The cluster as the checkouts of a node see it.
fn cluster(running: &Running) -> NodeCluster {
    NodeCluster::new(Rights::new(running.consensus.clone(), running.tables.clone()), None)
}

fn conflicts(running: &Running) -> Vec<Conflict> {
    let read = || {
        let view = running.tables.view(None)?;
        let Some((project, _)) = view.project_named(team::PROJECT)? else { return Ok(Vec::new()) };
        let mut conflicts = Vec::new();
        for (_, change, _) in view.paths(project)? {
            for (_, stored) in view.conflicts(change)? {
                if let Some(Record::Conflict(conflict)) = &stored.record {
                    conflicts.push(conflict.clone());
                }
            }
        }
        Ok::<_, zyflow_storage::tables::TablesError>(conflicts)
    };
    read().expect("the tables of a running node can be read")
}
