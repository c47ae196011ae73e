//! A script that was written for ZyFlow until 0.6 runs against a node.

use anyhow::Context;
use futures::StreamExt;
use serde_json::{Value, json};
use tokio_tungstenite::tungstenite::client::IntoClientRequest;
use zyflow_tests::{Harness, WITHIN};

use super::{LOGIN, http, start, until_has};

struct Script {
    http: reqwest::Client,
    address: String,
    token: String,
}

impl Script {
    fn new(harness: &Harness, limits: &[&str]) -> anyhow::Result<Self> {
        let made = harness.json(&[&["auth", "token", "a script"], limits].concat())?;
        Ok(Self {
            http: reqwest::Client::new(),
            address: http(harness)?,
            token: made["token"].as_str().context("a token")?.to_owned(),
        })
    }

    /// `METHOD PATH [BODY]` is answered with this status; gives the data, or the error.
    async fn gets(&self, status: u16, call: &str) -> anyhow::Result<Value> {
        let mut parts = call.splitn(3, ' ');
        let [method, path, body] = [(); 3].map(|()| parts.next().unwrap_or_default());
        let request = self.http.request(method.parse()?, format!("http://{}/api{path}", self.address));
        let response = request.bearer_auth(&self.token).body(body.to_owned()).send().await?;
        let (got, mut answer) = (response.status().as_u16(), response.json::<Value>().await.context(call.to_owned())?);
        assert_eq!((got, &answer["success"]), (status, &json!(status == 200)), "{call}: {answer}");
        Ok(answer[if status == 200 { "data" } else { "error" }].take())
    }

