//! Background jobs of a running node.

pub mod audit;
pub mod forget;
pub(crate) mod retention;
pub mod upgrade;
pub mod webhook;
