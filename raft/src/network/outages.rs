//! Which nodes leave calls unanswered, for the log: a line when one has for a second, then one a minute, and one when it answers again.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;
use tracing::{info, warn};
use zyflow_storage::types::NodeId;

/// A shorter silence is none: a busy machine, a lost packet.
const SILENCE_MIN: Duration = Duration::from_secs(1);
/// How often a silence is told, however often it is interrupted.
const EVERY: Duration = Duration::from_mins(1);

/// What is known of one node.
#[derive(Debug, Default)]
struct Outage {
    /// Since when it hasn't answered.
    since: Option<Instant>,
    /// When that was last told.
    told: Option<Instant>,
    /// It was told of this silence.
    is_told: bool,
}

/// See the module.
#[derive(Debug, Default)]
pub(crate) struct Outages(Mutex<BTreeMap<NodeId, Outage>>);

impl Outages {
    /// A call was left unanswered, for this reason.
    pub(crate) fn note_silence(&self, node: NodeId, reason: &dyn fmt::Display) {
        if let Some(silent) = self.silent(node, Instant::now()) {
            warn!(node, silent_s = silent.as_secs(), %reason, "a node doesn't answer");
        }
    }

    /// A call was answered.
    pub(crate) fn note_answer(&self, node: NodeId) {
        if let Some(silent) = self.back(node, Instant::now()) {
            info!(node, silent_s = silent.as_secs(), "a node answers again");
        }
    }

    /// For how long it has been silent, if that is to be told now.
    fn silent(&self, node: NodeId, now: Instant) -> Option<Duration> {
        let mut outages = self.0.lock();
        let outage = outages.entry(node).or_default();
        let silent = now - *outage.since.get_or_insert(now);
        if silent < SILENCE_MIN || outage.told.is_some_and(|told| now < told + EVERY) {
            return None;
        }
        (outage.told, outage.is_told) = (Some(now), true);
        Some(silent)
    }

    /// For how long it was silent, if that was told.
    fn back(&self, node: NodeId, now: Instant) -> Option<Duration> {
        let mut outages = self.0.lock();
        let outage = outages.get_mut(&node)?;
        let since = outage.since.take()?;
        std::mem::take(&mut outage.is_told).then(|| now - since)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_silence_is_told_once_and_then_once_a_minute() {
        let (outages, begun) = (Outages::default(), Instant::now());
        let at = |millis: u64| begun + Duration::from_millis(millis);
        let told = (0..=200_000).step_by(125).filter(|millis| outages.silent(2, at(*millis)).is_some());
        assert_eq!(told.collect::<Vec<_>>(), [1_000, 61_000, 121_000, 181_000]);
        assert_eq!(outages.back(2, at(200_000)), Some(Duration::from_secs(200)));
        assert_eq!(outages.back(2, at(200_001)), None, "it answered before");
        // A link that goes up and down all the time.
        let told = (201..400).filter(|second| {
            let is_told = [0, 999].map(|millis| outages.silent(2, at(second * 1000 + millis)).is_some());
            outages.back(2, at(second * 1000 + 999));
            is_told.contains(&true)
        });
        assert_eq!(told.count(), 0, "shorter than a silence");
        assert_eq!(outages.back(3, begun), None);
    }
}
