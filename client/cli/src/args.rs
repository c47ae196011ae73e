//! The grammar of the command line.

use clap::{Parser, Subcommand};
use zyflow_commands::options::Global;
use zyflow_commands::{auth, change, conflict, log, point, project, retention, rollback, task};

use super::{
    agent, backup, bench, checkout, cluster, console, debug, demo, dev, diff, forget, import, invite, key, replay,
    spec, sql, sync, task_export, verify,
};

/// Coordinates teams and coding agents that plan in tasks.md files.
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

#[derive(Debug, Subcommand)]
pub(super) enum Command {
    /// Start syncing a folder: finds its task files, creates or picks the project, and starts the sync agent.
    Init(crate::init::InitArgs),
    /// Run a cluster on this machine to try ZyFlow, with demo checkouts or a folder of your own, until Ctrl-C.
    Dev(dev::DevArgs),
    /// Run a demo cluster on this machine until Ctrl-C, or a scripted test of it with --once.
    Demo(demo::DemoArgs),
    /// Show the state of every node in the profile.
    Status,
    /// Look for problems with the profile, certificates, nodes and checkouts.
    Doctor,
    /// Print a link that signs you in to the web console: a live board, conflicts, history, permissions and nodes.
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
    /// Manage permissions: roles, groups and tokens.
    #[command(subcommand)]
    Auth(auth::AuthCommand),
    /// Manage checkouts: folders whose task files are synced with a project, by the sync agent or by a node.
    #[command(subcommand)]
    Checkout(checkout::CheckoutCommand),
    /// Manage the sync agent: the background service that syncs checkouts on a workstation.
    #[command(subcommand)]
    Agent(agent::AgentCommand),
    /// Print what coding agents need to know to work on tasks, for your AGENTS.md.
    AgentGuide,
    /// Offer tasks to a coding agent as tools, by the Model Context Protocol over standard input and output.
    Mcp(crate::mcp::McpArgs),
    /// Collect what a maintainer needs to find a fault.
    #[command(subcommand)]
    Debug(debug::DebugCommand),
    /// Manage projects: named sets of task files.
    #[command(subcommand)]
    Project(project::ProjectCommand),
    /// Manage changes. A change is one task file, as in OpenSpec.
    #[command(subcommand)]
    Change(change::ChangeCommand),
    /// Show, edit and claim tasks. TASK is an id from `zyflow task list`, or CHANGE#1.2 for task 1.2 of a change.
    #[command(subcommand)]
    Task(TaskCommand),
    /// List who is working on what: tasks that are finished or drafted on a branch, and not merged.
    Branches(crate::git::BranchesArgs),
    /// Write edits from the console, HTTP, SQL or a rollback into this worktree, to commit them.
    Apply(crate::git::ApplyArgs),
    /// Show or reset the trunk of a project with the git workflow.
    #[command(subcommand)]
    Trunk(crate::git::TrunkCommand),
    /// Let git merge ticks on neighbouring lines without a conflict.
    #[command(subcommand)]
    MergeDriver(crate::merge_driver::MergeDriverCommand),
    /// Import tasks from beads, Backlog.md, GitHub issues or the legacy ZyFlow app; a repeated import changes nothing.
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
    /// Show how texts and task fields changed between two revisions, times or rollback points.
    Diff(diff::DiffArgs),
    /// Show the history: what happened, when and by whom.
    Log(log::LogArgs),
    /// Replay past events on a scratch copy of the state, and check that the result is the same.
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

#[derive(Debug, Subcommand)]
pub(super) enum TaskCommand {
    #[command(flatten)]
    Shared(Box<task::TaskCommand>),
    /// Print all tasks as JSON lines in the format of beads, which `zyflow import` reads as well.
    Export(task_export::ExportArgs),
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory;

    #[test]
    fn the_grammar_holds_together() {
        Cli::command().debug_assert();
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
