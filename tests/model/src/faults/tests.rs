//! Each of them is found.

use super::super::run;
use super::super::script::Schedule;
use super::Plant;

/// Makes a schedule of a seed.
type Make = fn(u64) -> Schedule;

/// Each with the seed of a schedule in which it does harm.
const PLANTS: [(Plant, Make, u64); 10] = [
    (Plant::ResolveByTime, run::schedule, 3),
    (Plant::StaleAgainstNewest, run::schedule, 2155),
    (Plant::ReplacedIsGone, run::schedule, 512),
    (Plant::SilentOverflow, run::schedule, 3408),
    (Plant::SwapWithoutCheck, run::schedule, 512),
    (Plant::FlightNotStored, run::schedule, 3847),
    (Plant::NoNumbers, run::schedule, 132),
    (Plant::HalfIsWhole, run::schedule, 15),
    (Plant::Forgetful, run::schedule, 19),
    (Plant::PullIsSave, run::day, 1303),
];

/// Schedules that are gone through for another seed, where one does no harm any more.
const SCHEDULES: u64 = 10_000;

#[test]
fn every_planted_fault_is_caught() {
    let mut missed = Vec::new();
    for (plant, schedule, seed) in PLANTS {
        if run::run(&schedule(seed), Some(plant)).is_ok() {
            missed.push((plant, run::search(schedule, 1, SCHEDULES, Some(plant), 1).0));
            continue;
        }
        let (least, violation) = run::shrink(&schedule(seed), Some(plant));
        let kind = violation.split(':').next().unwrap_or_default().to_owned();
        let length = least.actions.len();
        eprintln!("{plant:?} breaks {kind} in schedule {seed}, at its shortest in {length} actions");
        run::run(&least, None).unwrap_or_else(|violation| panic!("without {plant:?} its shortest breaks {violation}"));
    }
    assert!(missed.is_empty(), "not caught by their seeds; these would do: {missed:?}");
}
