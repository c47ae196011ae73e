//! When a busy leader sends what to one follower. Only times are decided here: every entry still goes to every follower, in order.
//!
//! ```text
//!   a follower that the majority needs    1 . 2 . 3 . 4 . 5 . 6 . 7      each entry at once, with the commit index of the one before
//!   a spare follower                      1 . . . . . 234 . . . . 567    what has gathered, after a pause
//! ```
//! A follower is spare while its answers come after the commit that they are about. It then wakes, syncs and answers once for several entries.
//! An answer that comes before its commit ends the pause at once. Some follower's answer comes before each commit, so those
//! that made the last majority never pause, and if one of them stalls, a write waits for the rest of one pause.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::future::FutureExt;
use futures::stream::{Stream, StreamExt};
use openraft::raft::AppendEntriesRequest;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};
use zyflow_storage::types::TypeConfig;

/// How long a new commit index waits for entries to go with; the wait grows by this much with each append that closely follows the last. openraft
/// sends it as soon as a majority has an entry; under load that is a wake-up and an answer more on every follower, just before the next entry comes.
/// Followers apply so much later. A single save is applied everywhere at once.
const COMMIT_HELD: Duration = Duration::from_millis(1);

/// The longest that a new commit index waits.
const COMMIT_HELD_MAX: Duration = Duration::from_millis(6);

/// Entries follow each other closely within this time.
const BUSY_GAP: Duration = Duration::from_millis(10);

/// The longest pause of a spare follower; it grows as the wait of a commit index does. It is what a stall of another follower can add to a write.
const SPARE_PAUSE_MAX: Duration = Duration::from_millis(3);

type Append = AppendEntriesRequest<TypeConfig>;

/// The highest commit index that a request for any follower has carried. Clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Committed(Arc<AtomicU64>);

/// The pacing of one stream of appends.
pub(crate) struct Pacing {
    committed: Committed,
    /// The last entry that the follower has said it has.
    matching: AtomicU64,
    is_spare: watch::Sender<bool>,
}

/// What [`Pacing::paced`] remembers between two requests.
struct Paced<S> {
    requests: S,
    committed: Committed,
    is_spare: watch::Receiver<bool>,
    /// When entries were sent last.
    entries_at: Option<Instant>,
    /// How long a commit index waits now; zero = entries don't follow each other closely.
    hold: Duration,
    /// Whether the last request had entries, and left none behind that were committed: a follower that catches up never pauses.
    may_pause: bool,
}

impl Pacing {
    pub(crate) fn new(committed: Committed) -> Self {
        Self { committed, matching: AtomicU64::new(0), is_spare: watch::Sender::new(false) }
    }

    /// The follower has answered that it has everything up to this entry. openraft must not have heard of that yet.
    pub(crate) fn hear(&self, matching: u64) {
        if matching > self.matching.fetch_max(matching, Ordering::Relaxed) {
            let is_spare = matching <= self.committed.0.load(Ordering::Relaxed);
            self.is_spare.send_if_modified(|known| std::mem::replace(known, is_spare) != is_spare);
        }
    }

    /// The requests in their order. openraft makes each one when it is asked for, with all entries that there are by then.
    pub(crate) fn paced<S>(&self, requests: S) -> impl Stream<Item = Append> + Send + use<S>
    where
        S: Stream<Item = Append> + Send + Unpin,
    {
        let paced = Paced {
            requests: requests.fuse(),
            committed: self.committed.clone(),
            is_spare: self.is_spare.subscribe(),
            entries_at: None,
            hold: Duration::ZERO,
            may_pause: false,
        };
        futures::stream::unfold(paced, async |mut paced| Some((paced.next().await?, paced)))
            .flat_map(futures::stream::iter)
    }
}

impl<S: Stream<Item = Append> + Unpin> Paced<S> {
    /// What is sent next. While entries follow each other closely, a request without entries waits a moment for the next, and is left out if that
    /// begins at the same place: it says the same and more, and its answer counts for both.
    async fn next(&mut self) -> Option<Vec<Append>> {
        let hold = self.hold;
        if self.may_pause && !hold.is_zero() {
            // The pause ends either way.
            let _ = timeout(hold.min(SPARE_PAUSE_MAX), self.is_spare.wait_for(|is_spare| !is_spare)).await;
        }
        let mut taken = vec![self.take().await?];
        if taken[0].entries.is_empty() {
            let next = if hold.is_zero() { self.take().now_or_never() } else { timeout(hold, self.take()).await.ok() };
            if let Some(next) = next.flatten() {
                taken.retain(|news| news.prev_log_id != next.prev_log_id);
                taken.push(next);
            }
        }
        let sent = taken.last().and_then(|request| Some((request.entries.last()?.log_id, request.leader_commit)));
        self.may_pause = sent.is_some_and(|(last, committed)| committed.is_none_or(|id| id.index <= last.index));
        if sent.is_some() {
            let is_busy = self.entries_at.replace(Instant::now()).is_some_and(|before| before.elapsed() < BUSY_GAP);
            self.hold = if is_busy { (hold + COMMIT_HELD).min(COMMIT_HELD_MAX) } else { Duration::ZERO };
        }
        Some(taken)
    }

