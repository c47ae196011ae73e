//! The proposer's loop: wait for one event, then decide without waiting.

use std::collections::VecDeque;
use std::sync::Arc;

use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::{BoxStream, FuturesUnordered};
use openraft::errors::{ClientWriteError, Fatal};
use openraft::raft::{WriteOption, WriteResult};
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;
use tracing::{debug, error};
use zyflow_machine::format;
use zyflow_machine::id::ClusterTime;
use zyflow_storage::types::TypeConfig;

use super::batch::{SealedBatch, Sealer};
use super::forward::{ForwardLink, fate_of, retry_or_lose};
use super::{
    Answer, BYTES_PER_WRITE_MAX, CHANGES_PER_ENTRY_MAX, CHANGES_PER_WRITE_MAX, ENTRIES_PER_WRITE_MAX,
    PROPOSALS_WAITING_MAX, Proposal, RETRY_PAUSE,
};
use crate::error::{Fate, ProposeError};
use crate::handover::HANDOVER_DEADLINE;
use crate::leadership::Leadership;
use crate::shared::{Route, Shared, stopped};

/// The task that owns every proposal of this node between its caller and the log or the leader.
pub(crate) struct Proposer {
    shared: Arc<Shared>,
    sealer: Sealer,
    rx: mpsc::Receiver<Proposal>,
    stop: watch::Receiver<bool>,
    /// Could not be passed on yet, oldest first.
    waiting: VecDeque<Proposal>,
    /// Handed to openraft; each gives back what has to be proposed again.
    writes: FuturesUnordered<BoxFuture<'static, Written>>,
    link: Option<ForwardLink>,
    returned_tx: mpsc::UnboundedSender<Vec<Proposal>>,
    returned: mpsc::UnboundedReceiver<Vec<Proposal>>,
    /// Nothing is passed on before this.
    rest_until: Option<Instant>,
    /// Why nothing is passed on though this node leads.
    obstacle: Option<ProposeError>,
    /// Since when that is a full disk.
    full_since: Option<Instant>,
}

/// A write that was answered.
struct Written {
    began: Instant,
    /// What has to be proposed again.
    back: Vec<Proposal>,
}

enum Event {
    Arrived(Vec<Proposal>),
    Written(Written),
    Back(Vec<Proposal>),
    LeaderChanged,
    Room,
    Woke,
    Stop,
}

impl Proposer {
    pub(crate) fn new(
        shared: Arc<Shared>,
        sealer: Sealer,
        rx: mpsc::Receiver<Proposal>,
        stop: watch::Receiver<bool>,
    ) -> Self {
        let (returned_tx, returned) = mpsc::unbounded_channel();
        Self {
            shared,
            sealer,
            rx,
            stop,
            waiting: VecDeque::new(),
            writes: FuturesUnordered::new(),
            link: None,
            returned_tx,
            returned,
            rest_until: None,
            obstacle: None,
            full_since: None,
        }
    }

    /// Runs until the node stops.
    pub(crate) async fn run(mut self) {
        let mut leadership = self.shared.leadership();
        loop {
            let event = self.next_event(&mut leadership).await;
            match event {
                Event::Arrived(proposals) => self.admit(proposals),
                Event::Written(Written { began, back }) => {
                    if back.is_empty() {
                        self.shared.pace().wrote(began.elapsed());
                        self.shared.config.timings.commit.record(began.elapsed());
                    }
                    self.take_back(back);
                }
                Event::Back(proposals) => self.take_back(proposals),
                Event::LeaderChanged => self.rest_until = None,
                Event::Room => {}
                Event::Woke => self.expire(),
                Event::Stop => break,
            }
            self.pass_on().await;
        }
        self.rx.close();
        while let Ok(proposal) = self.rx.try_recv() {
            self.waiting.push_back(proposal);
        }
        let failed = self.shared.fatal.borrow().as_ref().map(ToString::to_string);
        for proposal in self.waiting {
            let fate = fate_of(&proposal);
            let error = failed.clone().map_or(ProposeError::Stopping(fate), ProposeError::Fatal);
            proposal.ticket.answer(Answer::Error(error));
        }
    }

