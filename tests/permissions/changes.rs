//! Rights that change while they are used, and what can't bring back what was taken.

use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};
use std::time::Instant;

use anyhow::{Context, ensure};
use zyflow_tests::{Harness, Said, binary, check, until};

use super::as_client;
use super::caller::profile_of;

/// A cluster of so many nodes that has reached the level of rights.
async fn with_rights(nodes: u64) -> anyhow::Result<Harness> {
    let harness = Harness::start(nodes).await?;
    until("a cluster with rights", || {
        harness.zyflow(&["auth", "grant", "ann", "reader"]).is_ok_and(|said| said.code == 0)
    })
    .await?;
    Ok(harness)
}

fn say(harness: &Harness, args: &[&str]) -> anyhow::Result<Said> {
    let said = harness.zyflow(&[&["--yes"], args].concat())?;
    check(&said, 0, &[]);
    Ok(said)
}

#[tokio::test]
async fn nothing_brings_back_what_was_taken() -> anyhow::Result<()> {
    let harness = with_rights(1).await?;
    say(&harness, &["auth", "grant", "ann", "admin", "--project", "demo"])?;
    say(&harness, &["point", "create", "before"])?;
    check(&as_client(&harness, "ann", &["task", "list"])?, 0, &[]);
    check(&as_client(&harness, "bob", &["task", "list"])?, 0, &[]);
    say(&harness, &["auth", "remove", "ann"])?;
    say(&harness, &["auth", "revoke", "clients"])?;
    let refused = || -> anyhow::Result<()> {
        check(&as_client(&harness, "ann", &["task", "list"])?, 6, &["E-DENIED", "ann was removed"]);
        check(&as_client(&harness, "bob", &["task", "list"])?, 6, &["E-DENIED", "auth grant bob reader"]);
        Ok(())
    };
    refused()?;
    say(&harness, &["rollback", "before"])?;
    refused()?;
    say(&harness, &["retention", "compact", "before"])?;
    say(&harness, &["point", "remove", "before"])?;
    let newest = say(&harness, &["-o", "json", "retention", "show"])?;
    let newest: serde_json::Value = serde_json::from_str(&newest.out)?;
    say(&harness, &["retention", "compact", &newest["revision"].to_string()])?;
    refused()?;
    check(&harness.zyflow(&["auth", "grant", "ann", "reader"])?, 2, &["which is permanent"]);
    harness.cluster.stop().await?;
    Ok(())
}

