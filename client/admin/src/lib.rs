//! Administration: creating and joining clusters, a development cluster, import and export.
//!
//! [`create`] sets up the first node, [`join`] a further one, and [`invited`] a person's profile. [`service`] knows
//! where an installed node's files are. [`dev`] runs a whole cluster on this machine. Nothing here prints.

pub mod certificates;
pub mod create;
pub mod dev;
pub mod export;
pub mod import;
pub mod invited;
pub mod join;
mod node_config;
pub mod service;
