//! While a part of a node hangs or fails, its commits, reads and other checkouts go on, and the part is named.

use std::process::{Command, Stdio};

use anyhow::{Context, ensure};
use zyflow_api::v1;
use zyflow_client::Session;
use zyflow_machine::command::{Body, TaskField};
use zyflow_tests::load::first_tasks;
use zyflow_tests::{Harness, WITHIN, check, text, until};

use super::hangs::{Hangs, Part};
use super::{LOGIN, bind, http, start, until_has, until_metrics};

const HUNG: &str = r#"zyflow_checkouts_in_state{state="hung"}"#;

/// What has to go on.
#[derive(Clone, Copy, Debug)]
enum Work {
    Commits,
    Reads,
    OtherCheckouts,
}

impl Work {
    /// In this order: each looks for what the one before has done.
    const ALL: [Self; 3] = [Self::Commits, Self::Reads, Self::OtherCheckouts];

    /// Does it once, with a word that stands nowhere yet.
    async fn try_with(self, harness: &Harness, word: &str) -> anyhow::Result<()> {
        match self {
            Self::Commits => drop(harness.json(&["task", "add", "add-login", &format!("Commit {word}")])?),
            Self::Reads => {
                let sql = format!("SELECT title FROM tasks WHERE title LIKE '%{word}'");
                for read in [&["task", "search", word][..], &["sql", &sql]] {
                    let found = harness.json(read)?.to_string();
                    ensure!(found.contains(&format!("Commit {word}")), "{read:?} gives {found}");
                }
                harness.json(&["log", "--limit", "1"])?;
                reqwest::get(format!("http://{}/readyz", http(harness)?)).await?.error_for_status()?;
            }
            Self::OtherCheckouts => {
                let file = harness.file(1, LOGIN);
                until_has(&file, word).await?;
                // A deletion, since before one the checkout looks for writers among all open files of the machine.
                let rest: String = text(&file).split_inclusive('\n').filter(|line| !line.contains(word)).collect();
                std::fs::write(&file, rest)?;
                let is_gone = |found: serde_json::Value| found["items"] == serde_json::json!([]);
                until("the deletion", || harness.json(&["task", "search", word]).is_ok_and(is_gone)).await?;
            }
        }
        Ok(())
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_part_that_hangs_and_all_at_once_hold_up_no_commit_read_or_other_checkout() -> anyhow::Result<()> {
    let mut harness = start(1).await?;
    let mut hangs = match Hangs::prepare(&mut harness).await? {
        Ok(hangs) => hangs,
        Err(reason) => {
            zyflow_testkit::skip(reason);
            return Ok(());
        }
    };
    let [frozen, hung] = hangs.folders.clone();
    // Somebody has a file of the same name open on the mount, which other checkouts come across when they look for writers.
    let open = hung.with_file_name("tasks.md");
    let mut writer = Command::new("tee").arg(&open).stdin(Stdio::piped()).stdout(Stdio::null()).spawn()?;
    until("an open file", || open.exists()).await?;

    for part in Part::ALL {
        hangs.begin(&harness, part).await?;
        make_it_felt(&harness, &hangs, part).await.with_context(|| format!("{part:?} doesn't hang"))?;
        for work in Work::ALL {
            let done = work.try_with(&harness, &format!("beside{part:?}")).await;
            done.with_context(|| format!("{work:?} while {part:?} hangs"))?;
        }
        hangs.end();
    }

    for part in Part::ALL {
        hangs.begin(&harness, part).await?;
    }
    harness.json(&["task", "set", "add-login#1.1", "--status", "done"])?;
    for work in Work::ALL {
        work.try_with(&harness, "besideAll").await.with_context(|| format!("{work:?} while all hang"))?;
    }
    let stuck =
        || harness.json(&["checkout", "list"]).map(|all| all.to_string().matches("waiting for its disk").count());
    until("both are named", || stuck().is_ok_and(|stuck| stuck == 2)).await?;
    until_metrics(&harness, &[(HUNG, 2)]).await?;
    harness.json(&["checkout", "remove", &hung.to_string_lossy()])?;

    hangs.end();
    writer.wait()?;
    until_has(&frozen.join(LOGIN), "[x] 1.1").await?;
    until("none is named any more", || stuck().is_ok_and(|stuck| stuck == 0)).await?;
    until_metrics(&harness, &[(HUNG, 0)]).await?;
    Ok(harness.cluster.stop().await?)
}

/// Has the node run into a part that has begun to hang.
async fn make_it_felt(harness: &Harness, hangs: &Hangs, part: Part) -> anyhow::Result<()> {
    let client = harness.cluster.client();
    match part {
        Part::Disk => {
            harness.json(&["task", "set", "add-login#2.1", "--status", "done"])?;
            until_has(&harness.file(hangs.node, LOGIN), "[x] 2.1").await?;
            ensure!(text(&hangs.folders[0].join(LOGIN)).contains("[ ] 2.1"), "the frozen disk was written to");
        }
        Part::Mount => {
            let request =
                v1::CheckoutStatusRequest { path: Some(hangs.folders[1].join("below").display().to_string()) };
            let asked = client.admin(0, WITHIN, |mut admin| async move { admin.checkout_status(request).await }).await;
            ensure!(asked.as_ref().is_err_and(|error| error.to_string().contains("network drive")), "{asked:?}");
        }
        Part::Watcher => {
            // More than the window of its stream takes, which is 4 MiB.
            let (task, session) = (first_tasks(client, 1).await?[0], Session::new(client.clone(), "ann", 0));
            for number in (0..100).rev() {
                let fields = vec![TaskField::Note(if number == 0 { String::new() } else { format!("{number:60000}") })];
                session.propose(Body::SetTask { task, expected: None, fields, mark: None }, WITHIN).await?;
            }
        }
        // These hang once they have begun.
        Part::Query | Part::Webhook => {}
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_project_whose_files_cannot_be_synced_is_reported_while_another_goes_on() -> anyhow::Result<()> {
    const STOPPED: &str = r#"zyflow_checkouts_in_state{state="stopped"}"#;
    let harness = start(1).await?;
    harness.json(&["project", "create", "broken"])?;
    let [merging, gone, away] = ["merging", "gone", "away"].map(|name| harness.folder().join(name));
    std::fs::create_dir(&merging)?;
    let unresolved = "<<<<<<< HEAD\n- [ ] Feed the quokka\n=======\n- [ ] Feed the wombat\n>>>>>>> other\n";
    std::fs::write(merging.join("tasks.md"), unresolved)?;
    for folder in [&merging, &gone] {
        bind(&harness, folder, &["--project", "broken"])?;
    }
    std::fs::rename(&gone, &away)?;
    until_metrics(&harness, &[("zyflow_files_parked", 1), (STOPPED, 1)]).await?;
    check(&harness.zyflow(&["checkout", "status", &merging.to_string_lossy()])?, 0, &["parked", "conflict markers"]);
    let listed = harness.json(&["checkout", "list"])?;
    let is_stopped = |found: &&serde_json::Value| found["stopped"].is_string();
    let stopped: Vec<_> = listed.as_array().context("a list")?.iter().filter(is_stopped).collect();
    assert!(matches!(stopped[..], [found] if found["project"] == "broken"), "{listed}");

    for work in Work::ALL {
        work.try_with(&harness, "besideBroken").await.with_context(|| format!("{work:?} of the other project"))?;
    }

    std::fs::write(merging.join("tasks.md"), "- [ ] Feed the quokka\n")?;
    std::fs::rename(&away, &gone)?;
    until_has(&gone.join("tasks.md"), "quokka").await?;
    until_metrics(&harness, &[("zyflow_files_parked", 0), (STOPPED, 0)]).await?;
    Ok(harness.cluster.stop().await?)
}
