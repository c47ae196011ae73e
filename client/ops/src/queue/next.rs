//! Finds the next task, waits for one, and claims it.

use std::time::Duration;

use tokio::time::{Instant, timeout};
use zyflow_api::v1;
use zyflow_api::v1::queue_query::Question;
use zyflow_api::v1::{queue_answer, queue_query};
use zyflow_machine::command::Expected;
use zyflow_machine::id::RecordId;
use zyflow_machine::outcome::{Outcome, Reject};
use zyflow_sdk::moment::Moment;
use zyflow_sdk::read::{Answer, Consistency, Read, TaskFilter};
use zyflow_sdk::watch::{Begin, News, WatchFilter};

use super::claim::{extent, start_mark};
use super::{LEVEL, needs_upgrade, scoped_query};
use crate::caller::{expecting, group};
use crate::queue::{Claimed, Lease};
use crate::resolve::{Scope, TaskRef};
use crate::{Caller, Code, Commit, Failure, Id, Result};

/// Races that [`claim_next`] may lose in a row. Each has a winner, so this many workers can ask at once.
const CLAIM_TRIES_MAX: usize = 1024;

/// A waiting caller asks at least this often, because older nodes don't say when a lease ends.
const RECHECK_INTERVAL: Duration = Duration::from_mins(1);

/// A waiting caller asks at most this often, however many events there are.
const RECHECK_PAUSE: Duration = Duration::from_millis(50);

/// The result of asking for work.
#[derive(Clone, Debug)]
pub enum Next<T> {
    /// A task is ready.
    Task(T),
    /// A sentence that says why no task is ready.
    Nothing(String),
}

impl<T> Next<T> {
    /// Treats an empty queue as an error.
    pub fn required(self) -> Result<T> {
        match self {
            Self::Task(task) => Ok(task),
            Self::Nothing(why) => Err(Failure::new(Code::NotFound, why)),
        }
    }
}

/// The task that [`claim_next`] would claim.
pub async fn next(caller: &Caller, scope: &Scope, lease: &Lease, wait: Duration) -> Result<Next<Answer<Id>>> {
    let answer = Search::new(caller, scope, lease, wait).await?.offer().await?;
    Ok(match answer.value.offer.clone() {
        Some(offer) => Next::Task(answer.map(|_| Id(RecordId::from_u64(offer.task)))),
        None => nothing(&answer.value),
    })
}

/// Claims the best ready task, and waits up to `wait` for one. Simultaneous callers get different tasks.
pub async fn claim_next(
    caller: &Caller,
    scope: &Scope,
    lease: &Lease,
    wait: Duration,
) -> Result<Next<Commit<Claimed>>> {
    lease.check()?;
    let commit = match caller.first_commit().await? {
        Some(first) => first,
        None => match Box::pin(claim_offer(caller, scope, lease, wait)).await? {
            Next::Task(commit) if commit.is_duplicate => commit.with(()),
            Next::Nothing(_) if let Some(first) = caller.first_commit().await? => first,
            next @ (Next::Task(_) | Next::Nothing(_)) => return Ok(next),
        },
    };
    // Another attempt with this idempotency key came first, and may have claimed another task.
    let event =
        crate::event::of_commit(caller, &commit, "claimed", |event| event.provenance.request == caller.key).await?;
    let claimed = Claimed::new(Id(event.record), &[event.record], &commit);
    Ok(Next::Task(commit.with(claimed)))
}

async fn claim_offer(caller: &Caller, scope: &Scope, lease: &Lease, wait: Duration) -> Result<Next<Commit<Claimed>>> {
    let mut search = Search::new(caller, scope, lease, wait).await?;
    search.next.will_claim = true;
    while search.lost_races < CLAIM_TRIES_MAX {
        let Answer { revision, value: answer, .. } = search.offer().await?;
        let Some(offer) = answer.offer.clone() else { return Ok(nothing(&answer)) };
        let task = RecordId::from_u64(offer.task);
        let others = answer.covered.iter().copied().map(RecordId::from_u64).filter(|other| *other != task);
        let tasks: Vec<_> = std::iter::once(task).chain(others).collect();
        let held = tasks[1..].iter().map(|other| lease.hold(caller, *other));
        let mut body = group(std::iter::once(lease.start(caller, task, offer.mark)).chain(held).collect());
        let mut extension = lease.extension(caller);
        if answer.level >= LEVEL {
            extension.offer = Some(Expected { record: task, revision });
        } else if lease.whole.is_some() {
            return Err(needs_upgrade("claiming a section or a file"));
        } else {
            body = expecting(Some(revision), &[task], body);
        }
        match Box::pin(caller.propose(body, Some(extension))).await? {
            Outcome::Stale { .. } | Outcome::Rejected(Reject::NotFound { .. }) => {}
            // By the leader's clock, a lease has not ended yet.
            Outcome::Rejected(Reject::Claimed { .. }) => search.next.skip.push(offer.task),
            outcome @ (Outcome::Accepted { .. } | Outcome::Rejected(_) | Outcome::Duplicate(_)) => {
                let commit = Commit::of(outcome, &format!("task {task}"))?;
                let claimed = Claimed { abandoned_by: offer.abandoned_by, ..Claimed::new(Id(task), &tasks, &commit) };
                return Ok(Next::Task(commit.with(claimed)));
            }
        }
        search.lost_races += 1;
        search.read_newest();
    }
    Err(Failure::new(Code::Claimed, "others claimed every available task first: try again"))
}

