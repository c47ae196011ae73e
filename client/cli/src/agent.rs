//! `zyflow agent`: keeps checkouts on a machine that isn't a node.

use std::io::Write as _;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;
use tonic::transport::Channel;
use tonic::{Response, Status};
use zyflow_agent::{self as agent, Places, connect, service};
use zyflow_api::v1::admin_client::AdminClient;
use zyflow_api::{MESSAGE_BYTES_MAX, v1};
use zyflow_platform::Signals;
use zyflow_sdk::{ClientError, Code, Failure};

use super::context::Context;
use super::report::{Output, Report};

/// How long a new agent may take until it answers.
const STARTS_WITHIN: Duration = Duration::from_secs(10);

/// The pause before it is asked again.
const ASK_AGAIN: Duration = Duration::from_millis(50);

#[derive(Debug, Subcommand)]
pub(super) enum AgentCommand {
    /// Start the sync agent now and at every login, as a user service.
    Start,
    /// Show whether the sync agent runs, which files aren't synced yet, and which nodes it can't reach.
    Status,
    /// List everyone's sync agents, with last contact and backlog. For administrators.
    List,
    /// Reconnect now, instead of waiting after repeated failures.
    ResetBreakers,
    /// Stop the sync agent until `zyflow agent start`. Your files stay as they are.
    Stop,
    /// Stop the sync agent, and remove its service and state. Your files stay as they are.
    Uninstall,
    /// Run the sync agent in this terminal until Ctrl-C.
    Run(RunArgs),
}

#[derive(Debug, Args)]
pub(super) struct RunArgs {
    /// Folder for the sync state [default: ~/.local/state/zyflow/CLUSTER].
    #[arg(long, value_name = "FOLDER")]
    state: Option<PathBuf>,
}

pub(super) async fn run(context: &Context, command: AgentCommand) -> Result<Report, Failure> {
    match command {
        AgentCommand::Start => start(context).await,
        AgentCommand::List => crate::checkout::health::workstations(context).await,
        AgentCommand::Status => status(context).await,
        AgentCommand::ResetBreakers => reset_breakers(context).await,
        AgentCommand::Stop => stop(context).await,
        AgentCommand::Uninstall => uninstall(context).await,
        AgentCommand::Run(args) => here(context, args).await,
    }
}

/// Where the agent of the profile has its files.
fn places(context: &Context) -> Result<Places, Failure> {
    let path = context.profile_path()?;
    let absolute =
        std::path::absolute(&path).map_err(|error| Failure::new(Code::File, format!("{}: {error}", path.display())))?;
    Ok(Places::try_of(&absolute, &context.profile()?.cluster)?)
}

/// The agent of this machine, if it runs.
pub(super) async fn running(context: &Context) -> Result<Option<Channel>, Failure> {
    Ok(connect(&places(context)?.socket).await?)
}

/// Asks the agent something that nodes are asked too.
pub(super) async fn ask<T, F, Fut>(channel: &Channel, within: Duration, call: F) -> Result<T, ClientError>
where
    F: FnOnce(AdminClient<Channel>) -> Fut,
    Fut: Future<Output = Result<Response<T>, Status>>,
{
    let admin = AdminClient::new(channel.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX);
    match timeout(within, call(admin)).await {
        Ok(answer) => {
            answer.map(Response::into_inner).map_err(|status| zyflow_sdk::channel::status_error("the agent", &status))
        }
        Err(_elapsed) => Err(ClientError::Deadline { waited: within, last: None, may_apply: true }),
    }
}

async fn here(context: &Context, args: RunArgs) -> Result<Report, Failure> {
    let mut places = places(context)?;
    if let Some(state) = args.state {
        let state = std::path::absolute(&state).map_err(|error| Failure::new(Code::File, error.to_string()))?;
        places = Places { socket: state.join("agent.sock"), state, ..places };
    }
    let stop = CancellationToken::new();
    let failed = |error: std::io::Error| Failure::new(Code::File, format!("cannot handle signals: {error}"));
    let mut signals = Signals::new().map_err(failed)?;
    let told = stop.clone();
    tokio::spawn(async move {
        signals.any().await;
        told.cancel();
    });
    agent::run(places, stop).await?;
    Ok(Output::One { item: json!({ "agent": "stopped" }), revision: None }.into())
}

async fn start(context: &Context) -> Result<Report, Failure> {
    ensure(context).await?;
    status(context).await
}

/// Starts the agent, if it doesn't run.
pub(super) async fn ensure(context: &Context) -> Result<(), Failure> {
    let (places, cluster) = (places(context)?, context.profile()?.cluster);
    if connect(&places.socket).await?.is_none() {
        if let Err(reason) = service::start(&places, &cluster) {
            service::start_for_now(&places).map_err(|error| Failure::new(Code::File, error))?;
            // A courtesy: a closed stderr changes nothing.
            let _ = writeln!(
                std::io::stderr(),
                "the sync agent runs only until this machine restarts, because it can't be installed as a user service ({reason})"
            );
        }
        let end = Instant::now() + STARTS_WITHIN;
        while connect(&places.socket).await?.is_none() {
            if Instant::now() >= end {
                let message = format!("the sync agent isn't responding: see {}", service::log_of(&places, &cluster));
                return Err(Failure::new(Code::Precondition, message));
            }
            sleep(ASK_AGAIN).await;
        }
    }
    Ok(())
}

