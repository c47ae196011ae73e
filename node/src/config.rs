//! The node's one configuration file, read and checked once at start.
//!
//! Unknown keys are refused, values carry units, and every error names the key and what to write instead. Command-line flags
//! and `ZYFLOW_*` variables over the file are applied by `main`. `deploy/zyflowd.example.toml` shows every key; a test keeps
//! its optional keys equal to the defaults here.

mod console;

pub use console::{Console, Oidc};

use serde::{Deserialize, Deserializer, de::Error as _};
use std::fmt;
use std::net::SocketAddr;
use std::num::NonZeroU64;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::time::Duration;

/// All that `zyflowd` needs to know.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Config {
    /// Who this node is and where its data lies.
    pub node: Node,
    /// Certificates.
    pub tls: Tls,
    /// The port other nodes call.
    pub peer: Endpoint,
    /// The port clients call.
    pub api: Endpoint,
    /// The port of metrics and health.
    pub http: Http,
    /// The web console, and MCP over HTTP.
    #[serde(default)]
    pub console: Console,
    /// What is logged.
    #[serde(default)]
    pub log: Log,
    /// Where traces are sent.
    #[serde(default)]
    pub traces: Option<Traces>,
    /// Bounds.
    #[serde(default)]
    pub limits: Limits,
    /// How the node watches over its own state.
    #[serde(default)]
    pub digest: Digest,
    /// Answers that are kept.
    #[serde(default)]
    pub cache: Cache,
    /// Who is told what.
    #[serde(default)]
    pub notify: Notify,
    /// Folders on this machine.
    #[serde(default)]
    pub checkouts: Checkouts,
    /// Where new nodes get their certificates; on the node that has the CA's key.
    #[serde(default)]
    pub join: Option<Join>,
    /// The server that has the data key, in the place of `node.key_file`.
    #[serde(default)]
    pub vault: Option<Vault>,
}

/// A Vault or `OpenBao` server that has the data key. It is asked when the node starts, not while it runs.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Vault {
    /// `https://HOST:PORT`; without TLS only on this machine.
    pub address: String,
    /// The secret as the server's API names it: `MOUNT/data/NAME` in a key-value store of version 2, `MOUNT/NAME` in one of version 1.
    pub path: String,
    /// The field that holds the text of a data key file.
    #[serde(default = "Vault::field")]
    pub field: String,
    /// The namespace, where the server has such.
    #[serde(default)]
    pub namespace: String,
    /// The file with the token, mode 0600.
    pub token_file: PathBuf,
    /// Who issued the server's certificate; without it, the system's authorities.
    #[serde(default)]
    pub ca: Option<PathBuf>,
}

impl Vault {
    fn field() -> String {
        "data_key".to_owned()
    }

    /// That the token and the key travel to nobody else.
    fn check(&self) -> Result<(), (&'static str, String)> {
        let address: Option<hyper::Uri> = self.address.parse().ok();
        let host = address.as_ref().and_then(hyper::Uri::host);
        let is_here = matches!(host, Some("127.0.0.1" | "[::1]" | "localhost"));
        match address.as_ref().and_then(hyper::Uri::scheme_str) {
            Some("https") if host.is_some() => Ok(()),
            Some("http") if is_here => Ok(()),
            Some("http") => Err((
                "vault.address",
                format!("`{}`: use https; plain http is allowed only on this machine", self.address),
            )),
            _ => Err(("vault.address", format!("`{}`: write https://HOST:PORT", self.address))),
        }
    }
}

/// Where new nodes get their certificates, for tokens that this node made.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Join {
    /// What is bound, `IP:PORT`. Open to callers without a certificate.
    pub listen: SocketAddr,
    /// What tokens say, `HOST:PORT`.
    pub advertise: String,
    /// The key of the CA, mode 0600, outside the data folder.
    pub ca_key: PathBuf,
    /// Whether an administrator lets in everybody who comes with a token or a link.
    #[serde(default)]
    pub approve: bool,
}

/// Answers that are kept, by what was asked and at which revision.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Cache {
    /// Whether any are.
    pub enabled: bool,
    /// Bytes of answers in this node's memory.
    pub answers_bytes_max: ByteSize,
    /// A Redis that nodes share, `redis://HOST:PORT`; empty = none.
    pub redis: Address,
    /// How long Redis keeps an answer.
    pub redis_keep: Span,
}

/// An address that may hold a password: not shown where a configuration is.
#[derive(Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(transparent)]
pub struct Address(pub String);

impl fmt::Debug for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.0.is_empty() { "none" } else { "set" })
    }
}

