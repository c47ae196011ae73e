//! Idempotency keys.

use anyhow::Context;
use futures::future::try_join_all;
use serde_json::{Value, json};

use super::{Api, PLAN, World, string};

#[tokio::test]
async fn a_retry_at_any_node_returns_the_first_result_and_changes_nothing() -> anyhow::Result<()> {
    let World { mut harness, api, file, tasks } = World::start(3).await?;
    let mut nodes = Vec::new();
    for node in 1..=3 {
        nodes.push(Api { port: harness.cluster.layout().ports(node).context("ports")?.http, ..api.clone() });
    }
    let writes = [
        (format!("PUT /files/{file}"), json!({ "text": PLAN })),
        ("POST /projects".to_owned(), json!({ "name": "web" })),
        ("POST /tasks".to_owned(), json!({ "change": "api", "title": "Once", "status": "done" })),
        ("POST /claims".to_owned(), json!({ "change": "api" })),
        (format!("POST /tasks/{}/comments", tasks[0]), json!({ "text": "once" })),
        (format!("PATCH /tasks/{}", tasks[1]), json!({ "status": "done" })),
        (format!("DELETE /tasks/{}", tasks[2]), Value::Null),
    ];
    let mut results = Vec::new();
    for (route, body) in &writes {
        let attempts = nodes.iter().map(async |node| node.with("idempotency-key", route).ok(route, body.clone()).await);
        let mut replies = try_join_all(attempts).await?;
        replies.dedup();
        assert_eq!(replies.len(), 1, "{route}: {replies:?}");
        results.extend(replies);
    }
    assert_eq!(api.column("/tasks?change=api", "status").await?, ["in-progress", "done", "done"]);
    assert_eq!(api.column("/tasks?change=api", "assignee").await?, ["dev", "", ""]);
    assert_eq!(api.column(&format!("/tasks/{}/comments", tasks[0]), "text").await?, ["once"]);
    assert_eq!(api.send("POST /claims", json!({ "change": "api" })).await?.status, 204);

    let cursor = string(&api.get("/events").await?["next"]);
    // Restarts every node.
    harness.configure(|config| config).await?;
    let api = Api { http: reqwest::Client::new(), ..api };
    for ((route, body), first) in writes.iter().zip(results) {
        let keyed = api.with("idempotency-key", route);
        assert_eq!(keyed.ok(route, body.clone()).await?, first, "{route}");
        keyed.fails("POST /tasks", json!({ "change": "api", "title": "Other" }), "400 E-INVALID").await?;
    }
    assert_eq!(api.get(&format!("/events?change=api&cursor={cursor}")).await?["items"], json!([]));

    let other_token = Api::new(&harness, &["--role", "member"])?.with("idempotency-key", "POST /tasks");
    other_token.ok("POST /tasks", json!({ "change": "api", "title": "Other" })).await.map(drop)
}
