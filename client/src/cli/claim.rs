//! `zyflow task claim|release|next|comment|search`: who works on what, and what is said about it.

use super::context::Context;
use super::expect::ExpectArgs;
use super::report::{Failure, Output, Report};
use super::resolve;
use super::task::TaskArgs;
use super::task_view::{self, StatusArg, time};
use crate::client::Client;
use crate::code::Code;
use crate::coordinator;
use crate::read::{Consistency, Read, TaskFilter};
use clap::Args;
use serde_json::{Value, json};
use std::time::Duration;
use zyflow_machine::command::{Body, TaskField};
use zyflow_machine::id::{RecordId, Revision};
use zyflow_machine::limits::LEASE_MS_MAX;
use zyflow_machine::record::Status;

/// Races that `next --claim` may lose before it gives up. Each has a winner, so this many workers can ask at once.
const CLAIM_TRIES_MAX: usize = 1024;

#[derive(Debug, Args)]
pub(super) struct ClaimArgs {
    #[command(flatten)]
    which: TaskArgs,
    #[command(flatten)]
    lease: LeaseArgs,
    #[command(flatten)]
    expect: ExpectArgs,
}

#[derive(Debug, Clone, Args)]
pub(super) struct LeaseArgs {
    /// How long the claim lasts, for example 90s, 30m or 8h; at most 31 days. A number without a unit is seconds.
    #[arg(long, value_name = "TIME", default_value = "1h", value_parser = super::args::duration)]
    lease: Duration,
    /// Who gets the claim [default: --author, or the name in your certificate].
    #[arg(long = "as", value_name = "NAME")]
    holder: Option<String>,
    /// Only claim the task: don't assign it or set its status to in-progress.
    #[arg(long)]
    only: bool,
}

#[derive(Debug, Args)]
pub(super) struct ReleaseArgs {
    #[command(flatten)]
    which: TaskArgs,
    /// Who has the claim [default: --author, or the name in your certificate].
    #[arg(long = "as", value_name = "NAME")]
    holder: Option<String>,
    /// Release the task whoever has claimed it.
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    expect: ExpectArgs,
}

#[derive(Debug, Args)]
pub(super) struct NextArgs {
    /// Only tasks of this project.
    #[arg(long, value_name = "NAME")]
    project: Option<String>,
    /// Only tasks of this change: its path, or a unique end of it.
    #[arg(long, value_name = "CHANGE")]
    change: Option<String>,
    /// Also claim it; if somebody else was quicker, claim the next one.
    #[arg(long)]
    claim: bool,
    #[command(flatten)]
    lease: LeaseArgs,
}

#[derive(Debug, Args)]
pub(super) struct CommentArgs {
    #[command(flatten)]
    which: TaskArgs,
    /// The comment; without it, the task's comments are shown.
    text: Option<String>,
    #[command(flatten)]
    expect: ExpectArgs,
}

#[derive(Debug, Args)]
pub(super) struct SearchArgs {
    /// Text to find in the text, note, labels, requirements or comments of tasks.
    words: String,
    /// Only tasks of this project.
    #[arg(long, value_name = "NAME")]
    project: Option<String>,
    /// Only tasks of this change: its path, or a unique end of it.
    #[arg(long, value_name = "CHANGE")]
    change: Option<String>,
    /// Only tasks with this status.
    #[arg(long, value_enum)]
    status: Option<StatusArg>,
    /// Only tasks assigned to this person or agent.
    #[arg(long, value_name = "NAME")]
    assignee: Option<String>,
    /// Show at most this many tasks; 0 means as many as the node sends.
    #[arg(long, default_value_t = 0)]
    limit: u32,
}

pub(super) async fn claim(context: &Context, args: ClaimArgs) -> Result<Report, Failure> {
    let client = context.proposer()?;
    let longest = Duration::from_millis(LEASE_MS_MAX);
    if args.lease.lease > longest {
        let days = longest.as_secs() / (24 * 60 * 60);
        return Err(Failure::new(
            Code::Usage,
            format!("a lease lasts {days} days at most: claim the task again before it ends"),
        ));
    }
    let id = context.task_id(&client, args.which.project.as_deref(), &args.which.task).await?;
    let revision = take(context, &client, id, (&args.lease, args.expect), &args.which.task).await?;
    shown(context, &client, id, revision).await
}

/// Claims one task for the holder.
async fn take(
    context: &Context,
    client: &Client,
    task: RecordId,
    (lease, expect): (&LeaseArgs, ExpectArgs),
    named: &str,
) -> Result<Revision, Failure> {
    let holder = lease.holder.clone().unwrap_or_else(|| context.author());
    let mut fields = Vec::new();
    let mut mark = None;
    if !lease.only {
        fields = vec![TaskField::Status(Status::InProgress), TaskField::Assignee(Some(holder.clone()))];
        mark = mark_of(context, client, task, Status::InProgress).await?;
    }
    let lease_ms = u64::try_from(lease.lease.as_millis()).unwrap_or(u64::MAX);
    let body = Body::Claim { task, holder, lease_ms, fields, mark };
    Ok(context.propose(client, expect.wrap(task, body), &format!("task {named}")).await?.0)
}

