//! The work queue through the command line and SQL. `zyflow-queue` tests its rules.

use std::process::{Command, Stdio};

use anyhow::Context;
use serde_json::{Value, json};
use zyflow_tests::people::profile_of;
use zyflow_tests::{Harness, binary, check, said, until, zyflow};

const PLAN: &str = "# Ferry\n\n## Phase 1: Hull\n\n- [ ] T001 Weld the hull\n  Use the long seams.\n\n## Phase 2: Launch\n\n- [ ] T002 Launch it\n";

/// A cluster with the project `yard`, which sorts after `demo`.
pub(crate) async fn yard() -> anyhow::Result<Harness> {
    let harness = Harness::start(1).await?;
    harness.json(&["project", "create", "yard"])?;
    let folder = harness.folder().join("yard");
    std::fs::create_dir_all(folder.join("specs/ferry"))?;
    std::fs::write(folder.join("specs/ferry/tasks.md"), PLAN)?;
    std::fs::write(folder.join("specs/ferry/drawings.md"), "")?;
    harness.json(&["checkout", "add", folder.to_str().context("UTF-8")?, "--project", "yard"])?;
    until("the plan is synced", || harness.json(&["task", "show", "ferry#T001"]).is_ok()).await?;
    Ok(harness)
}

fn in_yard(harness: &Harness, args: &str) -> anyhow::Result<Command> {
    let mut command = Command::new(binary("zyflow")?);
    command.env("ZYFLOW_PROFILE", harness.cluster.layout().profile()).current_dir(harness.folder().join("yard/specs"));
    command.args(args.split(' ')).stdout(Stdio::piped()).stderr(Stdio::piped());
    Ok(command)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_dead_workers_task_is_handed_on_with_its_notes() -> anyhow::Result<()> {
    let harness = yard().await?;
    let run = |args: &str| said(&in_yard(&harness, args)?.output()?);
    let first: Value = serde_json::from_str(&run("-o json task next --claim --as ann")?.out)?;
    assert_eq!(
        json!([first["number"], first["section"], first["documents"]]),
        json!(["T001", "Phase 1: Hull", ["specs/ferry/drawings.md"]])
    );
    let id = first["claim_id"].as_str().context("a claim id")?;
    check(&run("task comment ferry#T001 half-welded")?, 0, &[]);
    check(&run("task why ferry#T002")?, 0, &["comes after ferry#T001"]);
    let empty = run("task next --project yard --wait 100ms")?;
    assert!(empty.code != 0 && empty.err.contains("1 blocked") && empty.err.contains("claimed by ann"), "{empty:?}");

    // Only the end of the lease wakes the first waiter, and only an event the second.
    let wait = "task next --project yard --claim --as bob --wait 30s";
    check(&run(&format!("task claim ferry#T001 --claim-id {id} --lease 500ms"))?, 0, &[]);
    check(&run(wait)?, 0, &["abandoned by", "half-welded", "Use the long seams."]);
    let waiter = in_yard(&harness, wait)?.spawn()?;
    check(&run(&format!("task set ferry#T001 --status done --claim-id {id}"))?, 4, &["E-CLAIMED", "bob"]);
    check(&run("task set ferry#T001 --status done")?, 0, &["warning", "bob"]);
    check(&said(&waiter.wait_with_output()?)?, 0, &["Launch it"]);
    assert_eq!(harness.json(&["task", "show", "ferry#T001"])?["claim"], Value::Null);

    check(&run("project policy yard --strict-claims on")?, 0, &[]);
    check(&run("task set ferry#T002 --status done")?, 4, &["bob"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lists_and_sql_agree_now_in_the_past_and_after_a_restart() -> anyhow::Result<()> {
    let mut harness = yard().await?;
    let ready = |harness: &Harness, at: &[&str]| {
        let sql = "SELECT id FROM queue JOIN tasks ON id = task WHERE ready AND project = 'yard' ORDER BY rank";
        let rows = harness.zyflow(&[at, &["-o", "jsonl", "sql", sql]].concat())?.out;
        let listed = harness.json(&[at, &["task", "list", "--ready", "--project", "yard"]].concat())?;
        let ids: Vec<_> =
            listed["items"].as_array().context("items")?.iter().map(|task| task["id"].to_string()).collect();
        assert!(rows.lines().count() == ids.len() && ids.iter().all(|id| rows.contains(id)), "{rows} {ids:?}");
        anyhow::Ok(ids.len())
    };
    harness.json(&["point", "create", "ordered"])?;
    assert_eq!(ready(&harness, &[])?, 1);
    harness.json(&["project", "policy", "yard", "--implied-order", "off"])?;
    for _ in 0..2 {
        assert_eq!([ready(&harness, &[])?, ready(&harness, &["--at", "ordered"])?, ready(&harness, &[])?], [2, 1, 2]);
        harness.configure(|config| config).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn removing_a_user_frees_claims_under_any_name() -> anyhow::Result<()> {
    let harness = yard().await?;
    let ann = profile_of(&harness, "ann", &[1])?;
    check(&zyflow(Some(&ann), &["task", "claim", "ferry#T001", "--as", "welder"])?, 0, &[]);
    assert!(zyflow(Some(&ann), &["project", "policy", "yard", "--strict-claims", "on"])?.err.contains("E-DENIED"));
    harness.json(&["auth", "remove", "ann", "--free"])?;
    assert_eq!(harness.json(&["task", "next", "--project", "yard"])?["number"], "T001");
    Ok(())
}
