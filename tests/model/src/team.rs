//! People who edit one plan in the checkouts of a simulated cluster. Their machines are in memory; the rules on them are those that are shipped.
//!
//! Whoever simulates the cluster gives each checkout the node that it asks, carries its commands to the log, and brings the answers back.

use std::cell::{Cell, Ref, RefCell};
use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use zyflow_checkout::FileState;
use zyflow_checkout::WritePolicy;
use zyflow_checkout::new_block;
use zyflow_checkout::sync::Event;
use zyflow_checkout::sync::host::Clock as _;
use zyflow_checkout::sync::{Purpose, Response};
use zyflow_checkout::{Cluster, ClusterError};
use zyflow_machine::command::{Body, NewBlock};
use zyflow_machine::id::RequestId;
use zyflow_machine::outcome::Outcome;
use zyflow_machine::record::Conflict;
use zyflow_spec::parse;

use super::book::{Book, first_text, tokens};
use super::copy::Copy;
use super::faults::Plant;
use super::oracle::{check_bytes, check_files, check_tokens};
use super::script::{Action, Edit, EditKind, Schedule, Style, Verb};
use super::site::{ModelClock, Site};
use super::{PAUSE_MAX, writers};

/// The project that the plan belongs to.
pub const PROJECT: &str = "p";

/// The plan's path in it.
pub const FILE: &str = super::PATH;

/// Guards of the rules that can be taken away, to see that it is noticed.
const PLANTS: [(&str, Plant); 2] =
    [("stale-against-newest", Plant::StaleAgainstNewest), ("forgetful", Plant::Forgetful)];

/// A command of a checkout that is to be proposed. It is answered once.
pub struct Ask {
    /// Its number; `None` = it has none.
    pub request: Option<RequestId>,
    /// What is asked.
    pub body: Body,
    at: usize,
    run: (u64, u64),
    purpose: Purpose,
}

/// Everybody, and their checkouts; `C` is the cluster as a node shows it.
pub struct Team<C> {
    book: Rc<RefCell<Book>>,
    clock: ModelClock,
    people: Vec<Person<C>>,
    /// Somebody has found an editor still open, and saved what it holds.
    is_last_saved: bool,
}

struct Person<C> {
    site: Rc<RefCell<Site>>,
    /// `None` = nothing runs there.
    copy: Option<Copy<C>>,
    /// How often something was started there.
    starts: u64,
    /// Since when somebody is in the middle of a save.
    midway: Option<Duration>,
    /// Something has happened that the rules haven't looked at.
    is_stirred: bool,
    /// Whether the rules say that all files are in agreement; `None` = they weren't asked since they last looked.
    is_synced: Option<bool>,
}

impl<C: Cluster> Team<C> {
    /// So many checkouts that hold the plan; `noise` decides how it is written. `None` = there is no planted fault of this name.
    #[must_use]
    pub fn new(checkouts: usize, noise: u64, plant: Option<&str>) -> Option<Self> {
        let plant = match plant {
            Some(name) => Some(PLANTS.into_iter().find(|(other, _)| *other == name)?.1),
            None => None,
        };
        let style = match noise % 3 {
            0 => Style::Plain,
            1 => Style::Numbered,
            _ => Style::Mixed,
        };
        let schedule = Schedule { copies: checkouts, style, is_bound: true, noise, actions: Vec::new() };
        let (book, text) = Book::new(&schedule, plant);
        let (book, passed) = (Rc::new(RefCell::new(book)), Rc::new(Cell::new(Duration::ZERO)));
        let person = |at: usize| {
            let site = Site::new(at, &book, &passed, &text, writers::encoding(noise >> (8 * (at % 8))));
            let site = Rc::new(RefCell::new(site));
            Person { site, copy: None, starts: 0, midway: None, is_stirred: false, is_synced: None }
        };
        let people = (0..checkouts).map(person).collect();
        Some(Self { clock: ModelClock { begin: Instant::now(), passed }, people, book, is_last_saved: false })
    }

