//! The step that follows a tick from a branch to the trunk, in a project with the git workflow.

use std::time::{Duration, Instant};

use anyhow::ensure;
use serde_json::Value;
use zyflow_checkout::repo::Plumbing;

use super::WITHIN;
use super::frame::Step;
use super::script::Demo;

const PROJECT: &str = "demo-git";

/// The user's own identity, signing and hooks play no part.
const SETTINGS: [&str; 8] = [
    "-c",
    "user.name=demo",
    "-c",
    "user.email=demo@example.com",
    "-c",
    "commit.gpgsign=false",
    "-c",
    "core.hooksPath=none",
];

impl Demo {
    pub(super) async fn merge_a_branch(&self) -> Step {
        let folder = self.checkouts[0].with_file_name("repository");
        std::fs::create_dir_all(&folder)?;
        let git = |args: &[&str]| Plumbing::new(&folder).run(&[&SETTINGS, args].concat());
        if git(&["version"]).is_err() {
            return Ok("skipped, as git is not installed".to_owned());
        }
        let (file, path) = (folder.join("TODO.md"), folder.display().to_string());
        std::fs::write(&file, "- [ ] 1 Store users\n")?;
        for command in ["init", "checkout -B main", "add -f TODO.md", "commit -m plan", "checkout -b users"] {
            git(&command.split(' ').collect::<Vec<_>>())?;
        }
        self.command.must(&["project", "create", PROJECT, "--workflow", "git", "--files", "TODO.md"]).await?;
        self.command.must(&["checkout", "add", &path, "--project", PROJECT, "--node", "1"]).await?;
        std::fs::write(&file, "- [x] 1 Store users\n")?;
        let task = self.task_with_status("review").await?;
        for command in ["commit -am users", "checkout main", "merge users"] {
            git(&command.split(' ').collect::<Vec<_>>())?;
        }
        self.task_with_status("done").await?;
        self.command.must(&["checkout", "remove", &path]).await?;
        Ok(format!("the task was {}, and done after the merge", task["unmerged"]))
    }

    async fn task_with_status(&self, status: &str) -> anyhow::Result<Value> {
        let started = Instant::now();
        loop {
            let list = self.command.must(&["task", "list", "--project", PROJECT]).await?;
            if list["items"][0]["status"] == status {
                return Ok(list["items"][0].clone());
            }
            ensure!(started.elapsed() < WITHIN, "the task didn't become {status}: {list}");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }
}
