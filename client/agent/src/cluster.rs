//! The cluster as a checkout of an agent sees it: its project from the mirror, the rest over the network.
//!
//! What a checkout reads all the time is here and never waits. Older texts, which it needs seldom (after git has put one back, and after a
//! restore), are asked for: its own thread waits for them, for a moment at most.

use std::collections::BTreeMap;
use std::sync::{Arc, mpsc};
use std::time::Duration;

use tokio::runtime::Handle as Runtime;
use tokio::sync::watch;
use tokio::time::sleep;
use zyflow_api::v1;
use zyflow_checkout::{Cluster, ClusterDocument, ClusterError, Touched, Undone, spec_block};
use zyflow_machine::Level;
use zyflow_machine::command::{Author, Body, Command};
use zyflow_machine::forget::Texts;
use zyflow_machine::id::{RecordId, RequestId, Revision};
use zyflow_machine::outcome::Outcome;
use zyflow_machine::record::{Project, TaskFields};
use zyflow_sdk::read::{Consistency, Read};
use zyflow_sdk::{Client, ClientError, Code};
use zyflow_spec::Known;

use super::Way;
use super::follow::Following;

/// How long one proposal waits for its outcome before the checkout is told to ask again: long enough for an election.
const PROPOSE_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a checkout may be held up by a question about the past.
const PAST_TIMEOUT: Duration = Duration::from_secs(5);

/// What an accepted command has changed arrives by itself; after this it is asked for.
const ARRIVES_WITHIN: Duration = Duration::from_millis(100);

/// Versions read for each revision that a checkout looks back over: edits of a task file change a few blocks.
const VERSIONS_PER_REVISION: usize = 8;

/// One per checkout.
pub struct AgentCluster {
    pub(super) following: Arc<Following>,
    pub(super) clients: watch::Receiver<Way>,
    pub(super) runtime: Runtime,
}

impl AgentCluster {
    fn client(&self) -> Result<Client, ClusterError> {
        self.clients.borrow().clone().map_err(|reason| ClusterError::Unavailable(reason.to_string()))
    }

    /// Waits for an answer about the past.
    fn ask<T: Send + 'static>(
        &self,
        asking: impl Future<Output = Result<T, ClientError>> + Send + 'static,
    ) -> Result<T, ClusterError> {
        let (tx, rx) = mpsc::sync_channel(1);
        self.runtime.spawn(async move {
            // Whoever asked may have given up.
            let _ = tx.send(asking.await);
        });
        match rx.recv_timeout(PAST_TIMEOUT + Duration::from_secs(1)) {
            Ok(Ok(answer)) => Ok(answer),
            // The node doesn't keep that revision, so asking again won't help.
            Ok(Err(error)) if error.code() == Code::Revision => Err(ClusterError::NotKept(error.to_string())),
            Ok(Err(error)) => Err(cluster_error(&error)),
            Err(error) => Err(ClusterError::Unavailable(error.to_string())),
        }
    }
}

fn cluster_error(error: &ClientError) -> ClusterError {
    let is_refusal =
        matches!(error, ClientError::Service { .. }) && [Code::Invalid, Code::Denied].contains(&error.code());
    if is_refusal { ClusterError::Refused(error.to_string()) } else { ClusterError::Unavailable(error.to_string()) }
}

/// A read of the past, on whichever node answers.
fn past(at: Option<Revision>) -> Read {
    Read { consistency: at.map_or(Consistency::Local, Consistency::AtLeast), at, within: PAST_TIMEOUT }
}

/// The revision that an outcome was decided at, where it says so.
fn decided_at(outcome: &Outcome) -> Option<Revision> {
    match outcome {
        Outcome::Accepted { revision, .. } | Outcome::Stale { revision, .. } => Some(*revision),
        Outcome::Duplicate(first) => decided_at(first),
        Outcome::Rejected(_) => None,
    }
}