    /// Each call is answered with this value at this place.
    async fn sees(&self, calls: &[(&str, &str, Value)]) -> anyhow::Result<()> {
        for (call, pointer, expected) in calls {
            let data = self.gets(200, call).await?;
            assert_eq!(data.pointer(pointer), Some(expected), "{call}: {data}");
        }
        Ok(())
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tasks_are_read_and_changed_and_the_files_and_the_socket_follow() -> anyhow::Result<()> {
    let harness = start(1).await?;
    let script = Script::new(&harness, &["--role", "member"])?;
    let mut request = format!("ws://{}/ws", script.address).into_client_request()?;
    assert!(tokio_tungstenite::connect_async(request.clone()).await.is_err());
    request.headers_mut().insert("authorization", format!("Bearer {}", script.token).parse()?);
    let (mut socket, _) = tokio_tungstenite::connect_async(request).await?;

    script
        .sees(&[
            ("GET /health", "/status", json!("ok")),
            ("GET /projects", "/activeProjectId", json!("demo")),
            ("GET /changes/add-login/tasks", "/groups/0/tasks/1/id", json!("task-1-2")),
            ("PATCH /changes/tasks/add-login/task-1-2", "/task/completed", json!(true)),
            ("GET /changes", "/changes/0/progress", json!(14)),
            ("GET /flow/changes/add-login", "/stages/task/completed", json!(1)),
            ("GET /flow/changes?status=completed", "/changes", json!([])),
            ("GET /flow/tasks?changeId=add-login&status=done", "/tasks/0/displayId", json!("1.2")),
            ("GET /projects/all-data", "/projects/0/changes/0/totalTasks", json!(7)),
        ])
        .await?;
    until_has(&harness.file(1, LOGIN), "[x] 1.2").await?;

    script.gets(400, r#"POST /tasks {"title": "Half made", "priority": "urgent"}"#).await?;
    script.gets(200, r#"POST /flow/tasks {"title": "Buy hay"}"#).await?;
    let id = script.gets(200, r#"POST /tasks {"title": "Feed the goat", "tags": ["farm"], "assignee": "ann"}"#).await?
        ["task"]["id"]
        .take();
    let edit = r#"{"title": "Feed the quokka", "status": "review", "assignee": null, "order": 1}"#;
    script
        .sees(&[
            (&format!("PATCH /flow/tasks/{id} {edit}"), "/task/assignee", Value::Null),
            (&format!("GET /tasks/{id}"), "/task/taskOrder", json!(2)),
            (&format!(r#"PATCH /tasks/{id} {{"order": 1}}"#), "/task/taskOrder", json!(1)),
            ("GET /tasks/search?q=QUOKKA", "/tasks/0/id", id.clone()),
            ("GET /tasks?kanban=true", "/tasksByStatus/review/0/tags", json!(["farm"])),
            ("GET /tasks/search?q=half+made", "/tasks", json!([])),
        ])
        .await?;
    until_has(&harness.file(1, "openspec/changes/inbox/tasks.md"), "] Feed the quokka\n- [ ] Buy hay\n").await?;
    script
        .sees(&[
            (&format!("POST /tasks/{id}/archive"), "/task/status", json!("archived")),
            ("GET /flow/tasks?standalone=true", "/tasks/0/title", json!("Buy hay")),
            ("GET /tasks/archived", "/pagination/total", json!(1)),
            (&format!("POST /tasks/{id}/unarchive"), "/task/status", json!("done")),
            (&format!("DELETE /tasks/{id}"), "/id", id.clone()),
            ("POST /flow/changes/add-login/archive", "/archived", json!(true)),
            ("GET /changes/archived", "/changes/0/completedTasks", json!(1)),
        ])
        .await?;
    script.gets(404, &format!("GET /tasks/{id}")).await?;
    script.gets(400, &format!("GET /tasks/{}", u64::MAX)).await?;
    script.gets(410, "POST /git/merge/abort").await?;

    let mut told = Vec::new();
    loop {
        let message = tokio::time::timeout(WITHIN, socket.next()).await?.context("a message")??;
        let mut message: Value = serde_json::from_str(message.to_text()?)?;
        if message["type"] == "change:archived" {
            break;
        } else if message["payload"]["taskId"] == id {
            told.push(message["type"].take());
        }
    }
    told.dedup();
    assert_eq!(told, ["task:created", "task:updated", "task:archived", "task:updated", "task:deleted"]);
    Ok(harness.cluster.stop().await?)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_project_is_never_guessed_and_a_token_keeps_its_limits() -> anyhow::Result<()> {
    let harness = start(1).await?;
    harness.json(&["project", "create", "shop", "--files", "**/*.md"])?;
    let file = harness.folder().join("text.md");
    for (path, text) in [
        ("openspec/changes/cart/tasks.md", "- [ ] 1.1 One\n- [ ] 1.1 Another\n"),
        ("openspec/changes/cart/proposal.md", "Why\n"),
        ("openspec/specs/pay/spec.md", "# Paying\n\n### Requirement: Cards\n"),
        ("backlog/tasks/task-7.md", "---\nid: task-7\ntitle: Count stock\nstatus: To Do\n---\n"),
    ] {
        std::fs::write(&file, text)?;
        harness.json(&["change", "create", path, "--project", "shop", "--from", &file.to_string_lossy()])?;
    }
    let (script, reader) =
        (Script::new(&harness, &["--role", "member"])?, Script::new(&harness, &["--project", "demo"])?);
    script.gets(400, "GET /changes").await?;
    script
        .sees(&[
            ("PUT /projects/shop/activate", "/project/id", json!("shop")),
            ("GET /flow/changes/cart/proposal", "/content", json!("Why\n")),
            ("GET /flow/changes/cart/design", "/content", Value::Null),
            ("GET /flow/changes/counts", "/counts/shop", json!(1)),
            ("GET /specs", "/specs", json!([{ "id": "pay", "title": "Paying", "requirementsCount": 1 }])),
            (r#"PUT /flow/backlog/tasks/task-7 {"status": "done"}"#, "/task/title", json!("Count stock")),
            ("GET /flow/backlog/tasks", "/tasks/0/status", json!("done")),
            (r#"POST /projects {"path": "/srv/blog/"}"#, "/project/id", json!("blog")),
        ])
        .await?;
    script.gets(400, "PATCH /changes/tasks/cart/task-1-1").await?;
    let hidden = script.gets(200, "GET /tasks").await?["tasks"][0]["id"].take();
    reader.sees(&[("GET /projects", "/projects", json!([{ "id": "demo", "name": "demo" }]))]).await?;
    reader.gets(404, &format!("GET /tasks/{hidden}")).await?;
    reader.gets(403, "PATCH /changes/tasks/add-login/task-1-2").await?;
    Ok(harness.cluster.stop().await?)
}
