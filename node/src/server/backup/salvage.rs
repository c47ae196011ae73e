//! `zyflowd backup salvage`: a backup from a stopped node, once no other member of its cluster can be reached.
//!
//! A member counts as running where its peer port takes a connection. That needs no certificate, and is true of a node that hangs and may wake up.

use std::path::Path;
use std::time::Duration;

use futures::future::join_all;
use serde_json::json;
use tokio::net::TcpStream;
use tokio::time::timeout;
use zyflow_stdx::error_chain;
use zyflow_stdx::time::wall_clock_ms;
use zyflow_storage::backup::{Holdings, Sealing, Survivor, SurvivorPlan};

use super::{lineage_of, told, working_folder};
use crate::config::Config;
use crate::grpc::moment::shown;
use crate::pki::data_keys;

/// How long a member may take to accept a connection: as long as nodes give each other.
const CONNECT_WITHIN: Duration = Duration::from_secs(5);

/// Says what the node has, and writes a backup of it where there is a folder for one.
pub(super) async fn run(
    config: &Config,
    folder: Option<&Path>,
    keeps_tail: bool,
    working: &Path,
) -> Result<String, String> {
    let (lineage, node, data) = (lineage_of(config)?, config.node.id, &config.node.data);
    let ring = data_keys::load(config).await.map_err(|error| error_chain(&error))?;
    let working = working_folder(working)?;
    let survivor = Survivor::open(&SurvivorPlan { data, lineage, node, keeps_tail }, &ring, working.path()).await;
    let survivor =
        survivor.map_err(|error| format!("cannot recover from {}: {}", data.display(), error_chain(&error)))?;
    let holdings = &survivor.holdings;
    refuse_running(node, holdings).await?;
    if let Some(folder) = folder {
        // Under the key of the key file: a newer one may be nowhere but in the data folder.
        let sealing =
            Sealing { ring: &ring, lineage: &lineage, cluster: &config.node.cluster, made_ms: wall_clock_ms() };
        survivor.back_up(folder, &sealing).map_err(|error| told(&error))?;
    }
    let found = json!({
        "from_node": node,
        "last_term": holdings.last.term,
        "last_log_index": holdings.last.index,
        "committed": holdings.committed.0,
        "uncommitted_entries": holdings.last.index.saturating_sub(holdings.committed.0),
        "kept": holdings.kept.0,
        "kept_time": holdings.kept_time.map(shown),
        "other_members": holdings.members.keys().filter(|id| **id != node).collect::<Vec<_>>(),
        "is_key_file_outdated": holdings.is_key_file_outdated,
    });
    Ok(found.to_string())
}

/// Refuses while another member runs: it may be part of a majority, or have a longer log.
async fn refuse_running(node: u64, holdings: &Holdings) -> Result<(), String> {
    let others = holdings.members.iter().filter(|(id, _)| **id != node);
    let tried = others.map(|(id, info)| async move {
        let connected = timeout(CONNECT_WITHIN, TcpStream::connect(&info.address)).await;
        matches!(connected, Ok(Ok(_))).then(|| format!("node {id} at {info}"))
    });
    let running: Vec<String> = join_all(tried).await.into_iter().flatten().collect();
    if running.is_empty() {
        return Ok(());
    }
    Err(format!(
        "other members still accept connections, so nothing was done: {}. If they and node {node} are a \
         majority, start node {node} again and replace the lost nodes. Otherwise stop them, and recover from the \
         survivor with the newest log",
        running.join(", ")
    ))
}
