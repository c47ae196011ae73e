//! Runs a checkout: one thread of its own, and an event loop in it.
//!
//! ```text
//!   select() ─▶ Event ─▶ the sync machine   ─▶ commands to propose ─▶ publish status
//!      ▲            hint · applied · response · control · timer              │
//!      └─────────────────────────────────────────────────────────────────────┘
//! ```
//!
//! Everything between two `select`s is synchronous and on the checkout's own thread, file IO and fsync included: nothing is shared,
//! so nothing is locked, and a slow disk stalls this checkout only. Commands to the cluster fly beside the loop, at most one per
//! file.
//!
//! It decides nothing: `sync` does.

mod applied;
mod barrier;
mod claim;
mod cloud;
mod host;
mod lasting;
mod pulse;
mod run;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::thread;

use tokio::sync::{oneshot, watch};
use tokio_util::sync::CancellationToken;

use crate::cluster::Cluster;
use crate::config::Config;
use crate::control::ControlRequests;
pub use crate::error::Error;
use crate::globs::FileFilter;
use crate::reconcile::Take;
use crate::repo::{self, Driver, LiveFiles};
use crate::status::CheckoutStatus;
use pulse::Pulse;
use run::Engine;

/// A checkout that isn't running yet.
pub struct Checkout<C> {
    config: Config,
    cluster: Arc<C>,
    control: watch::Receiver<ControlRequests>,
    status: watch::Sender<CheckoutStatus>,
    pulse: Pulse,
    only: Option<Arc<dyn FileFilter>>,
    seams: Seams,
}

/// What others may ask of a running checkout.
#[derive(Clone, Debug)]
pub struct Handle {
    control: watch::Sender<ControlRequests>,
    status: watch::Receiver<CheckoutStatus>,
    pulse: Pulse,
}

/// Where tests let the world interfere.
#[derive(Clone, Default)]
struct Seams {
    #[cfg(test)]
    before_swap: Option<Arc<dyn Fn(&crate::path::FilePath) + Send + Sync>>,
    #[cfg(test)]
    is_deaf: bool,
    /// No writer can be seen, as where the writer is another user's.
    #[cfg(test)]
    is_blind: bool,
    #[cfg(test)]
    way: Option<crate::write::Way>,
    /// How often folders were walked through.
    #[cfg(test)]
    walks: Arc<std::sync::atomic::AtomicUsize>,
    /// Another program than `git`, and how long it is waited for.
    #[cfg(test)]
    git: Option<(std::path::PathBuf, std::time::Duration)>,
}

impl Handle {
    /// How the checkout stands.
    #[must_use]
    pub fn status(&self) -> CheckoutStatus {
        let mut status = self.status.borrow().clone();
        if let Some(reason) = self.pulse.why_stuck() {
            (status.paused, status.is_hung) = (Some(reason), true);
        }
        status
    }

    /// Whether [`Handle::pause`] holds.
    #[must_use]
    pub fn is_paused(&self) -> bool {
        self.control.borrow().is_paused
    }

    /// The status as it changes.
    #[must_use]
    pub fn watch_status(&self) -> watch::Receiver<CheckoutStatus> {
        self.status.clone()
    }

    /// Reads and writes nothing until [`Handle::resume`].
    pub fn pause(&self) {
        self.control.send_modify(|control| control.is_paused = true);
    }

    /// Goes on after [`Handle::pause`], and looks at everything. [`Handle::looked`] tells when that is done.
    #[expect(clippy::must_use_candidate, reason = "whoever doesn't wait for it needs no number")]
    pub fn resume(&self) -> u64 {
        self.control.send_modify(|control| control.is_paused = false);
        self.rescan()
    }

    /// Looks at everything now. [`Handle::looked`] tells when that is done.
    #[expect(clippy::must_use_candidate, reason = "whoever doesn't wait for it needs no number")]
    pub fn rescan(&self) -> u64 {
        let mut number = 0;
        self.control.send_modify(|control| {
            control.rescans = control.rescans.wrapping_add(1);
            number = control.rescans;
        });
        number
    }

