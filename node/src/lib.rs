//! `zyflowd`: one node of a ZyFlow cluster, where it touches the world.
//!
//! [`config`] is read once, [`run`] wires everything and stops it again. [`services`] translate between the wire and the
//! handles of consensus and tables; [`checkouts`] keeps the working copies on this machine, each of which sees the cluster
//! through a [`cluster::NodeCluster`]; [`rights`] says who may do what, [`roots`] which folders everybody may bind. [`cache`] keeps answers. `feeds` tells workstations what happens in their projects. [`webhook`] tells a webhook of conflicts, mentions and claims, `console` connects the web console, [`audit`] compares
//! digests with the other nodes. [`backup`] verifies and restores backups while no node runs. [`http`], [`metrics`], `traces` and [`telemetry`] show how it is doing. A [`breaker`] stands before each outside service.
//!
//! Nothing is decided here: not the order of changes (raft), not what a command does (machine), not what an edit means (spec).

pub mod audit;
pub mod backup;
pub mod breaker;
pub mod cache;
pub mod certificates;
pub mod check;
pub mod checkouts;
pub mod cluster;
pub mod config;
mod console;
mod feeds;
pub mod forget;
pub mod http;
mod http_client;
mod invitations;
pub mod joining;
pub mod keys;
#[cfg(test)]
mod lone;
pub mod metrics;
pub mod options;
mod replay;
mod retention;
pub mod rights;
pub mod roots;
pub mod run;
pub mod services;
pub mod stream;
pub mod telemetry;
mod touched;
mod traces;
mod turns;
pub mod upgrade;
pub mod webhook;
