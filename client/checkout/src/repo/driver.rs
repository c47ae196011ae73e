//! The background loop of the git workflow: waits for a change, and runs a pass.

mod ignored;
mod pass;

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};
use zyflow_api::v1;
use zyflow_api::v1::git_request::Operation;

use super::copies::{Copies, or_absent};
use super::{COPIES, Error, Link, Marker, Result, Session};
use crate::beneath::{Place, Root};
use crate::control::ControlRequests;
use crate::watch::Mode;
use crate::{CheckoutStatus, Cluster, ClusterError, Config, Offline, Touched, WritePolicy};
use ignored::Ignored;
use pass::Passes;

/// How often the cluster's record is read if nothing happens.
const POLL: Duration = Duration::from_secs(15);

/// The pause after a failed pass, and between passes on a file system without hints.
const RETRY: Duration = Duration::from_secs(2);

/// How often everything is read, in case a hint was lost.
const RESCAN: Duration = Duration::from_mins(15);

/// How long the cluster's changes are collected before the copies follow.
const AFTER_NEWS: Duration = Duration::from_millis(500);

/// A steady stream of hints delays a pass by at most this.
const DELAY_MAX: Duration = Duration::from_secs(1);

struct Connection<C> {
    cluster: Arc<C>,
    author: String,
}

impl<C: Cluster> Link for Connection<C> {
    async fn call(&self, project: &str, operation: Operation) -> std::result::Result<v1::GitResponse, ClusterError> {
        self.cluster
            .git(
                v1::GitRequest { project_id: None, project: project.to_owned(), operation: Some(operation) },
                &self.author,
            )
            .await
    }
}

pub(crate) struct Driver<C> {
    config: Config,
    cluster: Arc<C>,
    control: watch::Receiver<ControlRequests>,
    published: watch::Sender<CheckoutStatus>,
    status: CheckoutStatus,
    /// `None` until the repository and the project could be read.
    passes: Option<Passes<Connection<C>>>,
    copies: Copies,
    ignored: Ignored,
    rescan_at: Instant,
}

impl<C: Cluster> Driver<C> {
    pub(crate) fn new(
        config: Config,
        cluster: Arc<C>,
        control: watch::Receiver<ControlRequests>,
        published: watch::Sender<CheckoutStatus>,
    ) -> Self {
        let status = CheckoutStatus {
            root: config.root.clone(),
            project: config.project.clone(),
            is_git: true,
            ..CheckoutStatus::default()
        };
        published.send_replace(status.clone());
        Self {
            config,
            cluster,
            control,
            published,
            status,
            passes: None,
            copies: Copies::default(),
            ignored: Ignored::default(),
            rescan_at: Instant::now() + RESCAN,
        }
    }

    /// Runs until the project has another workflow.
    pub(crate) async fn run(mut self) -> std::result::Result<(), crate::Error> {
        let path = self.config.root.clone();
        let failed = |source| crate::Error::Root { root: path.clone(), source };
        let (root, mut applied) = (Root::open(&path).map_err(failed)?, self.cluster.applied());
        or_absent(crate::base::Store::delete(&self.config.state_dir)).map_err(failed)?;
        let (mut poll_at, mut is_poll) = (Instant::now(), true);
        while self.cluster.uses_git(&self.config.project).unwrap_or(true) {
            if root.place() != Place::Same {
                return Err(crate::Error::Replaced { root: path });
            }
            let is_healthy = self.step(is_poll).await;
            if is_poll || !is_healthy {
                poll_at = Instant::now() + if is_healthy { POLL } else { RETRY };
            }
            self.wait(&mut applied, &mut poll_at).await;
            is_poll = poll_at <= Instant::now();
        }
        self.ignored.stop().await;
        or_absent(crate::base::Store::delete(&ignored::state_dir(&self.config))).map_err(failed)
    }

