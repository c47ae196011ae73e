//! One node, from its configuration to its end.
//!
//! ```text
//!   thread "main":  consensus, peer port, API port        one thread on purpose: batches stay large; calls take turns
//!   thread "files": checkouts                             may wait for files
//!   threads "web":  HTTP ports, console, webhook, traces  may compute large answers
//!   their own:      log writer, SQLite writer             blocking IO
//! ```
//! Start: folder, keys, certificates, log, tables, consensus, ports, checkouts; whatever can be refused is refused before the
//! first port opens. Stop, in the opposite order: checkouts first, so that no edit is half-way; the log last. A fatal error of
//! log, tables or consensus ends the process with status 1: nothing is acknowledged any more.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::StreamExt;
use tokio::net::TcpListener;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{mpsc, watch};
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Server;
use tower::layer::layer_fn;
use tracing::{error, info, warn};
use zyflow_crypto::{AccessToken, TlsError, TlsMaterial, Validity};
use zyflow_machine::record::Role;
use zyflow_raft::{Consensus, ConsensusConfig, Timings};
use zyflow_stdx::error_chain;
use zyflow_storage::log::LogHandle;
use zyflow_storage::tables::Tables;
use zyflow_supervisor::LocalSeal;

use crate::auth::accounts::Accounts;
use crate::auth::calls::Guarded;
use crate::auth::{Asker, Rights, Scope, door};
use crate::checkouts::cluster::NodeCluster;
use crate::checkouts::roots::Roots;
use crate::checkouts::{self, Checkouts, Setup};
use crate::config::Config;
use crate::grpc::admin::{About, AdminService};
use crate::grpc::auth::AuthService;
use crate::grpc::backup::{self, BackupService};
use crate::grpc::checkouts::CheckoutsService;
use crate::grpc::invitations::Invitations;
use crate::grpc::join::{self, JoinService};
use crate::grpc::propose::ProposeService;
use crate::grpc::query::QueryService;
use crate::grpc::reflection;
use crate::grpc::replay::ReplayService;
use crate::grpc::sync::SyncService;
use crate::grpc::watch::WatchService;
use crate::grpc::wire::QueryWire;
use crate::http::Probe;
use crate::http::console;
use crate::jobs::audit::{AuditConfig, Auditor, Findings};
use crate::jobs::forget;
use crate::jobs::retention::Keeper;
use crate::jobs::upgrade::{Upgrade, Upgrader};
use crate::jobs::webhook::Notifier;
use crate::pki::certificates::{Certificates, OwnerError, Source, check_owner};
use crate::pki::data_keys::{self, Keys, VaultHealth};
use crate::pki::issuer::Issuer;
use crate::reads::cache::Answers;
use crate::reads::feeds::Feeds;
use crate::telemetry::metrics::{Metrics, Readings};
use crate::telemetry::traces;
use crate::transport::breaker::Breaker;
use crate::transport::scheduler::Turns;
use crate::transport::stream::ApiStream;

/// API handshakes and connections waiting to be served.
const ACCEPTED_WAITING_MAX: usize = 256;

/// HTTP/2 windows of the API port: a pipelined stream of large edits never waits for a window.
const STREAM_WINDOW_BYTES: u32 = 4 << 20;
const CONNECTION_WINDOW_BYTES: u32 = 16 << 20;

/// A silent API connection is pinged after this. Agents ping more often, so only lost ones are affected.
const KEEP_ALIVE: Duration = Duration::from_mins(1);
/// A command that waits at a prompt answers no ping, and must connect again after this.
const KEEP_ALIVE_TIMEOUT: Duration = Duration::from_mins(1);

mod storage;

pub use storage::make;
use storage::{Storage, open_storage};

