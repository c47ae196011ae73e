//! The Query service: reads of the local tables, after as much waiting as the asked consistency needs.

mod find;
mod history;
mod lookup;
mod overwritten;
mod queue;
mod reads;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use prost::Message;
use tokio::time::Instant;
use tonic::{Request, Response, Status};
use zyflow_api::convert::{event_id, record_id};
use zyflow_api::v1::query_server::Query;
use zyflow_api::v1::{self, ErrorCode, consistency, query_request, query_response};
use zyflow_api::{ApiError, MESSAGE_BYTES_MAX};
use zyflow_machine::id::{ClusterTime, RecordId, Revision};
use zyflow_machine::record::{Overlay, Record, RowKind, Status as MachineStatus};
use zyflow_machine::view::{Stored, View};
use zyflow_queue::Worker;
use zyflow_raft::Consistency;
use zyflow_spec::{BlockKind, Content};
use zyflow_storage::tables::{Listed, TablesView, TaskFilter};

use crate::api_error::{read_error, tables_error};
use crate::auth::allowed::Sight;
use crate::auth::{Asker, Looked, Rights, asker};
use crate::grpc::export::ExportStream;
use crate::grpc::wire::Encoded;
use crate::grpc::{export, sql};
use crate::reads::cache::{Answers, Asked, Levels, depends_on_clock};
use history::Part;
use reads::Reads;

/// How long a read waits for its consistency: a few elections.
const BARRIER_TIMEOUT: Duration = Duration::from_secs(10);

/// Most tasks in one answer.
const TASKS_MAX: usize = 20_000;

/// Most bytes of tasks in one answer, so that it fits into a message with all that is around it.
const TASKS_BYTES_MAX: usize = MESSAGE_BYTES_MAX - (64 << 10);

/// Comments of 64 KiB that fit into one response.
const COMMENTS_PER_PAGE: usize = 200;

/// What a list adds to each task: its tag and its length.
const TASK_HEAD_BYTES: usize = 6;

/// The service.
#[derive(Clone)]
pub struct QueryService {
    rights: Rights,
    reads: Reads,
    answers: Answers,
}

impl QueryService {
    /// Reads the tables as far as `rights` allow, once they are fresh enough, or finds what was read in `answers`.
    #[must_use]
    pub fn new(rights: Rights, answers: Answers) -> Self {
        Self { reads: Reads::new(rights.tables().clone()), rights, answers }
    }

    /// The state at that moment, once it is as fresh as asked, and what somebody may do there by then.
    pub(super) async fn fresh_view(
        &self,
        asker: &Asker,
        consistency: Option<&v1::Consistency>,
        at: Option<u64>,
        moment: Option<v1::Moment>,
    ) -> Result<(TablesView, Looked), ApiError> {
        let consistency = consistency_of(consistency);
        let deadline = Instant::now() + BARRIER_TIMEOUT;
        let barrier = self.rights.consensus().read_barrier(consistency, deadline).await;
        barrier.map_err(|error| read_error(&error))?;
        // After the barrier: whoever was told of a change of rights finds it here.
        let looked = self.rights.look(asker)?;
        Ok((self.reads.view_at(looked.sight()?, at, moment).await?, looked))
    }

    pub(super) async fn clock_at(&self, view: &TablesView, is_past: bool) -> Result<ClusterTime, ApiError> {
        self.reads.clock_at(view, is_past).await
    }

    pub(super) fn rights(&self) -> &Rights {
        &self.rights
    }
}

