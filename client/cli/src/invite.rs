//! `zyflow invite` and `zyflow join`: how people come to a cluster.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, ValueEnum};
use serde_json::json;
use tokio::time::Instant;
use zyflow_admin::invited::{accept, accept_again};
use zyflow_api::v1;
use zyflow_api::v1::auth_client::AuthClient;
use zyflow_crypto::join::{Invitation, JoinToken, TokenError};
use zyflow_machine::record::CLIENTS;
use zyflow_ops::resolve;
use zyflow_sdk::{Client, Code, Failure};
use zyflow_stdx::time::rfc3339;

use super::admin::everybodys_role;
use super::context::Context;
use super::join::{self, TokenArgs};
use super::report::{Output, Report};
use super::{agent, checkout};
use crate::checkout::consent::Consent;

#[derive(Debug, Args)]
pub(super) struct InviteArgs {
    /// Name of the person: letters, digits and . _ -.
    #[arg(required_unless_present_any = ["as_node", "waiting", "approve"])]
    name: Option<String>,
    /// Show who has used a link or token and waits for approval; for clusters with `approve = true` in section [join].
    #[arg(long, conflicts_with_all = ["name", "as_node", "role", "approve"])]
    waiting: bool,
    /// Approve the person or node with this name, as --waiting shows it.
    #[arg(long, value_name = "WHO", conflicts_with_all = ["name", "as_node", "role"])]
    approve: Option<String>,
    /// Give them exactly this role, in --project or in all projects.
    #[arg(long, value_enum, conflicts_with = "as_node")]
    role: Option<RoleArg>,
    /// Give the role only in this project.
    #[arg(long, value_name = "NAME", requires = "role")]
    project: Option<String>,
    /// Create a token for a new node instead, like `zyflow cluster token`.
    #[arg(long, conflicts_with = "name")]
    as_node: bool,
    /// How long the link is valid, for example 10m; at most a day.
    #[arg(long, value_name = "TIME", default_value = "60m", value_parser = zyflow_commands::options::duration)]
    ttl: Duration,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum RoleArg {
    Reader,
    Member,
    Admin,
}

#[derive(Debug, Args)]
pub(super) struct JoinArgs {
    /// The link that `zyflow invite` printed; - reads it from standard input.
    link: String,
    /// A folder to sync; starts this machine's sync agent.
    path: Option<PathBuf>,
    /// The project to sync the folder with [default: the only one that you may see].
    #[arg(long, value_name = "NAME", requires = "path")]
    project: Option<String>,
    /// How long to wait for an administrator's approval, if the cluster requires one.
    #[arg(long, value_name = "TIME", default_value = "10m", value_parser = zyflow_commands::options::duration)]
    wait: Duration,
    /// Replace this machine's certificate and keep its checkouts and merge bases: after a restore, or a revocation.
    #[arg(long, conflicts_with = "path")]
    reattach: bool,
    /// Use the link at this node's join port, if the node that issued it is down.
    #[arg(long, value_name = "HOST:PORT")]
    via: Option<String>,
    #[command(flatten)]
    consent: Consent,
}

pub(super) async fn invite(context: &Context, args: InviteArgs) -> Result<Report, Failure> {
    if args.waiting || args.approve.is_some() {
        return waiting(context, args.approve.unwrap_or_default()).await;
    }
    let Some(name) = args.name else { return join::token(context, &TokenArgs::of(args.ttl)).await };
    let client = context.client()?;
    let project = match &args.project {
        Some(project) => Some(resolve::project(&client, context.read_now(), project).await?.value.id.to_u64()),
        None => None,
    };
    let role = args.role.map(|role| match role {
        RoleArg::Reader => v1::Role::Reader,
        RoleArg::Member => v1::Role::Member,
        RoleArg::Admin => v1::Role::Admin,
    });
    let request = v1::CreateJoinTokenRequest {
        role: v1::JoinRole::Unspecified.into(),
        ttl_ms: u64::try_from(args.ttl.as_millis()).ok(),
        person: name.clone(),
        grant: role.map(Into::into),
        project,
        ..Default::default()
    };
    let made = join::ask_for_token(context, &client, &request).await?;
    if !Invitation::is_meant(&made.token) {
        let message = "the node with the CA's key runs an older release, which can only invite nodes: update it first";
        return Err(Failure::new(Code::Precondition, message));
    }
    // Below level 5, the invitation can't carry the role.
    if let Some(role) = role.filter(|_| !made.is_complete) {
        let request = v1::GrantPermissionRequest { name: name.clone(), project, role: role.into() };
        client
            .auth(context.within(), |mut auth| {
                let request = request.clone();
                async move { auth.grant_permission(request).await }
            })
            .await?;
    }
    let mut item = json!({
        "name": name,
        "expires": rfc3339(made.expires_ms),
        "then": format!("zyflow join {}", made.token),
    });
    let mut notes = Vec::new();
    if made.adds_device {
        notes.push(format!("{name} exists already, so this link adds a device with all their permissions"));
    }
    let is_limited = project.is_some() || role == Some(v1::Role::Reader);
    if is_limited && !made.is_restricted && may_all_change(context, &client).await {
        notes.push(format!(
            "{name} may still change all projects through the group `clients`: `zyflow auth revoke clients` ends that"
        ));
    }
    if !notes.is_empty() {
        context.note(&mut item, &notes.join("; "));
    }
    Ok(Output::One { item, revision: None }.into())
}

/// Whether everybody with a certificate may change all projects. Somebody who can't find out isn't told.
async fn may_all_change(context: &Context, client: &Client) -> bool {
    let ask = |mut auth: AuthClient<_>| async move {
        auth.list_rights(v1::ListRightsRequest { name: Some(CLIENTS.to_owned()), after: String::new() }).await
    };
    let listed = client.auth(context.within(), ask).await;
    listed.is_ok_and(|listed| everybodys_role(&listed).is_some_and(|role| role != v1::Role::Reader))
}

/// Who waits to be let in; after somebody was, where there is a name.
async fn waiting(context: &Context, name: String) -> Result<Report, Failure> {
    let client = context.client()?;
    let answer = join::ask_signer(context, &client, |mut admin| {
        let request = v1::ApproveJoinRequest { name: name.clone() };
        async move { admin.approve_join(request).await }
    });
    let items = answer.await?.waiting.into_iter().map(|waiting| json!({ "name": waiting.name, "key": waiting.key }));
    let items: Vec<_> = items.collect();
    if items.is_empty() {
        context.remark("nobody is waiting");
    }
    Ok(Output::List { columns: &["name", "key"], items, revision: None }.into())
}

pub(super) async fn accept_link(context: &Context, args: JoinArgs) -> Result<Report, Failure> {
    let text = if args.link == "-" { join::read_line()? } else { args.link };
    if text.parse::<JoinToken>().is_ok() {
        let message = "this token is for a new node, not for a person: use it with `zyflow cluster join TOKEN --dir FOLDER --peer HOST:PORT \
                       --api HOST:PORT`";
        return Err(Failure::new(Code::Usage, message));
    }
    let mut invitation: Invitation =
        text.parse().map_err(|error: TokenError| Failure::new(Code::Usage, error.to_string()))?;
    if let Some(address) = args.via {
        invitation.address = address;
    }
    let path = context.profile_path()?;
    let end = Instant::now() + args.wait;
    let made = if args.reattach {
        context.profile()?;
        let made = join::let_in(end, || accept_again(&invitation, &path, context.within())).await?;
        agent::reattach(context, &made).await?;
        made
    } else {
        join::let_in(end, || accept(&invitation, &path, context.within())).await?
    };
    let mut item = json!({
        "name": invitation.name,
        "cluster": made.cluster,
        "profile": path.display().to_string(),
        "then": "zyflow task list",
    });
    let mut failure = None;
    if let Some(folder) = args.path {
        let joined = context.elsewhere(path, context.within());
        match sync(&joined, folder, args.project, args.consent).await {
            Ok(report) => {
                if let Output::One { item: bound, .. } = report.output {
                    item["checkout"] = bound["path"].clone();
                    item["project"] = bound["project"].clone();
                    item["notes"] = bound["notes"].clone();
                }
                failure = report.failure;
            }
            Err(error) => {
                let message = format!("you have joined the cluster, but the folder isn't synced: {}", error.message);
                failure = Some(Failure::new(error.code, message));
            }
        }
    }
    Ok(Report { output: Output::One { item, revision: None }, failure })
}

/// Starts the agent, and has it keep a folder.
async fn sync(
    context: &Context,
    folder: PathBuf,
    project: Option<String>,
    consent: Consent,
) -> Result<Report, Failure> {
    let project = match project {
        Some(project) => project,
        None => only_project(context, &folder).await?,
    };
    agent::ensure(context).await?;
    checkout::add_here(context, folder, project, consent).await
}

async fn only_project(context: &Context, folder: &Path) -> Result<String, Failure> {
    let projects = context.client()?.projects(context.read()).await?.value;
    let mut names: Vec<String> = projects.into_iter().map(|row| row.record.name).collect();
    let (only, others) = (names.pop(), names);
    let add = format!("`zyflow agent start`, then `zyflow checkout add {} --project NAME`", folder.display());
    match only {
        Some(only) if others.is_empty() => Ok(only),
        Some(last) => {
            let message =
                format!("there are several projects, {} and {last}: choose one with {add}", others.join(", "));
            Err(Failure::new(Code::Usage, message))
        }
        None => {
            let message = format!("there is no project yet that you may see: once there is one, run {add}");
            Err(Failure::new(Code::NotFound, message))
        }
    }
}
