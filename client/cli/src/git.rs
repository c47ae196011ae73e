//! `zyflow branches`, `zyflow apply` and `zyflow trunk`.

use std::path::Path;
use std::process::{Command, Stdio};

use clap::{Args, Subcommand};
use serde_json::{Value, json};
use zyflow_checkout::repo::Plumbing;
use zyflow_ops::git::{self, PendingEdit, TrunkReset, Workflow};
use zyflow_ops::{Caller, Code, Failure, Result, project};

use crate::{Context, Output, Report};

#[derive(Debug, Args)]
pub(crate) struct BranchesArgs {
    #[command(subcommand)]
    command: Option<BranchesCommand>,
    /// The project [default: that of the current folder].
    #[arg(long, global = true, value_name = "NAME")]
    project: Option<String>,
    /// Also list reports that are merged, dismissed or expired.
    #[arg(long)]
    all: bool,
}

#[derive(Debug, Subcommand)]
enum BranchesCommand {
    /// End the report of an abandoned branch, which frees its tasks.
    Dismiss {
        /// The branch, or the id of its report.
        branch: String,
    },
    /// Stop reporting a branch of this clone.
    Private {
        /// The branch, which need not exist yet [default: the current one].
        branch: Option<String>,
        /// Report it again.
        #[arg(long)]
        off: bool,
    },
}