/// Why a node can't start or had to stop.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    /// The runtime.
    #[error("cannot start the runtime")]
    Runtime(#[source] io::Error),
    /// The lineage in the configuration.
    #[error("node.lineage `{0}` is not a UUID; it must be the same on every node of the cluster")]
    Lineage(String),
    /// A part refused to start.
    #[error("{what}")]
    Part {
        /// What was being done.
        what: &'static str,
        /// Why it failed.
        #[source]
        source: Box<dyn std::error::Error + Send + Sync>,
    },
    /// A port.
    #[error("can't listen on {address} ({key}); is another process using it?")]
    Listen {
        /// The address.
        address: String,
        /// The key in the configuration.
        key: &'static str,
        /// Why.
        #[source]
        source: io::Error,
    },
    /// The certificate is another node's.
    #[error(transparent)]
    Certificate(#[from] OwnerError),
    /// A part failed while it ran.
    #[error("the node had to stop: {0}; nothing that was acknowledged is lost, correct the cause and start it again")]
    Fatal(String),
}

/// What is said where the certificates are at fault.
const UNUSABLE: &str = "the certificates can't be used";

fn part<E: std::error::Error + Send + Sync + 'static>(what: &'static str) -> impl FnOnce(E) -> RunError {
    move |source| RunError::Part { what, source: Box::new(source) }
}

/// Runs the node until it is told to stop by SIGTERM or SIGINT, or has to.
///
/// # Errors
/// [`RunError`].
pub fn run(config: Config) -> Result<(), RunError> {
    let files = Builder::new_multi_thread()
        .worker_threads(1)
        .thread_name("files")
        .enable_all()
        .build()
        .map_err(RunError::Runtime)?;
    let main = Builder::new_current_thread().enable_all().build().map_err(RunError::Runtime)?;
    // Two, so that a large board doesn't hold up a health check.
    let web = Builder::new_multi_thread().worker_threads(2).thread_name("web").enable_all().build();
    let web = web.map_err(RunError::Runtime)?;
    let result = main.block_on(serve(config, files.handle().clone(), web.handle().clone()));
    // Threads of scripts and exports are the first one's: they don't look at whether the node stops.
    stop_runtime(main);
    stop_runtime(web);
    stop_runtime(files);
    result
}

fn stop_runtime(runtime: Runtime) {
    // Whatever still waits on files has been told to stop; a hung network mount must not keep the process, nor a long query.
    runtime.shutdown_timeout(Duration::from_secs(5));
}

/// The certificate that this node can begin with; one that is over is renewed first.
async fn load_tls(config: &Config, source: &Source, issuer: Option<&Issuer>) -> Result<TlsMaterial, RunError> {
    let material = source.load_or_renew(issuer).await.map_err(part(UNUSABLE))?;
    check_owner(config, &material)?;
    Ok(material)
}

async fn listen(address: std::net::SocketAddr, key: &'static str) -> Result<TcpListener, RunError> {
    TcpListener::bind(address).await.map_err(|source| RunError::Listen { address: address.to_string(), key, source })
}

/// The ports for peers, clients and HTTP, and that for nodes that join where there is one.
async fn listen_all(config: &Config) -> Result<([TcpListener; 3], Option<TcpListener>), RunError> {
    let three = [
        listen(config.peer.listen, "peer.listen").await?,
        listen(config.api.listen, "api.listen").await?,
        listen(config.http.listen, "http.listen").await?,
    ];
    let join = match &config.join {
        Some(join) => Some(listen(join.listen, "join.listen").await?),
        None => None,
    };
    Ok((three, join))
}

fn consensus_config(config: &Config, storage: &Storage) -> ConsensusConfig {
    let mut consensus = ConsensusConfig::new(
        config.node.id,
        config.node.cluster.clone(),
        storage.lineage,
        config.peer.advertise.clone(),
        storage.layout.snapshots_dir(),
    );
    consensus.api.clone_from(&config.api.advertise);
    consensus.disk_free_bytes_min = config.limits.disk_free_min.0;
    consensus.backlog_ops_max = config.limits.backlog_ops_max;
    consensus.distance = config.limits.round_trip.0;
    consensus.snapshot_entries = config.limits.snapshot_entries.max(1);
    consensus.entries_kept = config.limits.snapshot_entries / 4;
    consensus.timings = Timings { commit: Metrics::raft_commit() };
    consensus
}

