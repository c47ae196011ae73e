//! When which fault is done to which nodes: made from a seed, written down as JSON, and done again from that.

use std::time::Duration;

use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{RngExt, SeedableRng};
use serde::{Deserialize, Serialize};

use crate::faults::{Fault, Partition};

/// Until the first fault: workloads are to be under way.
const FIRST_AT_MS: u64 = 3_000;

/// A fault lasts so long at least: less than an election.
const LASTS_MIN_MS: u64 = 500;

/// Between the beginnings of two.
const PAUSE_MIN_MS: u64 = 500;

/// A clock is wrong by a power of two of milliseconds: from 16 ms to over four minutes.
const CLOCK_OFFSET_BITS: std::ops::RangeInclusive<u32> = 4..=18;

/// After so many the longest pause that can be asked for is below the shortest that is made.
const HALVINGS_MAX: u32 = 16;

/// How long faults go on.
#[derive(Clone, Copy, Debug)]
pub struct Times {
    /// Until the last one has ended.
    pub span: Duration,
    /// From the beginning of one to that of the next, on average. One may last a third longer, so that some overlap.
    pub every: Duration,
}

/// The faults of one run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Schedule {
    /// What it was made from; what is left to chance while it is done follows from it too.
    pub seed: u64,
    /// In the order of their beginnings; they may overlap.
    pub steps: Vec<Step>,
}

/// One fault.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Step {
    /// When it begins, in milliseconds since the schedule did.
    pub at_ms: u64,
    /// When it heals, in milliseconds after that.
    pub lasts_ms: u64,
    /// What is done.
    pub fault: Fault,
    /// To whom.
    pub targets: Targets,
}

/// The machines that a fault is done to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Targets {
    /// These.
    Nodes(Vec<u64>),
    /// Whoever leads when it begins.
    Leader,
    /// All but the leader.
    Followers,
    /// All.
    All,
    /// No node, but one of the agents; the seed says which.
    AnyAgent,
}

impl Schedule {
    /// Faults in turn for so long, on nodes with these ids: each of them at least once where there is time, at random moments, to random nodes.
    /// With `together`, two at a time.
    #[must_use]
    pub fn random(seed: u64, faults: &[Fault], nodes: &[u64], times: Times, together: bool) -> Self {
        let mut random = StdRng::seed_from_u64(seed);
        let mut steps = Vec::new();
        let (mut at_ms, mut turn) = (FIRST_AT_MS, Vec::new());
        let span_ms = u64::try_from(times.span.as_millis()).unwrap_or(u64::MAX);
        let lasts_max_ms = u64::try_from((times.every * 4 / 3).as_millis()).unwrap_or(u64::MAX).max(2 * LASTS_MIN_MS);
        while at_ms < span_ms && !faults.is_empty() {
            for _ in 0..if together { 2 } else { 1 } {
                if turn.is_empty() {
                    turn = faults.to_vec();
                    turn.shuffle(&mut random);
                }
                let Some(fault) = turn.pop() else { break };
                let fault = if let Fault::Clock { .. } = fault { wrong_clock(&mut random) } else { fault };
                let lasts_ms = random.random_range(LASTS_MIN_MS..lasts_max_ms).min(span_ms - at_ms);
                steps.push(Step { at_ms, lasts_ms, fault, targets: targets(fault, nodes, &mut random) });
            }
            // A fault begins once the last one is over, or while it lasts: pauses are distributed as those of independent events.
            let pause = times.every.mul_f64(-random.random_range(f64::EPSILON..1.0).ln());
            at_ms = at_ms.saturating_add(u64::try_from(pause.as_millis()).unwrap_or(0).max(PAUSE_MIN_MS));
        }
        Self { seed, steps }
    }

