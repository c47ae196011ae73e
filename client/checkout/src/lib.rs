//! Syncs the task files of one folder with the cluster. Nodes and sync agents both use it.
//!
//! [`repo`] is the `git` workflow. The other modules are the `live` workflow:
//!
//! ```text
//!   save ──▶ watch ──▶ scan ──▶ plan ──▶ propose ──▶ (cluster) ──▶ plan ──▶ write ──▶ store the new base
//!                       ▲                                                     │
//!                       └─────────── a save that raced with the write ◀───────┘
//! ```
//!
//! Start with [`plan`], a pure function that chooses the merge base of a save and merges it. [`fields`] derives task
//! fields from the edit, and [`base`] stores earlier versions across restarts. [`watch`], [`scan`], [`mod@write`] and
//! [`git`] do the IO, and [`engine`] runs them on one thread per checkout. [`Cluster`] is the interface to the
//! cluster, and [`Handle`] controls a running checkout.
//!
//! File events only trigger a scan: content digests decide whether a file has changed. This crate never commits,
//! stashes or rebases. Parsing and merging are in `zyflow-spec`. The edits that live sync can lose are listed in
//! docs/checkouts.md#limits.

#![cfg_attr(
    test,
    expect(
        unused_qualifications,
        clippy::duration_suboptimal_units,
        clippy::format_collect,
        clippy::format_push_string,
        clippy::needless_pass_by_value,
        clippy::type_complexity,
        clippy::wildcard_enum_match_arm,
        reason = "tests say what they mean in the shortest way"
    )
)]

pub mod base;
pub mod beneath;
mod cluster;
mod config;
pub mod engine;
mod error;
pub mod fields;
pub mod git;
pub mod globs;
mod path;
pub mod plan;
mod platform;
pub mod repo;
pub mod scan;
mod status;
mod sync;
mod terms;
#[cfg(any(test, feature = "simulation"))]
#[cfg_attr(not(test), expect(dead_code, reason = "a simulation needs less of it than the tests here"))]
#[expect(
    clippy::unwrap_used,
    clippy::wildcard_enum_match_arm,
    reason = "a test says what it means in the shortest way"
)]
mod testing;
mod text;
pub mod watch;
pub mod write;

pub use base::{SealError, StateSeal};
pub use cluster::{Cluster, ClusterDocument, ClusterError, Touched, Undone};
pub use config::{Config, Timing, WritePolicy};
pub use engine::{Checkout, Error, Handle};
pub use path::{FilePath, PATH_BYTES_MAX, PathError};
pub use plan::Take;
pub use status::{CheckoutStatus, FileState, FileStatus, Offline};
#[cfg(feature = "simulation")]
pub use sync::model::team;
pub use terms::{PROJECT_DELETED, Terms};
pub use text::{KnownText, block_op, new_block, new_conflict, spec_block, strategies};
