//! `queue`: workers of one person drain tasks with dependencies, through the operations behind `task next --claim`.
//!
//! Some workers are killed, during their request or with a task in hand. Others stall past their lease and then try
//! to finish. `next` returns a task number or `null`, and `finish` is `[task, revision of its claim]`. The final `read`
//! returns a [`QueueLog`].

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use rand::RngExt;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};
use zyflow_client::moment::Moment;
use zyflow_client::ops::queue::{self, Claimed, Lease, Next};
use zyflow_client::ops::task::{self, TaskPatch, Update};
use zyflow_client::ops::{self, Caller, Commit, resolve};
use zyflow_client::watch::{Begin, News, WatchFilter};
use zyflow_client::{ClientError, Code};
use zyflow_machine::command::{Body, TaskField};
use zyflow_machine::event::Fact;
use zyflow_machine::id::RecordId;
use zyflow_machine::record::Status;

use super::scene::Scene;
use super::tasks::Tasks;
use super::worker::{Done, Failure, Worker};
use super::{Running, Workload};

const WORKERS: usize = 50;
const FILES: usize = 40;
const TASKS_PER_FILE: usize = 50;
const LEASE_MS: u64 = 4_000;

/// The chance of each kind of accident, per task.
const ACCIDENT: f64 = 0.03;

/// How long the workers may go on after the last fault.
const DRAIN_WITHIN: Duration = Duration::from_mins(3);

/// The plan, and what the cluster has recorded.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct QueueLog {
    /// The blockers of each task.
    pub(crate) blockers: Vec<Vec<usize>>,
    /// Task, revision, start and end in cluster time, oldest first.
    pub(crate) claims: Vec<(usize, u64, u64, u64)>,
    /// Task and revision.
    pub(crate) done: Vec<(usize, u64)>,
}

struct Plan {
    ids: Vec<RecordId>,
    scope: resolve::Scope,
}

fn blockers(task: usize) -> Vec<usize> {
    [130, 217].into_iter().filter_map(|distance| task.checked_sub(distance)).collect()
}

pub(super) async fn start(scene: Arc<Scene>) -> anyhow::Result<Running> {
    // A project of its own, or the workers would finish the tasks of other workloads.
    let (setup, name) = (Worker::last(&scene, Workload::Queue, &scene.nodes[0]), format!("{}-queue", scene.name));
    let project = ops::project::create(&caller(&setup, 0), &name, None).await?.new_id()?.0;
    let names: Vec<_> = (0..FILES).map(|file| format!("queue-{file:02}")).collect();
    let files = Tasks::make_in(&scene, project, &names, &vec![String::new(); TASKS_PER_FILE]).await?;
    let ids: Vec<_> = files.into_iter().flat_map(|file| file.ids).collect();
    let link = |(number, &task)| {
        let fields = vec![TaskField::BlockedBy(blockers(number).into_iter().map(|on| ids[on]).collect())];
        Body::SetTask { task, expected: None, fields, mark: None }
    };
    caller(&setup, 0)
        .commit(Body::Group { bodies: ids.iter().enumerate().rev().map(link).collect() }, "the plan")
        .await?;
    let plan = Arc::new(Plan { ids, scope: resolve::Scope { project: Some(name), change: None } });
    let mut drainers = JoinSet::new();
    for slot in 0..WORKERS {
        drainers.spawn(work(Arc::clone(&scene), slot, Arc::clone(&plan)));
    }
    let final_reads = async move {
        // The checker reports the tasks that are left.
        let _ = timeout(DRAIN_WITHIN, drainers.join_all()).await;
        let mut worker = Worker::last(&scene, Workload::Queue, &scene.nodes[0]);
        worker.invoke("read", Value::Null);
        let log = Box::pin(read_log(&worker, project, &plan)).await.map_err(|error| Failure::of_read(&error));
        worker.end(Value::Null, log.map(|log| Done { value: json!(log), revision: None }));
    };
    Ok(Running { workers: JoinSet::new(), final_reads: final_reads.boxed() })
}

fn caller(worker: &Worker, life: u64) -> Caller {
    let mut caller = Caller::new(worker.client().clone(), "ann".to_owned(), worker.newest());
    caller.worker.id = format!("worker-{life}");
    caller
}

