//! A task as the queue sees it: its place in its plan, and the stored fields that affect readiness.

use std::cmp::Reverse;

use jiff::Timestamp;
use zyflow_machine::id::{ClusterTime, RecordId, Revision};
use zyflow_machine::record::{Block, Claim, Priority, Status, TaskFields, Ticket};
use zyflow_spec::{Flaw, Item};

use crate::Worker;

/// Labels and status words that defer a task until they are removed.
const DEFERRED: [&str; 3] = ["deferred", "someday", "icebox"];

/// Starts a label that defers a task until a date or time.
const DEFER_UNTIL: &str = "defer-until:";

/// The end of a deferral without a date.
pub(crate) const NEVER: ClusterTime = ClusterTime(u64::MAX);

#[derive(Debug)]
pub(crate) struct Task {
    pub(crate) id: RecordId,
    pub(crate) file: RecordId,
    pub(crate) position: usize,
    /// Shortened for messages.
    pub(crate) title: String,
    pub(crate) item: Item,
    /// The last edit of its line or details.
    pub(crate) edited: Revision,
    pub(crate) links: Links,
    pub(crate) state: State,
}

/// What the references that leave a task's file resolve to.
#[derive(Debug, Default)]
pub(crate) struct Links {
    pub(crate) parent: Option<RecordId>,
    pub(crate) depends: Vec<RecordId>,
    /// All flawed references of the task.
    pub(crate) flaws: Vec<(String, Flaw)>,
}

#[derive(Debug, Default)]
pub(crate) struct State {
    pub(crate) status: Status,
    pub(crate) urgency: Urgency,
    /// The assignee, unless the queue has chosen it.
    pub(crate) assignee: Option<String>,
    pub(crate) blocked_by: Vec<RecordId>,
    /// `blocked_by` was set after the last edit, so it replaces the text's dependencies within the file.
    pub(crate) overrides_text: bool,
    pub(crate) deferred_until: Option<ClusterTime>,
    pub(crate) claim: Option<Claim>,
    pub(crate) ticket: Option<Box<Ticket>>,
    pub(crate) returns_to_queue: bool,
}

/// Sorts the most urgent task first.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Urgency {
    is_optional: bool,
    priority: Option<Reverse<Priority>>,
    has_no_due_date: bool,
    due: Option<String>,
}

impl State {
    pub(crate) fn new(task: &Task, block: &Block, fields: &TaskFields, ticket: Option<Ticket>) -> Self {
        let labels = || fields.labels.value.iter().map(String::as_str);
        let mark = block.mark.value.trim();
        let is_deferred = mark.eq_ignore_ascii_case("draft")
            || labels().chain([mark]).any(|word| DEFERRED.iter().any(|known| word.eq_ignore_ascii_case(known)));
        let dates = labels().filter_map(|label| label.strip_prefix(DEFER_UNTIL)).chain(task.item.starts.as_deref());
        let is_queue_assignee = ticket.as_ref().is_some_and(|ticket| ticket.explains_assignee(fields));
        Self {
            status: fields.status.value,
            urgency: Urgency {
                is_optional: task.item.is_optional || labels().any(|label| label.eq_ignore_ascii_case("optional")),
                priority: Some(Reverse(fields.priority.value.unwrap_or(Priority::Medium))),
                has_no_due_date: fields.due.value.is_none(),
                due: fields.due.value.clone(),
            },
            assignee: fields.assignee.value.as_deref().filter(|_| !is_queue_assignee).map(person),
            blocked_by: fields.blocked_by.value.iter().copied().collect(),
            overrides_text: fields.blocked_by.at > task.edited,
            deferred_until: dates.map(|date| time_of(date).unwrap_or(NEVER)).max().or(is_deferred.then_some(NEVER)),
            claim: fields.claim.value.clone(),
            returns_to_queue: ticket.as_ref().is_some_and(|ticket| ticket.returns_to_queue(fields)),
            ticket: ticket.map(Box::new),
        }
    }

    /// Whether later steps of an implied order wait for the task while it is open.
    pub(crate) fn holds_up_order(&self) -> bool {
        !self.urgency.is_optional && self.deferred_until.is_none()
    }

    pub(crate) fn live_claim(&self, now: ClusterTime) -> Option<&Claim> {
        self.claim.as_ref().filter(|claim| claim.holds_at(now) && self.status.is_open())
    }

    /// Whether exactly this worker made the latest claim.
    pub(crate) fn is_claimed_by(&self, worker: &Worker) -> bool {
        self.claim.as_ref().is_some_and(|claim| claim.holder == worker.holder)
            && self.ticket.as_ref().is_none_or(|ticket| ticket.worker == worker.id)
    }
}

/// A name as it is compared: files write `@Ann` for `ann`.
pub(crate) fn person(name: &str) -> String {
    name.trim_start_matches('@').to_lowercase()
}

/// An RFC 3339 time, or the start of a day in UTC.
fn time_of(text: &str) -> Option<ClusterTime> {
    let time: Timestamp = text.parse().or_else(|_| format!("{text:.10}T00:00Z").parse()).ok()?;
    Some(ClusterTime(time.as_millisecond().try_into().unwrap_or_default()))
}
