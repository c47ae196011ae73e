//! Somebody who gives each new task of the plans a note, which no file shows. A task that begins anew loses it.
//!
//! Notes take their time under faults, so somebody else tells when the cluster has a task.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde_json::{Value, json};
use zyflow_client::read::Row;
use zyflow_machine::command::{Body, TaskField};
use zyflow_machine::id::RecordId;
use zyflow_machine::record::Block;

use super::super::worker::{Done, Failure, Worker};
use super::{blocks, text};

/// Writes its token into the note of each task, once, as soon as the cluster has the task.
pub(super) async fn write(mut worker: Worker, project: RecordId, plans: Arc<[String]>) {
    let mut noted = BTreeSet::new();
    while worker.turn().await {
        for plan in plans.iter() {
            // What can't be read now is read at the next turn.
            let blocks = blocks(&worker, project, plan).await.unwrap_or_default();
            for (token, task) in tasks(&blocks) {
                if !noted.insert(token.to_owned()) {
                    continue;
                }
                let asked = json!({ "file": plan, "token": token, "id": task.id.to_string() });
                worker.invoke("note", asked.clone());
                let fields = vec![TaskField::Note(token.to_owned())];
                let set = worker.propose(Body::SetTask { task: task.id, expected: None, fields, mark: None }).await;
                let answer = set.map(|set| Done { value: asked.clone(), revision: Some(set.revision) });
                let has_failed = answer.is_err();
                worker.end(asked, answer);
                if has_failed {
                    break;
                }
            }
        }
    }
}

/// Tells of each task once, as soon as the cluster has it.
pub(super) async fn tell(mut worker: Worker, project: RecordId, plans: Arc<[String]>) {
    let mut told = BTreeSet::new();
    while worker.turn().await {
        for plan in plans.iter() {
            // What can't be read now is read at the next turn.
            let blocks = blocks(&worker, project, plan).await.unwrap_or_default();
            let tokens = tasks(&blocks).into_iter().map(|(token, _)| token);
            let new: Vec<&str> = tokens.filter(|token| told.insert((*token).to_owned())).collect();
            if !new.is_empty() {
                worker.note("known", json!(new), None);
            }
        }
    }
}

/// The value of a `tasks` entry.
pub(super) async fn read(worker: &Worker, project: RecordId, plan: &str) -> Result<Value, Failure> {
    let blocks = blocks(worker, project, plan).await?;
    let mut found: BTreeMap<&str, BTreeMap<String, &str>> = BTreeMap::new();
    for (token, task) in tasks(&blocks) {
        let note = task.record.task.as_ref().map_or("", |fields| fields.note.value.as_str());
        found.entry(token).or_default().insert(task.id.to_string(), note);
    }
    Ok(json!({ "file": plan, "tasks": found }))
}

/// The tasks that editors have written, each with its token.
fn tasks(blocks: &[Row<Block>]) -> Vec<(&str, &Row<Block>)> {
    let tasks = blocks.iter().filter(|block| block.record.task.is_some());
    tasks.filter_map(|task| Some((text::tokens(&task.record.text.value).pop_first()?, task))).collect()
}