impl Cluster for AgentCluster {
    async fn propose(&self, request: Option<RequestId>, body: Body, author: &str) -> Result<Outcome, ClusterError> {
        let clock_ms = zyflow_stdx::time::wall_clock_ms();
        let is_edit = !matches!(body, Body::OpenSession);
        let command = Command { request, author: Author { name: author.to_owned(), clock_ms }, body, extension: None };
        let client = self.client()?;
        // On the runtime that the connections live on.
        let deciding = self.runtime.spawn(async move { client.decide(&command, false, 0, PROPOSE_TIMEOUT).await });
        let decided = deciding.await.map_err(|error| ClusterError::Unavailable(error.to_string()))?;
        let outcome = decided.map_err(|error| cluster_error(&error))?.outcome;
        if let Some(revision) = decided_at(&outcome) {
            if is_edit && matches!(outcome, Outcome::Accepted { .. }) {
                let link = Arc::clone(&self.following.link);
                self.runtime.spawn(async move {
                    sleep(ARRIVES_WITHIN).await;
                    link.reach(revision);
                });
            } else {
                self.following.link.reach(revision);
            }
        }
        Ok(outcome)
    }

    fn project(&self, _name: &str) -> Result<Option<(RecordId, Project)>, ClusterError> {
        Ok(self.following.link.mirror.project())
    }

    fn paths(&self, _project: RecordId) -> Result<Vec<(String, RecordId, bool)>, ClusterError> {
        Ok(self.following.link.mirror.paths())
    }

    fn document(&self, change: RecordId, at: Option<Revision>) -> Result<Option<ClusterDocument>, ClusterError> {
        let newest = self.following.link.mirror.document(change);
        let Some(at) = at else { return Ok(newest.map(|(document, _)| document)) };
        if let Some((document, touched)) = newest
            && (touched..=document.revision).contains(&at)
        {
            return Ok(Some(ClusterDocument { revision: at, ..document }));
        }
        let client = self.client()?;
        let found = self.ask(async move {
            match client.document(past(Some(at)), change).await {
                Err(error) if error.code() == Code::NotFound => Ok(None),
                found => found.map(Some),
            }
        });
        let Some(found) = found? else { return Ok(None) };
        let blocks = found.value.blocks.iter();
        let blocks = blocks.map(|row| Known { id: row.id, block: spec_block(&row.record) }).collect();
        Ok(Some(ClusterDocument { revision: at, deleted: found.value.change.record.is_none(), blocks }))
    }

    fn tasks(&self, change: RecordId) -> Result<BTreeMap<RecordId, TaskFields>, ClusterError> {
        Ok(self.following.link.mirror.tasks(change))
    }

    fn revisions(&self, change: RecordId, most: usize) -> Result<Vec<Revision>, ClusterError> {
        let client = self.client()?;
        let versions = u32::try_from(most.saturating_mul(VERSIONS_PER_REVISION)).unwrap_or(u32::MAX);
        let found = self.ask(async move { client.change_history(past(None), change, versions).await })?;
        let mut revisions: Vec<Revision> = found.value.iter().map(|version| version.version.revision()).collect();
        revisions.dedup();
        revisions.truncate(most);
        Ok(revisions)
    }

    fn undone(&self) -> Result<Vec<Undone>, ClusterError> {
        Ok(self.following.link.mirror.undone())
    }

    fn uses_git(&self, _project: &str) -> Result<bool, ClusterError> {
        Ok(self.following.link.mirror.is_git())
    }

    async fn git(&self, request: v1::GitRequest, _author: &str) -> Result<v1::GitResponse, ClusterError> {
        let client = self.client()?;
        let request = v1::GitRequest { project_id: self.following.link.pin().map(RecordId::to_u64), ..request };
        let call = self.runtime.spawn(async move { client.git(request, PROPOSE_TIMEOUT).await });
        call.await.map_err(|error| ClusterError::Unavailable(error.to_string()))?.map_err(|error| cluster_error(&error))
    }

    fn original_files(&self, _project: RecordId) -> Result<Option<Vec<String>>, ClusterError> {
        Ok(self.following.link.mirror.original_files())
    }

    fn forgetting(&self) -> (Revision, Texts) {
        (self.following.link.mirror.forgotten(), Texts::default())
    }

    fn knows_forgotten_texts(&self) -> bool {
        false
    }

    fn level(&self) -> Level {
        self.following.link.mirror.level().unwrap_or(Level::FIRST)
    }

    fn applied(&self) -> watch::Receiver<Revision> {
        self.following.link.mirror.applied()
    }

    fn touched(&self, since: Revision) -> Touched {
        self.following.link.mirror.touched(since)
    }
}
