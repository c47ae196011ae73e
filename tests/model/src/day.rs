//! A day of work: three people who edit one plan at once, each their own tasks, in the ways that lose tasks elsewhere. They cut and paste, undo, move,
//! comment out, let a formatter write boxes in its way for a while, commit, pull, push and stash.
//!
//! In the evening every task has to be there once, as the task that it was in the morning.

use super::book::tokens;
use super::script::{Edit, EditKind, Verb, Work};
use super::site::Site;

/// What somebody has begun.
#[derive(Clone, Debug)]
pub(super) enum Doing {
    /// A line was cut out, to be pasted.
    Moving(String),
    /// A line was deleted, and that is to be undone.
    Undoing(String),
    /// A line is written in another way for a while: hidden in a comment, or with an escaped box.
    Hiding { line: String, hidden: String },
    /// Changes lie in a stash.
    Stashing,
}

impl Site {
    /// Somebody begins with something, or ends what they had begun before.
    pub(super) fn begin(&mut self, work: Work, at: usize) {
        if self.doing.is_some() {
            return self.end(at);
        }
        self.take_time();
        let copies = self.book.borrow().copies;
        let first = self.book.borrow().first_tokens;
        let own: Vec<u64> = (0..first).filter(|token| *token % copies == u64::try_from(self.at).unwrap()).collect();
        let text = self.text().unwrap_or_default();
        let is_own = |line: &&str| line.starts_with("- [") && tokens(line).any(|token| token == own[at % own.len()]);
        let line = text.split_inclusive('\n').find(is_own).map(str::to_owned);
        match (work, line) {
            (Work::Commit, _) => self.git_act(Verb::Commit),
            (Work::Pull, _) => {
                self.git_act(Verb::Commit);
                self.git_act(Verb::Merge(at));
                self.git_act(Verb::Push);
            }
            (Work::Stash, _) => {
                self.git_act(Verb::Stash);
                self.doing = Some(Doing::Stashing);
            }
            (_, None) => {}
            (Work::Cut, Some(line)) => {
                self.type_in(&text.replacen(&line, "", 1));
                self.doing = Some(Doing::Moving(line));
            }
            (Work::Undo, Some(line)) => {
                self.type_in(&text.replacen(&line, "", 1));
                self.doing = Some(Doing::Undoing(text));
            }
            (Work::Move, Some(line)) => self.paste_line(&text.replacen(&line, "", 1), line, at),
            (Work::Hide, Some(line)) => self.hide(&text, format!("<!--\n{line}-->\n"), line),
            (Work::Format, Some(line)) => self.hide(&text, line.replacen("- [", "- \\[", 1), line),
        }
    }

    /// Whether git is at work then. People go from their editor to a shell for that, and by then the last save has arrived.
    pub(super) fn is_about_git(&self, verb: Verb) -> bool {
        match (&self.doing, verb) {
            _ if self.is_in_a_hurry => false,
            (Some(Doing::Stashing), _) | (None, Verb::Begin(Work::Commit | Work::Pull | Work::Stash, _)) => true,
            (Some(_) | None, _) => false,
        }
    }

    /// Ends what was begun.
    pub(super) fn end(&mut self, at: usize) {
        self.take_time();
        let text = self.text().unwrap_or_default();
        match self.doing.take() {
            None => {}
            Some(Doing::Moving(line)) if tokens(&line).any(|token| tokens(&text).any(|there| there == token)) => {}
            Some(Doing::Moving(line)) => self.paste_line(&text, line, at),
            Some(Doing::Undoing(text)) => self.type_in(&text),
            Some(Doing::Hiding { line, hidden }) => self.type_in(&text.replacen(&hidden, &line, 1)),
            Some(Doing::Stashing) => {
                self.git_act(Verb::Pop);
                self.take_stash();
            }
        }
    }

    fn hide(&mut self, text: &str, hidden: String, line: String) {
        self.type_in(&text.replacen(&line, &hidden, 1));
        self.doing = Some(Doing::Hiding { line, hidden });
    }

    /// An editor that writes into the file and closes it.
    pub(super) fn type_in(&mut self, text: &str) {
        let bytes = self.encoded(text);
        if let Some(inode) = self.inode() {
            super::trace(|| format!("{}: saves\n{text}", self.at));
            self.write(inode, bytes);
            self.hint_about(inode, true);
        }
    }

    /// Nobody puts a task into what somebody has just commented out.
    fn paste_line(&mut self, text: &str, line: String, at: usize) {
        let mut lines: Vec<&str> = text.split_inclusive('\n').collect();
        let is_open = |at: &usize| {
            let before = lines[..*at].concat();
            before.matches("<!--").count() == before.matches("-->").count()
        };
        let places: Vec<usize> = (2.min(lines.len())..=lines.len()).filter(is_open).collect();
        lines.insert(places[at / 3 % places.len()], &line);
        self.type_in(&lines.concat());
    }
}

/// What one of these is, for schedules as text.
pub(super) const WORKS: [(&str, Work); 8] = [
    ("cut", Work::Cut),
    ("undo", Work::Undo),
    ("move", Work::Move),
    ("hide", Work::Hide),
    ("format", Work::Format),
    ("commit", Work::Commit),
    ("pull", Work::Pull),
    ("stash", Work::Stash),
];

/// An edit that changes nothing, for whoever only ends a save.
pub(super) const NOTHING: Edit = Edit { kind: EditKind::Nothing, at: 0 };
