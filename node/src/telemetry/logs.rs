//! Logs to standard error: constant lower-case messages, data in fields, never contents or secrets.

use crate::config::{Log, LogFormat};
use crate::telemetry::metrics::CountErrors;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;

/// A log level that isn't one.
#[derive(Debug, thiserror::Error)]
#[error(
    "log.level `{level}` is not a level or filter: write error, warn, info, debug, trace or TARGET=LEVEL,..: {source}"
)]
pub struct LevelError {
    level: String,
    #[source]
    source: tracing_subscriber::filter::ParseError,
}

/// Installs the process's one subscriber. Later calls change nothing.
///
/// # Errors
/// Where the level can't be read.
///
/// # Panics
/// Never: the one directive that is parsed here is a literal.
pub fn install(log: &Log) -> Result<(), LevelError> {
    let filter = EnvFilter::try_new(&log.level).map_err(|source| LevelError { level: log.level.clone(), source })?;
    // openraft warns of each call that isn't answered, eight times a second. What operators need of it is told by `zyflow_raft`.
    let is_asked_for = log.level.contains("openraft");
    let quiet = "openraft=error".parse().expect("invariant: a literal directive");
    let filter = if is_asked_for { filter } else { filter.add_directive(quiet) };
    let builder = tracing_subscriber::fmt().with_env_filter(filter).with_writer(std::io::stderr).with_ansi(false);
    // A subscriber is already there only where a test installed one.
    let _ = match log.format {
        LogFormat::Json => builder.json().flatten_event(true).finish().with(CountErrors).try_init(),
        LogFormat::Text => builder.finish().with(CountErrors).try_init(),
    };
    Ok(())
}
