//! ZyFlow's operations, with typed requests and results. The command line, MCP and HTTP all call these.
//!
//! An operation is a function of a [`Caller`] and a request. One that writes reads what it needs, and then commits a
//! single command, so it applies fully or not at all. Nothing here parses arguments, prints or checks permissions:
//! the node checks each call on the caller's connection.
//!
//! ```no_run
//! use zyflow_ops::task::{self, Status, TaskPatch, Update};
//! use zyflow_ops::{Caller, Result};
//!
//! async fn finish(caller: &Caller) -> Result<()> {
//!     let patch = TaskPatch { status: Some(Status::Done), comment: Some("tested".into()), ..TaskPatch::default() };
//!     task::update(caller, Update::new("add-login#1.2", patch)).await?;
//!     Ok(())
//! }
//! ```
//!
//! Results serialize to the JSON of `zyflow -o json` and of `/api/v1`, so their field names are a stable interface.
//!
//! # Errors
//! Every operation fails with a [`Failure`], whose [`Code`] has a page in `docs/errors`. A failed write has changed
//! nothing, unless the code says that the cluster is unavailable ([`zyflow_sdk::Exit::Unavailable`]).

#![expect(clippy::missing_errors_doc, reason = "the crate's documentation describes the one error type")]

mod caller;
pub mod change;
pub mod comment;
pub mod conflict;
pub mod coordinator;
pub mod event;
pub mod git;
pub mod history;
mod outcome;
pub mod overwrite;
pub mod permission;
pub mod point;
pub mod project;
pub mod queue;
pub mod resolve;
pub mod retention;
pub mod rollback;
mod scalar;
pub mod task;
mod workspace;

pub use caller::{Caller, Commit, Worker};
pub use outcome::accepted;
pub use scalar::{ClaimId, Id, Time};
pub use workspace::Workspace;
pub use zyflow_sdk::{Code, Failure};

/// The result of an operation.
pub type Result<T, E = Failure> = std::result::Result<T, E>;