    /// The same, with the faults closer together where not each of them would come otherwise. `None` = the time is too short for that.
    #[must_use]
    pub fn with_each(seed: u64, faults: &[Fault], nodes: &[u64], times: Times, together: bool) -> Option<Self> {
        let closer = (0..HALVINGS_MAX).map(|halvings| Times { every: times.every / (1 << halvings), ..times });
        closer
            .map(|times| Self::random(seed, faults, nodes, times, together))
            .find(|made| made.steps.len() >= faults.len())
    }

    /// Faults that follow each other as in a known bug of another system; see [`SCRIPTS`]. `None` = there is none of this name.
    #[must_use]
    pub fn script(name: &str, seed: u64) -> Option<Self> {
        let step = |at_ms, lasts_ms, fault, targets| Step { at_ms, lasts_ms, fault, targets };
        let nodes = |nodes: &[u64]| Targets::Nodes(nodes.to_vec());
        let cut = Fault::PowerCut { torn: true };
        let steps = match name {
            "pauses-and-power" => vec![
                step(3_000, 6_000, Fault::Pause, nodes(&[1, 2])),
                step(5_000, 1_000, cut, nodes(&[3])),
                step(9_500, 6_000, Fault::Pause, nodes(&[4, 5])),
            ],
            "leader-away-and-members" => vec![
                step(3_000, 12_000, Fault::Partition(Partition::LeaderInMinority), Targets::All),
                step(5_000, 3_000, Fault::Kill, nodes(&[1, 2])),
                step(6_000, 1_000, Fault::Membership, nodes(&[5])),
            ],
            "snapshot-and-kills" => vec![
                step(3_000, 10_000, Fault::Snapshot, nodes(&[4])),
                step(14_000, 500, Fault::Kill, nodes(&[4])),
                step(15_500, 500, cut, nodes(&[4])),
                step(17_000, 500, Fault::Kill, Targets::Leader),
            ],
            "all-power" => vec![step(3_000, 500, cut, Targets::All), step(15_000, 500, cut, Targets::All)],
            "leaders-die" => (0..8).map(|nth| step(2_000 + 2_200 * nth, 1_200, Fault::Kill, Targets::Leader)).collect(),
            "hard-elections" => vec![
                step(3_000, 20_000, Fault::Partition(Partition::Partial), Targets::Leader),
                step(28_000, 20_000, Fault::SlowElection, Targets::Leader),
            ],
            "leaders-cut-off" => {
                let cut_off = Fault::Partition(Partition::LeaderInMinority);
                (0..5).map(|nth| step(5_000 + 18_000 * nth, 10_000, cut_off, Targets::Leader)).collect()
            }
            _ => return None,
        };
        Some(Self { seed, steps })
    }
}

/// Names of scripts, and what each repeats.
pub const SCRIPTS: [(&str, &str); 7] = [
    ("pauses-and-power", "two nodes are suspended, a third loses power, and then the other two are suspended"),
    ("leader-away-and-members", "the leader is cut off, others are killed, and a member is replaced meanwhile"),
    ("snapshot-and-kills", "a node that needs a snapshot is killed and loses its power, and then the leader is killed"),
    ("all-power", "all nodes lose their power at once"),
    ("leaders-die", "the current leader is killed, eight times"),
    ("leaders-cut-off", "the current leader is in a minority for ten seconds, five times"),
    ("hard-elections", "a partial partition, and then a leader's death with slow disks: writes must resume in each"),
];

/// Ahead or behind, and as often by milliseconds as by minutes.
fn wrong_clock(random: &mut StdRng) -> Fault {
    let size: i64 = 1 << random.random_range(CLOCK_OFFSET_BITS);
    Fault::Clock { offset_ms: if random.random() { size } else { -size } }
}