impl QueryService {
    /// Answers a question, encoded.
    ///
    /// # Errors
    /// The question is none, its revision isn't kept, what it asks for isn't there, or the tables can't be read.
    #[expect(clippy::missing_panics_doc, reason = "the query is put into the question just above")]
    pub async fn respond(&self, asker: &Asker, request: v1::QueryRequest) -> Result<Encoded, ApiError> {
        let is_past = request.at.is_some() || request.moment.is_some();
        let (view, looked) = self.fresh_view(asker, request.consistency.as_ref(), request.at, request.moment).await?;
        let sight = looked.sight()?;
        let mut query =
            request.query.ok_or_else(|| ApiError::new(ErrorCode::Invalid, "the query is empty: say what to read"))?;
        if let query_request::Query::Digest(_) = query {
            return self.reads.digest().await;
        }
        let time = self.reads.clock_at(&view, is_past).await?;
        if let query_request::Query::Queue(query) = query {
            let tables = self.reads.tables.clone();
            let answer = move || {
                queue::answer(&tables, &Reader { view: &view, sight: &sight, now: time }, &looked, *query, is_past)
            };
            return self.reads.waiting(answer).await;
        }
        if let query_request::Query::Tasks(query_request::Tasks { filter: Some(filter) }) = &mut query
            && filter.ready
        {
            // These become part of the cache key.
            if filter.holder.is_empty() {
                filter.holder = filter.assignee.clone().unwrap_or_else(|| looked.asker.name.clone());
            }
            filter.worker = looked.asker.worker(std::mem::take(&mut filter.worker));
        }
        let revision = view.revision();
        let levels = Levels::of(&query, is_past);
        let question = v1::QueryRequest { query: Some(query), ..v1::QueryRequest::default() };
        let encoded = if levels == Levels::NONE { Vec::new() } else { question.encode_to_vec() };
        let query = question.query.expect("invariant: it was put there just above");
        let clock = depends_on_clock(&query).then_some(time);
        let horizon = self.reads.tables.horizon().map_err(|error| tables_error(&error))?;
        let forgotten = self.reads.tables.forgotten();
        let key = Asked { sight: &sight, revision, horizon, forgotten, clock, query: &encoded, levels };
        let answer = self.answers.find_or(key, self.reads.answer((view, sight.clone()), time, query, is_past)).await?;
        if is_past {
            // The horizon may have passed it meanwhile: then there is no answer, wherever one was found.
            self.reads.tables.view(Some(revision)).map_err(|error| tables_error(&error))?;
        }
        // A right may have been taken while it was read.
        if self.rights.look(asker)?.sight()? != sight {
            let message = format!("the rights of {} have changed in the meantime: try again", looked.asker.name);
            return Err(ApiError::new(ErrorCode::Stopping, message));
        }
        Ok(Encoded { revision, time, answer })
    }
}

#[tonic::async_trait]
impl Query for QueryService {
    /// Only where the service is asked within the process: on the wire see [`super::wire`].
    async fn query(&self, request: Request<v1::QueryRequest>) -> Result<Response<v1::QueryResponse>, Status> {
        let asker = asker(&request)?;
        Ok(Response::new(self.respond(&asker, request.into_inner()).await?.decode()?))
    }

    type ExportStream = ExportStream;

    async fn export(&self, request: Request<v1::ExportRequest>) -> Result<Response<ExportStream>, Status> {
        let asker = asker(&request)?;
        Ok(Response::new(export::stream(self, &asker, request.into_inner()).await?))
    }

    async fn sql(&self, request: Request<v1::SqlRequest>) -> Result<Response<v1::SqlResponse>, Status> {
        let asker = asker(&request)?;
        Ok(Response::new(sql::answer(self, &asker, request.into_inner()).await?))
    }
}

/// How fresh an answer must be. Who doesn't say gets the freshest.
fn consistency_of(asked: Option<&v1::Consistency>) -> Consistency {
    match asked.and_then(|consistency| consistency.kind.as_ref()) {
        Some(consistency::Kind::Local(_)) => Consistency::Local,
        Some(consistency::Kind::AtLeast(revision)) => Consistency::AtLeast(Revision(*revision)),
        Some(consistency::Kind::Lease(_)) => Consistency::Lease,
        Some(consistency::Kind::Linearizable(_)) | None => Consistency::Linearizable,
    }
}

