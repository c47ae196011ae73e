//! A single-node cluster for tests, with a real log and real tables.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use tokio::time::{Instant, timeout};
use zeroize::Zeroizing;
use zyflow_crypto::{DataKey, KeyId, KeyRing, Lineage, LocalKey};
use zyflow_machine::command::{Author, Body, Command};
use zyflow_machine::id::{RecordId, Revision};
use zyflow_machine::outcome::Outcome;
use zyflow_raft::net::{Inbound, Io, Net, NetError};
use zyflow_raft::{Consensus, ConsensusConfig, NodeId, NodeInfo, Role};
use zyflow_storage::layout::Layout;
use zyflow_storage::log::{Identity, LogConfig, LogStore};
use zyflow_storage::tables::{Tables, TablesConfig};

const LINEAGE: Lineage = Lineage([7; 16]);

/// How long a test waits for what must happen.
pub(crate) const PATIENCE: Duration = Duration::from_secs(30);

/// No other node.
struct Nobody;

impl Net for Nobody {
    fn incoming(&self) -> BoxStream<'static, Inbound> {
        futures::stream::pending().boxed()
    }

    fn connect(&self, _node: NodeId, address: String) -> BoxFuture<'static, Result<Box<dyn Io>, NetError>> {
        let source = io::Error::from(io::ErrorKind::HostUnreachable);
        Box::pin(async move { Err(NetError::Io { address, source }) })
    }
}

/// It leads, and stays at the first level until it is told otherwise.
pub(crate) struct LoneNode {
    pub(crate) consensus: Consensus,
    pub(crate) tables: Tables,
    _layout: Layout,
    _dir: tempfile::TempDir,
}

impl LoneNode {
    pub(crate) async fn start() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let layout = Layout::create(&dir.path().join("data"), LINEAGE, 1).unwrap();
        std::fs::remove_dir(layout.log_dir()).unwrap();
        let mut log = LogConfig::new(layout.log_dir(), Identity { lineage: LINEAGE.0, node: 1 });
        log.warm = false;
        LogStore::init(&log).unwrap();
        let log = LogStore::open(&log).unwrap();
        let ring = Arc::new(KeyRing::new(DataKey::new(KeyId(1), Zeroizing::new([7; 32]))));
        let key = Arc::new(LocalKey::create_or_load(&layout.node_key_file(), &ring).unwrap());
        let config = TablesConfig::new(layout.tables_dir(), LINEAGE);
        let tables = Tables::open(config, key, log.durable_watermark()).unwrap();
        let address = "localhost:1".to_owned();
        let mut config = ConsensusConfig::new(1, "team".to_owned(), LINEAGE, address.clone(), layout.snapshots_dir());
        config.disk_free_bytes_min = 0;
        let consensus = Consensus::start_over(config, log, tables.clone(), ring, Arc::new(Nobody)).await.unwrap();
        consensus.initialize(BTreeMap::from([(1, NodeInfo::at(address))])).await.unwrap();
        let mut status = consensus.watch_status();
        let leads = timeout(PATIENCE, status.wait_for(|status| status.role == Role::Leader)).await;
        assert!(leads.unwrap().is_ok());
        Self { consensus, tables, _layout: layout, _dir: dir }
    }

    /// Proposes what must be accepted; its revision, and what it created.
    pub(crate) async fn run(&self, body: Body) -> (Revision, Vec<RecordId>) {
        let command = Command { request: None, author: Author::default(), body, extension: None };
        let outcome = self.consensus.propose(command, Instant::now() + PATIENCE).await.unwrap();
        let Outcome::Accepted { revision, created } = outcome else { panic!("not accepted: {outcome:?}") };
        (revision, created)
    }

    pub(crate) async fn project(&self, name: &str) -> (Revision, RecordId) {
        let (revision, created) = self.run(Body::CreateProject { name: name.to_owned(), files: Vec::new() }).await;
        (revision, created[0])
    }
}
