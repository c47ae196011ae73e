//! The gRPC services of `zyflow.v1`. Each converts requests and responses, and delegates the work.

pub mod admin;
pub mod auth;
pub mod backup;
pub mod checkouts;
mod codec;
mod credentials;
mod export;
pub mod invitations;
pub mod join;
mod keys;
mod members;
pub(crate) mod moment;
pub mod propose;
pub mod query;
pub(crate) mod reflection;
pub mod replay;
mod sql;
pub(crate) mod sync;
mod upgrade;
pub mod watch;
pub mod wire;
