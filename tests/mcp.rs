//! A coding agent's session with `zyflow mcp`, by the client of the protocol's official SDK.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::Context;
use futures::future::try_join_all;
use rmcp::model::{CallToolRequestParams, JsonObject};
use rmcp::service::RunningService;
use rmcp::transport::TokioChildProcess;
use rmcp::{RoleClient, ServiceExt};
use serde_json::{Value, json};
use zyflow_tests::people::profile_of;
use zyflow_tests::{Harness, binary, check, until};

const CHANGE: &str = "openspec/changes/add-search/tasks.md";

const PLAN: &str =
    "# Search\n\n- [ ] 1.1 Write the index\n  - one file for each project\n- [ ] 1.2 Rank what is found\n";

/// An agent that works.
struct Agent {
    client: RunningService<RoleClient, ()>,
    /// Characters of all that it was told.
    read: usize,
}

impl Agent {
    async fn start(profile: &Path) -> anyhow::Result<Self> {
        Self::with(profile, &[]).await
    }

    async fn with(profile: &Path, options: &[&str]) -> anyhow::Result<Self> {
        let mut command = tokio::process::Command::new(binary("zyflow")?);
        command
            .arg("--profile")
            .arg(profile)
            .arg("mcp")
            .args(options)
            .env("XDG_STATE_HOME", profile.with_file_name("state"));
        let client = ().serve(TokioChildProcess::new(command)?).await?;
        Ok(Self { client, read: 0 })
    }

    /// What a tool says, and whether it did what was asked.
    async fn call(&mut self, tool: &'static str, arguments: Value) -> anyhow::Result<(bool, String)> {
        let arguments: JsonObject = serde_json::from_value(arguments)?;
        let answer = self.client.call_tool(CallToolRequestParams::new(tool).with_arguments(arguments)).await?;
        let text = answer.content.iter().filter_map(|part| part.as_text()).map(|part| part.text.as_str());
        let text = text.collect::<String>();
        self.read += text.len();
        Ok((answer.is_error != Some(true), text))
    }

    /// It does what was asked, and says these words.
    async fn does(&mut self, tool: &'static str, arguments: Value, words: &[&str]) -> anyhow::Result<String> {
        let (is_done, text) = self.call(tool, arguments).await?;
        assert!(is_done && words.iter().all(|word| text.contains(word)), "{tool} says `{text}`, and not {words:?}");
        Ok(text)
    }

