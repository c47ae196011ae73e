//! Logs, metrics and traces.

mod logs;
pub mod metrics;
pub(crate) mod traces;

pub use logs::*;
