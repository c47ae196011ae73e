//! A secret that was pasted into a task is forgotten: on all nodes, also on one that was away, in what checkouts remember, and in new backups.

use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context, ensure};
use zyflow_tests::{Harness, Said, binary, check, said, text, until};

const SECRET: &str = "hunter2-horse-staple";

/// Runs `zyflow` with something on its standard input.
fn told(harness: &Harness, args: &[&str], input: &str) -> anyhow::Result<Said> {
    let file = harness.folder().join("input");
    std::fs::write(&file, input)?;
    let mut command = Command::new(binary("zyflow")?);
    command.arg("--profile").arg(harness.cluster.layout().profile()).args(args).stdin(std::fs::File::open(&file)?);
    let done = said(&command.stdout(Stdio::piped()).stderr(Stdio::piped()).output()?);
    std::fs::remove_file(&file)?;
    done
}

/// That nobody is told the secret, whatever they ask.
fn check_unread(harness: &Harness) -> anyhow::Result<()> {
    let questions: [&[&str]; 7] = [
        &["log", "--limit", "10000", "-o", "json"],
        &["task", "list", "--limit", "0", "-o", "json"],
        &["task", "list", "--at", "with-it", "-o", "json"],
        &["spec", "show", "tasks.md", "--at", "with-it"],
        &["task", "history", "tasks.md#1.1", "-o", "json"],
        &["conflict", "list", "--all", "-o", "json"],
        &[
            "sql",
            "SELECT * FROM tasks; SELECT * FROM comments; SELECT * FROM conflicts; SELECT data, created_by FROM versions",
        ],
    ];
    for node in ["1", "2", "3"] {
        for question in questions {
            let said = harness.zyflow(&[&["--node", node], question].concat())?;
            check(&said, 0, &[]);
            ensure!(!said.out.contains(SECRET), "node {node}, {question:?}: {}", said.out);
        }
    }
    Ok(())
}

fn path(path: &Path) -> anyhow::Result<&str> {
    path.to_str().context("a path")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_secret_is_forgotten_everywhere() -> anyhow::Result<()> {
    let mut harness = Harness::start(3).await?;
    let (one, two) = (harness.file(1, "tasks.md"), harness.file(2, "tasks.md"));
    until("the demo's tasks", || !text(&two).is_empty()).await?;
    let is_new = || harness.zyflow(&["cluster", "upgrade", "--now"]).is_ok_and(|said| said.code == 0);
    until("the level of a new cluster", is_new).await?;

    std::fs::write(&one, format!("{}- [ ] Log in with {SECRET}\n", text(&one)))?;
    until("the same text in both", || text(&one) == text(&two) && text(&two).contains(SECRET)).await?;
    // An editor has it open from now on.
    let buffer = text(&one);
    check(&harness.zyflow(&["task", "set", "tasks.md#1.1", "--note", &format!("it is {SECRET}")])?, 0, &[]);
    check(&harness.zyflow(&["task", "comment", "tasks.md#1.1", &format!("{SECRET}, really?")])?, 0, &[]);
    check(&harness.zyflow(&["point", "create", "with-it"])?, 0, &[]);
    check(&harness.zyflow(&["task", "set", "tasks.md#1.1", "--note", "mine"])?, 0, &[]);
    let backup = harness.folder().join("backup");
    check(&harness.zyflow(&["backup", "create", path(&backup)?])?, 0, &[]);

    // Bad input changes nothing.
    check(&told(&harness, &["forget", "--yes"], "")?, 2, &["there is no text to forget"]);
    check(&told(&harness, &["forget", "--yes"], "abc")?, 2, &["at least 6 bytes"]);
    check(&told(&harness, &["forget", "--yes"], "nobody-has-this")?, 3, &["nothing to forget"]);
    check(&told(&harness, &["forget", "--yes"], "with-it")?, 1, &["rollback point", "in its name"]);
    check(&told(&harness, &["forget"], SECRET)?, 2, &["confirm it with --yes"]);
    check(&told(&harness, &["forget", "--dry-run"], SECRET)?, 0, &["records         2"]);
    ensure!(text(&two).contains(SECRET));

    // One node is away.
    harness.cluster.stop_node(3).await?;
    let unknown = told(&harness, &["forget", "--dry-run"], "nobody-has-this")?;
    check(&unknown, 5, &["no node that answered has that text", "node 3 is unreachable"]);
    let asked = ["forget", "--yes", "--backup", path(&backup)?, "--timeout", "5s"];
    check(
        &told(&harness, &asked, &format!("{SECRET}\r\n"))?,
        5,
        &["node 3", "when it is back", "backup: ", "change the secret itself"],
    );
    until("the files have a mark in its place", || {
        [&one, &two].iter().all(|file| text(file).contains("- [ ] Log in with (removed)\n"))
    })
    .await?;
    harness.cluster.restart(3).await?;
    until("it is gone from all disks", || {
        told(&harness, &["forget", "--yes", "--timeout", "2s"], SECRET).is_ok_and(|said| said.code == 3)
    })
    .await?;
    check_unread(&harness)?;
    check(&harness.zyflow(&["verify"])?, 0, &[]);

    // The editor saves what it has, and one thing more.
    std::fs::write(&one, format!("{buffer}- [ ] Later\n"))?;
    until("what is new in the buffer arrives", || text(&two).contains("- [ ] Later\n")).await?;
    until("the rest of it is known for what it is", || !text(&one).contains(SECRET)).await?;
    check_unread(&harness)?;

    // What goes back to then doesn't bring it back, and all nodes agree on what that is.
    check(&harness.zyflow(&["rollback", "with-it", "--project", "demo", "--yes"])?, 0, &[]);
    check(&harness.zyflow(&["task", "show", "tasks.md#1.1"])?, 0, &["it is (removed)"]);
    check(&harness.zyflow(&["verify"])?, 0, &[]);
    check_unread(&harness)?;

    // A backup that had it begins anew, and opens.
    check(&harness.zyflow(&["backup", "create", path(&backup)?])?, 0, &["base"]);
    let key = harness.cluster.layout().dir().join("keys/data.key");
    check(&harness.zyflow(&["backup", "verify", path(&backup)?, "--key", path(&key)?])?, 0, &["objects   2"]);

    // Nor does a restart.
    for node in [1, 2, 3] {
        harness.cluster.kill(node).await?;
    }
    for node in [1, 2, 3] {
        harness.cluster.restart(node).await?;
    }
    harness.cluster.wait_for_leader().await?;
    check(&harness.zyflow(&["verify"])?, 0, &[]);
    check_unread(&harness)
}