async fn serve(config: Config, files: Handle, web: Handle) -> Result<(), RunError> {
    let started = Instant::now();
    let metrics = Metrics::install(config.http.measure).map_err(part("metrics"))?;
    let source = Source::new(&config);
    match source.load() {
        // Before anything slow, and again once it can be known who renews it.
        Err(error) if !matches!(error, TlsError::Expired { .. }) => return Err(part(UNUSABLE)(error)),
        Ok(_) | Err(_) => {}
    }
    let given = data_keys::load(&config).await.map_err(part(storage::NO_KEY))?;
    let storage = open_storage(&config, &given)?;
    let issuer = config.join.as_ref().map(|join| Issuer::open(join, &config.tls.ca).map(Arc::new));
    let issuer = issuer.transpose().map_err(part("cannot start the join service"))?;
    let material = load_tls(&config, &source, issuer.as_deref()).await?;
    let console = console::Setup::load(&config).map_err(part("the console can't be served"))?;
    let ([peer, api, http], join) = listen_all(&config).await?;
    let console_port = match config.console.listen {
        Some(address) => Some(listen(address, "console.listen").await?),
        None => None,
    };
    let certificates = Certificates::new(source, material, issuer.clone());
    let (acceptor, connector, validity) = (certificates.acceptor(), certificates.connector(), certificates.validity());
    let consensus_config = consensus_config(&config, &storage);
    let log = storage.log.handle();
    let Storage { layout, is_new, log: store, tables, local, keys, lineage } = storage;
    let ring = Arc::clone(keys.ring());
    let answers = Answers::new(&config.cache, &ring, (lineage, &config.node.cluster), &files)
        .map_err(part("the cache can't be used"))?;
    let started_consensus = Consensus::start(
        consensus_config,
        store,
        tables.clone(),
        Arc::clone(&ring),
        peer,
        acceptor.clone(),
        connector.clone(),
    );
    let consensus = started_consensus.await.map_err(part("consensus can't start"))?;
    let rights = Rights::new(consensus.clone(), tables.clone());
    let accounts = Accounts::new(rights.clone(), layout.join_dir());
    // Also a node that was restarted before its cluster was initialised.
    let is_new = is_new || log.durable_watermark().borrow().is_none() && tables.applied().borrow().0 == 0;
    let (health, vault) = watch::channel(VaultHealth::default());
    if let Some(vault) = config.vault.clone() {
        web.spawn(data_keys::watch_vault(vault, health));
    }
    let keys = Keys::new(&config, keys, lineage, consensus.clone(), log.clone(), files.clone());
    let (stop, stopped) = watch::channel(false);
    let webhook = start_telling(&config, &consensus, &tables, &web, &stopped)?;
    let collector = traces::start(&config, lineage, &consensus, &tables, &web).map_err(part("traces can't be sent"))?;
    let breakers: Vec<Breaker> =
        [answers.breaker(), webhook, keys.breaker.clone(), collector].into_iter().flatten().collect();
    let setup = Setup {
        folder: layout.checkouts_dir(),
        node_id: config.node.id,
        lineage: lineage.to_string(),
        roots: Roots::new(&config),
        rescan: config.limits.rescan_interval.0,
        seal: Arc::new(LocalSeal(local)),
        runtime: files.clone(),
        connect: connect(&rights),
    };
    let checkouts = Arc::new(checkouts::start(setup).await.map_err(part("the checkouts can't be started"))?);
    files.spawn(certificates.keep(consensus.clone(), stopped.clone()));
    files.spawn(checkouts::follow_projects(Arc::clone(&checkouts), tables.applied(), stopped.clone()));
    files.spawn(metrics.clone().keep(stopped.clone()));
    files.spawn(Arc::clone(&keys).keep(stopped.clone()));
    let findings = watch_over(&config, &consensus, &tables, &files, &stopped);
    let probe = NodeProbe {
        consensus: consensus.clone(),
        tables: tables.clone(),
        log,
        checkouts: Arc::clone(&checkouts),
        findings,
        breakers: breakers.clone(),
        answers: answers.clone(),
        metrics,
        validity: validity.clone(),
        ca: config.tls.ca.clone(),
        vault: vault.clone(),
        backups: backup::About::new(&config, lineage),
        keys: Arc::clone(&keys),
        rights: config.http.require_token.then(|| rights.clone()),
    };
    tokio::spawn(rights.clone().listen(stopped.clone()));
    let (connections, incoming) = mpsc::channel(ACCEPTED_WAITING_MAX);
    let host = console::NodeHost {
        rights: rights.clone(),
        accounts: accounts.clone(),
        connections: connections.clone(),
        connector,
    };
    web.spawn(console.serve(host, (http, Arc::new(probe)), console_port, stopped.clone()));
    tokio::spawn(Keeper::new(consensus.clone(), tables.clone(), files.clone()).run(stopped.clone()));
    if let Some((port, issuer)) = join.zip(issuer.clone()) {
        let service = JoinService::new(issuer, accounts.clone(), (&config, lineage), Arc::clone(&keys), files.clone());
        files.spawn(join::serve(port, acceptor.clone(), service, stopped.clone()));
    }
    let forgetting =
        forget::keep(consensus.clone(), tables.clone(), Arc::clone(&checkouts), files.clone(), stopped.clone());
    files.spawn(forgetting);
    let after = config.limits.upgrade_after.0;
    let (upgrader, upgrade) = Upgrader::new(consensus.clone(), Arc::clone(&layout), files.clone(), after, is_new)
        .map_err(part("the data folder can't be used"))?;
    tokio::spawn(upgrader.run(stopped.clone()));
    let propose = ProposeService::new(rights.clone());
    let invitations = Invitations { accounts: accounts.clone(), issuer };
    let about = About {
        config: config.clone(),
        validity,
        lineage,
        started,
        runtime: files,
        invitations,
        vault,
        keys,
        upgrade: upgrade.clone(),
        breakers,
    };
    let feeds = start_feeds(&consensus, &tables, &stopped)?;
    let services = (
        propose,
        SyncService::new(rights.clone(), feeds, lineage),
        QueryService::new(rights.clone(), answers),
        AdminService::new(about, rights.clone(), Arc::clone(&checkouts)),
        ReplayService::new(rights.clone(), layout.dir()),
        BackupService::new(rights.clone(), ring, backup::About::new(&config, lineage)),
        AuthService::new(accounts.clone(), console::Links::new(&config)),
    );
    tokio::spawn(door::accept(api, acceptor, rights.clone(), connections));
    let api = tokio::spawn(serve_api(incoming, rights, upgrade, services, stopped));
    info!(node = config.node.id, api = %config.api.listen, peer = %config.peer.listen, "node started");

    let ended = until_told(&consensus).await;

    checkouts.shutdown().await;
    stop.send_replace(true);
    consensus.shutdown().await;
    api.abort();
    if let Err(error) = tables.shutdown() {
        warn!(error = %error_chain(&error), "the tables didn't close cleanly; they are checked at the next start");
    }
    drop(layout);
    info!(node = config.node.id, "node stopped");
    ended
}