/// Shortest time that Redis is told to keep an answer for: below that nobody finds it.
const REDIS_KEEP_MIN: Duration = Duration::from_secs(1);

/// Shortest time between two looks at the digest.
const DIGEST_PERIOD_MIN: Duration = Duration::from_millis(100);

/// How the node watches over its own state.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Digest {
    /// How often its digest is compared with the other voters'.
    pub compare: Span,
    /// How often it is computed again from SQLite, and then compared.
    pub recompute: Span,
    /// Rows that are read for that in a second.
    pub rows_per_second: u64,
}

/// Who is told what.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Notify {
    /// An `http://` or `https://` address that is told of `events`; empty = nobody.
    pub webhook: String,
    /// What the receiver reads.
    pub format: NotifyFormat,
    /// What it is told of.
    pub events: Vec<NotifyEvent>,
}

impl Default for Notify {
    fn default() -> Self {
        Self { webhook: String::new(), format: NotifyFormat::Json, events: vec![NotifyEvent::Conflict] }
    }
}

/// What the receiver of a webhook reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum NotifyFormat {
    /// An object with ids and names, for programs.
    Json,
    /// `text`: Slack, Mattermost, Rocket.Chat and Google Chat.
    Slack,
    /// `content`.
    Discord,
    /// An Adaptive Card.
    Teams,
}

/// What a webhook can be told of.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum NotifyEvent {
    /// A conflict waits for somebody.
    Conflict,
    /// A comment names somebody with `@`.
    Mention,
    /// The claim on an open task has run out.
    ClaimEnded,
}

/// Folders on this machine.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Checkouts {
    /// Below these everybody with a certificate binds folders, elsewhere an administrator does. `None` = as [`crate::checkouts::roots`] says.
    pub roots: Option<Vec<PathBuf>>,
}

/// Who this node is and where its data lies.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Node {
    /// From 1 up; never used again once a node has left.
    pub id: u64,
    /// The cluster's name, as in every certificate.
    pub cluster: String,
    /// The id of the cluster's history: the same UUID on every node.
    pub lineage: String,
    /// The data folder: made at the first start.
    pub data: PathBuf,
    /// The data key, outside the data folder, mode 0600. Empty where a vault has it.
    #[serde(default)]
    pub key_file: PathBuf,
}

/// Certificates, as PEM files.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Tls {
    /// Whom we trust.
    pub ca: PathBuf,
    /// Who we are.
    pub cert: PathBuf,
    /// The key of `cert`, mode 0600.
    pub key: PathBuf,
    /// Where `cert` is renewed: the `join.advertise` of nodes that have the CA's key, `HOST:PORT`.
    #[serde(default)]
    pub renew: Vec<String>,
}

/// A port and how others reach it.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Endpoint {
    /// What is bound, `IP:PORT`.
    pub listen: SocketAddr,
    /// What others are told to call, `HOST:PORT`.
    pub advertise: String,
}

/// The port of metrics and health. It shows contents only to this machine, and has no TLS: keep it on loopback or a private network.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Http {
    /// What is bound, `IP:PORT`.
    pub listen: SocketAddr,
    /// Whether metrics are shown only to whoever has a token that may read the whole cluster.
    #[serde(default)]
    pub require_token: bool,
    /// Whether calls are counted and timed. Without that, `/metrics` has only what can be read from the state.
    #[serde(default = "Http::measure")]
    pub measure: bool,
}

impl Http {
    fn measure() -> bool {
        true
    }
}

/// A collector of traces.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Traces {
    /// Where it takes OTLP over HTTP, `http://HOST:4318/v1/traces`.
    pub endpoint: String,
    /// One of so many revisions is traced; the same on every node.
    #[serde(default = "Traces::one_in")]
    pub one_in: NonZeroU64,
}

impl Traces {
    fn one_in() -> NonZeroU64 {
        const { NonZeroU64::new(100).expect("not zero") }
    }
}

/// What is logged, to standard error.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Log {
    /// A level or `tracing` filter directives.
    pub level: String,
    /// One JSON object per line, or text.
    pub format: LogFormat,
}

/// How log lines look.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LogFormat {
    /// One object per line.
    Json,
    /// For reading.
    Text,
}

/// Bounds on what the node takes in.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Limits {
    /// Proposals are refused while the log's disk has less than this left.
    pub disk_free_min: ByteSize,
    /// Proposals are refused while SQLite is more than this many row changes behind.
    pub backlog_ops_max: usize,
    /// How often a checkout is scanned in full even if no change was seen.
    pub rescan_interval: Span,
    /// How long the other nodes take to answer at least. It is measured as well; this is for the first elections after a start.
    pub round_trip: Span,
    /// How long every member must know a new level before the cluster uses it; until then older programs can come back.
    pub upgrade_after: Span,
    /// Entries of the log between two snapshots, at least. A quarter as many stay below a snapshot, for nodes that were away briefly.
    pub snapshot_entries: u64,
}

