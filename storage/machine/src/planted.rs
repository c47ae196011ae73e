//! Bugs that can be planted on purpose, so that `jepsen self-test` shows which of its checks find them.
//!
//! They exist only in programs that are built with the feature `planted`; in all others [`is_planted`] is `false` when the program is compiled, and
//! nothing is left of them. Which one is there, if any, is said once, when the program starts.

/// A bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bug {
    /// The log says that it has synced, and hasn't.
    LogNotSynced,
    /// A read of the newest state asks nobody whether there is a newer one.
    StaleRead,
    /// What a command expects isn't compared.
    ExpectedIgnored,
    /// Half of a group of commands is done.
    GroupHalfDone,
    /// A command that is sent again is done again.
    RetryDoneTwice,
    /// A task can be taken from whoever has it.
    TaskTakenTwice,
    /// A claim from the queue renews the claim of another worker with the same name.
    SameNameRenews,
    /// A right that was taken away stays.
    RightKept,
    /// A watch that begins again is told the last event again.
    EventRepeated,
    /// Some changes don't reach SQLite.
    RowMissing,
    /// What a write displaces is deleted at once, also where somebody had just saved it.
    NoSecondLook,
    /// A file is written in place, so that others can see half of it.
    FileInParts,
    /// A file left over from debugging has tasks in clear.
    TextInClear,
    /// A task that was deleted is forgotten at once, so that its line comes back as a new task.
    TombstoneTooEarly,
    /// A node that gets a snapshot goes on without the sessions in it.
    SnapshotWithoutSessions,
}

impl Bug {
    /// All of them.
    pub const ALL: [Self; 15] = [
        Self::LogNotSynced,
        Self::StaleRead,
        Self::ExpectedIgnored,
        Self::GroupHalfDone,
        Self::RetryDoneTwice,
        Self::TaskTakenTwice,
        Self::SameNameRenews,
        Self::RightKept,
        Self::EventRepeated,
        Self::RowMissing,
        Self::NoSecondLook,
        Self::FileInParts,
        Self::TextInClear,
        Self::TombstoneTooEarly,
        Self::SnapshotWithoutSessions,
    ];

    /// Its name on a command line.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::LogNotSynced => "log-not-synced",
            Self::StaleRead => "stale-read",
            Self::ExpectedIgnored => "expected-ignored",
            Self::GroupHalfDone => "group-half-done",
            Self::RetryDoneTwice => "retry-done-twice",
            Self::TaskTakenTwice => "task-taken-twice",
            Self::SameNameRenews => "same-name-renews",
            Self::RightKept => "right-kept",
            Self::EventRepeated => "event-repeated",
            Self::RowMissing => "row-missing",
            Self::NoSecondLook => "no-second-look",
            Self::FileInParts => "file-in-parts",
            Self::TextInClear => "text-in-clear",
            Self::TombstoneTooEarly => "tombstone-too-early",
            Self::SnapshotWithoutSessions => "snapshot-without-sessions",
        }
    }
}

#[cfg(feature = "planted")]
static PLANTED: std::sync::OnceLock<Bug> = std::sync::OnceLock::new();

/// Plants a bug for as long as the process lives. A second one is ignored.
#[cfg(feature = "planted")]
pub fn plant(bug: Bug) {
    PLANTED.get_or_init(|| bug);
}

/// Whether this one is there.
#[cfg(feature = "planted")]
#[must_use]
pub fn is_planted(bug: Bug) -> bool {
    PLANTED.get() == Some(&bug)
}

/// Whether this one is there: no bug is in this program on purpose.
#[cfg(not(feature = "planted"))]
#[must_use]
pub const fn is_planted(_: Bug) -> bool {
    false
}
