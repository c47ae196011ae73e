//! The data key of a running cluster changes while writers go on, and the old one goes once nothing needs it.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, ensure};
use serde_json::{Value, json};
use zyflow_tests::load::{Load, first_tasks};
use zyflow_tests::{Harness, binary, check, git, said, text, until, zyflow};

const NODES: [u64; 3] = [1, 2, 3];

fn key_file(harness: &Harness) -> PathBuf {
    harness.cluster.layout().dir().join("keys/data.key")
}

/// The id of the first key in a file.
fn id_in(path: &Path) -> anyhow::Result<u64> {
    let text = std::fs::read_to_string(path)?;
    Ok(text.lines().next().and_then(|line| line.rsplit_once('=')).context("an id")?.1.parse()?)
}

/// What the nodes say: node, key, use.
fn keys(harness: &Harness) -> anyhow::Result<Vec<(u64, u64, String)>> {
    let said = harness.zyflow(&["key", "status", "-o", "json"])?;
    check(&said, 0, &[]);
    let found: Value = serde_json::from_str(&said.out)?;
    let line = |item: &Value| Some((item["node"].as_u64()?, item["key"].as_u64()?, item["use"].as_str()?.to_owned()));
    Ok(found.as_array().context("items")?.iter().filter_map(line).collect())
}

fn rotate(harness: &Harness, file: &Path) -> anyhow::Result<zyflow_tests::Said> {
    harness.zyflow(&["key", "rotate", "--key", file.to_str().context("a path")?])
}

