//! Runs the live engine for the task files that the trunk ignores.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::pass::Passes;
use crate::control::ControlRequests;
use crate::repo::{Link, LiveFiles};
use crate::{Checkout, CheckoutStatus, Cluster, Config};

#[derive(Default)]
pub(super) struct Ignored {
    /// The trunk's rules, and the files that it has despite them.
    selection: (BTreeMap<String, String>, BTreeSet<String>),
    /// The trunk commits that `selection` was computed for.
    commits: Vec<String>,
    engine: Option<(watch::Receiver<CheckoutStatus>, DropGuard, JoinHandle<()>)>,
}

pub(super) fn state_dir(config: &Config) -> PathBuf {
    config.state_dir.join("ignored")
}

impl Ignored {
    /// Restarts the engine if it must sync other files.
    pub(super) async fn update(
        &mut self,
        passes: &Passes<impl Link>,
        config: &Config,
        cluster: &Arc<impl Cluster>,
        control: &watch::Receiver<ControlRequests>,
    ) {
        let session = &passes.session;
        if session.trunk.relation == crate::repo::trunk::Relation::Unrelated
            || (&self.commits, &self.selection.0) == (&session.trunk.bases, &session.record.ignores)
        {
            return;
        }
        self.commits.clone_from(&session.trunk.bases);
        let tracked: BTreeSet<_> =
            passes.trunk_files.blobs.keys().filter(|path| session.ignores.contains(path)).cloned().collect();
        let selection = (session.record.ignores.clone(), tracked.clone());
        if selection == self.selection {
            return;
        }
        self.stop().await;
        self.selection = selection;
        let only = LiveFiles { ignores: session.ignores.clone(), tracked, git: session.git.clone() };
        let config = Config { state_dir: state_dir(config), ..config.clone() };
        let (checkout, handle) = Checkout::new(config, Arc::clone(cluster));
        let (checkout, stop) = (checkout.restricted(only, control.clone()), CancellationToken::new());
        let guard = stop.clone().drop_guard();
        let task = tokio::spawn(async move { checkout.keep_running(stop, || std::future::ready(Ok(()))).await });
        self.engine = Some((handle.watch_status(), guard, task));
    }

    pub(super) async fn stop(&mut self) {
        if let Some((_, guard, task)) = self.engine.take() {
            drop(guard);
            drop(task.await);
        }
    }

    /// Waits until the engine's status changes.
    pub(super) async fn changed(&mut self) {
        if let Some((status, ..)) = &mut self.engine
            && status.changed().await.is_ok()
        {
            return;
        }
        std::future::pending::<()>().await;
    }

    pub(super) fn add_to(&self, mut status: CheckoutStatus) -> CheckoutStatus {
        if let Some(live) = self.engine.as_ref().map(|(live, ..)| live.borrow().clone()) {
            status.files.extend(live.files);
            status.notes.extend(live.stopped.map(|reason| format!("sync of ignored files: {reason}")));
            (status.rescans, status.forgotten) =
                (status.rescans.min(live.rescans), status.forgotten.min(live.forgotten));
        }
        status
    }
}
