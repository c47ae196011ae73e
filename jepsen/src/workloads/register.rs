//! `register`: single values that clients read, write and compare, at every node.
//!
//! | operation | asked | answered |
//! |---|---|---|
//! | `read` | `[key, null]` | `[key, n]`, `null` where nothing was written yet |
//! | `write` | `[key, n]` | the same |
//! | `cas` | `[key, [old, new]]` | the same; fails with `compared` where the value is another one |
//! | `batch` | `[[key, n], ..]`: several writes at one revision | the same |
//!
//! No number is written twice. A key is used some 200 times, and then makes room for the next, so that each has a short history.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use futures::FutureExt as _;
use parking_lot::{Mutex, MutexGuard};
use rand::RngExt;
use serde_json::{Value, json};
use tokio::task::JoinSet;
use zyflow_client::read::{Consistency, Read};
use zyflow_machine::command::Body;
use zyflow_machine::id::Revision;

use super::scene::Scene;
use super::tasks::{Tasks, note};
use super::worker::{Answer, Done, Failure, Worker};
use super::{Running, Workload};

/// Keys in use at a time: few, so that clients meet.
const LIVE_KEYS: usize = 5;

/// Operations of one key, so that a checker that tries all orders gets to an end.
const USES_PER_KEY: usize = 200;

/// Keys of one `batch`.
const BATCH_KEYS: usize = 3;

struct Register {
    tasks: Tasks,
    uses: AtomicUsize,
    next: AtomicU64,
    /// The newest number of each key that anybody has seen, and when it was there: what compare-and-set begins with.
    seen: Mutex<BTreeMap<usize, (Revision, u64)>>,
}

pub(super) async fn start(scene: Arc<Scene>) -> anyhow::Result<Running> {
    let rounds = scene.operations(Workload::Register).div_ceil(LIVE_KEYS * USES_PER_KEY) + 1;
    let tasks = Tasks::make(&scene, "register", &vec![String::new(); rounds * LIVE_KEYS]).await?;
    let (uses, next, seen) = (AtomicUsize::new(0), AtomicU64::new(1), Mutex::default());
    let register = Arc::new(Register { tasks, uses, next, seen });
    let count = 2 * scene.nodes.len();
    let mut workers = JoinSet::new();
    for slot in 0..count {
        workers.spawn(work(Worker::new(&scene, Workload::Register, slot, count), Arc::clone(&register)));
    }
    Ok(Running { workers, final_reads: final_reads(scene, register).boxed() })
}

async fn work(mut worker: Worker, register: Arc<Register>) {
    while worker.turn().await {
        let key = register.key(register.uses.fetch_add(1, Ordering::Relaxed));
        match worker.random.random_range(0..10) {
            0..2 => register.read(&mut worker, key, Consistency::Linearizable).await,
            2..4 => register.read(&mut worker, key, Consistency::Lease).await,
            4..7 => register.write(&mut worker, key).await,
            7..9 => register.compare_and_set(&mut worker, key).await,
            _ => register.write_several(&mut worker, key).await,
        }
    }
}

/// Each node takes a write of every key that was in use, and reads it back.
async fn final_reads(scene: Arc<Scene>, register: Arc<Register>) {
    let uses = register.uses.load(Ordering::Relaxed);
    for node in &scene.nodes {
        let mut worker = Worker::last(&scene, Workload::Register, node);
        for nth in 0..LIVE_KEYS {
            let key = register.key(uses + nth);
            register.write(&mut worker, key).await;
            register.read(&mut worker, key, Consistency::Linearizable).await;
        }
    }
}

impl Register {
    /// The key of the n-th use: all that are live in turn.
    fn key(&self, uses: usize) -> usize {
        let round = uses / (LIVE_KEYS * USES_PER_KEY);
        (round * LIVE_KEYS + uses % LIVE_KEYS).min(self.tasks.ids.len() - 1)
    }

    async fn read(&self, worker: &mut Worker, key: usize, consistency: Consistency) {
        let asked = json!([key, null]);
        worker.invoke("read", asked.clone());
        let found = worker.client().task(Read { consistency, ..worker.newest() }, self.tasks.ids[key]).await;
        let answer = found.map_err(|error| Failure::of_read(&error)).map(|task| {
            let number: Option<u64> = note(&task.value).parse().ok();
            self.see(key, task.revision, number);
            Done { value: json!([key, number]), revision: Some(task.revision) }
        });
        worker.end(asked, answer);
    }

    async fn write(&self, worker: &mut Worker, key: usize) {
        let new = self.next();
        let asked = json!([key, new]);
        worker.invoke("write", asked.clone());
        let answer = self.done(worker, self.tasks.write(key, &new, None), &asked, &[(key, new)]).await;
        worker.end(asked, answer);
    }

    async fn compare_and_set(&self, worker: &mut Worker, key: usize) {
        let seen = self.seen().get(&key).copied();
        let (old, at) = seen.map_or((None, self.tasks.made), |(at, number)| (Some(number), at));
        let new = self.next();
        let asked = json!([key, [old, new]]);
        worker.invoke("cas", asked.clone());
        let answer = match self.done(worker, self.tasks.write(key, &new, Some(at)), &asked, &[(key, new)]).await {
            // No number comes back, so whoever wrote meanwhile wrote another one.
            Err(Failure::Stale) => Err(Failure::Nothing("compared".to_owned())),
            answer => answer,
        };
        worker.end(asked, answer);
    }

    async fn write_several(&self, worker: &mut Worker, first: usize) {
        let round = first - first % LIVE_KEYS;
        let writes: Vec<(usize, u64)> =
            (0..BATCH_KEYS).map(|nth| (round + (first + nth) % LIVE_KEYS, self.next())).collect();
        let asked = json!(writes);
        worker.invoke("batch", asked.clone());
        let bodies = writes.iter().map(|(key, new)| self.tasks.write(*key, new, None)).collect();
        let answer = self.done(worker, Body::Group { bodies }, &asked, &writes).await;
        worker.end(asked, answer);
    }

    async fn done(&self, worker: &Worker, body: Body, asked: &Value, writes: &[(usize, u64)]) -> Answer {
        let accepted = worker.propose(body).await?;
        for (key, new) in writes {
            self.see(*key, accepted.revision, Some(*new));
        }
        Ok(Done { value: asked.clone(), revision: Some(accepted.revision) })
    }

    fn see(&self, key: usize, at: Revision, number: Option<u64>) {
        if let Some(number) = number {
            let mut seen = self.seen();
            let known = seen.entry(key).or_insert((at, number));
            *known = (*known).max((at, number));
        }
    }

    fn seen(&self) -> MutexGuard<'_, BTreeMap<usize, (Revision, u64)>> {
        self.seen.lock()
    }

    fn next(&self) -> u64 {
        self.next.fetch_add(1, Ordering::Relaxed)
    }
}
