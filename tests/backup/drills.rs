//! The runbook of docs/cluster.md, row by row. That for all nodes is the restore in `backup.rs`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, ensure};
use zyflow_client::{Client, Profile, Session};
use zyflow_machine::command::{Body, TaskField};
use zyflow_machine::id::RecordId;
use zyflow_tests::load::first_tasks;
use zyflow_tests::spare::Spare;
use zyflow_tests::{Harness, Said, WITHIN, check, text, until, zyflow};

use super::{NewCluster, data_key, json, note};

/// Three nodes, and a task whose note is `before`.
async fn start() -> anyhow::Result<(Harness, RecordId)> {
    let harness = Harness::start(3).await?;
    let task = first_tasks(harness.cluster.client(), 1).await?[0];
    note(&harness, task, "before")?;
    Ok((harness, task))
}

/// Waits until the node of a profile has applied a note.
async fn until_shown(profile: &Path, task: RecordId, note: &str) -> anyhow::Result<()> {
    let show = ["--consistency", "local", "-o", "json", "task", "show", &task.to_string()];
    let is_shown = || zyflow(Some(profile), &show).is_ok_and(|said| said.out.contains(&format!("\"{note}\"")));
    until(&format!("the note `{note}`"), is_shown).await
}

/// Runs `cluster recover` on a node's folder, with a profile that names this node alone.
fn recover(harness: &Harness, survivor: u64, more: &[&str]) -> anyhow::Result<Said> {
    let layout = harness.cluster.layout();
    let (from, kept) = (layout.config(survivor), harness.folder().join("kept"));
    let (from, kept) = (from.to_string_lossy(), kept.to_string_lossy());
    let recover = ["-o", "json", "cluster", "recover", "--from", &from, "--backup", &kept];
    zyflow(Some(&layout.profile_of(survivor)), &[&recover, more].concat())
}

/// Every file below a folder, with a hash of its bytes.
fn files(folder: &Path) -> anyhow::Result<BTreeMap<PathBuf, String>> {
    let mut found = BTreeMap::new();
    for entry in std::fs::read_dir(folder)? {
        let path = entry?.path();
        if path.is_dir() {
            found.extend(files(&path)?);
        } else {
            let hash = blake3::hash(&std::fs::read(&path)?).to_string();
            found.insert(path, hash);
        }
    }
    Ok(found)
}

