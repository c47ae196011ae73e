//! A thread of low priority for entries that nobody on this node waits for.
//!
//! A follower learns that an entry is committed together with the next one, which it has to sync and acknowledge. If it applied the first on the
//! consensus thread, that acknowledgement, and with it every writer, would wait for it.

use std::sync::mpsc;

use tokio::sync::oneshot;
use tracing::warn;
use zyflow_storage::tables::yield_to_others;

/// As that of the tables' writer, which this thread feeds.
const NICE: i32 = 5;

type Job = Box<dyn FnOnce() + Send>;

/// The thread ends with the last clone of this.
#[derive(Clone)]
pub(crate) struct Background {
    jobs: mpsc::Sender<Job>,
}

impl Background {
    /// `None` = the system gives no thread, and writes are only slower.
    pub(crate) fn start() -> Option<Self> {
        let (jobs, queue) = mpsc::channel::<Job>();
        let started = std::thread::Builder::new().name("applier".to_owned()).spawn(move || {
            yield_to_others(NICE);
            for job in queue {
                job();
            }
        });
        if let Err(error) = started {
            warn!(%error, "no thread could be started for applying entries: they are applied on the consensus thread");
            return None;
        }
        Some(Self { jobs })
    }

    /// What `work` gives; `None` = it has panicked, or earlier work has.
    pub(crate) async fn run<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> Option<T> {
        let (reply, answer) = oneshot::channel();
        // Whoever asked may be gone.
        self.jobs.send(Box::new(move || drop(reply.send(work())))).ok()?;
        answer.await.ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The tables may be torn then: nothing more must be applied, and nobody may wait for ever.
    #[tokio::test]
    async fn after_a_panic_no_work_is_done_and_each_caller_is_told() {
        let background = Background::start().unwrap();
        assert_eq!(background.run(|| 1).await, Some(1));
        assert_eq!(background.run::<u8>(|| panic!("on purpose")).await, None);
        assert_eq!(background.run(|| 2).await, None);
    }
}
