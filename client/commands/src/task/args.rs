//! The arguments of `zyflow task`.

use std::time::Duration;

use clap::{Args, Subcommand, ValueEnum};
use zyflow_ops::ClaimId;
use zyflow_ops::queue::{Lease, Whole};
use zyflow_ops::resolve::{Scope, TaskRef};
use zyflow_ops::task::{Priority, Status};
use zyflow_stdx::time::millis;

use crate::options::ExpectArgs;

/// The subcommands of `zyflow task`.
#[derive(Debug, Subcommand)]
pub enum TaskCommand {
    /// List tasks.
    List(ListArgs),
    /// Show a task with its section, description, criteria, dependencies and documents.
    Show(TaskRef),
    /// Add a task to a change.
    Add(AddArgs),
    /// Set fields of one or more tasks; if one of them can't be set, none is changed.
    Set(SetArgs),
    /// Move a task within its change.
    Move(MoveArgs),
    /// Delete a task and its details; the tasks below it stay.
    Remove(RemoveArgs),
    /// Show what was changed in a task, when and by whom, oldest first.
    History(HistoryArgs),
    /// Show the best task that is ready, or say why there is none.
    Next(NextArgs),
    /// Explain why a task is ready or not.
    Why(WhyArgs),
    /// Claim a task so that no other worker takes it; claim it again to renew the lease.
    Claim(ClaimArgs),
    /// Release a task that you have claimed. It keeps its status and assignee. If it came from `next`, it is offered again.
    Release(ReleaseArgs),
    /// Comment on a task, or show its comments.
    Comment(CommentArgs),
    /// Search tasks for a text.
    Search(SearchArgs),
}

impl TaskCommand {
    /// Whether the result depends on the project of the current folder.
    #[must_use]
    pub fn prefers_project(&self) -> bool {
        matches!(self, Self::Next(NextArgs { scope: Scope { project: None, change: None }, .. }))
    }
}

#[derive(Debug, Args)]
pub struct WhyArgs {
    #[command(flatten)]
    pub(super) which: TaskRef,
    /// For whom [default: --author, or the name in your certificate].
    #[arg(long = "as", value_name = "NAME")]
    pub(super) holder: Option<String>,
}

#[derive(Debug, Args)]
pub struct ListArgs {
    #[command(flatten)]
    pub(super) filter: FilterArgs,
    /// Only tasks with this in their text.
    #[arg(long)]
    pub(super) text: Option<String>,
}

#[derive(Debug, Args)]
pub struct SearchArgs {
    /// Text to find in the text, note, labels, requirements or comments of tasks.
    pub(super) words: String,
    #[command(flatten)]
    pub(super) filter: FilterArgs,
}

#[derive(Debug, Args)]
pub struct FilterArgs {
    #[command(flatten)]
    pub(super) scope: Scope,
    /// Only tasks with this status.
    #[arg(long, value_enum)]
    pub(super) status: Option<Status>,
    /// Only tasks assigned to this person or agent.
    #[arg(long, value_name = "NAME")]
    pub(super) assignee: Option<String>,
    /// Only tasks that are ready for you, the most urgent first.
    #[arg(long)]
    pub(super) ready: bool,
    /// Show at most this many tasks; 0 means as many as the node sends.
    #[arg(long, default_value_t = 0)]
    pub(super) limit: u32,
}

#[derive(Debug, Args)]
pub struct HistoryArgs {
    #[command(flatten)]
    pub(super) which: TaskRef,
    /// Show at most this many changes, the newest ones; 0 means all.
    #[arg(long, value_name = "COUNT", default_value_t = 0)]
    pub(super) limit: u32,
}

#[derive(Debug, Args)]
pub struct SetArgs {
    /// An id from `zyflow task list`, or CHANGE#1.2 for task 1.2 of a change. All named tasks get the same values.
    #[arg(required = true, value_name = "TASK")]
    pub(super) tasks: Vec<String>,
    /// The project, if a path exists in several projects.
    #[arg(long, value_name = "NAME")]
    pub(super) project: Option<String>,
    #[command(flatten)]
    pub(super) fields: FieldArgs,
    /// Do nothing and exit with 4 if this claim was lost.
    #[arg(long, value_name = "ID")]
    pub(super) claim_id: Option<ClaimId>,
    #[command(flatten)]
    pub(super) expect: ExpectArgs,
}

#[derive(Debug, Args)]
#[group(required = true, multiple = true)]
pub struct FieldArgs {
    /// Status of the work.
    #[arg(long, value_enum)]
    pub(super) status: Option<Status>,
    /// A note, which isn't written into the file.
    #[arg(long, value_name = "TEXT")]
    pub(super) note: Option<String>,
    /// Who works on it; empty for nobody.
    #[arg(long, value_name = "NAME")]
    pub(super) assignee: Option<String>,
    /// How urgent it is.
    #[arg(long, value_enum)]
    pub(super) priority: Option<PriorityArg>,
    /// Due date, YYYY-MM-DD; empty for none.
    #[arg(long, value_name = "DATE")]
    pub(super) due: Option<String>,
    /// A label; may be repeated. The given labels replace all that the task had; empty removes them.
    #[arg(long = "label", value_name = "WORD")]
    pub(super) labels: Option<Vec<String>>,
    /// A task that must be done first; may be repeated. The given tasks replace all that were set; empty removes them.
    #[arg(long = "blocked-by", value_name = "TASK")]
    pub(super) blocked_by: Option<Vec<String>>,
}

