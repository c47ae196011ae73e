//! `zyflowd`: one node of a ZyFlow cluster.
//!
//! Each module imports only from those below it in this table, which `tests/tidy.rs` checks.
//!
//! | module | responsibility |
//! |---|---|
//! | [`server`] | the commands of the program; starts and stops all other parts |
//! | [`grpc`] | the services of the API |
//! | [`http`] | the HTTP ports: probes, and the connection to `zyflow-web` |
//! | [`jobs`] | audit, retention, upgrade, forgetting and the webhook |
//! | [`checkouts`] | the checkouts on this machine |
//! | [`reads`] | the response cache, event feeds and replays |
//! | [`auth`] | identifies callers and checks their permissions |
//! | [`pki`] | certificates, join tokens, invitations and data keys |
//! | [`telemetry`] | logs, metrics and traces |
//! | [`transport`] | incoming streams, scheduling of calls, and calls to outside services |
//! | [`config`] | the configuration file |
//! | `api_error` | errors as clients receive them |
//! | `test_node` | a single-node cluster for tests |
//!
//! `zyflow-raft` orders commands, `zyflow-machine` applies them, and `zyflow-spec` interprets task files.

mod api_error;
pub mod auth;
pub mod checkouts;
pub mod config;
pub mod grpc;
pub mod http;
pub mod jobs;
pub mod pki;
pub mod reads;
pub mod server;
pub mod telemetry;
#[cfg(test)]
mod test_node;
pub mod transport;

// The released paths.
#[doc(hidden)]
pub use {
    auth as rights, checkouts::cluster, checkouts::roots, grpc as services, jobs::audit, jobs::forget, jobs::upgrade,
    jobs::webhook, pki::certificates, pki::data_keys as keys, pki::issuer as joining, reads::cache, server::backup,
    server::check, server::options, server::run, telemetry::metrics, transport::breaker, transport::stream,
};