    async fn next_event(&mut self, leadership: &mut Leadership) -> Event {
        let now = Instant::now();
        let deadline = self.waiting.iter().map(|proposal| proposal.ticket.deadline).min();
        let rest = self.rest_until.filter(|_| !self.waiting.is_empty());
        let wake = deadline.into_iter().chain(rest).min();
        let wants_room = rest.is_none() && !self.waiting.is_empty();
        let mut arrived = Vec::new();
        let free = PROPOSALS_WAITING_MAX.saturating_sub(self.waiting.len());
        let event = tokio::select! {
            Some(written) = self.writes.next(), if !self.writes.is_empty() => Event::Written(written),
            Some(back) = self.returned.recv() => Event::Back(back),
            count = self.rx.recv_many(&mut arrived, free), if free > 0 => {
                if count == 0 { Event::Stop } else { Event::Arrived(Vec::new()) }
            }
            changed = leadership.changed() => {
                if changed.is_err() { Event::Stop } else { Event::LeaderChanged }
            }
            () = has_room(self.link.as_ref()), if wants_room && self.link.is_some() => Event::Room,
            () = tokio::time::sleep_until(wake.unwrap_or(now)), if wake.is_some() => Event::Woke,
            () = stopped(&mut self.stop) => Event::Stop,
        };
        if matches!(event, Event::Arrived(_)) {
            // Whoever was woken with the one that came first gets into the same entry.
            tokio::task::yield_now().await;
            while arrived.len() < free
                && let Ok(proposal) = self.rx.try_recv()
            {
                arrived.push(proposal);
            }
            return Event::Arrived(arrived);
        }
        event
    }

    /// Takes what may have its turn in time, and refuses the others while there is time to ask again.
    fn admit(&mut self, proposals: Vec<Proposal>) {
        let now = Instant::now();
        for proposal in proposals {
            let patience = proposal.ticket.deadline.saturating_duration_since(now);
            let refusal = self.shared.pace().refusal_of_new(self.waiting.len(), patience, now);
            match refusal {
                None => self.waiting.push_back(proposal),
                Some(overloaded) => proposal.ticket.answer(Answer::Error(overloaded)),
            }
        }
    }

    /// What comes back goes to the front: it is older than what waits.
    fn take_back(&mut self, proposals: Vec<Proposal>) {
        if proposals.is_empty() {
            return;
        }
        self.shared.counters.retries.add(proposals.len());
        self.rest_until = Some(Instant::now() + RETRY_PAUSE);
        for proposal in proposals.into_iter().rev() {
            self.waiting.push_front(proposal);
        }
    }

    /// Answers those whose time is over.
    fn expire(&mut self) {
        let now = Instant::now();
        if self.rest_until.is_some_and(|until| until <= now) {
            self.rest_until = None;
        }
        let (over, rest): (VecDeque<_>, VecDeque<_>) =
            std::mem::take(&mut self.waiting).into_iter().partition(|proposal| proposal.ticket.deadline <= now);
        self.waiting = rest;
        for proposal in over {
            let fate = fate_of(&proposal);
            let error = match (&self.obstacle, fate) {
                (Some(obstacle), Fate::Nothing) => obstacle.clone(),
                (Some(_) | None, fate) => self.shared.verdict(fate, proposal.ticket.since),
            };
            proposal.ticket.answer(Answer::Error(error));
        }
    }

