//! What `/metrics` of a real node says: of checkouts and files in each state, and of saves, conflicts, errors and the cache.

use anyhow::Context;
use zyflow_tests::{check, git, text, until};

use super::{LOGIN, bind, metric, start, until_has, until_metrics};

const RUNNING: &str = r#"zyflow_checkouts_in_state{state="running"}"#;
const PAUSED: &str = r#"zyflow_checkouts_in_state{state="paused"}"#;
const UNSYNCED: &str = "zyflow_files_unsynced";
const PARKED: &str = "zyflow_files_parked";
const BEHIND: &str = "zyflow_files_behind";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_somebody_chose_is_counted_apart_from_what_has_failed() -> anyhow::Result<()> {
    let harness = start(1).await?;
    let [mirror, sparse, other] = ["mirror", "sparse", "other"].map(|name| harness.folder().join(name));
    for folder in [&mirror, &sparse] {
        std::fs::create_dir_all(folder.join(LOGIN).parent().context("a folder")?)?;
        std::fs::copy(harness.file(1, LOGIN), folder.join(LOGIN))?;
    }
    for args in [&["init"][..], &["add", "."], &["commit", "-m", "Plan"]] {
        git(&sparse, args)?;
    }
    bind(&harness, &mirror, &["--project", "demo", "--write", "off"])?;
    bind(&harness, &sparse, &["--project", "demo"])?;
    until_metrics(&harness, &[(RUNNING, 3), (BEHIND, 0), (UNSYNCED, 0)]).await?;
    git(&sparse, &["sparse-checkout", "set", "src"])?;
    until_metrics(&harness, &[(RUNNING, 3), (BEHIND, 1), (PARKED, 0), (UNSYNCED, 0)]).await?;
    harness.json(&["task", "set", "add-login#1.1", "--status", "done"])?;
    until_metrics(&harness, &[(RUNNING, 3), (BEHIND, 2), (PARKED, 0), (UNSYNCED, 0)]).await?;

    // This text waits until somebody says which one to take.
    std::fs::create_dir(&other)?;
    std::fs::write(other.join("tasks.md"), "- [ ] Feed the quokka\n")?;
    let added = harness.zyflow(&["checkout", "add", &other.to_string_lossy(), "--project", "demo"])?;
    check(&added, 4, &["E-TAKE-NEEDED"]);
    until_metrics(&harness, &[(RUNNING, 4), (UNSYNCED, 1)]).await?;
    harness.json(&["checkout", "pause", &other.to_string_lossy()])?;
    until_metrics(&harness, &[(RUNNING, 3), (PAUSED, 1), (UNSYNCED, 0), ("zyflow_checkouts", 4)]).await?;
    Ok(harness.cluster.stop().await?)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn saves_conflicts_errors_and_cache_hits_are_counted_from_zero() -> anyhow::Result<()> {
    const CONFLICTS: &str = r#"zyflow_conflicts_total{class="data",state="open"}"#;
    const HITS: &str = r#"zyflow_cached_answers_total{level="memory",result="hit"}"#;
    const REFUSED: &str = r#"zyflow_request_errors_total{operation="Query/Sql",code="InvalidArgument"}"#;
    let harness = start(1).await?;
    let never = [
        CONFLICTS,
        REFUSED,
        r#"zyflow_errors_total{component="storage/log"}"#,
        r#"zyflow_warnings_total{component="other"}"#,
        r#"zyflow_proposals_total{result="duplicate"}"#,
    ];
    until_metrics(&harness, &never.map(|series| (series, 0))).await?;
    assert_ne!(harness.zyflow(&["sql", "SELECT nothing FROM nowhere"])?.code, 0);
    until_metrics(&harness, &[(REFUSED, 1)]).await?;

    let second = harness.folder().join("second");
    let (mine, theirs) = (harness.file(1, LOGIN), second.join(LOGIN));
    bind(&harness, &second, &["--project", "demo"])?;
    until_metrics(&harness, &[(RUNNING, 2), (UNSYNCED, 0)]).await?;
    let stages = ["proposed", "committed", "written"]
        .map(|stage| format!(r#"zyflow_sync_duration_seconds_count{{stage="{stage}"}}"#));
    let mut after = Vec::new();
    for stage in &stages {
        after.push((stage.as_str(), metric::<u64>(&harness, stage).await? + 1));
    }
    let sum = r#"zyflow_sync_duration_seconds_sum{stage="committed"}"#;
    let (before, begun) = (metric::<f64>(&harness, sum).await?, std::time::Instant::now());
    std::fs::write(&mine, text(&mine).replace("[ ] 1.1", "[x] 1.1"))?;
    until_has(&theirs, "[x] 1.1").await?;
    until_metrics(&harness, &after).await?;
    let took = metric::<f64>(&harness, sum).await? - before;
    assert!(took > 0.0 && took < begun.elapsed().as_secs_f64(), "the save is said to have taken {took} s");

    harness.json(&["checkout", "pause", &second.to_string_lossy()])?;
    until_metrics(&harness, &[(PAUSED, 1)]).await?;
    for (file, word) in [(&mine, "bcrypt"), (&theirs, "scrypt")] {
        std::fs::write(file, text(file).replace("Argon2id", word))?;
    }
    until("the first edit", || harness.zyflow(&["task", "list"]).is_ok_and(|said| said.out.contains("bcrypt"))).await?;
    harness.json(&["checkout", "resume", &second.to_string_lossy()])?;
    until_metrics(&harness, &[(CONFLICTS, 1), (UNSYNCED, 0)]).await?;

    // Nobody has asked for this list yet, and at one revision it is the same each time.
    let at = harness.json(&["conflict", "list"])?["revision"].to_string();
    let list = ["task", "list", "--status", "done", "--at", &at];
    harness.json(&list)?;
    let hits = metric::<u64>(&harness, HITS).await?;
    harness.json(&list)?;
    assert!(metric::<u64>(&harness, HITS).await? > hits);
    Ok(harness.cluster.stop().await?)
}
