//! `zyflow checkout`: folders on this machine, kept by its agent or by a node, and those of other nodes.
//!
//! `list` and `status` ask the agent of this machine and every endpoint of the profile, `add` the agent, else the node that runs here, and the
//! others whoever has the folder. `--node` names one node.

pub(crate) mod consent;
pub(crate) mod health;
mod mode;

use std::fmt;
use std::io::{IsTerminal as _, Write as _};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use clap::{Args, Subcommand, ValueEnum};
use futures::future::OptionFuture;
use serde_json::{Value, json};
use tonic::transport::Channel;
use tonic::{Response, Status};
use zyflow_api::v1;
use zyflow_api::v1::admin_client::AdminClient;
use zyflow_checkout::beneath::Root;
use zyflow_ops::resolve::Scope;
use zyflow_sdk::{Client, ClientError, Code, Failure};
use zyflow_stdx::time::rfc3339;
use zyflow_supervisor::ask_disk;

use self::consent::Consent;
use super::context::Context;
use super::report::{Output, Report};
use super::{agent, checkout_preview};
use crate::overwritten;

/// How often the progress of a first sync is asked for.
const FOLLOW_INTERVAL: Duration = Duration::from_millis(250);

/// A first sync that doesn't move for this long isn't followed any more: files may wait for their people.
const STILL_MAX: Duration = Duration::from_secs(5);

/// How long a new checkout is waited for, so that what stands in its way can be told at once.
const FIRST_LOOK_MAX: Duration = Duration::from_secs(5);

/// The pause before it is looked at again.
const FIRST_LOOK_AGAIN: Duration = Duration::from_millis(50);

/// Folders that hold those of others.
const SYSTEM_FOLDERS: [&str; 6] = ["/", "/home", "/opt", "/run", "/var", "/var/lib"];

/// Folders in which nobody has projects.
const SYSTEM_TREES: [&str; 11] =
    ["/bin", "/boot", "/dev", "/etc", "/lib", "/lib32", "/lib64", "/proc", "/sbin", "/sys", "/usr"];

/// Whoever keeps a checkout.
#[derive(Clone, Debug)]
pub(super) enum Keeper {
    /// The agent of this machine.
    Agent(Channel),
    /// A node: its endpoint in the profile, counted from 0.
    Node(usize),
}

impl Keeper {
    async fn ask<T, F, Fut>(&self, context: &Context, client: &Client, call: F) -> Result<T, ClientError>
    where
        F: FnOnce(AdminClient<Channel>) -> Fut,
        Fut: Future<Output = Result<Response<T>, Status>>,
    {
        match self {
            Self::Node(node) => client.admin(*node, context.within(), call).await,
            Self::Agent(channel) => agent::ask(channel, context.within(), call).await,
        }
    }

    fn shown(&self) -> Value {
        match self {
            Self::Agent(_) => "agent".into(),
            Self::Node(node) => (node + 1).into(),
        }
    }
}

impl fmt::Display for Keeper {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Agent(_) => out.write_str("this machine"),
            Self::Node(node) => write!(out, "node {}", node + 1),
        }
    }
}

#[derive(Debug, Subcommand)]
pub(super) enum CheckoutCommand {
    /// Keep the task files of a folder in sync with a project. Outside the node's `checkouts.roots` this needs an administrator's certificate.
    Add(AddArgs),
    /// Agree to sync the files that match the project's current patterns and are not Markdown.
    Allow(PathArgs),
    /// Adopt live sync in steps, or step back: observe, mirror, both. Checks that the step is safe, and creates a
    /// rollback point first.
    Mode(mode::ModeArgs),
    /// List the checkouts of all nodes.
    List,
    /// Show for each file whether it is in sync, and if not, why.
    Status {
        /// Show only this checkout.
        path: Option<PathBuf>,
    },
    /// Stop syncing a checkout until `zyflow checkout resume`.
    Pause(PathArgs),
    /// Sync a paused checkout again.
    Resume(PathArgs),
    /// Read every file of a checkout again.
    Rescan(RescanArgs),
    /// Stop syncing a folder; its files stay.
    Remove(PathArgs),
}

