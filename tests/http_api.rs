//! `/api/v1` on real nodes.

mod permissions;
mod retries;

use anyhow::Context;
use serde_json::{Value, json};
use zyflow_tests::{Harness, text, until};

const PATH: &str = "specs/api/tasks.md";
const PLAN: &str = "- [ ] 1.1 One\n- [ ] 1.2 Two\n- [ ] 1.3 Three\n";

#[derive(Clone)]
struct Api {
    http: reqwest::Client,
    port: u16,
    token: String,
    headers: Vec<(&'static str, String)>,
}

struct Reply {
    status: u16,
    etag: String,
    body: Value,
}

/// A cluster with the file [`PATH`], and a member's client.
struct World {
    harness: Harness,
    api: Api,
    file: String,
    tasks: Vec<String>,
}

impl World {
    async fn start(nodes: u64) -> anyhow::Result<Self> {
        let harness = crate::operations::start(nodes).await?;
        let api = Api::new(&harness, &["--role", "member"])?;
        let file = api.ok("POST /files", json!({ "project": "demo", "path": PATH, "text": PLAN })).await?;
        let tasks = api.column("/tasks?change=api", "id").await?;
        Ok(Self { harness, api, file: string(&file["id"]), tasks })
    }
}

impl Api {
    fn new(harness: &Harness, token_args: &[&str]) -> anyhow::Result<Self> {
        let token = string(&harness.json(&[&["auth", "token", "test"], token_args].concat())?["token"]);
        let port = harness.cluster.layout().ports(1).context("ports")?.http;
        Ok(Self { http: reqwest::Client::new(), port, token, headers: Vec::new() })
    }

    fn with(&self, header: &'static str, value: &str) -> Self {
        Self { headers: vec![(header, value.to_owned())], ..self.clone() }
    }

    /// Sends `METHOD PATH`, and checks the format of an error.
    async fn send(&self, route: &str, body: Value) -> anyhow::Result<Reply> {
        let (method, path) = route.split_once(' ').context("a method")?;
        let mut request = self.http.request(method.parse()?, format!("http://127.0.0.1:{}/api/v1{path}", self.port));
        for (name, value) in &self.headers {
            request = request.header(*name, value);
        }
        let response =
            if body.is_null() { request } else { request.json(&body) }.bearer_auth(&self.token).send().await?;
        let status = response.status().as_u16();
        let etag = response.headers().get("etag").map_or(Ok(""), |tag| tag.to_str())?.to_owned();
        let body = if status == 204 { Value::Null } else { response.json().await.context(route.to_owned())? };
        assert!(status < 400 || (body["success"] == false && body["error"].is_string()), "{route}: {body}");
        Ok(Reply { status, etag, body })
    }

    async fn ok(&self, route: &str, body: Value) -> anyhow::Result<Value> {
        let reply = self.send(route, body).await?;
        assert!(reply.status < 300, "{route}: {} {}", reply.status, reply.body);
        Ok(reply.body)
    }

    async fn fails(&self, route: &str, body: Value, expected: &str) -> anyhow::Result<()> {
        let Reply { status, body, .. } = self.send(route, body).await?;
        assert_eq!(format!("{status} {}", string(&body["code"])), expected, "{route}: {body}");
        Ok(())
    }

    async fn get(&self, path: &str) -> anyhow::Result<Value> {
        self.ok(&format!("GET {path}"), Value::Null).await
    }

