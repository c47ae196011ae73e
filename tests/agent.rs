//! `zyflow agent`: a folder on a machine that isn't a node, through what happens to a laptop.

mod bad_input;

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use anyhow::{Context, ensure};
use tokio::time::timeout;
use zyflow_client::Profile;
use zyflow_client::agent::{Followed, Standing};
use zyflow_tests::plenty::NOW;
use zyflow_tests::{Harness, Said, WITHIN, binary, check, git, said, text, until};

/// How often a quiet moment is tried for.
const TRIES: usize = 5;

const CHANGE: &str = "openspec/changes/add-login/tasks.md";

/// A laptop: a profile, a folder of state, and a folder with files.
struct Laptop {
    profile: PathBuf,
    home: PathBuf,
    files: PathBuf,
    /// What its programs are started with besides.
    environment: Vec<(&'static str, PathBuf)>,
    agent: Option<Child>,
}

impl Laptop {
    /// Of this person, who gets a certificate.
    fn of(harness: &Harness, name: &str) -> anyhow::Result<Self> {
        let home = harness.folder().join(name);
        let files = home.join("app");
        std::fs::create_dir_all(&files)?;
        let certificates = harness.cluster.layout().dir().join("certs");
        let script = Path::new(&std::env::var("CARGO_MANIFEST_DIR")?).join("../deploy/certificates.sh");
        let made = Command::new("sh").arg(script).arg(&certificates).args(["dev", "client", name]).output()?;
        ensure!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));
        let mut profile = Profile::load(&harness.cluster.layout().profile())?;
        profile.cert = certificates.join(format!("client-{name}.pem"));
        profile.key = certificates.join(format!("client-{name}.key"));
        let path = home.join("client.toml");
        std::fs::write(&path, toml::to_string(&profile)?)?;
        Ok(Self { profile: path, home, files, environment: Vec::new(), agent: None })
    }

    fn command(&self, args: &[&str]) -> anyhow::Result<Command> {
        let mut command = Command::new(binary("zyflow")?);
        command.arg("--profile").arg(&self.profile).args(args).env("HOME", &self.home);
        command.env_remove("XDG_STATE_HOME").env_remove("XDG_CONFIG_HOME").envs(self.environment.clone());
        Ok(command)
    }

    fn zyflow(&self, args: &[&str]) -> anyhow::Result<Said> {
        said(&self.command(args)?.output()?)
    }

    async fn start(&mut self) -> anyhow::Result<()> {
        let log = std::fs::File::create(self.home.join("agent.log"))?;
        let mut command = self.command(&["agent", "run"])?;
        self.agent = Some(command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(log).spawn()?);
        until("the agent", || self.zyflow(&["agent", "status"]).is_ok_and(|said| said.code == 0)).await
    }

    fn stop(&mut self) -> anyhow::Result<()> {
        check(&self.zyflow(&["agent", "stop"])?, 0, &["stopped"]);
        let status = self.agent.take().context("an agent runs")?.wait()?;
        ensure!(status.success(), "the agent ended with {status}: {}", text(&self.home.join("agent.log")));
        Ok(())
    }

    fn file(&self, path: &str) -> PathBuf {
        self.files.join(path)
    }

    fn edit(&self, path: &str, edit: impl FnOnce(String) -> String) -> anyhow::Result<()> {
        edited(&self.file(path), edit)
    }

    fn bind(&self) -> anyhow::Result<Said> {
        self.zyflow(&["checkout", "add", self.files.to_str().context("UTF-8")?, "--project", "demo"])
    }

    async fn until_status(&self, word: &str) -> anyhow::Result<()> {
        self.until_status_has_any(&[word]).await
    }

    async fn until_status_has_any(&self, words: &[&str]) -> anyhow::Result<()> {
        let status = || self.zyflow(&["agent", "status"]);
        let is_said = || status().is_ok_and(|said| words.iter().any(|word| said.out.contains(word)));
        until(&words.join(" or "), is_said).await.with_context(|| format!("{:?}", status()))
    }
}

impl Drop for Laptop {
    fn drop(&mut self) {
        if let Some(agent) = &mut self.agent {
            // One that has ended already can't be killed, and is gone all the same.
            drop(agent.kill());
            drop(agent.wait());
        }
    }
}