/// How the task's file shows a status by a mark; `None` = it can't, and the machine's own rule (`x` for done) is right.
pub(super) async fn mark_of(
    context: &Context,
    client: &Client,
    task: RecordId,
    status: Status,
) -> Result<Option<String>, Failure> {
    let text = context.text_of(client, task).await?.text.value;
    Ok(match coordinator::sync::shown(&text, task, status) {
        Some(zyflow_spec::Expression::Mark(mark)) => Some(mark),
        Some(zyflow_spec::Expression::Under { .. } | zyflow_spec::Expression::Tag { .. }) | None => None,
    })
}

async fn shown(context: &Context, client: &Client, id: RecordId, revision: Revision) -> Result<Report, Failure> {
    let read = Read { consistency: Consistency::AtLeast(revision), ..context.read_now() };
    let found = client.task(read, id).await?;
    Ok(Output::One { item: context.task_item(&found.value, found.time), revision: Some(found.revision) }.into())
}

pub(super) async fn release(context: &Context, args: ReleaseArgs) -> Result<Report, Failure> {
    let client = context.proposer()?;
    let task = context.task_id(&client, args.which.project.as_deref(), &args.which.task).await?;
    let holder = (!args.force).then(|| args.holder.unwrap_or_else(|| context.author()));
    let body = args.expect.wrap(task, Body::Release { task, holder });
    let (revision, _) = context.propose(&client, body, &format!("task {}", args.which.task)).await?;
    shown(context, &client, task, revision).await
}

pub(super) async fn next(context: &Context, args: NextArgs) -> Result<Report, Failure> {
    let client = context.client()?;
    let named = (args.project.as_deref(), args.change.as_deref());
    let (project, change) = resolve::narrowed(&client, context.read(), named).await?;
    let mut read = context.read();
    for _ in 0..CLAIM_TRIES_MAX {
        let filter = TaskFilter { project, change, is_ready: true, limit: 1, ..TaskFilter::default() };
        let found = client.tasks(read, filter).await?;
        let Some(task) = found.value.tasks.first() else {
            let message =
                "no task can be started: all are done, in progress, claimed or blocked; `zyflow task list` shows them";
            return Err(Failure::new(Code::NotFound, message));
        };
        if !args.claim {
            return Ok(Output::One { item: context.task_item(task, found.time), revision: Some(found.revision) }.into());
        }
        let id = task.block.id;
        // Workers may share a name, and a second claim under one name is a renewal. So claim only the version that
        // was read as ready.
        let unchanged = ExpectArgs { expect: Some(found.revision.0) };
        match take(context, &client, id, (&args.lease, unchanged), &id.to_string()).await {
            Ok(revision) => return shown(context, &client, id, revision).await,
            Err(failure) if matches!(failure.code, Code::Stale | Code::Claimed | Code::NotFound) => {
                // A weaker read could offer the same task again.
                read = Read { consistency: Consistency::Linearizable, ..context.read_now() };
            }
            Err(failure) => return Err(failure),
        }
    }
    Err(Failure::new(Code::Claimed, "others claimed every available task first: try again"))
}

pub(super) async fn comment(context: &Context, args: CommentArgs) -> Result<Report, Failure> {
    let client = context.client()?;
    let task = context.task_id(&client, args.which.project.as_deref(), &args.which.task).await?;
    let mut read = context.read();
    if let Some(text) = args.text {
        let body = args.expect.wrap(task, Body::Comment { task, text });
        let (revision, _) = context.propose(&client, body, &format!("task {}", args.which.task)).await?;
        read = Read { consistency: Consistency::AtLeast(revision), ..context.read_now() };
    }
    let found = client.comments(read, task).await?;
    let items: Vec<Value> = found
        .value
        .iter()
        .map(|comment| json!({ "time": time(comment.time), "author": comment.author, "text": comment.text }))
        .collect();
    Ok(Output::List { columns: &["time", "author", "text"], items, revision: Some(found.revision) }.into())
}

pub(super) async fn search(context: &Context, args: SearchArgs) -> Result<Report, Failure> {
    let client = context.client()?;
    let named = (args.project.as_deref(), args.change.as_deref());
    let (project, change) = resolve::narrowed(&client, context.read(), named).await?;
    let filter = TaskFilter {
        project,
        change,
        status: args.status.map(Into::into),
        assignee: args.assignee,
        search: Some(args.words),
        limit: args.limit,
        ..TaskFilter::default()
    };
    let found = client.tasks(context.read(), filter).await?;
    let items = found.value.tasks.iter().map(task_view::task).collect();
    Ok(Output::List { columns: super::task::COLUMNS, items, revision: Some(found.revision) }.into())
}
