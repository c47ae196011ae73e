//! The `git` workflow (`docs/git.md`): choosing it, branches, pending edits, and edits of the caller's worktree.

mod apply;
mod branches;
mod edit;
mod names;
mod workflow;

use std::time::Duration;

use zyflow_api::v1;
use zyflow_api::v1::git_request::Operation;
use zyflow_checkout::ClusterError;
use zyflow_checkout::repo::{self, Marker, Session};
use zyflow_sdk::{Client, ClientError};

use crate::{Caller, Code, Failure, Result};

pub use apply::{Applied, PendingEdit, apply, discard, pending};
pub use branches::{Branch, branches, dismiss};
pub(crate) use edit::{Edits, LocalFile};
pub(crate) use names::local_task;
pub use names::local_text;
pub use workflow::{Switch, TrunkReset, Workflow, configure};

type Worktree = repo::Worktree<Connection>;

#[derive(Debug)]
struct Connection(Client, Duration);

impl repo::Link for Connection {
    async fn call(&self, project: &str, operation: Operation) -> Result<v1::GitResponse, ClusterError> {
        self.0.git(request(project, operation), self.1).await.map_err(|error| ClusterError::Read(Box::new(error)))
    }
}

fn request(project: &str, operation: Operation) -> v1::GitRequest {
    v1::GitRequest { project_id: None, project: project.to_owned(), operation: Some(operation) }
}

async fn call(caller: &Caller, project: &str, operation: Operation) -> Result<v1::GitResponse> {
    Ok(caller.client.git(request(project, operation), caller.read.within).await?)
}

fn failure(error: repo::Error) -> Failure {
    if let repo::Error::Cluster(ClusterError::Read(source)) = error {
        return source
            .downcast::<ClientError>()
            .map_or_else(|other| Failure::new(Code::Protocol, other.to_string()), |error| (*error).into());
    }
    Failure::new(if matches!(error, repo::Error::File(_)) { Code::File } else { Code::Precondition }, error.to_string())
}

/// A project's workflow, trunk record and reports.
pub async fn state(caller: &Caller, project: &str) -> Result<v1::GitResponse> {
    call(caller, project, Operation::State(v1::Nothing {})).await
}

/// The git project that the caller's folder belongs to.
#[must_use]
pub fn local_project(caller: &Caller) -> Option<String> {
    Some(Marker::find(&caller.workspace.as_ref()?.folder)?.project)
}

/// The caller's worktree, if it belongs to a git project of this cluster.
async fn worktree(caller: &Caller) -> Result<Option<Box<Worktree>>> {
    let Some(folder) = caller.workspace.as_ref().map(|workspace| &workspace.folder) else { return Ok(None) };
    let Some(marker) = Marker::find(folder) else { return Ok(None) };
    let state = match state(caller, &marker.project).await {
        Ok(state) if state.is_git => state,
        Err(failure) if failure.code != Code::NotFound => return Err(failure),
        Ok(_) | Err(_) => return Ok(None),
    };
    let session =
        Session::open(Connection(caller.client.clone(), caller.read.within), marker, state).map_err(failure)?;
    Ok(Worktree::at(session, folder).map(Box::new))
}

async fn required_worktree(caller: &Caller) -> Result<Box<Worktree>> {
    let message = "run this in a checkout of a project with the git workflow: see `zyflow init`";
    worktree(caller).await?.ok_or_else(|| Failure::new(Code::Usage, message))
}

/// Which work the caller has: that of its named branch, or of its worktree. With `publishes`, this includes ticks
/// that the agent has not reported yet.
pub(crate) async fn site(caller: &Caller, publishes: bool) -> Result<Option<v1::Site>> {
    if let Some(branch) = caller.branch.clone() {
        return Ok(Some(v1::Site { branch, ..v1::Site::default() }));
    }
    let Some(mut worktree) = worktree(caller).await? else { return Ok(None) };
    if publishes {
        // A private or frozen branch, and a reader, can still ask for work.
        drop(Box::pin(worktree.publish()).await);
    }
    worktree.site().map(Some).map_err(failure)
}
