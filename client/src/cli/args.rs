//! The grammar of the command line.

use super::report::Failure;
use super::{
    agent, auth, backup, bench, change, checkout, cluster, conflict, console, debug, demo, dev, diff, forget, import,
    invite, key, log, point, project, replay, retention, rollback, spec, sql, sync, task, verify,
};
use crate::code::Code;
use crate::moment::Moment;
use crate::read::Consistency;
use clap::{Args, Parser, Subcommand, ValueEnum};
use std::path::PathBuf;
use std::time::Duration;
use zyflow_machine::id::Revision;

/// Keeps a team's tasks.md files the same in every checkout, on every machine.
#[derive(Debug, Parser)]
#[command(name = "zyflow", version, propagate_version = true, arg_required_else_help = true)]
#[command(
    after_help = "Exit codes: 0 success, 1 failure, 2 invalid usage, 3 not found, 4 conflict or outdated version, 5 cluster unavailable, 6 permission denied."
)]
pub struct Cli {
    /// What every command knows.
    #[command(flatten)]
    pub global: Global,
    #[command(subcommand)]
    pub(super) command: Command,
}

impl Cli {
    /// A command line that a program has put together, without the word `zyflow`.
    pub(super) fn of_words(words: Vec<String>) -> Result<Self, Failure> {
        Self::try_parse_from(std::iter::once("zyflow".to_owned()).chain(words)).map_err(|error| {
            let text = error.to_string();
            let first = text.lines().next().unwrap_or_default();
            Failure::new(Code::Usage, first.trim_start_matches("error: "))
        })
    }
}

/// Heading of these options in every help text, so that they don't stand between a command's own.
const GLOBAL: &str = "Options of every command";

/// What every command knows.
#[derive(Debug, Clone, Args)]
pub struct Global {
    /// The profile: a file with the cluster's addresses and your certificate [default: zyflow/client.toml in your configuration folder].
    #[arg(long, global = true, help_heading = GLOBAL, value_name = "FILE", env = "ZYFLOW_PROFILE")]
    pub profile: Option<PathBuf>,
    /// Output format.
    #[arg(short, long, global = true, help_heading = GLOBAL, value_enum, default_value_t = Format::Table)]
    pub output: Format,
    /// Read the state as of a revision (128), a time (2026-11-26T14:00:00Z), some time ago (10m) or a rollback point.
    #[arg(long, global = true, help_heading = GLOBAL, value_name = "REV|TIME|POINT", value_parser = moment)]
    pub at: Option<Moment>,
    /// How fresh reads must be: local (what the node has), at-least=REV (that revision or newer), linearizable (everything acknowledged so far) or
    /// lease (like linearizable, but trusts the leader's clock).
    #[arg(long, global = true, help_heading = GLOBAL, value_name = "HOW", default_value = "linearizable", value_parser = consistency)]
    pub consistency: Consistency,
    /// How long to wait for the cluster, for example 500ms, 10s or 2m.
    #[arg(long, global = true, help_heading = GLOBAL, value_name = "TIME", default_value = "10s", value_parser = duration)]
    pub timeout: Duration,
    /// Don't ask for confirmation.
    #[arg(long, global = true, help_heading = GLOBAL)]
    pub yes: bool,
    /// Ask this node first: its position among the `endpoints` of the profile, counted from 1. If it doesn't answer, most commands ask another.
    #[arg(long, global = true, help_heading = GLOBAL, value_name = "N")]
    pub node: Option<usize>,
    /// Author to record for your changes, in addition to the name in your certificate [default: only that name].
    #[arg(long, global = true, help_heading = GLOBAL, value_name = "NAME", env = "ZYFLOW_AUTHOR")]
    pub author: Option<String>,
}

/// Output format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// A table for people.
    Table,
    /// One JSON document.
    Json,
    /// One JSON document per line, one for each item.
    Jsonl,
}

