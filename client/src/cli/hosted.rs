//! Commands that a node runs for somebody who calls it over HTTP: the console and MCP do what the command line does, by the same code.
//!
//! They have the caller's connection, and so the caller's rights. Only commands that touch nothing but the cluster are let through: the files,
//! the terminal and the profile of the node's machine aren't the caller's.

use super::args::{Cli, Command, Format, Global};
use super::auth::AuthCommand;
use super::change::ChangeCommand;
use super::context::Context;
use super::project::ProjectCommand;
use super::report::{Failure, Output, Report};
use super::retention::RetentionCommand;
use super::spec::SpecCommand;
use super::{auth, change, conflict, log, mcp, point, project, retention, rollback, spec, task};
use crate::client::Client;
use crate::code::Code;
use crate::moment::Moment;
use crate::read::Consistency;
use crate::usual_files::USUAL_FILES;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use serde::Serialize;
use serde_json::Value;
use std::time::Duration;
use tokio::time::timeout;
use zyflow_machine::command::Body;

/// How long each call of a command may take, as on the command line.
const WITHIN: Duration = Duration::from_secs(10);

/// How long a whole command may take: others wait for its place.
const COMMAND_WITHIN: Duration = Duration::from_secs(45);

/// Events in one answer, which is held in memory.
const EVENTS_MAX: u32 = 1_000;

/// Somebody for whom a node runs commands.
#[derive(Clone, Debug)]
pub struct Hosted {
    /// Their connection.
    pub client: Client,
    /// Their name, as their token says.
    pub name: String,
}

/// The result of a command.
#[derive(Debug, Serialize)]
pub struct Rows {
    /// What `-o jsonl` prints.
    pub items: Vec<Value>,
    /// What they are true at.
    pub revision: Option<u64>,
    /// Why they aren't all.
    pub warning: Option<String>,
}

impl Hosted {
    /// Runs a command line, without the word `zyflow`. Of the options of every command only `--at` and `--yes` count.
    ///
    /// # Errors
    /// The command fails, or is none that a node runs.
    pub async fn run(&self, words: Vec<String>) -> Result<Rows, Failure> {
        let Cli { global, command } = Cli::of_words(words)?;
        let mut context =
            Context::hosted(Global { at: global.at, yes: global.yes, ..self.global() }, self.client.clone());
        context.pin().await?;
        let done = timeout(COMMAND_WITHIN, begin(&context, command)?).await.unwrap_or_else(|_elapsed| {
            Err(Failure::new(
                Code::Timeout,
                "the command took too long for HTTP: check whether it took effect, and run it with `zyflow`",
            ))
        });
        context.tidy_up().await;
        let Report { output, failure } = done?;
        let revision = match &output {
            Output::List { revision, .. } | Output::One { revision, .. } => revision.map(|revision| revision.0),
            Output::Nothing | Output::Text { .. } => None,
        };
        Ok(Rows { items: mcp::rows(output), revision, warning: failure.map(|failure| failure.message) })
    }

    /// Proposes one command for which the command line has no words; a failure names `what`.
    ///
    /// # Errors
    /// It wasn't accepted.
    pub async fn propose(&self, body: Body, what: &str) -> Result<(), Failure> {
        Context::hosted(self.global(), self.client.clone()).propose(&self.client, body, what).await.map(drop)
    }

    /// What stands below a task in its file, and is no task.
    ///
    /// # Errors
    /// There is no such task, or the cluster doesn't answer.
    pub async fn details(&self, task: &str) -> Result<String, Failure> {
        self.server().details(task).await
    }

    /// The tools of `zyflow mcp`.
    #[must_use]
    pub fn tools(&self) -> impl rmcp::ServerHandler + use<> {
        self.server()
    }

    fn server(&self) -> mcp::Server {
        mcp::Server::new(&Context::hosted(self.global(), self.client.clone()))
    }

    fn global(&self) -> Global {
        Global {
            profile: None,
            output: Format::Json,
            at: None,
            consistency: Consistency::Linearizable,
            timeout: WITHIN,
            yes: false,
            node: None,
            author: Some(self.name.clone()),
        }
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "a new command isn't run for others until it is named here")]
fn begin(context: &Context, command: Command) -> Result<BoxFuture<'_, Result<Report, Failure>>, Failure> {
    use ChangeCommand as Change;
    use task::TaskCommand as Task;
    Ok(match command {
        Command::Task(
            command @ (Task::List(_)
            | Task::Show(_)
            | Task::Add(_)
            | Task::Set(_)
            | Task::Move(_)
            | Task::Remove(_)
            | Task::History(_)
            | Task::Next(_)
            | Task::Claim(_)
            | Task::Release(_)
            | Task::Comment(_)
            | Task::Search(_)),
        ) => task::run(context, command).boxed(),
        Command::Change(command @ (Change::List { .. } | Change::Show(_) | Change::Archive(_))) => {
            change::run(context, command).boxed()
        }
        Command::Project(command @ (ProjectCommand::List | ProjectCommand::Show { .. })) => {
            project::run(context, command).boxed()
        }
        Command::Change(Change::Create(args)) if args.from.is_none() => {
            change::run(context, Change::Create(args)).boxed()
        }
        Command::Project(ProjectCommand::Create { name, files }) if files == USUAL_FILES => {
            project::run(context, ProjectCommand::Create { name, files }).boxed()
        }
        Command::Auth(
            command @ (AuthCommand::Who
            | AuthCommand::Check { .. }
            | AuthCommand::List { .. }
            | AuthCommand::Grant { .. }
            | AuthCommand::Revoke { .. }
            | AuthCommand::Token(_)
            | AuthCommand::Remove(_)),
        ) => auth::run(context, command).boxed(),
        Command::Spec(command @ SpecCommand::Show(_)) => spec::run(context, command).boxed(),
        Command::Retention(command @ RetentionCommand::Show) => retention::run(context, command).boxed(),
        Command::Conflict(command) => conflict::run(context, command).boxed(),
        Command::Point(command) => point::run(context, command).boxed(),
        Command::Rollback(args) => rollback::run(context, args).boxed(),
        Command::Log(args) if args.limit.is_some_and(|limit| limit <= EVENTS_MAX) => past_events(context, args).boxed(),
        Command::Log(_) => {
            return Err(Failure::new(Code::Limit, format!("over HTTP, `log` needs a --limit of at most {EVENTS_MAX}")));
        }
        _ => return Err(Failure::new(Code::Usage, "a node doesn't run this command for you: run it with `zyflow`")),
    })
}

/// `zyflow log`, which would wait for a revision that is still to come.
async fn past_events(context: &Context, mut args: log::LogArgs) -> Result<Report, Failure> {
    if let Some(Moment::Revision(to)) = &mut args.to {
        *to = context.client()?.revision(context.read_now()).await?.min(*to);
    }
    log::run(context, args).await
}
