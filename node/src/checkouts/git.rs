//! Runs the operations of the git workflow, for this node's checkouts and for remote ones: plan, propose, and plan
//! again if something has changed in between.

use std::time::Duration;

use tokio::sync::Semaphore;
use tokio::time::Instant;
use zyflow_api::ApiError;
use zyflow_api::v1::{self, ErrorCode};
use zyflow_git::{Error, Project};
use zyflow_machine::command::{Author, Body, Command, Extension, GitUpdate, Step};
use zyflow_machine::id::{ClusterTime, RecordId};
use zyflow_machine::outcome::{Outcome, Reject};
use zyflow_raft::Consistency;
use zyflow_stdx::time::wall_clock_ms;
use zyflow_storage::tables::{TablesError, TablesView};

use crate::api_error::{propose_error, read_error, tables_error};
use crate::auth::{Asker, Rights};

/// How long one operation may take: a few elections.
const TIMEOUT: Duration = Duration::from_secs(20);

/// Plans at once. Each takes a thread, and may read a whole project.
static PLANNERS: Semaphore = Semaphore::const_new(2);

/// Runs a request with the permissions of `asker`, or else of the node. `author` must be signed already.
pub(crate) async fn run(
    rights: &Rights,
    asker: Option<&Asker>,
    author: &str,
    request: v1::GitRequest,
) -> Result<v1::GitResponse, ApiError> {
    let operation =
        request.operation.ok_or_else(|| ApiError::new(ErrorCode::Invalid, "the request has no known operation"))?;
    let (operation, deadline) = (std::sync::Arc::new(rights.redact_git(operation)?), Instant::now() + TIMEOUT);
    let barrier = async |consistency| {
        rights.consensus().read_barrier(consistency, deadline).await.map_err(|error| read_error(&error))
    };
    barrier(Consistency::Linearizable).await?;
    let project = find(rights, asker, &request.project)?;
    if request.project_id.is_some_and(|id| id != project.to_u64()) {
        return Err(ApiError::new(
            ErrorCode::Invalid,
            format!("`{}` is now the name of another project", request.project),
        ));
    }
    let signature = zyflow_machine::signature::Signature::of(author);
    let mut is_outdated = false;
    loop {
        let (operation, person) = (operation.clone(), signature.person.unwrap_or(author).to_owned());
        let update = match read(rights, project, move |project, now| project.plan(&operation, &person, now)).await? {
            Ok(Some(update)) => update,
            Ok(None) => break,
            Err(Error::Outdated) => {
                is_outdated = true;
                break;
            }
            Err(error) => return Err(api_error(error)),
        };
        match propose(rights, asker, author, update, deadline).await? {
            Outcome::Accepted { revision, .. } => {
                barrier(Consistency::AtLeast(revision)).await?;
                break;
            }
            Outcome::Rejected(reject) if !matches!(reject, Reject::Exists { .. }) => {
                return Err(ApiError::new(ErrorCode::Invalid, reject.message()));
            }
            Outcome::Rejected(_) | Outcome::Stale { .. } | Outcome::Duplicate(_) => {
                barrier(Consistency::Linearizable).await?
            }
        };
    }
    let response =
        read(rights, project, move |project, now| project.respond(&operation, now)).await?.map_err(api_error)?;
    Ok(v1::GitResponse { is_outdated, ..response })
}

fn find(rights: &Rights, asker: Option<&Asker>, name: &str) -> Result<RecordId, ApiError> {
    let looked = asker.map(|asker| rights.look(asker)).transpose()?;
    let found = rights.view()?.project_named(name).map_err(|error| tables_error(&error))?.map(|(id, _)| id);
    let visible = found.filter(|id| looked.is_none_or(|looked| looked.allowed.role(*id).is_some()));
    visible.ok_or_else(|| {
        ApiError::new(ErrorCode::NotFound, format!("there is no project `{name}`: `zyflow project list` shows all"))
    })
}

type Planned<T> = Result<T, Error<TablesError>>;

async fn read<T: Send + 'static>(
    rights: &Rights,
    project: RecordId,
    read: impl FnOnce(Project<'_, TablesView>, ClusterTime) -> Planned<T> + Send + 'static,
) -> Result<Planned<T>, ApiError> {
    let (turn, view) = (PLANNERS.acquire().await, rights.view()?);
    let work = move || {
        let _turn = turn;
        read(Project::open(&view, view.revision(), project)?, ClusterTime(wall_clock_ms()))
    };
    tokio::task::spawn_blocking(work).await.map_err(|error| ApiError::new(ErrorCode::NodeFailed, error.to_string()))
}

async fn propose(
    rights: &Rights,
    asker: Option<&Asker>,
    author: &str,
    update: GitUpdate,
    deadline: Instant,
) -> Result<Outcome, ApiError> {
    let mut extension = Box::<Extension>::default();
    extension.steps.push(Step::Git(update));
    let author = Author { name: author.to_owned(), clock_ms: wall_clock_ms() };
    // It needs no session: a second copy is stale.
    let command =
        Command { request: None, author, body: Body::Group { bodies: Vec::new() }, extension: Some(extension) };
    match asker {
        Some(asker) => rights.propose_as_signed(asker, &command, deadline).await,
        None => rights.consensus().propose(command, deadline).await.map_err(|error| propose_error(&error)),
    }
}

fn api_error(error: Error<TablesError>) -> ApiError {
    match error {
        Error::View(error) => tables_error(&error),
        Error::NotGit | Error::Outdated => ApiError::new(ErrorCode::Precondition, error.to_string()),
        Error::Invalid(message) => ApiError::new(ErrorCode::Invalid, message),
    }
}
