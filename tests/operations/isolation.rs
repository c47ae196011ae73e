//! While parts of a node hang, its commits, reads and other checkouts go on, and what hangs is named.

use std::process::{Command, Stdio};

use zyflow_api::v1;
use zyflow_tests::{WITHIN, check, text, until};

use super::hangs::Hangs;
use super::{LOGIN, http, start, until_has};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_hangs_holds_up_nothing_else_and_is_named() -> anyhow::Result<()> {
    let mut harness = start(1).await?;
    let Some(mut hangs) = Hangs::prepare(&mut harness).await? else { return Ok(()) };
    let (well, [frozen, hung]) = (harness.file(hangs.node, LOGIN), hangs.folders.clone());
    // Somebody has a file of the same name open on the mount, which other checkouts come across when they look for writers.
    let open = hung.with_file_name("tasks.md");
    let mut writer = Command::new("tee").arg(&open).stdin(Stdio::piped()).stdout(Stdio::null()).spawn()?;
    until("an open file", || open.exists()).await?;
    hangs.begin(&harness)?;

    harness.json(&["task", "set", "add-login#1.1", "--status", "done"])?;
    until_has(&well, "[x] 1.1").await?;
    let request = v1::CheckoutStatusRequest { path: Some(hung.join("below").display().to_string()) };
    let asked = harness
        .cluster
        .client()
        .admin(0, WITHIN, |mut admin| async move { admin.checkout_status(request).await })
        .await;
    assert!(asked.as_ref().is_err_and(|error| error.to_string().contains("network drive")), "{asked:?}");

    std::fs::write(&well, text(&well).split_inclusive('\n').filter(|line| !line.contains("3.2")).collect::<String>())?;
    until("a deletion in the healthy checkout", || {
        harness.zyflow(&["task", "show", "add-login#3.2"]).is_ok_and(|said| said.code == 3)
    })
    .await?;
    check(&harness.zyflow(&["sql", "SELECT name FROM projects"])?, 0, &["demo"]);
    check(&harness.zyflow(&["log", "--limit", "1"])?, 0, &["deleted"]);
    reqwest::get(format!("http://{}/readyz", http(&harness)?)).await?.error_for_status()?;
    let stuck =
        || harness.json(&["checkout", "list"]).map(|all| all.to_string().matches("waiting for its disk").count());
    until("both are named", || stuck().is_ok_and(|stuck| stuck == 2)).await?;
    harness.json(&["checkout", "remove", &hung.to_string_lossy()])?;

    hangs.end();
    writer.wait()?;
    until_has(&frozen.join(LOGIN), "[x] 1.1").await?;
    until("none is named any more", || stuck().is_ok_and(|stuck| stuck == 0)).await?;
    Ok(harness.cluster.stop().await?)
}
