//! The work queue: finding the next task, claiming and releasing tasks, and explaining what blocks them.
//!
//! A node offers a task, and the caller then claims it on condition that it has not changed (docs/queue.md).

mod claim;
mod detail;
mod next;

use zyflow_api::v1;
use zyflow_api::v1::queue_query::Question;
use zyflow_machine::id::RecordId;

use crate::resolve::Scope;
use crate::{Caller, Code, Failure, Result};

pub use claim::{Claim, Claimed, Lease, Whole, claim, release};
pub(crate) use detail::context_at;
pub(crate) use detail::finish_warning;
pub use detail::{Detail, Related, claimed_detail, detail};
pub use next::{Next, claim_next, next};
pub use zyflow_api::v1::queue_answer::Problem;

/// The level since which claims have ids and projects have settings.
pub(crate) const LEVEL: u32 = 5;

/// Cycles and bad references in a scope; `None` if the node is too old to look for them.
pub async fn problems(caller: &Caller, scope: &Scope) -> Result<Option<Vec<Problem>>> {
    let query = scoped_query(caller, scope, Question::Problems(v1::Nothing {})).await?;
    Ok(caller.client.queue(caller.read, query).await?.map(|answer| answer.value.problems))
}

pub(crate) fn query(caller: &Caller, question: Question) -> v1::QueueQuery {
    let (holder, worker) = (caller.name.clone(), caller.worker.id.clone());
    v1::QueueQuery { holder, worker, question: Some(question), ..v1::QueueQuery::default() }
}

async fn scoped_query(caller: &Caller, scope: &Scope, question: Question) -> Result<v1::QueueQuery> {
    let (project, change) = scope.resolve(caller).await?;
    let (project, change) = (project.map(RecordId::to_u64), change.map(RecordId::to_u64));
    Ok(v1::QueueQuery { project, change, ..query(caller, question) })
}

pub(crate) fn needs_upgrade(what: &str) -> Failure {
    Failure::new(Code::Upgrade, format!("{what} needs cluster level {LEVEL}: see `zyflow cluster upgrade`"))
}
