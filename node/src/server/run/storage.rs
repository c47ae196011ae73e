//! Everything below the data folder: made once, opened at each start.

use std::io;
use std::path::Path;
use std::sync::Arc;

use zyflow_crypto::{KeyRing, KeyStore, Lineage, LocalKey};
use zyflow_storage::layout::Layout;
use zyflow_storage::log::{Identity, LogConfig, LogStore};
use zyflow_storage::tables::{Tables, TablesConfig};

use super::{RunError, part};
use crate::config::Config;
use crate::pki::data_keys;
use crate::telemetry::metrics::Metrics;

/// What is said where there is no data key.
pub(super) const NO_KEY: &str = "the data key can't be used";

/// What is open below the data folder.
pub(super) struct Storage {
    pub(super) layout: Arc<Layout>,
    /// Nothing was in it before this start.
    pub(super) is_new: bool,
    pub(super) log: LogStore,
    pub(super) tables: Tables,
    pub(super) local: Arc<LocalKey>,
    pub(super) keys: KeyStore,
    pub(super) lineage: Lineage,
}

/// Makes the data folder of a node that has never run. Never done by a start: in the place of a folder that was lost, or that isn't mounted,
/// an empty one would take part under the old id and without the old votes.
///
/// # Errors
/// The configuration names no usable key, or something is in the folder.
pub fn make(config: &Config) -> Result<(), RunError> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(RunError::Runtime)?;
    runtime.block_on(data_keys::load(config)).map_err(part(NO_KEY))?;
    let made = Layout::create(&config.node.data, lineage_of(config)?, config.node.id);
    made.map_err(part("cannot create the data folder"))?;
    Ok(())
}

fn lineage_of(config: &Config) -> Result<Lineage, RunError> {
    config.node.lineage.parse().map_err(|_| RunError::Lineage(config.node.lineage.clone()))
}

/// Opens everything below the data folder.
pub(super) fn open_storage(config: &Config, given: &KeyRing) -> Result<Storage, RunError> {
    let lineage = lineage_of(config)?;
    let layout = Layout::open(&config.node.data).map_err(part("the data folder can't be used"))?;
    layout.expect(lineage, config.node.id).map_err(part("the data folder can't be used"))?;
    let keys = KeyStore::open(layout.keys_file(), layout.node_key_file(), given).map_err(part(NO_KEY))?;
    let ring = keys.ring();
    let local =
        LocalKey::create_or_load(&layout.node_key_file(), ring).map_err(part("the node's key can't be used"))?;
    let local = Arc::new(local);
    let identity = Identity { lineage: lineage.0, node: config.node.id };
    let log_config = LogConfig {
        free_bytes_min: config.limits.disk_free_min.0,
        sync_time: Metrics::log_sync(),
        ..LogConfig::new(layout.log_dir(), identity)
    };
    let is_new = layout.is_new();
    if is_new {
        // An attempt before this one may have made it.
        if is_empty(&layout.log_dir())? {
            LogStore::init(&log_config).map_err(part("cannot create the log"))?;
        }
        layout.begin().map_err(part("the data folder can't be used"))?;
    }
    let log = LogStore::open(&log_config).map_err(part("the log can't be opened"))?;
    let tables_config =
        TablesConfig { commit_time: Metrics::tables_commit(), ..TablesConfig::new(layout.tables_dir(), lineage) };
    let tables = Tables::open(tables_config, Arc::clone(&local), log.durable_watermark());
    let tables = tables.map_err(part("the tables can't be opened"))?;
    Ok(Storage { layout: Arc::new(layout), is_new, log, tables, local, keys, lineage })
}

/// Whether a folder has nothing in it, or isn't there.
fn is_empty(folder: &Path) -> Result<bool, RunError> {
    match std::fs::read_dir(folder) {
        Ok(mut entries) => Ok(entries.next().is_none()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(true),
        Err(error) => Err(part("the data folder can't be read")(error)),
    }
}
