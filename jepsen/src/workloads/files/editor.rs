//! Somebody with an editor, in one checkout. Everything here waits for disks and people, so it runs on a thread of its own.
//!
//! An editor changes only tasks that are their own, so that what becomes of a task follows from what its owner did. Two editors of one
//! checkout take turns: what programs on one machine do to each other's files isn't what is tested.
//!
//! They go on only once they see what they saved last. A save that meets a write of the node's is gone for a moment, until it is merged; what is
//! changed in that moment was made from the older text, and a task can come back by that or stand twice (docs/checkouts.md).

use std::collections::BTreeSet;
use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use rand::RngExt;
use serde_json::{Map, Value, json};

use super::super::worker::{Done, Failure, Worker};
use super::{git, text};

/// How often a plan is read in a row, to meet the node while it writes.
const READS: usize = 10;

/// How often an editor looks whether the last save is there, and whether a line that was cut is gone, before it is pasted.
const LOOKS: usize = 10;

/// How often a save is tried that fails, for example as the disk is full: an editor leaves no half text behind.
const SAVES_MAX: usize = 600;

/// A checkout with its plans.
pub(super) struct Place {
    pub(super) name: String,
    pub(super) root: PathBuf,
    /// It is a git work tree.
    pub(super) has_git: bool,
    /// The tasks that its editors have taken out of a plan, and not put back into it: the plan and the token.
    gone: Mutex<BTreeSet<(String, String)>>,
    turn: Mutex<()>,
}

impl Place {
    pub(super) fn new(name: String, root: PathBuf, has_git: bool) -> Self {
        Self { name, root, has_git, gone: Mutex::default(), turn: Mutex::default() }
    }

    /// Deletes once more what has come back, as a line does that was just added, where the text without it may be an outdated one (docs/checkouts.md).
    /// Gives the tokens of these tasks.
    pub(super) fn delete_again(&self, plan: &str) -> io::Result<Vec<String>> {
        let _turn = self.turn();
        let path = self.root.join(plan);
        let mut text = std::fs::read_to_string(&path)?;
        let gone = self.gone.lock();
        let back: Vec<String> = text::tokens(&text)
            .into_iter()
            .map(str::to_owned)
            .filter(|token| gone.contains(&(plan.to_owned(), token.clone())))
            .collect();
        for token in &back {
            text = text::take(&text, token).map_or(text, |(left, _)| left);
        }
        if !back.is_empty() {
            write(&path, &text, Way::Rename)?;
        }
        Ok(back)
    }

    pub(super) fn turn(&self) -> MutexGuard<'_, ()> {
        self.turn.lock()
    }
}

/// How a program saves a file.
#[derive(Clone, Copy)]
enum Way {
    /// Writes over it.
    Over,
    /// Writes over it in parts, with pauses.
    InParts,
    /// Writes another file, and gives it the name of this one.
    Rename,
    /// The same, and the file keeps the time that it had, as after `cp -p` or `rsync -t`.
    OldTime,
    /// Adds to its end; the text is only what is added.
    Append,
}

/// What a save does to tasks, by their tokens.
#[derive(Clone, Copy, Default)]
struct Edit<'a> {
    adds: &'a [String],
    removes: &'a [String],
    rewords: &'a [String],
}

/// See the module.
pub(super) struct Editor {
    pub(super) worker: Worker,
    pub(super) number: usize,
    pub(super) place: Arc<Place>,
    pub(super) plans: Arc<[String]>,
    /// The number of the next token.
    pub(super) tokens: Arc<AtomicU64>,
    /// The tasks that this editor has written, with the number of their plan.
    pub(super) own: Vec<(usize, String)>,
    pub(super) saves: u64,
    /// How this editor has signed each plan last.
    pub(super) signed: Vec<Option<String>>,
}

impl Editor {
    /// Does one thing as people do it.
    pub(super) fn step(&mut self) {
        let plan = self.worker.random.random_range(0..self.plans.len());
        let chosen = self.worker.random.random_range(0..12);
        match (self.place.has_git, chosen) {
            (_, 0..3) => self.add(plan, 1),
            (_, 3) => self.add(plan, 5),
            (_, 4) => self.append(plan),
            (_, 5) => self.reword(false),
            (_, 6) => self.reword(true),
            (false, 7) => self.remove(),
            (false, 8 | 9) => self.cut_and_paste(plan),
            (false, 10) => self.put_elsewhere(),
            (false, _) => self.format(plan),
            // Where git and an editor both take lines away and bring them back, a task may be lost: docs/checkouts.md says so. So here
            // editors only add and change.
            (true, 7..9) => self.with_git(git::commit),
            (true, 9 | 10) => self.with_git(|root| {
                self.worker.note("git", json!({ "checkout": self.place.name }), None);
                git::stash(root, pause);
            }),
            (true, _) => self.with_git(|root| git::switch(root, pause)),
        }
    }

