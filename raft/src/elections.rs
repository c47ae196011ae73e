//! Decides when this node campaigns.
//!
//! openraft's election timer is fixed, and keeps running while a vote is saved. With slow disks or links, each
//! election would be interrupted by the next one. This timer replaces it:
//!
//! ```text
//!   last heartbeat ── timeout ──────────────┐
//!                                           ├─ the later one ── a turn per voter before this one ──> pre-vote
//!   last vote saved ── timeout ── backoff ──┘
//! ```
//! All three spans grow with the measured round trip and the time to save a vote. The backoff also doubles with each
//! term that commits nothing, which covers delays that only other nodes can measure. Taking turns avoids split votes.
//! Only liveness depends on this module: openraft still decides every vote.

use std::sync::Arc;
use std::time::Duration;

use openraft::Instant as _;
use openraft::errors::Fatal;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};
use zyflow_storage::types::{TypeConfig, Vote};

use crate::config::ConsensusConfig;
use crate::shared::{Route, Shared, stopped};

/// With default timeouts, this limits the doubled part of the backoff to 6 s.
const DOUBLINGS_MAX: u32 = 4;
/// A disk that stalled once for longer than this must not delay the next election by as much.
const SAVE_TIME_MAX: Duration = Duration::from_secs(5);

/// Runs the election timer until the node stops.
pub(crate) async fn run(shared: Arc<Shared>, mut stop: watch::Receiver<bool>) {
    tokio::select! {
        // The status task reports why openraft stopped.
        _stopped = campaign_when_due(&shared) => {}
        () = stopped(&mut stop) => {}
    }
}

async fn campaign_when_due(shared: &Shared) -> Result<(), Fatal<TypeConfig>> {
    let (config, raft) = (&shared.config, &shared.raft);
    let (mut leadership, saved) = (shared.leadership(), raft.watch_vote_progress());
    let (mut timer, mut last_seen) = (Timer::new(Instant::now()), None);
    loop {
        // This waits while a vote is being saved.
        let (vote, touched) = raft.with_raft_state(|state| (*state.vote_ref(), state.vote_last_modified())).await?;
        let (now, silence) = (Instant::now(), touched.map(|touched| touched.elapsed()).unwrap_or_default());
        let current = (vote, saved.get());
        match last_seen.replace(current) {
            Some(old) if old != current => timer.vote_saved(now, silence, old.0.leader_id.term != vote.leader_id.term),
            _ if shared.write_obstacle().is_none() => timer.reset_backoff(),
            _ => {}
        }

        // Only openraft's timer elects a single voter at once, and ends a leadership transfer that has failed.
        let (voters, is_leader) = (shared.voters(), shared.route() == Route::Here);
        raft.runtime_config().elect(voters.iter().eq([&config.node_id]) || is_leader && !shared.has_quorum());

        let round_trip = shared.peers.distances.farthest_confirmed(&voters);
        let mut due = timer.deadline(config, now - silence, round_trip, rank(shared, &vote));
        if is_leader || voters.is_empty() {
            due = now + config.election_timeout_max;
        } else if due <= now {
            raft.trigger().elect(true).await?;
            timer.campaigned = Some(now);
            continue;
        }
        tokio::select! {
            () = sleep_until(due) => {}
            changed = leadership.changed() => changed?,
        }
    }
}

/// The number of voters that campaign before this one. They go by id, with the silent leader last.
fn rank(shared: &Shared, vote: &Vote) -> u32 {
    let order = |node| (vote.committed && node == vote.leader_id.voted_for, node);
    shared.voters().into_iter().map(|voter| u32::from(order(voter) < order(shared.config.node_id))).sum()
}

struct Timer {
    voted: Instant,
    campaigned: Option<Instant>,
    /// The longest time to save a vote since writes last committed.
    save_time: Duration,
    /// Terms that have begun since then.
    terms: u32,
}

impl Timer {
    fn new(now: Instant) -> Self {
        Self { voted: now, campaigned: None, save_time: Duration::ZERO, terms: 0 }
    }

    fn vote_saved(&mut self, now: Instant, save_time: Duration, is_new_term: bool) {
        self.voted = now;
        self.save_time = self.save_time.max(save_time).min(SAVE_TIME_MAX);
        self.terms = self.terms.saturating_add(is_new_term.into());
    }

    fn reset_backoff(&mut self) {
        (self.save_time, self.terms) = (Duration::ZERO, 0);
    }

    /// When to start the next pre-vote, if nothing is heard after `heard`.
    fn deadline(&self, config: &ConsensusConfig, heard: Instant, round_trip: Duration, rank: u32) -> Instant {
        let pause = config.election_timeout_min / 2;
        let doubled = pause * (2_u32.pow(self.terms.saturating_sub(1).min(DOUBLINGS_MAX)) - 1);
        let backoff = round_trip + self.save_time * 2 + doubled;
        let turns = (config.heartbeat + round_trip + self.save_time + doubled / 4) * rank;
        let first = heard.max(self.voted + backoff) + config.election_timeout(round_trip) + turns;
        // A failed pre-vote disturbs no node, so it needs no backoff. Different intervals keep the voters apart.
        let retry = pause + round_trip * 2 + config.heartbeat / 4 * rank;
        self.campaigned.map_or(first, |campaigned| first.max(campaigned + retry))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::tests::config;

    #[test]
    fn the_deadline_backs_off_until_writes_commit() {
        let (now, millis) = (Instant::now(), Duration::from_millis);
        let wait = |timer: &Timer, rank| (timer.deadline(&config(), now, Duration::ZERO, rank) - now).as_millis();
        let mut timer = Timer::new(now);
        assert_eq!([wait(&timer, 0), wait(&timer, 1)], [800, 950]);
        let waits = [(); 6].map(|()| {
            timer.vote_saved(now, Duration::ZERO, true);
            wait(&timer, 0)
        });
        assert_eq!(waits, [800, 1200, 2000, 3600, 6800, 6800]);
        timer.reset_backoff();
        timer.vote_saved(now, millis(1400), true);
        assert_eq!(wait(&timer, 0), 3600, "a slow disk counts from the first election");
    }
}
