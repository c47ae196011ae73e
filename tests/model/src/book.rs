//! What the model knows of every word that was written: who wrote it, who took it away, what the cluster has accepted.
//!
//! Each line has a token, `t7`, that stands nowhere else.

use std::collections::{BTreeMap, BTreeSet};

use super::Plant;
use super::exemptions::{Exemption, Tally};
use super::script::{Schedule, Style};

const WORDS: [&str; 24] = [
    "log", "cut", "power", "read", "back", "vote", "fsync", "check", "merge", "diff", "node", "key", "seal", "open",
    "queue", "batch", "snapshot", "rollback", "index", "leader", "replay", "bench", "watch", "swap",
];

/// Tasks of which no two share a word that says much.
const TITLES: [&str; 12] = [
    "sew the torn door",
    "buy twenty steel pegs",
    "wash a muddy floor",
    "oil both rusty hinges",
    "call our insurance company",
    "paint every garden fence",
    "order fresh cooking gas",
    "sharpen that kitchen knife",
    "pack warm winter clothes",
    "charge all camera batteries",
    "print the hiking maps",
    "book seats for friday",
];

/// Which of the two writers of a checkout.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Hand {
    /// Saves by renaming a new file into place.
    Saver,
    /// Holds a file open and writes into it.
    Holder,
}

/// A commit of the one project that all repositories of the model are clones of.
#[derive(Clone, Debug)]
pub(super) struct Commit {
    pub(super) parents: Vec<usize>,
    /// The file's text.
    pub(super) text: Option<String>,
}

/// What is known of all tokens, and the commits that anybody has made.
pub(super) struct Book {
    pub(super) style: Style,
    pub(super) plant: Option<Plant>,
    /// How many checkouts there are.
    pub(super) copies: u64,
    /// All checkouts were in agreement before anything happened.
    pub(super) is_bound: bool,
    pub(super) first_tokens: u64,
    /// For each later token the checkout whose writer made it.
    pub(super) owners: Vec<(usize, Hand)>,
    /// Lines that a writer has cut and pasted are that writer's as well.
    pub(super) handled: BTreeSet<(usize, u64)>,
    /// Tokens that somebody who had seen them took away.
    pub(super) deleted: BTreeSet<u64>,
    /// Tokens whose lines somebody changed.
    pub(super) touched: BTreeSet<u64>,
    /// Tokens that the cluster has or had.
    pub(super) accepted: BTreeSet<u64>,
    /// Those of them that it has lacked after a writer deleted them.
    pub(super) withdrawn: BTreeSet<u64>,
    /// Tokens that may be missing at the end, and why.
    pub(super) losable: BTreeMap<u64, Exemption>,
    /// Tokens that may be there twice, and why.
    pub(super) repeatable: BTreeMap<u64, Exemption>,
    pub(super) tally: Tally,
    pub(super) commits: Vec<Commit>,
    /// What the branch is in the place that all push to.
    pub(super) hub: usize,
}

impl Book {
    pub(super) fn new(schedule: &Schedule, plant: Option<Plant>) -> (Self, String) {
        let &Schedule { copies, style, is_bound, .. } = schedule;
        let (text, first_tokens) = first_text(style);
        let book = Self {
            style,
            plant,
            copies: u64::try_from(copies).unwrap(),
            is_bound,
            first_tokens,
            owners: Vec::new(),
            handled: BTreeSet::new(),
            deleted: BTreeSet::new(),
            touched: BTreeSet::new(),
            accepted: (0..first_tokens).collect(),
            withdrawn: BTreeSet::new(),
            losable: BTreeMap::new(),
            repeatable: BTreeMap::new(),
            tally: Tally::default(),
            commits: vec![Commit { parents: Vec::new(), text: Some(text.clone()) }],
            hub: 0,
        };
        (book, text)
    }

    /// A new token.
    pub(super) fn token(&mut self, by: (usize, Hand)) -> u64 {
        self.owners.push(by);
        self.tokens() - 1
    }

    /// Records the cluster's text.
    pub(super) fn note_cluster(&mut self, text: &str) {
        let present = tokens(text).collect();
        self.withdrawn.extend(self.accepted.difference(&present).filter(|token| self.deleted.contains(token)));
        self.accepted.extend(present);
    }

    /// How many tokens there are.
    pub(super) fn tokens(&self) -> u64 {
        self.first_tokens + u64::try_from(self.owners.len()).unwrap()
    }

    pub(super) fn owner(&self, token: u64) -> Option<(usize, Hand)> {
        let nth = token.checked_sub(self.first_tokens)?;
        self.owners.get(usize::try_from(nth).unwrap()).copied()
    }

    /// Whether somebody here may change a line, where each has their own: one of those that stood there in the beginning, as what is new may be
    /// missing in a text that was shown here before, and then it isn't known whether it was deleted.
    pub(super) fn is_for(&self, at: usize, line: &str) -> bool {
        let copies = self.copies;
        tokens(line).any(|token| token < self.first_tokens && token % copies == u64::try_from(at).unwrap())
    }

