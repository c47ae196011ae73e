//! The parts of the program that errors and warnings are counted by. They are a closed list, so that each has its counters from the start.

/// Of what no other entry covers.
const OTHER: &str = "other";

/// Crates, and those of their outermost modules that log errors or warnings.
pub(super) const COMPONENTS: &[&str] = &[
    "checkout",
    "checkout/engine",
    "checkout/git",
    "checkout/sync",
    "checkout/watch",
    "checkout/write",
    "checkouts",
    "node",
    "node/audit",
    "node/breaker",
    "node/cache",
    "node/certificates",
    "node/forget",
    "node/http",
    "node/keys",
    "node/retention",
    "node/rights",
    "node/run",
    "node/services",
    "node/stream",
    "node/upgrade",
    "node/webhook",
    "openraft",
    "raft",
    "raft/applier",
    "raft/audit",
    "raft/consensus",
    "raft/handover",
    "raft/keys",
    "raft/lost_data",
    "raft/net",
    "raft/network",
    "raft/proposer",
    "storage",
    "storage/layout",
    "storage/log",
    "storage/snapshot",
    "storage/tables",
    "web",
    OTHER,
];

/// Labels are a stable interface, so they keep the released names of these modules.
const RENAMED: [(&str, &str); 4] =
    [("auth", "rights"), ("data_keys", "keys"), ("grpc", "services"), ("supervisor", "checkouts")];

/// The label of a module: its crate and its outermost listed module, or else its crate.
pub(super) fn component(module: &str) -> &'static str {
    let released = |name| RENAMED.iter().find(|(new, _)| *new == name).map_or(name, |(_, old)| *old);
    let mut parts = module.trim_start_matches("zyflow_").split("::").map(released);
    let part = parts.next().unwrap_or_default();
    let listed = || COMPONENTS.iter().copied();
    let exact = parts.find_map(|inner| listed().find(|name| name.split_once('/') == Some((part, inner))));
    exact.or_else(|| listed().find(|name| *name == part)).unwrap_or(OTHER)
}
