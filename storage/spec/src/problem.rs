//! What is odd about a file: told to people, never a reason to refuse it (but for bytes that are no text at all).

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::dialect::Dialect;
use crate::encoding::DecodeError;

/// Something in a file that its author will want to know. Lines count from 1.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Problem {
    /// A code fence that is never closed; its lines are read as if it weren't there.
    UnclosedFence {
        /// Line of the opening fence.
        line: usize,
    },
    /// An HTML comment that is never closed; its lines are read as if it weren't there.
    UnclosedComment {
        /// Line of the `<!--`.
        line: usize,
    },
    /// Markers of an unfinished line merge.
    ConflictMarkers {
        /// Line of the first marker.
        line: usize,
    },
    /// Two tasks carry the same explicit id.
    DuplicateId {
        /// Line of the repeated id.
        line: usize,
        /// Line where it stood first.
        first_line: usize,
        /// The id.
        id: String,
    },
    /// A mark that the file's dialect gives no meaning. Such tasks count as open, and the mark stays.
    UnknownMark {
        /// Line of the first.
        line: usize,
        /// The mark.
        mark: String,
        /// How many tasks have it.
        count: usize,
    },
    /// A line that looks like a task and isn't read as one.
    LooksLikeTask {
        /// Line of the first.
        line: usize,
        /// What stands in place of a mark.
        mark: String,
        /// Why it isn't one.
        reason: UnreadReason,
        /// How many lines have it.
        count: usize,
    },
    /// A code fence hides tasks, and another one in the file is never closed: one is too many.
    HiddenTasks {
        /// Line of the opening fence.
        line: usize,
        /// Line of the closing one.
        end: usize,
        /// How many tasks stand between them.
        tasks: usize,
    },
    /// A list without any task.
    NoTasks {
        /// Line of its first item.
        line: usize,
        /// How many items the file has.
        items: usize,
    },
    /// A value of the front matter that can't be read as it stands.
    FrontMatter {
        /// Its line.
        line: usize,
        /// Its key.
        key: String,
        /// What is wrong with it, and what to do.
        reason: String,
    },
    /// A task waits for an id that nothing in the file has.
    BrokenDependency {
        /// Line of the task.
        line: usize,
        /// The id that it waits for.
        id: String,
    },
    /// A graph of dependencies names a task that isn't in the file.
    UnknownWaveTask {
        /// First line of the graph.
        line: usize,
        /// The id that it names.
        id: String,
        /// The wave's number.
        wave: u32,
    },
    /// The content has signs of other dialects than the one that was taken.
    DialectUnsure {
        /// The dialect taken.
        dialect: Dialect,
        /// The others.
        others: Vec<Dialect>,
    },
    /// More blocks than [`crate::BLOCKS_MAX`]: such a file can be read but not synced.
    TooManyBlocks {
        /// How many blocks there are.
        blocks: usize,
        /// The limit.
        limit: usize,
    },
    /// The bytes are not UTF-8.
    NotUtf8 {
        /// Offset of the first invalid byte.
        offset: usize,
    },
    /// The file is over [`crate::FILE_BYTES_MAX`].
    TooLarge {
        /// Size of the file in bytes.
        bytes: usize,
        /// The limit in bytes.
        limit: usize,
    },
}

/// Why a line that looks like a task isn't read as one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum UnreadReason {
    /// `\\[ ] text`: a formatter escaped the box.
    EscapedBox,
    /// `[x text`: the box isn't closed.
    OpenBox,
    /// `1.2 [ ] text`: the number comes first.
    BoxBehindNumber,
    /// `• [ ] text`: the line begins with something else than a list marker.
    OddStart,
    /// `## [ ] text`: it is a heading.
    Heading,
    /// `🔄 text`, `[Drying] 1.2 text`: the sign or word marks no tasks.
    UnknownMark,
    /// A row of a table whose status isn't known, or missing.
    UnknownStatus,
    /// A table whose columns are states.
    Board,
    /// `- [ ] one\r- [ ] two`: lines that end as on old Macs.
    OldLineEnds,
}

