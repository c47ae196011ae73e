//! The replicated state machine: the state, and how commands change it.
//!
//! ```text
//!   command + view ──decide──▶ events ──evolve──▶ new record versions ──▶ digest
//!                      └─────▶ outcome, stored in the caller's session
//! ```
//!
//! Read [`id`] and [`record`] for the state, [`command`], [`event`] and [`outcome`] for its changes, and then
//! [`machine`] and [`evolve`]. The machine reads the state through a [`view`]: SQLite on a node, and [`map_view`] in
//! tests. It hands new versions to [`rows`].
//!
//! [`mod@format`] encodes stored data, [`level`] gates new behaviour, and [`limits`] bounds commands. [`order_key`]
//! orders blocks, [`digest`] hashes the state, [`signature`] records authors, [`forget`] redacts text, and [`planted`]
//! injects bugs to test the checkers.
//!
//! The same batches give the same rows on every node. `clippy.toml` therefore bans IO, clocks and randomness here.
//! The machine parses no Markdown: the proposer merges, and the machine compares revisions.

pub mod command;
mod decide;
pub mod digest;
pub mod event;
pub mod evolve;
pub mod forget;
pub mod format;
pub mod id;
pub mod level;
pub mod limits;
pub mod machine;
pub mod map_view;
pub mod order_key;
pub mod outcome;
pub mod planted;
pub mod record;
pub mod rows;
mod scratch;
pub mod session;
pub mod signature;
pub mod view;

pub use digest::Digest;
pub use level::Level;
pub use machine::{Effects, Machine, Saved};
pub use map_view::MapView;
