//! An operation with several parts applies fully or not at all, and free text is never read as an option.

use anyhow::Context;
use serde_json::json;
use zyflow_client::Session;
use zyflow_machine::command::{Body, EditMode, NewConflict};
use zyflow_machine::record::ConflictClass;
use zyflow_tests::plenty::NOW;
use zyflow_tests::{Harness, WITHIN, check};

use crate::operations::{http, start};

/// Records a conflict about a task's text for each competing line, and returns their ids.
pub async fn record_conflicts(harness: &Harness, task: &str, lines: &[&str]) -> anyhow::Result<Vec<String>> {
    let client = harness.cluster.client();
    let found = client.task(NOW, task.parse()?).await?;
    let block = found.value.block;
    let conflicts = lines.iter().map(|line| NewConflict {
        block: Some(block.id),
        class: ConflictClass::Data,
        field: "text".to_owned(),
        base: None,
        spec: Some((*line).to_owned()),
        runtime: Some(zyflow_client::coordinator::spec_block(&block.record).print()),
        settlement: None,
    });
    let (change, base, conflicts) = (block.record.change, found.revision, conflicts.collect());
    let edit = Body::Edit { change, base, mode: EditMode::Merge, ops: Vec::new(), conflicts };
    let outcome = Session::new(client.clone(), "test", 0).propose(edit, WITHIN).await?;
    Ok(zyflow_client::ops::accepted(outcome, "the conflicts")?.1.iter().map(ToString::to_string).collect())
}

#[tokio::test]
async fn a_mistyped_id_resolves_none_of_several_conflicts() -> anyhow::Result<()> {
    let harness = start(1).await?;
    let task = harness.json(&["task", "show", "add-login#1.1"])?;
    let id = task["id"].as_str().context("an id")?;
    let ids = record_conflicts(&harness, id, &["- [ ] 1.1 First\n", "- [ ] 1.1 Second\n"]).await?;
    check(&harness.zyflow(&["conflict", "resolve", &ids[0], "999.9", "--take", "spec"])?, 3, &[]);
    assert_eq!(harness.json(&["conflict", "show", &ids[0]])?["state"], "open");
    harness.json(&["conflict", "resolve", &ids[0], &ids[1], "--take", "spec"])?;
    assert_eq!(harness.json(&["task", "show", id])?["title"], "Second");
    Ok(())
}

#[tokio::test]
async fn a_refused_mcp_update_or_legacy_call_leaves_no_event() -> anyhow::Result<()> {
    let harness = start(1).await?;
    let token = harness.json(&["auth", "token", "test", "--role", "member"])?;
    let events = || anyhow::Ok(harness.json(&["log", "--by", "dev"])?["items"].take());
    let before = events()?;
    let arguments = json!({ "task": "add-login#1.1", "claim": true, "status": "done", "comment": " " });
    let params = json!({ "name": "task_update", "arguments": arguments });
    for (path, body) in [
        ("mcp", json!({ "jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": params })),
        ("api/tasks", json!({ "title": "New", "dueDate": "soon" })),
    ] {
        let request = reqwest::Client::new().post(format!("http://{}/{path}", http(&harness)?)).json(&body);
        let request = request.header("accept", "application/json, text/event-stream");
        let response = request.bearer_auth(token["token"].as_str().context("a token")?).send().await?.text().await?;
        assert!(response.contains("E-INVALID"), "{response}");
        assert_eq!(events()?, before, "{path}");
    }
    Ok(())
}

#[tokio::test]
async fn text_that_starts_with_a_hyphen_is_stored_but_a_misspelled_option_is_not() -> anyhow::Result<()> {
    let harness = start(1).await?;
    for text in ["- fixed the bug", "-1", "--force is gone", "-hello", "---"] {
        check(&harness.zyflow(&["task", "comment", "add-login#1.1", text])?, 0, &[text]);
        let added = harness.json(&["task", "add", "add-login", text, "--project", "demo"])?;
        let id = added["id"].as_str().context("an id")?;
        harness.json(&["task", "set", id, "--note", text])?;
        assert_eq!(harness.json(&["task", "show", id])?["note"], text);
    }
    check(&harness.zyflow(&["task", "comment", "add-login#1.2", "--expcet=7"])?, 2, &["--expcet"]);
    check(&harness.zyflow(&["task", "comment", "add-login#1.2", "-ojson"])?, 0, &["\"items\":[]"]);
    Ok(())
}