#[derive(Debug, Subcommand)]
pub(super) enum Command {
    /// Run a cluster on this machine to try ZyFlow, with demo checkouts or a folder of your own, until Ctrl-C.
    Dev(dev::DevArgs),
    /// Run a demo cluster on this machine until Ctrl-C, or a scripted test of it with --once.
    Demo(demo::DemoArgs),
    /// Show the state of every node in the profile.
    Status,
    /// Look for problems with the profile, certificates, nodes and checkouts.
    Doctor,
    /// Print a link that signs you in to the web console: a live board, conflicts, history, rights and nodes.
    Console,
    /// Sign in with your organisation's account on a machine without a browser, and print a token for MCP and HTTP.
    Login(console::LoginArgs),
    /// Create a link with which a person can join the cluster.
    Invite(invite::InviteArgs),
    /// Join a cluster with an invitation link: creates your key and profile, and gets your certificate.
    Join(invite::JoinArgs),
    /// Create a cluster, and manage its nodes.
    #[command(subcommand)]
    Cluster(cluster::ClusterCommand),
    /// Show or change the data key, which encrypts everything that the cluster stores.
    #[command(subcommand)]
    Key(key::KeyCommand),
    /// Manage who may do what: roles, groups and tokens of people, agents and nodes.
    #[command(subcommand)]
    Auth(auth::AuthCommand),
    /// Manage checkouts: folders whose task files are kept in sync with a project, by this machine's agent or by a node.
    #[command(subcommand)]
    Checkout(checkout::CheckoutCommand),
    /// Sync checkouts on this machine without making it a node.
    #[command(subcommand)]
    Agent(agent::AgentCommand),
    /// Print what coding agents need to know to work on tasks, for your AGENTS.md.
    AgentGuide,
    /// Offer tasks to a coding agent as tools, by the Model Context Protocol over standard input and output.
    Mcp,
    /// Collect what a maintainer needs to find a fault.
    #[command(subcommand)]
    Debug(debug::DebugCommand),
    /// Manage projects: named sets of changes.
    #[command(subcommand)]
    Project(project::ProjectCommand),
    /// Manage changes: each is the text and the tasks of one tasks.md file.
    #[command(subcommand)]
    Change(change::ChangeCommand),
    /// Show, edit and claim tasks. TASK is an id from `zyflow task list`, or CHANGE#1.2 for task 1.2 of a change.
    #[command(subcommand)]
    Task(task::TaskCommand),
    /// Import tasks from beads, Backlog.md, GitHub issues or ZyFlow until 0.6; a repeated import changes nothing.
    Import(import::ImportArgs),
    /// Print the text of a change; check and merge task files.
    #[command(subcommand)]
    Spec(spec::SpecCommand),
    /// List and resolve conflicts: edits that contradict each other.
    #[command(subcommand)]
    Conflict(conflict::ConflictCommand),
    /// Manage rollback points: names for revisions, the same on every machine.
    #[command(subcommand)]
    Point(point::PointCommand),
    /// Show or set how much history the cluster keeps.
    #[command(subcommand)]
    Retention(retention::RetentionCommand),
    /// Restore an earlier state of everything, a project or a change, on every machine; first creates a rollback point to undo it with.
    Rollback(rollback::RollbackArgs),
    /// Show what changed between two moments: texts and task fields.
    Diff(diff::DiffArgs),
    /// Show the history: what happened, when and by whom.
    Log(log::LogArgs),
    /// Apply past events again on a node, apart from its state, and check that the result is the same.
    Replay(replay::ReplayArgs),
    /// Query the state in SQL, change tasks with it, or export everything as an SQLite file.
    Sql(sql::SqlArgs),
    /// Reconcile the text of a change with its runtime state: the task fields that the cluster keeps.
    Sync(sync::SyncArgs),
    /// Report where texts, runtime state and checkouts disagree, and repair it with --fix.
    Validate(sync::ValidateArgs),
    /// Back up the cluster to a folder or an S3 bucket, and restore a new cluster from there.
    #[command(subcommand)]
    Backup(backup::BackupCommand),
    /// Remove a secret, such as a password pasted into a task, from the whole history on every node.
    Forget(forget::ForgetArgs),
    /// Check that all nodes hold the same state.
    Verify(verify::VerifyArgs),
    /// Measure how fast a cluster is: writes by default, or reads and file syncs.
    Bench(bench::BenchArgs),
}

/// `500ms`, `10s`, `1h30m`, `2d`; a bare number is seconds.
pub(super) fn duration(text: &str) -> Result<Duration, String> {
    match text.parse::<u64>() {
        Ok(seconds) if seconds > 0 && seconds < SECONDS_MAX => Ok(Duration::from_secs(seconds)),
        _ => length(text),
    }
}

