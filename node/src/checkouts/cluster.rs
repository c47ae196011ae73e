//! The cluster as this node's checkouts see it: proposals through consensus, reads from the local tables.
//!
//! A checkout numbers its own requests, so everything here may be repeated. Reads never wait for a quorum.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;
use zyflow_api::v1::{self, ErrorCode};
use zyflow_checkout::{Cluster, ClusterDocument, ClusterError, Touched, Undone, spec_block};
use zyflow_machine::Level;
use zyflow_machine::command::{Author, Body, Command};
use zyflow_machine::forget::Texts;
use zyflow_machine::id::{ClusterTime, EventId, RecordId, RequestId, Revision};
use zyflow_machine::outcome::Outcome;
use zyflow_machine::record::{Project, Record, RowKind, Settings, TaskFields};
use zyflow_machine::view::{Stored, View};
use zyflow_raft::Consensus;
use zyflow_spec::Known;
use zyflow_storage::tables::{Tables, TablesError, TablesView};

use crate::auth::{Asker, Rights};
use crate::checkouts::recent_changes::TouchedLog;
use crate::telemetry::metrics::{Metrics, Stage};
use crate::telemetry::traces::{self, Parent, Proposal};

pub use zyflow_stdx::time::wall_clock_ms;

/// How long one proposal of a checkout waits for its outcome before the checkout is told to ask again: long enough for an
/// election, short enough that the status says soon that the cluster is out of reach.
const PROPOSE_TIMEOUT: Duration = Duration::from_secs(10);

/// Versions read for each revision that a checkout looks back over: edits of a task file change a few blocks (3 of 4 flip at most three
/// boxes), and a look that ends early finds an older text a revision later.
const VERSIONS_PER_REVISION: usize = 8;

/// One per checkout.
pub struct NodeCluster {
    rights: Rights,
    consensus: Consensus,
    tables: Tables,
    owner: Option<Asker>,
    touched: Mutex<TouchedLog>,
    /// The checkout's project, once it was found. Its name may change.
    project: Mutex<Option<RecordId>>,
    /// The project, its version, and whether it had the git workflow then.
    workflow: Mutex<Option<(RecordId, EventId, bool)>>,
}

impl NodeCluster {
    /// A view of the cluster through this node, that changes only what the owner of the checkout may; `None` = whatever the node may.
    #[must_use]
    pub fn new(rights: Rights, owner: Option<Asker>) -> Self {
        let (consensus, tables) = (rights.consensus().clone(), rights.tables().clone());
        let touched = Mutex::new(TouchedLog::new(&tables));
        Self { rights, consensus, tables, owner, touched, project: Mutex::default(), workflow: Mutex::default() }
    }

    /// Ties it to a project, whatever that is called now.
    #[must_use]
    pub fn for_project(self, id: Option<RecordId>) -> Self {
        Self { project: Mutex::new(id), ..self }
    }

    /// The checkout's project, also if it is deleted.
    fn find_project(&self, view: &TablesView, name: &str) -> Result<Option<(RecordId, Arc<Stored>)>, TablesError> {
        let mut known = self.project.lock();
        if let Some(id) = *known {
            return Ok(view.get(id)?.map(|stored| (id, stored)));
        }
        let found = view.project_named(name)?;
        *known = found.as_ref().map(|(id, _)| *id);
        Ok(found)
    }

    /// The tables, as long as what they hold is believed: all that a checkout writes into files comes out of here, so on a node that is out of
    /// service none writes anything any more.
    fn tables(&self) -> Result<&Tables, ClusterError> {
        self.consensus.failure().map_or(Ok(&self.tables), |reason| Err(ClusterError::Unavailable(reason)))
    }
}

fn cluster_error(error: &zyflow_api::ApiError) -> ClusterError {
    if [ErrorCode::Invalid, ErrorCode::Denied].contains(&error.code) {
        ClusterError::Refused(error.to_string())
    } else {
        ClusterError::Unavailable(error.to_string())
    }
}

fn read_error(error: TablesError) -> ClusterError {
    if matches!(error, TablesError::Compacted { .. } | TablesError::Undone { .. }) {
        ClusterError::NotKept(error.to_string())
    } else {
        ClusterError::Read(Box::new(error))
    }
}

