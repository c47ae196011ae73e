//! Runs random git commands and edits in two clones, of which only one is bound, and compares them after each.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::{Duration, Instant};

use anyhow::ensure;

use crate::WITHIN;
use crate::team::Team;

const STEPS: usize = 30;

/// `%T` is a task, `%B` a branch, and `%N` the number of the step. Frequent steps are listed twice.
const COMMANDS: [&str; 30] = [
    "tick %T",
    "tick %T",
    "tick %T; commit",
    "tick %T; commit",
    "write specs/s%N/tasks.md '- [ ] T1 Draft%N'",
    "echo %N >>code",
    "commit",
    "git add -A",
    "git switch -c %B",
    "git switch -c %B",
    "git switch %B",
    "git switch main",
    "git switch --detach",
    "git branch -D %B",
    "git stash",
    "git stash -u",
    "git stash pop",
    "git reset --hard",
    "git reset --hard HEAD~",
    "git checkout -- .",
    "git clean -fdx",
    "git merge %B",
    "git merge --squash %B",
    "git rebase origin/main",
    "git rebase --abort || git merge --abort",
    "git pull --rebase --autostash origin main",
    "git push origin HEAD:main",
    "git push origin HEAD:main",
    "git worktree add ../%B; cd ../%B; tick %T",
    "git worktree remove --force ../%B",
];

/// Equal dates give equal commit ids.
const DATES: &str = "export GIT_AUTHOR_DATE='@4000000000 +0000' GIT_COMMITTER_DATE='@4000000000 +0000'";

const SETUP: &str = r"git init -q --bare remote; git clone -q remote app; cd app
    for n in 1 2 3 4 5 6 7 8; do printf -- '- [ ] 1.%s Task%s\n\n' $n $n; done >tasks.md; echo End >>tasks.md; echo 0 >code; push";

const OBSERVE: &str = "git status --porcelain=v2 --branch -uall; git for-each-ref; git diff; git ls-files -oz --exclude-standard | xargs -0 cat";

/// Ends any operation, and prints the tasks of the trunk, then those of all branches and worktrees.
const FINISH: &str = r"git rebase --abort || git merge --abort || true
    git grep -h '^- ' origin/main -- '*tasks.md' | sed 's/^/trunk /'
    git for-each-ref --format='%(if)%(worktreepath)%(then)%(else)%(refname)%(end)' refs/heads | xargs -I{} git grep -h '^- ' {} -- '*tasks.md'
    cat ../*/tasks.md ../*/specs/*/tasks.md || true";

/// Plays one sequence per seed.
///
/// # Errors
/// If the twins differ, or if the cluster doesn't reach the state that git implies.
pub async fn run(seeds: Range<u64>) -> anyhow::Result<()> {
    let team = Team::new(1).await?;
    for seed in seeds {
        let mut log = Vec::new();
        sequence(&team, seed, &mut log).await.map_err(|error| error.context(format!("seed {seed}: {log:#?}")))?;
    }
    Ok(())
}

async fn sequence(team: &Team, seed: u64, log: &mut Vec<String>) -> anyhow::Result<()> {
    let mut random = fastrand::Rng::with_seed(seed);
    let within = |twin: &str, script: &str| team.must("ann", &format!("{DATES}; cd ~/{twin}{seed}/app; {script}"));
    for twin in ["bound", "plain"] {
        team.must("ann", &format!("{DATES}; mkdir ~/{twin}{seed}; cd ~/{twin}{seed}; {SETUP}"))?;
    }
    within("bound", &format!("zyflow init --project p{seed}"))?;
    for step in 0..STEPS {
        let command = COMMANDS[random.usize(..COMMANDS.len())].replace("%N", &step.to_string());
        let command =
            command.replace("%T", &format!("1.{}", random.u8(1..=8))).replace("%B", &format!("b{}", random.u8(..3)));
        let script = format!("set +e; (set -e; {command}) >/dev/null; echo exit $?; {OBSERVE}");
        log.push(command);
        let (bound, plain) = (within("bound", &script)?, within("plain", &script)?);
        ensure!(bound == plain, "with ZyFlow:\n{bound}\nwithout:\n{plain}");
        // Now and then, let the agent start a pass that overlaps the next command.
        if random.u8(..3) == 0 {
            tokio::time::sleep(Duration::from_millis(random.u64(20..90))).await;
        }
    }
    let (lines, started) = (within("bound", FINISH)?, Instant::now());
    let expected = implied(&lines);
    loop {
        let list = team.harness.json(&["task", "list", "--project", &format!("p{seed}")])?;
        let mut found: Vec<_> = list["items"]
            .as_array()
            .into_iter()
            .flatten()
            .filter_map(|task| task["title"].as_str().zip(task["status"].as_str()))
            .collect();
        found.sort_unstable();
        if found == expected {
            return within("bound", "zyflow apply --dry-run | lacks .; zyflow checkout remove . --yes").map(drop);
        }
        ensure!(
            started.elapsed() < WITHIN,
            "expected {expected:?}\nfound {found:?}\n{}",
            within("bound", "zyflow agent status; zyflow branches --all; git status")?
        );
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// No step unticks a task on the trunk, so a tick is `done` there and `review` anywhere else.
fn implied(lines: &str) -> Vec<(&str, &str)> {
    let mut statuses = BTreeMap::new();
    for (start, title) in lines.lines().filter(|line| line.contains("- [")).filter_map(|line| line.rsplit_once(' ')) {
        let status = statuses.entry(title).or_insert("todo");
        if start.contains("[x]") && *status == "todo" {
            *status = if start.starts_with("trunk") { "done" } else { "review" };
        }
    }
    statuses.into_iter().collect()
}
