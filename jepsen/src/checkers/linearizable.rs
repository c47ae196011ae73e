//! Whether the answers about each key could have come from a single copy of it, found without looking at revisions: the algorithm of Wing, Gong and
//! Lowe, which tries orders and remembers where it has been.
//!
//! Left out is what can't matter: operations that certainly had no effect, and writes in doubt whose value nobody ever saw.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::time::{Duration, Instant};

use super::versions::{Before, pairs, sides};
use super::{Operation, holds, unknown, violated};
use crate::verdict::Verdict;

const NAME: &str = "linearizable";

/// How long all keys together may take, and so much more for each operation: a long history isn't unknown for its length.
const ALL_WITHIN: Duration = Duration::from_secs(40);
const MORE_PER_OPERATION: Duration = Duration::from_millis(1);

/// How long one search may take: a valid history of 200 operations takes milliseconds.
const KEY_WITHIN: Duration = Duration::from_secs(5);

/// How long a counterexample may be made smaller.
const SHRINK_WITHIN: Duration = Duration::from_secs(5);

/// An operation on one key.
#[derive(Clone, Copy, Debug)]
struct Step<'a> {
    /// What has to stand there.
    finds: Before,
    /// What stands there afterwards; `None` = what stood there.
    leaves: Option<u64>,
    begins: u64,
    /// `u64::MAX` = it may take effect at any later time, or never.
    ends: u64,
    operation: &'a Operation<'a>,
}