fn edited(path: &Path, edit: impl FnOnce(String) -> String) -> anyhow::Result<()> {
    Ok(std::fs::write(path, edit(text(path)))?)
}

fn no_conflicts(harness: &Harness) -> anyhow::Result<()> {
    let conflicts = harness.zyflow(&["-o", "json", "conflict", "list"])?;
    check(&conflicts, 0, &["\"items\":[]"]);
    Ok(())
}

#[tokio::test]
async fn a_laptop_syncs_without_being_a_node() -> anyhow::Result<()> {
    let mut harness = Harness::start(3).await?;
    let mut ann = Laptop::of(&harness, "ann")?;
    check(&ann.zyflow(&["agent", "status"])?, 1, &["zyflow agent start"]);
    ann.start().await?;
    let bound = ann.bind()?;
    check(&bound, 0, &["agent"]);
    let on_node = harness.file(2, CHANGE);
    until("the files", || !text(&ann.file(CHANGE)).is_empty() && text(&ann.file(CHANGE)) == text(&on_node)).await?;

    // Both ways, under her name.
    ann.edit(CHANGE, |text| text + "- [ ] 7.1 From the laptop\n")?;
    until("her line on a node", || text(&on_node).contains("7.1 From the laptop")).await?;
    edited(&on_node, |text| text.replace("- [ ] 7.1", "- [x] 7.1"))?;
    until("the tick on the laptop", || text(&ann.file(CHANGE)).contains("- [x] 7.1")).await?;
    let log = harness.zyflow(&["-o", "json", "log", "--limit", "20"])?;
    check(&log, 0, &["\"author\":\"ann\"", &format!(":{}\"", ann.files.display())]);
    check(&ann.zyflow(&["checkout", "list"])?, 0, &["agent", "demo"]);

    // A folder has one keeper.
    let folder = ann.files.to_str().context("UTF-8")?;
    check(&harness.zyflow(&["--node", "1", "checkout", "add", folder, "--project", "demo"])?, 1, &["already bound"]);
    check(&harness.zyflow(&["--node", "1", "--yes", "checkout", "remove", folder])?, 0, &["removed"]);

    // The node that it follows goes: another one is there.
    for node in 1..=2 {
        harness.cluster.kill(node).await?;
        edited(&harness.file(3, "tasks.md"), |text| format!("{text}- [ ] 8.{node} While a node was away\n"))?;
        until("the line", || text(&ann.file("tasks.md")).contains(&format!("8.{node} While"))).await?;
        harness.cluster.restart(node).await?;
    }

    away_and_back(&harness, &mut ann).await?;
    rolled_back(&harness, &mut ann).await?;
    without_rights(&harness, &mut ann).await?;
    ann.stop()?;
    let left = text(&ann.file(CHANGE));
    check(&ann.zyflow(&["--yes", "agent", "uninstall"])?, 0, &["as they are"]);
    ensure!(text(&ann.file(CHANGE)) == left && !ann.home.join(".local/state/zyflow/dev").exists());
    harness.cluster.stop().await?;
    Ok(())
}

/// A checkout looks for a pulled text among the past ones. Those that no node keeps aren't waited for.
#[tokio::test]
async fn a_pull_arrives_where_the_history_is_not_kept() -> anyhow::Result<()> {
    let harness = Harness::start(1).await?;
    let mut ann = Laptop::of(&harness, "ann")?;
    git(&ann.files, &["init", "-qb", "main"])?;
    ann.start().await?;
    check(&ann.bind()?, 0, &["agent"]);
    let on_node = harness.file(1, CHANGE);
    until("the file", || !text(&ann.file(CHANGE)).is_empty()).await?;
    for line in ["- [ ] 7.1 First on the node\n", "- [ ] 7.2 Then once more\n"] {
        edited(&on_node, |text| text + line)?;
        until(line, || text(&ann.file(CHANGE)).contains(line)).await?;
    }
    let newest = harness.cluster.client().revision(NOW).await?;
    check(&harness.zyflow(&["--yes", "retention", "compact", &newest.to_string()])?, 0, &[]);

    git(&ann.files, &["add", CHANGE])?;
    git(&ann.files, &["commit", "-qm", "plan"])?;
    git(&ann.home, &["clone", "-q", "app", "other"])?;
    let other = ann.home.join("other");
    edited(&other.join(CHANGE), |text| text + "- [ ] 7.3 Came by git\n")?;
    git(&other, &["commit", "-qam", "more"])?;
    git(&ann.files, &["pull", "-q", "--ff-only", "../other", "main"])?;
    until("the pulled line", || text(&on_node).contains("7.3 Came by git")).await?;
    ann.stop()?;
    Ok(harness.cluster.stop().await?)
}