    /// What the plan holds in the beginning.
    #[must_use]
    pub fn first_blocks(&self) -> Vec<NewBlock> {
        parse(&first_text(self.book.borrow().style).0).blocks.iter().map(new_block).collect()
    }

    /// The rules of a checkout begin to run, on a machine with this node.
    pub fn start(&mut self, at: usize, node: Arc<C>) {
        let person = &mut self.people[at];
        person.starts += 1;
        let copy = Copy::new(Rc::clone(&person.site), node, self.clock.clone(), WritePolicy::Always);
        person.copy.insert(copy).start();
        person.is_stirred = true;
    }

    /// The process of a checkout is gone, with all that isn't stored.
    pub fn stop(&mut self, at: usize) {
        self.people[at].copy = None;
        self.people[at].is_synced = None;
    }

    /// What a checkout's file holds; `None` = there is no file.
    #[must_use]
    pub fn bytes_at(&self, at: usize) -> Option<Vec<u8>> {
        self.people[at].site.borrow().bytes().map(<[u8]>::to_vec)
    }

    /// The words in a checkout's file, in order; `None` = there is no file.
    #[must_use]
    pub fn words_at(&self, at: usize) -> Option<Vec<u64>> {
        let text = self.people[at].site.borrow().text()?;
        Some(tokens(&text).collect())
    }

    /// Whether the rules of a checkout run.
    #[must_use]
    pub fn is_running(&self, at: usize) -> bool {
        self.people[at].copy.is_some()
    }

    /// Somebody does something at a checkout: `save add 3`, as in a schedule.
    ///
    /// # Errors
    /// Where nobody can do that.
    pub fn act(&mut self, at: usize, what: &str) -> Result<(), String> {
        let verb = format!("{at} {what}").parse::<Action>()?.verb;
        let person = &mut self.people[at];
        match &mut person.copy {
            Some(copy) => copy.act(verb),
            None if verb.is_of_people() => person.site.borrow_mut().act(verb),
            None => {}
        }
        person.is_stirred = true;
        Ok(())
    }

    /// The rules of a checkout do what is due, `now` after the beginning. What they ask is to be proposed.
    pub fn step(&mut self, at: usize, now: Duration) -> Vec<Ask> {
        self.clock.passed.set(self.clock.passed.get().max(now));
        let person = &mut self.people[at];
        let is_midway = person.site.borrow().is_midway();
        let since = *person.midway.get_or_insert(now);
        if !is_midway || now > since + PAUSE_MAX / 2 {
            person.midway = None;
            person.site.borrow_mut().go_on();
        }
        let Some(copy) = &mut person.copy else { return Vec::new() };
        let applied = *copy.node.applied().borrow();
        if applied != copy.applied {
            copy.applied = applied;
            let text = text_of(&*copy.node).unwrap_or_default();
            self.book.borrow_mut().note_cluster(&text);
            copy.with_syncer(|syncer, now| syncer.apply(Event::Applied, now));
            person.is_stirred = true;
        }
        let is_hinted = !copy.site.borrow().hints.is_empty();
        if person.is_stirred || is_hinted || copy.next_due() <= self.clock.now() {
            // Git goes on with each look, and its last part is seen by the next one.
            person.is_stirred = copy.site.borrow().is_git_at_work();
            copy.look();
            person.is_synced = None;
        }
        let run = (person.starts, copy.starts);
        let ask = |sent: zyflow_checkout::sync::Request| {
            let zyflow_checkout::sync::Request { id: request, body, purpose, .. } = sent;
            Ask { request, body, at, run, purpose }
        };
        copy.sent.drain(..).map(ask).collect()
    }

    /// What became of a command; `None` = nobody knows.
    pub fn answer(&mut self, ask: Ask, outcome: Option<Outcome>) {
        let person = &mut self.people[ask.at];
        let Some(copy) = person.copy.as_mut().filter(|copy| ask.run == (person.starts, copy.starts)) else { return };
        if let (Some(outcome), false) = (&outcome, ask.body == Body::OpenSession) {
            copy.note_outcome(outcome);
        }
        let result = outcome.ok_or_else(|| ClusterError::Unavailable("no quorum".to_owned()));
        copy.land(Response { purpose: ask.purpose, result });
        person.is_stirred = true;
    }

