//! The Propose service: a pipelined stream of commands, and its unary twin.
//!
//! Every command of a stream runs as soon as it arrives, up to `OUTSTANDING_MAX` at once, and is answered when it is
//! decided; so one connection keeps the leader's batches full. A full window stops reading, and HTTP/2's flow control
//! slows the sender.
//!
//! What a command takes is `crate::auth`' to know. One thing is looked at here: going back to an older state takes an administrator where that
//! state has another policy for a project, since what somebody may not set, they may not bring back.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use futures::{FutureExt, Stream, TryStreamExt};
use parking_lot::Mutex;
use tokio::time::Instant;
use tonic::{Request, Response, Status, Streaming};
use tracing::debug;
use zyflow_api::convert::Call;
use zyflow_api::v1::ErrorCode;
use zyflow_api::v1::propose_server::Propose;
use zyflow_api::v1::{ProposeRequest, ProposeResponse, propose_response};
use zyflow_api::{ApiError, ConvertError};
use zyflow_machine::Level;
use zyflow_machine::command::{Author, Body, Command, Scope};
use zyflow_machine::id::{RecordId, RequestId, Revision};
use zyflow_machine::outcome::Outcome;
use zyflow_machine::record::{Policy, Record, Role};
use zyflow_machine::view::{Stored, View};
use zyflow_raft::Consistency;
use zyflow_storage::tables::{Tables, TablesError};

use crate::api_error::{propose_error, read_error, tables_error};
use crate::auth::{Asker, Looked, Rights, Scope as Place, asker};
use crate::telemetry::metrics::{Metrics, outcome_label};
use crate::telemetry::traces::{Parent, Proposal};

/// Commands of one stream that may be under way: more than the 256 that a session's window could answer again.
const OUTSTANDING_MAX: usize = 1_024;

/// What errors are counted under: a stream of commands goes on after one.
const PROPOSE: &str = "/zyflow.v1.Propose/Propose";

/// How long a command may take if its sender doesn't say: a few elections.
const TIMEOUT_DEFAULT: Duration = Duration::from_secs(10);

/// Longest that a sender may ask for: nothing waits for ever.
const TIMEOUT_MAX: Duration = Duration::from_mins(2);

/// One try gets half of the time that its sender has left, or more: in so many times as long they have given up.
const ASKED_AGAIN: u32 = 3;

/// The service.
#[derive(Clone)]
pub struct ProposeService {
    rights: Rights,
    /// The span of the caller that is being served.
    parent: Parent,
    /// When sessions are closed next.
    closing: Arc<Mutex<Instant>>,
}

impl ProposeService {
    /// Proposes what `rights` allow.
    #[must_use]
    pub fn new(rights: Rights) -> Self {
        Self { rights, parent: Parent::default(), closing: Arc::new(Mutex::new(Instant::now())) }
    }

    fn for_caller<T>(&self, request: &Request<T>) -> Self {
        Self { parent: Parent::of(request.metadata()), ..self.clone() }
    }

    /// The request is converted before the future is made, which then needs no room for it: a future is copied several times.
    fn answer(&self, sender: &Arc<Asker>, request: ProposeRequest) -> impl Future<Output = ProposeResponse> + use<> {
        let (call, last, patience) = (request.call, Last::of(&request).map(Box::new), patience(&request));
        let command = self.admit(request, patience);
        let (service, sender) = (self.clone(), Arc::clone(sender));
        async move {
            let decided = match &command {
                Ok(command) => service.propose(&sender, command, patience).await,
                Err(error) => Err(error.clone()),
            };
            service.respond(sender, call, last, decided)
        }
    }

    fn respond(
        self,
        sender: Arc<Asker>,
        call: u64,
        last: Option<Box<Last>>,
        decided: Result<Outcome, ApiError>,
    ) -> ProposeResponse {
        match decided {
            Ok(outcome) => {
                Metrics::count_proposal(outcome_label(&outcome));
                let closes = last.is_some();
                if let Some(last) = last {
                    tokio::spawn(self.close(sender, *last));
                }
                ProposeResponse { call, result: Some(propose_response::Result::Outcome(outcome.into())), closes }
            }
            Err(error) => {
                Metrics::count_proposal("error");
                Metrics::count_request_error(PROPOSE, Status::from(error.clone()).code());
                ProposeResponse { call, result: Some(propose_response::Result::Error(error.into())), closes: false }
            }
        }
    }

    /// Sessions that end at about the same time are closed together, so that they share a log entry and its sync.
    fn closing_time(&self, earliest: Instant) -> Instant {
        let latest = earliest + earliest.saturating_duration_since(Instant::now()) / ASKED_AGAIN;
        let mut next = self.closing.lock();
        if !(earliest..=latest).contains(&next) {
            *next = latest;
        }
        *next
    }

    /// Closes a session once nobody asks again for the answer to its last command. Where this can't be, it expires by itself.
    async fn close(self, sender: Arc<Asker>, last: Last) {
        tokio::time::sleep_until(self.closing_time(last.until)).await;
        let RequestId { session, seq } = last.request;
        let request = Some(RequestId { session, seq: seq + 1 });
        let command = Command { request, author: last.author, body: Body::CloseSession, extension: None };
        if let Err(error) = self.rights.propose(&sender, &command, Instant::now() + TIMEOUT_DEFAULT).await {
            debug!(session = %session.0, %error, "a session wasn't closed");
        }
    }