    /// Whether a line was made, cut or pasted at this checkout.
    pub(super) fn is_own(&self, at: usize, token: u64) -> bool {
        self.handled.contains(&(at, token)) || self.owner(token).is_some_and(|owner| owner.0 == at)
    }

    /// Lines that were cut or pasted at this checkout may stay cut: what became of that isn't known there, or git has undone it.
    pub(super) fn may_stay_cut(&mut self, at: usize) {
        let cut = self.handled.iter().filter(|(by, _)| *by == at);
        self.losable.extend(cut.map(|(_, token)| (*token, Exemption::LostPaste)));
    }

    pub(super) fn may_lose(&mut self, reason: Exemption, tokens: impl IntoIterator<Item = u64>) {
        self.losable.extend(tokens.into_iter().map(|token| (token, reason)));
    }

    pub(super) fn may_repeat(&mut self, reason: Exemption, tokens: impl IntoIterator<Item = u64>) {
        self.repeatable.extend(tokens.into_iter().map(|token| (token, reason)));
    }

    /// Whether a writer deleted the token, or it may be lost.
    pub(super) fn was_removed(&self, token: u64) -> bool {
        self.deleted.contains(&token) || self.losable.contains_key(&token)
    }

    /// Whoever overwrites what nobody has looked at yet loses it by their own act.
    pub(super) fn overwritten(&mut self, old: &str, new: &str) {
        let kept: BTreeSet<u64> = tokens(new).collect();
        let gone = tokens(old).filter(|token| !kept.contains(token) && !self.accepted.contains(token));
        self.losable.extend(gone.map(|token| (token, Exemption::LostBeforeSync)));
    }

    /// All that a commit comes from, itself too.
    pub(super) fn ancestors(&self, commit: usize) -> BTreeSet<usize> {
        let (mut found, mut pending) = (BTreeSet::new(), vec![commit]);
        while let Some(commit) = pending.pop() {
            if found.insert(commit) {
                pending.extend(&self.commits[commit].parents);
            }
        }
        found
    }

    /// The newest commit that both come from.
    pub(super) fn common(&self, one: usize, other: usize) -> Option<usize> {
        self.ancestors(one).intersection(&self.ancestors(other)).max().copied()
    }
}

/// A task with its token.
pub(super) fn line(token: u64, number: usize, style: Style) -> String {
    if style == Style::Alike {
        return format!("- [ ] make t{token} work in the new way that was agreed on\n");
    }
    if style == Style::Day {
        return format!("- [ ] 1.{number} t{token} {}\n", TITLES[usize::try_from(token).unwrap() % TITLES.len()]);
    }
    let words = words(token);
    match style {
        Style::Numbered => format!("- [ ] 1.{number} t{token} {words}\n"),
        Style::Plain | Style::Mixed | Style::Alike | Style::Day | Style::Careful => format!("- [ ] t{token} {words}\n"),
    }
}

/// Five words that say little.
pub(super) fn words(choice: u64) -> String {
    let words = [choice * 7 + 1, choice * 11 + 5, choice * 13 + 2, choice * 17 + 3, choice * 5 + 11];
    let count = u64::try_from(WORDS.len()).unwrap();
    words.map(|word| WORDS[usize::try_from(word % count).unwrap()]).join(" ")
}

/// The line in which a person says how often they have saved, without the number.
pub(super) fn signature(at: usize) -> String {
    format!("- [ ] {}: number ", TITLES[at % TITLES.len()])
}

/// The document that everybody starts from, and how many tokens are in it.
pub(super) fn first_text(style: Style) -> (String, u64) {
    let tasks = |range: std::ops::Range<u64>| -> String {
        range.zip(1..).map(|(token, number)| line(token, number, style)).collect()
    };
    match style {
        Style::Plain | Style::Alike | Style::Numbered => (tasks(0..4), 4),
        Style::Day => (format!("# Plan\n\n{}", tasks(0..12)), 12),
        Style::Careful => {
            let signatures = (0..3).map(|at| format!("{}0\n", signature(at)));
            (tasks(0..12) + &signatures.collect::<String>(), 12)
        }
        Style::Mixed => {
            let text = format!(
                "# Work of t0 on the log\n\nSome prose t1, with `code`  and two spaces.\n\n## t2 First\n{}<!-- t5 is left -->\n\
                 ```text\ncode of t6 within a fence\n```\n* [~] t7 an odd mark and a\ttab\n\n## t8 Second\n\n{}",
                tasks(3..5),
                tasks(9..11),
            );
            (text, 11)
        }
    }
}

/// The tokens of a text.
pub(super) fn tokens(text: &str) -> impl Iterator<Item = u64> {
    text.split(|c: char| !c.is_ascii_alphanumeric()).filter_map(|word| {
        let number = word.strip_prefix('t')?;
        number.bytes().all(|byte| byte.is_ascii_digit()).then(|| number.parse().ok())?
    })
}

/// How often each token stands in a text.
pub(super) fn times(text: &str) -> BTreeMap<u64, usize> {
    let mut times = BTreeMap::new();
    for token in tokens(text) {
        *times.entry(token).or_default() += 1;
    }
    times
}
