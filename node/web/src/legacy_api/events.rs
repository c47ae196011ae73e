//! `/ws`: what happens, as the former program's `{type, payload, timestamp}`. The socket closes when the visitor's rights change.

use std::collections::BTreeMap;
use std::time::Duration;

use axum::extract::State;
use axum::extract::ws::{Message, WebSocket, WebSocketUpgrade};
use axum::response::Response;
use serde_json::{Value, json};
use zyflow_machine::event::Fact;
use zyflow_machine::id::{RecordId, Revision};
use zyflow_machine::record::Kind;
use zyflow_sdk::Client;
use zyflow_sdk::watch::{Begin, News, Watch, WatchEvent, WatchFilter};

use super::NOW;
use super::plan::{INBOX, Plan, change_id, is_archived, is_backlog};
use crate::Web;
use crate::refusal::Refusal;
use crate::visitor::Visitor;

/// Bytes of a message from the visitor, who has nothing to say.
const HEARD_BYTES_MAX: usize = 4 << 10;

/// Proxies close a socket that is quiet for a minute.
const PING_INTERVAL: Duration = Duration::from_secs(20);

pub(super) async fn socket(
    State(web): State<Web>,
    visitor: Visitor,
    upgrade: WebSocketUpgrade,
) -> Result<Response, Refusal> {
    let (client, place) = (visitor.hosted.client.clone(), web.place_for_stream()?);
    let next = Revision(client.revision(NOW).await?.0 + 1);
    let watch = client.watch(WatchFilter::default(), Begin::From(next), None, Some(Duration::ZERO));
    let upgrade = upgrade.max_message_size(HEARD_BYTES_MAX).max_frame_size(HEARD_BYTES_MAX);
    Ok(upgrade.on_upgrade(|socket| async move {
        Box::pin(tell(socket, &client, watch)).await;
        drop(place);
    }))
}

/// Until either side ends.
async fn tell(mut socket: WebSocket, client: &Client, mut watch: Watch) -> Option<()> {
    loop {
        let news = tokio::select! {
            news = watch.next() => news.ok()??,
            heard = socket.recv() => { heard?.ok()?; continue }
            () = tokio::time::sleep(PING_INTERVAL) => {
                socket.send(Message::Ping(Vec::new().into())).await.ok()?;
                continue;
            }
        };
        let News::Events { events, .. } = news else { continue };
        for events in events.chunk_by(|one, next| one.change == next.change) {
            for (kind, payload) in of_change(client, events).await.ok()? {
                let message = json!({ "type": kind, "payload": payload, "timestamp": events[0].provenance.time.0 });
                socket.send(Message::text(message.to_string())).await.ok()?;
            }
        }
    }
}

/// The messages for the events of one revision in one change.
async fn of_change(client: &Client, events: &[WatchEvent]) -> Result<Vec<(String, Value)>, Refusal> {
    let WatchEvent { id, change, project_name, change_path: path, .. } = &events[0];
    let Some(change) = *change else { return Ok(Vec::new()) };
    let is_new =
        events.iter().any(|event| matches!(event.fact, Fact::ChangeCreated { .. } | Fact::ChangeRestored { .. }));
    let mut touched: BTreeMap<RecordId, &str> = BTreeMap::new();
    for event in events.iter().filter(|event| event.kind == Kind::Block) {
        let what = match event.fact.name() {
            "inserted" | "restored" => "created",
            "deleted" => "deleted",
            _ => "updated",
        };
        touched.entry(event.record).or_insert(what);
    }
    let (prefix, place) = (
        if is_backlog(path) { "backlog:" } else { "" },
        json!({ "projectId": project_name, "changeId": change_id(path) }),
    );
    let mut messages = Vec::new();
    // A task that was deleted is shown as it was just before.
    for (at, is_deleted) in [(Revision(id.revision().0 - 1), true), (id.revision(), false)] {
        if !touched.values().any(|what| (*what == "deleted") == is_deleted) {
            continue;
        }
        for task in Plan::read(client, project_name, change, Some(at)).await?.into_iter().flat_map(|plan| plan.tasks) {
            let Some(what) = touched.get(&task.record()).filter(|what| (**what == "deleted") == is_deleted) else {
                continue;
            };
            let what = if *what == "updated" && task.status == "archived" { "archived" } else { what };
            let mut payload = place.clone();
            (payload["taskId"], payload["task"]) = (task.id.into(), json!(task));
            messages.push((format!("{prefix}task:{what}"), payload));
        }
    }
    let kinds: &[&str] = match path.as_str() {
        INBOX => &["inbox:updated"],
        path if is_backlog(path) => &["backlog:synced"],
        path if path.ends_with("/spec.md") => &["spec:updated"],
        _ if is_new => &["change:created"],
        _ if events.iter().any(|event| matches!(&event.fact, Fact::ChangeMoved { path } if is_archived(path))) => {
            &["change:archived"]
        }
        _ => &["change:updated", "change:synced"],
    };
    messages.extend(kinds.iter().chain(&["sync:completed"]).map(|kind| ((*kind).to_owned(), place.clone())));
    Ok(messages)
}