/// The agent of this machine, which has to run.
async fn required(context: &Context) -> Result<Channel, Failure> {
    let message = "no sync agent is running for this profile: start it with `zyflow agent start`";
    running(context).await?.ok_or_else(|| Failure::new(Code::Precondition, message))
}

async fn status(context: &Context) -> Result<Report, Failure> {
    let channel = required(context).await?;
    let request = v1::CheckoutStatusRequest { path: None };
    let status =
        ask(&channel, context.within(), |mut admin| async move { admin.checkout_status(request).await }).await?;
    let breakers = breakers(context, &channel).await?;
    let by_node: Value = breakers.iter().map(|breaker| (breaker.service.clone(), breaker.state.clone())).collect();
    let mut items = Vec::new();
    for item in &status.checkouts {
        let Some(found) = &item.checkout else { continue };
        let waiting = item.files.iter().filter(|file| file.state() != v1::FileState::Synced);
        let waiting: Vec<String> = waiting.map(|file| format!("{}: {}", file.path, file.reason)).collect();
        let state = match (&found.stopped, &found.offline, &found.paused) {
            (None, None, None) if waiting.is_empty() => "in sync".to_owned(),
            (None, None, None) => waiting.join("; "),
            (_, Some(offline), _) => format!("offline: {offline}"),
            (Some(reason), None, _) | (None, None, Some(reason)) => reason.clone(),
        };
        let state = [&[state], &found.notes[..]].concat().join("; ");
        items.push(json!({
            "path": found.path,
            "project": found.project,
            "synced": found.synced,
            "unsynced": found.unsynced + found.parked,
            "state": state,
            "breakers": by_node,
        }));
    }
    for v1::Breaker { service: node, state } in breakers.iter().filter(|breaker| breaker.state != "closed") {
        context.remark(&format!(
            "node {node}: the last connection failed, so its circuit breaker is {state}; `zyflow agent reset-breakers` retries now"
        ));
    }
    let columns = &["path", "project", "synced", "unsynced", "state"];
    Ok(Output::List { columns, items, revision: None }.into())
}

/// The breaker of each node. An agent of an older release that still runs knows no such call, and has none.
async fn breakers(context: &Context, channel: &Channel) -> Result<Vec<v1::Breaker>, ClientError> {
    let call = |mut admin: AdminClient<Channel>| async move { admin.node_status(v1::NodeStatusRequest {}).await };
    match ask(channel, context.within(), call).await {
        Err(error) if error.code() == Code::Invalid => Ok(Vec::new()),
        answer => answer.map(|status| status.breakers),
    }
}

async fn reset_breakers(context: &Context) -> Result<Report, Failure> {
    let call = |mut admin: AdminClient<Channel>| async move { admin.reset_breakers(v1::ResetBreakersRequest {}).await };
    let before = ask(&required(context).await?, context.within(), call).await?.breakers;
    let items = before.iter().map(|was| json!({ "endpoint": was.service, "was": was.state })).collect();
    Ok(Output::List { columns: &["endpoint", "was"], items, revision: None }.into())
}

async fn stop(context: &Context) -> Result<Report, Failure> {
    let places = places(context)?;
    service::stop(&context.profile()?.cluster).map_err(|reason| unstopped(&reason))?;
    agent::end(&places).await?;
    Ok(Output::One { item: json!({ "agent": "stopped", "files": "as they are" }), revision: None }.into())
}

async fn uninstall(context: &Context) -> Result<Report, Failure> {
    let places = places(context)?;
    context.confirm("Stop syncing this machine's folders and delete the sync state? Your files stay.")?;
    service::uninstall(&context.profile()?.cluster).map_err(|reason| unstopped(&reason))?;
    agent::end(&places).await?;
    agent::forget(&places)?;
    Ok(Output::One { item: json!({ "agent": "removed", "files": "as they are" }), revision: None }.into())
}

/// Replaces the profile, and restarts the agent with its old state. After a failure, it can be repeated.
pub(super) async fn reattach(context: &Context, new: &zyflow_sdk::Profile) -> Result<(), Failure> {
    let before = places(context)?;
    let after = Places::of(&before.profile, &new.cluster);
    service::uninstall(&context.profile()?.cluster).map_err(|reason| unstopped(&reason))?;
    agent::end(&before).await?;
    agent::move_state(&before, &after)?;
    zyflow_admin::invited::replace(&before.profile, new).map_err(|error| crate::join::failure(&error))?;
    if after.bindings().is_empty() { Ok(()) } else { ensure(context).await }
}

fn unstopped(reason: &str) -> Failure {
    Failure::new(Code::Precondition, format!("cannot stop the sync agent's service: {reason}"))
}
