//! Three people edit one plan at once, each in a git work tree of their own, in the ways that lose tasks elsewhere.
//!
//! `./x bench --dev editors [SEQUENCES [SEED]]` (200, from 1): three running nodes; for each sequence a new file of
//! twelve tasks, each with an assignee and a note. Each editor cuts and pastes, undoes, moves, comments out, reformats, commits, stashes,
//! switches branches and pulls what the others have pushed, always about tasks of their own, while the others do the same. When all is quiet,
//! every task has to be there once, with the id, assignee and note that it had, in all three files alike. `./x editors` does this.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use jiff::Timestamp;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde_json::Value;
use zyflow_tests::{Harness, until};

/// Each is one task; no two share a word that says much.
const TITLES: [&str; 12] = [
    "Sew the torn door",
    "Buy twenty steel pegs",
    "Wash a muddy floor",
    "Oil both rusty hinges",
    "Call our insurance company",
    "Paint every garden fence",
    "Order fresh cooking gas",
    "Sharpen that kitchen knife",
    "Pack warm winter clothes",
    "Charge all camera batteries",
    "Print the hiking maps",
    "Book seats for Friday",
];

/// What each editor does in one sequence.
const STEPS: usize = 6;

/// How often an editor looks whether a line that they have cut is gone.
const LOOKS: usize = 4;

/// The kinds of steps, as the journal names them.
const STEP_NAMES: [&str; 9] = [
    "cuts and pastes",
    "deletes and undoes",
    "moves",
    "comments out",
    "reformats",
    "commits",
    "pulls",
    "stashes",
    "switches branches",
];

/// What must stay of a task: its id, assignee and note.
type State = BTreeMap<String, (String, String, String)>;

#[tokio::main]
pub async fn run(args: std::env::Args) -> anyhow::Result<()> {
    let mut args = args.map(|arg| arg.parse::<u64>());
    let (sequences, first) = (args.next().unwrap_or(Ok(200))?, args.next().unwrap_or(Ok(1))?);
    let harness = Harness::start(3).await?;
    // Before that, a task that comes back is a new one.
    let is_newest = || harness.zyflow(&["cluster", "upgrade", "--now"]).is_ok_and(|said| said.code == 0);
    until("a cluster at its newest level", is_newest).await?;
    let roots: Vec<PathBuf> = (1..=3).map(|number| harness.cluster.layout().checkout(number)).collect();
    let hub = harness.folder().join("hub.git").display().to_string();
    git(harness.folder(), &["init", "-q", "--bare", "-b", "main", &hub])?;
    for root in &roots {
        git(root, &["init", "-q", "-b", "main"])?;
        git(root, &["config", "user.name", "editor"])?;
        git(root, &["config", "user.email", "editor@localhost"])?;
        git(root, &["remote", "add", "origin", &hub])?;
    }
    let since = Instant::now();
    for seed in first..first + sequences {
        sequence(&harness, &roots, seed).await.with_context(|| format!("sequence {seed}"))?;
        if seed % 10 == 0 {
            eprintln!("{} sequences in {:.0} s", seed + 1 - first, since.elapsed().as_secs_f64());
        }
    }
    println!("{sequences} sequences of three editors: no task lost its state or took another's");
    harness.cluster.stop().await?;
    Ok(())
}

