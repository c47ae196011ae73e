//! Connections that haven't said who they are yet: so many at a time, and the one that has waited longest gives way to the next.
//!
//! A handshake takes milliseconds. Whoever opens thousands of connections and says nothing only pushes out others that say nothing, and keeps nobody
//! from connecting.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::oneshot;

/// How many connections may be in their handshake at one time.
pub const UNFINISHED_MAX: usize = 1_024;

#[derive(Debug, Default)]
struct Waiting {
    next: u64,
    /// In the order in which they came; dropping one tells it to go.
    turns: BTreeMap<u64, oneshot::Sender<()>>,
}

/// The connections of one port that are in their handshake.
#[derive(Clone, Debug, Default)]
pub struct Unfinished(Arc<Mutex<Waiting>>);

impl Unfinished {
    /// Does the handshake of a connection. `None` = it took long, and others came.
    pub async fn finish<T>(&self, handshake: impl Future<Output = T>) -> Option<T> {
        self.finish_among(UNFINISHED_MAX, handshake).await
    }

    async fn finish_among<T>(&self, at_most: usize, handshake: impl Future<Output = T>) -> Option<T> {
        let (told, gives_way) = oneshot::channel();
        let turn = {
            let mut waiting = self.waiting();
            let turn = waiting.next;
            waiting.next += 1;
            waiting.turns.insert(turn, told);
            if waiting.turns.len() > at_most {
                waiting.turns.pop_first();
            }
            turn
        };
        let _turn = Turn { among: self, turn };
        tokio::select! {
            done = handshake => Some(done),
            _ = gives_way => None,
        }
    }

    fn waiting(&self) -> MutexGuard<'_, Waiting> {
        self.0.lock()
    }
}

struct Turn<'a> {
    among: &'a Unfinished,
    turn: u64,
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        self.among.waiting().turns.remove(&self.turn);
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use tokio::time::timeout;

    use super::*;

    #[tokio::test]
    async fn the_one_that_has_waited_longest_gives_way() {
        let unfinished = Unfinished::default();
        let mut silent = Vec::new();
        for _ in 0..3 {
            let unfinished = unfinished.clone();
            silent.push(tokio::spawn(async move { unfinished.finish_among(2, pending::<()>()).await }));
            // Each has its turn before the next comes.
            tokio::task::yield_now().await;
        }
        assert_eq!(silent.remove(0).await.unwrap(), None);
        assert_eq!(unfinished.finish_among(2, ready(7)).await, Some(7), "who speaks gets through");
        assert_eq!(silent.remove(0).await.unwrap(), None);
        let last = timeout(std::time::Duration::from_millis(20), silent.remove(0)).await;
        assert!(last.is_err(), "one place is free again");
        assert_eq!(unfinished.waiting().turns.len(), 1);
    }
}