#[derive(Debug, Args)]
pub struct AddArgs {
    /// The change: the path of its file, or a unique end of that path, for example add-login.
    pub(super) change: String,
    /// Text of the task, with its number if it is to have one.
    pub(super) text: String,
    /// Put it after this task and its details [default: after the last task].
    #[arg(long, value_name = "TASK")]
    pub(super) after: Option<String>,
    /// The project, if the path exists in several projects.
    #[arg(long, value_name = "NAME")]
    pub(super) project: Option<String>,
    /// The change is meant.
    #[command(flatten)]
    pub(super) expect: ExpectArgs,
}

#[derive(Debug, Args)]
pub struct MoveArgs {
    #[command(flatten)]
    pub(super) which: TaskRef,
    #[command(flatten)]
    pub(super) to: Place,
    #[command(flatten)]
    pub(super) expect: ExpectArgs,
}

#[derive(Debug, Args)]
pub struct RemoveArgs {
    #[command(flatten)]
    pub(super) which: TaskRef,
    #[command(flatten)]
    pub(super) expect: ExpectArgs,
}

#[derive(Debug, Args)]
#[group(required = true, multiple = false)]
pub struct Place {
    /// Put it after this task and its details.
    #[arg(long, value_name = "TASK")]
    pub(super) after: Option<String>,
    /// Put it before all other tasks.
    #[arg(long)]
    pub(super) first: bool,
}

#[derive(Debug, Args)]
pub struct ClaimArgs {
    #[command(flatten)]
    pub(super) which: TaskRef,
    #[command(flatten)]
    pub(super) lease: LeaseArgs,
    /// Only renew this claim; exit with 4 if it was lost.
    #[arg(long, value_name = "ID")]
    pub(super) claim_id: Option<ClaimId>,
    #[command(flatten)]
    pub(super) expect: ExpectArgs,
}

#[derive(Debug, Args)]
pub struct ReleaseArgs {
    #[command(flatten)]
    pub(super) which: TaskRef,
    /// Who has the claim [default: --author, or the name in your certificate].
    #[arg(long = "as", value_name = "NAME")]
    pub(super) holder: Option<String>,
    /// Release the task even if another worker holds it.
    #[arg(long)]
    pub(super) force: bool,
    /// Release all tasks of its section or file.
    #[arg(long, value_enum)]
    pub(super) whole: Option<Whole>,
    /// Only release this claim; exit with 4 if it was lost.
    #[arg(long, value_name = "ID")]
    pub(super) claim_id: Option<ClaimId>,
    #[command(flatten)]
    pub(super) expect: ExpectArgs,
}

#[derive(Debug, Args)]
pub struct NextArgs {
    #[command(flatten)]
    pub(super) scope: Scope,
    /// Also claim it; if somebody else was quicker, claim the next one.
    #[arg(long)]
    pub(super) claim: bool,
    /// Count the unmerged work of this branch as finished [default: that of the current worktree].
    #[arg(long, value_name = "NAME")]
    pub(super) branch: Option<String>,
    /// If nothing is ready, wait for a task: without limit, or for this long.
    #[arg(long, value_name = "TIME", num_args = 0..=1, default_missing_value = "3650d", value_parser = crate::options::duration)]
    pub(crate) wait: Option<Duration>,
    #[command(flatten)]
    pub(super) lease: LeaseArgs,
}

#[derive(Debug, Args)]
pub struct CommentArgs {
    #[command(flatten)]
    pub(super) which: TaskRef,
    /// The comment; without it, the task's comments are shown.
    pub(super) text: Option<String>,
    #[command(flatten)]
    pub(super) expect: ExpectArgs,
}

#[derive(Debug, Clone, Args)]
pub struct LeaseArgs {
    /// How long the claim lasts, for example 90s, 30m or 8h; at most 31 days. A number without a unit is seconds.
    #[arg(long, value_name = "TIME", default_value = "1h", value_parser = crate::options::duration)]
    pub(super) lease: Duration,
    /// Who gets the claim [default: --author, or the name in your certificate].
    #[arg(long = "as", value_name = "NAME")]
    pub(super) holder: Option<String>,
    /// Only claim the task: don't assign it or set its status to in-progress.
    #[arg(long)]
    pub(super) only: bool,
    /// Keep other workers out of the task's section or file. `task next --claim` then gives you its tasks.
    #[arg(long, value_enum)]
    pub(super) whole: Option<Whole>,
}

impl From<LeaseArgs> for Lease {
    fn from(args: LeaseArgs) -> Self {
        Self {
            duration_ms: millis(args.lease),
            holder: args.holder,
            only: args.only,
            whole: args.whole,
            claim_id: None,
        }
    }
}

/// A priority, as it is written; `none` takes it away.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum PriorityArg {
    /// Can wait.
    Low,
    /// Normal.
    Medium,
    /// Before others.
    High,
    /// No priority.
    None,
}

impl From<PriorityArg> for Option<Priority> {
    fn from(priority: PriorityArg) -> Self {
        match priority {
            PriorityArg::Low => Some(Priority::Low),
            PriorityArg::Medium => Some(Priority::Medium),
            PriorityArg::High => Some(Priority::High),
            PriorityArg::None => None,
        }
    }
}