/// Reads one view and shapes what it finds.
struct Reader<'a> {
    view: &'a TablesView,
    /// What isn't seen doesn't exist.
    sight: &'a Sight,
    /// What leases are compared with.
    now: ClusterTime,
}

type Found = (RecordId, Arc<Stored>);

impl Reader<'_> {
    fn answer(&self, query: query_request::Query) -> Result<query_response::Answer, ApiError> {
        use query_request::Query as Q;
        use query_response::Answer as A;
        Ok(match query {
            Q::Projects(_) => {
                let found = self.view.projects().map_err(|error| tables_error(&error))?;
                let seen = found.iter().filter(|(id, _)| self.sight.has(*id));
                A::Projects(v1::ProjectList { projects: seen.filter_map(project).collect() })
            }
            Q::Changes(query) => {
                let parent = record_id("project", query.project)?;
                self.live(parent, RowKind::Project, "project")?;
                let found = self.view.changes(parent).map_err(|error| tables_error(&error))?;
                A::Changes(v1::ChangeList { changes: found.iter().map(change).collect() })
            }
            Q::Change(query) => {
                let parent = record_id("project", query.project)?;
                let found = self.view.change_at_path(parent, &query.path).map_err(|error| tables_error(&error))?;
                let found = found.filter(|_| self.sight.has(parent));
                A::Change(change(&found.ok_or_else(|| not_found("change", &query.path))?))
            }
            Q::Find(query) => A::Found(Box::new(self.find(&query)?)),
            Q::Document(query) => A::Document(self.document(record_id("change", query.change)?)?),
            Q::Tasks(query) => A::Tasks(self.tasks(query.filter.unwrap_or_default())?),
            Q::Task(query) => A::Task(Box::new(self.task(record_id("id", query.id)?)?)),
            Q::TaskHistory(query) => A::History(self.history(&query)?),
            Q::ChangeHistory(query) => A::History(self.change_history(&query)?),
            Q::Conflicts(query) => A::Conflicts(self.conflicts(&query)?),
            Q::Conflict(query) => A::Conflict(Box::new(self.conflict(record_id("id", query.id)?)?)),
            Q::Comments(query) => {
                let task = self.live(record_id("task", query.task)?, RowKind::Block, "task")?.0;
                let found = self.view.comments(task).map_err(|error| tables_error(&error))?;
                let (skip, take) = query
                    .skip
                    .map_or((0, usize::MAX), |skip| (usize::try_from(skip).unwrap_or(usize::MAX), COMMENTS_PER_PAGE));
                let comments = found.iter().skip(skip).take(take).filter_map(comment).collect();
                A::Comments(v1::CommentList { comments, more: skip.saturating_add(take) < found.len() })
            }
            Q::Points(_) => {
                let found = self
                    .view
                    .points_among(self.sight.projects().map(AsRef::as_ref))
                    .map_err(|error| tables_error(&error))?;
                A::Points(v1::PointList { points: found.iter().filter_map(point).collect() })
            }
            Q::Retention(_) => A::Retention(self.view.retention().map_err(|error| tables_error(&error))?.into()),
            Q::Queue(_) => unreachable!("invariant: `respond` answers it"),
            Q::Digest(_) => {
                return Err(ApiError::new(
                    ErrorCode::Invalid,
                    "digests are available only for the newest state: leave out --at",
                ));
            }
        })
    }

    fn live(&self, id: RecordId, kind: RowKind, what: &str) -> Result<Found, ApiError> {
        let stored = self.view.get(id).map_err(|error| tables_error(&error))?;
        let stored = stored.filter(|stored| stored.kind == kind && stored.record.is_some());
        let stored = if self.sees(id)? { stored } else { None };
        Ok((id, stored.ok_or_else(|| not_found(what, &id.to_string()))?))
    }

    /// Whether the project that a record is in is seen.
    fn sees(&self, record: RecordId) -> Result<bool, ApiError> {
        if *self.sight == Sight::All {
            return Ok(true);
        }
        let mut at = record;
        while let Some(stored) = self.view.get(at).map_err(|error| tables_error(&error))? {
            if stored.kind == RowKind::Project {
                return Ok(self.sight.has(at));
            }
            at = stored.parent;
        }
        Ok(false)
    }

    fn document(&self, id: RecordId) -> Result<v1::Document, ApiError> {
        let found = self.live(id, RowKind::Change, "change")?;
        let blocks = self.view.blocks(id).map_err(|error| tables_error(&error))?;
        Ok(v1::Document { change: Some(change(&found)), blocks: blocks.iter().filter_map(block).collect() })
    }

    fn tasks(&self, filter: v1::TaskFilter) -> Result<v1::TaskList, ApiError> {
        let asked = usize::try_from(filter.limit).unwrap_or(TASKS_MAX);
        let limit = if asked == 0 { TASKS_MAX } else { asked.min(TASKS_MAX) };
        let skip = usize::try_from(filter.skip).unwrap_or(usize::MAX);
        let status = filter.status.map(|_| filter.status().try_into());
        let status: Option<MachineStatus> =
            status.transpose().map_err(|_| ApiError::new(ErrorCode::Invalid, "the filter's status is unknown"))?;
        let filter = TaskFilter {
            project: filter.project.map(|id| record_id("project", id)).transpose()?,
            among: self.sight.projects().cloned(),
            change: filter.change.map(|id| record_id("change", id)).transpose()?,
            status,
            assignee: filter.assignee,
            text: filter.text,
            search: filter.search,
            ready: filter.ready.then_some((
                Worker { holder: filter.holder, id: filter.worker, site: queue::site(filter.site) },
                self.now,
            )),
            limit: Some(skip.saturating_add(limit + 1)),
        };
        let mut found = self.view.tasks(&filter).map_err(|error| tables_error(&error))?;
        found.drain(..skip.min(found.len()));
        let is_truncated = found.len() > limit;
        found.truncate(limit);
        let (mut names, mut overlays) = (BTreeMap::new(), BTreeMap::new());
        let (mut tasks, mut bytes) = (Vec::new(), 0);
        for listed in &found {
            let Some(mut task) = self.with_names(listed, &mut names)? else { continue };
            let change = listed.task.1.parent;
            if let std::collections::btree_map::Entry::Vacant(slot) = overlays.entry(change) {
                slot.insert(Overlay::read(self.view, change).map_err(|error| tables_error(&error))?);
            }
            task.unmerged = overlays[&change].as_ref().and_then(|overlay| overlay.describe(listed.task.0));
            bytes += task.encoded_len() + TASK_HEAD_BYTES;
            if bytes > TASKS_BYTES_MAX {
                return Ok(v1::TaskList { tasks, truncated: true });
            }
            tasks.push(task);
        }
        Ok(v1::TaskList { tasks, truncated: is_truncated })
    }

    fn task(&self, id: RecordId) -> Result<v1::Task, ApiError> {
        let found = self.live(id, RowKind::Block, "task")?;
        let below = self.view.block_after(&found.1).map_err(|error| tables_error(&error))?;
        let task = self.with_names(&Listed { task: found, below }, &mut BTreeMap::new())?;
        task.filter(|task| {
            task.block.as_ref().and_then(|block| block.record.as_ref()).is_some_and(|block| block.task.is_some())
        })
        .ok_or_else(|| not_found("task", &id.to_string()))
    }

    /// A task with the path of its change and the name of its project; `None` if any of them is gone.
    fn with_names(
        &self,
        Listed { task: found, below }: &Listed,
        names: &mut BTreeMap<RecordId, Option<Names>>,
    ) -> Result<Option<v1::Task>, ApiError> {
        let parent = found.1.parent;
        if let std::collections::btree_map::Entry::Vacant(slot) = names.entry(parent) {
            slot.insert(self.names(parent)?);
        }
        let Some(Some(names)) = names.get(&parent) else { return Ok(None) };
        Ok(block(found).map(|block| v1::Task {
            unmerged: None,
            title_rest: below.as_deref().and_then(title_rest).unwrap_or_default(),
            block: Some(block),
            project: names.project.to_u64(),
            project_name: names.project_name.clone(),
            change_path: names.change_path.clone(),
        }))
    }

    fn names(&self, change: RecordId) -> Result<Option<Names>, ApiError> {
        let stored = self.view.get(change).map_err(|error| tables_error(&error))?;
        let Some(Record::Change(change)) = stored.as_ref().and_then(|stored| stored.record.as_ref()) else {
            return Ok(None);
        };
        let stored = self.view.get(change.project).map_err(|error| tables_error(&error))?;
        let Some(Record::Project(project)) = stored.as_ref().and_then(|stored| stored.record.as_ref()) else {
            return Ok(None);
        };
        Ok(Some(Names {
            project: change.project,
            project_name: project.name.clone(),
            change_path: change.path.clone(),
        }))
    }

    fn history(&self, query: &query_request::TaskHistory) -> Result<v1::History, ApiError> {
        let id = record_id("id", query.id)?;
        let before = query.before.map(|before| event_id("before", before)).transpose()?;
        if !self.sees(id)? {
            return Err(not_found("task", &id.to_string()));
        }
        let mut part = Part::new(query.limit);
        self.view.walk_history(id, before, |version| part.take(version)).map_err(|error| tables_error(&error))?;
        if part.is_empty() && before.is_none() {
            return Err(not_found("task", &id.to_string()));
        }
        Ok(part.oldest_first())
    }

    fn change_history(&self, query: &query_request::ChangeHistory) -> Result<v1::History, ApiError> {
        let change = record_id("change", query.change)?;
        let before = query.before.map(|before| event_id("before", before)).transpose()?;
        let stored = self.view.get(change).map_err(|error| tables_error(&error))?;
        if stored.is_none_or(|stored| stored.kind != RowKind::Change) || !self.sees(change)? {
            return Err(not_found("change", &change.to_string()));
        }
        let mut part = Part::new(query.limit);
        let walked = self.view.walk_change_history(change, before, |version| part.take(version));
        walked.map_err(|error| tables_error(&error))?;
        Ok(part.newest_first())
    }

    fn conflicts(&self, query: &query_request::Conflicts) -> Result<v1::ConflictList, ApiError> {
        let changes = match (query.change, query.project) {
            (Some(change), _) => {
                let change = record_id("change", change)?;
                if self.sees(change)? { vec![change] } else { Vec::new() }
            }
            (None, Some(project)) => self.change_ids(record_id("project", project)?)?,
            (None, None) => {
                let projects = self.view.projects().map_err(|error| tables_error(&error))?;
                let ids: Result<Vec<_>, _> = projects.iter().map(|(id, _)| self.change_ids(*id)).collect();
                ids?.concat()
            }
        };
        let mut conflicts = Vec::new();
        for change in changes {
            let found = self.view.conflicts(change).map_err(|error| tables_error(&error))?;
            let overwritten = query.overwritten.then(|| overwritten::find(self.view, change, &found));
            let overwritten = overwritten.transpose().map_err(|error| tables_error(&error))?;
            let mut wanted = found.iter().filter(|(id, stored)| match (&overwritten, &stored.record) {
                (Some(overwritten), _) => overwritten.contains(id),
                (None, Some(Record::Conflict(conflict))) => query.resolved || conflict.settled.is_none(),
                _ => false,
            });
            if let Some(first) = wanted.next() {
                let names = self.names(change)?;
                let all = std::iter::once(first).chain(wanted);
                conflicts.extend(all.filter_map(|found| shown_conflict(found, names.as_ref())));
            }
        }
        conflicts.sort_unstable_by_key(|conflict| conflict.id);
        if query.overwritten {
            conflicts.drain(..conflicts.len().saturating_sub(overwritten::LISTED_MAX));
        }
        Ok(v1::ConflictList { conflicts, overwritten: query.overwritten })
    }

    fn conflict(&self, id: RecordId) -> Result<v1::Conflict, ApiError> {
        let found = self.live(id, RowKind::Conflict, "conflict")?;
        let names = self.names(found.1.parent)?;
        shown_conflict(&found, names.as_ref()).ok_or_else(|| not_found("conflict", &id.to_string()))
    }

    fn change_ids(&self, project: RecordId) -> Result<Vec<RecordId>, ApiError> {
        if !self.sight.has(project) {
            return Ok(Vec::new());
        }
        let changes = self.view.changes(project).map_err(|error| tables_error(&error))?;
        Ok(changes.into_iter().map(|(id, _)| id).collect())
    }
}