#[tokio::test]
async fn the_breaker_of_each_node_is_shown_and_can_be_reset() -> anyhow::Result<()> {
    let mut harness = Harness::start(3).await?;
    let mut ann = Laptop::of(&harness, "ann")?;
    ann.start().await?;
    check(&ann.bind()?, 0, &["agent"]);
    let endpoints = Profile::load(&ann.profile)?.endpoints;
    let breakers = || {
        let said = ann.zyflow(&["-o", "json", "agent", "status"]).map(|said| said.out).unwrap_or_default();
        let status: serde_json::Value = serde_json::from_str(&said).unwrap_or_default();
        [0, 1, 2].map(|node| status[0]["breakers"][&endpoints[node]].as_str().unwrap_or_default().to_owned())
    };
    assert_eq!(breakers(), ["closed"; 3]);

    // The agent goes on with the second node, so nothing but the command closes the breaker of the first.
    harness.cluster.kill(1).await?;
    until("the first node has failed", || breakers() == ["half-open", "closed", "closed"]).await?;
    check(
        &ann.zyflow(&["agent", "status"])?,
        0,
        &[&format!("{}: the last connection failed, so its circuit breaker is half-open", endpoints[0])],
    );
    check(&ann.zyflow(&["agent", "reset-breakers"])?, 0, &[&endpoints[0], "half-open"]);
    assert_eq!(breakers(), ["closed"; 3]);

    for node in [3, 2] {
        harness.cluster.kill(node).await?;
    }
    until("the agent pauses after two nodes", || breakers()[1..] == ["open"; 2]).await?;
    for node in 1..=3 {
        harness.cluster.restart(node).await?;
    }
    let has_answered = || {
        // It ends the pause, and closes no breaker.
        let looked = ann.zyflow(&["checkout", "rescan", &ann.files.to_string_lossy()]);
        looked.is_ok() && breakers().contains(&"closed".to_owned()) && !breakers().contains(&"open".to_owned())
    };
    until("a node answers", has_answered).await?;
    Ok(harness.cluster.stop().await?)
}

/// Whoever comes back and has missed nothing is connected all the same.
#[tokio::test]
async fn a_connection_that_brings_no_news_counts() -> anyhow::Result<()> {
    let mut harness = Harness::start(3).await?;
    until("the files", || !text(&harness.file(3, CHANGE)).is_empty()).await?;
    check(&harness.zyflow(&["cluster", "transfer", "2"])?, 0, &[]);
    let mut profile = Profile::load(&harness.cluster.layout().profile())?;
    profile.endpoints = vec![profile.endpoints.pop().context("three nodes")?];
    let followed = Followed::begin(&profile, "demo")?;
    let mut standing = followed.standing();
    let is_there = |standing: &Standing| *standing == Standing::Connected;
    timeout(WITHIN, standing.wait_for(is_there)).await??;
    // The cluster itself writes now and then, for example after an election: then it is tried again.
    for _ in 0..TRIES {
        let had = *followed.applied().borrow();
        harness.cluster.kill(3).await?;
        timeout(WITHIN, standing.wait_for(|standing| !is_there(standing))).await??;
        harness.cluster.restart(3).await?;
        timeout(WITHIN, standing.wait_for(is_there)).await??;
        if *followed.applied().borrow() == had {
            return harness.cluster.stop().await.map_err(Into::into);
        }
    }
    anyhow::bail!("each time something was written, so nothing is shown")
}

