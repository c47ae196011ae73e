//! The replicated state machine of ZyFlow: what the state is and how a command changes it.
//!
//! Read it in this order. [`id`] names positions in the log and the records born there. [`record`] is what the state
//! consists of: projects, changes (one `tasks.md` each), blocks, conflicts. [`command`] is what can be asked, [`event`] is
//! what a command did as a fact, [`outcome`] is what the proposer is told. [`view`] is all that the machine may see of the
//! state; a node answers it from memory and SQLite, a test from a `BTreeMap`. [`machine`] applies batches: decide over a
//! view, [`evolve`] into row changes, sessions for exactly-once, cluster time, digest.
//!
//! Beside them: [`order_key`] places blocks between blocks, [`digest`] sums up the state, [`rows`] takes what an entry makes, [`signature`] names who did something, [`mod@format`] gives everything that is
//! stored its bytes, [`forget`] takes a text out of what there is, [`level`] says since when a rule holds, [`limits`] names what is refused as too much, [`map_view`] is the state of tests, and [`planted`] are bugs that tests of tests need.
//!
//! This crate does no IO, reads no clock, draws no randomness and knows no text algorithm: the proposer merges, the machine
//! compares revisions. The same batches over the same view give the same rows on every node, whatever its speed, platform
//! or history of restarts; `clippy.toml` beside this crate bans what would break that.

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
