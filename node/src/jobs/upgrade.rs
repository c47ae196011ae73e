//! Raises the cluster's level once every member knows the next one.
//!
//! ```text
//!   not all know it ──> wait
//!   all know it     ──> wait for `limits.upgrade_after`: until then the old program can come back on every node
//!                   ──> ask all to promise it: each writes it into its data folder, which the old program then refuses
//!                   ──> all promised it: propose RaiseLevel
//! ```
//!
//! Only the leader decides, and it begins anew after every election. A node that was told to hold keeps the cluster where it is, and so does one
//! that doesn't answer. Not here: what the levels are (`zyflow_machine::level`), and how members tell theirs (`zyflow_raft`).

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use tracing::{info, warn};
use zyflow_machine::Level;
use zyflow_machine::id::Revision;
use zyflow_machine::outcome::Outcome;
use zyflow_raft::{Consensus, MemberLevel, Role};
use zyflow_stdx::error_chain;
use zyflow_storage::layout::{Layout, LayoutError};

/// How often is looked whether there is something to do: a few heartbeats.
const LOOK_INTERVAL: Duration = Duration::from_millis(500);

/// The same in a cluster that was just created, whose first requests wait for the level.
const NEW_LOOK_INTERVAL: Duration = Duration::from_millis(20);

/// How long they wait. A member that is down or too old keeps the level from rising.
const NEW_LEVEL_WAIT: Duration = Duration::from_secs(5);

/// How long one proposal may take.
const PROPOSE_TIMEOUT: Duration = Duration::from_secs(10);

/// A cluster whose newest revision is no greater was made a moment ago: its first changes are a few, and one that nodes join has many.
const NEW_CLUSTER_REVISIONS: Revision = Revision(1_000);

/// What people ask for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Asked {
    /// Don't wait for `limits.upgrade_after`.
    now: bool,
    /// Keep the cluster where it is.
    hold: bool,
}

/// What is known about the next level.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Progress {
    /// The cluster's level.
    pub level: Level,
    /// What every member says; `None` = it isn't heard. Only the leader knows.
    pub members: BTreeMap<u64, Option<MemberLevel>>,
    /// How long until the level goes up by itself; `None` = something is in the way, or there is no higher one.
    pub due_in: Option<Duration>,
}

/// The handle for the Admin service.
#[derive(Clone)]
pub struct Upgrade {
    consensus: Consensus,
    layout: Arc<Layout>,
    asked: watch::Sender<Asked>,
    due: watch::Receiver<Option<Instant>>,
    is_new: bool,
    first_wait: Arc<OnceLock<Instant>>,
}

impl Upgrade {
    /// Gives a cluster that was just created a moment to reach the newest level.
    pub(crate) async fn wait_if_new(&self) {
        while self.is_new
            && is_starting(&self.consensus)
            && !self.asked.borrow().hold
            && !self.consensus.status().voters.is_empty()
            && self.first_wait.get_or_init(Instant::now).elapsed() < NEW_LEVEL_WAIT
        {
            sleep(NEW_LOOK_INTERVAL).await;
        }
    }

    /// What is known here.
    #[must_use]
    pub fn progress(&self) -> Progress {
        let (level, members) = (self.consensus.level(), self.consensus.member_levels());
        let due = self.due.borrow().filter(|_| next_level(level, &members).is_some());
        let due_in = due.map(|due| due.saturating_duration_since(Instant::now()));
        Progress { level, members, due_in }
    }

    /// Raises the level as soon as every member has promised it, without the usual wait. Where a member isn't ready, nothing is asked for.
    pub fn hurry(&self) {
        if next_level(self.consensus.level(), &self.consensus.member_levels()).is_some() {
            self.asked.send_modify(|asked| asked.now = true);
        }
    }

    /// Keeps the cluster at its level, or ends that. It outlives a restart.
    ///
    /// # Errors
    /// The data folder can't be written.
    pub fn hold(&self, hold: bool) -> Result<(), LayoutError> {
        self.layout.hold_level(hold)?;
        self.asked.send_modify(|asked| asked.hold = hold);
        Ok(())
    }
}

/// The service.
pub struct Upgrader {
    consensus: Consensus,
    layout: Arc<Layout>,
    files: Handle,
    /// How long all members must have known the next level.
    after: Duration,
    /// Whether the data folder was empty when the node started.
    is_new: bool,
    asked: watch::Sender<Asked>,
    due: watch::Sender<Option<Instant>>,
    promised: Level,
}

impl Upgrader {
    /// Looks after the level of this node's cluster. `after` is how long all members must know the next one, unless the cluster has just been
    /// made; `is_new` says whether this node began with an empty data folder. Blocking work runs on `files`.
    ///
    /// # Errors
    /// The data folder can't be read.
    pub fn new(
        consensus: Consensus,
        layout: Arc<Layout>,
        files: Handle,
        after: Duration,
        is_new: bool,
    ) -> Result<(Self, Upgrade), LayoutError> {
        let promised = layout.level()?;
        let asked = watch::Sender::new(Asked { now: false, hold: layout.is_level_held() });
        let (due, shown) = watch::channel(None);
        let handle = Upgrade {
            consensus: consensus.clone(),
            layout: Arc::clone(&layout),
            asked: asked.clone(),
            due: shown,
            first_wait: Arc::default(),
            is_new,
        };
        let service = Self { consensus, layout, files, after, is_new, asked, due, promised };
        service.say();
        Ok((service, handle))
    }

