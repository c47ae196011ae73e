//! The Join service, on a port of its own: certificates for nodes that have a token and nothing else.
//!
//! Whoever calls may be anybody. So: one small call, few connections at a time, none for long, whatever it does or doesn't do, and no word
//! about which part of a token is wrong.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use tokio::net::TcpListener;
use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, watch};
use tokio::time::{Instant, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Server;
use tonic::{Request, Response, Status};
use tracing::{error, info, warn};
use zyflow_api::ApiError;
use zyflow_api::v1::join_server::{Join, JoinServer};
use zyflow_api::v1::{self, ErrorCode};
use zyflow_crypto::holder::identity_of_person;
use zyflow_crypto::join::{AuthorityError, Request as SigningRequest};
use zyflow_crypto::tls::HANDSHAKE_DEADLINE;
use zyflow_crypto::{Acceptor, Holder, Identity, Lineage, Role, key_text};
use zyflow_machine::record::{Credential, Grant};
use zyflow_raft::{Consensus, Consistency};
use zyflow_stdx::error_chain;

use crate::api_error::read_error;
use crate::auth::accounts::{Accounts, Update};
use crate::auth::{denied, revoked};
use crate::config::Config;
use crate::grpc::invitations::{check_invitable, now};
use crate::grpc::members::Members;
use crate::pki::data_keys::Keys;
use crate::pki::{credentials, issuer::Issuer};
use crate::transport::stream::{ApiStream, next_connection};

/// Handshakes and calls at one time: a person lets in one machine after the other.
const CONNECTIONS_MAX: usize = 16;

/// How long a caller may take for each part. Together they are how long a connection that says nothing can hold its turn.
#[derive(Clone, Copy, Debug)]
pub struct Patience {
    /// For its TLS handshake.
    pub handshake: Duration,
    /// For a call.
    pub call: Duration,
    /// For everything after the handshake.
    pub connection: Duration,
}

impl Default for Patience {
    fn default() -> Self {
        Self {
            handshake: HANDSHAKE_DEADLINE,
            call: Duration::from_secs(10),
            // More than a call, so that one which doesn't begin at once has its time.
            connection: Duration::from_secs(15),
        }
    }
}

/// How long a call waits until this node knows all that was acknowledged: an election, and less than a call may take.
const BARRIER_TIMEOUT: Duration = Duration::from_secs(5);

/// Largest request: a certificate request has half a KiB.
const REQUEST_BYTES_MAX: usize = 8 << 10;

/// The longest host name that Linux allows.
const MACHINE_CHARS_MAX: usize = 64;

/// A connection holds its turn until it is gone.
type JoinStream = ApiStream<Arc<OwnedSemaphorePermit>>;

/// The service.
pub struct JoinService {
    issuer: Arc<Issuer>,
    accounts: Accounts,
    members: Members,
    config: Config,
    lineage: Lineage,
    keys: Arc<Keys>,
    files: Handle,
    patience: Patience,
}

impl JoinService {
    /// Answers for this node; works on files where `files` says.
    #[must_use]
    pub fn new(
        issuer: Arc<Issuer>,
        accounts: Accounts,
        (config, lineage): (&Config, Lineage),
        keys: Arc<Keys>,
        files: Handle,
    ) -> Self {
        let members = Members::new(config, accounts.rights.consensus().clone());
        let patience = Patience::default();
        Self { issuer, accounts, members, config: config.clone(), lineage, keys, files, patience }
    }

    /// With other patience than usual.
    #[must_use]
    pub fn with_patience(self, patience: Patience) -> Self {
        Self { patience, ..self }
    }

    /// Exchanges an invitation or a node token for a certificate.
    async fn exchange(&self, request: v1::RedeemRequest) -> Result<v1::RedeemResponse, ApiError> {
        let signing = SigningRequest::parse(&request.request).map_err(|error| told(&error))?;
        let (key, cluster) = (hex::encode(signing.key_hash()), self.config.node.cluster.clone());
        let person = identity_of_person(&cluster, &request.name);
        let name = if person.is_some() { request.name.clone() } else { format!("node-{}", request.node_id) };
        let credential = Box::pin(self.bind(&name, &key, &request)).await?;
        if !credential.is_approved {
            return Ok(v1::RedeemResponse { waits: credentials::short(&key), cluster, ..Default::default() });
        }
        let role = if credential.grant == Grant::Learner { Role::Learner } else { Role::Voter };
        let node = Identity { cluster: cluster.clone(), role, node_id: request.node_id };
        let (lineage, members) = (self.lineage.to_string(), self.members.all());
        let mut response = v1::RedeemResponse { cluster, lineage, members, ..Default::default() };
        let (issuer, data_key) = (Arc::clone(&self.issuer), self.keys.active());
        let issue = move || -> Result<_, Box<dyn std::error::Error>> {
            response.authorities = std::fs::read_to_string(&issuer.ca)?;
            if let Some(person) = person {
                response.certificate = issuer.authority()?.certify_person(signing, &person, &name)?;
            } else {
                response.certificate = issuer.authority()?.certify(signing, &node)?;
                response.data_key = key_text(&data_key).to_string();
            }
            if matches!(credential.grant, Grant::Voter { signs: true, .. }) {
                (response.ca_key, response.approve) =
                    (std::fs::read_to_string(&issuer.config.ca_key)?, issuer.config.approve);
            }
            info!(name, "a certificate was issued");
            Ok(response)
        };
        self.on_files(move || issue().map_err(|error| internal(&*error))).await
    }

    /// Binds the credential to `key` before anything is signed, so that no other key can redeem it.
    async fn bind(&self, name: &str, key: &str, request: &v1::RedeemRequest) -> Result<Credential, ApiError> {
        let (rights, node) = (&self.accounts.rights, credentials::node_id(name));
        // A repeated request needs no quorum, so this may fail.
        let members = match node {
            Some(_) => ids_used(rights.consensus(), Instant::now() + BARRIER_TIMEOUT).await,
            None => Ok(BTreeSet::new()),
        };
        let plan = || {
            let mut account = self.accounts.get(name)?;
            let credential = credentials::redeemable(&mut account, &request.secret, key, now())?;
            check_invitable(self.accounts.principal(name)?.as_ref())?;
            if !credential.is_approved && rights.is_removed(&credential.issuer) {
                return Err(denied(format!(
                    "{}, who created this link or token, was removed: ask for a new one",
                    credential.issuer
                )));
            }
            if let Some(node) = node.filter(|_| credential.key.is_none())
                && members.clone()?.contains(&node)
            {
                let message =
                    format!("node {node} is or was a member already: create a new token with `zyflow cluster token`");
                return Err(ApiError::new(ErrorCode::Exists, message));
            }
            if credential.key.replace(key.to_owned()).is_none() {
                credential.machine =
                    request.machine.chars().filter(|letter| !letter.is_control()).take(MACHINE_CHARS_MAX).collect();
            }
            credential.is_approved |= !self.issuer.config.approve;
            Ok(Update { result: credential.clone(), account, rights: Vec::new() })
        };
        self.accounts.update(name, plan).await
    }

    async fn on_files<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> Result<T, ApiError> + Send + 'static,
    ) -> Result<T, ApiError> {
        let done = self.files.spawn_blocking(work).await;
        done.map_err(|error| ApiError::new(ErrorCode::NodeFailed, error.to_string()))?
    }
}