fn nothing<T>(answer: &v1::QueueAnswer) -> Next<T> {
    Next::Nothing(format!("no task can be started: {}", answer.summary))
}

struct Search<'c> {
    caller: &'c Caller,
    query: v1::QueueQuery,
    next: queue_query::Next,
    read: Read,
    started: Instant,
    wait: Duration,
    lost_races: usize,
}

impl<'c> Search<'c> {
    async fn new(caller: &'c Caller, scope: &Scope, lease: &Lease, wait: Duration) -> Result<Self> {
        let preferred_project = caller.workspace.as_ref().and_then(|workspace| workspace.project.clone());
        let next = queue_query::Next { preferred_project, ..queue_query::Next::default() };
        let mut query = scoped_query(caller, scope, Question::Next(next.clone())).await?;
        query.holder = lease.holder(caller);
        query.set_extent(extent(lease.whole).into());
        Ok(Self { caller, query, next, read: caller.read, started: Instant::now(), wait, lost_races: 0 })
    }

    /// Asks until there is an offer or the wait is over. Waiting outlasts elections and lost connections.
    async fn offer(&mut self) -> Result<Answer<Box<v1::QueueAnswer>>> {
        loop {
            let left = self.wait.saturating_sub(self.started.elapsed());
            self.next.explain = left.is_zero();
            match self.ask().await {
                Ok(answer) if answer.value.offer.is_none() && !left.is_zero() => self.until_change(&answer, left).await,
                Err(failure) if failure.code.exit() == zyflow_sdk::Exit::Unavailable && !left.is_zero() => {}
                result => return result,
            }
            tokio::time::sleep(RECHECK_PAUSE).await;
            self.next.skip.clear();
            self.lost_races = 0;
            self.read_newest();
        }
    }

    /// A weaker read could give the same answer again.
    fn read_newest(&mut self) {
        self.read = Read { consistency: Consistency::Linearizable, ..self.caller.now() };
    }

    async fn ask(&self) -> Result<Answer<Box<v1::QueueAnswer>>> {
        let site = Box::pin(crate::git::site(self.caller, self.lost_races == 0)).await?;
        let query = v1::QueueQuery { site, question: Some(Question::Next(self.next.clone())), ..self.query.clone() };
        match self.caller.client.queue(self.read, query).await? {
            Some(answer) => Ok(answer),
            None => Box::pin(self.ask_older_node()).await,
        }
    }

    async fn ask_older_node(&self) -> Result<Answer<Box<v1::QueueAnswer>>> {
        let (project, change) = (self.query.project.map(RecordId::from_u64), self.query.change.map(RecordId::from_u64));
        let filter = TaskFilter { project, change, is_ready: true, limit: 1, ..TaskFilter::default() };
        let found = self.caller.client.tasks(self.read, filter).await?;
        let summary = "all are done, in progress, claimed or blocked".to_owned();
        let mut answer = v1::QueueAnswer { summary, ..v1::QueueAnswer::default() };
        if let Some(task) = found.value.tasks.first() {
            let (task, file) = TaskRef::from(Id(task.block.id)).locate(self.caller).await?;
            answer.offer = Some(queue_answer::Offer {
                task: task.to_u64(),
                mark: start_mark(&file.text, task),
                abandoned_by: None,
            });
        }
        Ok(found.map(|_| Box::new(answer)))
    }

    /// Waits for an event after the answer, or for the end of a lease or a deferral.
    async fn until_change(&self, answer: &Answer<Box<v1::QueueAnswer>>, left: Duration) {
        if !self.next.skip.is_empty() {
            return;
        }
        let timer = answer.value.retry_at_ms.map(|at| Duration::from_millis(at.saturating_sub(answer.time.0)));
        // Not filtered by project: a blocker can be in any.
        let begin = Begin::After(Moment::Revision(answer.revision));
        let mut watch = self.caller.client.watch(WatchFilter::default(), begin, None, Some(self.read.within));
        let event = async { while let Ok(Some(News::Bookmark(_))) = watch.next().await {} };
        // However it ends, the next query finds out why.
        let _ = timeout(timer.unwrap_or(left).min(left).min(RECHECK_INTERVAL), Box::pin(event)).await;
    }
}
