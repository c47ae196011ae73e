//! The integration tests of this crate, in one binary: each further binary would be compiled and linked separately.

#![expect(clippy::unwrap_used, reason = "a failing test should panic")]

mod support;

mod command;
mod session;
mod sql;
mod watch;
