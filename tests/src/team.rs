//! A team with a git remote, clones and agents, driven by shell commands as its people would type them.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};

use crate::{Harness, Said, WITHIN, binary, people, said};

/// The functions that every command can use.
const FUNCTIONS: &str = include_str!("team.sh");

/// `ann` and `bob` have agents. `forge` merges their branches, and has none.
pub struct Team {
    agents: BTreeMap<String, Child>,
    /// The cluster.
    pub harness: Harness,
}

#[expect(clippy::missing_errors_doc, reason = "an error fails the test")]
impl Team {
    /// Creates the remote with `tasks.md`, and the clones. Nothing is bound yet.
    pub async fn new(nodes: u64) -> anyhow::Result<Self> {
        let mut team = Self { agents: BTreeMap::new(), harness: Harness::start(nodes).await? };
        for name in ["forge", "ann", "bob"] {
            let home = team.harness.folder().join(name);
            fs::create_dir_all(&home)?;
            fs::write(
                home.join(".gitconfig"),
                format!(
                    "[user]\nname={name}\nemail={name}@example.com\n[pull]\nrebase=false\n[init]\ndefaultBranch=main\n"
                ),
            )?;
            fs::copy(
                people::profile_of(&team.harness, name, &(1..=nodes).collect::<Vec<_>>())?,
                home.join("client.toml"),
            )?;
            if name == "forge" {
                team.must(name, "git init -q --bare \"$REMOTE\"; git clone -q \"$REMOTE\" .; plan >tasks.md; push")?;
            } else {
                team.must(name, "git clone -q \"$REMOTE\" .")?;
                let log = fs::File::create(home.join("agent.log"))?;
                let agent = team.shell(name, "cd; exec zyflow agent run")?.stdout(Stdio::null()).stderr(log).spawn()?;
                team.agents.insert(name.to_owned(), agent);
                team.play(&format!("{name}? zyflow agent status")).await?;
            }
        }
        Ok(team)
    }

    /// A cluster with the live project `app`, whose users have joined by invitation and synced their folders.
    pub async fn invited(nodes: u64, users: &[(&str, &str)]) -> anyhow::Result<Self> {
        let mut team = Self { agents: BTreeMap::new(), harness: Harness::start(nodes).await? };
        people::allow_invitations(&mut team.harness).await?;
        team.must("ann", "admin project create app; plan | admin change create tasks.md --project app --from -")?;
        for (name, role) in users {
            team.must(name, &format!("zyflow join $(invitation {name} --role {role} --project app) ."))?;
            team.play(&format!("{name}? test -e tasks.md")).await?;
        }
        Ok(team)
    }

    /// Runs a command in the background, until the team is dropped.
    pub fn spawn(&mut self, name: &str, command: &str) -> anyhow::Result<()> {
        let child = self.shell(name, &format!("exec {command} >../background.log 2>&1"))?.spawn()?;
        self.agents.insert(name.to_owned(), child);
        Ok(())
    }

    /// A person's clone.
    #[must_use]
    pub fn folder(&self, name: &str) -> PathBuf {
        self.harness.folder().join(name).join("app")
    }

    /// The process id of a person's agent.
    #[must_use]
    pub fn agent(&self, name: &str) -> u32 {
        self.agents[name].id()
    }

    fn shell(&self, name: &str, script: &str) -> anyhow::Result<Command> {
        fs::create_dir_all(self.folder(name))?;
        let (top, mut shell) = (self.harness.folder(), Command::new("sh"));
        let path = format!("{}:{}", binary("zyflow")?.with_file_name("").display(), std::env::var("PATH")?);
        shell.args(["-ec", &format!("{FUNCTIONS}\n{script}")]).current_dir(self.folder(name)).stdin(Stdio::null());
        shell.env_clear().envs([("PATH", &*path), ("GIT_CONFIG_NOSYSTEM", "1"), ("GIT_EDITOR", "true")]);
        shell.envs([
            ("HOME", top.join(name)),
            ("ZYFLOW_PROFILE", top.join(name).join("client.toml")),
            ("REMOTE", top.join("remote.git")),
        ]);
        Ok(shell)
    }

    /// Runs commands in a person's clone, up to the first that fails.
    pub fn run(&self, name: &str, script: &str) -> anyhow::Result<Said> {
        said(&self.shell(name, script)?.output()?)
    }

    /// Runs commands that must succeed, and returns their output.
    pub fn must(&self, name: &str, script: &str) -> anyhow::Result<String> {
        let Said { code, out, err } = self.run(name, script)?;
        ensure!(code == 0, "{name}$ {script}\n{out}{err}");
        Ok(out)
    }

    /// Runs lines of the form `ann$ COMMANDS`, which must succeed, and `ann? COMMANDS`, which are repeated until they do.
    pub async fn play(&self, scenario: &str) -> anyhow::Result<()> {
        for line in scenario.lines().map(str::trim).filter(|line| !line.is_empty()) {
            let ((prompt, script), started) = (line.split_once(' ').context("a prompt")?, Instant::now());
            let name = prompt.trim_end_matches(['$', '?']);
            while let Err(error) = self.must(name, script) {
                ensure!(
                    prompt.ends_with('?') && started.elapsed() < WITHIN,
                    "{error}{}",
                    self.run("ann", "zyflow agent status; zyflow branches --all")?.out
                );
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        }
        Ok(())
    }
}

impl Drop for Team {
    fn drop(&mut self) {
        for agent in self.agents.values_mut() {
            drop(agent.kill().and_then(|()| agent.wait()));
        }
        // Agents that `zyflow join` has started.
        for home in fs::read_dir(self.harness.folder()).into_iter().flatten().flatten() {
            if home.path().join("client.endpoints").exists() {
                drop(self.run(&home.file_name().to_string_lossy(), "zyflow agent stop"));
            }
        }
    }
}
