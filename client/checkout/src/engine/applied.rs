//! When a checkout looks at what the cluster has applied: at once after a pause, and at a bounded rate while much is written.

use std::time::Duration;

use tokio::sync::watch::{self, error::RecvError};
use tokio::time::{Instant, sleep_until, timeout_at};
use zyflow_machine::id::Revision;

/// The least time between two looks, so that a thousand edits in a second cost two hundred.
const EDITS_GAP: Duration = Duration::from_millis(5);

/// The same while no file waits for a revision, and what is written changes none: notes, claims and the like, and edits in other projects.
const RUNTIME_GAP: Duration = Duration::from_millis(40);

/// See the module.
pub(super) struct Applied {
    revision: watch::Receiver<Revision>,
    edited: Option<watch::Receiver<()>>,
    looked: Option<Instant>,
}

impl Applied {
    pub(super) fn new(revision: watch::Receiver<Revision>, edited: Option<watch::Receiver<()>>) -> Self {
        Self { revision, edited, looked: None }
    }

    /// Waits until it is time to look. Nothing is lost where the wait is given up.
    ///
    /// A revision that `is_awaited` may hold no edit: it may be that of a new session, or of a command that was refused.
    pub(super) async fn next(&mut self, is_awaited: bool) -> Result<(), RecvError> {
        if let Some(looked) = self.looked {
            if !is_awaited && let Some(mut edited) = self.edited.clone() {
                // By an edit or by time: both end the gap.
                drop(timeout_at(looked + RUNTIME_GAP, edited.changed()).await);
            }
            if looked.elapsed() < EDITS_GAP {
                sleep_until(looked + EDITS_GAP).await;
            }
        }
        self.revision.changed().await?;
        if let Some(edited) = &mut self.edited {
            edited.mark_unchanged();
        }
        self.looked = Some(Instant::now());
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn an_edit_or_an_awaited_revision_is_looked_at_sooner_than_a_note() {
        let (revision, edited) = (watch::Sender::new(Revision(0)), watch::Sender::new(()));
        let mut applied = Applied::new(revision.subscribe(), Some(edited.subscribe()));
        for (is_edit, is_awaited, gap) in [
            (false, false, Duration::ZERO),
            (false, false, RUNTIME_GAP),
            (true, false, EDITS_GAP),
            (false, false, RUNTIME_GAP),
            (false, true, EDITS_GAP),
            (false, false, RUNTIME_GAP),
        ] {
            let begun = Instant::now();
            revision.send_modify(|revision| revision.0 += 1);
            edited.send_if_modified(|()| is_edit);
            // Something else comes in between, as in the engine's loop.
            if timeout_at(begun + EDITS_GAP / 5, applied.next(is_awaited)).await.is_err() {
                applied.next(is_awaited).await.unwrap();
            }
            assert_eq!(begun.elapsed(), gap);
        }
    }
}
