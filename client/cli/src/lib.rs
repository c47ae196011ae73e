//! The command line: arguments in, one [`Report`] out, printed by one renderer.
//!
//! Commands on the cluster's state come from `zyflow-commands`. Every other group of commands has a file here.
//! Each command is a function from its arguments and a [`Context`] to a report or a
//! [`Failure`]. Results go to stdout, everything else to stderr; the exit code is the failure's (`docs/errors`).
//!
//! The runtime has one thread: for a few small calls, waking other threads costs more than it saves.

mod admin;
mod agent;
mod agent_guide;
mod args;
mod backup;
mod bench;
mod checkout;
mod checkout_preview;
mod cluster;
mod console;
mod context;
mod create;
mod debug;
mod demo;
mod dev;
mod diff;
mod forget;
mod git;
mod import;
mod init;
mod invite;
mod join;
mod key;
mod log;
mod mcp;
mod merge_driver;
mod overwritten;
mod own_files;
mod present;
mod quorum;
mod recover;
mod render;
mod replay;
mod report;
mod spec;
mod sql;
mod sync;
mod task_export;
mod upgrade;
mod verify;
mod workspace;

pub use args::Cli;
pub use context::Context;
pub use report::{Output, Report};
pub use zyflow_commands::options::{Format, Global};
pub use zyflow_commands::{Hosted, Rows};
pub use zyflow_sdk::Failure;

use std::io::{IsTerminal, Write};
use std::process::ExitCode;

use args::{Command, TaskCommand};
use zyflow_commands::project::ProjectCommand;
use zyflow_commands::{auth, change, options, point, project, retention, rollback, task};
use zyflow_sdk::Code;

/// Parses the process's arguments, does what they say, prints, and gives the exit code.
#[must_use]
pub fn main() -> ExitCode {
    main_with_version(env!("CARGO_PKG_VERSION"))
}

/// Like [`main`], with the text that `--version` prints.
#[must_use]
pub fn main_with_version(version: &'static str) -> ExitCode {
    let cli: Cli =
        options::parse(&std::env::args_os().collect::<Vec<_>>(), Some(version)).unwrap_or_else(|error| error.exit());
    let format = cli.global.output;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let result = match runtime {
        Ok(runtime) => runtime.block_on(Box::pin(run(cli))),
        Err(error) => Err(Failure::new(Code::File, format!("the runtime can't be started: {error}"))),
    };
    let (output, failure) = match result {
        Ok(report) => (Some(report.output), report.failure),
        Err(failure) => (None, Some(failure)),
    };
    if let Some(output) = output
        && let Err(error) = print(&output, format)
    {
        return told(&Failure::new(Code::File, format!("the result can't be written to stdout: {error}")));
    }
    failure.as_ref().map_or(ExitCode::SUCCESS, told)
}

fn print(output: &Output, format: Format) -> std::io::Result<()> {
    let mut rendered = render::render(output, format);
    let mut stdout = std::io::stdout().lock();
    if stdout.is_terminal() {
        rendered = render::without_escapes(rendered);
    }
    match stdout.write_all(&rendered).and_then(|()| stdout.flush()) {
        // Whoever reads has seen enough: `zyflow task list | head` is no failure.
        Err(error) if error.kind() == std::io::ErrorKind::BrokenPipe => Ok(()),
        other => other,
    }
}

fn told(failure: &Failure) -> ExitCode {
    let code = failure.code.as_str();
    let shown = if std::io::stderr().is_terminal() { format!("\x1b[31m{code}\x1b[0m") } else { code.to_owned() };
    // If stderr is closed too, the exit code is all that is left to say it with.
    let _ = writeln!(
        std::io::stderr(),
        "zyflow: {shown}: {}",
        failure.message.replace(|symbol: char| symbol.is_control() && !symbol.is_ascii_whitespace(), " ")
    );
    failure.code.exit().into()
}

async fn run(cli: Cli) -> Result<Report, Failure> {
    let mut context = Context::new(cli.global);
    let ended = context.renew_ended_certificate().await;
    let done = match context.pin().await {
        Ok(()) => command(&context, cli.command).await,
        Err(failure) => Err(failure),
    };
    context.renew_certificate().await;
    if done.is_ok() {
        context.learn_endpoints().await;
    }
    match done {
        Ok(report) => Ok(report),
        Err(failure) if failure.code == Code::Certificate => Err(ended.unwrap_or(failure)),
        Err(failure) => Err(quorum::explained(&context, failure).await),
    }
}

async fn command(context: &Context, command: Command) -> Result<Report, Failure> {
    match command {
        Command::Dev(args) => dev::run(context, args).await,
        Command::Demo(args) => demo::run(context, args).await,
        Command::Init(args) => Box::pin(init::run(context, args)).await,
        Command::Branches(args) => git::branches(context, args).await,
        Command::Apply(args) => git::apply(context, args).await,
        Command::Trunk(command) => git::trunk(context, command).await,
        Command::MergeDriver(command) => merge_driver::run(context, command).await,
        Command::Status => admin::status(context).await,
        Command::Doctor => admin::doctor(context).await,
        Command::Console => console::link(context).await,
        Command::Login(args) => console::login(context, args).await,
        Command::Key(command) => key::run(context, command).await,
        Command::Invite(args) => invite::invite(context, args).await,
        Command::Join(args) => invite::accept_link(context, args).await,
        Command::Cluster(command) => cluster::run(context, command).await,
        Command::Auth(command) => present::run(context, auth::run, command).await,
        Command::Checkout(command) => checkout::run(context, command).await,
        Command::Agent(command) => agent::run(context, command).await,
        Command::AgentGuide => Ok(agent_guide::guide()),
        Command::Mcp(args) => mcp::serve(context, args).await,
        Command::Debug(command) => debug::run(context, command).await,
        Command::Project(command) => {
            if let ProjectCommand::Create { files, .. } | ProjectCommand::Set { files, .. } = &command {
                own_files::check_files(files)?;
            }
            present::run(context, project::run, command).await
        }
        Command::Change(command) => present::run(context, change::run, command).await,
        Command::Task(TaskCommand::Shared(command)) => {
            let mut caller = context.caller()?;
            if command.prefers_project() {
                caller.workspace = workspace::with_project(&caller).await;
            }
            present::run_as(context, caller, task::run, *command).await
        }
        Command::Task(TaskCommand::Export(args)) => task_export::export(context, args).await,
        Command::Import(args) => import::run(context, args).await,
        Command::Spec(command) => spec::run(context, command).await,
        Command::Conflict(command) => overwritten::run_conflict(context, command).await,
        Command::Point(command) => present::run(context, point::run, command).await,
        Command::Retention(command) => present::run(context, retention::run, command).await,
        Command::Diff(args) => diff::run(context, args).await,
        Command::Replay(args) => replay::run(context, args).await,
        Command::Log(args) => log::run(context, args).await,
        Command::Sql(args) => sql::run(context, args).await,
        Command::Rollback(args) => present::run(context, rollback::run, args).await,
        Command::Sync(args) => sync::sync(context, args).await,
        Command::Validate(args) => sync::validate(context, args).await,
        Command::Backup(command) => backup::run(context, command).await,
        Command::Forget(args) => forget::run(context, args).await,
        Command::Verify(args) => verify::run(context, args).await,
        Command::Bench(args) => bench::run(context, args).await,
    }
}
