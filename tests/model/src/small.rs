//! All schedules of a small world: two checkouts, a few edits each, a crash or a lost answer at every moment, every order of
//! deliveries. Breadth first, so the first failure is a shortest one; states that were seen before are not gone through again.
//!
//! Each new state is brought to rest and checked, so an invariant holds whenever everything stops right then. A state can't be copied: it is
//! come to again from the beginning.

use std::collections::{BTreeSet, VecDeque};
use std::time::Instant;

use super::script::{Action, Schedule, Style, Verb, script};
use super::world::World;

/// What can happen in a world, and how often.
struct Budget {
    name: &'static str,
    /// The edits of each checkout, in their order.
    edits: [&'static str; 2],
    /// Crashes, and answers that get lost, together.
    faults: usize,
}

/// How a state is come to, and what is left of the edits and faults then.
#[derive(Clone)]
struct Node {
    path: Vec<Action>,
    edits: [usize; 2],
    faults: usize,
}

impl Node {
    fn world(&self) -> World {
        let schedule = Schedule { copies: 2, style: Style::Plain, is_bound: true, noise: 1, actions: Vec::new() };
        let mut world = World::new(&schedule, None);
        (0..2).for_each(|at| world.hear_all(at));
        self.path.iter().for_each(|action| world.act(action));
        world
    }

    /// Everything that can happen now.
    fn next(&self, world: &mut World, edits: &[Vec<Action>; 2]) -> Vec<Self> {
        let newest = world.copies[0].node.ledger().revision();
        let mut all = Vec::new();
        for (copy, edits) in edits.iter().enumerate() {
            let mut go = |verb: Verb, change: &dyn Fn(&mut Self)| {
                let mut node = self.clone();
                node.path.push(Action { copy, verb });
                change(&mut node);
                all.push(node);
            };
            if let Some(edit) = edits.get(self.edits[copy]) {
                go(edit.verb, &|node| node.edits[copy] += 1);
            }
            let is_due = world.is_due(copy);
            let at = &world.copies[copy];
            let is_busy = !at.sent.is_empty() || !at.answers.is_empty();
            if is_busy || is_due {
                go(Verb::Step, &|_| ());
            }
            if at.applied < newest {
                go(Verb::Deliver, &|_| ());
            }
            if self.faults > 0 && is_busy {
                go(Verb::Crash, &|node| node.faults -= 1);
            }
            if self.faults > 0 && !at.answers.is_empty() {
                go(Verb::LoseAnswer, &|node| node.faults -= 1);
            }
        }
        all
    }

    /// What tells states apart.
    fn key(&self, world: &mut World) -> [u8; 32] {
        let mut hash = blake3::Hasher::new();
        hash.update(format!("{:?} {}", self.edits, self.faults).as_bytes());
        hash.update(world.state().as_bytes());
        *hash.finalize().as_bytes()
    }
}

/// Goes through all of it. Returns how many states there are.
fn explore(budget: &Budget) -> usize {
    let edits = [0, 1].map(|copy| script(budget.edits[copy]));
    let mut seen = BTreeSet::new();
    let mut queue = VecDeque::from([Node { path: Vec::new(), edits: [0, 0], faults: budget.faults }]);
    while let Some(node) = queue.pop_front() {
        let mut world = node.world();
        if !seen.insert(node.key(&mut world)) {
            continue;
        }
        queue.extend(node.next(&mut world, &edits));
        if let Err(violation) = world.rest().and_then(|()| world.check_texts()) {
            let path: Vec<String> = node.path.iter().map(ToString::to_string).collect();
            panic!("{}: {violation}\n{}", budget.name, path.join("\n"));
        }
    }
    seen.len()
}

#[test]
fn every_order_of_a_few_edits_and_a_fault_breaks_no_invariant() {
    let budgets = [
        Budget { name: "one edit, a fault", edits: ["0 save add 1", ""], faults: 1 },
        Budget { name: "an edit each", edits: ["0 save add 1", "1 save reword 1"], faults: 0 },
        Budget { name: "a stale save", edits: ["0 save add 4", "1 stale add 2"], faults: 0 },
        Budget { name: "a save that crosses our write", edits: ["0 save tick 0", "1 cross add 3"], faults: 0 },
        Budget { name: "the same line", edits: ["0 save reword 2", "1 save delete 2"], faults: 0 },
    ];
    std::thread::scope(|scope| {
        for budget in budgets {
            scope.spawn(move || {
                let begin = Instant::now();
                let states = explore(&budget);
                eprintln!("{}: {states} states in {:.1} s", budget.name, begin.elapsed().as_secs_f64());
            });
        }
    });
}
