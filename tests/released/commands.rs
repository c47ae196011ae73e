//! The same story, told to a cluster by one client or another: every command has to answer in the same form and with the same exit code.

use std::path::{Path, PathBuf};
use std::time::Instant;

use anyhow::{Context, ensure};
use serde_json::Value;
use zyflow_tests::{Said, WITHIN, until};

use super::cluster::Cluster;
use super::compare::{Same, differences};
use super::release::run as run_program;

/// The file that each story begins with; four tasks.
const PLAN: &str = "# Plan\n\n- [ ] 1.1 Draw the map\n- [ ] 1.2 Walk the road\n- [ ] 1.3 Paint the bridge\n- [x] 1.4 Count the stones\n";

/// The commands, in order. `{n}` is the number of the story, `{in}` says which project is meant, and what stands between backquotes is one
/// argument.
const STORY: [&str; 69] = [
    "status",
    "doctor",
    "cluster status",
    "project create work-{n}",
    "project create work-{n}",
    "checkout add {folder} {in}",
    "checkout list",
    "checkout status",
    "project list",
    "project show work-{n}",
    "project policy work-{n}",
    "point create start-{n} --note `before all`",
    "change list {in}",
    "change list --project nowhere",
    "change show tasks.md {in}",
    "task list {in}",
    "task list --status done {in}",
    "task show tasks.md#1.1 {in}",
    "task show 999999.1",
    "task show nonsense",
    "task set tasks.md#1.1 --status in-progress --note half --priority high --due 2027-01-31 --label web {in}",
    "task set tasks.md#1.1 --note late --expect 1 {in}",
    "task set tasks.md#1.1 --status perhaps {in}",
    "task next {in}",
    "task next --claim --as kim {in}",
    "task claim tasks.md#1.3 --as ann {in}",
    "task claim tasks.md#1.3 --as kim {in}",
    "task release tasks.md#1.3 --as ann {in}",
    "task comment tasks.md#1.3 good {in}",
    "task comment tasks.md#1.3 {in}",
    "task add tasks.md `4.1 Sweep the yard` {in}",
    "task move tasks.md#4.1 --after tasks.md#1.1 {in}",
    "task search yard",
    "task remove tasks.md#4.1 {in}",
    "task remove tasks.md#4.1 --yes {in}",
    "task set tasks.md#1.2 --status done {in}",
    "task history tasks.md#1.1 {in}",
    "sql `SELECT * FROM tasks WHERE project = 'work-{n}' ORDER BY title`",
    "sql `UPDATE tasks SET note = 'by SQL' WHERE project = 'work-{n}' AND title LIKE '%bridge'`",
    "sql `DROP VIEW tasks`",
    "spec show tasks.md {in}",
    "log {in}",
    "log --from start-{n} --type task-set",
    "diff start-{n} 0m {in}",
    "sync tasks.md --dry-run {in}",
    "sync tasks.md --history {in}",
    "validate {in}",
    "conflict list",
    "retention show",
    "change move tasks.md --to specs/a/tasks.md {in}",
    "change delete specs/a/tasks.md --yes {in}",
    "change delete specs/a/tasks.md --yes {in}",
    "rollback start-{n} --dry-run {in}",
    "rollback start-{n} --yes {in}",
    "point list",
    "point show start-{n}",
    "point remove start-{n} --yes",
    "backup create {backup}",
    "backup create {backup}",
    "backup list {backup}",
    "backup verify {backup} --key {key}",
    "replay --mode fast",
    "checkout pause {folder}",
    "checkout resume {folder}",
    "checkout rescan {folder}",
    "checkout remove {folder} --yes",
    "cluster transfer 9",
    "cluster remove 9 --yes",
    "verify --recompute",
];

/// Commands whose answers depend on who leads, on timing, or on the stories before.
const VARYING: [&str; 9] = [
    "status",
    "doctor",
    "cluster status",
    "checkout add",
    "checkout list",
    "checkout status",
    "project list",
    "point list",
    "validate",
];

/// Tells the story with the number `n` through a client, and returns what each command said.
pub async fn run(client: &Path, cluster: &Cluster, n: u64) -> anyhow::Result<Vec<Said>> {
    let layout = cluster.dev.layout();
    let folder = layout.dir().join(format!("work-{n}"));
    std::fs::create_dir(&folder)?;
    std::fs::write(folder.join("tasks.md"), PLAN)?;
    let path = |path: PathBuf| path.display().to_string();
    let backup = path(layout.dir().join(format!("backup-{n}")));
    let meant = [
        ("{in}", format!("--project work-{n}")),
        ("{n}", n.to_string()),
        ("{folder}", path(folder)),
        ("{backup}", backup.clone()),
        ("{key}", path(layout.dir().join("keys/data.key"))),
    ];
    let profile = path(layout.profile());
    let ask = |line: &str| -> anyhow::Result<Said> {
        let line = meant.iter().fold(line.to_owned(), |line, (name, value)| line.replace(name, value));
        let mut args = vec!["--profile", &profile, "-o", "json", "--author", "ann"];
        for (index, part) in line.split('`').enumerate() {
            if index % 2 == 1 { args.push(part) } else { args.extend(part.split_whitespace()) }
        }
        run_program(client, &args)
    };
    let mut said = Vec::new();
    for line in STORY {
        said.push(ask(line)?);
        if line.starts_with("backup create") && STORY[said.len() - 2] == line {
            // The second backup finds nothing new, unless a background entry came between the two. Then repeat both.
            let since = Instant::now();
            while said.last().is_some_and(|second| second.out.contains("segment")) {
                ensure!(since.elapsed() < WITHIN, "every second backup finds new revisions");
                std::fs::remove_dir_all(&backup)?;
                said.truncate(said.len() - 2);
                said.extend([ask(line)?, ask(line)?]);
            }
        }
        if line.starts_with("checkout add") {
            let is_read = || ask("task list {in}").is_ok_and(|said| said.out.matches("\"title\"").count() == 4);
            until("the tasks of the new checkout", is_read).await?;
        }
    }
    Ok(said)
}

/// That a story was answered as another was.
pub fn compare(who: &str, expected: &[Said], said: &[Said]) -> anyhow::Result<()> {
    let mut found = Vec::new();
    for ((line, old), new) in STORY.iter().zip(expected).zip(said) {
        let same = if VARYING.iter().any(|command| line.starts_with(command)) { Same::Fields } else { Same::Story };
        let changed = if (old.code, error(old), old.out.is_empty()) == (new.code, error(new), new.out.is_empty()) {
            differences(&answer(old)?, &answer(new)?, same)
        } else {
            vec![format!("was {old:?}, and is {new:?}")]
        };
        found.extend(changed.into_iter().map(|difference| format!("{line}: {difference}")));
    }
    ensure!(found.is_empty(), "{who}:\n{}", found.join("\n"));
    Ok(())
}

/// The code of an error, as in `zyflow: E-STALE: ...`.
fn error(said: &Said) -> Option<&str> {
    said.err.split_whitespace().find(|word| word.starts_with("E-"))
}

fn answer(said: &Said) -> anyhow::Result<Value> {
    if said.out.is_empty() {
        Ok(Value::Null)
    } else {
        serde_json::from_str(&said.out).with_context(|| said.out.clone())
    }
}
