//! One checkout of the model: a machine in memory, the rules that run on it, and what flies between them and the cluster.

use std::cell::RefCell;
use std::collections::{BTreeSet, VecDeque};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use zyflow_checkout::Cluster;
use zyflow_checkout::ControlRequests;
use zyflow_checkout::FileState;
use zyflow_checkout::KnownText;
use zyflow_checkout::reconcile::Take;
use zyflow_checkout::sync::host::Clock as _;
use zyflow_checkout::sync::host::Parts;
use zyflow_checkout::sync::{Event, Syncer};
use zyflow_checkout::sync::{Purpose, Request, Response};
use zyflow_checkout::testing::TestSeal;
use zyflow_checkout::watch::Hint;
use zyflow_checkout::{Config, Timing, WritePolicy};
use zyflow_machine::command::Body;
use zyflow_machine::id::{RequestId, Revision, SessionId};
use zyflow_machine::outcome::{Outcome, Reject};

use super::book::tokens;
use super::exemptions::Exemption;
use super::faults::Plant;
use super::git::ModelGit;
use super::script::Verb;
use super::site::{Fall, Model, ModelClock, ROOT, Site};
use super::trace;

/// One checkout, of a cluster that it sees as `C`.
pub(super) struct Copy<C> {
    pub(super) site: Rc<RefCell<Site>>,
    pub(super) node: Arc<C>,
    pub(super) syncer: Option<Syncer<C, Model>>,
    pub(super) control: ControlRequests,
    /// Commands on their way to the cluster.
    pub(super) sent: VecDeque<Request>,
    /// Answers on their way back.
    pub(super) answers: VecDeque<(Purpose, Outcome)>,
    /// Requests that the cluster has got, newest last.
    pub(super) got: Vec<(RequestId, Body)>,
    pub(super) session: Option<SessionId>,
    /// What of the history was delivered here.
    pub(super) applied: Revision,
    /// How often the rules have started.
    pub(super) starts: u64,
    clock: ModelClock,
    policy: WritePolicy,
}

impl<C: Cluster> Copy<C> {
    pub(super) fn new(site: Rc<RefCell<Site>>, node: Arc<C>, clock: ModelClock, policy: WritePolicy) -> Self {
        let (sent, answers, got) = (VecDeque::new(), VecDeque::new(), Vec::new());
        let applied = *node.applied().borrow();
        let (syncer, control, session, starts) = (None, ControlRequests::default(), None, 0);
        Self { site, node, syncer, control, sent, answers, got, session, applied, starts, clock, policy }
    }

    /// Starts the rules with what is stored.
    pub(super) fn start(&mut self) {
        self.syncer = None;
        self.sent.clear();
        self.answers.clear();
        self.session = None;
        self.starts += 1;
        {
            let site = &mut *self.site.borrow_mut();
            if site.git.has_moved() {
                // Who pastes a line so that the file holds what HEAD has looks like git.
                site.book.borrow_mut().may_stay_cut(site.at);
            }
            site.hints.clear();
            site.is_muted = false;
            site.is_overflown = false;
        }
        self.control = ControlRequests { take: Some(Take::Merge), ..ControlRequests::default() };
        let is_hasty = self.is_planted(Plant::HalfIsWhole);
        let timing = if is_hasty {
            let none = Duration::ZERO;
            Timing { quiet: none, quiet_cap: none, emptied_hold: none, writer_hold: none, ..Timing::default() }
        } else {
            Timing::default()
        };
        // The model checks what happens once these holds are over.
        let timing = Timing { hook_hold: Duration::ZERO, stash_hold: Duration::ZERO, ..timing };
        let config = Config {
            root: ROOT.into(),
            project: "p".to_owned(),
            lineage: "lineage".to_owned(),
            terms: zyflow_checkout::Terms::default(),
            state_dir: "/s".into(),
            seal: Arc::new(TestSeal),
            author: "writer".to_owned(),
            convention: None,
            policy: self.policy,
            take: Some(Take::Merge),
            timing,
        };
        let model = Model(Rc::clone(&self.site));
        let parts = Parts {
            host: model.clone(),
            disk: model.clone(),
            store: model,
            git: Some(ModelGit::new(Rc::clone(&self.site))),
            clock: self.clock.clone(),
        };
        let (node, control) = (Arc::clone(&self.node), self.control);
        // It may fail right at the start.
        match catch_unwind(AssertUnwindSafe(|| Syncer::open(config, node, parts, control))) {
            Ok(syncer) => self.syncer = Some(syncer.unwrap()),
            Err(fall) if fall.is::<Fall>() => self.start(),
            Err(panic) => resume_unwind(panic),
        }
    }

    fn is_planted(&self, plant: Plant) -> bool {
        self.site.borrow().book.borrow().plant == Some(plant)
    }

    /// Lets the rules do something. Where their machine fails meanwhile, they start again.
    pub(super) fn with_syncer(&mut self, act: impl FnOnce(&mut Syncer<C, Model>, Instant)) {
        let now = self.clock.now();
        let syncer = self.syncer.as_mut().unwrap();
        match catch_unwind(AssertUnwindSafe(|| act(syncer, now))) {
            Ok(()) => self.sent.extend(syncer.take_outbox()),
            Err(fall) if fall.is::<Fall>() => {
                trace(|| format!("{}: the machine failed", self.site.borrow().at));
                self.start();
            }
            Err(panic) => resume_unwind(panic),
        }
    }