#[derive(Debug, Args)]
pub(crate) struct ApplyArgs {
    /// Only this change.
    change: Option<String>,
    /// Only list the pending edits.
    #[arg(long)]
    dry_run: bool,
    /// Drop the edits instead, for everyone; first creates a rollback point.
    #[arg(long)]
    discard: bool,
    /// The project [default: that of the current folder].
    #[arg(long, value_name = "NAME")]
    project: Option<String>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum TrunkCommand {
    /// Show the last trunk commit that the project has taken in.
    Show {
        /// The project [default: that of the current folder].
        #[arg(long, value_name = "NAME")]
        project: Option<String>,
    },
    /// After a force push or a move of the repository: fetch, and make this clone's trunk the project's.
    Reset {
        /// Only fetch, and show how the task files would change.
        #[arg(long)]
        dry_run: bool,
    },
}

pub(crate) async fn branches(context: &Context, args: BranchesArgs) -> Result<Report> {
    let caller = context.caller()?;
    match args.command {
        Some(BranchesCommand::Dismiss { branch }) => {
            Ok(one(json!(git::dismiss(&caller, &only_project(&caller, args.project).await?, &branch).await?)))
        }
        Some(BranchesCommand::Private { branch, off }) => {
            let branch = branch.map_or_else(|| run(&["symbolic-ref", "--short", "HEAD"]), Ok)?;
            run(&["config", &format!("branch.{branch}.zyflowPrivate"), &(!off).to_string()])?;
            Ok(one(json!({ "branch": branch, "private": !off })))
        }
        None => {
            let mut items = Vec::new();
            for project in projects(&caller, args.project).await? {
                for branch in
                    git::branches(&caller, &project).await?.iter().filter(|branch| args.all || branch.has_work())
                {
                    branch
                        .warnings
                        .iter()
                        .for_each(|warning| crate::context::warn(&format!("`{}`: {warning}", branch.name)));
                    items.push(json!(branch));
                }
                if context.is_for_people() && !git::pending(&caller, &project, None).await?.is_empty() {
                    context
                        .remark(&format!("{project} has edits that are pending for git: see `zyflow apply --dry-run`"));
                }
            }
            let columns = &["project", "person", "branch", "state", "updated", "drafted", "started", "finished"];
            Ok(Output::List { columns, items, revision: None }.into())
        }
    }
}

pub(crate) async fn apply(context: &Context, args: ApplyArgs) -> Result<Report> {
    let (caller, change) = (context.caller()?, args.change.as_deref());
    let project = only_project(&caller, args.project).await?;
    let edits = git::pending(&caller, &project, change).await?;
    if edits.is_empty() {
        context.remark("no edits are pending");
    }
    if args.dry_run || edits.is_empty() {
        return Ok(preview(&edits));
    }
    if args.discard {
        return Ok(one(json!({ "discarded": edits.len(), "point": git::discard(&caller, &project, &edits).await? })));
    }
    if git::local_project(&caller).as_ref() != Some(&project) {
        return Err(Failure::new(Code::Usage, format!("run this in a checkout of {project}")));
    }
    let files = git::apply(&caller, change).await?;
    context.remark("Commit the files. The edits are pending until they reach the trunk.");
    let failure =
        files.iter().any(|file| file.reason.is_some()).then(|| Failure::new(Code::Conflict, "some files were skipped"));
    let items = files.iter().map(|file| json!(file)).collect();
    Ok(Report { output: Output::List { columns: &["result", "path", "reason"], items, revision: None }, failure })
}

pub(crate) async fn trunk(context: &Context, command: TrunkCommand) -> Result<Report> {
    let caller = context.caller()?;
    let describe = |trunk: &zyflow_api::v1::Trunk| json!({ "repository": trunk.repository, "branch": trunk.branch, "commit": trunk.commit });
    match command {
        TrunkCommand::Show { project } => Ok(one(describe(
            &git::state(&caller, &only_project(&caller, project).await?).await?.trunk.unwrap_or_default(),
        ))),
        TrunkCommand::Reset { dry_run } => {
            let reset = TrunkReset::plan(&caller, fetch).await?;
            if reset.files.is_empty() {
                context.remark("no task file changes");
            }
            if dry_run {
                return Ok(preview(&reset.files));
            }
            for file in &reset.files {
                context.remark(&String::from_utf8_lossy(&crate::render::without_escapes(diff(file).into_bytes())));
            }
            let mut item = describe(&reset.trunk);
            item["point"] = reset.commit(&caller).await?.into();
            Ok(one(item))
        }
    }
}

/// Runs git in the current folder.
pub(crate) fn run(args: &[&str]) -> Result<String> {
    Plumbing::new(Path::new(".")).run(args).map_err(|error| Failure::new(Code::Precondition, error.to_string()))
}

/// Unlike [`run`], this may take long, show progress and ask for a password.
fn fetch(remote: &str) -> Result<()> {
    let is_done = Command::new("git")
        .args(["fetch", "--", remote])
        .stdout(Stdio::null())
        .status()
        .is_ok_and(|status| status.success());
    is_done.then_some(()).ok_or_else(|| {
        Failure::new(Code::Precondition, format!("`git fetch {remote}` failed, so the trunk was not reset"))
    })
}

/// The named project, or that of the current folder, or all that have the git workflow.
async fn projects(caller: &Caller, named: Option<String>) -> Result<Vec<String>> {
    let candidates = match named.or_else(|| git::local_project(caller)) {
        Some(name) => vec![name],
        None => project::list(caller).await?.value.into_iter().map(|project| project.name).collect(),
    };
    let mut found = Vec::new();
    for name in candidates {
        found.extend((Workflow::of(caller, &name).await? == Workflow::Git).then_some(name));
    }
    if found.is_empty() {
        return Err(Failure::new(Code::Precondition, "this needs the git workflow: see `zyflow project set --help`"));
    }
    Ok(found)
}

async fn only_project(caller: &Caller, named: Option<String>) -> Result<String> {
    let ambiguous =
        |all: Vec<String>| Failure::new(Code::Usage, format!("choose one of {} with --project", all.join(", ")));
    <[_; 1]>::try_from(projects(caller, named).await?).map(|[only]| only).map_err(ambiguous)
}

fn one(item: Value) -> Report {
    Output::One { item, revision: None }.into()
}

fn preview(edits: &[PendingEdit]) -> Report {
    let items: Vec<_> =
        edits.iter().map(|edit| json!({ "from": edit.trunk_path, "path": edit.path, "diff": diff(edit) })).collect();
    Output::Text { text: edits.iter().map(diff).collect::<String>().into_bytes(), value: json!({ "items": items }) }
        .into()
}

fn diff(edit: &PendingEdit) -> String {
    let [old, new] = [&edit.trunk_path, &edit.path].map(|path| path.as_deref().unwrap_or("/dev/null"));
    format!(
        "--- {old}\n+++ {new}\n{}",
        similar::TextDiff::from_lines(edit.trunk_text.as_str(), edit.text.as_str()).unified_diff()
    )
}