    /// Lets the deletions spread that are held because there are many.
    pub fn confirm_deletions(&self) {
        self.control.send_modify(|control| control.confirmed_deletions = control.confirmed_deletions.wrapping_add(1));
    }

    /// Says what to do with files that differ from the cluster's and were never agreed on.
    pub fn take(&self, take: Take) {
        self.control.send_modify(|control| control.take = Some(take));
    }
}

impl<C> Clone for Checkout<C> {
    fn clone(&self) -> Self {
        let (config, cluster) = (self.config.clone(), Arc::clone(&self.cluster));
        let (control, status, seams) = (self.control.clone(), self.status.clone(), self.seams.clone());
        Self { config, cluster, control, status, pulse: self.pulse.clone(), only: self.only.clone(), seams }
    }
}

impl<C: Cluster> Checkout<C> {
    /// A checkout, and the handle to it. Nothing is opened yet.
    #[must_use]
    pub fn new(config: Config, cluster: Arc<C>) -> (Self, Handle) {
        let (control_tx, control) = watch::channel(ControlRequests { take: config.take, ..ControlRequests::default() });
        let status =
            CheckoutStatus { root: config.root.clone(), project: config.project.clone(), ..CheckoutStatus::default() };
        let (status, status_rx) = watch::channel(status);
        let handle = Handle { control: control_tx, status: status_rx, pulse: Pulse::default() };
        (
            Self { config, cluster, control, status, pulse: handle.pulse.clone(), only: None, seams: Seams::default() },
            handle,
        )
    }

    /// Runs until `shutdown`, or until something is wrong that waiting doesn't mend. Dropping the future stops the thread as well.
    ///
    /// # Errors
    /// [`Error`]; the files and what is remembered of them are as they were.
    pub async fn run(&self, shutdown: CancellationToken) -> Result<(), Error> {
        let this = self.clone();
        let root = self.config.root.clone();
        let stop = shutdown.child_token();
        let _stop_when_dropped = stop.clone().drop_guard();
        let (done_tx, done) = oneshot::channel();
        let body = move || {
            // A receiver that is gone means that nobody waits for the result any more.
            let _ = done_tx.send(this.run_here(&stop));
        };
        let failed = |reason: String| Error::Thread { root: root.clone(), reason };
        thread::Builder::new().name("checkout".to_owned()).spawn(body).map_err(|error| failed(error.to_string()))?;
        done.await.map_err(|_| failed("it panicked".to_owned()))?
    }

    fn run_here(self, stop: &CancellationToken) -> Result<(), Error> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime =
            runtime.map_err(|error| Error::Thread { root: self.config.root.clone(), reason: error.to_string() })?;
        runtime.block_on(self.pulse.watch(self.follow_workflow(stop)))
    }

    /// The same checkout as a part of one in the git workflow.
    pub(crate) fn restricted(self, only: LiveFiles, control: watch::Receiver<ControlRequests>) -> Self {
        Self { only: Some(Arc::new(only)), control, ..self }
    }

    async fn follow_workflow(&self, stop: &CancellationToken) -> Result<(), Error> {
        if self.only.is_some() {
            return Engine::open(self.clone())?.run(stop, || true).await;
        }
        let (root, uses_git) = (&self.config.root, || self.cluster.uses_git(&self.config.project));
        let _claim = claim::Claim::new(root)?;
        while !stop.is_cancelled() {
            if uses_git().map_err(|source| Error::Cluster { root: root.clone(), source })? {
                let Self { config, cluster, control, status, .. } = self.clone();
                stop.run_until_cancelled(Box::pin(Driver::new(config, cluster, control, status).run()))
                    .await
                    .transpose()?;
            } else {
                repo::forget(root);
                Engine::open(self.clone())?.run(stop, || !uses_git().unwrap_or(false)).await?;
            }
        }
        Ok(())
    }
}