    fn with_git(&self, work: impl FnOnce(&Path)) {
        let _turn = self.place.turn();
        work(&self.place.root);
    }

    fn add(&mut self, plan: usize, count: usize) {
        let place = Arc::clone(&self.place);
        let _turn = place.turn();
        let Some(mut text) = self.read(plan) else { return };
        let tokens: Vec<String> = (0..count).map(|_| self.new_token()).collect();
        for token in &tokens {
            let line = text::task(token, self.choice());
            text = text::insert(&text, &line, self.choice());
        }
        self.save(plan, &text, Edit { adds: &tokens, ..Edit::default() });
        self.own.extend(tokens.into_iter().map(|token| (plan, token)));
    }

    /// `echo "- [ ] task" >> tasks.md`
    fn append(&mut self, plan: usize) {
        let place = Arc::clone(&self.place);
        let _turn = place.turn();
        if self.read(plan).is_none() {
            // Nobody adds a line to a plan that has just vanished.
            return;
        }
        let token = self.new_token();
        let line = text::task(&token, self.choice());
        self.write(plan, &line, Way::Append, Edit { adds: std::slice::from_ref(&token), ..Edit::default() });
        self.own.push((plan, token));
    }

    fn reword(&mut self, is_every_word: bool) {
        let place = Arc::clone(&self.place);
        let _turn = place.turn();
        let Some((plan, token)) = self.any().map(|at| self.own[at].clone()) else { return };
        let choice = self.choice();
        let edit = if is_every_word { text::rewrite } else { text::reword };
        if let Some(text) = self.read(plan).and_then(|text| edit(&text, &token, choice)) {
            if is_every_word {
                self.worker.note("rewritten", json!(token), None);
            }
            self.save(plan, &text, Edit { rewords: &[token], ..Edit::default() });
        }
    }

    fn remove(&mut self) {
        let place = Arc::clone(&self.place);
        let _turn = place.turn();
        let Some(at) = self.any() else { return };
        let (plan, token) = self.own[at].clone();
        if let Some((text, _)) = self.read(plan).and_then(|text| text::take(&text, &token)) {
            self.own.swap_remove(at);
            self.save(plan, &text, Edit { removes: &[token], ..Edit::default() });
        }
    }

    /// Cuts a task, saves, and pastes it a moment later, maybe into another plan.
    fn cut_and_paste(&mut self, to: usize) {
        let place = Arc::clone(&self.place);
        let turn = place.turn();
        let Some(at) = self.any() else { return };
        let (from, token) = self.own[at].clone();
        let Some((text, line)) = self.read(from).and_then(|text| text::take(&text, &token)) else { return };
        self.own.swap_remove(at);
        self.save(from, &text, Edit { removes: std::slice::from_ref(&token), ..Edit::default() });
        drop(turn);
        for _ in 0..LOOKS {
            pause();
            let _turn = place.turn();
            // A save that crosses one of the cluster's leaves the line there for a moment: whoever wants to paste it waits until it is gone.
            let is_gone = self.read(from).is_some_and(|text| !text::tokens(&text).contains(token.as_str()));
            if let Some(text) = self.read(to).filter(|_| is_gone) {
                let text = text::insert(&text, &line, self.choice());
                self.save(to, &text, Edit { adds: std::slice::from_ref(&token), ..Edit::default() });
                self.own.push((to, token));
                return;
            }
        }
    }

    fn put_elsewhere(&mut self) {
        let place = Arc::clone(&self.place);
        let _turn = place.turn();
        let Some((plan, token)) = self.any().map(|at| self.own[at].clone()) else { return };
        let choice = self.choice();
        if let Some((text, line)) = self.read(plan).and_then(|text| text::take(&text, &token)) {
            self.save(plan, &text::insert(&text, &line, choice), Edit::default());
        }
    }

    fn format(&mut self, plan: usize) {
        let place = Arc::clone(&self.place);
        let _turn = place.turn();
        let Some(text) = self.read(plan) else { return };
        // Somebody else left it untidy.
        let untidy =
            if self.worker.random.random() { text::insert(&text, "\n", self.choice()) } else { text::format(&text) };
        self.save(plan, &untidy, Edit::default());
    }

    fn any(&mut self) -> Option<usize> {
        (!self.own.is_empty()).then(|| self.worker.random.random_range(0..self.own.len()))
    }

    fn choice(&mut self) -> usize {
        self.worker.random.random_range(0..1_000)
    }

    fn new_token(&self) -> String {
        text::token(self.tokens.fetch_add(1, Ordering::Relaxed))
    }

