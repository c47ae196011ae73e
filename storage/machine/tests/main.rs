//! The integration tests of this crate, in one binary: each further binary would be compiled and linked separately.

#![expect(clippy::unwrap_used, clippy::wildcard_enum_match_arm, reason = "a failing test should panic")]

mod harness;
mod script;
mod wish;

mod compat;
mod decisions;
mod groups;
mod idempotency;
mod laws;
mod limits;
mod restore;
mod rollback;
mod scripts;
mod spec;