impl UnreadReason {
    fn explain(self, mark: &str, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::EscapedBox => write!(out, "its box is escaped with a backslash: write `- {mark} text`"),
            Self::OpenBox => write!(out, "its box isn't closed: write `- {mark} text`"),
            Self::BoxBehindNumber => write!(out, "its number is before the box: write `- {mark} 1.2 text`"),
            Self::OddStart => write!(out, "it doesn't begin with a plain `-`: write `- {mark} text`"),
            Self::Heading => write!(out, "it is a heading: write `- {mark} text`"),
            Self::UnknownMark => write!(out, "`{mark}` isn't known as a mark here: write `- [ ] text`"),
            Self::Board => {
                write!(out, "its table is a board: write a row for each task, and a column `Status`")
            }
            Self::OldLineEnds => {
                write!(out, "its lines end with a carriage return alone: save the file with LF or CR LF line ends")
            }
            Self::UnknownStatus if mark.is_empty() => write!(out, "the row has no status: write one, such as Todo"),
            Self::UnknownStatus => {
                write!(out, "the status `{mark}` isn't known: write one that is, such as Todo or In progress")
            }
        }
    }
}

impl Problem {
    /// The line it is about, when it is about one.
    #[must_use]
    pub fn line(&self) -> Option<usize> {
        match self {
            Self::UnclosedFence { line }
            | Self::UnclosedComment { line }
            | Self::ConflictMarkers { line }
            | Self::DuplicateId { line, .. }
            | Self::UnknownMark { line, .. }
            | Self::LooksLikeTask { line, .. }
            | Self::HiddenTasks { line, .. }
            | Self::NoTasks { line, .. }
            | Self::FrontMatter { line, .. }
            | Self::BrokenDependency { line, .. }
            | Self::UnknownWaveTask { line, .. } => Some(*line),
            Self::DialectUnsure { .. } | Self::TooManyBlocks { .. } | Self::NotUtf8 { .. } | Self::TooLarge { .. } => {
                None
            }
        }
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::UnclosedFence { line } => write!(out, "line {line}: code fence is never closed"),
            Self::UnclosedComment { line } => write!(out, "line {line}: HTML comment is never closed"),
            Self::ConflictMarkers { line } => write!(out, "line {line}: conflict markers; finish the merge"),
            Self::DuplicateId { line, first_line, id } => {
                write!(out, "line {line}: id {id} is already used in line {first_line}")
            }
            Self::UnknownMark { line, mark, count } => {
                write!(
                    out,
                    "line {line}: mark [{mark}] has no meaning in this dialect and counts as open ({count} of them)"
                )
            }
            Self::LooksLikeTask { line, mark, reason, count } => {
                write!(out, "line {line}: no task, since ")?;
                reason.explain(mark, out)?;
                if *count > 1 { write!(out, " ({count} lines)") } else { Ok(()) }
            }
            Self::HiddenTasks { line, end, tasks } => {
                let tasks = counted(*tasks, "task");
                write!(
                    out,
                    "line {line}: the code fence up to line {end} hides {tasks}, and a later one is never closed: one is too many"
                )
            }
            Self::NoTasks { line, items } => {
                write!(
                    out,
                    "line {line}: no task in the file, though it has {}: write `- [ ] text`",
                    counted(*items, "list item")
                )
            }
            Self::FrontMatter { line, key, reason } => {
                write!(out, "line {line}: `{key}` in the front matter: {reason}")
            }
            Self::BrokenDependency { line, id } => {
                write!(out, "line {line}: waits for {id}, and nothing here has that id")
            }
            Self::UnknownWaveTask { line, id, wave } => {
                write!(out, "line {line}: wave {wave} names task {id}, and nothing here has that id")
            }
            Self::DialectUnsure { dialect, others } => {
                let others: Vec<&str> = others.iter().map(|other| other.as_str()).collect();
                write!(out, "read as {dialect}, but there are signs of {}: choose a dialect", others.join(", "))
            }
            Self::TooManyBlocks { blocks, limit } => {
                write!(out, "{blocks} blocks, but the limit for a synced file is {limit}")
            }
            Self::NotUtf8 { offset } => DecodeError::NotUtf8 { offset: *offset }.fmt(out),
            Self::TooLarge { bytes, limit } => DecodeError::TooLarge { bytes: *bytes, limit: *limit }.fmt(out),
        }
    }
}

fn counted(count: usize, what: &str) -> String {
    if count == 1 { format!("1 {what}") } else { format!("{count} {what}s") }
}

impl From<DecodeError> for Problem {
    fn from(error: DecodeError) -> Self {
        match error {
            DecodeError::NotUtf8 { offset } => Self::NotUtf8 { offset },
            DecodeError::TooLarge { bytes, limit } => Self::TooLarge { bytes, limit },
        }
    }
}
