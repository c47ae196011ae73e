//! Every result that the model tolerates although it breaks an invariant, with a ceiling on its frequency.

use std::collections::BTreeMap;
use std::fmt;

/// Why a line may be missing, duplicated or back.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Exemption {
    /// Overwritten on disk before the checkout could send it.
    LostBeforeSync,
    /// Cut and pasted, while git, an expired session or a restored state undid the paste.
    LostPaste,
    /// The checkout's own edit, which its user discarded with git or a backup.
    LostByDiscarding,
    /// Newer than a sync state that was restored from a backup.
    LostWithOldState,
    /// A conflict names it.
    DuplicateWithConflict,
    /// Edited or moved before the first sync, or before the cluster had it.
    DuplicateWithoutBase,
    /// Sent again, as an expired session or a restored state hid the first outcome.
    DuplicateOfUnknownOutcome,
    /// Removed, and then brought back by two outdated copies.
    DuplicateAfterRemoval,
    /// All lines differ in one word only.
    DuplicateAmongSimilarLines,
    /// Deleted, and brought back by an outdated copy, a concurrent edit or git.
    Returned,
    /// Deleted, but never in the cluster: the deletion was overwritten on disk, or lost to a concurrent edit.
    DeletionNotSynced,
    /// Pasted beside a nearly identical line, and merged with it.
    MergedWithSimilarLine,
    /// The restart check is skipped, as a replaced file waits for its user.
    RestartNotChecked,
}

impl Exemption {
    /// How many of 100,000 schedules may need it.
    fn ceiling(self) -> u64 {
        match self {
            Self::DeletionNotSynced => 19_000,
            Self::LostBeforeSync => 12_000,
            Self::Returned => 5_000,
            Self::DuplicateWithConflict | Self::DuplicateOfUnknownOutcome | Self::RestartNotChecked => 60,
            Self::DuplicateWithoutBase => 25,
            Self::LostPaste | Self::DuplicateAfterRemoval => 15,
            Self::LostByDiscarding | Self::LostWithOldState | Self::MergedWithSimilarLine => 8,
            Self::DuplicateAmongSimilarLines => 2,
        }
    }
}

/// What some schedules needed and recorded.
#[derive(Clone, Debug, Default)]
pub(super) struct Tally {
    schedules: u64,
    /// The number of schedules that needed each.
    exemptions: BTreeMap<Exemption, u64>,
    pub(super) open_conflicts: usize,
    pub(super) overwrites: usize,
}

impl Tally {
    /// Notes an exemption in the tally of one schedule.
    pub(super) fn note(&mut self, exemption: Exemption) {
        self.exemptions.insert(exemption, 1);
    }

    pub(super) fn add(&mut self, schedule: &Self) {
        self.schedules += 1;
        self.open_conflicts += schedule.open_conflicts;
        self.overwrites += schedule.overwrites;
        for exemption in schedule.exemptions.keys() {
            *self.exemptions.entry(*exemption).or_default() += 1;
        }
    }

    /// The ceiling for this many schedules, plus three standard deviations for sampling noise.
    fn limit(&self, exemption: Exemption) -> u64 {
        let expected = (exemption.ceiling() * self.schedules).div_ceil(100_000);
        expected + 3 * expected.isqrt()
    }

    pub(super) fn is_within_ceilings(&self) -> bool {
        self.exemptions.iter().all(|(exemption, count)| *count <= self.limit(*exemption))
    }
}

impl fmt::Display for Tally {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(out, "{} open conflicts, {} overwritten edits", self.open_conflicts, self.overwrites)?;
        self.exemptions.iter().try_for_each(|(exemption, count)| {
            writeln!(out, "{count:>8} {exemption:?} (ceiling {})", self.limit(*exemption))
        })
    }
}