impl Default for Log {
    fn default() -> Self {
        Self { level: "info".to_owned(), format: LogFormat::Json }
    }
}

impl Default for Digest {
    fn default() -> Self {
        Self {
            compare: Span(Duration::from_secs(30)),
            recompute: Span(Duration::from_mins(30)),
            rows_per_second: 20_000,
        }
    }
}

impl Default for Cache {
    fn default() -> Self {
        Self {
            enabled: true,
            answers_bytes_max: ByteSize(64 << 20),
            redis: Address::default(),
            redis_keep: Span(Duration::from_mins(10)),
        }
    }
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            disk_free_min: ByteSize(64 << 20),
            backlog_ops_max: 200_000,
            rescan_interval: Span(Duration::from_mins(1)),
            round_trip: Span(Duration::ZERO),
            upgrade_after: Span(Duration::from_mins(10)),
            snapshot_entries: zyflow_raft::SNAPSHOT_ENTRIES,
        }
    }
}

/// A number of bytes, written `64MiB`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ByteSize(pub u64);

/// A duration, written `150ms`, `60s` or `5m`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Span(pub Duration);

/// The number in front and the unit behind.
fn split_unit(text: &str) -> Option<(u64, &str)> {
    let unit_at = text.find(|c: char| !c.is_ascii_digit())?;
    let (number, unit) = text.split_at(unit_at);
    Some((number.parse().ok()?, unit.trim()))
}

impl FromStr for ByteSize {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parsed = split_unit(text).and_then(|(number, unit)| {
            let shift = match unit {
                "B" => 0,
                "KiB" => 10,
                "MiB" => 20,
                "GiB" => 30,
                _ => return None,
            };
            number.checked_mul(1 << shift)
        });
        parsed.map(Self).ok_or_else(|| format!("`{text}` is not a size: write it with its unit, for example \"64MiB\""))
    }
}

impl FromStr for Span {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        zyflow_stdx::time::parse_duration(text.trim_end())
            // These are timers, whose largest unit is the day.
            .filter(|_| !text.contains(['w', 'W']))
            .map(Self)
            .ok_or_else(|| format!("`{text}` is not a duration: write it with its unit, for example \"150ms\""))
    }
}

impl<'de> Deserialize<'de> for ByteSize {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(D::Error::custom)
    }
}

impl<'de> Deserialize<'de> for Span {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(D::Error::custom)
    }
}

/// A configuration that can't be used.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// The file can't be read.
    #[error("can't read the configuration {path}: {source}; give its path with --config")]
    Read {
        /// Which file.
        path: PathBuf,
        /// Why.
        #[source]
        source: std::io::Error,
    },
    /// The file isn't TOML, misses a key, has one too many or a bad value.
    #[error("the configuration {path} can't be used: {source}")]
    Parse {
        /// Which file.
        path: PathBuf,
        /// Where in it and why.
        #[source]
        source: Box<toml::de::Error>,
    },
    /// A value that is well-formed and still wrong.
    #[error("the configuration {path} can't be used: {key}: {reason}")]
    Invalid {
        /// Which file.
        path: PathBuf,
        /// Which key.
        key: &'static str,
        /// What is wrong and what to write instead.
        reason: String,
    },
}

impl Config {
    /// Reads and checks the file. Relative paths in it are taken from the file's own folder.
    ///
    /// # Errors
    /// [`ConfigError`], naming the key.
    pub fn load(path: &Path) -> Result<Self, ConfigError> {
        let text = std::fs::read_to_string(path).map_err(|source| ConfigError::Read { path: path.into(), source })?;
        let mut config: Self = toml::from_str(&text)
            .map_err(|source| ConfigError::Parse { path: path.into(), source: Box::new(source) })?;
        let folder = path.parent().unwrap_or(Path::new("."));
        let has_key_file = !config.node.key_file.as_os_str().is_empty();
        if has_key_file == config.vault.is_some() {
            let reason = if has_key_file {
                "the data key can't come from two places: leave out either this key or the section [vault]"
            } else {
                "name the file with the data key, or the server that has it in a section [vault]"
            };
            return Err(ConfigError::Invalid { path: path.into(), key: "node.key_file", reason: reason.to_owned() });
        }
        let key_file = has_key_file.then_some(&mut config.node.key_file);
        let vault =
            config.vault.iter_mut().flat_map(|vault| [Some(&mut vault.token_file), vault.ca.as_mut()]).flatten();
        let files = [&mut config.node.data].into_iter().chain(key_file).chain(vault);
        let certificates = [&mut config.tls.ca, &mut config.tls.cert, &mut config.tls.key];
        let authority = config.join.iter_mut().map(|join| &mut join.ca_key);
        for file in files.into_iter().chain(certificates).chain(authority).chain(config.console.files()) {
            *file = folder.join(&*file);
        }
        let settled = config.checkouts.settle(folder).and_then(|()| config.check());
        settled.map_err(|(key, reason)| ConfigError::Invalid { path: path.into(), key, reason })?;
        Ok(config)
    }