/// A hundred years: nothing lasts longer.
const SECONDS_MAX: u64 = 100 * 366 * 24 * 60 * 60;

/// The same with its unit: `12h` or `90d`. A day has 24 hours.
pub(super) fn length(text: &str) -> Result<Duration, String> {
    let wrong = || format!("invalid duration `{text}`: write for example 500ms, 10s, 1h30m or 90d");
    let length = zyflow_stdx::time::parse_duration(text).ok_or_else(wrong)?;
    if length.as_millis() > 0 && length.as_secs() < SECONDS_MAX { Ok(length) } else { Err(wrong()) }
}

/// A revision, a time or a rollback point, as of now.
pub(super) fn moment(text: &str) -> Result<Moment, String> {
    Moment::parse(text, &jiff::Zoned::now()).map_err(|error| error.to_string())
}

fn consistency(text: &str) -> Result<Consistency, String> {
    let at_least = || text.strip_prefix("at-least")?.strip_prefix(['=', ':', ' '])?.parse().ok();
    match text {
        "local" => Ok(Consistency::Local),
        "linearizable" => Ok(Consistency::Linearizable),
        "lease" => Ok(Consistency::Lease),
        _ => at_least()
            .map(|revision| Consistency::AtLeast(Revision(revision)))
            .ok_or_else(|| format!("invalid consistency `{text}`: write local, linearizable, lease or at-least=REV")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory;

    #[test]
    fn the_grammar_holds_together() {
        Cli::command().debug_assert();
    }

    #[test]
    fn times_have_units_and_are_never_zero() {
        assert_eq!(duration("500ms"), Ok(Duration::from_millis(500)));
        assert_eq!(duration("10s"), Ok(Duration::from_secs(10)));
        assert_eq!(duration("3"), Ok(Duration::from_secs(3)));
        assert_eq!(duration("2m"), Ok(Duration::from_mins(2)));
        assert_eq!(duration("1h30m"), Ok(Duration::from_mins(90)));
        assert_eq!(duration("2d"), Ok(Duration::from_hours(48)));
        for bad in ["", "s", "0", "0s", "-1s", "1 month", "soon", "99999999999999999999s", "18446744073709551615"] {
            assert!(duration(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn consistencies() {
        assert_eq!(consistency("local"), Ok(Consistency::Local));
        assert_eq!(consistency("at-least=7"), Ok(Consistency::AtLeast(Revision(7))));
        for bad in ["", "at-least", "at-least=x", "strong"] {
            assert!(consistency(bad).is_err(), "{bad}");
        }
    }

    const CONTRACT: &[&str] = &[
        "zyflow dev --nodes 3 --dir d",
        "zyflow dev plans --files TODO.md --files backlog/tasks/*.md",
        "zyflow status -o json",
        "zyflow cluster status",
        "zyflow cluster init --member 1=127.0.0.1:7101",
        "zyflow cluster init --member 1=127.0.0.1:7101,127.0.0.1:7201 --member 2=127.0.0.1:7102",
        "zyflow cluster add 4 127.0.0.1:7104 --api 127.0.0.1:7204 --timeout 5m",
        "zyflow cluster promote 4",
        "zyflow cluster demote 4",
        "zyflow cluster remove 4 --yes",
        "zyflow cluster address 4 127.0.0.1:7104",
        "zyflow cluster transfer 2",
        "zyflow checkout add . --project demo --take merge",
        "zyflow checkout add . --project demo --dry-run",
        "zyflow checkout list",
        "zyflow checkout rescan .",
        "zyflow project show demo",
        "zyflow change show tasks.md --at 12",
        "zyflow task list --project demo --status in-progress -o jsonl",
        "zyflow task show 12.3",
        "zyflow task add tasks.md Write-it --after tasks.md#1.1",
        "zyflow task set tasks.md#1.2 12.4 --status done --note hello --expected 9",
        "zyflow task move 12.3 --after 12.1",
        "zyflow task remove 12.3 --expect 9",
        "zyflow task claim 12.3 --expect 9",
        "zyflow change move add-login --to b/tasks.md --expect 9",
        "zyflow change delete add-login --expect 9 --yes",
        "zyflow project policy demo --strategy merge --expect 9",
        "zyflow task history 12.3",
        "zyflow spec show tasks.md --at 12",
        "zyflow spec check a.md b -o jsonl",
        "zyflow spec merge a b c",
        "zyflow verify",
        "zyflow forget --file secret.txt --backup backups --backup s3://bucket/team --yes",
        "zyflow forget --dry-run",
        "zyflow backup create backups --full",
        "zyflow backup list s3://bucket/team",
        "zyflow backup verify backups --key data.key",
        "zyflow backup restore backups --config zyflowd.toml --to 2026-11-26T14:00:00Z",
        "zyflow spec check a.md --dialect kiro,~=blocked",
        "zyflow checkout add . --project demo --dialect kiro",
        "zyflow checkout rescan . --confirm-deletions",
        "zyflow bench --sync --checkouts 20 --files 50 --seconds 60 -o json",
        "zyflow bench --reads --edits 5000 --seconds 10 -o json",
        "zyflow sql --export state.sqlite --at before-release",
        "zyflow task next --claim --lease 30m --as agent-7",
        "zyflow task claim tasks.md#1.2 --lease 8h",
        "zyflow task release 12.3 --force",
        "zyflow task comment 12.3 hello",
        "zyflow task search log",
        "zyflow task export --project demo",
        "zyflow import .beads/issues.jsonl --project demo --dry-run",
        "zyflow import tasks.db --project demo --from zyflow --only web --into tasks.md",
        "zyflow conflict list --all",
        "zyflow conflict show 12.3",
        "zyflow conflict resolve 12.3 12.4 --take other --dry-run",
        "zyflow point create before-release --at 12",
        "zyflow point list",
        "zyflow diff 12 before-release --project demo --change add-login -o json",
        "zyflow task list --at 10m",
        "zyflow replay --from 1 --to before-release --mode verbose --strategy parallel",
        "zyflow replay --from 1 --project demo --mode dry-run",
        "zyflow replay --list -o json",
        "zyflow task list --at before-release",
        "zyflow log --from 12 --to 2026-11-26T14:00:00Z --type task-set --type marked -o jsonl",
        "zyflow log --follow --project demo --change add-login --task 12.3 --by ann --limit 10",
        "zyflow point remove before-release --yes",
        "zyflow project policy demo --strategy mark=spec-wins --allow todo=in-progress --convention kiro",
        "zyflow project policy demo --dialect kiro",
        "zyflow rollback before-release --dry-run",
        "zyflow rollback 12 --project demo --yes",
        "zyflow rollback 12 --change add-login --expected 40 -o json",
        "zyflow retention show",
        "zyflow retention set --revisions 100000 --age 90d",
        "zyflow retention set --all",
        "zyflow retention compact before-release --yes",
        "zyflow auth who",
        "zyflow auth check member --project web --of ann",
        "zyflow auth grant ann admin --project web",
        "zyflow auth revoke clients",
        "zyflow auth list ann -o json",
        "zyflow auth group ann team --leave",
        "zyflow auth owner agent-5 ann",
        "zyflow auth token nightly-report --role reader --project web --for 30d",
        "zyflow auth token --end 1f",
        "zyflow auth remove ann --give-to bob --yes",
        "zyflow auth confirm",
        "zyflow change archive add-login --date 2026-01-02",
        "zyflow change move add-login --to b/tasks.md",
        "zyflow sync add-login --direction spec-to-runtime --dry-run",
        "zyflow sync add-login --history",
        "zyflow validate add-login",
        "zyflow validate --fix --dry-run",
        "zyflow bench --clients 64 --seconds 10 --size 256 --batch 4 --read local -o json",
    ];

    #[test]
    fn commands_of_the_contract_parse() {
        for line in CONTRACT {
            if let Err(error) = Cli::try_parse_from(line.split(' ')) {
                panic!("{line}: {error}");
            }
        }
        for line in [
            "zyflow",
            "zyflow auth grant ann owner",
            "zyflow task set 1.2 --status sleeping",
            "zyflow spec merge a b",
            "zyflow task move 1.2",
        ] {
            assert_eq!(Cli::try_parse_from(line.split(' ')).unwrap_err().exit_code(), 2, "{line}");
        }
    }
}