#[derive(Debug, Args)]
pub(super) struct AddArgs {
    /// The folder.
    path: PathBuf,
    /// The project to sync it with.
    #[arg(long, value_name = "NAME")]
    project: String,
    /// Which text to use for files that differ from the cluster's when the folder is added.
    #[arg(long, value_enum)]
    take: Option<TakeArg>,
    /// When the edits of others may be written into files [default: clean].
    #[arg(long, value_enum)]
    write: Option<WriteArg>,
    /// How its files write the status of tasks, for example kiro or kiro,~=blocked [default: as the project says, otherwise detected for each
    /// file].
    #[arg(long, value_name = "DIALECT[,MARK=STATUS..]")]
    dialect: Option<zyflow_spec::Convention>,
    /// Only show what would happen to each file; reads the folder on this machine.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    consent: Consent,
}

#[derive(Debug, Args)]
pub(super) struct PathArgs {
    /// The folder.
    path: PathBuf,
}

#[derive(Debug, Args)]
pub(super) struct RescanArgs {
    #[command(flatten)]
    which: PathArgs,
    /// Also delete, in every checkout, the files that are missing here. Many deletions at once wait for this.
    #[arg(long)]
    confirm_deletions: bool,
    /// Which text to use for files that differ from the cluster's and were never synced.
    #[arg(long, value_enum)]
    take: Option<TakeArg>,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum TakeArg {
    /// The cluster's text.
    Cluster,
    /// The folder's text.
    Local,
    /// Both texts merged; where they contradict each other, a conflict is recorded.
    Merge,
}

impl From<TakeArg> for v1::Take {
    fn from(take: TakeArg) -> Self {
        match take {
            TakeArg::Cluster => Self::Cluster,
            TakeArg::Local => Self::Local,
            TakeArg::Merge => Self::Merge,
        }
    }
}

impl From<TakeArg> for zyflow_checkout::Take {
    fn from(take: TakeArg) -> Self {
        match take {
            TakeArg::Cluster => Self::Cluster,
            TakeArg::Local => Self::Local,
            TakeArg::Merge => Self::Merge,
        }
    }
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum WriteArg {
    /// Never; edits in the folder are still sent.
    Off,
    /// Always, except into a tracked file that has your uncommitted edits.
    Clean,
    /// Always.
    Always,
}

pub(super) async fn run(context: &Context, command: CheckoutCommand) -> Result<Report, Failure> {
    let client = context.client()?;
    match command {
        CheckoutCommand::Add(args) => add(context, &client, args).await,
        CheckoutCommand::Mode(args) => Box::pin(mode::run(context, &client, args)).await,
        CheckoutCommand::Allow(args) => consent::allow(context, &client, &bound_folder(args.path).await).await,
        CheckoutCommand::List => list(context, &client).await,
        CheckoutCommand::Status { path } => status(context, &client, path).await,
        CheckoutCommand::Pause(args) => {
            let (node, path) = owner(context, &client, &bound_folder(args.path).await).await?;
            let request = v1::CheckoutPauseRequest { path: path.clone() };
            let call = |mut admin: AdminClient<_>| async move { admin.checkout_pause(request).await };
            node.ask(context, &client, call).await?;
            Ok(done(&node, &path, "paused"))
        }
        CheckoutCommand::Resume(args) => {
            let (node, path) = owner(context, &client, &bound_folder(args.path).await).await?;
            let request = v1::CheckoutResumeRequest { path: path.clone() };
            let call = |mut admin: AdminClient<_>| async move { admin.checkout_resume(request).await };
            let answer = node.ask(context, &client, call).await?;
            Ok(looked(&node, &path, "resumed", answer.pending))
        }
        CheckoutCommand::Rescan(args) => {
            let (node, path) = owner(context, &client, &bound_folder(args.which.path).await).await?;
            if args.confirm_deletions {
                context.confirm(&format!("Delete in every checkout the files that are missing in {path}?"))?;
            }
            let request = v1::CheckoutRescanRequest {
                path: path.clone(),
                confirm_deletions: args.confirm_deletions,
                take: args.take.map(|take| v1::Take::from(take).into()),
            };
            let call = |mut admin: AdminClient<_>| async move { admin.checkout_rescan(request).await };
            let answer = node.ask(context, &client, call).await?;
            Ok(looked(&node, &path, "rescanned", answer.pending))
        }
        CheckoutCommand::Remove(args) => {
            let (node, path) = owner(context, &client, &args.path).await?;
            context.confirm(&format!("Stop syncing {path}? Its files stay."))?;
            let request = v1::CheckoutRemoveRequest { path: path.clone() };
            let call = |mut admin: AdminClient<_>| async move { admin.checkout_remove(request).await };
            node.ask(context, &client, call).await?;
            Ok(done(&node, &path, "removed"))
        }
    }
}

fn done(node: &Keeper, path: &str, what: &str) -> Report {
    Output::One { item: json!({ "node": node.shown(), "path": path, "done": what }), revision: None }.into()
}

/// What was asked for is done once all files were looked at; until then the reason is told.
fn looked(node: &Keeper, path: &str, what: &str, pending: Option<String>) -> Report {
    let Some(reason) = pending else { return done(node, path, what) };
    let item = json!({ "node": node.shown(), "path": path, "done": "not yet" });
    let message = format!(
        "the files of {path} can't be read yet: {reason}. Sync resumes automatically; see `zyflow checkout list`"
    );
    Report { output: Output::One { item, revision: None }, failure: Some(Failure::new(Code::Precondition, message)) }
}

/// Has the agent of this machine keep a folder, as it is usual.
pub(super) async fn add_here(
    context: &Context,
    path: PathBuf,
    project: String,
    consent: Consent,
) -> Result<Report, Failure> {
    let args = AddArgs { path, project, take: None, write: None, dialect: None, dry_run: false, consent };
    add(context, &context.client()?, args).await
}

async fn add(context: &Context, client: &Client, args: AddArgs) -> Result<Report, Failure> {
    if args.dry_run {
        let take = args.take.map(Into::into);
        return checkout_preview::preview(context, client, &args.path, &args.project, take).await;
    }
    let take = args.take.map(v1::Take::from);
    let policy = args.write.map(|write| match write {
        WriteArg::Off => v1::WritePolicy::Off,
        WriteArg::Clean => v1::WritePolicy::Clean,
        WriteArg::Always => v1::WritePolicy::Always,
    });
    let path = absolute(&args.path).await?;
    if is_of_system(Path::new(&path)) {
        context.confirm(&format!("{path} is a system folder. Sync it, and write task files into it?"))?;
    }
    let mut request = v1::CheckoutAddRequest {
        path: path.clone(),
        allowed: args.consent.ask(context, &args.project, &path).await?,
        project: args.project,
        take: take.map(Into::into),
        policy: policy.map(Into::into),
        convention: args.dialect.as_ref().map(ToString::to_string),
        folder: None,
        only_policy: false,
    };
    let (node, bound) = if let Some(node) = context.node()? {
        let node = Keeper::Node(node);
        let bound = bind(context, client, &node, &request).await?;
        (node, bound)
    } else if let Some(agent) = agent::running(context).await? {
        let node = Keeper::Agent(agent);
        let bound = bind(context, client, &node, &request).await?;
        (node, bound)
    } else {
        request.folder = ask_disk(Path::new(&path), Root::identity_at)
            .await
            .map_err(|error| Failure::new(Code::File, error.to_string()))?;
        if request.folder.is_none() {
            let message = format!(
                "{path} isn't a folder on this machine. If it is on the machine of a node, choose that node with --node"
            );
            return Err(Failure::new(Code::Usage, message));
        }
        bind_here(context, client, &request).await?
    };
    let Some(bound) = bound else {
        return Ok(Output::One { item: json!({ "node": node.shown(), "path": path }), revision: None }.into());
    };
    if std::io::stderr().is_terminal() {
        follow(context, client, &node, &bound.path).await?;
    }
    let (found, waiting) = first_look(context, client, &node, &bound.path).await?;
    let found = found.unwrap_or(bound);
    if found.paused.is_none() && found.synced + found.unsynced + found.parked == 0 && std::io::stderr().is_terminal() {
        // A courtesy: a closed stderr changes nothing.
        let _ = writeln!(
            std::io::stderr(),
            "{} has no task files yet; `zyflow project show` lists the files that are synced",
            found.path
        );
    }
    if found.is_git {
        for remark in health::remarks(&found) {
            crate::context::warn(&remark);
        }
    } else {
        Box::pin(health::warn_about_tracked_files(context, &found)).await?;
    }
    let item = checkout(&node, &found);
    if let Some(reason) = &found.stopped {
        let message = format!("{} was added, but isn't synced: {reason}", found.path);
        let failure = Some(Failure::new(Code::Precondition, message));
        return Ok(Report { output: Output::One { item, revision: None }, failure });
    }
    let failure = (!waiting.is_empty()).then(|| {
        let message = format!(
            "the folder was added, but these files aren't synced, because they differ from the cluster's: {}. \
             Choose a version: `zyflow checkout rescan {} --take cluster`, local or merge",
            waiting.join(", "),
            found.path
        );
        Failure::new(Code::TakeNeeded, message)
    });
    Ok(Report { output: Output::One { item, revision: None }, failure })
}

/// Whether a folder is the system's, so that it was hardly meant: one of [`SYSTEM_FOLDERS`], or anything below those of [`SYSTEM_TREES`]. A folder
/// that somebody has made in `/`, `/srv`, `/opt` or `/var` is theirs.
fn is_of_system(path: &Path) -> bool {
    let is_in = |tree: &&str| path.starts_with(tree);
    let is_local = ["/usr/local", "/usr/src"].iter().any(|local| path != Path::new(local) && path.starts_with(local));
    SYSTEM_FOLDERS.iter().any(|folder| path == Path::new(folder)) || SYSTEM_TREES.iter().any(is_in) && !is_local
}

async fn bind(
    context: &Context,
    client: &Client,
    node: &Keeper,
    request: &v1::CheckoutAddRequest,
) -> Result<Option<v1::Checkout>, ClientError> {
    let request = request.clone();
    let call = |mut admin: AdminClient<_>| async move { admin.checkout_add(request).await };
    node.ask(context, client, call).await.map(|added| added.checkout)
}

/// Binds a folder through the node that runs on this machine.
async fn bind_here(
    context: &Context,
    client: &Client,
    request: &v1::CheckoutAddRequest,
) -> Result<(Keeper, Option<v1::Checkout>), Failure> {
    let mut silent = None;
    for node in (0..client.endpoints().len()).map(Keeper::Node) {
        match bind(context, client, &node, request).await {
            Ok(Some(bound)) => return Ok((node, Some(bound))),
            Ok(None) => {}
            Err(error) if matches!(error.code(), Code::Connect | Code::Timeout) => silent = Some(error),
            Err(error) => return Err(error.into()),
        }
    }
    let silent = silent.map(|error| format!("; one of them doesn't answer: {error}")).unwrap_or_default();
    let message = format!(
        "no node of the profile has access to {} on this machine{silent}. If a node runs here, allow its service to use the folder \
         (`ProtectHome=` and `ReadWritePaths=` in zyflowd.service). Otherwise start an agent here with `zyflow agent start`, or choose the node \
         whose machine has the folder with --node",
        request.path
    );
    Err(Failure::new(Code::Precondition, message))
}

/// A new checkout once its files were looked at, and those of which nobody has said whose text stands.
async fn first_look(
    context: &Context,
    client: &Client,
    node: &Keeper,
    path: &str,
) -> Result<(Option<v1::Checkout>, Vec<String>), Failure> {
    let end = Instant::now() + FIRST_LOOK_MAX.min(context.within());
    loop {
        let request = v1::CheckoutStatusRequest { path: Some(path.to_owned()) };
        let call = |mut admin: AdminClient<_>| async move { admin.checkout_status(request).await };
        let found = node.ask(context, client, call).await?;
        let conflict = |file: &&v1::CheckoutFile| file.state() == v1::FileState::Conflict;
        let items = || found.checkouts.iter().flat_map(|item| &item.files);
        let waiting: Vec<String> = items().filter(conflict).map(|file| file.path.clone()).collect();
        let is_looked_at =
            found.checkouts.iter().all(|item| item.checkout.as_ref().is_none_or(|it| it.paused.is_none()));
        if is_looked_at || Instant::now() >= end {
            return Ok((found.checkouts.into_iter().next().and_then(|item| item.checkout), waiting));
        }
        tokio::time::sleep(FIRST_LOOK_AGAIN).await;
    }
}

/// Shows somebody at a terminal how far the first sync is, until nothing moves any more. Whoever stops it stops the watching only.
async fn follow(context: &Context, client: &Client, node: &Keeper, path: &str) -> Result<(), Failure> {
    let (mut seen, mut since) = (None, Instant::now());
    while since.elapsed() < STILL_MAX {
        let call = |mut admin: AdminClient<_>| async move { admin.checkout_list(v1::CheckoutListRequest {}).await };
        let listed = node.ask(context, client, call).await?;
        let Some(found) = listed.checkouts.into_iter().find(|found| found.path == path) else { break };
        let (synced, all) = (found.synced, found.synced + found.unsynced + found.parked);
        if seen != Some((synced, all)) {
            (seen, since) = (Some((synced, all)), Instant::now());
            // Progress is a courtesy: a closed stderr stops nothing.
            let _ = write!(std::io::stderr(), "\r{synced} of {all} files are in sync with the cluster");
        }
        if found.unsynced == 0 && found.paused.is_none() {
            break;
        }
        tokio::time::sleep(FOLLOW_INTERVAL).await;
    }
    let _ = writeln!(std::io::stderr());
    Ok(())
}

async fn list(context: &Context, client: &Client) -> Result<Report, Failure> {
    let mut items = Vec::new();
    let failure = for_each_node(context, client, async |node| {
        let call = |mut admin: AdminClient<_>| async move { admin.checkout_list(v1::CheckoutListRequest {}).await };
        let found = node.ask(context, client, call).await?;
        items.extend(found.checkouts.iter().map(|found| checkout(&node, found)));
        Ok(())
    });
    let failure = failure.await?;
    let columns = &[
        "node",
        "project",
        "write",
        "dialect",
        "paused",
        "offline",
        "synced",
        "unsynced",
        "parked",
        "conflicts",
        "path",
    ];
    Ok(Report { output: Output::List { columns, items, revision: None }, failure })
}

async fn status(context: &Context, client: &Client, path: Option<PathBuf>) -> Result<Report, Failure> {
    let path = OptionFuture::from(path.as_deref().map(absolute)).await.transpose()?;
    let (answers, failure) = all_nodes(context, client).await?;
    let is_asked = |found: &v1::Checkout| path.as_ref().is_none_or(|path| *path == found.path);
    let mut all = answers.iter().flat_map(|(_, answer)| &answer.checkouts).filter_map(|item| item.checkout.as_ref());
    if let Some(path) = &path
        && failure.is_none()
        && !all.any(is_asked)
    {
        return Err(unknown(path));
    }
    let overwrites = if failure.is_none() { overwritten::recent(context, &Scope::default()).await } else { Vec::new() };
    let mut items = Vec::new();
    for (node, answer) in &answers {
        for item in &answer.checkouts {
            if let Some(found) = item.checkout.as_ref().filter(|found| is_asked(found)) {
                tell_progress(found);
                for remark in health::obstacle(found).iter().chain(&found.notes) {
                    context.remark(&format!("{}: {remark}", found.path));
                }
                for file in &item.files {
                    let of_file = overwrites
                        .iter()
                        .filter(|edit| edit.project_name == found.project && edit.change_path == file.path);
                    let (mut row, ids) = (
                        checkout_file(node, found, file),
                        of_file.map(|edit| edit.row.id.to_string()).collect::<Vec<_>>(),
                    );
                    if !ids.is_empty() {
                        if context.is_for_people() {
                            let reason = row["reason"]
                                .as_str()
                                .filter(|reason| !reason.is_empty())
                                .map(|reason| format!("{reason}; "));
                            row["reason"] = (reason.unwrap_or_default() + &overwritten::hint(ids.len())).into();
                        }
                        row["overwritten"] = ids.into();
                    }
                    items.push(row);
                }
            }
        }
    }
    let columns = &["node", "checkout", "path", "state", "revision", "unsynced_since", "reason"];
    Ok(Report { output: Output::List { columns, items, revision: None }, failure })
}

/// Tells somebody at a terminal how many files of a checkout are in agreement, where not all are.
fn tell_progress(found: &v1::Checkout) {
    let (synced, all) = (found.synced, found.synced + found.unsynced + found.parked);
    if std::io::stderr().is_terminal() && synced < all {
        // A courtesy: a closed stderr changes nothing.
        let _ = writeln!(std::io::stderr(), "{}: {synced} of {all} files are in sync with the cluster", found.path);
    }
}

/// The checkouts of this machine's agent and of all nodes (or of `--node`) with their files; and why one couldn't be asked.
pub(super) async fn all_nodes(
    context: &Context,
    client: &Client,
) -> Result<(Vec<(Keeper, v1::CheckoutStatusResponse)>, Option<Failure>), Failure> {
    let mut answers = Vec::new();
    let failure = for_each_node(context, client, async |node| {
        let request = v1::CheckoutStatusRequest { path: None };
        let call = |mut admin: AdminClient<_>| async move { admin.checkout_status(request).await };
        let answer = node.ask(context, client, call).await?;
        answers.push((node, answer));
        Ok(())
    });
    let failure = failure.await?;
    Ok((answers, failure))
}

/// Asks the node of `--node`, else the agent and all nodes. Some that can't be asked don't hide the others: what they said is the failure.
async fn for_each_node(
    context: &Context,
    client: &Client,
    mut ask: impl AsyncFnMut(Keeper) -> Result<(), ClientError>,
) -> Result<Option<Failure>, Failure> {
    if let Some(node) = context.node()? {
        ask(Keeper::Node(node)).await?;
        return Ok(None);
    }
    let mut failure = None;
    if let Some(agent) = agent::running(context).await? {
        failure = ask(Keeper::Agent(agent)).await.err().map(Failure::from);
    }
    for node in (0..client.endpoints().len()).map(Keeper::Node) {
        failure = ask(node).await.err().map(Failure::from).or(failure);
    }
    Ok(failure)
}

/// In the git workflow, any worktree stands for its clone's checkout.
async fn bound_folder(path: PathBuf) -> PathBuf {
    let marker = ask_disk(&path, |path| zyflow_checkout::repo::Marker::find(&path.canonicalize().ok()?)).await;
    marker.ok().flatten().map_or(path, |marker| marker.root)
}

/// Who keeps this folder, and the folder's absolute path.
async fn owner(context: &Context, client: &Client, path: &Path) -> Result<(Keeper, String), Failure> {
    // A link may have taken the place of a bound folder: then it is the one that was meant.
    let named = std::path::absolute(path).ok().and_then(|named| Some(named.to_str()?.to_owned()));
    let path = absolute(path).await?;
    if let Some(node) = context.node()? {
        return Ok((Keeper::Node(node), path));
    }
    let mut owner = None;
    let failure = for_each_node(context, client, async |node| {
        let call = |mut admin: AdminClient<_>| async move { admin.checkout_list(v1::CheckoutListRequest {}).await };
        let found = node.ask(context, client, call).await?;
        let bound_as = |wanted: &String| found.checkouts.iter().any(|found| found.path == *wanted);
        let path = named.iter().chain([&path]).find(|wanted| bound_as(wanted));
        owner = path.map(|path| (node, path.clone())).or(owner.take());
        Ok(())
    });
    let failure = failure.await?;
    owner.ok_or_else(|| failure.unwrap_or_else(|| unknown(&path)))
}

fn unknown(path: &str) -> Failure {
    Failure::new(Code::NotFound, format!("{path} isn't a checkout: `zyflow checkout list` shows all checkouts"))
}

/// The path as nodes know it. A folder that is gone, or doesn't answer, keeps its name, so that it can still be removed.
async fn absolute(path: &Path) -> Result<String, Failure> {
    let absolute = match ask_disk(path, Path::canonicalize).await {
        Ok(Ok(found)) => Ok(found),
        Ok(Err(_)) | Err(_) => std::path::absolute(path),
    };
    let failed = |error| Failure::new(Code::File, format!("cannot find {}: {error}; check the path", path.display()));
    let absolute = absolute.map_err(failed)?;
    let text = absolute.to_str().map(ToOwned::to_owned);
    text.ok_or_else(|| {
        Failure::new(Code::Invalid, format!("{} isn't UTF-8: choose another folder", absolute.display()))
    })
}

fn checkout(node: &Keeper, found: &v1::Checkout) -> Value {
    let write = match found.policy() {
        v1::WritePolicy::Unspecified => "",
        v1::WritePolicy::Off => "off",
        v1::WritePolicy::Clean => "clean",
        v1::WritePolicy::Always => "always",
    };
    json!({
        "node": node.shown(),
        "path": found.path,
        "project": found.project,
        "workflow": if found.is_git { "git" } else { "live" },
        "write": write,
        "paused": found.paused,
        "synced": found.synced,
        "unsynced": found.unsynced,
        "parked": found.parked,
        "conflicts": found.conflicts,
        "dialect": found.convention,
        "offline": found.offline,
        "dirtied": found.dirtied,
        "notes": found.notes,
        "stopped": found.stopped,
    })
}

fn checkout_file(node: &Keeper, found: &v1::Checkout, file: &v1::CheckoutFile) -> Value {
    let state = match file.state() {
        v1::FileState::Unspecified => "unknown",
        v1::FileState::Synced => "synced",
        v1::FileState::Unsynced => "unsynced",
        v1::FileState::Parked => "parked",
        v1::FileState::Paused => "paused",
        v1::FileState::Conflict => "conflict",
    };
    json!({
        "node": node.shown(),
        "checkout": found.path,
        "path": file.path,
        "state": state,
        "reason": file.reason,
        "unsynced_since": file.unsynced_since_ms.map(rfc3339),
        "revision": file.revision,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn folders_of_the_system_are_asked_about_and_those_of_people_are_not() {
        for path in ["/", "/etc", "/etc/zyflow", "/usr", "/usr/local", "/usr/bin", "/var", "/opt", "/boot/efi", "/home"]
        {
            assert!(is_of_system(Path::new(path)), "{path}");
        }
        for path in [
            "/srv",
            "/srv/app",
            "/opt/app",
            "/var/www/site",
            "/var/lib/app",
            "/mnt/ann",
            "/root",
            "/tmp/x",
            "/workspace",
            "/usr/local/app",
            "/usr/src/app",
            "/etcetera",
        ] {
            assert!(!is_of_system(Path::new(path)), "{path}");
        }
    }
}