    fn check(&self) -> Result<(), (&'static str, String)> {
        if self.node.id == 0 {
            return Err(("node.id", "ids begin at 1".to_owned()));
        }
        if self.node.cluster.is_empty()
            || !self.node.cluster.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-')
        {
            let reason =
                format!("`{}`: use lower-case letters, digits and `-`, as in the certificates", self.node.cluster);
            return Err(("node.cluster", reason));
        }
        if let Some(vault) = &self.vault {
            vault.check()?;
        }
        self.console.check()?;
        if let Some(Traces { endpoint, .. }) = &self.traces
            && !endpoint.parse().is_ok_and(|uri: hyper::Uri| matches!(uri.scheme_str(), Some("http" | "https")))
        {
            return Err(("traces.endpoint", format!("`{endpoint}`: write http://HOST:4318/v1/traces")));
        }
        let advertised = [("peer.advertise", &self.peer.advertise), ("api.advertise", &self.api.advertise)];
        let join = self.join.iter().map(|join| ("join.advertise", &join.advertise));
        for (key, advertise) in advertised.into_iter().chain(join) {
            let port = advertise
                .rsplit_once(':')
                .and_then(|(host, port)| if host.is_empty() { None } else { port.parse::<u16>().ok() });
            if port.is_none_or(|port| port == 0) {
                return Err((key, format!("`{advertise}` is not HOST:PORT")));
            }
        }
        let periods = [("digest.compare", self.digest.compare), ("digest.recompute", self.digest.recompute)];
        if let Some((key, _)) = periods.into_iter().find(|(_, period)| period.0 < DIGEST_PERIOD_MIN) {
            return Err((key, format!("at least {DIGEST_PERIOD_MIN:?}: the other nodes are asked each time")));
        }
        if self.digest.rows_per_second == 0 {
            return Err(("digest.rows_per_second", "must be at least 1".to_owned()));
        }
        if self.limits.round_trip.0 > zyflow_raft::DISTANCE_MAX {
            let most = zyflow_raft::DISTANCE_MAX;
            return Err((
                "limits.round_trip",
                format!("at most {most:?}: nodes that are farther away can't elect a leader in time"),
            ));
        }
        if self.cache.redis_keep.0 < REDIS_KEEP_MIN {
            return Err((
                "cache.redis_keep",
                format!("at least {REDIS_KEEP_MIN:?}, or responses expire before they are used"),
            ));
        }
        let mut ports = vec![self.peer.listen, self.api.listen, self.http.listen];
        ports.extend(self.join.iter().map(|join| join.listen));
        ports.extend(self.console.listen);
        ports.sort_unstable();
        if ports.windows(2).any(|pair| pair[0] == pair[1]) {
            return Err(("api.listen", "peer, api, http, join and console need an address each".to_owned()));
        }
        Ok(())
    }
}

impl Checkouts {
    /// Makes the roots absolute. An empty one would be the configuration's own folder, and `~` a folder of that name.
    fn settle(&mut self, folder: &Path) -> Result<(), (&'static str, String)> {
        for root in self.roots.iter_mut().flatten() {
            if root.as_os_str().is_empty() || root.as_os_str().as_encoded_bytes().starts_with(b"~") {
                return Err(("checkouts.roots", format!("`{}`: write the absolute path of a folder", root.display())));
            }
            let whole = std::path::absolute(folder.join(&*root));
            *root = whole.map_err(|error| ("checkouts.roots", format!("`{}`: {error}", root.display())))?;
        }
        Ok(())
    }
}

