//! Faults that are planted to see that the model finds them: each takes a guard away on which the rules lean.

use std::time::Duration;

use zyflow_machine::command::{Body, EditMode};
use zyflow_spec::{align, diff, parse};

use zyflow_checkout::reconcile::{Input, Proposal, Side, Step, reconcile};
use zyflow_checkout::{KnownText, block_op};

/// What is done wrongly on purpose.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Plant {
    /// The newer of file and cluster wins, by the file's time.
    ResolveByTime,
    /// A save is read against the newest text, whatever buffer it came from.
    StaleAgainstNewest,
    /// A replaced file is gone at once, although a writer may hold it open.
    ReplacedIsGone,
    /// A queue of hints that overflowed causes no look at everything.
    SilentOverflow,
    /// What comes out of the swap isn't compared with what was read.
    SwapWithoutCheck,
    /// A command isn't stored before it is sent.
    FlightNotStored,
    /// Requests have no numbers, so that one that arrives twice happens twice.
    NoNumbers,
    /// Half a file is taken for whole.
    HalfIsWhole,
    /// What git put into the work tree is taken for a save.
    PullIsSave,
    /// A start remembers nothing.
    Forgetful,
}

/// The plan, or what stands in its place.
pub(super) fn decide(plant: Option<Plant>, input: &Input<'_>, changed: Option<Duration>) -> Step {
    match (plant, input.agreed) {
        (Some(Plant::StaleAgainstNewest), Some((change, shown))) => {
            reconcile(&Input { agreed: Some((change, &shown[shown.len() - 1..])), ..*input })
        }
        (Some(Plant::ResolveByTime), Some((_, shown))) => {
            by_time(input, &shown[shown.len() - 1].text, changed).unwrap_or_else(|| reconcile(input))
        }
        _ => reconcile(input),
    }
}

/// Where both sides changed, the file's text replaces the cluster's or the other way round.
fn by_time(input: &Input<'_>, base: &KnownText, changed: Option<Duration>) -> Option<Step> {
    let (Some(local), Side::Live { change, text }) = (input.local, input.cluster) else { return None };
    if base.text() == local || base.text() == text.text() || text.text() == local {
        return None;
    }
    if changed?.as_millis().is_multiple_of(8) {
        return Some(Step::Write { change: *change, seen: None, text: text.clone() });
    }
    let document = parse(local);
    let ops = diff(&text.blocks, &document).into_iter().map(block_op).collect();
    let body = Body::Edit { change: *change, base: text.revision, mode: EditMode::Merge, ops, conflicts: Vec::new() };
    let ids = align(&text.blocks, &document);
    Some(Step::Propose(Box::new(Proposal { body, text: Some(local.to_owned()), ids, base: None })))
}

#[cfg(test)]
mod tests;
