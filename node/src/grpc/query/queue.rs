//! Answers queries of the work queue. They depend on the caller and the clock, so they are never cached.

use zyflow_api::ApiError;
use zyflow_api::convert::record_id;
use zyflow_api::v1::queue_query::{Next, Question};
use zyflow_api::v1::{self, ErrorCode, query_response, queue_answer};
use zyflow_machine::id::{ClusterTime, RecordId};
use zyflow_machine::record::{BranchId, Extent, Role, RowKind, Settings};
use zyflow_queue::{Problem, ProblemKind, Queue, Related, Request, Scope, Site, Worker};
use zyflow_storage::tables::{Tables, TablesError, TablesView};

use super::Reader;
use crate::api_error::tables_error;
use crate::auth::Looked;
use crate::grpc::wire::Encoded;

/// Answers at the revision of `reader` if `is_past`, and otherwise at that one or a newer one.
pub(super) fn answer(
    tables: &Tables,
    reader: &Reader<'_>,
    looked: &Looked,
    query: v1::QueueQuery,
    is_past: bool,
) -> Result<Encoded, ApiError> {
    let failed = |error| tables_error(&error);
    let extent = query.extent().into();
    let question =
        query.question.ok_or_else(|| ApiError::new(ErrorCode::Invalid, "the query of the queue is empty"))?;
    let project = query.project.map(|id| record_id("project", id)).transpose()?;
    let file = match question {
        Question::Task(id) => Some(reader.live(record_id("task", id)?, RowKind::Block, "task")?.1.parent),
        Question::Next(_) | Question::Problems(_) | Question::Settings(_) => {
            query.change.map(|id| record_id("change", id)).transpose()?
        }
    };
    let scope = reader.view.queue_scope(project, file, reader.sight.projects().map(AsRef::as_ref)).map_err(failed)?;
    let call = Call {
        worker: Worker { holder: query.holder, id: looked.asker.worker(query.worker), site: site(query.site) },
        may_claim: !is_past && scope.projects.iter().any(|id| looked.allowed.role(*id) >= Some(Role::Member)),
        scope,
        extent,
        now: reader.now,
    };
    let read = |queue: &mut Queue, view: &TablesView| {
        let mut answer = call.answer(queue, view, &question)?;
        answer.level = tables.level().0.into();
        let answer = Encoded::bytes_of(query_response::Answer::Queue(Box::new(answer)));
        Ok(Encoded { revision: view.revision(), time: call.now, answer })
    };
    let answer = match question {
        Question::Settings(_) => Ok(read(&mut Queue::default(), reader.view)),
        _ if is_past => reader.view.queue(&call.scope.projects, read),
        Question::Next(_) | Question::Task(_) | Question::Problems(_) => tables.queue(&call.scope.projects, read),
    };
    answer.flatten().map_err(failed)
}

struct Call {
    worker: Worker,
    may_claim: bool,
    scope: Scope,
    extent: Extent,
    now: ClusterTime,
}

impl Call {
    fn answer(
        &self,
        queue: &mut Queue,
        view: &TablesView,
        question: &Question,
    ) -> Result<v1::QueueAnswer, TablesError> {
        let mut answer = v1::QueueAnswer::default();
        let mut task = None;
        match question {
            Question::Next(next) => {
                task = self.next(queue, view, next)?;
                if let Some(task) = task {
                    let (mark, abandoned_by) = (queue.start_mark(view, task)?, queue.abandoned_by(task));
                    answer.offer = Some(queue_answer::Offer { task: task.to_u64(), mark, abandoned_by });
                } else if next.explain {
                    answer.summary = queue.summary(&self.scope, &self.worker, self.now);
                }
                answer.retry_at_ms = queue.next_timer().map(|time| time.0);
            }
            Question::Task(id) => {
                answer.context = Some(self.context(queue, view, *task.insert(RecordId::from_u64(*id)))?);
            }
            Question::Problems(_) => answer.problems = queue.problems(&self.scope).into_iter().map(problem).collect(),
            Question::Settings(_) => {
                let settings = self.scope.projects.first().map(|project| Settings::read(view, *project)).transpose()?;
                answer.settings = settings.map(|Settings { implied_order, strict_claims, git_workflow, .. }| {
                    queue_answer::Settings { implied_order, strict_claims, git_workflow }
                });
            }
        }
        let covered = task.into_iter().flat_map(|task| queue.covered(task, self.extent, &self.worker, self.now));
        answer.covered = covered.map(RecordId::to_u64).collect();
        Ok(answer)
    }

    fn next(&self, queue: &mut Queue, view: &TablesView, next: &Next) -> Result<Option<RecordId>, TablesError> {
        let request = Request {
            worker: self.worker.clone(),
            will_claim: next.will_claim && self.may_claim,
            extent: self.extent,
            skip: next.skip.iter().copied().map(RecordId::from_u64).collect(),
            now: self.now,
        };
        let preferred = next.preferred_project.as_ref().map(|name| view.project_named(name)).transpose()?.flatten();
        let preferred = preferred.map(|(id, _)| id).filter(|id| self.scope.projects.contains(id));
        let found = preferred.and_then(|id| queue.next(&Scope { projects: vec![id], file: self.scope.file }, &request));
        Ok(found.or_else(|| queue.next(&self.scope, &request)))
    }

    fn context(&self, queue: &Queue, view: &TablesView, task: RecordId) -> Result<queue_answer::Context, TablesError> {
        let context = queue.context(view, task, &self.worker, self.now)?;
        Ok(queue_answer::Context {
            section: context.section,
            description: context.description,
            parent: context.parent.map(related),
            criteria: context.criteria.into_iter().map(related).collect(),
            dependencies: context.dependencies.into_iter().map(related).collect(),
            documents: context.documents,
            reasons: context.reasons,
            warnings: context.warnings,
            unmerged: context.unmerged,
            git_path: context.git_path,
            abandoned: context.is_abandoned,
            other_worker: context.ticket.as_ref().is_some_and(|ticket| !ticket.admits(&self.worker.id)),
            worker: context.ticket.map(|ticket| ticket.worker).unwrap_or_default(),
        })
    }
}

pub(super) fn site(site: Option<v1::Site>) -> Site {
    let v1::Site { project, branch_id, branch, lacks } = site.unwrap_or_default();
    Site { project, branch_id: BranchId(branch_id), branch, lacks: lacks.into_iter().collect() }
}

fn related(Related { id, name, status }: Related) -> queue_answer::Related {
    queue_answer::Related { id: id.to_u64(), name, status: v1::TaskStatus::from(status).into() }
}

fn problem(Problem { task, name, path, kind, message }: Problem) -> queue_answer::Problem {
    let unknown = if let ProblemKind::Unknown(reference) = kind { Some(reference) } else { None };
    queue_answer::Problem { task: task.to_u64(), name, path, message, unknown }
}
