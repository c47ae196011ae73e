//! The event log.

mod detail;

use serde::Serialize;
use serde_json::Value;
use utoipa::ToSchema;
use zyflow_machine::id::{EventId, Revision};
use zyflow_sdk::moment::Moment;
use zyflow_sdk::watch::{Begin, News, WatchEvent, WatchFilter};

use crate::history::Attribution;
use crate::resolve::{Scope, TaskRef};
use crate::{Caller, Code, Commit, Failure, Id, Result};

pub use detail::{detail, field};

/// Something that happened in the cluster.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct Event {
    /// Who and when.
    #[serde(flatten)]
    pub attribution: Attribution,
    /// What happened, such as `inserted` or `claimed`.
    pub r#type: &'static str,
    /// The record that changed.
    pub record: Id,
    /// The kind of that record.
    pub kind: &'static str,
    /// The project's current name; empty if there is none.
    pub project: String,
    /// The project's id.
    pub project_id: Option<Id>,
    /// The file's current path; empty if there is none.
    pub change: String,
    /// The file's id.
    pub change_id: Option<Id>,
    /// The task or other line.
    pub task: Option<Id>,
    /// The first event of the same command.
    pub correlation: String,
    /// The session and number of the request.
    pub causation: Option<String>,
    /// The event's data, which depends on its type.
    pub detail: Value,
}

impl From<&WatchEvent> for Event {
    fn from(event: &WatchEvent) -> Self {
        Self {
            attribution: Attribution::new(event.id, &event.provenance),
            r#type: event.fact.name(),
            record: Id(event.record),
            kind: event.kind.noun(),
            project: event.project_name.clone(),
            project_id: event.project.map(Id),
            change: event.change_path.clone(),
            change_id: event.change.map(Id),
            task: event.task.map(Id),
            correlation: event.correlation.to_string(),
            causation: event.provenance.request.map(|request| format!("{}/{}", request.session.0, request.seq)),
            detail: detail(&event.fact),
        }
    }
}

/// Selects events.
#[derive(Clone, Debug, Default)]
pub struct EventQuery {
    /// The project or change. A deleted change can be named by its id.
    pub scope: Scope,
    /// Only this task, its comments and conflicts.
    pub task: Option<String>,
    /// Only these types.
    pub types: Vec<String>,
    /// Only this author.
    pub author: Option<String>,
}

impl EventQuery {
    /// Resolves the names.
    pub async fn filter(mut self, caller: &Caller) -> Result<WatchFilter> {
        let change_id = self.scope.change.as_ref().and_then(|name| name.parse().ok());
        self.scope.change.take_if(|_| change_id.is_some());
        let (project, change) = self.scope.resolve(caller).await?;
        let task = match self.task {
            Some(task) => Some(TaskRef { task, project: self.scope.project }.resolve(caller).await?),
            None => None,
        };
        Ok(WatchFilter { project, change: change.or(change_id), task, types: self.types, author: self.author })
    }
}

/// A part of the log.
#[derive(Clone, Debug)]
pub struct Range {
    /// The start.
    pub begin: Begin,
    /// Skips the events up to this one, to continue within a revision.
    pub after: Option<EventId>,
    /// The end. A future revision is waited for.
    pub to: Moment,
    /// The most events to return: the last ones with [`Begin::Newest`], otherwise the first.
    pub limit: u32,
}

/// Lists events, oldest first, with the newest revision that was read completely.
pub async fn list(caller: &Caller, query: EventQuery, range: Range) -> Result<(Vec<WatchEvent>, Option<Revision>)> {
    let (limit, keeps_newest) =
        (usize::try_from(range.limit).unwrap_or(usize::MAX), matches!(range.begin, Begin::Newest(_)));
    let mut watch =
        caller.client.watch(query.filter(caller).await?, range.begin, Some(range.to), Some(caller.read.within));
    let mut found = std::collections::VecDeque::new();
    while let Some(news) = watch.next().await? {
        let News::Events { events, .. } = news else { continue };
        found.extend(events.into_iter().filter(|event| Some(event.id) > range.after));
        if keeps_newest {
            found.drain(..found.len().saturating_sub(limit));
        } else if found.len() >= limit {
            found.truncate(limit);
            break;
        }
    }
    Ok((found.into(), watch.complete()))
}

/// Finds an event of a commit, whose revision may also contain other callers' commands.
pub(crate) async fn of_commit(
    caller: &Caller,
    commit: &Commit,
    r#type: &str,
    is_own: impl FnMut(&WatchEvent) -> bool,
) -> Result<WatchEvent> {
    let query = EventQuery { types: vec![r#type.to_owned()], ..EventQuery::default() };
    let range = Range {
        begin: Begin::From(commit.revision),
        after: None,
        to: Moment::Revision(commit.revision),
        limit: u32::MAX,
    };
    let event = list(caller, query, range).await?.0.into_iter().find(is_own);
    event.ok_or_else(|| Failure::new(Code::NotFound, "the write succeeded, but its result is no longer visible"))
}
