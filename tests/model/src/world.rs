//! The history in memory, the checkouts that see it, and what happens to them in a schedule.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::Instant;
use zyflow_checkout::ClusterError;
use zyflow_checkout::WritePolicy;
use zyflow_checkout::new_block;
use zyflow_checkout::sync::Event;
use zyflow_checkout::sync::{Request, Response};
use zyflow_checkout::testing::{Node, cluster};
use zyflow_machine::command::Body;
use zyflow_machine::id::{RecordId, RequestId, SessionId};
use zyflow_machine::outcome::Outcome;
use zyflow_spec::parse;

use super::book::Book;
use super::copy::Copy;
use super::faults::Plant;
use super::script::{Action, Schedule, Style, Verb};
use super::site::{ModelClock, Site};
use super::{IS_TOLD, PATH, PAUSE_MAX, run, trace, writers};

/// So far a look may lie ahead that one step waits for.
const STEP_MAX: Duration = Duration::from_secs(1);

/// Steps without anything to do after which a save is in the cluster.
const HEARD: usize = 3;

/// Everything.
pub(super) struct World {
    pub(super) book: Rc<RefCell<Book>>,
    begin: Instant,
    pub(super) clock: Rc<Cell<Duration>>,
    pub(super) project: RecordId,
    pub(super) copies: Vec<Copy<Node>>,
    pub(super) proposals: usize,
}

fn created(outcome: &Outcome) -> &[RecordId] {
    match outcome {
        Outcome::Accepted { created, .. } => created,
        other => panic!("not accepted: {other:?}"),
    }
}

impl World {
    pub(super) fn new(schedule: &Schedule, plant: Option<Plant>) -> Self {
        let nodes = cluster(schedule.copies);
        let (book, text) = Book::new(schedule, plant);
        let body = Body::CreateProject { name: "p".to_owned(), files: vec![PATH.to_owned()] };
        let project = created(&nodes[0].ledger().apply(None, body, "t"))[0];
        let blocks = parse(&text).blocks.iter().map(new_block).collect();
        let body = Body::CreateChange { project, path: PATH.to_owned(), blocks, ops: Vec::new() };
        created(&nodes[0].ledger().apply(None, body, "t"));
        let (book, clock) = (Rc::new(RefCell::new(book)), Rc::new(Cell::new(Duration::ZERO)));
        // Files with changes that aren't committed are left to their people then, and everybody commits in the evening.
        let is_clean = schedule.style == Style::Day && schedule.noise.is_multiple_of(2);
        let policy = if is_clean { WritePolicy::Clean } else { WritePolicy::Always };
        let begin = Instant::now();
        let copy = |(at, node): (usize, Arc<Node>)| {
            node.catch_up();
            node.lag(true);
            let habit = writers::encoding(schedule.noise >> (8 * at));
            let site = Rc::new(RefCell::new(Site::new(at, &book, &clock, &text, habit)));
            let mut copy = Copy::new(site, node, ModelClock { begin, passed: Rc::clone(&clock) }, policy);
            copy.start();
            copy
        };
        let copies = nodes.into_iter().enumerate().map(copy).collect();
        Self { book, begin, clock, project, copies, proposals: 0 }
    }

    pub(super) fn now(&self) -> Instant {
        self.begin + self.clock.get()
    }

    pub(super) fn act(&mut self, action: &Action) {
        trace(|| format!("> {action}"));
        self.act_of(action.copy % self.copies.len(), action.verb);
    }

    pub(super) fn act_of(&mut self, at: usize, verb: Verb) {
        let copy = &mut self.copies[at];
        match verb {
            Verb::Step => self.step(at),
            Verb::Deliver => {
                copy.node.lag(false);
                copy.node.lag(true);
                copy.applied = copy.node.ledger().revision();
                copy.with_syncer(|syncer, now| syncer.apply(Event::Applied, now));
            }
            Verb::LoseAnswer => {
                if let Some((purpose, _)) = copy.answers.pop_front() {
                    let result = Err(ClusterError::Unavailable("no quorum".to_owned()));
                    copy.land(Response { purpose, result });
                }
            }
            Verb::Late => {
                if let Some((request, body)) = copy.got.last().cloned() {
                    let request = (self.book.borrow().plant != Some(Plant::NoNumbers)).then_some(request);
                    copy.node.ledger().apply(request, body, "network");
                }
            }
            Verb::Expire => {
                if let Some(session) = copy.session {
                    let request = RequestId { session, seq: u64::MAX };
                    self.book.borrow_mut().may_stay_cut(at);
                    copy.node.ledger().apply(Some(request), Body::CloseSession, "expiry");
                }
            }
            Verb::Quiet => self.wait(Duration::from_secs(31)),
            Verb::Grace => self.wait(Duration::from_secs(11)),
            Verb::Pause(time) => self.wait(Duration::from_millis(u64::try_from(time).unwrap())),
            Verb::Begin(..) | Verb::End(_) => {
                if copy.site.borrow().is_about_git(verb) {
                    self.hear_all(at);
                }
                self.copies[at].site.borrow_mut().act(verb);
            }
            _ => copy.act(verb),
        }
    }

    /// What was saved last is looked at, and all that is asked about it answered.
    pub(super) fn hear_all(&mut self, at: usize) {
        let mut calm = 0;
        while calm < HEARD {
            let copy = &self.copies[at];
            let is_calm = copy.sent.is_empty() && copy.answers.is_empty() && copy.site.borrow().hints.is_empty();
            calm = if is_calm { calm + 1 } else { 0 };
            self.act_of(at, Verb::Deliver);
            self.step(at);
        }
    }

