//! Keys and certificates: this node's own, those it issues to new nodes and people, and the cluster's data keys.

pub mod certificates;
pub mod data_keys;
pub(crate) mod invitations;
pub mod join_tokens;