    async fn column(&self, path: &str, field: &str) -> anyhow::Result<Vec<String>> {
        Ok(column(&self.get(path).await?, field))
    }
}

fn string(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

fn column(page: &Value, field: &str) -> Vec<String> {
    page["items"].as_array().into_iter().flatten().map(|item| string(&item[field])).collect()
}

#[tokio::test]
async fn a_worker_claims_and_finishes_a_task_and_the_file_follows() -> anyhow::Result<()> {
    let World { harness, api, file, tasks } = World::start(1).await?;
    let new =
        json!({ "change": file, "title": "--help me", "priority": "high", "labels": ["-x"], "due": "2027-01-31" });
    let id = string(&api.ok("POST /tasks", new).await?["id"]);
    let claimed = api.ok("POST /claims", json!({ "change": "api", "holder": "bot" })).await?;
    let then = api.get(&format!("/tasks/{}", string(&claimed["id"]))).await?;
    assert_eq!([&claimed["id"], &claimed["status"], &claimed["claim"]["holder"]], [&*id, "in-progress", "bot"]);
    api.fails(&format!("PUT /tasks/{id}/claim"), json!({}), "409 E-CLAIMED").await?;

    let patch =
        json!({ "title": "-v works", "status": "done", "due": null, "position": "first", "comment": "- fixed" });
    let done = api.ok(&format!("PATCH /tasks/{id}"), patch).await?;
    assert_eq!(json!([done["due"], done["priority"], done["labels"]]), json!([null, "high", ["-x"]]));
    assert_eq!(api.column(&format!("/tasks/{id}/comments"), "text").await?, ["- fixed"]);
    assert!(api.ok(&format!("DELETE /tasks/{id}/claim?holder=bot"), Value::Null).await?["claim"].is_null());
    let past = api.get(&format!("/tasks/{id}?at={}", claimed["version"])).await?;
    assert_eq!(past["status"], "in-progress");
    assert_eq!(past, then);
    for (field, value) in past.as_object().into_iter().flatten() {
        assert_eq!(*value, claimed[field], "{field}");
    }

    let new = json!({ "change": "api", "title": "Old", "status": "done", "blocked_by": ["api#1.1"] });
    assert_eq!(api.ok("POST /tasks", new).await?["blocked_by"], json!([tasks[0]]));
    // The path makes this a spec-kit file, which has capital ticks.
    until("the file", || text(&harness.file(1, PATH)) == format!("- [X] -v works\n{PLAN}- [X] Old\n")).await
}

#[tokio::test]
async fn bad_and_stale_requests_change_nothing() -> anyhow::Result<()> {
    let World { harness: _harness, api, file, tasks } = World::start(1).await?;
    let (task, file) = (format!("/tasks/{}", tasks[0]), format!("/files/{file}"));
    let patch = format!("PATCH {task}");
    let stale_task = api.with("if-match", &api.send(&format!("GET {task}"), Value::Null).await?.etag);
    let stale_file = api.with("if-match", &api.send(&format!("GET {file}"), Value::Null).await?.etag);
    stale_task.ok(&patch, json!({ "note": "first" })).await?;
    let cursor = string(&api.get("/events").await?["next"]);

    for (client, route, body) in [
        (&stale_task, patch.clone(), json!({ "note": "second" })),
        (&stale_task, patch.clone(), json!({ "title": "Uno", "comment": "second" })),
        (&stale_task, format!("PUT {task}/claim"), json!({})),
        (&stale_task, format!("DELETE {task}"), Value::Null),
        (&stale_file, format!("PUT {file}"), json!({ "text": "" })),
        (&stale_file, format!("DELETE {file}"), Value::Null),
    ] {
        client.fails(&route, body, "412 E-STALE").await?;
    }
    stale_task.fails("POST /claims", json!({}), "400 E-USAGE").await?;
    api.with("if-match", "soon").fails(&patch, json!({ "note": "x" }), "400 E-USAGE").await?;
    for (route, body, expected) in [
        (&*patch, json!({ "status": "done", "colour": "red" }), "400 E-USAGE"),
        (&patch, json!({ "status": 1 }), "400 E-USAGE"),
        (&patch, json!(["Uno"]), "400 E-USAGE"),
        (&patch, json!({ "title": "two\nlines" }), "400 E-USAGE"),
        (&patch, json!({ "title": "Uno", "status": "done", "due": "soon" }), "400 E-INVALID"),
        (&patch, json!({ "status": "done", "comment": "x".repeat(100_000) }), "400 E-LIMIT"),
        (&patch, json!({ "note": "x".repeat(2 << 20) }), "400 E-LIMIT"),
        ("POST /tasks", json!({ "change": "api", "title": "New", "due": "soon" }), "400 E-INVALID"),
        ("POST /tasks", json!({ "change": "api", "title": "New", "blocked_by": ["999.9"] }), "404 E-NOT-FOUND"),
        ("POST /files", json!({ "project": "demo", "path": "../tasks.md" }), "400 E-USAGE"),
        ("GET /tasks?state=done", Value::Null, "400 E-USAGE"),
        ("GET /tasks?limit=0", Value::Null, "400 E-USAGE"),
        ("GET /tasks?cursor=x", Value::Null, "400 E-USAGE"),
        ("GET /tasks/one", Value::Null, "400 E-USAGE"),
        ("GET /nothing", Value::Null, "404 E-NOT-FOUND"),
        ("PUT /tasks", Value::Null, "405 E-USAGE"),
    ] {
        api.fails(route, body, expected).await?;
    }
    assert_eq!(api.get(&format!("/events?change=api&cursor={cursor}")).await?["items"], json!([]));
    Ok(())
}

#[tokio::test]
async fn pages_neither_skip_nor_repeat_while_the_list_changes() -> anyhow::Result<()> {
    let World { harness: _harness, api, file, tasks } = World::start(1).await?;
    let first = api.get("/tasks?change=api&limit=2").await?;
    api.ok(&format!("DELETE /tasks/{}", tasks[0]), Value::Null).await?;
    let second = api.get(&format!("/tasks?change=api&limit=2&cursor={}", string(&first["next"]))).await?;
    assert_eq!([column(&first, "id"), column(&second, "id")].concat(), tasks);
    assert!(second["next"].is_null());

    for list in [
        "/events?change=api&from=1&".to_owned(),
        format!("/files/{file}/history?"),
        format!("/tasks/{}/history?", tasks[0]),
    ] {
        let mut page = api.get(&format!("{list}limit=1")).await?;
        let mut events = column(&page, "event");
        while page["next"].is_string() && page["items"] != json!([]) {
            page = api.get(&format!("{list}limit=1&cursor={}", string(&page["next"]))).await?;
            events.extend(column(&page, "event"));
        }
        assert!(events.len() > 1, "{list}");
        assert_eq!(events, api.column(&list, "event").await?, "{list}");
    }
    Ok(())
}

#[tokio::test]
async fn each_token_is_a_worker_and_its_clients_differ_by_claim_id() -> anyhow::Result<()> {
    let World { harness, api, tasks, .. } = World::start(1).await?;
    let second = Api::new(&harness, &["--role", "member"])?;
    let (claim, patch) = (format!("/tasks/{}/claim", tasks[0]), format!("PATCH /tasks/{}", tasks[0]));
    let lost = api.ok("POST /claims", json!({ "change": "api" })).await?;
    second.fails(&format!("PUT {claim}"), Value::Null, "409 E-CLAIMED").await?;
    second.ok(&format!("DELETE {claim}?holder={}", string(&lost["claim"]["holder"])), Value::Null).await?;
    assert_eq!(api.get("/queue?change=api").await?["next"], lost["id"]);
    assert_eq!(api.ok("POST /claims", json!({ "change": "api" })).await?["id"], lost["id"]);
    api.fails(&patch, json!({ "status": "done", "claim_id": lost["claim_id"] }), "409 E-CLAIMED").await?;
    assert!(string(&second.ok(&patch, json!({ "status": "done" })).await?["warning"]).contains("another worker"));
    Ok(())
}
