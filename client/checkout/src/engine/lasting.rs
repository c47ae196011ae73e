//! A checkout that lasts: whatever ends it, a folder that isn't there, a new clone in its place, a disk that can't be read or a panic, is told, and
//! it begins anew after a pause.

use std::future::Future;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout_at};
use tokio_util::sync::CancellationToken;
use zyflow_stdx::Backoff;
use zyflow_stdx::error_chain;

use super::{Checkout, Handle};
use crate::cluster::Cluster;

/// The first pause before it begins anew, doubled up to [`PAUSE_MAX`].
const PAUSE_FIRST: Duration = Duration::from_millis(250);

/// A folder that comes back is noticed within this: 5 s. Looking for it costs next to nothing.
const PAUSE_MAX: Duration = Duration::from_secs(5);

impl<C: Cluster> Checkout<C> {
    /// Runs until `shutdown`. `may_begin` is asked each time before; its `Err` says why not.
    pub async fn keep_running<F>(&self, shutdown: CancellationToken, may_begin: impl Fn() -> F + Send + Sync)
    where
        F: Future<Output = Result<(), String>> + Send,
    {
        let mut control = self.control.clone();
        let mut pause = Backoff::new(PAUSE_FIRST, PAUSE_MAX);
        let mut told = String::new();
        while !shutdown.is_cancelled() {
            control.mark_unchanged();
            let begun = Instant::now();
            let reason = match may_begin().await {
                Ok(()) => match self.run(shutdown.clone()).await {
                    Ok(()) => return,
                    Err(error) => error_chain(&error),
                },
                Err(reason) => reason,
            };
            if begun.elapsed() > PAUSE_MAX {
                pause = Backoff::new(PAUSE_FIRST, PAUSE_MAX);
            }
            if reason != told {
                tracing::error!(checkout = %self.config.root.display(), reason, "a checkout stopped and will restart");
            }
            let stopped = format!("stopped, retrying every few seconds: {reason}");
            self.status.send_modify(|status| status.stopped = Some(stopped));
            told = reason;
            tokio::select! {
                () = shutdown.cancelled() => return,
                // Whoever asks for something doesn't wait.
                Ok(()) = control.changed() => {}
                () = sleep(pause.next_delay()) => {}
            }
        }
    }
}

impl Handle {
    /// Waits until everything was looked at that was asked for by this number ([`Handle::rescan`], [`Handle::resume`]).
    ///
    /// # Errors
    /// Why that isn't so after `within`.
    pub async fn looked(&self, number: u64, within: Duration) -> Result<(), String> {
        if self.control.borrow().is_paused {
            return Err("paused by request, until `zyflow checkout resume`".to_owned());
        }
        let deadline = Instant::now() + within;
        let mut status = self.status.clone();
        let is_done = |status: &crate::CheckoutStatus| status.rescans >= number && status.stopped.is_none();
        if let Ok(Ok(_)) = timeout_at(deadline, status.wait_for(is_done)).await {
            return Ok(());
        }
        let status = self.status();
        // On a busy machine the status may be older than the request, and whatever paused the checkout then may be over.
        let reason = status.stopped.or(status.paused.filter(|_| status.asked >= number));
        Err(reason.unwrap_or_else(|| "it is still being scanned".to_owned()))
    }
}