    /// Time passes. Nobody pauses for so long in the middle of a save.
    pub(super) fn wait(&mut self, time: Duration) {
        if time > PAUSE_MAX {
            for copy in &self.copies {
                copy.site.borrow_mut().go_on();
            }
        }
        self.clock.set(self.clock.get() + time);
    }

    /// One thing happens: an answer arrives, a command reaches the cluster, or all is looked at that is due.
    pub(super) fn step(&mut self, at: usize) {
        let copy = &mut self.copies[at];
        if let Some((purpose, outcome)) = copy.answers.pop_front() {
            trace(|| format!("{at}: answered {outcome:?}"));
            return copy.land(Response { purpose, result: Ok(outcome) });
        }
        if let Some(sent) = copy.sent.pop_front() {
            return self.propose(at, sent);
        }
        let due = copy.next_due();
        let ahead = due.saturating_duration_since(self.now());
        if ahead <= STEP_MAX {
            self.wait(ahead);
        }
        self.copies[at].look();
    }

    /// Whether a step would do more than wait.
    pub(super) fn is_due(&mut self, at: usize) -> bool {
        let now = self.now();
        let copy = &mut self.copies[at];
        !copy.site.borrow().hints.is_empty() || copy.next_due() <= now + STEP_MAX
    }

    /// All that tells this state from others, but for times.
    pub(super) fn state(&mut self) -> String {
        let mut state = String::new();
        for at in 0..self.copies.len() {
            let is_due = self.is_due(at);
            let copy = &mut self.copies[at];
            let files = copy.syncer.as_mut().unwrap().status().files;
            let states: Vec<_> = files.iter().map(|file| (&file.state, file.revision)).collect();
            let sent: Vec<_> = copy.sent.iter().map(|sent| (sent.id, &sent.body)).collect();
            let answers: Vec<_> = copy.answers.iter().map(|(_, outcome)| outcome).collect();
            let site = copy.site.borrow();
            let files = (site.bytes(), site.stored(), &site.buffer, site.keep.len(), &site.crossing, site.hints.len());
            state +=
                &format!("{is_due} {states:?} {sent:?} {answers:?} {files:?} {:?} {:?}\n", copy.applied, copy.session);
        }
        let ledger = self.copies[0].node.ledger();
        state + &format!("{:?} {:?}", ledger.paths(self.project, ledger.revision()), ledger.revision())
    }

    /// A command reaches the cluster.
    fn propose(&mut self, at: usize, sent: Request) {
        let copy = &mut self.copies[at];
        let Request { id: request, body, purpose, .. } = sent;
        trace(|| format!("{at}: proposes {body:#?}"));
        let is_session = body == Body::OpenSession;
        copy.got.extend(request.map(|request| (request, body.clone())));
        let outcome = copy.node.ledger().apply(request, body, "writer");
        if let (true, Outcome::Accepted { created, .. }) = (is_session, &outcome) {
            copy.session = Some(SessionId(created[0].0));
        }
        if !is_session {
            self.proposals += 1;
            copy.note_outcome(&outcome);
        }
        copy.answers.push_back((purpose, outcome));
        self.book.borrow_mut().note_cluster(&self.cluster_text().unwrap_or_default());
    }
}

/// Where nobody saves an outdated text, what is deleted stays deleted.
#[test]
fn what_was_deleted_stays_deleted() {
    search_and_tell(run::careful);
}

/// Three people edit one plan at once, each their own tasks, and every task stays what it is.
#[test]
fn a_day_of_work_costs_no_task_its_state() {
    search_and_tell(run::day);
}

fn number_of(name: &str, otherwise: u64) -> u64 {
    std::env::var(name).map_or(otherwise, |number| number.parse().unwrap())
}

/// So many schedules take some seconds in the dev profile.
const SCHEDULES: u64 = 2_000;

/// Failing schedules after which a long run stops.
const ENOUGH: usize = 20;

#[test]
fn random_schedules_break_no_invariant() {
    search_and_tell(run::schedule);
}

fn search_and_tell(schedule: fn(u64) -> Schedule) {
    let count = number_of("ZYFLOW_MODEL_SCHEDULES", SCHEDULES);
    let seed = number_of("ZYFLOW_MODEL_SEED", 1);
    let begin = Instant::now();
    let (failed, tally) = run::search(schedule, seed, count, None, ENOUGH);
    let seconds = begin.elapsed().as_secs_f64();
    eprintln!("{count} schedules from seed {seed} in {seconds:.1} s, {} violations {failed:?}\n{tally}", failed.len());
    let mut told = String::new();
    for seed in &failed {
        let (least, violation) = run::shrink(&schedule(*seed), None);
        if std::env::var_os("ZYFLOW_TRACE").is_some() {
            IS_TOLD.store(true, Ordering::Relaxed);
            run::run(&least, None).unwrap_err();
            IS_TOLD.store(false, Ordering::Relaxed);
        }
        told += &format!("\nseed {seed} breaks {violation}\nthe shortest that does:\n{least}\n");
    }
    assert!(
        failed.is_empty(),
        "{told}\nZYFLOW_TRACE=1 tells each step by step, ZYFLOW_MODEL_SEED=N ZYFLOW_MODEL_SCHEDULES=1 takes one alone"
    );
    assert!(tally.is_within_ceilings(), "an exemption is over its ceiling");
}
