//! Keys and certificates: this node's own, those it issues to new nodes and people, and the cluster's data keys.

pub mod certificates;
pub(crate) mod credential_files;
pub(crate) mod credentials;
pub mod data_keys;
pub mod issuer;