/// What a block says of the title of the task right above it.
fn title_rest(below: &Stored) -> Option<String> {
    let Some(Record::Block(block)) = &below.record else { return None };
    let kind = BlockKind::try_from(block.kind).ok().filter(|kind| *kind == BlockKind::Prose)?;
    let content = Content { text: block.text.value.clone(), ..Content::default() };
    Some(zyflow_spec::rest_of_title(&zyflow_spec::Block { kind, content }))
}

struct Names {
    project: RecordId,
    project_name: String,
    change_path: String,
}

fn not_found(what: &str, which: &str) -> ApiError {
    // A task's number, such as 1.2, looks like an id.
    let hint = if what == "task" { format!("did you mean CHANGE#{which}? See") } else { "see".to_owned() };
    ApiError::new(
        ErrorCode::NotFound,
        format!("{what} `{which}` doesn't exist at this revision; {hint} the `list` command"),
    )
}

fn project((id, stored): &Found) -> Option<v1::Project> {
    match &stored.record {
        Some(Record::Project(project)) => Some(v1::Project {
            id: id.to_u64(),
            version: stored.version.to_u64(),
            record: Some(project.clone().into()),
        }),
        _ => None,
    }
}

fn change((id, stored): &Found) -> v1::Change {
    let record = match &stored.record {
        Some(Record::Change(change)) => Some(change.clone().into()),
        _ => None,
    };
    v1::Change { id: id.to_u64(), version: stored.version.to_u64(), record }
}

