//! The event log. Its cursor is the id of the last event that the client has seen.

use axum::Json;
use serde::Deserialize;
use utoipa::IntoParams;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;
use zyflow_machine::id::{EventId, ORDINALS_MAX, RecordId, Revision};
use zyflow_ops::event::{self, Event, EventQuery, Range};
use zyflow_ops::resolve::Scope;
use zyflow_sdk::moment::Moment;
use zyflow_sdk::watch::Begin;

use super::Result;
use super::request::{At, Paging, Reader, invalid_cursor};
use super::response::Page;
use crate::Web;

pub(super) fn router() -> OpenApiRouter<Web> {
    OpenApiRouter::new().routes(routes!(list_events))
}

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct Filter {
    /// Start at this revision. By default, the first page has the newest events.
    from: Option<u64>,
    /// Only in this project.
    project: Option<String>,
    /// Only in this file: its path, a unique end of its path, or its id.
    change: Option<String>,
    /// Only about this task, its comments and conflicts.
    task: Option<String>,
    /// Only of these types, separated by commas.
    types: Option<String>,
    /// Only by this author.
    author: Option<String>,
}

/// List events.
///
/// `next` is never `null`: pass it later to get the events that have happened since.
#[utoipa::path(
    get, path = "/events", tag = "events", params(Filter, At, Paging),
    responses((status = 200, body = Page<Event>, description = "Events, oldest first."))
)]
async fn list_events(mut reader: Reader<Filter>) -> Result<Json<Page<Event>>> {
    let (limit, to) = (reader.limit()?, reader.pin().await?);
    let Filter { from, project, change, task, types, author } = reader.query;
    let after = reader.paging.cursor.map(|cursor| cursor.parse().map(|RecordId(event)| event));
    let after = after.transpose().map_err(|_| invalid_cursor())?;
    let begin = after.map(EventId::revision).or(from.map(Revision)).map_or(Begin::Newest(limit), Begin::From);
    let types = types.iter().flat_map(|types| types.split(',')).map(str::to_owned).collect();
    let query = EventQuery { scope: Scope { project, change }, task, types, author };
    let (events, _) =
        event::list(&reader.caller, query, Range { begin, after, to: Moment::Revision(to), limit }).await?;

    let is_full = u32::try_from(events.len()) == Ok(limit);
    let last = if is_full { events.last().map(|event| event.id) } else { EventId::new(to, ORDINALS_MAX - 1) };
    let next = last.max(after).map(|event| event.to_string());
    Ok(Json(Page { items: events.iter().map(Event::from).collect(), revision: to.0, next }))
}