impl Cluster for NodeCluster {
    async fn propose(&self, request: Option<RequestId>, body: Body, author: &str) -> Result<Outcome, ClusterError> {
        let author = Author { name: author.to_owned(), clock_ms: wall_clock_ms() };
        let command = Command { request, author, body, extension: None };
        let deadline = Instant::now() + PROPOSE_TIMEOUT;
        let _timed = Metrics::time_command(&command.body);
        let span = Proposal::begin(&command.body, Parent::default());
        let outcome = if let Some(owner) = &self.owner {
            self.rights.propose_as_signed(owner, &command, deadline).await
        } else {
            let body = self.rights.redact_edit(command.body).map_err(|error| cluster_error(&error))?;
            self.consensus
                .propose(Command { body, ..command }, deadline)
                .await
                .map_err(|error| crate::api_error::propose_error(&error))
        };
        span.end(outcome.as_ref().ok());
        outcome.map_err(|error| cluster_error(&error))
    }

    async fn propose_saved(
        &self,
        saved: Instant,
        request: Option<RequestId>,
        body: Body,
        author: &str,
    ) -> Result<Outcome, ClusterError> {
        Metrics::time_sync(Stage::Proposed, saved.elapsed());
        let outcome = self.propose(request, body, author).await;
        if matches!(outcome, Ok(Outcome::Accepted { .. })) {
            Metrics::time_sync(Stage::Committed, saved.elapsed());
        }
        outcome
    }

    fn wrote(&self, change: RecordId, since: Revision) {
        let touched = self.touched.lock();
        if let Some((_, ClusterTime(millis))) = touched.of_change(change, since).next() {
            Metrics::time_sync_since(Stage::Written, SystemTime::UNIX_EPOCH + Duration::from_millis(millis));
        }
        traces::wrote(change, touched.of_change(change, since));
    }

    fn project(&self, name: &str) -> Result<Option<(RecordId, Project)>, ClusterError> {
        let view = self.tables()?.view(None).map_err(read_error)?;
        let found = self.find_project(&view, name).map_err(read_error)?;
        Ok(found.and_then(|(id, stored)| match &stored.record {
            Some(Record::Project(project)) => Some((id, project.clone())),
            _ => None,
        }))
    }

    fn paths(&self, project: RecordId) -> Result<Vec<(String, RecordId, bool)>, ClusterError> {
        let view = self.tables()?.view(None).map_err(read_error)?;
        view.paths(project).map_err(read_error)
    }

    fn document(&self, change: RecordId, at: Option<Revision>) -> Result<Option<ClusterDocument>, ClusterError> {
        let view = self.tables()?.view(at).map_err(read_error)?;
        // The files of a deleted project must not look deleted, or the checkout would remove them.
        if let (None, Some(project)) = (at, *self.project.lock())
            && view.get(project).map_err(read_error)?.is_none_or(|project| project.record.is_none())
        {
            return Err(ClusterError::Refused(zyflow_checkout::PROJECT_DELETED.to_owned()));
        }
        let deleted = ClusterDocument { revision: view.revision(), deleted: true, blocks: Vec::new() };
        let Some(stored) = view.get(change).map_err(read_error)? else {
            // A change of before the horizon that isn't known any more was deleted before the horizon, unless a restore undid it.
            let (made, horizon) = (change.0.revision(), self.tables()?.horizon().map_err(read_error)?);
            let was_there = made <= horizon && self.tables()?.refuse_undone(made).is_ok();
            return Ok(was_there.then_some(deleted));
        };
        if stored.record.is_none() {
            return Ok(Some(deleted));
        }
        let blocks = view.blocks(change).map_err(read_error)?;
        let blocks = blocks.into_iter().filter_map(|(id, stored)| match &stored.record {
            Some(Record::Block(block)) => Some(Known { id, block: spec_block(block) }),
            _ => None,
        });
        Ok(Some(ClusterDocument { revision: view.revision(), deleted: false, blocks: blocks.collect() }))
    }

    fn tasks(&self, change: RecordId) -> Result<BTreeMap<RecordId, TaskFields>, ClusterError> {
        let view = self.tables()?.view(None).map_err(read_error)?;
        let blocks = view.blocks(change).map_err(read_error)?;
        let task = |(id, stored): (RecordId, Arc<Stored>)| match &stored.record {
            Some(Record::Block(block)) => Some((id, block.task.as_deref()?.clone())),
            _ => None,
        };
        Ok(blocks.into_iter().filter_map(task).collect())
    }