    /// The command in a request, unless it is refused whoever sends it.
    fn admit(&self, request: ProposeRequest, patience: Duration) -> Result<Command, ApiError> {
        self.rights.consensus().check_room(patience).map_err(|error| propose_error(&error))?;
        let call = Call::try_from(request).map_err(|error: ConvertError| ApiError::from(error))?;
        if call.command.body.since() >= Level(4) {
            let message = "use Admin.Forget (`zyflow forget`) to forget a text: it first checks which records have it";
            return Err(ApiError::new(ErrorCode::Invalid, message));
        }
        Ok(call.command)
    }

    async fn propose(&self, sender: &Asker, command: &Command, patience: Duration) -> Result<Outcome, ApiError> {
        let _timed = Metrics::time_command(&command.body);
        let deadline = Instant::now() + patience;
        if let Some((scope, to)) = rollback(&command.body) {
            let looked = self.rights.look(sender)?;
            if looked.allowed.cluster != Some(Role::Admin) {
                // Boxed, or every command would carry room for it.
                Box::pin(self.check_rollback(looked, scope, to, deadline)).await?;
            }
        }
        let span = Proposal::begin(&command.body, self.parent);
        let outcome = self.rights.propose(sender, command, deadline).await;
        span.end(outcome.as_ref().ok());
        outcome
    }

    /// Refuses a rollback that would bring another policy back. A policy that is set between this look and the rollback isn't seen.
    async fn check_rollback(
        &self,
        looked: Looked,
        scope: Scope,
        to: Revision,
        deadline: Instant,
    ) -> Result<(), ApiError> {
        if matches!(scope, Scope::Change(_)) {
            return Ok(());
        }
        // A node that is behind wouldn't know of the newest policy.
        self.rights
            .consensus()
            .read_barrier(Consistency::Linearizable, deadline)
            .await
            .map_err(|error| read_error(&error))?;
        let (tables, allowed) = (self.rights.tables().clone(), Arc::clone(&looked.allowed));
        let is_others = move |project| allowed.role(project).is_some_and(|role| role < Role::Admin);
        let found = tokio::task::spawn_blocking(move || policy_brought_back(&tables, scope, to, is_others)).await;
        let found = found.map_err(|error| ApiError::new(ErrorCode::NodeFailed, error.to_string()))?;
        let Some((id, name)) = found.map_err(|error| tables_error(&error))? else { return Ok(()) };
        let what = format!(
            "roll back to revision {to}, where project `{name}` has another policy, name or patterns, or was not deleted"
        );
        looked.require(Place { id, name: Some(&name) }, Role::Admin, &what)
    }
}

/// How long a command may take.
fn patience(request: &ProposeRequest) -> Duration {
    match request.deadline_ms {
        0 => TIMEOUT_DEFAULT,
        millis => Duration::from_millis(millis).min(TIMEOUT_MAX),
    }
}

/// The last command of a session.
struct Last {
    request: RequestId,
    author: Author,
    /// Until then its sender may ask again.
    until: Instant,
}

impl Last {
    fn of(request: &ProposeRequest) -> Option<Self> {
        let id = request.request_id.filter(|_| request.last)?.try_into().ok()?;
        let wait = patience(request);
        let author = request.author.clone().unwrap_or_default().into();
        Some(Self { request: id, author, until: Instant::now() + wait * ASKED_AGAIN })
    }
}

/// The rollback in a command; a group has none.
fn rollback(body: &Body) -> Option<(Scope, Revision)> {
    if let Body::Expecting { body, .. } = body {
        return rollback(body);
    }
    if let Body::Rollback { scope, to, .. } = body { Some((*scope, *to)) } else { None }
}

/// The first project of the scope, among those that are others' to administer, whose policy was another one at that revision.
fn policy_brought_back(
    tables: &Tables,
    scope: Scope,
    to: Revision,
    is_others: impl Fn(RecordId) -> bool,
) -> Result<Option<(RecordId, String)>, TablesError> {
    let then = match tables.view(Some(to)) {
        Ok(then) => then,
        // The rollback itself is refused for that, with the revisions that there are.
        Err(TablesError::Compacted { .. } | TablesError::Future { .. } | TablesError::Undone { .. }) => {
            return Ok(None);
        }
        Err(error) => return Err(error),
    };
    let now = tables.view(None)?;
    for (id, was) in then.projects()? {
        let is_meant = matches!(scope, Scope::All) || matches!(scope, Scope::Project(project) if project == id);
        if let Some(was) = definition_of(&was).filter(|_| is_meant && is_others(id))
            && now.get(id)?.as_deref().and_then(definition_of) != Some(was)
        {
            return Ok(Some((id, was.0.to_owned())));
        }
    }
    Ok(None)
}

fn definition_of(stored: &Stored) -> Option<(&str, &[String], &Policy)> {
    match &stored.record {
        Some(Record::Project(project)) => Some((&project.name, &project.files, &project.policy.value)),
        _ => None,
    }
}

#[tonic::async_trait]
impl Propose for ProposeService {
    type ProposeStream = Pin<Box<dyn Stream<Item = Result<ProposeResponse, Status>> + Send>>;

    async fn propose(
        &self,
        request: Request<Streaming<ProposeRequest>>,
    ) -> Result<Response<Self::ProposeStream>, Status> {
        let (service, sender) = (self.for_caller(&request), Arc::new(asker(&request)?));
        let answers = request
            .into_inner()
            .map_ok(move |request| service.answer(&sender, request).map(Ok))
            .try_buffer_unordered(OUTSTANDING_MAX);
        Ok(Response::new(Box::pin(answers)))
    }

    async fn propose_one(&self, request: Request<ProposeRequest>) -> Result<Response<ProposeResponse>, Status> {
        let sender = Arc::new(asker(&request)?);
        Ok(Response::new(self.for_caller(&request).answer(&sender, request.into_inner()).await))
    }
}