    async fn pass_on(&mut self) {
        let route = self.shared.route();
        match &route {
            Route::There { node, .. } if self.link.as_ref().is_some_and(|link| link.leader == *node) => {}
            Route::Here | Route::There { .. } | Route::Nowhere => self.link = None,
        }
        if route != Route::Here {
            (self.obstacle, self.full_since) = (None, None);
            self.turn_peers_away();
        }
        let mut passed_on = 0;
        if !self.waiting.is_empty() && self.rest_until.is_none() {
            passed_on = match route {
                Route::Here => self.write().await,
                Route::There { node, address } => self.forward(node, address),
                Route::Nowhere => 0,
            };
        }
        let is_hindered = match &self.obstacle {
            Some(ProposeError::Overloaded { .. }) | None => false,
            Some(_clock_or_disk) => true,
        };
        let waiting = self.waiting.len();
        if waiting == 0 || is_hindered || !self.shared.has_quorum() {
            self.shared.pace().rest();
        } else {
            self.shared.pace().passed_on(passed_on, waiting, Instant::now());
        }
    }

    /// What peers forwarded is not forwarded again, or two nodes that each take the other for the leader would play ball.
    fn turn_peers_away(&mut self) {
        if !self.waiting.iter().any(|proposal| proposal.ticket.is_forwarded()) {
            return;
        }
        let (theirs, ours): (VecDeque<_>, VecDeque<_>) =
            std::mem::take(&mut self.waiting).into_iter().partition(|proposal| proposal.ticket.is_forwarded());
        self.waiting = ours;
        for proposal in theirs {
            proposal.ticket.answer(Answer::NotLeader);
        }
    }

    /// Gives what waits to the leader, and says how many commands that were.
    fn forward(&mut self, node: u64, address: String) -> usize {
        let mut passed_on = 0;
        let link = self.link.get_or_insert_with(|| {
            debug!(leader = node, "forwarding to the leader");
            ForwardLink::open(Arc::clone(&self.shared), node, address, self.returned_tx.clone())
        });
        while let Some(proposal) = self.waiting.pop_front() {
            match link.tx.try_send(proposal) {
                Ok(()) => passed_on += 1,
                Err(mpsc::error::TrySendError::Full(proposal)) => {
                    self.waiting.push_front(proposal);
                    break;
                }
                Err(mpsc::error::TrySendError::Closed(proposal)) => {
                    // The stream broke; it is opened again after a rest.
                    self.waiting.push_front(proposal);
                    self.link = None;
                    self.rest_until = Some(Instant::now() + RETRY_PAUSE);
                    break;
                }
            }
        }
        passed_on
    }

    /// Seals what waits and hands it to openraft, as far as writes may be under way. Says how many commands that were.
    async fn write(&mut self) -> usize {
        let mut passed_on = 0;
        while !self.waiting.is_empty() && self.writes.len() < self.shared.config.writes_in_flight {
            self.obstacle = self.shared.obstacle();
            let is_full = matches!(self.obstacle, Some(ProposeError::DiskFull { .. }));
            self.full_since = if is_full { self.full_since.or_else(|| Some(Instant::now())) } else { None };
            match &self.obstacle {
                None => {}
                Some(full @ ProposeError::DiskFull { .. }) if !self.waits_for_an_heir() => {
                    for proposal in std::mem::take(&mut self.waiting) {
                        proposal.ticket.answer(Answer::Error(full.clone()));
                    }
                    break;
                }
                Some(_passing) => {
                    self.rest_until = Some(Instant::now() + RETRY_PAUSE);
                    break;
                }
            }
            let batches = self.seal_some();
            if batches.is_empty() {
                continue;
            }
            passed_on += batches.iter().map(|batch| batch.tickets.len()).sum::<usize>();
            let payloads: Vec<_> = batches.iter().map(|batch| batch.payload.clone()).collect();
            match self.shared.raft.client_write_many(payloads, WriteOption::default()).await {
                Ok(results) => {
                    let began = Instant::now();
                    self.writes.push(Box::pin(async move { Written { began, back: settle(results, batches).await } }));
                }
                Err(fatal) => fail(batches, &fatal, Fate::Nothing),
            }
        }
        passed_on
    }

    /// Whether another node, which has room, may be about to lead.
    fn waits_for_an_heir(&self) -> bool {
        let is_soon = self.full_since.is_some_and(|since| since.elapsed() < HANDOVER_DEADLINE);
        is_soon && self.shared.may_be_relieved()
    }