async fn sequence(harness: &Harness, roots: &[PathBuf], seed: u64) -> anyhow::Result<()> {
    let path = format!("openspec/changes/plan-{seed}/tasks.md");
    let files: Vec<PathBuf> = roots.iter().map(|root| root.join(&path)).collect();
    let lines = TITLES.iter().enumerate().map(|(at, title)| format!("- [ ] 1.{} {title}\n", at + 1));
    std::fs::create_dir_all(files[0].parent().context("it has a folder")?)?;
    std::fs::write(&files[0], format!("# Plan\n\n{}", lines.collect::<String>()))?;
    until("the plan in all checkouts", || {
        files.iter().all(|file| file.exists()) && state(harness, &path).is_ok_and(|state| state.len() == TITLES.len())
    })
    .await?;
    for (at, _) in TITLES.iter().enumerate() {
        let task = format!("{path}#1.{}", at + 1);
        let said = harness.zyflow(&[
            "task",
            "set",
            &task,
            "--assignee",
            &format!("p{at}"),
            "--note",
            &format!("note {at}"),
        ])?;
        ensure!(said.code == 0, "{said:?}");
    }
    let before = state(harness, &path)?;
    // All begin with one commit: one pushes it, and the others, who have the same files, take it for theirs.
    git(&roots[0], &["add", "-A"])?;
    git(&roots[0], &["commit", "-qm", "plan"])?;
    ensure!(git(&roots[0], &["push", "-qf", "origin", "main"])?, "the plan can't be pushed");
    for root in &roots[1..] {
        git(root, &["fetch", "-q", "origin", "main"])?;
        ensure!(git(root, &["reset", "-q", "FETCH_HEAD"])?, "the plan can't be fetched");
    }
    let journal = Journal::default();
    let editors = (0..).zip(roots).map(|(number, root)| Editor::new(root.clone(), &path, number, seed, &journal));
    let editors: Vec<_> = editors.map(|editor| tokio::spawn(editor.work())).collect();
    for editor in editors {
        editor.await??;
    }
    let is_quiet = || -> anyhow::Result<bool> {
        // Where git has changes that aren't committed, files are left to the person by default.
        for (root, file) in roots.iter().zip(&files) {
            uncover(file)?;
            git(root, &["commit", "-qam", "done"])?;
        }
        let texts: Vec<String> = files.iter().map(std::fs::read_to_string).collect::<Result<_, _>>()?;
        Ok(texts.iter().all(|text| *text == texts[0]) && state(harness, &path)? == before)
    };
    let quiet = until("every task as it was, in all three files", || is_quiet().unwrap_or(false)).await;
    quiet.with_context(|| {
        let texts: Vec<_> = files.iter().map(std::fs::read_to_string).collect();
        let checkouts = harness.zyflow(&["checkout", "status"]).map(|said| said.out);
        let log = harness.zyflow(&["log", "--from", "0", "--change", &path]).map(|said| said.out).unwrap_or_default();
        let done = journal.lock().map(|done| done.join("\n")).unwrap_or_default();
        format!("before {before:#?}\nnow {:#?}\nfiles {texts:#?}\n{checkouts:#?}\n{done}\n{log}", state(harness, &path))
    })
}

/// Whoever has hidden a line and then lost sight of it, since the others or git moved it, shows it again.
fn uncover(file: &Path) -> anyhow::Result<()> {
    let text = std::fs::read_to_string(file)?;
    let shown = text.replace("<!--\n", "").replace("-->\n", "").replace("- \\[", "- [");
    if shown != text {
        std::fs::write(file, shown)?;
    }
    Ok(())
}

/// The tasks of a file, by their titles.
fn state(harness: &Harness, path: &str) -> anyhow::Result<State> {
    let said = harness.zyflow(&["-o", "json", "task", "list", "--change", path])?;
    let list: Value = serde_json::from_str(&said.out).with_context(|| format!("{said:?}"))?;
    let items = list.get("items").unwrap_or(&list).as_array().context("a list")?;
    let word = |task: &Value, key: &str| task[key].as_str().unwrap_or_default().to_owned();
    let state: State = items
        .iter()
        .map(|task| (word(task, "title"), (word(task, "id"), word(task, "assignee"), word(task, "note"))))
        .collect();
    // A title that stands there twice must not hide behind the other.
    Ok(if state.len() == items.len() { state } else { State::new() })
}

fn git(root: &Path, args: &[&str]) -> anyhow::Result<bool> {
    let output = Command::new("git").current_dir(root).args(args).output()?;
    Ok(output.status.success())
}

/// What the editors did, in order, for whoever looks for the cause.
type Journal = Arc<Mutex<Vec<String>>>;

/// Somebody with an editor and a shell.
struct Editor {
    number: u8,
    journal: Journal,
    root: PathBuf,
    file: PathBuf,
    own: Vec<&'static str>,
    random: StdRng,
}

impl Editor {
    fn new(root: PathBuf, path: &str, number: u8, seed: u64, journal: &Journal) -> Self {
        let file = root.join(path);
        let own = TITLES.iter().skip(number.into()).step_by(3).copied().collect();
        let journal = Arc::clone(journal);
        Self { number, journal, root, file, own, random: StdRng::seed_from_u64(seed * 3 + u64::from(number)) }
    }

    fn note(&self, what: &str) {
        if let Ok(mut journal) = self.journal.lock() {
            journal.push(format!("{} editor {}: {what}", Timestamp::now(), self.number + 1));
        }
    }