/// How a checkout reaches the cluster: through this node.
fn connect(rights: &Rights) -> Box<dyn Fn(Option<Asker>) -> NodeCluster + Send + Sync> {
    let rights = rights.clone();
    Box::new(move |owner| NodeCluster::new(rights.clone(), owner))
}

/// Tells workstations what happens, from a thread of its own, until the node stops.
fn start_feeds(consensus: &Consensus, tables: &Tables, stopped: &watch::Receiver<bool>) -> Result<Feeds, RunError> {
    let feeds = Feeds::new(consensus.clone(), tables.clone());
    let (running, stopped) = (feeds.clone(), stopped.clone());
    let runtime = Builder::new_current_thread().enable_all().build().map_err(RunError::Runtime)?;
    let thread = std::thread::Builder::new().name("feeds".to_owned());
    thread.spawn(move || runtime.block_on(running.run(stopped))).map_err(RunError::Runtime)?;
    Ok(feeds)
}

/// Watches over the tables until the node stops.
fn watch_over(
    config: &Config,
    consensus: &Consensus,
    tables: &Tables,
    files: &Handle,
    stopped: &watch::Receiver<bool>,
) -> Arc<Findings> {
    let digest = &config.digest;
    let config = AuditConfig {
        compare: digest.compare.0,
        recompute: digest.recompute.0,
        rows_per_second: digest.rows_per_second,
    };
    let auditor = Auditor::new(config, consensus.clone(), tables.clone(), files.clone());
    let findings = auditor.findings();
    tokio::spawn(auditor.run(stopped.clone()));
    findings
}

