//! The configuration of a node on this machine without its secrets, and the metrics at the port that it names.
//!
//! A text is shown only where it is known to be harmless. So the password in an address, and a secret under a key that is wrong or new, stay out.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use toml::{Table, Value};
use zyflow_sdk::url::failure_of;

/// Keys whose texts are no secrets.
const PLAIN: &[&str] = &[
    "advertise",
    "answers_bytes_max",
    "claim",
    "cluster",
    "compare",
    "disk_free_min",
    "events",
    "format",
    "level",
    "lineage",
    "listen",
    "recompute",
    "redis_keep",
    "renew",
    "rescan_interval",
    "roots",
    "round_trip",
    "upgrade_after",
];

/// Keys that name a file. They are shown where it is there: else somebody may have written its contents in the place of its name.
const FILES: &[&str] = &["ca", "ca_key", "cert", "client_secret_file", "data", "key", "key_file", "token_file"];

/// What the names of a node's metrics begin with. Another program may have its port.
const METRICS: [&str; 2] = ["zyflow_", "process_"];

/// A node's configuration, which need not be a valid one.
pub(super) struct Config {
    table: Table,
    /// What its relative paths are taken from.
    folder: PathBuf,
}

impl Config {
    /// The error is for the bundle, and quotes nothing of the file.
    pub(super) fn load(path: &Path) -> Result<Self, String> {
        let text = std::fs::read_to_string(path).map_err(|error| {
            format!(
                "it can't be read, so there are no metrics either: {error}. Name a node's configuration with --config"
            )
        })?;
        let table = text.parse().map_err(|error: toml::de::Error| {
            let before = text.bytes().take(error.span().map_or(0, |span| span.start));
            format!("line {} isn't valid TOML", before.filter(|byte| *byte == b'\n').count() + 1)
        })?;
        Ok(Self { table, folder: path.parent().unwrap_or(path).to_owned() })
    }

    /// As TOML, without its comments.
    pub(super) fn without_secrets(&self) -> String {
        let mut table = self.table.clone();
        for (key, value) in &mut table {
            self.hide(key, value);
        }
        table.to_string()
    }

    fn hide(&self, key: &str, value: &mut Value) {
        match value {
            Value::String(text) => {
                let is_file = FILES.contains(&key) && self.folder.join(&*text).exists();
                if !(text.is_empty() || PLAIN.contains(&key) || is_file) {
                    "(left out)".clone_into(text);
                }
            }
            Value::Array(items) => items.iter_mut().for_each(|item| self.hide(key, item)),
            Value::Table(table) => table.iter_mut().for_each(|(key, value)| self.hide(key, value)),
            Value::Integer(_) | Value::Float(_) | Value::Boolean(_) | Value::Datetime(_) => {}
        }
    }

    /// The node's metrics, or why there are none.
    pub(super) async fn metrics(&self, token: Option<&str>, within: Duration) -> Result<String, String> {
        let listen = self.table.get("http").and_then(|http| http.get("listen")?.as_str()?.parse().ok());
        let mut address: SocketAddr = listen.ok_or("the configuration has no usable http.listen")?;
        if address.ip().is_unspecified() {
            address.set_ip(if address.is_ipv4() { Ipv4Addr::LOCALHOST.into() } else { Ipv6Addr::LOCALHOST.into() });
        }
        let failed = |error| format!("{address} gives no metrics: {}", failure_of(error));
        let http = reqwest::Client::builder().no_proxy().redirect(reqwest::redirect::Policy::none()).timeout(within);
        let mut request = http.build().map_err(failed)?.get(format!("http://{address}/metrics"));
        if let Some(token) = token {
            request = request.bearer_auth(token.trim());
        }
        let answer = request.send().await.map_err(failed)?;
        if answer.status() == reqwest::StatusCode::FORBIDDEN {
            return Err(
                "the node shows its metrics only for a token that may read the cluster: give one with --token-file"
                    .to_owned(),
            );
        }
        let text = answer.error_for_status().map_err(failed)?.text().await.map_err(failed)?;
        let samples = text.lines().filter(|line| METRICS.iter().any(|name| line.starts_with(name)));
        Ok(samples.collect::<Vec<_>>().join("\n"))
    }
}