    /// Runs a pass and publishes the status. Returns whether hints can be relied on for the next one.
    async fn step(&mut self, is_poll: bool) -> bool {
        let control = *self.control.borrow_and_update();
        let result = if control.is_paused {
            Err(Error::Waiting("paused by request".to_owned()))
        } else {
            self.pass(control, is_poll).await
        };
        let since = self.status.offline.take().map_or_else(SystemTime::now, |offline| offline.since);
        (self.status.asked, self.status.paused) = (control.rescans, None);
        match &result {
            Ok(_) => (self.status.rescans, self.status.is_ready) = (control.rescans, true),
            Err(Error::Cluster(ClusterError::Unavailable(reason))) => {
                self.status.offline = Some(Offline { since, reason: reason.clone() });
            }
            Err(error) => self.status.paused = Some(error.to_string()),
        }
        self.publish();
        result.unwrap_or(false)
    }

    async fn pass(&mut self, control: ControlRequests, is_poll: bool) -> Result<bool> {
        let (id, project) = self
            .cluster
            .project(&self.config.project)?
            .ok_or_else(|| Error::Waiting(crate::PROJECT_DELETED.to_owned()))?;
        let passes = match &mut self.passes {
            Some(passes) => passes,
            slot @ None => {
                let (marker, link) = (
                    Marker::create(&self.config, self.config.terms.consent(&*self.cluster, id, &project.files)?)?,
                    Connection { cluster: Arc::clone(&self.cluster), author: self.config.author.clone() },
                );
                let state = link.call(&marker.project, Operation::State(v1::Nothing {})).await?;
                slot.insert(Passes::new(Session::open(link, marker, state)?))
            }
        };
        let (forgotten, is_asked) = (self.cluster.forgetting().0, control.rescans != self.status.rescans);
        if is_asked || self.rescan_at <= Instant::now() || forgotten != self.status.forgotten {
            (self.copies, self.rescan_at) = (Copies::default(), Instant::now() + RESCAN);
            passes.watches.invalidate();
        }
        let applied = *self.cluster.applied().borrow();
        passes.run(is_poll || is_asked).await?;
        self.ignored.update(passes, &self.config, &self.cluster, &self.control).await;
        (self.status.files, self.status.notes) = passes.status();
        if (is_poll || is_asked) && self.config.policy != WritePolicy::Off {
            self.status.remembers = self
                .copies
                .update(&*self.cluster, &passes.session.marker)
                .err()
                .map(|error| format!("{COPIES} is not up to date: {error}"));
        }
        self.status.notes.extend(self.status.remembers.clone());
        if is_poll && self.status.remembers.is_none() {
            (self.status.forgotten, self.status.applied) = (forgotten, applied);
        }
        let Mode::Polling(reason) = passes.watches.watcher.mode() else { return Ok(true) };
        self.status.notes.push(format!("files are read every {} s: {reason}", RETRY.as_secs()));
        passes.watches.invalidate();
        Ok(false)
    }

    fn publish(&self) {
        self.published.send_replace(self.ignored.add_to(self.status.clone()));
    }

    /// Whether the cluster has changed anything that a pass reads, since the last poll.
    fn has_news(&self) -> bool {
        !matches!(self.cluster.touched(self.status.applied), Touched::Changes { changes, .. } if changes.is_empty())
            || self.cluster.forgetting().0 != self.status.forgotten
            || !self.cluster.uses_git(&self.config.project).unwrap_or(true)
    }

    /// Waits until a pass is due.
    async fn wait<T: Send + Sync>(&mut self, applied: &mut watch::Receiver<T>, poll_at: &mut Instant) {
        let (mut quiet_at, mut first_hint, mut has_news) = (None, None, false);
        loop {
            let hint = async {
                match &mut self.passes {
                    Some(passes) => passes.next_hint().await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                biased;
                Ok(()) = self.control.changed() => return,
                quiet = hint => {
                    let latest = *first_hint.get_or_insert_with(Instant::now) + DELAY_MAX;
                    quiet_at = Some(latest.min(Instant::now() + quiet));
                }
                () = sleep_until(quiet_at.unwrap_or(*poll_at)) => return,
                Ok(()) = applied.changed(), if !has_news => if self.has_news() {
                    (has_news, *poll_at) = (true, (Instant::now() + AFTER_NEWS).min(*poll_at));
                },
                () = self.ignored.changed() => self.publish(),
            }
        }
    }
}
