//! Changes: the synced files of a project.
//!
//! A new text is planned like a save in a checkout: known lines keep their tasks, and fields in the text are set.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use zyflow_checkout::fields::{Runtime, complete};
use zyflow_checkout::globs::Globs;
use zyflow_checkout::reconcile::{Input, Origin, Side, Step, reconcile};
use zyflow_checkout::{FilePath, KnownText, Take};
use zyflow_machine::command::{Body, EditMode};
use zyflow_machine::id::{RecordId, Revision};
use zyflow_machine::record::{self, Policy};
use zyflow_sdk::read::{Answer, Document, Row};
use zyflow_spec::{Known, Strategies, Strategy};

use crate::caller::expecting;
use crate::coordinator::spec_block;
use crate::resolve::{self, FoundChange};
use crate::{Caller, Code, Commit, Failure, Id, Result};

/// A file with its text.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct TaskFile {
    /// Stays the same when the file is moved.
    pub id: Id,
    /// The path within the project.
    pub path: String,
    /// The project's name.
    pub project: String,
    /// The contents, with LF line endings.
    pub text: String,
    /// The number of headings, tasks, paragraphs and blank lines.
    pub blocks: usize,
    /// The number of tasks with each status.
    pub tasks: BTreeMap<String, usize>,
}

/// A file to create.
#[derive(Clone, Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewFile {
    /// The project's name.
    pub project: String,
    /// The path, which must match one of the project's patterns.
    pub path: String,
    /// The contents.
    #[serde(default)]
    pub text: String,
}

/// A change that was moved.
#[derive(Clone, Debug, Serialize)]
pub struct Moved {
    /// The change.
    pub id: Id,
    /// The old path.
    pub from: String,
    /// The new path.
    pub to: String,
    /// The project's name.
    pub project: String,
}

/// Reads a change.
pub async fn get(caller: &Caller, FoundChange { id, path, project }: FoundChange) -> Result<Answer<TaskFile>> {
    Ok(caller.client.document(caller.read, id.0).await?.map(|document| {
        let mut tasks = BTreeMap::new();
        for status in statuses(&document) {
            *tasks.entry(status.to_string()).or_default() += 1;
        }
        let text = document.blocks.iter().map(|row| spec_block(&row.record).print()).collect();
        TaskFile { id, path, project, text, blocks: document.blocks.len(), tasks }
    }))
}

/// Creates a change.
pub async fn create(caller: &Caller, NewFile { project, path, text }: NewFile) -> Result<Commit<FoundChange>> {
    let Row { id, record, .. } = project_for_new_file(caller, &project, &path).await?;
    let body = command(&path, id, &canonical(&path, &text)?, &Side::Absent, &record.policy.value, Runtime::default());
    let body = body.ok_or_else(|| Failure::new(Code::Check, format!("{path}: this text cannot be synced")))?;
    let commit = caller.commit(body, &format!("change {path}")).await?;
    let id = commit.new_id()?;
    Ok(commit.with(FoundChange { id, path, project }))
}

/// Replaces the text of a change. Writing the current text again commits nothing.
pub async fn write(
    caller: &Caller,
    change: FoundChange,
    text: &str,
    expect: Option<Revision>,
) -> Result<Commit<FoundChange>> {
    let text = canonical(&change.path, text)?;
    let project = resolve::project(&caller.client, caller.now(), &change.project).await?.value;
    let Answer { revision, value: document, .. } = caller.client.document(caller.now(), change.id.0).await?;
    let side = Side::Live { change: change.id.0, text: known_text(&document, revision) };
    match command(&change.path, project.id, &text, &side, &project.record.policy.value, runtime(&document)) {
        Some(body) => Ok(commit(caller, &change, body, expect).await?.with(change)),
        // The key must be looked up and recorded even so.
        None if caller.key.is_some() => {
            let base = revision;
            let empty =
                Body::Edit { change: change.id.0, base, mode: EditMode::Merge, ops: Vec::new(), conflicts: Vec::new() };
            Ok(commit(caller, &change, empty, None).await?.with(change))
        }
        None => Ok(Commit { revision, created: Vec::new(), is_duplicate: false, value: change }),
    }
}

/// Deletes a change. This fails if the change is edited while the user is asked.
pub async fn delete(caller: &Caller, change: FoundChange, expect: Option<Revision>) -> Result<Commit<FoundChange>> {
    let base = caller.client.document(caller.now(), change.id.0).await?.revision;
    caller.confirm(&format!("Delete {} of {}, in every checkout?", change.path, change.project))?;
    Ok(commit(caller, &change, Body::DeleteChange { change: change.id.0, base }, expect).await?.with(change))
}

/// Moves a change. Its tasks keep their ids and history.
pub async fn rename(
    caller: &Caller,
    change: FoundChange,
    to: String,
    expect: Option<Revision>,
) -> Result<Commit<Moved>> {
    project_for_new_file(caller, &change.project, &to).await?;
    relocate(caller, change, to, expect).await
}

