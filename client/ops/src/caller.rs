//! The connection and identity that operations run with, and the commit of their commands.

use std::sync::Arc;

use parking_lot::Mutex;
use zyflow_machine::command::{Author, Body, Command, Expected, Extension};
use zyflow_machine::id::{RecordId, RequestId, Revision};
use zyflow_machine::outcome::{Outcome, Reject};
use zyflow_sdk::read::{Consistency, Read};
use zyflow_sdk::{Client, Exit, Session};

use crate::outcome::{accepted, explain_stale};
use crate::{ClaimId, Code, Failure, Id, Result, Workspace};

/// Who runs an operation, and how.
#[derive(Debug)]
pub struct Caller {
    /// The connection, which determines the caller's permissions.
    pub client: Client,
    /// The author of changes, and the default holder of claims.
    pub name: String,
    /// Which of the workers with that name this is.
    pub worker: Worker,
    /// Where a local caller works.
    pub workspace: Option<Workspace>,
    /// The branch whose unmerged work the caller has, instead of its worktree's.
    pub branch: Option<String>,
    /// How queries read. Writes always start from the newest state.
    pub read: Read,
    /// Asks the user before a destructive write; an error cancels the write. `None` asks nothing.
    pub confirm: Option<fn(&str) -> Result<()>>,
    /// An idempotency key ([`RequestId::keyed`]) for one write. Run that write through [`Caller::once`].
    pub key: Option<RequestId>,
    /// A session that [`Caller::prepare_write`] is opening.
    session: Mutex<Option<Arc<Session>>>,
}

/// One of a person's workers.
#[derive(Clone, Debug, Default)]
pub struct Worker {
    /// If it is empty, the caller's token is the worker.
    pub id: String,
    /// It may renew and release the claims of the person's other workers, as the command line always could.
    pub by_name: bool,
}

/// A write that the cluster has accepted.
#[derive(Clone, Debug)]
pub struct Commit<T = ()> {
    /// The revision that contains the write.
    pub revision: Revision,
    /// The new records.
    pub created: Vec<RecordId>,
    /// An earlier request with the same idempotency key made the write.
    pub is_duplicate: bool,
    /// The operation's result.
    pub value: T,
}

impl Commit {
    pub(crate) fn of(outcome: Outcome, subject: &str) -> Result<Self> {
        let is_duplicate = matches!(outcome, Outcome::Duplicate(_));
        let (revision, created) = accepted(outcome, subject)?;
        Ok(Self { revision, created, is_duplicate, value: () })
    }
}

impl<T> Commit<T> {
    /// Replaces the result.
    pub fn with<U>(self, value: U) -> Commit<U> {
        Commit { revision: self.revision, created: self.created, is_duplicate: self.is_duplicate, value }
    }

    /// The id of the record that the write was meant to create.
    pub fn new_id(&self) -> Result<Id> {
        let missing = || Failure::new(Code::Protocol, "the write succeeded, but the node reported no new id");
        self.created.first().copied().map(Id).ok_or_else(missing)
    }
}

impl Caller {
    /// A caller that is asked for no confirmation.
    #[must_use]
    pub fn new(client: Client, name: String, read: Read) -> Self {
        Self {
            client,
            name,
            worker: Worker::default(),
            workspace: None,
            branch: None,
            read,
            confirm: None,
            key: None,
            session: Mutex::default(),
        }
    }

    /// The same caller, reading exactly this revision.
    #[must_use]
    pub fn at(&self, revision: Revision) -> Self {
        self.reading(Read { at: Some(revision), ..self.after(revision).read })
    }

    /// The same caller, reading this revision or a newer one.
    #[must_use]
    pub fn after(&self, revision: Revision) -> Self {
        self.reading(Read { consistency: Consistency::AtLeast(revision), ..self.now() })
    }

    /// The same caller under another name, if one is given.
    #[must_use]
    pub fn named(&self, name: Option<String>) -> Self {
        Self { name: name.unwrap_or_else(|| self.name.clone()), ..self.reading(self.read) }
    }

    /// The same caller, with the work of a named branch.
    #[must_use]
    pub fn on_branch(&self, branch: String) -> Self {
        Self { branch: Some(branch), key: self.key, ..self.reading(self.read) }
    }

    fn reading(&self, read: Read) -> Self {
        Self {
            worker: self.worker.clone(),
            workspace: self.workspace.clone(),
            branch: self.branch.clone(),
            ..Self::new(self.client.clone(), self.name.clone(), read)
        }
    }