/// The ids that members have or had, as far as everything that was acknowledged goes.
pub(crate) async fn ids_used(consensus: &Consensus, deadline: Instant) -> Result<BTreeSet<u64>, ApiError> {
    let barrier = consensus.read_barrier(Consistency::Linearizable, deadline).await;
    barrier.map_err(|error| read_error(&error))?;
    let status = consensus.status();
    Ok(status.voters.into_keys().chain(status.learners.into_keys()).chain(status.removed).collect())
}

/// The error for an unauthenticated caller.
fn told(error: &AuthorityError) -> ApiError {
    if let AuthorityError::Request(_) = error {
        ApiError::new(ErrorCode::Precondition, error.to_string())
    } else {
        internal(error)
    }
}

/// Details of this node's files and keys go only to its log.
fn internal(error: &(dyn std::error::Error + 'static)) -> ApiError {
    warn!(error = %error_chain(error), "cannot issue a certificate");
    ApiError::new(ErrorCode::Precondition, "this node can't issue a certificate now: see its log")
}

#[tonic::async_trait]
impl Join for JoinService {
    async fn redeem(&self, request: Request<v1::RedeemRequest>) -> Result<Response<v1::RedeemResponse>, Status> {
        let exchanged = self.exchange(request.into_inner()).await;
        Ok(Response::new(exchanged.inspect_err(|error| warn!(%error, "a join token was refused"))?))
    }

    async fn renew(&self, request: Request<v1::RenewRequest>) -> Result<Response<v1::RenewResponse>, Status> {
        let v1::RenewRequest { certificate, request } = request.into_inner();
        let (issuer, accounts) = (Arc::clone(&self.issuer), self.accounts.clone());
        let renewing = self.on_files(move || renewed(&issuer, &accounts, &certificate, &request));
        Ok(Response::new(v1::RenewResponse { certificate: renewing.await? }))
    }
}

/// Renews a certificate, and returns it in PEM. Blocks on files.
///
/// It reads only this node's state: if the certificates of all nodes have expired, there is no quorum to ask.
pub(crate) fn renewed(
    issuer: &Issuer,
    accounts: &Accounts,
    certificate: &[u8],
    request: &[u8],
) -> Result<String, ApiError> {
    let renew = || {
        let authority = issuer.authority().map_err(|error| told(&error))?;
        let renewal = authority.check_renewal(certificate, request).map_err(|error| told(&error))?;
        let Holder { identity, name, key } = renewal.holder().clone();
        let has_left =
            identity.role.is_node() && accounts.rights.consensus().status().removed.contains(&identity.node_id);
        if has_left || accounts.principal(&name)?.is_some_and(|principal| principal.is_removed) {
            return Err(denied(format!("{name} was removed from the cluster")));
        }
        if accounts.get(&name)?.refuses(&hex::encode(key)) {
            return Err(revoked(&name));
        }
        let renewed = authority.renew(renewal).map_err(|error| told(&error))?;
        info!(name, "a certificate was renewed");
        Ok(renewed)
    };
    renew().inspect_err(|error| warn!(%error, "a certificate wasn't renewed"))
}

async fn accept(
    listener: TcpListener,
    acceptor: Acceptor,
    handshake: Duration,
    tx: mpsc::Sender<std::io::Result<JoinStream>>,
) {
    let turns = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    loop {
        // Whoever comes when there are many waits in the kernel's queue.
        let Ok(turn) = Arc::clone(&turns).acquire_owned().await else { return };
        let Some((connection, address)) = next_connection(&listener, &tx).await else { return };
        let (acceptor, tx) = (acceptor.clone(), tx.clone());
        tokio::spawn(async move {
            match timeout(handshake, acceptor.accept_unknown(connection)).await {
                // A closed channel means that the server is stopping.
                Ok(Ok(stream)) => drop(tx.send(Ok(JoinStream::new(stream, Arc::new(turn)))).await),
                Ok(Err(error)) => warn!(%address, error = %error_chain(&error), "a node that joins was refused"),
                Err(_elapsed) => warn!(%address, "a node that joins didn't finish its handshake"),
            }
        });
    }
}

/// Serves the port until the node stops.
pub async fn serve(
    listener: TcpListener,
    acceptor: Acceptor,
    service: JoinService,
    mut stopped: watch::Receiver<bool>,
) {
    let (tx, rx) = mpsc::channel(CONNECTIONS_MAX);
    let Patience { handshake, call, connection } = service.patience;
    tokio::spawn(accept(listener, acceptor, handshake, tx));
    let served = Server::builder()
        .timeout(call)
        .max_connection_age(connection)
        // Without it, a connection that is too old is asked to end and stays until it does; a stranger need not.
        .max_connection_age_grace(Duration::ZERO)
        .concurrency_limit_per_connection(1)
        .max_concurrent_streams(1)
        .add_service(JoinServer::new(service).max_decoding_message_size(REQUEST_BYTES_MAX))
        .serve_with_incoming_shutdown(ReceiverStream::new(rx).boxed(), async move {
            // An error means that the sender is gone, which is a stop too.
            let _ = stopped.wait_for(|stop| *stop).await;
        })
        .await;
    if let Err(error) = served {
        error!(error = %error_chain(&error), "the join server failed");
    }
}
