//! The stopped agent of 3671c60, which has one unsent edit, resumes against current nodes.

use std::path::Path;
use std::process::{Command, Stdio};

use zyflow_tests::{binary, check, said, text, until, zyflow};

use super::cluster::moved;
use super::data::OldData;
use super::release::{Release, SECOND};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn released_data_of_an_agent_resumes_with_the_current_program() -> anyhow::Result<()> {
    let Some(release) = Release::find(SECOND)? else { return Ok(()) };
    resume(&release, &binary("zyflow")?).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn released_data_of_an_agent_resumes_with_the_released_program() -> anyhow::Result<()> {
    let Some(release) = Release::find(SECOND)? else { return Ok(()) };
    resume(&release, &release.program("zyflow")?).await
}

async fn resume(release: &Release, program: &Path) -> anyhow::Result<()> {
    let data = OldData::open(release).await?;
    let home = data.dir().join("laptop");
    let bindings = home.join(".local/state/zyflow/dev/bindings.json");
    std::fs::write(&bindings, moved(&bindings, data.dir()))?;
    let as_ann = |args: &[&str]| {
        let mut command = Command::new(program);
        command.arg("--profile").arg(data.dir().join("ann.toml")).args(args).stdin(Stdio::null());
        command.env("HOME", &home).env_remove("XDG_STATE_HOME").env_remove("XDG_CONFIG_HOME");
        command
    };
    let cluster_has = |title: &str| data.zyflow(&["task", "list"]).is_ok_and(|said| said.out.contains(title));
    let (file, unsent) = (home.join("plans/specs/search/tasks.md"), "Written while the agent was stopped");
    assert!(text(&file).contains(unsent) && !cluster_has(unsent));

    // Both sides have changed now, so a clean merge needs the merge base in the agent's state.
    let merged = text(&file).to_lowercase().replace("[ ] t003", "[x] t003");
    check(&said(&as_ann(&["task", "set", "search#T003", "--status", "done"]).output()?)?, 0, &[]);
    let mut agent = tokio::process::Command::from(as_ann(&["agent", "run"])).kill_on_drop(true).spawn()?;
    until("the unsent edit in the cluster", || cluster_has(unsent)).await?;
    until("the tick in the agent's file", || text(&file).to_lowercase() == merged).await?;
    std::fs::write(&file, text(&file) + "- [ ] T005 Written after the upgrade\n")?;
    until("a new edit in the cluster", || cluster_has("Written after the upgrade")).await?;
    check(&data.zyflow(&["-o", "json", "conflict", "list"])?, 0, &["\"items\":[]"]);

    // The stored permissions still apply: a member of one project, and a removed user.
    check(&said(&as_ann(&["project", "create", "more"]).output()?)?, 6, &["E-DENIED"]);
    check(&zyflow(Some(&data.dir().join("bob.toml")), &["task", "list"])?, 6, &["E-DENIED"]);

    check(&said(&as_ann(&["agent", "stop"]).output()?)?, 0, &[]);
    assert!(agent.wait().await?.success());
    data.stop().await
}