/// Tells the webhook of the configuration what happens, where there is one. It is a courtesy: where that fails, the node goes on.
fn start_telling(
    config: &Config,
    consensus: &Consensus,
    tables: &Tables,
    web: &Handle,
    stopped: &watch::Receiver<bool>,
) -> Result<Option<Breaker>, RunError> {
    if config.notify.webhook.is_empty() {
        return Ok(None);
    }
    let notifier =
        Notifier::new(config, consensus.clone(), tables.clone()).map_err(part("the webhook can't be used"))?;
    let (breaker, running) = (notifier.breaker.clone(), notifier.run(stopped.clone()));
    web.spawn(async move {
        if let Err(error) = running.await {
            warn!(error = %error_chain(&error), "the webhook has failed");
        }
    });
    Ok(Some(breaker))
}

/// Until a signal, or until the node has failed.
async fn until_told(consensus: &Consensus) -> Result<(), RunError> {
    let mut terminate = signal(SignalKind::terminate()).map_err(RunError::Runtime)?;
    let mut interrupt = signal(SignalKind::interrupt()).map_err(RunError::Runtime)?;
    let mut fatal = consensus.fatal();
    tokio::select! {
        _ = terminate.recv() => { info!("stopping on request"); Ok(()) }
        _ = interrupt.recv() => { info!("stopping on request"); Ok(()) }
        failed = fatal.wait_for(Option::is_some) => {
            let reason = failed.ok().and_then(|reason| reason.as_ref().map(ToString::to_string));
            let reason = reason.unwrap_or_else(|| "consensus ended".to_owned());
            error!(reason, "the node has failed");
            Err(RunError::Fatal(reason))
        }
    }
}

struct NodeProbe {
    consensus: Consensus,
    tables: Tables,
    log: LogHandle,
    checkouts: Arc<Checkouts>,
    findings: Arc<Findings>,
    breakers: Vec<Breaker>,
    answers: Answers,
    metrics: Metrics,
    /// Of this node's certificate.
    validity: watch::Receiver<Validity>,
    /// The file with the CA's.
    ca: PathBuf,
    vault: watch::Receiver<VaultHealth>,
    backups: backup::About,
    keys: Arc<Keys>,
    /// What tokens let their holders see, where they must show one.
    rights: Option<Rights>,
}

impl Probe for NodeProbe {
    fn metrics(&self) -> String {
        let vault = self.vault.borrow().clone();
        let readings = Readings {
            status: self.consensus.status(),
            counts: self.consensus.counts(),
            flushed: self.tables.flushed().borrow().0,
            backlog_ops: self.tables.backlog_ops(),
            consensus_delay: self.consensus.delay(),
            disk_free_bytes: self.log.free_space(),
            census: self.checkouts.census(),
            digest_alarm: self.findings.alarm(),
            digest_compared: self.findings.compared(),
            digest_recomputed: self.findings.recomputed(),
            // Poisoned: the node stops for that reason.
            horizon: self.tables.horizon().unwrap_or_default().0,
            answers_bytes: self.answers.bytes(),
            is_shared_cache_broken: self.answers.is_shared_broken(),
            breakers: self.breakers.clone(),
            last_backup: self.backups.last_backup().unwrap_or_default(),
            is_vault_failing: vault.problem.is_some(),
            vault_token_life: vault.token_life,
            ..Readings::default()
        };
        self.metrics.render(&readings.with_certificates(&self.validity.borrow(), Validity::of(&self.ca).ok()))
    }