async fn work(scene: Arc<Scene>, slot: usize, plan: Arc<Plan>) {
    let mut worker = Worker::new(&scene, Workload::Queue, slot, WORKERS);
    let lease = Duration::from_millis(LEASE_MS);
    // The work lasts about as long as the faults.
    let pace = scene.span / u32::try_from(FILES * TASKS_PER_FILE / WORKERS).unwrap_or(1);
    let (mut life, mut last_work) = (scene.new_process(), Instant::now());
    while !scene.stopped.is_cancelled() || last_work.elapsed() < 3 * lease {
        sleep(pace.mul_f64(worker.random.random_range(0.2..1.0))).await;
        let caller = caller(&worker, life);
        let claim = Box::pin(take(&mut worker, &caller, &plan)).await;
        if claim.is_some() || !scene.stopped.is_cancelled() {
            last_work = Instant::now();
        }
        let Some(claim) = claim else { continue };
        if worker.random.random_bool(ACCIDENT) {
            life = scene.new_process();
            continue;
        }
        sleep(if worker.random.random_bool(ACCIDENT) { lease + lease / 4 } else { lease / 40 }).await;
        let asked = json!([plan.ids.binary_search(&claim.value.task.0).ok(), claim.revision.0]);
        worker.invoke("finish", asked.clone());
        let patch = TaskPatch { status: Some(task::Status::Done), claim_id: claim.value.id(), ..TaskPatch::default() };
        let finished = Box::pin(task::update(&caller, Update::new(claim.value.task, patch))).await;
        worker.end(
            asked.clone(),
            finished.map(|commit| Done { value: asked, revision: Some(commit.revision) }).map_err(failure),
        );
    }
}

async fn take(worker: &mut Worker, caller: &Caller, plan: &Plan) -> Option<Commit<Claimed>> {
    let lease = Lease { duration_ms: LEASE_MS, ..Lease::default() };
    let is_killed = worker.random.random_bool(ACCIDENT);
    let lifetime = if is_killed { Duration::from_millis(worker.random.random_range(1..50)) } else { DRAIN_WITHIN };
    worker.invoke("next", Value::Null);
    let (answer, claim) = match timeout(lifetime, queue::claim_next(caller, &plan.scope, &lease, Duration::ZERO)).await
    {
        Ok(Ok(Next::Task(claim))) => {
            let value = json!(plan.ids.binary_search(&claim.value.task.0).ok());
            (Ok(Done { value, revision: Some(claim.revision) }), Some(claim))
        }
        Ok(Ok(Next::Nothing(_))) => (Ok(Done { value: Value::Null, revision: None }), None),
        Ok(Err(error)) => (Err(failure(error)), None),
        Err(_) => (Err(Failure::Unknown("killed".to_owned())), None),
    };
    worker.end(Value::Null, answer);
    claim
}

fn failure(error: ops::Failure) -> Failure {
    if error.code == Code::Claimed { Failure::Held } else { Failure::Unknown(error.message) }
}

async fn read_log(worker: &Worker, project: RecordId, plan: &Plan) -> Result<QueueLog, ClientError> {
    let (client, read) = (worker.client(), worker.newest());
    let (filter, end) =
        (WatchFilter { project: Some(project), ..WatchFilter::default() }, client.revision(read).await?);
    let mut watch =
        client.watch(filter, Begin::From(project.0.revision()), Some(Moment::Revision(end)), Some(read.within));
    let mut log = QueueLog { blockers: (0..plan.ids.len()).map(blockers).collect(), ..QueueLog::default() };
    while let Some(news) = watch.next().await? {
        let News::Events { revision, events, .. } = news else { continue };
        for event in events {
            let Ok(task) = plan.ids.binary_search(&event.record) else { continue };
            if let Fact::Claimed { claim, .. } = &event.fact {
                log.claims.push((task, revision.0, event.provenance.time.0, claim.until.0));
            } else if matches!(&event.fact, Fact::TaskSet { fields, .. } if fields.contains(&TaskField::Status(Status::Done)))
            {
                log.done.push((task, revision.0));
            }
        }
    }
    Ok(log)
}