fn block((id, stored): &Found) -> Option<v1::Block> {
    match &stored.record {
        Some(Record::Block(block)) => {
            Some(v1::Block { id: id.to_u64(), version: stored.version.to_u64(), record: Some(block.clone().into()) })
        }
        _ => None,
    }
}

fn shown_conflict((id, stored): &Found, names: Option<&Names>) -> Option<v1::Conflict> {
    match &stored.record {
        Some(Record::Conflict(conflict)) => Some(v1::Conflict {
            id: id.to_u64(),
            version: stored.version.to_u64(),
            record: Some(conflict.clone().into()),
            project_name: names.map(|names| names.project_name.clone()).unwrap_or_default(),
            change_path: names.map(|names| names.change_path.clone()).unwrap_or_default(),
        }),
        _ => None,
    }
}

fn comment((id, stored): &Found) -> Option<v1::Comment> {
    match &stored.record {
        Some(Record::Comment(comment)) => Some(v1::Comment { id: id.to_u64(), record: Some(comment.clone().into()) }),
        _ => None,
    }
}

fn point((id, stored): &Found) -> Option<v1::Point> {
    match &stored.record {
        Some(Record::Point(point)) => Some(v1::Point { id: id.to_u64(), record: Some(point.clone().into()) }),
        _ => None,
    }
}
