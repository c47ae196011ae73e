//! From a seed to a schedule, many of them on all cores, and from a failure to the shortest schedule that still fails.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

use proptest::prelude::Rng;
use proptest::test_runner::{RngAlgorithm, TestRng};

use super::day::WORKS;
use super::exemptions::Tally;
use super::faults::Plant;
use super::oracle::Violation;
use super::script::{Action, Edit, EditKind, Schedule, Style, Verb};
use super::world::World;

/// Most actions of a schedule.
const ACTIONS_MAX: u64 = 70;

/// Schedules between two progress lines.
const PROGRESS_EVERY: u64 = 50_000;

/// Most checkouts.
const COPIES_MAX: u64 = 5;

struct Dice(TestRng);

impl Dice {
    fn below(&mut self, limit: u64) -> u64 {
        self.0.next_u64() % limit
    }

    fn index(&mut self, limit: u64) -> usize {
        usize::try_from(self.below(limit)).unwrap()
    }

    /// One of these, by its weight.
    fn pick<T: Copy>(&mut self, table: &[(u64, T)]) -> T {
        let mut left = self.below(table.iter().map(|(weight, _)| weight).sum());
        for (weight, value) in table {
            match left.checked_sub(*weight) {
                Some(rest) => left = rest,
                None => return *value,
            }
        }
        unreachable!("less than the sum of the weights")
    }

    fn edit(&mut self) -> Edit {
        let kind = self.pick(&[
            (8, EditKind::Add),
            (6, EditKind::Tick),
            (6, EditKind::Reword),
            (4, EditKind::Delete),
            (2, EditKind::Move),
            (1, EditKind::Renumber),
            (1, EditKind::Nothing),
        ]);
        Edit { kind, at: self.index(40) }
    }

    fn action(&mut self, copies: u64) -> Action {
        #[derive(Clone, Copy)]
        enum Draw {
            Edit(fn(Edit) -> Verb),
            Back(fn(usize) -> Verb),
            Calls(fn(usize) -> Verb),
            Plain(Verb),
        }
        let copy = self.index(copies);
        let draw = self.pick(&[
            (90, Draw::Edit(Verb::Save)),
            (90, Draw::Edit(Verb::Stale)),
            (20, Draw::Edit(Verb::Cross)),
            (50, Draw::Edit(Verb::Held)),
            (30, Draw::Plain(Verb::Open)),
            (8, Draw::Plain(Verb::Truncate)),
            (600, Draw::Plain(Verb::Step)),
            (180, Draw::Plain(Verb::Deliver)),
            (40, Draw::Plain(Verb::Crash)),
            (25, Draw::Plain(Verb::LoseAnswer)),
            (15, Draw::Plain(Verb::Late)),
            (8, Draw::Plain(Verb::Expire)),
            (12, Draw::Plain(Verb::Mute)),
            (15, Draw::Plain(Verb::Overflow)),
            (15, Draw::Plain(Verb::Scan)),
            (20, Draw::Plain(Verb::Quiet)),
            (10, Draw::Plain(Verb::Grace)),
            (30, Draw::Edit(Verb::Amid)),
            (8, Draw::Plain(Verb::Part)),
            (25, Draw::Calls(Verb::Fall)),
            (20, Draw::Calls(Verb::Cut)),
            (40, Draw::Calls(Verb::Paste)),
            (25, Draw::Plain(Verb::Commit)),
            (15, Draw::Plain(Verb::Push)),
            (20, Draw::Plain(Verb::Pull)),
            (6, Draw::Plain(Verb::Discard)),
            (5, Draw::Back(Verb::Reset)),
            (6, Draw::Plain(Verb::Stash)),
            (10, Draw::Plain(Verb::Pop)),
            (4, Draw::Plain(Verb::Remove)),
            (8, Draw::Back(Verb::Revert)),
            (6, Draw::Back(Verb::Restore)),
            (10, Draw::Back(Verb::Jump)),
            (5, Draw::Back(Verb::RestoreState)),
        ]);
        let verb = match draw {
            Draw::Edit(verb) => verb(self.edit()),
            Draw::Back(verb) => verb(self.index(8)),
            Draw::Calls(verb) => verb(self.index(40)),
            Draw::Plain(verb) => verb,
        };
        Action { copy, verb }
    }
}

