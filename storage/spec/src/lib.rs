//! Parses, compares, merges and prints task files without losing a byte.
//!
//! ```text
//! bytes --decode--> canonical text --parse--> Document --print--> the same text --encode--> the same bytes
//!                                                |
//!                          align / diff against blocks with ids  ->  operations  --apply-->  new blocks
//!                          merge3(base, local, current)          ->  operations + conflicts
//! ```
//!
//! | functions | purpose |
//! |---|---|
//! | [`decode`], [`encode`] | separate line endings and the byte order mark from the text |
//! | [`parse`], [`parse_known`] | split any text into [`Block`]s; the second keeps a task whose mark became unknown |
//! | [`align`] | match blocks with earlier ones, through renumbering, rewording and moves |
//! | [`diff`], [`apply`] | compute and apply operations on blocks |
//! | [`merge3`], [`merge_words`], [`merge_text`] | three-way merge; incompatible edits become a [`Conflict`] |
//! | [`settle`], [`severity`] | resolve conflicts by a project's [`Strategies`], and rank them |
//! | [`detect`], [`Convention`] | find a file's dialect and the meaning of its marks |
//! | [`facts`], [`express`] | read task fields from the text, and write a status into it |
//! | [`outline()`], [`IdIndex`] | sections, subtasks, dependencies and implied order |
//! | [`add_task`], [`remove_task`], [`move_task`], [`reworded`] | edit a file in its own style |
//! | [`summarize`], [`check`], [`unread`] | counts, problems, and lines that only look like tasks |
//!
//! All functions are pure and deterministic. Named limits keep their running time near linear for any input.

#![cfg_attr(test, expect(clippy::needless_raw_string_hashes, reason = "expect-test writes its data so"))]

mod align;
mod block;
mod chain;
mod check;
mod convention;
mod dialect;
mod diff;
mod edit;
mod encoding;
mod express;
mod facts;
mod front;
mod likeness;
mod line;
mod merge;
mod naming;
mod ops;
mod order;
mod outline;
mod parse;
mod problem;
mod reference;
mod remembered;
mod state;
mod status;
mod table;
#[cfg(test)]
mod testing;
mod unread;
mod words;

pub use align::{Known, align};
pub use block::{Block, BlockKind, Content, UnknownBlockKind};
pub use check::{CheckReport, check, check_as};
pub use convention::{Convention, ConventionError, TEAM_MARKS_MAX};
pub use dialect::{Dialect, Summary, UnknownDialect, detect, is_archived, summarize};
pub use diff::diff;
pub use edit::{EditError, Target, add_task, move_task, remove_task, reworded, row_of_table, with_details};
pub use encoding::{DecodeError, Encoding, FILE_BYTES_MAX, OtherEnds, decode, encode, has_conflict_markers};
pub use express::{Expression, express, expression_needs_file};
pub use facts::{FACT_BYTES_MAX, FACT_VALUES_MAX, TaskFacts, facts};
pub use likeness::{common_places, common_words, holds_words_of, is_reworded, share_a_reference, without_format};
pub use merge::{
    Conflict, ConflictClass, ConflictField, Merge, Settled, SettledConflict, Severity, Strategies, Strategy, TextMerge,
    UnknownField, UnknownStrategy, merge_text, merge3, settle, severity,
};
pub use naming::rest_of_title;
pub use ops::{Anchor, ApplyError, Op, Placed, apply};
pub use outline::{Item, Outline, Section, outline};
pub use parse::{BLOCK_BYTES_MAX, BLOCKS_MAX, Document, parse};
pub use problem::{Problem, UnreadReason};
pub use reference::{Flaw, IdIndex, REFERENCE_TASKS_MAX};
pub use remembered::{keep_tasks, parse_cut, parse_known};
pub use state::{State, UnknownState, Urgency};
pub use unread::unread;
pub use words::merge_words;
