//! The whole client side of ZyFlow under one name, and the `zyflow` program.
//!
//! This crate only re-exports its layers (see `ARCHITECTURE.md`). Start with the examples of [`zyflow_sdk`]. With
//! `default-features = false`, that SDK is all that is built.

pub use zyflow_sdk::*;
#[cfg(feature = "full")]
pub use {zyflow_admin::*, zyflow_agent as agent, zyflow_cli as cli, zyflow_ops as ops, zyflow_ops::coordinator};