impl Step<'_> {
    /// The value that it has seen.
    fn found(&self) -> Option<u64> {
        if let Before::Value(value) = self.finds { value } else { None }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Found {
    Order,
    None,
    OutOfTime,
}

pub(super) fn check(operations: &[&Operation<'_>]) -> Verdict {
    let (since, keys) = (Instant::now(), keys(operations));
    let all_within = ALL_WITHIN + MORE_PER_OPERATION * u32::try_from(operations.len()).unwrap_or(u32::MAX);
    let mut late = 0;
    for (key, steps) in &keys {
        let within = KEY_WITHIN.min(all_within.saturating_sub(since.elapsed()));
        match search(steps, within) {
            Found::Order => {}
            Found::OutOfTime => late += 1,
            Found::None => {
                let smallest = shrink(steps);
                let reason = format!(
                    "no order explains the answers about key {key}: {} operations are enough to show it",
                    smallest.len()
                );
                return violated(NAME, reason, smallest.iter().flat_map(|step| step.operation.entries()));
            }
        }
    }
    if late > 0 {
        return unknown(NAME, format!("the search took too long for {late} of {} keys", keys.len()));
    }
    holds(NAME, format!("{} keys are linearizable", keys.len()))
}

fn keys<'a>(operations: &[&'a Operation<'a>]) -> BTreeMap<u64, Vec<Step<'a>>> {
    let mut keys: BTreeMap<u64, Vec<Step<'a>>> = BTreeMap::new();
    for operation in operations {
        if !operation.is_ok() && !operation.is_in_doubt() {
            continue;
        }
        let function = operation.invoked.function.as_str();
        if function == "read" && !operation.is_ok() {
            continue;
        }
        for (key, value) in pairs(function, operation.answered()) {
            let (finds, leaves) = sides(function, value);
            let (begins, ends) = (operation.invoked.index, operation.end());
            keys.entry(key).or_default().push(Step { finds, leaves, begins, ends, operation });
        }
    }
    for steps in keys.values_mut() {
        let seen: BTreeSet<u64> = steps.iter().filter_map(Step::found).collect();
        steps.retain(|step| !step.operation.is_in_doubt() || step.leaves.is_some_and(|value| seen.contains(&value)));
    }
    keys
}

/// Where a search has been: which steps were taken, and what stood there then.
type Been = HashSet<(Box<[u64]>, Option<u64>)>;

/// Looks for an order in which every step finds what it found, and none comes before one that had ended when it began.
fn search(steps: &[Step<'_>], within: Duration) -> Found {
    let since = Instant::now();
    let mut list = Moments::new(steps);
    let mut taken = vec![0_u64; steps.len().div_ceil(64)];
    let (mut been, mut path, mut value) = (Been::new(), Vec::new(), None);
    let mut left = steps.iter().filter(|step| step.ends != u64::MAX).count();
    let mut at = list.first();
    for tries in 0_u64.. {
        if left == 0 {
            return Found::Order;
        }
        if tries.is_multiple_of(4096) && since.elapsed() > within {
            return Found::OutOfTime;
        }
        match list.moment(at) {
            Some(Moment::Begins(step)) => {
                let Step { finds, leaves, ends, .. } = steps[step];
                let fits = finds == Before::Any || finds == Before::Value(value);
                let after = leaves.or(value);
                taken[step / 64] |= 1 << (step % 64);
                if fits && been.insert((taken.clone().into_boxed_slice(), after)) {
                    path.push((step, value));
                    value = after;
                    left -= usize::from(ends != u64::MAX);
                    list.take(step);
                    at = list.first();
                } else {
                    taken[step / 64] &= !(1 << (step % 64));
                    at = list.next(at);
                }
            }
            // Whoever may never take effect stands in nobody's way.
            Some(Moment::Ends(step)) if steps[step].ends == u64::MAX => at = list.next(at),
            Some(Moment::Ends(_)) | None => {
                let Some((step, before)) = path.pop() else { return Found::None };
                value = before;
                taken[step / 64] &= !(1 << (step % 64));
                left += usize::from(steps[step].ends != u64::MAX);
                list.give_back(step);
                at = list.next(2 * step);
            }
        }
    }
    Found::OutOfTime
}

#[derive(Clone, Copy)]
enum Moment {
    Begins(usize),
    Ends(usize),
}

/// Beginnings (`2 * step`) and ends (`2 * step + 1`) by time, as a list from which steps can be taken and given back in the opposite order.
struct Moments {
    next: Vec<usize>,
    previous: Vec<usize>,
}

impl Moments {
    fn new(steps: &[Step<'_>]) -> Self {
        let mut moments: Vec<usize> = (0..2 * steps.len()).collect();
        let time = |moment: &usize| {
            let step = &steps[moment / 2];
            if moment.is_multiple_of(2) { (step.begins, 0, *moment) } else { (step.ends, 1, *moment) }
        };
        moments.sort_by_key(time);
        // The last place is that of the list's own ends.
        let edge = moments.len();
        let (mut next, mut previous, mut last) = (vec![edge; edge + 1], vec![edge; edge + 1], edge);
        for moment in moments {
            next[last] = moment;
            previous[moment] = last;
            last = moment;
        }
        next[last] = edge;
        previous[edge] = last;
        Self { next, previous }
    }

    fn edge(&self) -> usize {
        self.next.len() - 1
    }

    fn first(&self) -> usize {
        self.next[self.edge()]
    }

    fn next(&self, at: usize) -> usize {
        self.next[at]
    }

    fn moment(&self, at: usize) -> Option<Moment> {
        (at != self.edge()).then(|| if at.is_multiple_of(2) { Moment::Begins(at / 2) } else { Moment::Ends(at / 2) })
    }

    fn take(&mut self, step: usize) {
        for at in [2 * step, 2 * step + 1] {
            let (previous, next) = (self.previous[at], self.next[at]);
            self.next[previous] = next;
            self.previous[next] = previous;
        }
    }

    fn give_back(&mut self, step: usize) {
        for at in [2 * step + 1, 2 * step] {
            let (previous, next) = (self.previous[at], self.next[at]);
            self.next[previous] = at;
            self.previous[next] = at;
        }
    }
}

/// Leaves out whatever isn't needed to show that there is no order.
fn shrink<'a>(steps: &[Step<'a>]) -> Vec<Step<'a>> {
    let since = Instant::now();
    let mut smallest = steps.to_vec();
    let mut size = steps.len() / 2;
    while size > 0 {
        // What was in the way of leaving something out may be gone itself after a round.
        let (before, mut at) = (smallest.len(), 0);
        while at < smallest.len() && since.elapsed() < SHRINK_WITHIN {
            let mut fewer = smallest.clone();
            fewer.drain(at..(at + size).min(fewer.len()));
            // A write whose value is still seen has to stay: without it anything is wrong.
            let written: BTreeSet<u64> = fewer.iter().filter_map(|step| step.leaves).collect();
            let is_explained = fewer.iter().filter_map(Step::found).all(|value| written.contains(&value));
            if is_explained && search(&fewer, KEY_WITHIN) == Found::None { smallest = fewer } else { at += size }
        }
        if smallest.len() == before || since.elapsed() >= SHRINK_WITHIN {
            size /= 2;
        }
    }
    smallest
}