    /// It refuses, with these words.
    async fn refuses(&mut self, tool: &'static str, arguments: Value, words: &[&str]) -> anyhow::Result<()> {
        let (is_done, text) = self.call(tool, arguments).await?;
        assert!(!is_done && words.iter().all(|word| text.contains(word)), "{tool} says `{text}`, and not {words:?}");
        Ok(())
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_agent_finds_claims_works_finishes_and_is_refused_what_it_may_not_do() -> anyhow::Result<()> {
    let harness = Harness::start(1).await?;
    until("a cluster with rights", || {
        harness.zyflow(&["auth", "grant", "bob", "reader", "--project", "demo"]).is_ok_and(|said| said.code == 0)
    })
    .await?;
    check(&harness.zyflow(&["auth", "grant", "ann", "member", "--project", "demo"])?, 0, &[]);
    check(&harness.zyflow(&["--yes", "auth", "revoke", "clients"])?, 0, &[]);
    let plan = harness.folder().join("plan.md");
    std::fs::write(&plan, PLAN)?;
    let plan = plan.to_str().context("a UTF-8 path")?;
    check(&harness.zyflow(&["change", "create", CHANGE, "--project", "demo", "--from", plan])?, 0, &[]);

    let mut ann = Agent::start(&profile_of(&harness, "ann", &[1])?).await?;
    let tools = ann.client.list_all_tools().await?;
    let names: Vec<&str> = tools.iter().map(|tool| tool.name.as_ref()).collect();
    assert_eq!(names, ["task_next", "task_get", "task_find", "task_update", "task_add", "plan_get"]);
    let cost = serde_json::to_string(&tools)?.len();
    assert!(cost / 3 < 2_000, "{cost} characters may be over 2,000 tokens");
    let mut properties = tools.iter().filter_map(|tool| tool.input_schema["properties"].as_object()).flatten();
    assert!(properties.all(|(_, schema)| schema["type"].is_string()), "some models refuse a schema without a type");

    ann.does("task_find", json!({ "text": "index" }), &["todo", "add-search#1.1 Write the index"]).await?;
    let next = ann.does("task_next", json!({ "change": "add-search" }), &["in-progress", "claimed by: ann"]).await?;
    assert!(next.contains("one file for each project"), "the details are missing: {next}");
    ann.does("task_next", json!({ "change": "add-search" }), &["#1.2"]).await?;
    ann.does("task_update", json!({ "task": "add-search#1.2", "status": "todo", "claim": false }), &["set, released"])
        .await?;
    let review = json!({ "task": "add-search#1.1", "status": "review", "claim": true });
    ann.does("task_update", review.clone(), &["claimed", "set", "review", "(ann)"]).await?;
    let kept = ann.does("task_update", review, &["claimed for an hour: ", "review"]).await?;
    assert!(!kept.contains("set"), "a claim that is kept sets nothing: {kept}");
    let finish = json!({ "task": "add-search#1.1", "status": "done", "comment": "The index takes 2 MB." });
    ann.does("task_update", finish.clone(), &["set, commented", "done"]).await?;
    ann.does("task_update", finish, &["nothing changed"]).await?;
    let new = json!({ "change": "add-search", "title": "1.3 Show   where it was found" });
    ann.does("task_add", new.clone(), &["added", "#1.3"]).await?;
    ann.does("task_add", new, &["nothing added"]).await?;
    until("the file has what the agent did", || {
        let text = zyflow_tests::text(&harness.file(1, CHANGE));
        text.contains("- [x] 1.1 Write the index") && text.contains("- [ ] 1.3 Show where it was found")
    })
    .await?;
    let shown = harness.zyflow(&["task", "comment", "add-search#1.1"])?;
    check(&shown, 0, &["ann", "The index takes 2 MB."]);

    ann.refuses("task_update", json!({ "task": "add-search#1.2", "author": "bob" }), &["unknown field `author`"])
        .await?;
    ann.refuses("task_update", json!({ "task": "add-search#1.2", "status": "finished" }), &["E-USAGE", "finished"])
        .await?;
    ann.refuses("task_get", json!({ "task": "--help" }), &["E-"]).await?;
    let wrong = json!({ "text": "index", "status": "finished" });
    ann.refuses("task_find", wrong, &["E-USAGE", "finished"]).await?;
    ann.refuses("task_next", json!({ "change": "nowhere" }), &["E-NOT-FOUND", "nowhere"]).await?;
    // Whoever only reads, and whoever comes second.
    let mut bob = Agent::start(&profile_of(&harness, "bob", &[1])?).await?;
    bob.does("task_get", json!({ "task": "add-search#1.1" }), &["done", "comment of ann"]).await?;
    bob.refuses("task_update", json!({ "task": "add-search#1.2", "status": "done" }), &["E-DENIED", "member"]).await?;
    check(&harness.zyflow(&["task", "claim", "add-search#1.2"])?, 0, &[]);
    ann.refuses("task_update", json!({ "task": "add-search#1.2", "claim": true }), &["E-CLAIMED"]).await?;
    println!("about {} tokens for the tools, and {} for a session", cost / 4, ann.read / 4);
    for agent in [ann, bob] {
        agent.client.cancel().await?;
    }
    harness.cluster.stop().await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn simultaneous_agents_of_one_profile_get_different_tasks() -> anyhow::Result<()> {
    const AGENTS: usize = 6;
    let harness = Harness::start(1).await?;
    let profile = harness.cluster.layout().profile();
    let mut agents = try_join_all((0..AGENTS).map(|_| Agent::start(&profile))).await?;
    let requests = agents.iter_mut().map(|agent| agent.does("task_next", json!({}), &["in-progress"]));
    let responses = try_join_all(requests).await?;
    let ids: BTreeSet<_> = responses.iter().filter_map(|text| text.split_whitespace().next()).collect();
    assert_eq!(ids.len(), AGENTS, "{responses:#?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_claim_lives_as_long_as_its_process_and_can_be_resumed() -> anyhow::Result<()> {
    let harness = crate::queue::yard().await?;
    let profile = harness.cluster.layout().profile();
    let (mut first, mut other) = (Agent::start(&profile).await?, Agent::start(&profile).await?);
    let next = json!({ "project": "yard", "request_id": "r1", "change": "", "claim": null });
    let text = first.does("task_next", next.clone(), &["#T001", "section: Phase 1", "specs/ferry/spec.md"]).await?;
    let id = text.lines().find_map(|line| line.strip_prefix("claim_id: ")).context("a claim id")?;
    first.does("task_next", next.clone(), &["#T001", id]).await?;
    other.does("task_next", next, &["no task can be started", "1 claimed"]).await?;
    for claim in [true, false] {
        other.refuses("task_update", json!({ "task": "ferry#T001", "claim": claim }), &["E-CLAIMED"]).await?;
    }

    first.client.cancel().await?;
    let mut restarted = Agent::with(&profile, &["--lease", "1s"]).await?;
    restarted.does("task_update", json!({ "task": "ferry#T001", "claim": true }), &[id]).await?;
    let expiry = || harness.json(&["task", "show", "ferry#T001"]).ok().map(|task| task["claim"]["until"].clone());
    let resumed = expiry();
    until("the claim is renewed", || expiry() != resumed).await?;
    restarted.client.cancel().await?;
    harness.json(&["task", "next", "--project", "yard", "--wait", "30s"])?;
    other.does("task_next", json!({ "project": "yard" }), &["#T001", "abandoned by"]).await?;
    other
        .refuses("task_update", json!({ "task": "ferry#T001", "status": "done", "claim_id": id }), &["E-CLAIMED"])
        .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn empty_arguments_erase_nothing_and_clear_does() -> anyhow::Result<()> {
    let harness = crate::queue::yard().await?;
    let mut agent = Agent::start(&harness.cluster.layout().profile()).await?;
    let task = "ferry#T002";
    let fields = || {
        harness
            .json(&["task", "show", task])
            .map(|task| json!([task["note"], task["priority"], task["blocked_by"] != json!([])]))
    };
    let set = json!({ "task": task, "title": "Launch at dawn", "note": "tide", "priority": "high", "blocked_by": ["ferry#T001"] });
    agent.does("task_update", set, &["Launch at dawn"]).await?;
    let blank = json!({ "task": task, "status": "review", "title": " ", "note": "", "priority": null, "blocked_by": [""], "clear": [] });
    agent.does("task_update", blank, &["review"]).await?;
    assert_eq!(fields()?, json!(["tide", "high", true]));
    agent.does("task_update", json!({ "task": task, "clear": ["note", "priority", "blocked_by"] }), &["set"]).await?;
    assert_eq!(fields()?, json!(["", null, false]));
    agent.does("plan_get", json!({ "change": "ferry" }), &["## Phase 2: Launch\n\n- [ ] T002 Launch at dawn"]).await?;
    Ok(())
}
