//! `files`: people edit the plans of a project at once, each in a checkout, with editors, formatters and git.
//!
//! | operation | value |
//! |---|---|
//! | `save` | `{checkout, file, adds, removes, lines}`: a file was saved; the tokens of the tasks that its editor added and took away, and the lines of those reworded |
//! | `git` | `{checkout}`: git begins to take the files of a checkout away, and brings them back |
//! | `restless` | all agree at the end, and files are still written |
//! | `torn` | `{checkout, file, seen}`: a file wasn't whole while nobody but the node was writing to it |
//! | `back` | tasks that had come back after the last save, and were deleted again: their tokens |
//! | `seen` | `{checkout, file, digest, tokens, lines, twice, conflicts}`: what stands in a file at the end, and in the conflicts about it. The checkout `cluster` is the text that the cluster has |
//! | `rewritten` | a token: every other word of its line is replaced by the next save |
//! | `known` | tasks that were seen in the cluster for the first time: their tokens |
//! | `note` | `{file, token, id}`: a task was given its token as its note |
//! | `tasks` | `{file, tasks: {TOKEN: {ID: NOTE}}}`: the tasks of a file at the end, as the cluster has them |
//!
//! [`editor`] does the edits, [`notes`] writes the notes, [`text`] knows how the plans look, and [`git`] runs git in every other checkout.

mod editor;
mod git;
mod notes;
mod text;

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use futures::FutureExt as _;
use serde_json::json;
use tokio::task::{JoinSet, spawn_blocking};
use zyflow_client::read::Row;
use zyflow_machine::id::RecordId;
use zyflow_machine::record::{Block, Change};

use super::scene::Scene;
use super::worker::{Failure, Worker};
use super::{Running, Workload};
use editor::{Editor, Place};
pub(crate) use git::is_installed as has_git;
pub(crate) use text::TOKEN;

const EDITORS: usize = 10;

/// Files that they edit: few, so that they meet.
const PLANS: usize = 2;

/// How long the first texts may take to every checkout.
const MADE_WITHIN: Duration = Duration::from_mins(1);

/// How long all checkouts may take to agree at the end.
const QUIET_WITHIN: Duration = Duration::from_mins(1);

/// How often something that has come back is deleted again: one that isn't gone by then won't go.
const AGAIN_MAX: usize = 3;

/// How long no file may be written, once all agree: longer than a checkout waits before it believes a save.
const REST: Duration = Duration::from_secs(2);

/// Between two looks at all files.
const LOOK_INTERVAL: Duration = Duration::from_millis(250);

pub(super) async fn start(scene: Arc<Scene>) -> anyhow::Result<Running> {
    let project = scene.files_project.context("checkouts belong to a project")?;
    let plans: Arc<[String]> =
        (1..=PLANS).map(|plan| format!("openspec/changes/{}-{plan}/tasks.md", scene.name)).collect();
    let places = places(&scene, &plans).await?;
    let tokens = Arc::new(AtomicU64::new(1));
    let mut workers = JoinSet::new();
    for number in 0..EDITORS {
        let editor = Editor {
            worker: Worker::new(&scene, Workload::Files, number, EDITORS),
            number,
            place: Arc::clone(&places[number % places.len()]),
            plans: Arc::clone(&plans),
            tokens: Arc::clone(&tokens),
            own: Vec::new(),
            saves: 0,
            signed: vec![None; plans.len()],
        };
        workers.spawn(edit(editor));
    }
    workers.spawn(notes::write(Worker::new(&scene, Workload::Files, 0, 1), project, Arc::clone(&plans)));
    workers.spawn(notes::tell(Worker::new(&scene, Workload::Files, 0, 1), project, Arc::clone(&plans)));
    Ok(Running { workers, final_reads: final_reads(scene, project, places, plans).boxed() })
}

async fn edit(mut editor: Editor) {
    while editor.worker.turn().await {
        let step = spawn_blocking(move || {
            editor.step();
            editor
        });
        // A panic ends the whole run.
        editor = step.await.expect("an editor does each step");
    }
}