    async fn work(mut self) -> anyhow::Result<()> {
        for _ in 0..STEPS {
            let title = self.own[self.random.random_range(0..self.own.len())];
            let step = self.random.random_range(0..9);
            self.note(&format!("{} {title}", STEP_NAMES[step]));
            match step {
                0 => self.cut_and_paste(title).await?,
                1 => self.delete_and_undo(title).await?,
                2 => self.move_at_once(title)?,
                3 => self.hide(title, |line| format!("<!--\n{line}-->\n")).await?,
                4 => self.hide(title, |line| line.replace("- [", "- \\[")).await?,
                5 => drop(git(&self.root, &["commit", "-qam", "work"])?),
                6 => self.pull()?,
                7 => {
                    if git(&self.root, &["stash", "-q"])? {
                        self.pause().await;
                        if !git(&self.root, &["stash", "pop", "-q"])? {
                            // Others have changed the same lines: this editor goes on with the stashed text, which may never have been synced.
                            git(&self.root, &["checkout", "-q", "stash@{0}", "--", "."])?;
                            git(&self.root, &["reset", "-q"])?;
                            git(&self.root, &["stash", "drop", "-q"])?;
                        }
                    }
                }
                _ => {
                    git(&self.root, &["switch", "-qc", "other"])?;
                    self.pause().await;
                    git(&self.root, &["switch", "-q", "main"])?;
                    git(&self.root, &["branch", "-qD", "other"])?;
                }
            }
            self.pause().await;
        }
        Ok(())
    }

    /// Unites this editor's commits with those of the others, and pushes the result.
    fn pull(&mut self) -> anyhow::Result<()> {
        git(&self.root, &["commit", "-qam", "work"])?;
        let way = if self.random.random_bool(0.5) { "--no-rebase" } else { "--rebase" };
        if !git(&self.root, &["pull", "-q", "--no-edit", way, "origin", "main"])? {
            if self.root.join(".git/MERGE_HEAD").exists() {
                // Two have committed the same lines in two ways; either will do, as the cluster has the work of both.
                let side = if self.random.random_bool(0.5) { "--ours" } else { "--theirs" };
                git(&self.root, &["checkout", "-q", side, "--", "."])?;
                git(&self.root, &["commit", "-qam", "merged"])?;
            } else {
                git(&self.root, &["rebase", "--abort"])?;
            }
        }
        git(&self.root, &["push", "-q", "origin", "main"])?;
        Ok(())
    }

    /// The pace of a person: no cause is waited for, the next step comes before, while or after the others see the last one.
    async fn pause(&mut self) {
        tokio::time::sleep(Duration::from_millis(self.random.random_range(0..300))).await;
    }

    fn read(&self) -> anyhow::Result<String> {
        Ok(std::fs::read_to_string(&self.file)?)
    }

    fn save(&self, text: &str) -> anyhow::Result<()> {
        self.note(&format!("saves\n{text}"));
        Ok(std::fs::write(&self.file, text)?)
    }

    fn line(text: &str, title: &str) -> Option<String> {
        text.split_inclusive('\n').find(|line| line.starts_with("- [") && line.contains(title)).map(str::to_owned)
    }

    async fn cut_and_paste(&mut self, title: &str) -> anyhow::Result<()> {
        let text = self.read()?;
        let Some(line) = Self::line(&text, title) else { return Ok(()) };
        self.save(&text.replacen(&line, "", 1))?;
        // A save that crosses one of the cluster's leaves the line there for a moment longer: whoever wants to paste it waits whether it stays.
        for _ in 0..LOOKS {
            self.pause().await;
            let text = self.read()?;
            if !text.contains(title) {
                return self.paste(&text, &line);
            }
        }
        Ok(())
    }

    fn paste(&mut self, text: &str, line: &str) -> anyhow::Result<()> {
        let mut lines: Vec<&str> = text.split_inclusive('\n').collect();
        // Nobody puts a task into what somebody has just commented out.
        let is_open = |at: &usize| {
            let before = lines[..*at].concat();
            before.matches("<!--").count() == before.matches("-->").count()
        };
        let places: Vec<usize> = (2.min(lines.len())..=lines.len()).filter(is_open).collect();
        let place = places.get(self.random.random_range(0..places.len().max(1))).copied().unwrap_or(lines.len());
        lines.insert(place, line);
        self.save(&lines.concat())
    }

    async fn delete_and_undo(&mut self, title: &str) -> anyhow::Result<()> {
        let text = self.read()?;
        let Some(line) = Self::line(&text, title) else { return Ok(()) };
        self.save(&text.replacen(&line, "", 1))?;
        self.pause().await;
        self.save(&text)
    }

    fn move_at_once(&mut self, title: &str) -> anyhow::Result<()> {
        let text = self.read()?;
        let Some(line) = Self::line(&text, title) else { return Ok(()) };
        self.paste(&text.replacen(&line, "", 1), &line)
    }

    async fn hide(&mut self, title: &str, hidden: impl Fn(&str) -> String) -> anyhow::Result<()> {
        let text = self.read()?;
        let Some(line) = Self::line(&text, title) else { return Ok(()) };
        let hidden = hidden(&line);
        self.save(&text.replacen(&line, &hidden, 1))?;
        self.pause().await;
        let text = self.read()?;
        self.save(&text.replacen(&hidden, &line, 1))
    }
}