/// `zyflow log --follow` of somebody, once it has said something.
fn follower(harness: &Harness, name: &str) -> anyhow::Result<(Child, BufReader<std::process::ChildStdout>)> {
    let profile = profile_of(harness, name, "client")?;
    let mut command = Command::new(binary("zyflow")?);
    command.arg("--profile").arg(profile).args(["-o", "jsonl", "log", "--follow", "--limit", "1"]);
    let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
    let mut lines = BufReader::new(child.stdout.take().context("its output")?);
    let mut first = String::new();
    lines.read_line(&mut first)?;
    ensure!(first.contains("\"event\""), "{first}");
    Ok((child, lines))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_somebody_is_doing_ends_with_their_right() -> anyhow::Result<()> {
    let harness = with_rights(3).await?;
    let (mut removed, _removed_lines) = follower(&harness, "ann")?;
    let (mut narrowed, _narrowed_lines) = follower(&harness, "bob")?;
    // A script that would go on for a minute.
    let endless = "WITH RECURSIVE n(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM n) SELECT count(*) FROM n, tasks";
    let profile = profile_of(&harness, "ann", "client")?;
    let mut script = Command::new(binary("zyflow")?);
    script.arg("--profile").arg(profile).args(["--timeout", "50s", "sql", endless]);
    let mut script = script.stdout(Stdio::null()).stderr(Stdio::null()).spawn()?;
    until("the script runs", || script.try_wait().is_ok_and(|ended| ended.is_none())).await?;

    let since = Instant::now();
    say(&harness, &["auth", "remove", "ann"])?;
    let ended = |child: &mut Child| child.try_wait().ok().flatten().and_then(|status| status.code());
    until("ann's log ends", || ended(&mut removed).is_some()).await?;
    until("ann's script ends", || ended(&mut script).is_some()).await?;
    println!("a watch and a script ended {:?} after the removal", since.elapsed());
    ensure!(removed.wait()?.code() == Some(6) && script.wait()?.code() == Some(6), "E-DENIED");
    ensure!(narrowed.try_wait()?.is_none(), "bob's log goes on");
    say(&harness, &["auth", "revoke", "clients"])?;
    until("bob's log ends", || narrowed.try_wait().is_ok_and(|ended| ended.is_some())).await?;
    ensure!(narrowed.wait()?.code() == Some(6), "E-DENIED");
    harness.cluster.stop().await?;
    Ok(())
}

#[tokio::test]
async fn what_makes_no_sense_is_refused_in_plain_words() -> anyhow::Result<()> {
    let harness = with_rights(1).await?;
    let refused = |args: &[&str], code: i32, words: &[&str]| -> anyhow::Result<()> {
        check(&harness.zyflow(&[&["--yes"], args].concat())?, code, words);
        Ok(())
    };
    refused(&["auth", "grant", "ann", "owner"], 2, &["unknown role `owner`", "reader, member and admin"])?;
    refused(&["auth", "remove", "dev"], 6, &["E-DENIED", "no longer be an administrator"])?;
    refused(&["auth", "grant", "ann", "reader", "--project", "nowhere"], 3, &["nowhere"])?;
    refused(&["auth", "grant", "a,b", "reader"], 2, &["can't contain a comma"])?;
    refused(&["auth", "owner", "ann", "ann"], 2, &["can't own itself"])?;
    refused(&["auth", "remove", "clients"], 2, &["revoke its role"])?;
    // An administrator by a grant may not give it up either, as long as nobody else did it.
    refused(&["auth", "grant", "zoe", "admin"], 0, &[])?;
    check(&as_client(&harness, "zoe", &["auth", "revoke", "zoe"])?, 6, &["no longer be an administrator"]);
    check(&as_client(&harness, "zoe", &["auth", "revoke", "ann"])?, 0, &[]);
    check(&as_client(&harness, "bob", &["auth", "grant", "bob", "admin"])?, 6, &["bob may not", "role admin"]);
    check(&as_client(&harness, "bob", &["auth", "check", "admin"])?, 6, &["administrator"]);
    check(&as_client(&harness, "bob", &["auth", "who"])?, 0, &["bob", "member"]);
    harness.cluster.stop().await?;
    Ok(())
}

#[tokio::test]
async fn whoever_is_removed_leaves_their_tasks_to_others() -> anyhow::Result<()> {
    let harness = with_rights(1).await?;
    say(&harness, &["task", "claim", "add-login#1.1", "--as", "ann"])?;
    say(&harness, &["task", "set", "add-login#1.2", "--assignee", "ann"])?;
    let told = say(&harness, &["-o", "json", "auth", "remove", "ann"])?;
    check(&told, 0, &["\"taken\":true", "still theirs", "--give-to"]);
    say(&harness, &["auth", "remove", "ann", "--give-to", "bob"])?;
    let list = say(&harness, &["-o", "json", "task", "list"])?;
    ensure!(!list.out.contains("\"ann\"") && list.out.contains("\"bob\""), "{}", list.out);
    harness.cluster.stop().await?;
    Ok(())
}

#[tokio::test]
async fn everybody_signs_with_their_certificate() -> anyhow::Result<()> {
    let harness = with_rights(1).await?;
    check(&as_client(&harness, "ann", &["project", "create", "own"])?, 0, &[]);
    check(&as_client(&harness, "ann", &["--author", "bob", "project", "create", "lent"])?, 0, &[]);
    let log = say(&harness, &["-o", "jsonl", "log", "--type", "project-created"])?;
    let events: Vec<serde_json::Value> = log.out.lines().map(serde_json::from_str).collect::<Result<_, _>>()?;
    let who = |name: &str| {
        let event = events.iter().find(|event| event["detail"]["name"] == name);
        event.map(|event| (event["author"].clone(), event["agent"].clone()))
    };
    ensure!(who("own") == Some(("ann".into(), serde_json::Value::Null)), "{}", log.out);
    ensure!(who("lent") == Some(("bob".into(), "ann".into())), "{}", log.out);
    // An edit of a file is by whoever bound the folder.
    let file = harness.file(1, "tasks.md");
    std::fs::write(&file, zyflow_tests::text(&file) + "- [ ] 9.9 From a file\n")?;
    let of_file = || harness.zyflow(&["-o", "jsonl", "log", "--type", "inserted", "--limit", "1"]);
    until("the edit in the log", || of_file().is_ok_and(|said| said.out.contains("From a file"))).await?;
    let event: serde_json::Value = serde_json::from_str(of_file()?.out.trim())?;
    let machine = event["machine"].as_str().unwrap_or_default();
    ensure!(event["author"] == "dev" && machine.starts_with("node-1:/"), "{event}");
    harness.cluster.stop().await?;
    Ok(())
}
