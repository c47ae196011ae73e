//! The configuration of `zyflowd`, as far as it is written here: for a local cluster, and for a machine that joins one. What isn't here is as
//! it is by default.

use std::path::PathBuf;

use serde::Serialize;

#[derive(Serialize)]
pub(crate) struct NodeConfig {
    pub(crate) node: NodeSection,
    pub(crate) tls: TlsSection,
    pub(crate) peer: PortSection,
    pub(crate) api: PortSection,
    pub(crate) http: HttpSection,
    pub(crate) log: LogSection,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) join: Option<JoinSection>,
}

#[derive(Serialize)]
pub(crate) struct NodeSection {
    pub(crate) id: u64,
    pub(crate) cluster: String,
    pub(crate) lineage: String,
    pub(crate) data: PathBuf,
    pub(crate) key_file: PathBuf,
}

#[derive(Serialize)]
pub(crate) struct TlsSection {
    pub(crate) ca: PathBuf,
    pub(crate) cert: PathBuf,
    pub(crate) key: PathBuf,
    /// Programs of older releases don't know it.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) renew: Vec<String>,
}

#[derive(Serialize)]
pub(crate) struct PortSection {
    pub(crate) listen: String,
    pub(crate) advertise: String,
}

/// Where others come who have a token or a link.
#[derive(Serialize)]
pub(crate) struct JoinSection {
    pub(crate) listen: String,
    pub(crate) advertise: String,
    pub(crate) ca_key: PathBuf,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) approve: bool,
}

#[derive(Serialize)]
pub(crate) struct HttpSection {
    pub(crate) listen: String,
}

#[derive(Serialize)]
pub(crate) struct LogSection {
    pub(crate) level: &'static str,
    pub(crate) format: &'static str,
}

impl LogSection {
    /// What `zyflowd` does where nothing is said.
    pub(crate) const USUAL: Self = Self { level: "info", format: "json" };
}
