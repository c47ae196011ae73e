//! `/api/events`: tells a page what to read again, as server-sent events.
//!
//! A message says which projects, types of events and tasks were touched, and carries no text. The first one comes when the watch has begun: a
//! page that reads everything then misses nothing. The stream ends with the visitor's rights.

use std::collections::BTreeSet;
use std::time::Duration;

use axum::extract::State;
use axum::response::sse::Event;
use axum::response::{IntoResponse, Sse};
use futures::stream::unfold;
use serde::Serialize;
use tokio::time::{Instant, timeout_at};
use zyflow_sdk::watch::{Begin, News, Watch, WatchEvent, WatchFilter};

use crate::Web;
use crate::refusal::Refusal;
use crate::visitor::Visitor;

/// The shortest time between two messages: what happens meanwhile is told as one.
const GAP_MIN: Duration = Duration::from_millis(100);

/// The longest: an empty message shows the page, and proxies, that the node is still there.
const GAP_MAX: Duration = Duration::from_secs(5);

/// Tasks that a message names; for more it is cheaper to read the list again.
const TASKS_MAX: usize = 16;

#[derive(Default, Serialize)]
struct Touched {
    projects: BTreeSet<String>,
    types: BTreeSet<&'static str>,
    tasks: BTreeSet<String>,
    has_more_tasks: bool,
}

impl Touched {
    fn add(&mut self, event: WatchEvent) {
        self.types.insert(event.fact.name());
        if self.tasks.len() < TASKS_MAX {
            self.tasks.extend(event.task.map(|task| task.to_string()));
        } else {
            self.has_more_tasks = true;
        }
        self.projects.insert(event.project_name);
    }
}

pub(crate) async fn stream(State(web): State<Web>, visitor: Visitor) -> Result<impl IntoResponse, Refusal> {
    // Without patience: where rights change or the watch breaks, the page connects again and reads everything.
    let watch = visitor.hosted.client.watch(WatchFilter::default(), Begin::Now, None, Some(Duration::ZERO));
    let messages = unfold((watch, web.place_for_stream()?), |(mut watch, place)| async move {
        let touched = next(&mut watch).await?;
        Some((Event::default().json_data(touched), (watch, place)))
    });
    // nginx would hold the messages back.
    Ok(([("x-accel-buffering", "no")], Sse::new(messages)))
}

/// The next message; `None` = the stream ends.
async fn next(watch: &mut Watch) -> Option<Touched> {
    let mut touched = Touched::default();
    if watch.complete().is_none() {
        while !matches!(watch.next().await.ok()??, News::Bookmark(_)) {}
        return Some(touched);
    }
    let begun = Instant::now();
    let mut end = begun + GAP_MAX;
    while Instant::now() < end
        && let Ok(news) = timeout_at(end, watch.next()).await
    {
        if let News::Events { events, .. } = news.ok()?? {
            for event in events {
                touched.add(event);
            }
            end = begun + GAP_MIN;
        }
    }
    Some(touched)
}
