//! The results that `files` and `identity` tolerate. Each is counted, and fails the run above its ceiling.

use std::collections::{BTreeMap, BTreeSet};

use super::{holds, violated};
use crate::verdict::Verdict;

/// Cases that any run may have. One fault affects the last few saves, however short the run is.
const ALLOWANCE: usize = 5;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Exemption {
    /// A deleted line came back once.
    Returned,
    /// A conflict names a line that exists twice.
    DuplicateWithConflict,
    /// Git duplicated a line before the cluster had it.
    DuplicateByGit,
    /// A saved line or wording is only in a conflict.
    OnlyInConflict,
    /// Git and a power cut undid an insertion or deletion that the cluster didn't have yet.
    LineUndone,
    /// The same for a tick or rewording.
    WordingUndone,
    /// The save reported an error, and has no effect.
    FailedSave,
    /// A file was incomplete after a power cut.
    TornByPowerCut,
    /// A task that moved to another file has a new id.
    NewIdAfterMove,
    /// A task whose every word was replaced has a new id.
    NewIdAfterRewrite,
}

impl Exemption {
    fn ceiling(self, tasks: usize) -> usize {
        let per_thousand = match self {
            Self::DuplicateWithConflict | Self::DuplicateByGit | Self::Returned => 5,
            Self::OnlyInConflict | Self::NewIdAfterRewrite => 20,
            Self::LineUndone | Self::WordingUndone | Self::NewIdAfterMove | Self::TornByPowerCut => 100,
            // Every save fails while its disk is off or full.
            Self::FailedSave => 500,
        };
        ALLOWANCE + tasks * per_thousand / 1_000
    }
}

/// The tasks or files that needed each exemption.
#[derive(Default)]
pub(super) struct Tally(BTreeMap<Exemption, BTreeSet<String>>);

impl Tally {
    pub(super) fn note(&mut self, exemption: Exemption, name: &str) {
        self.0.entry(exemption).or_default().insert(name.to_owned());
    }

    /// The verdict of a checker that has found nothing else among this many tasks.
    pub(super) fn verdict(&self, checker: &str, summary: &str, tasks: usize) -> Verdict {
        let counts = self.0.iter().map(|(exemption, names)| (exemption, names.len(), exemption.ceiling(tasks)));
        let list: Vec<_> =
            counts.clone().map(|(name, count, ceiling)| format!("{count} {name:?} (ceiling {ceiling})")).collect();
        let reason =
            format!("{summary}; exemptions: {}", if list.is_empty() { "none".to_owned() } else { list.join(", ") });
        if counts.into_iter().all(|(_, count, ceiling)| count <= ceiling) {
            holds(checker, reason)
        } else {
            violated(checker, reason, [])
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::verdict::Holds;

    #[test]
    fn an_exemption_fails_the_run_above_its_ceiling() {
        let mut tally = Tally::default();
        (0..10).for_each(|task| tally.note(Exemption::Returned, &task.to_string()));
        let [within, above] = [1_000, 999].map(|tasks| tally.verdict("files", "ok", tasks));
        assert_eq!((within.holds, above.holds), (Holds::Yes, Holds::No));
        assert_eq!(above.reason, "ok; exemptions: 10 Returned (ceiling 9)");
    }
}