/// Kills all nodes so that the leader's log alone has a write, and gives that node. To it this is the same as a write that was acknowledged
/// by another leader, who was lost before it could say so.
async fn lose_all_during_a_write(harness: &mut Harness, task: RecordId, note: &str) -> anyhow::Result<u64> {
    let set =
        |note: &str| Body::SetTask { task, expected: None, fields: vec![TaskField::Note(note.to_owned())], mark: None };
    // A leader takes writes only for a moment after it has heard of its majority, and a busy machine may miss that.
    for _ in 0..5 {
        let leader = harness.cluster.wait_for_leader().await?;
        let client = Client::new(&Profile::load(&harness.cluster.layout().profile_of(leader))?)?;
        let session = Session::new(client.clone(), "writer", 0);
        session.propose(set("before"), WITHIN).await?;
        let others: Vec<u64> = (1..=3).filter(|node| *node != leader).collect();
        for node in &others {
            harness.cluster.kill(*node).await?;
        }
        ensure!(session.propose(set(note), Duration::from_secs(2)).await.is_err(), "one node acknowledged a write");
        let status = client.node_statuses(WITHIN).await.remove(0)?;
        if status.durable > status.committed {
            harness.cluster.kill(leader).await?;
            return Ok(leader);
        }
        for node in others {
            harness.cluster.restart(node).await?;
        }
    }
    anyhow::bail!("no leader has stored the write")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_node_is_lost_and_replaced() -> anyhow::Result<()> {
    let (mut harness, task) = start().await?;
    harness.cluster.kill(3).await?;
    harness.cluster.wait_for_leader().await?;
    note(&harness, task, "meanwhile")?;
    harness.json(&["--timeout", "30s", "cluster", "remove", "3"])?;
    let spare = Spare::start(&harness, 4)?;
    harness.json(&["--timeout", "30s", "cluster", "add", "4", &spare.peer, "--api", &spare.api])?;
    harness.json(&["--timeout", "30s", "cluster", "promote", "4"])?;
    until_shown(&spare.profile(&harness)?, task, "meanwhile").await?;
    // The cluster can lose a node again.
    harness.cluster.kill(2).await?;
    harness.json(&["--timeout", "30s", "task", "set", &task.to_string(), "--note", "after"])?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_majority_is_away_and_comes_back() -> anyhow::Result<()> {
    let (mut harness, task) = start().await?;
    let one = harness.cluster.layout().profile_of(1);
    until_shown(&one, task, "before").await?;
    for node in [2, 3] {
        harness.cluster.kill(node).await?;
    }
    check(&zyflow(Some(&one), &["--timeout", "3s", "project", "create", "alone"])?, 5, &["quorum"]);
    until_shown(&one, task, "before").await?;
    for node in [2, 3] {
        harness.cluster.restart(node).await?;
    }
    harness.cluster.wait_for_leader().await?;
    check(&harness.zyflow(&["task", "show", &task.to_string()])?, 0, &["before"]);
    note(&harness, task, "after").map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_majority_is_lost_and_a_write_that_only_the_survivors_log_has_is_kept() -> anyhow::Result<()> {
    let (mut harness, task) = start().await?;
    let mut node = NewCluster::make(&harness, &[1])?.node(1)?;
    let survivor = lose_all_during_a_write(&mut harness, task, "in one log").await?;
    let data = harness.cluster.layout().data(survivor);
    let before = files(&data)?;

    let looked = json(&recover(&harness, survivor, &["--dry-run"])?)?;
    let number = |field: &str| looked[field].as_u64().with_context(|| format!("{field} of {looked}"));
    let (last, committed) = (number("last_log_index")?, number("committed")?);
    ensure!(
        last > committed && number("kept")? == last && number("uncommitted_entries")? == last - committed,
        "{looked}"
    );
    let without_tail = recover(&harness, survivor, &["--dry-run", "--committed-only"])?;
    check(&without_tail, 0, &[&format!("up to revision {committed},"), "leaves out"]);

    let config = node.config.display().to_string();
    let time = looked["kept_time"].as_str().context("a time")?;
    let question = [
        &format!("up to revision {last},"),
        time,
        &format!("includes {} log entr", last - committed),
        "is lost",
        "--yes",
    ];
    check(&recover(&harness, survivor, &["--config", &config])?, 2, &question);
    let same_name = harness.cluster.layout().config(survivor).display().to_string();
    check(&recover(&harness, survivor, &["--config", &same_name, "--yes"])?, 1, &["another name"]);
    ensure!(!node.data.exists(), "something was made");
    let recovered = json(&recover(&harness, survivor, &["--config", &config, "--yes"])?)?;
    ensure!(recovered["kept"] == last && recovered["revision"] == last + 1_000_000, "{recovered}");
    check(&recover(&harness, survivor, &["--config", &config, "--yes"])?, 1, &["E-FILE", "--backup"]);

    node.start().await?;
    node.serves().await?;
    check(&node.zyflow(&["task", "show", &task.to_string()])?, 0, &["in one log"]);
    check(&node.zyflow(&["task", "set", &task.to_string(), "--note", "it goes on"])?, 0, &[]);
    check(&node.zyflow(&["verify", "--recompute"])?, 0, &[]);
    let kept = recovered["backup"].as_str().context("a folder")?;
    check(&node.zyflow(&["backup", "verify", kept, "--key", &data_key(&harness)?])?, 0, &[]);
    ensure!(files(&data)? == before, "the survivor's folder was changed");
    harness.cluster.restart(survivor).await?;
    until_shown(&harness.cluster.layout().profile_of(survivor), task, "before").await
}

/// The state is then in a snapshot and the log after it, under a key that no key file has.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_survivor_without_tables_is_recovered_after_the_data_key_has_changed() -> anyhow::Result<()> {
    let (mut harness, task) = start().await?;
    let mut node = NewCluster::make(&harness, &[1])?.node(1)?;
    let key = harness.folder().join("new.key").display().to_string();
    until("a new data key", || harness.json(&["key", "rotate", "--key", &key]).is_ok()).await?;
    let data = harness.cluster.layout().data(1);
    let is_snapshot = |path: &PathBuf| path.extension().is_some_and(|ending| ending == "snapshot");
    until("a snapshot", || files(&data.join("snapshots")).is_ok_and(|files| files.keys().any(is_snapshot))).await?;
    note(&harness, task, "after the snapshot")?;
    until_shown(&harness.cluster.layout().profile_of(1), task, "after the snapshot").await?;
    for lost in 1..=3 {
        harness.cluster.kill(lost).await?;
    }
    std::fs::remove_dir_all(data.join("tables"))?;
    check(&recover(&harness, 1, &["--config", &node.config.to_string_lossy(), "--yes"])?, 0, &["zyflow key rotate"]);
    node.start().await?;
    node.serves().await?;
    until_shown(&node.profile, task, "after the snapshot").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nothing_is_recovered_while_a_node_of_the_old_cluster_runs() -> anyhow::Result<()> {
    let (mut harness, task) = start().await?;
    let node = NewCluster::make(&harness, &[1])?.node(1)?;
    let config = node.config.display().to_string();
    let wanted = ["--config", &config, "--yes"];
    until_shown(&harness.cluster.layout().profile_of(1), task, "before").await?;
    check(&recover(&harness, 1, &wanted)?, 1, &["has a majority", "nothing was done"]);
    let (nowhere, from) = (harness.folder().join("no-profile.toml"), harness.cluster.layout().config(1));
    let without_profile =
        zyflow(Some(&nowhere), &["cluster", "recover", "--from", &from.to_string_lossy(), "--dry-run"])?;
    check(&without_profile, 1, &["still runs"]);
    // Nobody answers whom the profile names, and the other two go on.
    harness.cluster.stop_node(1).await?;
    check(&recover(&harness, 1, &wanted)?, 1, &["nothing was done", "node 2 at", "node 3 at"]);
    harness.cluster.kill(2).await?;
    check(&recover(&harness, 1, &wanted)?, 1, &["nothing was done", "node 3 at"]);
    ensure!(!node.data.exists() && !harness.folder().join("kept").exists(), "something was made");
    harness.cluster.kill(3).await?;
    check(&recover(&harness, 1, &wanted)?, 0, &["nodes 2 and 3"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tasks_that_were_deleted_by_mistake_come_back() -> anyhow::Result<()> {
    let (harness, task) = start().await?;
    let before = note(&harness, task, "wanted")?.to_string();
    let show = ["task", "show", &task.to_string()];
    harness.json(&["task", "remove", &task.to_string()])?;
    check(&harness.zyflow(&show)?, 3, &[]);
    harness.json(&["rollback", &before])?;
    check(&harness.zyflow(&show)?, 0, &["wanted"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_has_lost_its_database_builds_it_anew() -> anyhow::Result<()> {
    let (mut harness, task) = start().await?;
    harness.cluster.stop_node(3).await?;
    std::fs::remove_dir_all(harness.cluster.layout().data(3).join("tables"))?;
    harness.cluster.restart(3).await?;
    until_shown(&harness.cluster.layout().profile_of(3), task, "before").await?;
    harness.json(&["verify", "--recompute"]).map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_has_lost_its_data_key_starts_with_that_of_another() -> anyhow::Result<()> {
    let (mut harness, task) = start().await?;
    // The nodes of a local cluster share one file, so node 3 is told of one that isn't there.
    let (others, own) = (data_key(&harness)?, harness.folder().join("own.key"));
    let config = harness.cluster.layout().config(3);
    harness.cluster.stop_node(3).await?;
    std::fs::write(&config, text(&config).replace(&others, &own.to_string_lossy()))?;
    let refused = harness.cluster.restart(3).await.err().context("it starts without a key")?.to_string();
    ensure!(refused.contains("the data key can't be used") && refused.contains("own.key"), "{refused}");
    // A key that is made anew opens nothing, and harms nothing.
    zyflow_crypto::create_key_file(&own)?;
    ensure!(harness.cluster.restart(3).await.is_err(), "it starts with another key");
    note(&harness, task, "meanwhile")?;
    std::fs::copy(others, &own)?;
    harness.cluster.restart(3).await?;
    until_shown(&harness.cluster.layout().profile_of(3), task, "meanwhile").await?;
    harness.json(&["verify", "--recompute"]).map(drop)
}
