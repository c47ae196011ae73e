//! The loop: passes events to the [`Syncer`], and proposes its commands.

use std::sync::Arc;

use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

use super::applied::Applied;
use super::barrier::BARRIER;
use super::host::{Here, open_parts};
use super::{Checkout, ControlRequests, Error, cloud};
use crate::beneath::Root;
use crate::cluster::{Cluster, ClusterError};
use crate::status::CheckoutStatus;
use crate::sync::{Event, Request, Response, Syncer, Throttle};

/// A running checkout.
pub(super) struct Engine<C> {
    syncer: Syncer<C, Here>,
    cluster: Arc<C>,
    author: Arc<str>,
    /// Commands on their way.
    flights: JoinSet<Response>,
    applied: Applied,
    control: watch::Receiver<ControlRequests>,
    status: watch::Sender<CheckoutStatus>,
    /// What people are told is older than what is known.
    is_unpublished: bool,
    status_throttle: Throttle,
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
        Checkout { config, cluster, control, status, only, seams, .. }: Checkout<C>,
    ) -> Result<Self, Error> {
        let root = Root::open(&config.root).map_err(|source| Error::Root { root: config.root.clone(), source })?;
        let applied = Applied::new(cluster.applied(), cluster.edited(&config.project));
        let asked = *control.borrow();
        let parts = open_parts(&config, root, control.clone(), only, seams)?;
        Ok(Self {
            author: config.author.as_str().into(),
            cloud_warning: cloud::warning(&config.root),
            syncer: Syncer::open(config, Arc::clone(&cluster), parts, asked)?,
            cluster,
            flights: JoinSet::new(),
            applied,
            control,
            status,
            is_unpublished: false,
            status_throttle: Throttle::default(),
        })
    }

    /// Runs until `stop`, or until `is_current` says that the workflow has changed.
    pub(super) async fn run(&mut self, stop: &CancellationToken, is_current: impl Fn() -> bool) -> Result<(), Error> {
        while is_current() {
            self.syncer.step(Instant::now())?;
            self.syncer.disk().party.set(None);
            for sent in self.syncer.take_outbox() {
                self.propose(sent);
            }
            self.publish();
            match self.select(stop).await {
                Next::Stop => break,
                Next::Event(event) => {
                    self.syncer.disk().party.set(matches!(event, Event::Applied).then(|| BARRIER.register()));
                    self.syncer.apply(event, Instant::now());
                }
                Next::Timer => {}
            }
            // Whatever else has happened by now: going round costs more than each of it.
            while let Some(hint) = self.syncer.disk().watcher.try_next() {
                self.syncer.apply(Event::Hint(hint), Instant::now());
            }
            while let Some(Ok(response)) = self.flights.try_join_next() {
                self.syncer.apply(Event::Response(Box::new(response)), Instant::now());
            }
        }
        // In-flight commands are persisted, and resent under the same ids after a restart.
        self.flights.shutdown().await;
        Ok(())
    }

    /// What happens next.
    async fn select(&mut self, stop: &CancellationToken) -> Next {
        let status = self.status_throttle.until().filter(|_| self.is_unpublished);
        let due = status.into_iter().fold(self.syncer.next_due(), Instant::min);
        let is_awaited = self.syncer.awaits_revision();
        let event = tokio::select! {
            () = stop.cancelled() => return Next::Stop,
            hint = self.syncer.disk().watcher.next() => Event::Hint(hint),
            Some(Ok(response)) = self.flights.join_next() => Event::Response(Box::new(response)),
            Ok(()) = self.applied.next(is_awaited) => Event::Applied,
            Ok(()) = self.control.changed() => Event::Control(*self.control.borrow_and_update()),
            () = sleep_until(due) => return Next::Timer,
        };
        Next::Event(event)
    }

    fn propose(&mut self, Request { purpose, id: request, body, saved }: Request) {
        let (cluster, author) = (Arc::clone(&self.cluster), Arc::clone(&self.author));
        self.flights.spawn(async move {
            let answer = tokio::spawn(async move {
                match saved {
                    Some(saved) => cluster.propose_saved(saved, request, body, &author).await,
                    None => cluster.propose(request, body, &author).await,
                }
            });
            let result = answer.await.unwrap_or_else(|error| Err(ClusterError::Unavailable(error.to_string())));
            Response { purpose, result }
        });
    }

    fn publish(&mut self) {
        let now = Instant::now();
        self.is_unpublished = !self.status_throttle.is_over(now);
        if self.is_unpublished {
            return;
        }
        let mut status = self.syncer.status();
        status.notes.extend(self.cloud_warning.clone());
        self.status.send_if_modified(|old| {
            let is_other = *old != status;
            *old = status;
            is_other
        });
        self.status_throttle.after(now, Instant::now());
    }
}