    /// The rules hear what happened, and look at all that is due.
    pub(super) fn look(&mut self) {
        let is_silent = self.is_planted(Plant::SilentOverflow);
        let hints = {
            let mut site = self.site.borrow_mut();
            let is_overflown = std::mem::take(&mut site.is_overflown) && !is_silent;
            let hints = std::mem::take(&mut site.hints);
            if is_overflown { vec![Hint::Rescan] } else { hints }
        };
        let root = |error| panic!("the checkout stopped: {error:?}");
        self.with_syncer(|syncer, now| {
            for hint in hints {
                syncer.apply(Event::Hint(hint), now);
            }
            syncer.step(now).unwrap_or_else(root);
        });
        self.site.borrow_mut().git_goes_on();
    }

    pub(super) fn land(&mut self, response: Response) {
        self.with_syncer(|syncer, now| syncer.apply(Event::Response(Box::new(response)), now));
    }

    /// When there is something to do, if nothing happens before.
    pub(super) fn next_due(&mut self) -> Instant {
        self.syncer.as_mut().unwrap().next_due()
    }

    /// Somebody asks for a look at everything.
    pub(super) fn scan(&mut self) {
        self.site.borrow_mut().is_muted = false;
        self.control.rescans += 1;
        let control = self.control;
        self.with_syncer(|syncer, now| syncer.apply(Event::Control(control), now));
    }

    /// What happens to this checkout alone.
    pub(super) fn act(&mut self, verb: Verb) {
        match verb {
            Verb::Crash => self.start(),
            Verb::Fall(calls) => {
                let mut site = self.site.borrow_mut();
                site.falls_at = Some(site.calls + u64::try_from(calls).unwrap());
            }
            Verb::RestoreState(back) => self.restore_state(back),
            Verb::Mute => self.site.borrow_mut().is_muted = true,
            Verb::Overflow => {
                let mut site = self.site.borrow_mut();
                site.hints.clear();
                site.is_overflown = true;
            }
            Verb::Scan => self.scan(),
            _ => self.site.borrow_mut().act(verb),
        }
    }

    /// A crash, and the next start with an older state that a backup brought.
    fn restore_state(&mut self, back: usize) {
        {
            let mut site = self.site.borrow_mut();
            let Some(index) = site.states.len().checked_sub(1 + back % site.states.len().max(1)) else { return };
            site.store = site.states[index].clone();
            let base = site.record().base().map(KnownText::text).unwrap_or_default();
            let known: BTreeSet<u64> = tokens(&base).collect();
            let book = &mut *site.book.borrow_mut();
            // To the older state a line that was cut and pasted since has moved, and elsewhere it was deleted.
            book.may_stay_cut(site.at);
            book.may_repeat(Exemption::DuplicateOfUnknownOutcome, &book.accepted - &known);
            // What was committed here since may have been written here: an old buffer that lacks it deletes it.
            let committed = book.commits[site.git.head].text.clone().unwrap_or_default();
            book.may_lose(Exemption::LostWithOldState, tokens(&committed).filter(|token| !known.contains(token)));
        }
        self.start();
    }

    /// Notes what the cluster says to a command of a file.
    pub(super) fn note_outcome(&self, outcome: &Outcome) {
        let site = self.site.borrow();
        let record = site.record();
        let text = record.flight.as_ref().and_then(|flight| flight.text.clone()).unwrap_or_default();
        let book = &mut *site.book.borrow_mut();
        match first(outcome) {
            Outcome::Accepted { .. } => book.accepted.extend(tokens(&text)),
            Outcome::Rejected(Reject::SessionExpired | Reject::RequestTooOld { .. }) => {
                // Whether it was accepted is not known any more.
                let base = record.base().map(KnownText::text).unwrap_or_default();
                let known: BTreeSet<u64> = tokens(&base).collect();
                let accepted = &book.accepted;
                let doubtful = tokens(&text).filter(|token| !known.contains(token) && accepted.contains(token));
                book.may_repeat(Exemption::DuplicateOfUnknownOutcome, doubtful.collect::<Vec<_>>());
            }
            Outcome::Stale { .. } | Outcome::Rejected(_) | Outcome::Duplicate(_) => {}
        }
    }

    /// How each file stands.
    pub(super) fn states(&mut self) -> Vec<FileState> {
        let status = self.syncer.as_mut().unwrap().status();
        status.files.into_iter().map(|file| file.state).collect()
    }

    /// The replaced files that people are told about.
    pub(super) fn told_of_kept(&mut self) -> BTreeSet<String> {
        let name = |path: std::path::PathBuf| path.file_name().unwrap().to_str().unwrap().to_owned();
        let status = self.syncer.as_mut().unwrap().status();
        status.files.into_iter().flat_map(|file| file.kept).map(name).collect()
    }

    /// Whoever is asked whether a file that git took away is to be deleted for everybody says yes. Whether anybody was; `text` is the cluster's.
    pub(super) fn confirm_deletions(&mut self, text: &str) -> bool {
        if !self.states().contains(&FileState::DeletionHeld) {
            return false;
        }
        self.site.borrow().book.borrow_mut().deleted.extend(tokens(text));
        self.control.confirmed_deletions += 1;
        let control = self.control;
        self.with_syncer(|syncer, now| syncer.apply(Event::Control(control), now));
        true
    }
}

fn first(outcome: &Outcome) -> &Outcome {
    if let Outcome::Duplicate(earlier) = outcome { first(earlier) } else { outcome }
}
