//! Runs command lines on a node for an HTTP caller, with that caller's connection and permissions.
//!
//! Only listed commands run: the files, terminal and profile of the node's machine are not the caller's.

use std::time::Duration;

use clap::{Parser, Subcommand};
use serde::Serialize;
use serde_json::{Value, json};
use zyflow_machine::command::Body;
use zyflow_ops::project::DEFAULT_FILES;
use zyflow_ops::{Caller, Code, Failure, Result};
use zyflow_sdk::Client;
use zyflow_sdk::moment::Moment;
use zyflow_sdk::read::{Consistency, Read};

use crate::auth::AuthCommand;
use crate::change::{ChangeArgs, ChangeCommand};
use crate::options::{self, Global};
use crate::project::ProjectCommand;
use crate::retention::RetentionCommand;
use crate::{Reply, auth, change, conflict, log, point, project, retention, rollback, task};

/// How long each call to the cluster may take, as on the command line.
const CALL_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a whole command may occupy one of the node's request slots.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(45);

/// How long `task next` may wait, so that its claim fits into [`COMMAND_TIMEOUT`].
const WAIT_MAX: Duration = Duration::from_secs(20);

/// Events in one response, which is held in memory.
const EVENTS_MAX: u32 = 1_000;

/// A user for whom a node runs commands.
#[derive(Clone, Debug)]
pub struct Hosted {
    /// The user's connection.
    pub client: Client,
    /// The name in the user's token.
    pub name: String,
}

/// The result of a command.
#[derive(Debug, Serialize)]
pub struct Rows {
    /// What `-o jsonl` prints.
    pub items: Vec<Value>,
    /// The revision that was read or written.
    pub revision: Option<u64>,
    /// Why the items are incomplete.
    pub warning: Option<String>,
}

#[derive(Parser)]
#[command(name = "zyflow", no_binary_name = true)]
struct CommandLine {
    #[command(flatten)]
    global: Global,
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    #[command(subcommand)]
    Task(task::TaskCommand),
    #[command(subcommand)]
    Change(ChangeCommand),
    #[command(subcommand)]
    Project(ProjectCommand),
    #[command(subcommand)]
    Auth(AuthCommand),
    #[command(subcommand)]
    Spec(SpecCommand),
    #[command(subcommand)]
    Retention(RetentionCommand),
    #[command(subcommand)]
    Conflict(conflict::ConflictCommand),
    #[command(subcommand)]
    Point(point::PointCommand),
    Rollback(rollback::RollbackArgs),
    Log(log::LogArgs),
}

#[derive(Subcommand)]
enum SpecCommand {
    Show(ChangeArgs),
}

impl Hosted {
    /// The user as the caller of operations.
    #[must_use]
    pub fn caller(&self) -> Caller {
        let read = Read { consistency: Consistency::Linearizable, at: None, within: CALL_TIMEOUT };
        Caller::new(self.client.clone(), self.name.clone(), read)
    }

    /// Runs a command line without the word `zyflow`. Of the global options, only `--at` and `--yes` apply.
    pub async fn run(&self, words: Vec<String>) -> Result<Rows> {
        let words: Vec<_> = words.into_iter().map(Into::into).collect();
        let CommandLine { global, command } = options::parse(&words, None).map_err(|error| usage(&error))?;
        let mut caller = self.caller();
        caller.read.at = match global.at {
            Some(Moment::Revision(revision)) => Some(revision),
            Some(moment) => Some(self.client.pin(caller.read, moment).await?),
            None => None,
        };
        if !global.yes {
            caller.confirm = Some(|question| {
                Err(Failure::new(Code::Usage, format!("{question} Nothing was done: confirm it with --yes")))
            });
        }
        let late = "the command took too long for HTTP: check whether it took effect, and run it with `zyflow`";
        let reply = tokio::time::timeout(COMMAND_TIMEOUT, Box::pin(dispatch(&caller, command))).await;
        let Reply { data, revision, note, failure, .. } = reply.map_err(|_| Failure::new(Code::Timeout, late))??;
        let mut data = json!(data);
        if let Some(note) = note {
            data["note"] = note.into();
        }
        let items = if let Value::Array(items) = data { items } else { vec![data] };
        Ok(Rows {
            items,
            revision: revision.map(|revision| revision.0),
            warning: failure.map(|failure| failure.message),
        })
    }

    /// Commits one command. Error messages name `what`.
    pub async fn propose(&self, body: Body, what: &str) -> Result<()> {
        self.caller().commit(body, what).await.map(drop)
    }

    /// The lines below a task in its file, without subtasks.
    pub async fn details(&self, task: &str) -> Result<String> {
        zyflow_ops::task::details(&self.caller(), &task.to_owned().into()).await
    }

    /// The tools of `zyflow mcp`.
    #[must_use]
    pub fn tools(&self) -> zyflow_mcp::Server {
        let hosted = self.clone();
        zyflow_mcp::Server::new(move || Ok(hosted.caller()))
    }
}

async fn dispatch(caller: &Caller, command: Command) -> Result<Reply> {
    match command {
        Command::Task(task::TaskCommand::Next(mut args)) => {
            args.wait = args.wait.map(|wait| wait.min(WAIT_MAX));
            task::run(caller, task::TaskCommand::Next(args)).await
        }
        Command::Task(command) => task::run(caller, command).await,
        Command::Change(
            command @ (ChangeCommand::List { .. }
            | ChangeCommand::Show(_)
            | ChangeCommand::Archive(_)
            | ChangeCommand::Create(change::CreateArgs { from: None, .. })),
        ) => change::run(caller, command).await,
        Command::Project(ProjectCommand::Create { files, .. }) if files != DEFAULT_FILES => Err(not_hosted()),
        Command::Project(
            command @ (ProjectCommand::List | ProjectCommand::Show { .. } | ProjectCommand::Create { .. }),
        ) => project::run(caller, command).await,
        Command::Auth(
            command @ (AuthCommand::Who
            | AuthCommand::Check { .. }
            | AuthCommand::List { .. }
            | AuthCommand::Grant { .. }
            | AuthCommand::Revoke { .. }
            | AuthCommand::Token(_)
            | AuthCommand::Credentials { .. }
            | AuthCommand::Remove(_)),
        ) => auth::run(caller, command).await,
        Command::Spec(SpecCommand::Show(args)) => change::text(caller, args).await,
        Command::Retention(command @ RetentionCommand::Show) => retention::run(caller, command).await,
        Command::Conflict(command) => conflict::run(caller, command).await,
        Command::Point(command) => point::run(caller, command).await,
        Command::Rollback(args) => rollback::run(caller, args).await,
        Command::Log(mut args) if args.limit.is_some_and(|limit| limit <= EVENTS_MAX) => {
            // Don't wait for a future revision.
            if let Some(Moment::Revision(to)) = &mut args.to {
                *to = caller.client.revision(caller.now()).await?.min(*to);
            }
            log::run(caller, args).await
        }
        Command::Log(_) => {
            Err(Failure::new(Code::Limit, format!("over HTTP, `log` needs a --limit of at most {EVENTS_MAX}")))
        }
        Command::Change(_) | Command::Project(_) | Command::Auth(_) | Command::Retention(_) => Err(not_hosted()),
    }
}

fn usage(error: &clap::Error) -> Failure {
    if error.kind() == clap::error::ErrorKind::InvalidSubcommand {
        return not_hosted();
    }
    Failure::new(Code::Usage, error.to_string().lines().next().unwrap_or_default().trim_start_matches("error: "))
}

fn not_hosted() -> Failure {
    Failure::new(Code::Usage, "this command isn't available over HTTP: run it with `zyflow`")
}