    /// How to read the newest state.
    #[must_use]
    pub fn now(&self) -> Read {
        Read { at: None, ..self.read }
    }

    /// Saves a round trip by opening the next write's session in the background. Call [`Caller::finish`] afterwards.
    pub fn prepare_write(&self) {
        let session = self.new_session();
        *self.session.lock() = Some(Arc::clone(&session));
        let deadline = tokio::time::Instant::now() + self.read.within;
        // If this fails, the commit tries again and reports the error.
        tokio::spawn(async move { drop(session.open(deadline).await) });
    }

    /// Closes a session that was prepared but not used.
    pub async fn finish(&self) {
        let unused = self.session.lock().take();
        if let Some(session) = unused {
            session.end_unused().await;
        }
    }

    /// Commits one command. Error messages name `subject`.
    pub async fn commit(&self, body: Body, subject: &str) -> Result<Commit> {
        self.commit_with(body, None, subject).await
    }

    /// Says which worker sends a command, and under which claim.
    pub(crate) fn extension(&self, claim_id: Option<ClaimId>) -> Extension {
        let mut extension = Extension::default();
        extension.worker.clone_from(&self.worker.id);
        extension.by_name = self.worker.by_name;
        extension.claim_id = claim_id.map(|id| id.0);
        extension
    }

    pub(crate) async fn commit_with(
        &self,
        body: Body,
        extension: impl Into<Option<Extension>>,
        subject: &str,
    ) -> Result<Commit> {
        let outcome = Box::pin(self.propose(body, extension.into())).await?;
        if let Outcome::Stale { revision, fields } = &outcome {
            return Err(Box::pin(explain_stale(self, *revision, fields, subject)).await);
        }
        Commit::of(outcome, subject)
    }

    /// Runs a write. If the idempotency key was used before, returns the first commit instead.
    pub async fn once<T>(&self, write: impl Future<Output = Result<Commit<T>>>) -> Result<Commit> {
        match write.await.map(|commit| commit.with(())) {
            // A retry can fail before it commits anything, for example on a task that the first attempt deleted.
            Err(failure) if failure.code.exit() != Exit::Unavailable => self.first_commit().await?.ok_or(failure),
            result => result,
        }
    }

    /// The commit that has used the idempotency key.
    pub(crate) async fn first_commit(&self) -> Result<Option<Commit>> {
        if self.key.is_none() {
            return Ok(None);
        }
        let commit = Commit::of(Box::pin(self.propose(Body::CloseSession, None)).await?, "the request")?;
        Ok(commit.is_duplicate.then_some(commit))
    }

    pub(crate) async fn propose(&self, body: Body, extension: Option<Extension>) -> Result<Outcome> {
        let extension = extension.map(Box::new);
        if self.key.is_none() {
            let session = self.session.lock().take().unwrap_or_else(|| self.new_session());
            return Ok(session.propose_last(body, extension, self.read.within).await?);
        }
        let author = Author { name: self.name.clone(), clock_ms: zyflow_stdx::time::wall_clock_ms() };
        let command = Command { request: self.key, author, body, extension };
        let outcome = self.client.decide(&command, false, 0, self.read.within).await?.outcome;
        if outcome == Outcome::Rejected(Reject::SessionExpired) {
            let message = "idempotency keys need cluster level 5, so nothing was done: see `zyflow cluster upgrade`";
            return Err(Failure::new(Code::Upgrade, message));
        }
        Ok(outcome)
    }

    fn new_session(&self) -> Arc<Session> {
        Arc::new(Session::new(self.client.clone(), &self.name, 0))
    }

    pub(crate) fn confirm(&self, question: &str) -> Result<()> {
        self.confirm.map_or(Ok(()), |confirm| confirm(question))
    }
}

/// Combines commands into one atomic command.
pub(crate) fn group(bodies: Vec<Body>) -> Body {
    <[Body; 1]>::try_from(bodies).map_or_else(|bodies| Body::Group { bodies }, |[only]| only)
}

/// Makes a command conditional on `records` being unchanged since a revision.
pub(crate) fn expecting(revision: Option<Revision>, records: &[RecordId], body: Body) -> Body {
    match (revision, body) {
        (None, body) => body,
        // This form can share a log entry with other commands.
        (expected, Body::SetTask { task, fields, mark, .. }) if records == [task] => {
            Body::SetTask { task, expected, fields, mark }
        }
        (Some(revision), body) => {
            let expected = records.iter().map(|&record| Expected { record, revision }).collect();
            Body::Expecting { expected, body: Box::new(body) }
        }
    }
}
