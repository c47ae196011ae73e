//! Small extensions of the standard library that several crates need. Nothing here knows about ZyFlow.

pub mod atomic_file;
mod backoff;
mod error;
pub mod naming;
pub mod time;

pub use backoff::Backoff;
pub use error::error_chain;
