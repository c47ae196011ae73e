//! The loop: what happens goes to the rules, and what they ask of the cluster is proposed.

use std::sync::Arc;

use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

use super::applied::Applied;
use super::barrier::BARRIER;
use super::host::{Here, open_parts};
use super::{Checkout, Error, Wishes, cloud};
use crate::beneath::Root;
use crate::cluster::{Cluster, ClusterError};
use crate::status::CheckoutStatus;
use crate::sync::flight::{Landed, Sent};
use crate::sync::{Event, Rest, Rules};

/// A running checkout.
pub(super) struct Engine<C> {
    rules: Rules<C, Here>,
    cluster: Arc<C>,
    author: Arc<str>,
    /// Commands on their way.
    flights: JoinSet<Landed>,
    applied: Applied,
    wishes: watch::Receiver<Wishes>,
    status: watch::Sender<CheckoutStatus>,
    /// What people are told is older than what is known.
    is_unpublished: bool,
    status_rest: Rest,
    /// Another program seems to sync the folder too.
    cloud_warning: Option<String>,
}

/// What the loop has waited for.
enum Next {
    Event(Event),
    /// It is time for something.
    Timer,
    Stop,
}

impl<C: Cluster> Engine<C> {
    pub(super) fn open(
        Checkout { config, cluster, wishes, status, only, seams, .. }: Checkout<C>,
    ) -> Result<Self, Error> {
        let root = Root::open(&config.root).map_err(|source| Error::Root { root: config.root.clone(), source })?;
        let applied = Applied::new(cluster.applied(), cluster.edited(&config.project));
        let asked = *wishes.borrow();
        let parts = open_parts(&config, root, wishes.clone(), only, seams)?;
        Ok(Self {
            author: config.author.as_str().into(),
            cloud_warning: cloud::warning(&config.root),
            rules: Rules::open(config, Arc::clone(&cluster), parts, asked)?,
            cluster,
            flights: JoinSet::new(),
            applied,
            wishes,
            status,
            is_unpublished: false,
            status_rest: Rest::default(),
        })
    }

    /// Runs until `stop`, or until `is_current` says that the workflow has changed.
    pub(super) async fn run(&mut self, stop: &CancellationToken, is_current: impl Fn() -> bool) -> Result<(), Error> {
        while is_current() {
            self.rules.step(Instant::now())?;
            self.rules.disk.party.set(None);
            for sent in self.rules.take_outbox() {
                self.propose(sent);
            }
            self.publish();
            match self.select(stop).await {
                Next::Stop => break,
                Next::Event(event) => {
                    self.rules.disk.party.set(matches!(event, Event::Applied).then(|| BARRIER.register()));
                    self.rules.apply(event, Instant::now());
                }
                Next::Timer => {}
            }
            // Whatever else has happened by now: going round costs more than each of it.
            while let Some(hint) = self.rules.disk.watcher.try_next() {
                self.rules.apply(Event::Hint(hint), Instant::now());
            }
            while let Some(Ok(landed)) = self.flights.try_join_next() {
                self.rules.apply(Event::Landed(Box::new(landed)), Instant::now());
            }
        }
        // What flies is stored, and flies again at the next start under the same request id.
        self.flights.shutdown().await;
        Ok(())
    }

    /// What happens next.
    async fn select(&mut self, stop: &CancellationToken) -> Next {
        let status = self.status_rest.until().filter(|_| self.is_unpublished);
        let due = status.into_iter().fold(self.rules.next_due(), Instant::min);
        let is_awaited = self.rules.awaits_revision();
        let event = tokio::select! {
            () = stop.cancelled() => return Next::Stop,
            hint = self.rules.disk.watcher.next() => Event::Hint(hint),
            Some(Ok(landed)) = self.flights.join_next() => Event::Landed(Box::new(landed)),
            Ok(()) = self.applied.next(is_awaited) => Event::Applied,
            Ok(()) = self.wishes.changed() => Event::Wish(*self.wishes.borrow_and_update()),
            () = sleep_until(due) => return Next::Timer,
        };
        Next::Event(event)
    }

    /// Lets a command fly. Where its task ends without an answer, it wasn't answered.
    fn propose(&mut self, sent: Sent) {
        let saved = sent.saved;
        let (request, body, cargo) = sent.take();
        let (cluster, author) = (Arc::clone(&self.cluster), Arc::clone(&self.author));
        self.flights.spawn(async move {
            let answer = tokio::spawn(async move {
                match saved {
                    Some(saved) => cluster.propose_saved(saved, request, body, &author).await,
                    None => cluster.propose(request, body, &author).await,
                }
            });
            let result = answer.await.unwrap_or_else(|error| Err(ClusterError::Unavailable(error.to_string())));
            Landed { cargo, result }
        });
    }

    fn publish(&mut self) {
        let now = Instant::now();
        self.is_unpublished = !self.status_rest.is_over(now);
        if self.is_unpublished {
            return;
        }
        let mut status = self.rules.status();
        status.notes.extend(self.cloud_warning.clone());
        self.status.send_if_modified(|old| {
            let is_other = *old != status;
            *old = status;
            is_other
        });
        self.status_rest.after(now, Instant::now());
    }
}
