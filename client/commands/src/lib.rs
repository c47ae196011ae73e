//! The grammar of the `zyflow` commands that operate on the cluster's state, and their mapping to `zyflow-ops`.
//!
//! The command line and `/api/command` ([`Hosted`]) share this crate. It renders nothing: a command returns a typed
//! [`Reply`], which serializes to the command's JSON. Errors are those of the operations.

#![expect(clippy::missing_errors_doc, reason = "the errors are those of `zyflow-ops`")]

pub mod auth;
pub mod change;
pub mod conflict;
mod hosted;
pub mod log;
pub mod options;
pub mod point;
pub mod policy;
pub mod project;
mod reply;
pub mod retention;
pub mod rollback;
pub mod task;

pub use hosted::{Hosted, Rows};
pub use reply::{Data, Reply};