/// Changes the key as soon as all nodes are there and know of each other what they run.
async fn changed(harness: &Harness, file: &Path) -> anyhow::Result<()> {
    let is_done = || rotate(harness, file).is_ok_and(|said| said.out.contains("store this file safely"));
    until("the data key changes", is_done).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_data_key_changes_while_writers_go_on() -> anyhow::Result<()> {
    let mut harness = Harness::start(3).await?;
    let client = harness.cluster.client().clone();
    let old = id_in(&key_file(&harness))?;
    assert_eq!(keys(&harness)?, NODES.map(|node| (node, old, "encrypts; in the key file".to_owned())));
    let load = Load::start(&client, &first_tasks(&client, 3).await?);
    let is_new =
        || harness.zyflow(&["cluster", "upgrade", "-o", "json"]).is_ok_and(|said| !said.out.contains("\"level\":1"));
    until("the level of a new cluster", is_new).await?;

    let backup = harness.folder().join("backup").display().to_string();
    check(&harness.zyflow(&["backup", "create", &backup])?, 0, &[]);

    // Each member must have the new key before anything is sealed under it.
    let new = harness.folder().join("new.key");
    harness.cluster.stop_node(3).await?;
    check(&rotate(&harness, &new)?, 1, &["node 3 can't take the new data key", "run the command again"]);
    ensure!(keys(&harness)?.iter().all(|(_, key, _)| *key == old), "{:?}", keys(&harness)?);
    harness.cluster.restart(3).await?;
    changed(&harness, &new).await?;
    let id = id_in(&new)?;
    ensure!(keys(&harness)?.iter().filter(|(_, key, uses)| *key == id && uses == "encrypts").count() == 3);
    check(&rotate(&harness, &new)?, 4, &["already"]);
    check(&rotate(&harness, &key_file(&harness))?, 4, &["has had data key", "before"]);

    // Which lacks its newer keys asks the others: as a node whose data folder came back from a copy.
    harness.cluster.stop_node(2).await?;
    std::fs::remove_file(harness.cluster.layout().data(2).join("keys"))?;
    harness.cluster.restart(2).await?;
    let encrypts = |node| keys(&harness).is_ok_and(|all| all.contains(&(node, id, "encrypts".to_owned())));
    until("node 2 encrypts with the new key again", || encrypts(2)).await?;

    // With the new key in the key file nothing but the log and snapshots needs the old one, and those are renewed.
    let kept = harness.folder().join("old.key");
    std::fs::rename(key_file(&harness), &kept)?;
    std::fs::copy(&new, key_file(&harness))?;
    let all_gone =
        || keys(&harness).is_ok_and(|all| all == NODES.map(|node| (node, id, "encrypts; in the key file".to_owned())));
    until("the old key is gone", all_gone).await?;
    // The rotation starts a new chain, which needs only the new key.
    check(&harness.zyflow(&["backup", "create", &backup])?, 0, &[]);
    let verify = |key: &Path| zyflow(None, &["backup", "verify", &backup, "--key", key.to_str().context("a path")?]);
    let chains = [format!("000001.zybackup needs data key {old}"), format!("000002.zybackup needs data key {id}")];
    check(&verify(&new)?, 0, &[&id.to_string(), &chains[0]]);
    check(&verify(&kept)?, 1, &[&chains[1]]);
    for command in ["list", "verify"] {
        check(&harness.zyflow(&["backup", command, &backup])?, 0, &[&chains[0], &chains[1]]);
    }
    let both = harness.folder().join("both.key");
    std::fs::copy(&new, &both)?;
    std::fs::write(&both, format!("{}{}", text(&new), text(&kept)))?;
    let verified = harness.json(&["backup", "verify", &backup, "--key", both.to_str().context("a path")?])?;
    assert_eq!((&verified["objects"], &verified["not_replayed"]), (&json!(2), &json!([])));
    let report = load.stop(&client).await?;
    ensure!(report.writes > 100, "{report:?}");

    for node in NODES {
        harness.cluster.stop_node(node).await?;
    }
    for node in NODES {
        harness.cluster.restart(node).await?;
    }
    harness.cluster.wait_for_leader().await?;
    check(&harness.zyflow(&["task", "list"])?, 0, &[]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rotation_starts_one_new_chain_even_without_new_revisions() -> anyhow::Result<()> {
    let harness = Harness::start(1).await?;
    let backup = harness.folder().join("backup").display().to_string();
    let (old, new) = (key_file(&harness), harness.folder().join("new.key"));
    let create = || harness.json(&["backup", "create", &backup]);
    create()?;
    harness.json(&["project", "create", "before"])?;
    let before = create()?[0]["last"].to_string();
    changed(&harness, &new).await?;
    assert_eq!(create()?[0]["kind"], "base");
    harness.json(&["project", "create", "after"])?;
    let newest = create()?[0].take();
    assert_eq!(newest["kind"], "segment");
    let listed = harness.json(&["backup", "list", &backup])?;
    assert_eq!((&listed[1]["keys"], &listed[3]["keys"]), (&json!([id_in(&old)?]), &json!([id_in(&new)?])));

    let restore = |key: &Path, options: &[&str]| {
        let folder = tempfile::tempdir()?;
        let mut config: toml::Table = text(&harness.cluster.layout().config(1)).parse()?;
        config["node"]["cluster"] = "restored".into();
        config["node"]["data"] = folder.path().join("data").display().to_string().into();
        config["node"]["key_file"] = key.display().to_string().into();
        let file = folder.path().join("node.toml").display().to_string();
        std::fs::write(&file, config.to_string())?;
        zyflow(None, &[&["-o", "json", "backup", "restore", &backup, "--config", &file], options].concat())
    };
    let (last, missing) = (newest["last"].to_string(), format!("lacks key {}", id_in(&new)?));
    check(&restore(&new, &[])?, 0, &[&format!("\"restored\":{last},")]);
    check(&restore(&old, &["--to", &before])?, 0, &[&format!("\"restored\":{before},")]);
    check(&restore(&old, &["--to", &last])?, 1, &[&missing]);
    check(&restore(&old, &[])?, 1, &[&missing]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_key_inside_a_git_repository_gets_a_warning() -> anyhow::Result<()> {
    let harness = Harness::start(1).await?;
    changed(&harness, &harness.folder().join("first.key")).await?;
    let (outside, inside) = (harness.folder().to_owned(), harness.folder().join("app/src"));
    std::fs::create_dir_all(&inside)?;
    git(&harness.folder().join("app"), &["init"])?;
    for (folder, is_warned) in [(outside, false), (inside, true)] {
        let mut command = Command::new(binary("zyflow")?);
        command.arg("--profile").arg(harness.cluster.layout().profile()).args(["-o", "json", "key", "rotate"]);
        let output = said(&command.current_dir(folder).output()?)?;
        check(&output, 0, &[]);
        assert_eq!(output.err.contains("inside the git repository"), is_warned, "{output:?}");
    }
    Ok(())
}