    async fn take(&mut self) -> Option<Append> {
        let request = self.requests.next().await?;
        if let Some(committed) = request.leader_commit {
            self.committed.0.fetch_max(committed.index, Ordering::Relaxed);
        }
        Some(request)
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use zyflow_storage::types::{Entry, EntryPayload, LogId, Vote};

    use super::*;

    const WITHIN: Duration = Duration::from_secs(10);

    /// For a follower that the majority needs.
    fn held(requests: impl Stream<Item = Append> + Send + Unpin) -> impl Stream<Item = Append> {
        Pacing::new(Committed::default()).paced(requests)
    }

    /// A follower that has answered for entry 1 after another follower's request had said that it is committed.
    async fn spare() -> Pacing {
        let committed = Committed::default();
        Pacing::new(committed.clone()).paced(futures::stream::iter([request(1, true)])).count().await;
        let late = Pacing::new(committed);
        late.hear(1);
        late
    }

    /// The milliseconds from each request to the next.
    async fn gaps(pacing: &Pacing, requests: Vec<Append>) -> Vec<u128> {
        let times: Vec<_> = pacing.paced(futures::stream::iter(requests)).map(|_| Instant::now()).collect().await;
        times.windows(2).map(|pair| (pair[1] - pair[0]).as_millis()).collect()
    }

    fn burst() -> Vec<Append> {
        (2..8).map(|nth| request(nth, false)).collect()
    }

    fn request(nth: u64, is_news_alone: bool) -> Append {
        let log_id = LogId::new_term_index(1, nth);
        let entry = Entry { log_id, payload: EntryPayload::Blank };
        let entries = if is_news_alone { Vec::new() } else { vec![entry] };
        AppendEntriesRequest {
            vote: Vote::new_committed(1, 1),
            prev_log_id: Some(log_id),
            entries,
            leader_commit: Some(log_id),
        }
    }

    #[tokio::test]
    async fn news_that_the_next_request_repeats_is_left_out() {
        let sent = [request(1, false), request(2, true), request(2, false), request(3, true)];
        let entries = held(futures::stream::iter(sent)).map(|request| request.entries.len());
        assert_eq!(entries.collect::<Vec<_>>().await, [1, 1, 0]);
    }

    #[tokio::test]
    async fn news_of_a_single_write_does_not_wait() {
        let quiet = futures::stream::iter([request(1, false), request(2, true)]).chain(futures::stream::pending());
        assert_eq!(held(quiet).take(2).count().now_or_never(), Some(2));
    }

    #[tokio::test(start_paused = true)]
    async fn news_waits_longer_as_more_entries_have_followed_each_other_closely() {
        for (entries, expected) in [(2, COMMIT_HELD), (4, 3 * COMMIT_HELD), (40, COMMIT_HELD_MAX)] {
            let sent = (0..=entries).map(|nth| request(nth, nth == entries));
            let begun = Instant::now();
            let quiet = futures::stream::iter(sent).chain(futures::stream::pending());
            held(quiet).any(async |request| request.entries.is_empty()).await;
            assert_eq!(begun.elapsed(), expected, "after {entries} entries");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_follower_that_answers_after_the_commit_pauses() {
        assert_eq!(gaps(&spare().await, burst()).await, [0, 1, 2, 3, 3], "and not for a single write");
        let needed = spare().await;
        needed.hear(2);
        assert_eq!(gaps(&needed, burst()).await, [0; 5]);
        needed.hear(2);
        assert_eq!(gaps(&needed, burst()).await, [0; 5], "it has only answered the news of that commit");
    }

    #[tokio::test(start_paused = true)]
    async fn an_answer_before_its_commit_ends_the_pause() {
        let pacing = spare().await;
        let mut paced = pin!(pacing.paced(futures::stream::iter(burst())));
        assert_eq!(paced.by_ref().take(4).count().await, 4);
        assert!(paced.next().now_or_never().is_none(), "it pauses");
        pacing.hear(100);
        assert!(paced.next().now_or_never().is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn a_follower_that_catches_up_does_not_pause() {
        let behind = |request| Append { leader_commit: Some(LogId::new_term_index(1, 100)), ..request };
        assert_eq!(gaps(&spare().await, burst().into_iter().map(behind).collect()).await, [0; 5]);
    }

    #[tokio::test]
    async fn what_is_held_comes_in_order_and_all_of_it() {
        for news in 0..16_u64 {
            let sent: Vec<_> = (0..4).map(|nth| request(nth, news >> nth & 1 == 1)).collect();
            let quiet = futures::stream::iter(sent).chain(futures::stream::pending());
            let commits = held(quiet).take(4).map(|request| request.leader_commit.map(|id| id.index));
            let all = timeout(WITHIN, commits.collect::<Vec<_>>()).await;
            assert_eq!(all, Ok(vec![Some(0), Some(1), Some(2), Some(3)]), "news alone: {news:04b}");
        }
    }
}
