//! `git`: checkouts race to advance the trunk and to replace reports, in the repository of [`crate::git_model`].
//!
//! `sync` returns the number of the recorded commit, the statuses that the response implies, and the statuses that the
//! tasks have at its revision.

use std::sync::Arc;

use futures::FutureExt as _;
use rand::RngExt;
use serde_json::{Value, json};
use tokio::task::JoinSet;
use zyflow_api::v1;
use zyflow_api::v1::git_request::Operation;
use zyflow_client::ClientError;
use zyflow_client::ops::git::Workflow;
use zyflow_client::ops::{Caller, project};
use zyflow_client::read::TaskFilter;
use zyflow_machine::id::{RecordId, Revision};

use super::scene::Scene;
use super::worker::{Done, Failure, Worker};
use super::{Running, Workload};
use crate::git_model;

const WORKERS: usize = 5;

#[derive(Clone)]
struct Checkout {
    project: (RecordId, String),
    /// Its last response, which is often out of date.
    state: v1::GitResponse,
}

pub(super) async fn start(scene: Arc<Scene>) -> anyhow::Result<Running> {
    let (mut last, name) = (Worker::last(&scene, Workload::Git, &scene.nodes[0]), format!("{}-git", scene.name));
    let caller = Caller::new(last.client().clone(), "ann".to_owned(), last.newest());
    let id = project::create_with(&caller, &name, vec!["tasks.md".to_owned()], Workflow::Git).await?.new_id()?.0;
    let (mut checkout, mut workers) =
        (Checkout { project: (id, name), state: v1::GitResponse::default() }, JoinSet::new());
    for slot in 0..WORKERS {
        let (mut worker, mut checkout) = (Worker::new(&scene, Workload::Git, slot, WORKERS), checkout.clone());
        workers.spawn(async move {
            while worker.turn().await {
                let operation =
                    git_model::operation(&checkout.state, worker.random.random_range(0..2 * git_model::BRANCHES));
                checkout.sync(&mut worker, operation).await;
            }
        });
    }
    Ok(Running {
        workers,
        final_reads: async move { checkout.sync(&mut last, Operation::State(v1::Nothing {})).await }.boxed(),
    })
}

impl Checkout {
    async fn sync(&mut self, worker: &mut Worker, operation: Operation) {
        worker.invoke("sync", Value::Null);
        let answer = Box::pin(self.send(worker, operation)).await;
        worker.end(Value::Null, answer.map_err(|error| Failure::Unknown(error.to_string())));
    }

    async fn send(&mut self, worker: &Worker, operation: Operation) -> Result<Done, ClientError> {
        let request = v1::GitRequest { project_id: None, project: self.project.1.clone(), operation: Some(operation) };
        self.state = worker.client().git(request, worker.newest().within).await?;
        let (revision, filter) =
            (Revision(self.state.revision), TaskFilter { project: Some(self.project.0), ..TaskFilter::default() });
        let tasks = worker.client().tasks(worker.as_of(revision), filter).await?.value.tasks;
        let found: Vec<_> = tasks.into_iter().filter_map(|task| Some(task.block.record.task?.status.value)).collect();
        Ok(Done {
            value: json!([git_model::commit(&self.state), git_model::statuses(&self.state), found]),
            revision: Some(revision),
        })
    }
}
