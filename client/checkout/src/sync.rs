//! Live sync as a deterministic state machine: events in, commands and file writes out.
//!
//! ```text
//!   Event ─▶ syncer ─▶ scanner, remote, git_observer ─▶ a file is due (phase)
//!                                                             │
//!   pass:  capture ─▶ git_origin, rejoin ─▶ reconcile ─┬─▶ outbox ─▶ cluster ─▶ response
//!          full text  candidates                       ├─▶ write_back ─▶ replaced
//!                                                      └─▶ deletion
//! ```
//! Start with `pass`. Each other module is one part with its own state, and imports never form a cycle.
//!
//! All IO and time come from a [`host::Host`], so the engine and the model in tests/model run the same code. The
//! merge base and the merge are decided by [`crate::reconcile`].

mod capture;
mod components;
mod confirmation;
mod deletion;
mod env;
mod file;
mod file_moves;
mod files;
mod forget;
mod gate;
mod git_activity;
mod git_observer;
mod git_origin;
mod history;
pub mod host;
mod letter_case;
mod modified;
mod outbox;
mod pass;
mod phase;
mod refusals;
mod rejoin;
mod remote;
mod replaced;
mod response;
mod revert_loop;
mod scanner;
mod state;
mod syncer;
mod task_moves;
mod throttle;
mod twins;
mod wait;
mod write_back;
mod write_policy;

pub use self::outbox::{Purpose, Request, Response};
pub use self::syncer::{Event, Syncer};
pub(crate) use self::throttle::Throttle;