impl fmt::Display for ByteSize {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}B", self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const EXAMPLE: &str = include_str!("../../deploy/zyflowd.example.toml");

    fn load(text: &str) -> Result<Config, String> {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("zyflowd.toml");
        std::fs::write(&file, text).unwrap();
        Config::load(&file).map_err(|error| error.to_string().replace(&folder.path().display().to_string(), "DIR"))
    }

    #[test]
    fn the_example_file_equals_the_defaults() {
        let example = load(EXAMPLE).unwrap();
        assert_eq!(
            (example.log, example.limits, example.digest, example.checkouts),
            (Log::default(), Limits::default(), Digest::default(), Checkouts::default())
        );
        assert_eq!((example.notify, example.console), (Notify::default(), Console::default()));
    }

    #[test]
    fn roots_are_whole_paths_and_may_be_none() {
        let roots = |value: &str| {
            let line = EXAMPLE.lines().find(|line| line.starts_with("# roots = ")).unwrap();
            load(&EXAMPLE.replace(line, &format!("roots = {value}"))).map(|config| config.checkouts.roots)
        };
        assert_eq!(roots("[\"/srv/checkouts\"]"), Ok(Some(vec!["/srv/checkouts".into()])));
        assert_eq!(roots("[]"), Ok(Some(Vec::new())));
        let beside = roots("[\"plans\"]").unwrap().unwrap();
        assert!(beside[0].is_absolute() && beside[0].ends_with("plans"), "{beside:?}");
        for bad in ["[\"\"]", "[\"~\"]", "[\"/srv\", \"~ann/src\"]"] {
            let error = roots(bad).unwrap_err();
            assert!(error.contains("checkouts.roots") && error.contains("absolute path"), "{bad}: {error}");
        }
        assert!(roots("\"/srv\"").unwrap_err().contains("expected a sequence"));
    }

    #[test]
    fn bad_files_are_refused_with_the_key_and_a_way_out() {
        let cases = [
            ("[node]", "[node]\ncolour = 1", "unknown field `colour`"),
            ("id = 1", "id = 0", "node.id: ids begin at 1"),
            ("# url = \"https:", "url = \"http:", "plain http is allowed only on this machine"),
            ("# url = \"https://tasks.example.com", "url = \"https://example.com/tasks", "without a path"),
            ("# listen = \"0.0.0.0:7443", "listen = \"0.0.0.0:7443", "console.url: write the address"),
            ("# cert = ", "cert = ", "console.cert: give"),
            ("# [traces]", "[traces]\nendpoint = \"collector:4317\"", "traces.endpoint: `collector:4317`: write"),
            ("id = 1", "", "missing field `id`"),
            ("\"127.0.0.1:7101\"", "\"localhost\"", "invalid socket address"),
            ("advertise = \"127.0.0.1:7201\"", "advertise = \"nowhere\"", "api.advertise: `nowhere` is not HOST:PORT"),
            ("cluster = \"example\"", "cluster = \"My Team\"", "node.cluster: `My Team`: use lower-case letters"),
            ("disk_free_min = \"64MiB\"", "disk_free_min = \"64\"", "`64` is not a size"),
            ("rescan_interval = \"60s\"", "rescan_interval = \"1 week\"", "`1 week` is not a duration"),
            ("compare = \"30s\"", "compare = \"0s\"", "digest.compare: at least 100ms"),
            ("round_trip = \"0ms\"", "round_trip = \"5s\"", "limits.round_trip: at most 1s"),
            ("redis_keep = \"10m\"", "redis_keep = \"10ms\"", "cache.redis_keep: at least 1s"),
            ("rows_per_second = 20000", "rows_per_second = 0", "digest.rows_per_second: must be at least 1"),
            ("listen = \"127.0.0.1:7301\"", "listen = \"127.0.0.1:7101\"", "need an address each"),
            (
                "\n[notify]\n",
                "\n[join]\nlisten = \"127.0.0.1:7101\"\nadvertise = \"a:1\"\nca_key = \"k\"\n[notify]\n",
                "need an address each",
            ),
            (
                "\n[notify]\n",
                "\n[join]\nlisten = \"127.0.0.1:7401\"\nadvertise = \"a\"\nca_key = \"k\"\n[notify]\n",
                "join.advertise: `a` is not HOST:PORT",
            ),
        ];
        for (from, to, expected) in cases {
            assert!(EXAMPLE.contains(from), "{from} is not in the example");
            let error = load(&EXAMPLE.replacen(from, to, 1)).unwrap_err();
            assert!(error.contains(expected), "{from} -> {to}: {error}");
        }
    }

    #[test]
    fn durations_take_the_units_of_the_command_line() {
        for (text, millis) in [("0s", 0), ("150ms", 150), ("60 m", 3_600_000), ("1h", 3_600_000), ("2d", 172_800_000)] {
            assert_eq!(text.parse(), Ok(Span(Duration::from_millis(millis))));
        }
    }
}