async fn relocate(caller: &Caller, change: FoundChange, to: String, expect: Option<Revision>) -> Result<Commit<Moved>> {
    let body = Body::MoveChange { change: change.id.0, path: to.clone(), from: change.path.clone() };
    let commit = commit(caller, &change, body, expect).await?;
    Ok(commit.with(Moved { id: change.id, from: change.path, to, project: change.project }))
}

/// Moves an OpenSpec change to `archive/DATE-NAME`. The default date is today.
pub async fn archive(
    caller: &Caller,
    change: FoundChange,
    date: Option<jiff::civil::Date>,
    expect: Option<Revision>,
) -> Result<Commit<Moved>> {
    let date = date.unwrap_or_else(|| jiff::Zoned::now().date());
    let path = archived(&change.path, &date.to_string()).ok_or_else(|| {
        let message = format!("{} isn't an OpenSpec change: use `zyflow change move --to` to move it", change.path);
        Failure::new(Code::Usage, message)
    })?;
    let document = caller.client.document(caller.now(), change.id.0).await?.value;
    let open = statuses(&document).filter(|status| status.is_open()).count();
    if open > 0 {
        caller.confirm(&format!("{open} tasks of {} are still open. Archive it anyway?", change.path))?;
    }
    relocate(caller, change, path, expect).await
}

/// The project with this name, if its checkouts would sync a file at `path`.
pub async fn project_for_new_file(caller: &Caller, name: &str, path: &str) -> Result<Row<record::Project>> {
    let project = resolve::project(&caller.client, caller.now(), name).await?.value;
    let path = FilePath::parse(path).map_err(|error| Failure::new(Code::Usage, format!("{path}: {error}")))?;
    if !Globs::new(&project.record.files).is_file(&path) {
        let files = project.record.files.join(", ");
        let message = format!("{path} doesn't match the file patterns of project {name}: {files}. Choose another path");
        return Err(Failure::new(Code::Usage, message));
    }
    Ok(project)
}

/// The command that gives the change this text, or `None` if it already has it.
#[must_use]
pub fn command(
    path: &str,
    project: RecordId,
    text: &str,
    cluster: &Side,
    policy: &Policy,
    runtime: Runtime,
) -> Option<Body> {
    let input = Input {
        path,
        project,
        agreed: None,
        local: Some(text),
        origin: Origin::Saved,
        cluster,
        take: Some(Take::Local),
        is_deletion_confirmed: false,
        strategies: &Strategies::all(Strategy::SpecWins),
    };
    let Step::Propose(proposal) = reconcile(&input) else { return None };
    let runtime = Runtime { policy: policy.clone(), ..runtime };
    Some(complete(*proposal, path, &runtime).body)
}

/// The runtime fields of a document's tasks.
#[must_use]
pub fn runtime(document: &Document) -> Runtime {
    let tasks = document.blocks.iter().filter_map(|row| Some((row.id, row.record.task.as_deref()?.clone())));
    Runtime { tasks: tasks.collect(), ..Runtime::default() }
}

/// The blocks of a document, for planning an edit.
#[must_use]
pub fn known_text(document: &Document, revision: Revision) -> KnownText {
    let blocks = document.blocks.iter().map(|row| Known { id: row.id, block: spec_block(&row.record) });
    KnownText { revision, blocks: blocks.collect() }
}

async fn commit(caller: &Caller, change: &FoundChange, body: Body, expect: Option<Revision>) -> Result<Commit> {
    caller.commit(expecting(expect, &[change.id.0], body), &format!("change {}", change.path)).await
}

/// Normalizes a text as a checkout would, and applies the same limits.
fn canonical(path: &str, text: &str) -> Result<String> {
    let decoded = zyflow_spec::decode(text.as_bytes());
    decoded.map(|(text, _)| text).map_err(|error| Failure::new(Code::Check, format!("{path}: {error}")))
}

fn statuses(document: &Document) -> impl Iterator<Item = record::Status> {
    document.blocks.iter().filter_map(|row| Some(row.record.task.as_ref()?.status.value))
}

/// `.../changes/NAME/tasks.md` becomes `.../changes/archive/DATE-NAME/tasks.md`; `None` = it lies elsewhere, or is archived already.
fn archived(path: &str, date: &str) -> Option<String> {
    let (before, rest) =
        path.rsplit_once("changes/").filter(|(before, _)| before.is_empty() || before.ends_with('/'))?;
    let (name, file) = rest.split_once('/').filter(|(name, _)| *name != "archive")?;
    Some(format!("{before}changes/archive/{date}-{name}/{file}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_open_changes_of_openspec_are_archived() {
        let to = |path| archived(path, "2026-01-02");
        assert_eq!(
            to("openspec/changes/add-login/tasks.md").as_deref(),
            Some("openspec/changes/archive/2026-01-02-add-login/tasks.md")
        );
        assert_eq!(to("changes/a/specs/b/tasks.md").as_deref(), Some("changes/archive/2026-01-02-a/specs/b/tasks.md"));
        assert_eq!(to("openspec/changes/archive/2025-01-01-a/tasks.md"), None);
        assert_eq!(to("exchanges/a/tasks.md"), None);
        assert_eq!(to("tasks.md"), None);
    }
}