fn targets(fault: Fault, nodes: &[u64], random: &mut StdRng) -> Targets {
    let minority = (nodes.len() - 1) / 2;
    let some = |count: usize, random: &mut StdRng| {
        let mut some: Vec<u64> = nodes.sample(random, count.max(1)).copied().collect();
        some.sort_unstable();
        Targets::Nodes(some)
    };
    match fault {
        // Of a partition: those who are cut off from the others.
        Fault::Partition(Partition::One | Partition::OneWay | Partition::Flapping)
        | Fault::Snapshot
        | Fault::Upgrade => some(1, random),
        Fault::Partition(Partition::Halves) => some(nodes.len() / 2, random),
        Fault::Partition(Partition::LeaderInMinority | Partition::Partial) | Fault::SlowElection => Targets::Leader,
        Fault::Partition(Partition::Ring | Partition::Bridge | Partition::LeaderInMajority)
        | Fault::Packets { .. }
        | Fault::Distances { .. }
        | Fault::KeyRotation
        | Fault::Backup => Targets::All,
        Fault::Agent(_) => Targets::AnyAgent,
        // Machines without a checkout, which are the last ones.
        Fault::Membership | Fault::BitFlips { .. } => {
            let last = nodes.get(nodes.len() / 2 + 1..).and_then(|last| last.choose(random));
            Targets::Nodes(last.copied().into_iter().collect())
        }
        Fault::Clock { .. } | Fault::FullDisk | Fault::SyncError => match random.random_range(0..10) {
            0..3 => Targets::Leader,
            3..8 => some(1, random),
            _ => some(minority, random),
        },
        Fault::Kill | Fault::Pause | Fault::PowerCut { .. } | Fault::SlowDisk { .. } => {
            match random.random_range(0..10) {
                0..3 => Targets::Leader,
                3..6 => some(1, random),
                6..8 => some(minority, random),
                8 => Targets::Followers,
                _ => Targets::All,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SPAN: Duration = Duration::from_mins(10);

    const TIMES: Times = Times { span: SPAN, every: Duration::from_secs(6) };

    const NODES: [u64; 5] = [2, 3, 5, 8, 9];

    #[test]
    fn one_seed_is_one_schedule_and_each_fault_comes() {
        let made = Schedule::random(7, &Fault::ALL, &NODES, TIMES, false);
        assert_eq!(made, Schedule::random(7, &Fault::ALL, &NODES, TIMES, false));
        assert_ne!(made, Schedule::random(8, &Fault::ALL, &NODES, TIMES, false));
        assert!(Fault::ALL.iter().all(|fault| made.steps.iter().any(|step| step.fault.name() == fault.name())));
        assert!(made.steps.is_sorted_by_key(|step| step.at_ms));
        assert!(made.steps.iter().all(|step| Duration::from_millis(step.at_ms + step.lasts_ms) <= SPAN));
        let is_there =
            |step: &Step| !matches!(&step.targets, Targets::Nodes(nodes) if nodes.iter().any(|id| !NODES.contains(id)));
        assert!(made.steps.iter().all(is_there));
        let text = serde_json::to_string(&made).unwrap();
        assert_eq!(serde_json::from_str::<Schedule>(&text).unwrap(), made);
    }

    #[test]
    fn a_short_run_has_each_fault_or_none_is_made() {
        let within = |seconds| {
            let times = Times { span: Duration::from_secs(seconds), ..TIMES };
            Schedule::with_each(7, &Fault::ALL, &NODES, times, false)
        };
        let made = within(30).unwrap();
        assert!(Fault::ALL.iter().all(|fault| made.steps.iter().any(|step| step.fault.name() == fault.name())));
        assert_eq!(within(10), None);
    }

    #[test]
    fn two_at_a_time_begin_together() {
        let made = Schedule::random(1, &[Fault::Kill, Fault::Pause], &NODES, TIMES, true);
        assert!(made.steps.chunks(2).all(|pair| pair[0].at_ms == pair[1].at_ms && pair[0].fault != pair[1].fault));
    }

    #[test]
    fn every_script_is_there() {
        assert!(SCRIPTS.iter().all(|(name, _)| Schedule::script(name, 1).is_some_and(|made| !made.steps.is_empty())));
        assert_eq!(Schedule::script("none", 1), None);
    }
}