/// Edits on both sides while the agent is off, a rollback, and history that isn't kept: one merge, and no conflict.
async fn away_and_back(harness: &Harness, ann: &mut Laptop) -> anyhow::Result<()> {
    ann.stop()?;
    ann.edit(CHANGE, |text| text + "- [ ] 7.2 On the train\n")?;
    ann.edit("tasks.md", |text| text.replace("- [ ] 8.1", "- [x] 8.1"))?;
    edited(&harness.file(1, CHANGE), |text| text.replace("- [x] 7.1 From", "- [x] 7.1 Meanwhile from"))?;
    let node = harness.file(3, CHANGE);
    until("the edit", || text(&node).contains("Meanwhile")).await?;
    check(&harness.zyflow(&["--yes", "retention", "compact", "1s"])?, 0, &[]);
    ann.start().await?;
    until("her line", || text(&node).contains("7.2 On the train")).await?;
    until("her tick", || text(&harness.file(3, "tasks.md")).contains("- [x] 8.1")).await?;
    until("their edit", || text(&ann.file(CHANGE)) == text(&node) && text(&node).contains("Meanwhile")).await?;
    no_conflicts(harness)
}

/// What was rolled back while the agent was off is rolled back in its files too, and what she wrote meanwhile stays.
async fn rolled_back(harness: &Harness, ann: &mut Laptop) -> anyhow::Result<()> {
    let (node, plan) = (harness.file(1, CHANGE), harness.file(1, "tasks.md"));
    check(&harness.zyflow(&["point", "create", "before"])?, 0, &[]);
    edited(&node, |text| text + "- [ ] 7.9 A mistake\n")?;
    until("the mistake on the laptop", || text(&ann.file(CHANGE)).contains("7.9 A mistake")).await?;
    ann.stop()?;
    ann.edit("tasks.md", |text| text + "- [ ] 8.9 Written meanwhile\n")?;
    check(&harness.zyflow(&["--yes", "rollback", "before"])?, 0, &[]);
    ann.start().await?;
    until("the rollback", || text(&ann.file(CHANGE)) == text(&node) && !text(&node).contains("7.9")).await?;
    until("her line", || text(&plan).contains("8.9 Written meanwhile")).await?;
    no_conflicts(harness)
}

/// Without the right nothing is read or written, and nothing is lost; with it again the file is merged.
async fn without_rights(harness: &Harness, ann: &mut Laptop) -> anyhow::Result<()> {
    check(&harness.zyflow(&["auth", "revoke", "clients"])?, 0, &[]);
    ann.until_status("may not read anything").await?;
    ann.edit(CHANGE, |text| text + "- [ ] 7.3 Not allowed\n")?;
    let node = harness.file(2, CHANGE);
    edited(&node, |text| text + "- [ ] 7.4 Not for her\n")?;
    until("the line on another node", || text(&harness.file(3, CHANGE)).contains("7.4 Not for her")).await?;
    ensure!(!text(&node).contains("7.3") && !text(&ann.file(CHANGE)).contains("7.4"));
    check(&harness.zyflow(&["auth", "grant", "ann", "member", "--project", "demo"])?, 0, &[]);
    until("both lines", || text(&node).contains("7.3 Not allowed") && text(&ann.file(CHANGE)) == text(&node)).await?;
    ann.until_status("in sync").await?;
    no_conflicts(harness)
}

#[tokio::test]
async fn a_laptops_folder_comes_in_step_by_step() -> anyhow::Result<()> {
    let harness = Harness::start(1).await?;
    let mut ann = Laptop::of(&harness, "ann")?;
    let own = "openspec/changes/move-house/tasks.md";
    std::fs::create_dir_all(ann.file("openspec/changes/move-house"))?;
    std::fs::write(ann.file(own), "- [ ] 1.1 Pack the books\n")?;
    ann.start().await?;
    let path = ann.files.to_string_lossy();
    let mode = |more: &[&str]| ann.zyflow(&[&["checkout", "mode", &path, "--project", "demo"], more].concat());

    check(&mode(&["mirror"])?, 0, &["before-mirror-"]);
    until("the plan is sent", || harness.file(1, own).exists()).await?;
    assert!(!ann.file(CHANGE).exists(), "one way");
    until("the next step is safe", || mode(&["both"]).is_ok_and(|said| said.code == 0)).await?;
    until("both ways", || ann.file(CHANGE).exists()).await
}