/// Makes the plans in the first checkout, and waits until the others have them.
async fn places(scene: &Scene, plans: &[String]) -> anyhow::Result<Vec<Arc<Place>>> {
    let first = &scene.checkouts.first().context("files are edited in checkouts, and there is none")?.path;
    for plan in plans {
        let path = first.join(plan);
        std::fs::create_dir_all(path.parent().context("a plan has a folder")?)?;
        std::fs::write(&path, text::first(plan))?;
    }
    let since = Instant::now();
    let has =
        |root: &Path, plan: &String| std::fs::read_to_string(root.join(plan)).is_ok_and(|text| text::is_whole(&text));
    while let Some(late) = scene.checkouts.iter().find(|checkout| !plans.iter().all(|plan| has(&checkout.path, plan))) {
        ensure!(since.elapsed() < MADE_WITHIN, "the checkout {} hasn't got the plans", late.path.display());
        tokio::time::sleep(LOOK_INTERVAL).await;
    }
    let place = |(number, checkout): (usize, &super::scene::Folder)| {
        let has_git = scene.has_git && number % 2 == 1 && git::begin(&checkout.path, plans);
        Arc::new(Place::new(checkout.name.clone(), checkout.path.clone(), has_git))
    };
    let places: Vec<Arc<Place>> = scene.checkouts.iter().enumerate().map(place).collect();
    wait_for_branches(&places, plans, &first.join(&plans[0])).await?;
    Ok(places)
}

/// A node binds a checkout to the branch on which it sees a repository first. It has seen it once an edit made there has come out.
async fn wait_for_branches(places: &[Arc<Place>], plans: &[String], seen: &Path) -> anyhow::Result<()> {
    let since = Instant::now();
    for (number, place) in places.iter().enumerate().filter(|(_, place)| place.has_git) {
        let path = place.root.join(&plans[0]);
        let (text, signature) = text::sign(&std::fs::read_to_string(&path)?, EDITORS + number, 0);
        std::fs::write(&path, text)?;
        while !std::fs::read_to_string(seen).is_ok_and(|text| text.contains(&signature)) {
            ensure!(since.elapsed() < MADE_WITHIN, "an edit in {} hasn't propagated", place.root.display());
            tokio::time::sleep(LOOK_INTERVAL).await;
        }
    }
    Ok(())
}

/// Waits until all agree, and writes down what is there, also where they don't.
async fn final_reads(scene: Arc<Scene>, project: RecordId, places: Vec<Arc<Place>>, plans: Arc<[String]>) {
    let Some(node) = scene.nodes.first() else { return };
    let worker = Worker::last(&scene, Workload::Files, node);
    let (mut since, mut again) = (Instant::now(), 0);
    loop {
        let texts = texts(&worker, project, &places, &plans).await;
        let is_late = since.elapsed() > QUIET_WITHIN;
        match texts {
            Ok(texts) if is_late || texts.iter().all(|(_, plan, text)| agree(&texts, plan, text)) => {
                let back = if is_late || again == AGAIN_MAX { Vec::new() } else { delete_again(&places, &plans) };
                if !back.is_empty() {
                    worker.note("back", json!(back), None);
                    (since, again) = (Instant::now(), again + 1);
                    continue;
                }
                if !rest(&places, &plans).await {
                    if !is_late {
                        continue;
                    }
                    worker.note("restless", json!(null), None);
                }
                let conflicts = conflicts(&worker, project).await.unwrap_or_default();
                for (checkout, plan, text) in &texts {
                    let about = conflicts.get(plan).map_or(&[][..], Vec::as_slice);
                    worker.note("seen", editor::seen(checkout, plan, text, about), None);
                }
                for plan in plans.iter() {
                    // Without it the checker says that it can't tell.
                    if let Ok(tasks) = notes::read(&worker, project, plan).await {
                        worker.note("tasks", tasks, None);
                    }
                }
                return;
            }
            Err(_) if is_late => return,
            Ok(_) | Err(_) => tokio::time::sleep(LOOK_INTERVAL).await,
        }
    }
}