    /// Everybody ends what they have begun, and nothing fails any more.
    pub fn go_home(&mut self) {
        for person in &mut self.people {
            person.site.borrow_mut().go_home();
            if let Some(copy) = &mut person.copy {
                copy.scan();
            }
            person.is_stirred = true;
        }
    }

    /// Whether every checkout runs, and says that it is in agreement with the cluster.
    pub fn is_at_rest(&mut self) -> bool {
        self.people.iter_mut().all(|person| {
            let is_quiet = !person.is_stirred && person.site.borrow().hints.is_empty();
            let is_synced = |copy: &mut Copy<C>| copy.states().iter().all(|state| *state == FileState::Synced);
            is_quiet && *person.is_synced.get_or_insert_with(|| person.copy.as_mut().is_some_and(is_synced))
        })
    }

    /// How every checkout stands, for people.
    pub fn describe(&mut self) -> String {
        let states = self.people.iter_mut().map(|person| person.copy.as_mut().map(Copy::states));
        format!("{:?}", states.collect::<Vec<_>>())
    }

    /// Whether anybody still has something to do: a line to paste, or a question to answer. They do it.
    pub fn is_asked(&mut self) -> bool {
        let text = self.text().unwrap_or_default();
        let mut is_any = false;
        for person in &mut self.people {
            let had_line = person.site.borrow_mut().empty_clipboard();
            let had_question = person.copy.as_mut().is_some_and(|copy| copy.confirm_deletions(&text));
            person.is_stirred |= had_line || had_question;
            is_any |= had_line || had_question;
        }
        is_any || self.save_an_old_text(&text)
    }

    /// Whoever has read the plan longest ago saves it once more. Nobody does anything after that, so what goes by it stays away.
    /// Whether there was anybody.
    fn save_an_old_text(&mut self, text: &str) -> bool {
        // How many words of the text aren't in what they have read.
        let lacks = |person: &Person<C>| {
            let read: BTreeSet<u64> = tokens(&person.site.borrow().buffer).collect();
            tokens(text).filter(|token| !read.contains(token)).count()
        };
        let Some(person) = self.people.iter_mut().max_by_key(|person| lacks(person)) else { return false };
        if std::mem::replace(&mut self.is_last_saved, true) || lacks(person) == 0 {
            return false;
        }
        person.site.borrow_mut().act(Verb::Stale(Edit { kind: EditKind::Add, at: 0 }));
        person.is_stirred = true;
        true
    }

    /// The plan as the cluster has it.
    fn text(&self) -> Option<String> {
        self.people.iter().find_map(|person| text_of(&*person.copy.as_ref()?.node))
    }

    /// All that must hold of texts once everything is at rest. `conflicts`: those that the cluster has.
    ///
    /// # Errors
    /// What is broken.
    pub fn check(&mut self, conflicts: Vec<Conflict>) -> Result<(), String> {
        let text = self.text();
        let told =
            self.people.iter_mut().map(|person| person.copy.as_mut().map(Copy::told_of_kept).unwrap_or_default());
        let told: Vec<_> = told.collect();
        let sites: Vec<Ref<'_, Site>> = self.people.iter().map(|person| person.site.borrow()).collect();
        check_files(&sites, text.as_deref())?;
        check_tokens(&sites, &told, conflicts, text.as_deref().unwrap_or_default())?;
        check_bytes(&mut self.book.borrow_mut(), text.as_deref())
    }

    /// How many words were written, for people.
    #[must_use]
    pub fn words(&self) -> u64 {
        self.book.borrow().tokens()
    }
}

/// The live plan's text; `None` = there is none, or the node can't say.
fn text_of<C: Cluster>(node: &C) -> Option<String> {
    let (project, _) = node.project(PROJECT).ok()??;
    let (_, change, _) = node.paths(project).ok()?.into_iter().find(|(_, _, is_deleted)| !is_deleted)?;
    let document = node.document(change, None).ok()??;
    Some(document.blocks.iter().map(|known| known.block.print()).collect())
}
