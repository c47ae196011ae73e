//! A folder goes from observe over mirror to both, and back.

use anyhow::Context;
use zyflow_tests::{check, text, until};

use super::{LOGIN, start, until_has};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_step_is_reported_first_and_can_be_undone() -> anyhow::Result<()> {
    let harness = start(1).await?;
    let folder = harness.folder().join("mine");
    let (mine, theirs) = (folder.join(LOGIN), harness.file(1, LOGIN));
    let (at_first, own) = (text(&theirs), text(&theirs) + "- [ ] 3.3 Feed the quokka\n");
    std::fs::create_dir_all(mine.parent().context("a folder")?)?;
    std::fs::write(&mine, &own)?;
    let path = folder.to_string_lossy();
    let mode = |more: &[&str]| harness.zyflow(&[&["checkout", "mode", &path, "--project", "demo"], more].concat());
    let is_behind = || {
        mode(&[]).is_ok_and(|said| {
            said.code == 0 && said.out.lines().any(|line| line.contains(LOGIN) && line.contains("`off`"))
        })
    };

    check(&mode(&["mirror"])?, 1, &["stays observe", "isn't safe", "--take", LOGIN]);
    check(&mode(&["mirror", "--take", "local"])?, 2, &["overwrites", "--yes"]);
    check(&mode(&["observe", "--take", "merge"])?, 0, &["is safe", "merged"]);
    assert!(!harness.zyflow(&["checkout", "list"])?.out.contains(&*path));
    let step = harness.json(&["checkout", "mode", &path, "mirror", "--project", "demo", "--take", "merge"])?;
    until_has(&theirs, "quokka").await?;
    harness.json(&["task", "set", "add-login#1.1", "--status", "done"])?;
    until("the mirror is behind", is_behind).await?;
    assert_eq!(text(&mine), own);

    check(&mode(&["both"])?, 0, &["before-both-"]);
    until_has(&mine, "[x] 1.1").await?;
    check(&mode(&["mirror"])?, 0, &["before-mirror-"]);
    until("the mirror runs", || mode(&[]).is_ok_and(|said| said.code == 0)).await?;
    harness.json(&["task", "set", "add-login#1.2", "--status", "done"])?;
    until("the mirror is behind again", is_behind).await?;
    check(&mode(&["observe"])?, 2, &["Stop syncing"]);
    check(&mode(&["observe", "--yes"])?, 0, &[]);
    harness.json(&["rollback", step["undo_point"].as_str().context("a point")?])?;
    until("the cluster is as it was", || text(&theirs) == at_first).await?;
    assert_eq!(text(&mine), own.replace("[ ] 1.1", "[x] 1.1"));
    Ok(harness.cluster.stop().await?)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_text_that_was_given_up_is_not_sent_where_it_cannot_be_replaced() -> anyhow::Result<()> {
    let harness = start(1).await?;
    let folder = harness.folder().join("mine");
    std::fs::create_dir_all(folder.join("openspec/changes/new"))?;
    std::fs::write(folder.join("tasks.md"), "- [ ] Feed the quokka\n")?;
    let path = folder.to_string_lossy();
    harness.json(&["checkout", "add", &path, "--project", "demo", "--take", "cluster", "--write", "off"])?;
    until("a second look", || harness.json(&["checkout", "rescan", &path]).is_ok()).await?;
    // What that look has sent arrives before this does.
    std::fs::write(folder.join("openspec/changes/new/tasks.md"), "- [ ] 1.1 Buy hay\n")?;
    until("a later file", || harness.json(&["task", "show", "new#1.1"]).is_ok()).await?;
    assert_eq!(harness.json(&["task", "search", "quokka"])?["items"], serde_json::json!([]));
    Ok(harness.cluster.stop().await?)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_step_back_says_how_to_get_the_settings_back_that_it_gives_up() -> anyhow::Result<()> {
    let harness = start(1).await?;
    let folder = harness.folder().join("mine");
    std::fs::create_dir(&folder)?;
    let path = folder.to_string_lossy();
    let settings = || -> anyhow::Result<_> {
        let all = harness.json(&["checkout", "list"])?;
        let mine = all.as_array().and_then(|all| all.iter().find(|one| one["path"] == *path)).context("it is bound")?;
        Ok((mine["write"].clone(), mine["dialect"].clone()))
    };
    harness.json(&["checkout", "add", &path, "--project", "demo", "--write", "always", "--dialect", "kiro"])?;
    let before = settings()?;
    assert_eq!(before, ("always".into(), "kiro".into()));
    for mode in ["mirror", "observe"] {
        let step = harness.zyflow(&["--yes", "checkout", "mode", &path, mode])?;
        let way_back = step.out.split('`').nth(1).with_context(|| format!("no way back is told: {step:?}"))?;
        let words: Vec<&str> = way_back.split(' ').skip(1).map(|word| word.trim_matches('\'')).collect();
        until("the way back", || harness.json(&words).is_ok()).await?;
        assert_eq!(settings()?, before, "after {way_back}");
    }
    check(&harness.zyflow(&["checkout", "mode", &path, "mirror", "--write", "always"])?, 2, &["mode `both`"]);
    harness.json(&["checkout", "mode", &path, "both"])?;
    assert_eq!(settings()?, before);
    harness.json(&["checkout", "mode", &path, "both", "--write", "clean"])?;
    assert_eq!(settings()?.0, "clean");
    Ok(harness.cluster.stop().await?)
}