    fn refuse(&self, token: Option<&str>) -> Option<String> {
        let rights = self.rights.as_ref()?;
        let refused = match token.map(str::parse::<AccessToken>) {
            None => "the metrics of this node need a token: `curl -H 'authorization: Bearer zyt_...'`".to_owned(),
            Some(Err(error)) => error.to_string(),
            Some(Ok(token)) => {
                let looked = rights.look(&Asker::with(&token, false));
                let seen = looked.and_then(|looked| looked.require(Scope::CLUSTER, Role::Reader, "see the metrics"));
                return seen.err().map(|error| error.message);
            }
        };
        Some(refused)
    }

    fn failed(&self) -> Option<String> {
        self.consensus.fatal().borrow().as_ref().map(ToString::to_string)
    }

    fn unready(&self) -> Option<String> {
        let status = self.consensus.status();
        match (&status.fatal, status.write_obstacle) {
            (Some(reason), _) => Some(format!("failed: {reason}")),
            (None, obstacle) => obstacle.or_else(|| self.keys.lacks()),
        }
    }
}

type Services = (ProposeService, SyncService, QueryService, AdminService, ReplayService, BackupService, AuthService);

async fn serve_api(
    incoming: mpsc::Receiver<io::Result<ApiStream>>,
    rights: Rights,
    upgrade: Upgrade,
    (propose, sync, query, admin, replay, backup, auth): Services,
    mut stopped: watch::Receiver<bool>,
) {
    use zyflow_api::MESSAGE_BYTES_MAX;
    use zyflow_api::v1::{
        admin_server, auth_server, backup_server, checkouts_server, lookup_server, propose_server, query_server,
        replay_server, watch_server,
    };
    let propose = propose_server::ProposeServer::new(propose);
    let watch = watch_server::WatchServer::new(WatchService::new(rights.clone(), stopped.clone()));
    let checkouts = checkouts_server::CheckoutsServer::new(CheckoutsService::new(rights.clone()));
    let auth = auth_server::AuthServer::new(auth);
    let (health, health_service) = tonic_health::server::health_reporter();
    health.set_serving::<propose_server::ProposeServer<ProposeService>>().await;
    health.set_serving::<query_server::QueryServer<QueryService>>().await;
    let turns = Turns::start();
    let upgrade = Arc::new(upgrade);
    let startup = move || {
        let upgrade = Arc::clone(&upgrade);
        futures::FutureExt::boxed(async move { upgrade.wait_if_new().await })
    };
    let served = Server::builder()
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .max_concurrent_streams(4_096)
        .http2_keepalive_interval(Some(KEEP_ALIVE))
        .http2_keepalive_timeout(Some(KEEP_ALIVE_TIMEOUT))
        .layer(layer_fn(move |inner| turns.wrap(Guarded::new(inner, rights.clone()).after(startup.clone()))))
        .add_service(propose.max_decoding_message_size(MESSAGE_BYTES_MAX))
        .add_service(lookup_server::LookupServer::new(query.clone()))
        .add_service(QueryWire::new(query))
        .add_service(watch)
        .add_service(sync)
        .add_service(checkouts.max_decoding_message_size(MESSAGE_BYTES_MAX))
        .add_service(replay_server::ReplayServer::new(replay))
        .add_service(backup_server::BackupServer::new(backup))
        .add_service(admin_server::AdminServer::new(admin))
        .add_service(auth)
        .add_service(health_service)
        .add_service(reflection::builder().build_v1().expect("invariant: the build generated the descriptors"))
        .add_service(reflection::builder().build_v1alpha().expect("invariant: the build generated the descriptors"))
        .serve_with_incoming_shutdown(ReceiverStream::new(incoming).boxed(), async move {
            // An error means that the sender is gone, which is a stop too.
            let _ = stopped.wait_for(|stop| *stop).await;
        })
        .await;
    if let Err(error) = served {
        error!(error = %error_chain(&error), "the API server failed");
    }
}