/// The schedule of a seed. The same on every machine.
pub(super) fn schedule(seed: u64) -> Schedule {
    let mut bytes = [0; 32];
    bytes[..8].copy_from_slice(&seed.to_le_bytes());
    let mut dice = Dice(TestRng::from_seed(RngAlgorithm::ChaCha, &bytes));
    let copies = 1 + dice.below(COPIES_MAX);
    let style = dice.pick(&[(4, Style::Plain), (2, Style::Alike), (2, Style::Numbered), (3, Style::Mixed)]);
    let is_bound = dice.below(4) != 0;
    let noise = dice.0.next_u64();
    let length = 1 + dice.below(ACTIONS_MAX);
    let actions = (0..length).map(|_| dice.action(copies)).collect();
    Schedule { copies: usize::try_from(copies).unwrap(), style, is_bound, noise, actions }
}

/// The schedule of people who save only what they have just read, by its seed.
pub(super) fn careful(seed: u64) -> Schedule {
    let mut bytes = [0; 32];
    bytes[..8].copy_from_slice(&seed.to_le_bytes());
    let mut dice = Dice(TestRng::from_seed(RngAlgorithm::ChaCha, &bytes));
    let copies = 1 + dice.index(3);
    let noise = dice.0.next_u64();
    let mut actions = Vec::new();
    for _ in 0..5 + dice.below(50) {
        let kind =
            dice.pick(&[(3, EditKind::Add), (2, EditKind::Delete), (3, EditKind::Rewrite), (1, EditKind::Nothing)]);
        let edit = Edit { kind, at: dice.index(40) };
        let copy = dice.index(u64::try_from(copies).unwrap());
        let goes_on = [(20, Verb::Step), (6, Verb::Deliver), (2, Verb::Pause(30))];
        let verb = match dice.below(40) {
            0..4 => Verb::Save(edit),
            4..6 => Verb::Meet(edit),
            6..9 => Verb::Within(edit),
            9..15 => {
                // Our own write may come in between: the text is outdated by that, or goes into a file that has another name by then.
                let is_held = dice.below(2) == 0;
                actions.push(Action { copy, verb: if is_held { Verb::Open } else { Verb::Read } });
                for _ in 0..dice.below(4) {
                    actions.push(Action { copy, verb: dice.pick(&goes_on) });
                }
                if is_held { Verb::Held(edit) } else { Verb::Stale(edit) }
            }
            _ => dice.pick(&goes_on),
        };
        actions.push(Action { copy, verb });
    }
    Schedule { copies, style: Style::Careful, is_bound: true, noise, actions }
}

/// The schedule of a day of work, by its seed.
pub(super) fn day(seed: u64) -> Schedule {
    let mut bytes = [0; 32];
    bytes[..8].copy_from_slice(&seed.to_le_bytes());
    let mut dice = Dice(TestRng::from_seed(RngAlgorithm::ChaCha, &bytes));
    let mut actions = Vec::new();
    for _ in 0..10 + dice.below(30) {
        let copy = dice.index(3);
        let verb = match dice.below(3) {
            0 => Verb::End(dice.index(40)),
            _ => Verb::Begin(WORKS[dice.index(8)].1, dice.index(40)),
        };
        actions.push(Action { copy, verb });
        for _ in 0..dice.below(12) {
            let copy = dice.index(3);
            let verb = dice.pick(&[(6, Verb::Step), (2, Verb::Deliver), (1, Verb::Pause(100))]);
            actions.push(Action { copy, verb });
        }
    }
    Schedule { copies: 3, style: Style::Day, is_bound: true, noise: seed, actions }
}