    fn seal_some(&mut self) -> Vec<SealedBatch> {
        let now = Instant::now();
        let stamped = ClusterTime(self.shared.peers.now_ms());
        let (mut batches, mut changes, mut bytes) = (Vec::new(), 0, 0);
        while batches.len() < ENTRIES_PER_WRITE_MAX
            && changes < CHANGES_PER_WRITE_MAX
            && bytes < BYTES_PER_WRITE_MAX
            && !self.waiting.is_empty()
        {
            let mut proposals = Vec::with_capacity(self.waiting.len().min(CHANGES_PER_ENTRY_MAX));
            let full_at = CHANGES_PER_WRITE_MAX.min(changes + CHANGES_PER_ENTRY_MAX);
            while changes < full_at
                && bytes < BYTES_PER_WRITE_MAX
                && let Some(proposal) = self.waiting.pop_front()
            {
                let patience = proposal.ticket.deadline.saturating_duration_since(now);
                if let Some(overloaded) = self.shared.pace().refusal_of_late(patience, now) {
                    proposal.ticket.answer(Answer::Error(overloaded));
                } else if !proposal.ticket.is_abandoned() && proposal.ticket.phase.submit() {
                    changes += proposal.ticket.share.changes;
                    bytes += proposal.ticket.share.bytes;
                    proposals.push(proposal);
                }
            }
            batches.extend(self.sealer.seal(proposals, stamped));
        }
        batches
    }
}

/// Waits until the link takes another proposal, or is closed.
async fn has_room(link: Option<&ForwardLink>) {
    if let Some(link) = link {
        // Closed is for the next attempt to find out.
        drop(link.tx.reserve().await);
    }
}

/// Answers the proposals of a write as its entries are applied. Gives back what has to be proposed again.
async fn settle(
    mut results: BoxStream<'static, Result<WriteResult<TypeConfig>, Fatal<TypeConfig>>>,
    batches: Vec<SealedBatch>,
) -> Vec<Proposal> {
    let mut back = Vec::new();
    let mut batches = batches.into_iter();
    while let Some(batch) = batches.next() {
        match results.next().await {
            Some(Ok(Ok(written))) => {
                let outcomes = written.response.outcomes;
                assert_eq!(outcomes.len(), batch.tickets.len(), "the machine answers every command of an entry");
                for (ticket, outcome) in batch.tickets.into_iter().zip(outcomes) {
                    let outcome = format::decode_outcome(&outcome).expect("invariant: this node encoded it just now");
                    ticket.answer(Answer::Outcome(outcome));
                }
            }
            Some(Ok(Err(ClientWriteError::LogEntryDiscarded(_)))) => {
                let reason = "another leader took over while the entry was under way";
                back.extend(batch.into_proposals().filter_map(|proposal| retry_or_lose(proposal, reason)));
            }
            Some(Ok(Err(_not_appended))) => {
                for proposal in batch.into_proposals() {
                    proposal.ticket.phase.withdraw();
                    back.push(proposal);
                }
            }
            // openraft is gone: what it had may be in the log or not.
            Some(Err(fatal)) => fail(std::iter::once(batch).chain(batches.by_ref()), &fatal, Fate::Unknown),
            None => fail(std::iter::once(batch).chain(batches.by_ref()), &Fatal::Stopped, Fate::Unknown),
        }
    }
    back
}

/// Answers everyone when openraft has stopped.
fn fail(batches: impl IntoIterator<Item = SealedBatch>, fatal: &Fatal<TypeConfig>, fate: Fate) {
    for ticket in batches.into_iter().flat_map(|batch| batch.tickets) {
        let error = match fatal {
            Fatal::Stopped => ProposeError::Stopping(fate),
            Fatal::StorageError(_) | Fatal::Panicked => {
                error!(%fatal, "consensus stopped while an entry was in flight");
                ProposeError::Fatal(fatal.to_string())
            }
        };
        ticket.answer(Answer::Error(error));
    }
}
