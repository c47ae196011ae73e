//! `zyflow cluster token` and `zyflow cluster join`: how a new machine becomes a member.

use std::io::Write;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};
use serde_json::json;
use tokio::time::{Instant, sleep};
use zyflow_admin::create::address;
use zyflow_admin::dev::find_zyflowd;
use zyflow_admin::join::{Addresses, JoinError, KeyPlace, Places, prepare_in};
use zyflow_admin::service::{self, FOLDER, PORTS, SERVICE_START, data_of, is_service};
use zyflow_api::v1;
use zyflow_crypto::join::{JoinToken, TokenError};
use zyflow_sdk::{Client, ClientError, Code, Failure, Profile};
use zyflow_stdx::time::rfc3339;

use super::cluster::{Admin, add};
use super::context::Context;
use super::report::{Output, Report};

/// Pause between two looks whether the new node runs.
const LOOK_PAUSE: Duration = Duration::from_millis(200);

/// How long one look may take.
const LOOK_DEADLINE: Duration = Duration::from_secs(2);

#[derive(Debug, Args)]
pub(super) struct TokenArgs {
    /// What the node may become: a learner, or a voter (which joins as a learner too, until it is promoted).
    #[arg(long, value_enum, default_value_t = JoinRole::Learner)]
    role: JoinRole,
    /// The node becomes a voter as it joins, and gets the CA's key, so that it can issue and renew certificates.
    #[arg(long, conflicts_with = "role")]
    voter: bool,
    /// With --voter: don't give it the CA's key.
    #[arg(long, requires = "voter")]
    no_ca_key: bool,
    /// How long the token is valid, for example 10m; at most a day.
    #[arg(long, value_name = "TIME", default_value = "60m", value_parser = zyflow_commands::options::duration)]
    ttl: Duration,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum JoinRole {
    Learner,
    Voter,
}

#[derive(Debug, Args)]
pub(super) struct JoinArgs {
    /// The token, from `zyflow cluster token`; - reads it from standard input.
    token: String,
    /// How others reach this machine: an address or a name. The ports are 7101 and 7201.
    #[arg(long, value_name = "HOST", required_unless_present_all = ["peer", "api"])]
    address: Option<String>,
    /// Folder for the node's files: new, empty, or from an earlier attempt with this token.
    #[arg(long, value_name = "FOLDER", default_value = FOLDER)]
    dir: PathBuf,
    /// HOST:PORT of its peer port, as the other nodes reach it.
    #[arg(long, value_name = "ADDRESS")]
    peer: Option<String>,
    /// HOST:PORT of its API, as clients reach it.
    #[arg(long, value_name = "ADDRESS")]
    api: Option<String>,
    /// IP:PORT of its metrics and health.
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:7301")]
    http: SocketAddr,
    /// File for the cluster's data key, outside the node's folder [default: in /etc/zyflow for the service, else in `keys` beside your profile].
    #[arg(long, value_name = "FILE")]
    key_file: Option<PathBuf>,
    /// How long to wait until the node was started and has caught up.
    #[arg(long, value_name = "TIME", default_value = "10m", value_parser = zyflow_commands::options::duration)]
    wait: Duration,
    /// Also start the package's systemd service.
    #[arg(long, conflicts_with = "prepare")]
    service: bool,
    /// Only make the folder ready.
    #[arg(long)]
    prepare: bool,
    /// Use the token at this node's join port, if the node that issued it is down.
    #[arg(long, value_name = "HOST:PORT")]
    via: Option<String>,
}

impl TokenArgs {
    /// For a learner.
    pub(super) fn of(ttl: Duration) -> Self {
        Self { role: JoinRole::Learner, voter: false, no_ca_key: false, ttl }
    }
}

pub(super) async fn token(context: &Context, args: &TokenArgs) -> Result<Report, Failure> {
    let client = context.client()?;
    let (role, shown) = match if args.voter { JoinRole::Voter } else { args.role } {
        JoinRole::Learner => (v1::JoinRole::Learner, "learner"),
        JoinRole::Voter => (v1::JoinRole::Voter, "voter"),
    };
    let ttl_ms = u64::try_from(args.ttl.as_millis()).ok();
    let request = v1::CreateJoinTokenRequest {
        role: role.into(),
        ttl_ms,
        promotes: args.voter,
        signs: args.voter && !args.no_ca_key,
        ..Default::default()
    };
    let made = ask_for_token(context, &client, &request).await?;
    if args.voter && !made.is_complete {
        return Err(Failure::new(Code::Upgrade, "--voter needs cluster level 5: see `zyflow cluster upgrade`"));
    }
    let item = json!({
        "node": made.node_id,
        "role": shown,
        "expires": rfc3339(made.expires_ms),
        "token": made.token,
    });
    Ok(Output::One { item, revision: None }.into())
}

/// Asks the node of `--node`, else the first that has the CA's key.
pub(super) async fn ask_for_token(
    context: &Context,
    client: &Client,
    request: &v1::CreateJoinTokenRequest,
) -> Result<v1::CreateJoinTokenResponse, Failure> {
    if request.ttl_ms.is_some_and(|ttl| Duration::from_millis(ttl) > Duration::from_hours(24)) {
        crate::context::warn("--ttl is shortened to the maximum of one day");
    }
    ask_signer(context, client, |mut admin: Admin| {
        let request = request.clone();
        async move { admin.create_join_token(request).await }
    })
    .await
}

/// The same for any call.
pub(super) async fn ask_signer<T, Fut>(
    context: &Context,
    client: &Client,
    call: impl Fn(Admin) -> Fut,
) -> Result<T, Failure>
where
    Fut: Future<Output = Result<tonic::Response<T>, tonic::Status>>,
{
    let asked: Vec<usize> = if let Some(node) = context.node()? {
        vec![node]
    } else {
        // A lost machine would take the whole deadline, so those that answer are asked first.
        let statuses = client.node_statuses(LOOK_DEADLINE).await;
        let mut nodes: Vec<_> = (0..statuses.len()).collect();
        nodes.sort_by_key(|node| statuses[*node].is_err());
        nodes
    };
    let mut last: Option<ClientError> = None;
    for node in asked {
        match client.admin(node, context.within(), &call).await {
            Ok(made) => return Ok(made),
            Err(error) if matches!(error.code(), Code::Precondition | Code::Connect) => {
                if last.as_ref().is_none_or(has_no_key) {
                    last = Some(error);
                }
            }
            Err(error) => return Err(error.into()),
        }
    }
    Err(last.map_or_else(|| Failure::new(Code::Usage, "the profile names no node"), Failure::from))
}

/// Whether a node only says that another one has the CA's key: that one's reason is the one that helps. The second text is the first release's.
fn has_no_key(error: &ClientError) -> bool {
    let said = error.to_string();
    said.contains("doesn't have the CA's key") || said.contains("has no CA key")
}

pub(super) async fn join(context: &Context, args: JoinArgs) -> Result<Report, Failure> {
    let text = if args.token == "-" { read_line()? } else { args.token.clone() };
    let mut token: JoinToken =
        text.parse().map_err(|error: TokenError| Failure::new(Code::Usage, error.to_string()))?;
    if let Some(address) = &args.via {
        token.address.clone_from(address);
    }
    let host = args.address.clone().unwrap_or_default();
    let reached = |given: &Option<String>, port: usize| given.clone().unwrap_or_else(|| address(&host, PORTS[port]));
    let addresses = Addresses { peer: reached(&args.peer, 0), api: reached(&args.api, 1), http: args.http };
    let usual = if is_service(&args.dir) { KeyPlace::File(args.dir.join("data.key")) } else { KeyPlace::Usual };
    let key = args.key_file.clone().map_or(usual, KeyPlace::File);
    let places = Places { folder: &args.dir, data: data_of(&args.dir), key };
    let end = Instant::now() + args.wait;
    let prepared = let_in(end, || prepare_in(&token, &places, &addresses, context.within())).await?;
    let config = prepared.config.display();
    let mut start = format!("zyflowd new --config {config} && zyflowd run --config {config}");
    if is_service(&args.dir) {
        SERVICE_START.clone_into(&mut start);
        ready_for_service(&args.dir)?;
    }
    if args.service {
        start_service(&args.dir)?;
    }
    let node = token.node_id;
    if args.prepare {
        let item = json!({ "node": node, "now": "prepared", "start": start });
        return Ok(Output::One { item, revision: None }.into());
    }
    let own = Profile { endpoints: vec![addresses.api.clone()], ..load(&prepared.profile)? };
    wait_for(&Client::new(&own)?, &start, args.service, end).await?;
    let within = end.saturating_duration_since(Instant::now());
    let member = v1::Member { node_id: node, peer_address: addresses.peer, api_address: addresses.api, voter: false };
    let as_node = context.elsewhere(prepared.profile, within);
    let learner = add(&as_node, member).await;
    // After an earlier attempt, the node is a member already.
    if token.role != zyflow_crypto::Role::Voter || learner.as_ref().is_err_and(|failure| failure.code != Code::Exists) {
        return learner;
    }
    match crate::cluster::promote(&as_node, node).await {
        // The token leaves the promotion to an administrator.
        Err(failure) if failure.code == Code::Denied => learner,
        voter => voter,
    }
}

fn unready(what: &str, said: &str) -> Failure {
    Failure::new(Code::File, format!("{what}: {said}; then repeat this command"))
}

/// Gives the files of a node to the service's user, and makes its data folder.
fn ready_for_service(folder: &std::path::Path) -> Result<(), Failure> {
    let file = |error: std::io::Error| {
        unready("cannot make the service's user the owner of the node's files", &error.to_string())
    };
    service::hand_over(folder).map_err(file)?;
    if data_of(folder).join("IDENTITY").exists() {
        return Ok(());
    }
    let zyflowd = find_zyflowd().map_err(|error| unready("there is no zyflowd", &error.to_string()))?;
    service::make_data(&zyflowd, folder).map_err(|said| unready("cannot create the data folder", &said))
}

/// Starts a node whose other files are there as a service.
pub(super) fn start_service(folder: &std::path::Path) -> Result<(), Failure> {
    ready_for_service(folder)?;
    service::start().map_err(|said| unready("the service can't be started", &said))
}

/// Tries again until an administrator has let this machine in, where the cluster asks for that. Says once what is waited for.
pub(super) async fn let_in<T, Fut>(end: Instant, mut attempt: impl FnMut() -> Fut) -> Result<T, Failure>
where
    Fut: Future<Output = Result<T, JoinError>>,
{
    let mut is_told = false;
    loop {
        match attempt().await {
            Err(error @ JoinError::Waits { .. }) if Instant::now() < end => {
                if !std::mem::replace(&mut is_told, true) {
                    // Where nobody reads it, the command waits all the same.
                    let _ = writeln!(std::io::stderr(), "{error}");
                }
                sleep(LOOK_PAUSE).await;
            }
            done => return done.map_err(|error| failure(&error)),
        }
    }
}

fn load(profile: &std::path::Path) -> Result<Profile, Failure> {
    Profile::load(profile).map_err(|error| ClientError::from(error).into())
}

pub(super) fn read_line() -> Result<String, Failure> {
    let mut line = String::new();
    let read = std::io::stdin().read_line(&mut line);
    read.map_err(|error| Failure::new(Code::File, format!("the token can't be read from standard input: {error}")))?;
    Ok(line)
}

/// Until the new node answers; says once what is waited for, unless it was started already.
async fn wait_for(client: &Client, start: &str, is_started: bool, end: Instant) -> Result<(), Failure> {
    let mut is_told = is_started;
    loop {
        let Err(error) = client.node_status(0, LOOK_DEADLINE).await else { return Ok(()) };
        if error.code() != Code::Connect && error.code() != Code::Timeout {
            return Err(error.into());
        }
        if Instant::now() >= end {
            let message =
                format!("the new node doesn't answer ({error}); start it with `{start}`, then repeat this command");
            return Err(Failure::new(error.code(), message));
        }
        if !std::mem::replace(&mut is_told, true) {
            let told = writeln!(
                std::io::stderr(),
                "ready; now start the node, in another terminal, while this command waits for it: {start}"
            );
            told.map_err(|error| Failure::new(Code::File, format!("standard error: {error}")))?;
        }
        sleep(LOOK_PAUSE).await;
    }
}

pub(super) fn failure(error: &JoinError) -> Failure {
    let code = match error {
        JoinError::Client(error) => error.code(),
        JoinError::Key(_) | JoinError::DataKey(_) | JoinError::Certificate(_) | JoinError::Identity { .. } => {
            Code::Certificate
        }
        JoinError::OtherKey(_) | JoinError::File { .. } | JoinError::Occupied(_) | JoinError::HasProfile(_) => {
            Code::File
        }
        JoinError::Address(_) | JoinError::OtherAddress { .. } => Code::Usage,
        JoinError::Waits { .. } => Code::Precondition,
    };
    Failure::new(code, error.to_string())
}