/// Whether no plan is written for a while.
async fn rest(places: &[Arc<Place>], plans: &[String]) -> bool {
    let stamp = |path: PathBuf| std::fs::metadata(path).ok().map(|file| (file.ino(), file.ctime(), file.ctime_nsec()));
    let stamps = || -> Vec<_> {
        places.iter().flat_map(|place| plans.iter().map(|plan| stamp(place.root.join(plan)))).collect()
    };
    let before = stamps();
    // What is awaited is that nothing happens.
    tokio::time::sleep(REST).await;
    before == stamps()
}

/// Whoever finds a task back that they had taken away deletes it again. The tokens of these tasks.
fn delete_again(places: &[Arc<Place>], plans: &[String]) -> Vec<String> {
    let at = |place: &Arc<Place>| {
        plans.iter().flat_map(|plan| place.delete_again(plan).unwrap_or_default()).collect::<Vec<_>>()
    };
    places.iter().flat_map(at).collect()
}

/// Checkout, plan and text.
type Texts = Vec<(String, String, String)>;

fn agree(texts: &Texts, plan: &str, text: &str) -> bool {
    texts.iter().filter(|(_, other, _)| other == plan).all(|(_, _, other)| other.trim_end() == text.trim_end())
}

/// Every plan as it stands in every checkout, and in the cluster.
async fn texts(worker: &Worker, project: RecordId, places: &[Arc<Place>], plans: &[String]) -> Result<Texts, Failure> {
    let mut texts = Texts::new();
    for place in places {
        let _turn = place.turn();
        if place.has_git {
            // A node leaves files alone that a person has changed and not committed.
            git::commit(&place.root);
        }
        for plan in plans {
            let text = std::fs::read_to_string(place.root.join(plan)).unwrap_or_default();
            texts.push((place.name.clone(), plan.clone(), text));
        }
    }
    for plan in plans {
        let mut text = String::new();
        for Row { record, .. } in blocks(worker, project, plan).await? {
            text.extend([record.lead, record.mark.value, record.text.value]);
        }
        texts.push(("cluster".to_owned(), plan.clone(), text));
    }
    Ok(texts)
}

/// The blocks of a plan as the cluster has them; none where it has no such plan.
async fn blocks(worker: &Worker, project: RecordId, plan: &str) -> Result<Vec<Row<Block>>, Failure> {
    let failed = |error| Failure::of_read(&error);
    let changes = worker.client().changes(worker.newest(), project).await.map_err(failed)?;
    let has_path = |change: &&Row<Option<Change>>| change.record.as_ref().is_some_and(|change| change.path == plan);
    let Some(change) = changes.value.iter().find(has_path) else { return Ok(Vec::new()) };
    Ok(worker.client().document(worker.newest(), change.id).await.map_err(failed)?.value.blocks)
}

/// The tokens in all conflicts, open or settled, by their plans. The record of an overwritten edit excuses nothing.
async fn conflicts(worker: &Worker, project: RecordId) -> Result<BTreeMap<String, Vec<String>>, Failure> {
    let found = worker.client().conflicts(worker.newest(), Some(project), None, true).await;
    let mut tokens: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for conflict in found.map_err(|error| Failure::of_read(&error))?.value {
        let record = &conflict.row.record;
        if record.is_overwrite() {
            continue;
        }
        let of_plan = tokens.entry(conflict.change_path).or_default();
        for value in [&record.base, &record.spec, &record.runtime].into_iter().flatten() {
            of_plan.extend(text::tokens(value).into_iter().map(str::to_owned));
        }
    }
    for tokens in tokens.values_mut() {
        tokens.sort_unstable();
        tokens.dedup();
    }
    Ok(tokens)
}
