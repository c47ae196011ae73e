//! Changes a project's workflow or its trunk record, with a preview and a rollback point.

use serde::Serialize;
use zyflow_api::v1;
use zyflow_api::v1::git_request::{Configure, Operation};

use super::{PendingEdit, Worktree, call, failure, required_worktree};
use crate::{Caller, Code, Failure, Result, point, project, queue, resolve};

/// How a project's files and the cluster are kept in agreement.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "clap", derive(clap::ValueEnum))]
#[serde(rename_all = "lowercase")]
pub enum Workflow {
    /// Every edit is written into every checkout.
    #[default]
    Live,
    /// Git moves the files. A tick is `review` until it reaches the trunk.
    Git,
}

impl Workflow {
    /// The workflow of a project.
    pub async fn of(caller: &Caller, name: &str) -> Result<Self> {
        let id = resolve::project(&caller.client, caller.read, name).await?.value.id;
        Ok(if project::settings(caller, id).await?.is_some_and(|settings| settings.git_workflow) {
            Self::Git
        } else {
            Self::Live
        })
    }
}

/// The result of [`configure`].
#[derive(Clone, Debug, Serialize)]
pub struct Switch {
    /// The workflow afterwards.
    pub workflow: Workflow,
    /// What changes.
    pub effects: Vec<String>,
    /// The rollback point, unless nothing was done.
    pub point: Option<String>,
}

/// Sets the workflow, the trunk branch or both.
pub async fn configure(
    caller: &Caller,
    project: &str,
    workflow: Option<Workflow>,
    trunk: Option<String>,
    is_dry_run: bool,
) -> Result<Switch> {
    let id = resolve::project(&caller.client, caller.now(), project).await?.value.id;
    project::settings(caller, id).await?.ok_or_else(|| queue::needs_upgrade("choosing a workflow"))?;
    let state = call(caller, project, Operation::Overview(v1::Nothing {})).await?;
    let is_git = workflow.map_or(state.is_git, |workflow| workflow == Workflow::Git);
    if trunk.as_ref().is_some_and(|name| {
        !is_git
            || name.is_empty()
            || name.starts_with('-')
            || name.contains(|symbol: char| symbol <= ' ' || ":~^?*[\\".contains(symbol))
    }) {
        return Err(Failure::new(
            Code::Usage,
            "--trunk needs the git workflow and the name of a branch, such as `main`",
        ));
    }
    let mut effects = Vec::new();
    if is_git && !state.is_git {
        let files = resolve::changes(&caller.client, caller.now(), Some(project)).await?.value.len();
        effects.push(format!("checkouts stop writing the task files ({files}), unless git ignores them"));
        effects.push("edits that the trunk lacks become pending, for `zyflow apply`".to_owned());
        effects.push("older agents and folders without git stop syncing".to_owned());
    } else if state.is_git && !is_git {
        effects.push("checkouts write every edit into the task files, so git may refuse to pull".to_owned());
        effects.extend(state.pending.iter().map(|edit| {
            format!("the pending edit of {} is written", edit.path.as_deref().unwrap_or(edit.trunk_path()))
        }));
        let reports = state.branches.iter().filter(|report| report.ending() == v1::Ending::None);
        effects.extend(
            reports.map(|report| {
                format!("the unmerged work of {} on `{}` is no longer shown", report.person, report.name)
            }),
        );
    }
    effects.extend(trunk.iter().map(|name| format!("ticks on `{name}` count as done")));
    let mut switch = Switch { workflow: if is_git { Workflow::Git } else { Workflow::Live }, effects, point: None };
    if !is_dry_run && !switch.effects.is_empty() {
        caller.confirm(&format!("In {project}: {}. Continue?", switch.effects.join("; ")))?;
        switch.point = Some(point::before(caller, "workflow", project).await?);
        call(caller, project, Operation::Configure(Configure { is_git: Some(is_git), trunk_branch: trunk })).await?;
    }
    Ok(switch)
}

/// A planned move of the trunk record to the trunk of the caller's clone.
#[derive(Debug)]
pub struct TrunkReset {
    /// The new record.
    pub trunk: v1::Trunk,
    /// How its files differ from those of the old record.
    pub files: Vec<PendingEdit>,
    worktree: Box<Worktree>,
}

impl TrunkReset {
    /// Has `fetch` update the trunk's remote, so that a stale clone can't move the record back.
    pub async fn plan(caller: &Caller, fetch: impl FnOnce(&str) -> Result<()>) -> Result<Self> {
        required_worktree(caller).await?.session.trunk_remote().map_or(Ok(()), fetch)?;
        let worktree = required_worktree(caller).await?;
        let (trunk, files) = worktree.session.preview_reset().await.map_err(failure)?;
        Ok(Self { trunk, files, worktree })
    }

    /// Returns the rollback point that restores the tasks.
    pub async fn commit(mut self, caller: &Caller) -> Result<String> {
        let (session, v1::Trunk { commit, branch, repository, .. }) = (&mut self.worktree.session, &self.trunk);
        caller.confirm(&format!("Make {commit:.10} on `{branch}` of {repository} the trunk, for everyone?"))?;
        let point = point::before(caller, "trunk-reset", session.project()).await?;
        session.reset_trunk().await.map_err(failure)?;
        Ok(point)
    }
}