    /// The text of a plan, once this editor's last save stands in it.
    fn read(&self, plan: usize) -> Option<String> {
        for _ in 0..LOOKS {
            let text = self.read_any(plan)?;
            if self.signed[plan].as_ref().is_none_or(|signed| text.contains(signed)) {
                return Some(text);
            }
            pause();
        }
        None
    }

    /// The text of a plan. One that isn't whole is noted.
    fn read_any(&self, plan: usize) -> Option<String> {
        let path = self.place.root.join(&self.plans[plan]);
        let mut read = None;
        for _ in 0..READS {
            let text = std::fs::read_to_string(&path);
            if !text.as_ref().is_ok_and(|text| text::is_whole(text)) {
                let seen = text.map_or_else(|error| error.to_string(), |text| format!("{} bytes: {text}", text.len()));
                let value = json!({ "checkout": self.place.name, "file": self.plans[plan], "seen": seen });
                self.worker.note("torn", value, None);
                if self.place.has_git {
                    git::unlock(&self.place.root);
                }
                return None;
            }
            read = text.ok();
        }
        read
    }

    /// Saves a text that was made from what was read, in one of the ways that programs have.
    fn save(&mut self, plan: usize, text: &str, edit: Edit<'_>) {
        self.saves += 1;
        let (signed, signature) = text::sign(text, self.number, self.saves);
        self.signed[plan] = Some(signature);
        let ways = [Way::Over, Way::InParts, Way::Rename, Way::OldTime];
        let way = ways[self.worker.random.random_range(0..ways.len())];
        self.write(plan, &signed, way, edit);
    }

    fn write(&mut self, plan: usize, text: &str, way: Way, Edit { adds, removes, rewords }: Edit<'_>) {
        let (checkout, file) = (&self.place.name, &self.plans[plan]);
        let line_of = |token: &String| Some((token.clone(), json!(text::take(text, token)?.1.trim_end())));
        let lines: Map<String, Value> = rewords.iter().filter_map(line_of).collect();
        let asked = json!({ "checkout": checkout, "file": file, "adds": adds, "removes": removes, "lines": lines });
        self.worker.invoke("save", asked.clone());
        let path = self.place.root.join(&self.plans[plan]);
        let mut saved = write(&path, text, way);
        for _ in 0..SAVES_MAX {
            if saved.is_ok() {
                break;
            }
            pause();
            saved = write(&path, text, way);
        }
        {
            let mut gone = self.place.gone.lock();
            for token in adds {
                gone.remove(&(file.clone(), token.clone()));
            }
            gone.extend(removes.iter().map(|token| (file.clone(), token.clone())));
        }
        let answer = match saved {
            Ok(()) => Ok(Done { value: asked.clone(), revision: None }),
            Err(error) => Err(Failure::Unknown(error.to_string())),
        };
        self.worker.end(asked, answer);
    }
}

/// What a save looks like to the system. It ends once it is on the disk, so that no power cut takes it back.
fn write(path: &Path, text: &str, way: Way) -> io::Result<()> {
    match way {
        Way::Over => {
            let mut file = File::create(path)?;
            file.write_all(text.as_bytes())?;
            file.sync_all()
        }
        Way::InParts => {
            let mut file = File::create(path)?;
            for part in text.as_bytes().chunks((text.len() / 3).max(1)) {
                file.write_all(part)?;
                file.flush()?;
                // A slow program: there is no cause to wait for.
                std::thread::sleep(Duration::from_millis(5));
            }
            file.sync_all()
        }
        Way::Rename | Way::OldTime => {
            let beside = path.with_extension("md~");
            let mut file = File::create(&beside)?;
            file.write_all(text.as_bytes())?;
            if matches!(way, Way::OldTime) {
                file.set_modified(std::fs::metadata(path)?.modified()?)?;
            }
            file.sync_all()?;
            std::fs::rename(&beside, path)?;
            path.parent().map_or(Ok(()), |folder| File::open(folder)?.sync_all())
        }
        Way::Append => {
            let mut file = OpenOptions::new().append(true).open(path)?;
            file.write_all(text.as_bytes())?;
            file.sync_all()
        }
    }
}

/// The pace of a person.
fn pause() {
    // No cause is waited for: the next step comes before, while or after the others see the last one.
    std::thread::sleep(Duration::from_millis(100));
}

/// The value of a `seen` entry.
pub(super) fn seen(checkout: &str, file: &str, text: &str, conflicts: &[String]) -> Value {
    json!({
        "checkout": checkout,
        "file": file,
        "digest": text::digest(text),
        "tokens": text::tokens(text),
        "lines": text.lines().filter(|line| !text::tokens(line).is_empty()).collect::<Vec<_>>(),
        "twice": text::repeated(text),
        "conflicts": conflicts,
    })
}