    /// Looks until the node stops.
    pub async fn run(mut self, mut stopped: watch::Receiver<bool>) {
        loop {
            let pause = if self.is_new && is_starting(&self.consensus) { NEW_LOOK_INTERVAL } else { LOOK_INTERVAL };
            tokio::select! {
                // Whoever could say so is gone: that is a stop too.
                _ = stopped.wait_for(|stop| *stop) => return,
                () = sleep(pause) => {}
            }
            self.say();
            self.promise().await;
            if self.consensus.status().role == Role::Leader {
                self.lead().await;
            } else {
                self.due.send_replace(None);
            }
        }
    }

    fn say(&self) {
        let is_held = self.asked.borrow().hold;
        self.consensus.say_levels(MemberLevel { knows: Level::NEWEST, promised: self.promised, is_held });
    }

    /// Writes into the data folder what the cluster has reached, or its leader asks for.
    async fn promise(&mut self) {
        let wanted = self.consensus.level().max(self.consensus.asked_level());
        if wanted <= self.promised || wanted > Level::NEWEST {
            return;
        }
        let layout = Arc::clone(&self.layout);
        match self.files.spawn_blocking(move || layout.promise(wanted)).await {
            Ok(Ok(())) => {
                info!(level = wanted.0, "the data folder now requires a program that supports this level");
                self.promised = wanted;
                self.say();
            }
            Ok(Err(error)) => warn!(error = %error_chain(&error), "the cluster's level can't be written"),
            Err(error) => warn!(%error, "writing the cluster's level failed"),
        }
    }

    async fn lead(&mut self) {
        let members = self.consensus.member_levels();
        let Some(next) = next_level(self.consensus.level(), &members) else {
            self.due.send_replace(None);
            self.asked.send_if_modified(|asked| std::mem::take(&mut asked.now));
            return self.consensus.ask_for_level(Level::FIRST);
        };
        let now = Instant::now();
        let after = wait_of(self.after, self.is_new, *self.consensus.tables().applied().borrow());
        let due = self.due.borrow().unwrap_or(now + after);
        self.due.send_replace(Some(due));
        if now < due && !self.asked.borrow().now {
            return;
        }
        self.consensus.ask_for_level(next);
        if members.values().flatten().any(|said| said.promised < next) {
            return;
        }
        match self.consensus.raise_level(next, now + PROPOSE_TIMEOUT).await {
            Ok(Outcome::Accepted { revision, .. }) => {
                info!(level = next.0, revision = revision.0, "the cluster has reached a new level");
            }
            Ok(outcome) => warn!(?outcome, level = next.0, "the level can't be raised"),
            Err(error) => info!(error = %error_chain(&error), level = next.0, "the level isn't raised yet"),
        }
    }
}

fn is_starting(consensus: &Consensus) -> bool {
    consensus.level() < Level::NEWEST && *consensus.tables().applied().borrow() <= NEW_CLUSTER_REVISIONS
}

/// How long a cluster waits. One that was made just now has no older program to go back to; one that this node joined may have.
fn wait_of(after: Duration, is_new: bool, newest: Revision) -> Duration {
    if is_new && newest <= NEW_CLUSTER_REVISIONS { Duration::ZERO } else { after }
}

/// The next level, where every member is there, knows it, and holds nobody back.
fn next_level(level: Level, members: &BTreeMap<u64, Option<MemberLevel>>) -> Option<Level> {
    let knows = |said: &Option<MemberLevel>| said.filter(|said| !said.is_held).map(|said| said.knows);
    let lowest = members.values().map(knows).min()??;
    (lowest > level).then_some(lowest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[expect(clippy::unnecessary_wraps, reason = "as it is heard of members")]
    fn knows(level: u16) -> Option<MemberLevel> {
        Some(MemberLevel { knows: Level(level), ..MemberLevel::default() })
    }

    fn next(level: u16, members: &[Option<MemberLevel>]) -> Option<u16> {
        let members = (1..).zip(members.iter().copied()).collect();
        next_level(Level(level), &members).map(|level| level.0)
    }

    #[test]
    fn a_level_comes_when_every_member_knows_it() {
        assert_eq!(next(1, &[knows(2), knows(2), knows(2)]), Some(2));
        assert_eq!(next(1, &[knows(3), knows(2), knows(3)]), Some(2), "what all of them know");
        assert_eq!(next(1, &[knows(2), knows(1), knows(2)]), None);
        assert_eq!(next(2, &[knows(2), knows(2)]), None);
        assert_eq!(next(1, &[]), None);
    }

    #[test]
    fn only_a_new_cluster_goes_up_at_once() {
        let after = Duration::from_mins(10);
        assert_eq!(wait_of(after, true, Revision(3)), Duration::ZERO);
        assert_eq!(wait_of(after, false, Revision(3)), after);
        assert_eq!(wait_of(after, true, Revision(1_000_000)), after, "a new node that joined");
    }

    #[test]
    fn who_holds_or_is_not_heard_keeps_it_away() {
        let held = Some(MemberLevel { knows: Level(2), is_held: true, ..MemberLevel::default() });
        assert_eq!(next(1, &[knows(2), held, knows(2)]), None);
        assert_eq!(next(1, &[knows(2), None, knows(2)]), None);
    }
}