    fn revisions(&self, change: RecordId, most: usize) -> Result<Vec<Revision>, ClusterError> {
        let view = self.tables()?.view(None).map_err(read_error)?;
        let versions = view.change_history(change, most.saturating_mul(VERSIONS_PER_REVISION)).map_err(read_error)?;
        let mut revisions: Vec<Revision> = versions.iter().map(|version| version.version.revision()).collect();
        revisions.dedup();
        revisions.truncate(most);
        Ok(revisions)
    }

    fn undone(&self) -> Result<Vec<Undone>, ClusterError> {
        let restores = self.tables()?.restores().map_err(read_error)?;
        Ok(restores.into_iter().map(|(at, restore)| Undone { cut: restore.cut, at }).collect())
    }

    fn uses_git(&self, project: &str) -> Result<bool, ClusterError> {
        let (view, mut cached) = (self.tables.view(None).map_err(read_error)?, self.workflow.lock());
        if let Some((id, version, is_git)) = *cached
            && view.get(id).map_err(read_error)?.is_some_and(|stored| stored.version == version)
        {
            return Ok(is_git);
        }
        let Some((id, stored)) = self.find_project(&view, project).map_err(read_error)? else { return Ok(false) };
        Ok(cached.insert((id, stored.version, Settings::read(&view, id).map_err(read_error)?.git_workflow)).2)
    }

    async fn git(&self, request: v1::GitRequest, author: &str) -> Result<v1::GitResponse, ClusterError> {
        let request = v1::GitRequest { project_id: self.project.lock().map(RecordId::to_u64), ..request };
        Box::pin(super::git::run(&self.rights, self.owner.as_ref(), author, request))
            .await
            .map_err(|error| cluster_error(&error))
    }

    fn original_files(&self, project: RecordId) -> Result<Option<Vec<String>>, ClusterError> {
        Ok(self
            .tables()?
            .view(None)
            .and_then(|view| Settings::read(&view, project))
            .map_err(read_error)?
            .original_files)
    }

    fn level(&self) -> Level {
        self.tables().map_or(Level::FIRST, Tables::level)
    }

    fn forgetting(&self) -> (Revision, Texts) {
        let (all, _) = self.tables.forgetting();
        let by = all.iter().map(|forgetting| forgetting.at).max().unwrap_or_default();
        (by, Texts::new(all.iter().flat_map(|forgetting| forgetting.texts.all()).cloned()))
    }

    fn applied(&self) -> watch::Receiver<Revision> {
        self.tables.applied()
    }

    fn edited(&self, project: &str) -> Option<watch::Receiver<()>> {
        Some(self.tables.edited(project))
    }

    fn touched(&self, since: Revision) -> Touched {
        // A poisoned lock means that a holder panicked; the log is then only a hint that may lack its newest entries.
        let mut touched = self.touched.lock().since(since);
        let own = *self.project.lock();
        // A checkout takes a change that it doesn't know for a new one, and lists its whole project again.
        if let (Touched::Changes { changes, .. }, Some(own), Ok(view)) = (&mut touched, own, self.tables.view(None)) {
            let is_foreign = |stored: Arc<Stored>| stored.kind == RowKind::Change && stored.parent != own;
            changes.retain(|id| !view.get(*id).is_ok_and(|stored| stored.is_some_and(is_foreign)));
        }
        touched
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A checkout that takes a past text for gone merges without it, and brings deleted lines back.
    #[test]
    fn only_a_revision_that_is_gone_for_good_counts_as_not_kept() {
        let (revision, later) = (Revision(5), Revision(9));
        let is_not_kept = |error| matches!(read_error(error), ClusterError::NotKept(_));
        assert!(is_not_kept(TablesError::Compacted { revision, horizon: later }));
        assert!(is_not_kept(TablesError::Undone { revision, cut: Revision(1), at: later }));
        assert!(!is_not_kept(TablesError::Future { revision: later, applied: revision }));
        assert!(!is_not_kept(TablesError::Stopped));
    }
}
