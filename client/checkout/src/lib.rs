//! Syncs the task files of one folder with the cluster. Nodes and sync agents both use it.
//!
//! [`repo`] is the `git` workflow. The other modules are the `live` workflow:
//!
//! ```text
//!   save ──▶ watch ──▶ read ──▶ reconcile ──▶ propose ──▶ (cluster) ──▶ reconcile ──▶ write ──▶ store the version
//!                       ▲                                                               │
//!                       └──────────────── a save that raced with the write ◀────────────┘
//! ```
//!
//! Start with [`reconcile`], which chooses the merge base of a save and merges it, and `sync`, which decides when.
//! [`fields`] derives task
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
mod control;
pub mod engine;
mod error;
pub mod fields;
pub mod git;
pub mod globs;
mod path;
#[doc(hidden)]
pub mod plan;
mod platform;
pub mod reconcile;
pub mod repo;
pub mod scan;
mod status;
#[doc(hidden)]
pub mod sync;
mod terms;
#[cfg(any(test, feature = "simulation"))]
#[doc(hidden)]
#[expect(
    clippy::must_use_candidate,
    clippy::unwrap_used,
    clippy::wildcard_enum_match_arm,
    reason = "a test says what it means in the shortest way"
)]
pub mod testing;
mod text;
pub mod watch;
pub mod write;

pub use base::{SealError, StateSeal};
pub use cluster::{Cluster, ClusterDocument, ClusterError, Touched, Undone};
pub use config::{Config, Timing, WritePolicy};
pub use control::ControlRequests;
pub use engine::{Checkout, Error, Handle};
pub use path::{FilePath, PATH_BYTES_MAX, PathError, TEMPORARY_PREFIX};
pub use reconcile::Take;
pub use status::{CheckoutStatus, FileState, FileStatus, Offline};
pub use terms::{PROJECT_DELETED, Terms};
pub use text::{KnownText, block_op, new_block, new_conflict, spec_block, strategies};