/// Runs one schedule.
pub(super) fn run(schedule: &Schedule, plant: Option<Plant>) -> Result<Tally, Violation> {
    let attempt = || -> Result<Tally, Violation> {
        let mut world = World::new(schedule, plant);
        if schedule.is_bound {
            world.rest()?;
        }
        let morning = world.tasks();
        for action in &schedule.actions {
            world.act(action);
        }
        if schedule.style == Style::Day {
            world.evening(&morning)?;
        } else {
            world.rest()?;
            world.check()?;
        }
        Ok(world.book.borrow().tally.clone())
    };
    catch_unwind(AssertUnwindSafe(attempt)).unwrap_or_else(|panic| {
        let message = panic.downcast_ref::<String>().cloned();
        let message = message.or_else(|| panic.downcast_ref::<&str>().map(|text| (*text).to_owned()));
        Err(format!("panic: {}", message.unwrap_or_default()))
    })
}

/// Seeds from `first` on, `count` of them, whose schedules fail, in order; it stops after `enough` of them.
pub(super) fn search(
    schedule: fn(u64) -> Schedule,
    first: u64,
    count: u64,
    plant: Option<Plant>,
    enough: usize,
) -> (Vec<u64>, Tally) {
    let tally = Mutex::new(Tally::default());
    let next = AtomicU64::new(first);
    let failed: Mutex<Vec<u64>> = Mutex::default();
    let work = || {
        loop {
            let seed = next.fetch_add(1, Ordering::Relaxed);
            if seed >= first + count || failed.lock().unwrap().len() >= enough {
                return;
            }
            match run(&schedule(seed), plant) {
                Ok(one) => tally.lock().unwrap().add(&one),
                Err(_) => failed.lock().unwrap().push(seed),
            }
            if (seed - first + 1).is_multiple_of(PROGRESS_EVERY) {
                eprintln!("{} of {count} schedules; failed seeds: {:?}", seed - first + 1, failed.lock().unwrap());
            }
        }
    };
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    std::thread::scope(|scope| {
        for _ in 0..threads {
            scope.spawn(work);
        }
    });
    let mut failed = failed.into_inner().unwrap();
    failed.sort_unstable();
    (failed, tally.into_inner().unwrap())
}

/// The shortest schedule that still breaks the same invariant, by taking away ever smaller pieces.
pub(super) fn shrink(schedule: &Schedule, plant: Option<Plant>) -> (Schedule, Violation) {
    let kind = |violation: &Violation| violation.split(':').next().unwrap_or_default().to_owned();
    let mut least = schedule.clone();
    let mut violation = run(&least, plant).unwrap_err();
    let wanted = kind(&violation);
    let mut attempt = |candidate: Schedule, least: &mut Schedule| match run(&candidate, plant) {
        Err(found) if kind(&found) == wanted => {
            violation = found;
            *least = candidate;
            true
        }
        Err(_) | Ok(_) => false,
    };
    loop {
        let before = least.clone();
        let mut size = least.actions.len().max(1).next_power_of_two();
        while size > 0 {
            let mut from = 0;
            while from < least.actions.len() {
                let mut candidate = least.clone();
                candidate.actions.drain(from..(from + size).min(candidate.actions.len()));
                if !attempt(candidate, &mut least) {
                    from += size;
                }
            }
            size /= 2;
        }
        for copy in (0..least.copies).rev().filter(|_| before.copies > 1) {
            let mut candidate = least.clone();
            candidate.copies -= 1;
            if candidate.copies == 0 {
                break;
            }
            candidate.actions.retain(|action| action.copy != copy);
            for action in &mut candidate.actions {
                action.copy -= usize::from(action.copy > copy);
            }
            attempt(candidate, &mut least);
        }
        for change in [
            |schedule: &mut Schedule| schedule.is_bound = true,
            |schedule: &mut Schedule| {
                let is_own = matches!(schedule.style, Style::Day | Style::Careful);
                schedule.style = if is_own { schedule.style } else { Style::Plain };
            },
            |schedule: &mut Schedule| schedule.noise %= 2,
        ] {
            let mut candidate = least.clone();
            change(&mut candidate);
            if candidate != least {
                attempt(candidate, &mut least);
            }
        }
        if least == before {
            return (least, violation);
        }
    }
}
