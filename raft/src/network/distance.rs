//! Measures the round trip to each peer, so that timeouts fit both a local network and distant nodes.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;
use zyflow_storage::types::NodeId;

use crate::config::DISTANCE_MAX;

/// An answer that is later than this isn't waited for, not even to learn how late it is.
pub(crate) const ANSWER_MAX: Duration = Duration::from_secs(3);
/// So many of its last answers say how far away a node is: the quickest counts, as a busy disk makes nobody live elsewhere.
const ANSWERS: usize = 4;

/// How long each node takes to answer something small, its disk included.
pub(crate) struct Distances {
    /// Nobody is taken to be nearer than this.
    least: Duration,
    known: Mutex<BTreeMap<NodeId, Answers>>,
}

/// What the answers of one node took.
#[derive(Default)]
struct Answers {
    last: VecDeque<Duration>,
    /// When the first answer of the newest round came, and its quickest. Calls that were under way then belong to it.
    round: Option<(Instant, Duration)>,
    /// The quickest of that round and the one before; zero until there are two.
    lasting: Duration,
}

impl Distances {
    pub(crate) fn new(least: Duration) -> Self {
        Self { least, known: Mutex::default() }
    }

    /// Notes how long an answer took that came `now`.
    pub(crate) fn hear(&self, node: NodeId, took: Duration, now: Instant) {
        let mut known = self.known.lock();
        let answers = known.entry(node).or_default();
        answers.last.push_back(took);
        if answers.last.len() > ANSWERS {
            answers.last.pop_front();
        }
        let (since, quickest) = answers.round.get_or_insert((now, took));
        if now < *since + took {
            (answers.lasting, *quickest) = (answers.lasting.min(took), took.min(*quickest));
        } else {
            (answers.lasting, *since, *quickest) = (took.min(*quickest), now, took);
        }
    }

    /// Replaces all measurements with the leader's. A follower makes no calls that would keep its own up to date.
    pub(crate) fn adopt(&self, leader: NodeId, round_trip: Duration) {
        let answers = Answers { last: [round_trip].into(), round: None, lasting: round_trip };
        *self.known.lock() = [(leader, answers)].into();
    }

    /// How long a node takes to answer.
    pub(crate) fn to(&self, node: NodeId) -> Duration {
        let known = self.known.lock();
        let quickest = known.get(&node).and_then(|answers| answers.last.iter().min().copied());
        quickest.unwrap_or_default().min(DISTANCE_MAX).max(self.least)
    }

    /// The same for the farthest of these.
    pub(crate) fn farthest(&self, nodes: &BTreeSet<NodeId>) -> Duration {
        nodes.iter().map(|node| self.to(*node)).max().unwrap_or_default()
    }

    /// The same, as far as a later call has confirmed it. The calls that a partition has held are all answered late at its end, by a node that is near.
    pub(crate) fn farthest_confirmed(&self, nodes: &BTreeSet<NodeId>) -> Duration {
        let confirmed = |node: &NodeId| {
            let lately = self.to(*node);
            let known = self.known.lock();
            known.get(node).map_or(Duration::ZERO, |answers| answers.lasting.min(lately)).max(self.least)
        };
        nodes.iter().map(confirmed).max().unwrap_or_default()
    }

    /// How long a call may take that has `least` where the node is near.
    pub(crate) fn limit(&self, node: NodeId, least: Duration) -> Duration {
        least + self.to(node) * 2
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answers_that_a_partition_has_held_are_no_distance() {
        let (millis, healed) = (Duration::from_millis, Instant::now());
        let (distances, nodes) = (Distances::new(Duration::ZERO), BTreeSet::from([2]));
        for (later, took) in (0..).zip([2_000, 1_600, 1_200, 800, 400]) {
            distances.hear(2, millis(took), healed + millis(later));
        }
        assert_eq!(distances.farthest_confirmed(&nodes), Duration::ZERO);
        distances.hear(2, millis(410), healed + millis(500));
        assert_eq!(distances.farthest_confirmed(&nodes), millis(400), "a call that began afterwards took as long");
        distances.hear(2, millis(1), healed + millis(600));
        assert_eq!(distances.farthest_confirmed(&nodes), millis(1));
        assert_eq!(Distances::new(millis(300)).farthest_confirmed(&nodes), millis(300), "what the configuration says");
    }

    #[test]
    fn a_call_may_take_as_long_as_its_node_is_away() {
        let millis = Duration::from_millis;
        let distances = Distances::new(Duration::ZERO);
        assert_eq!(distances.limit(2, millis(150)), millis(150));
        distances.hear(2, millis(400), Instant::now());
        assert_eq!(distances.limit(2, millis(150)), millis(950));
        assert_eq!(distances.limit(3, millis(150)), millis(150), "another node");
        assert_eq!(distances.farthest(&BTreeSet::from([1, 2, 3])), millis(400));
        distances.hear(2, millis(1), Instant::now());
        assert_eq!(distances.to(2), millis(1), "it came nearer");
        distances.hear(2, Duration::from_mins(1), Instant::now());
        assert_eq!(distances.to(2), millis(1), "one slow answer");
        for _ in 0..ANSWERS {
            distances.hear(2, Duration::from_mins(1), Instant::now());
        }
        assert_eq!(distances.to(2), DISTANCE_MAX);
        assert_eq!(Distances::new(millis(300)).to(2), millis(300), "what the configuration says");
    }
}
