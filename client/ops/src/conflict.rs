//! Conflicts: edits that could not be merged, and their resolution.

use serde::Serialize;
use utoipa::ToSchema;
use zyflow_machine::command::{BlockOp, Body};
use zyflow_machine::record::{self, ConflictClass, Severity};
use zyflow_sdk::read::{self, Answer, Row};

use crate::coordinator::resolution::{self, ResolutionError, Take};
use crate::project::strategy_name;
use crate::resolve::{Scope, Text};
use crate::{Caller, Code, Commit, Failure, Id, Result};

/// Two values for one field.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct Conflict {
    /// The conflict's id.
    pub id: Id,
    /// The kind of conflict, such as `DATA_CONFLICT`.
    pub class: &'static str,
    /// `LOW`, `MEDIUM`, `HIGH` or `CRITICAL`.
    pub severity: &'static str,
    /// The project's name; empty if the file is deleted.
    pub project: String,
    /// The path of the file; empty if it is deleted.
    pub change: String,
    /// The task or other line.
    pub block: Option<Id>,
    /// The field, such as `text`, `mark` or `existence`.
    pub field: String,
    /// The value before both edits.
    pub base: Option<String>,
    /// The value in the saved file.
    pub spec: Option<String>,
    /// The value in the cluster.
    pub runtime: Option<String>,
    /// Who saved the file.
    pub author: String,
    /// The revision that recorded the conflict.
    pub detected_at: u64,
    /// `open` or `settled`.
    pub state: &'static str,
    /// How the conflict was resolved.
    pub resolution: Option<Resolution>,
}

/// How a conflict was resolved.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct Resolution {
    /// The strategy, such as `MANUAL` or `SPEC_WINS`.
    pub strategy: &'static str,
    /// What made the choice, such as `USER`.
    pub resolved_by: String,
    /// The author of the resolving command.
    pub author: String,
    /// The revision.
    pub at: u64,
    /// The chosen value.
    pub value: Option<String>,
}

impl From<read::PlacedConflict> for Conflict {
    fn from(found: read::PlacedConflict) -> Self {
        let Row { id, record: conflict, .. } = found.row;
        Self {
            id: Id(id),
            class: class(conflict.class),
            severity: severity(conflict.severity()),
            project: found.project_name,
            change: found.change_path,
            block: conflict.block.map(Id),
            field: conflict.field,
            base: conflict.base,
            spec: conflict.spec,
            runtime: conflict.runtime,
            author: conflict.author,
            detected_at: id.0.revision().0,
            state: if conflict.settled.is_some() { "settled" } else { "open" },
            resolution: conflict.settled.map(|settled| Resolution {
                strategy: strategy_name(settled.settlement.strategy),
                resolved_by: format!("{:?}", settled.settlement.by).to_uppercase(),
                author: settled.author,
                at: settled.at.0,
                value: settled.settlement.value,
            }),
        }
    }
}

/// The effect of resolving one conflict.
#[derive(Clone, Debug, Serialize)]
pub struct Resolved {
    /// The conflict.
    pub id: Id,
    /// The path of its file.
    pub change: String,
    /// The field.
    pub field: String,
    /// The field's value afterwards.
    pub value: Option<String>,
    /// The rollback point that undoes the resolution.
    pub point: Option<String>,
}

/// Lists conflicts, oldest first.
pub async fn list(caller: &Caller, scope: &Scope, includes_resolved: bool) -> Result<Answer<Vec<Conflict>>> {
    let (project, change) = scope.resolve(caller).await?;
    Ok(caller.client.conflicts(caller.read, project, change, includes_resolved).await?.map_each(Conflict::from))
}

/// Reads one conflict.
pub async fn get(caller: &Caller, id: Id) -> Result<Answer<Conflict>> {
    Ok(caller.client.conflict(caller.read, id.0).await?.map(Conflict::from))
}

/// What [`resolve`] would do.
pub async fn preview(caller: &Caller, id: Id, take: &Take) -> Result<Resolved> {
    Ok(Plan::new(caller, id, take).await?.resolved)
}

/// Sets the chosen value and closes the conflict. The cluster creates a rollback point in the same command.
pub async fn resolve(caller: &Caller, id: Id, take: &Take) -> Result<Commit<Resolved>> {
    Plan::new(caller, id, take).await?.commit(caller).await
}

/// A resolution that has not been committed yet.
pub(crate) struct Plan {
    pub(crate) conflict: record::Conflict,
    pub(crate) file: Text,
    pub(crate) ops: Vec<BlockOp>,
    resolved: Resolved,
}

impl Plan {
    pub(crate) async fn new(caller: &Caller, id: Id, take: &Take) -> Result<Self> {
        let found = caller.client.conflict(caller.now(), id.0).await?.value;
        let (conflict, change) = (found.row.record, found.change_path);
        if change.is_empty() {
            let message = format!("conflict {id} belongs to a deleted change: there is nothing left to resolve");
            return Err(Failure::new(Code::NotFound, message));
        }
        let mut file = Text::read(&caller.client, caller.now(), Some(&found.project_name), &change).await?;
        if let Some(task) = conflict.block.filter(|id| file.text.blocks.iter().all(|part| part.row.id != *id)) {
            // It may have moved to another file.
            match Text::around(&caller.client, caller.now(), task).await {
                Ok(other) => file = other,
                Err(failure) if failure.code == Code::NotFound => {}
                Err(failure) => return Err(failure),
            }
        }
        let resolution = resolution::resolve(&file.text, id.0, &conflict, take).map_err(|error| {
            let code = if matches!(error, ResolutionError::Settled(_)) { Code::Stale } else { Code::Invalid };
            Failure::new(code, format!("conflict {id}: {error}"))
        })?;
        let resolved = Resolved { id, change, field: conflict.field.clone(), value: resolution.value, point: None };
        Ok(Self { conflict, file, ops: resolution.ops, resolved })
    }

    pub(crate) async fn commit(self, caller: &Caller) -> Result<Commit<Resolved>> {
        let Self { conflict, mut file, mut ops, resolved } = self;
        let what = format!("conflict {}", resolved.id);
        if let Some(path) = resolved.value.clone().filter(|path| conflict.is_about_path() && *path != resolved.change) {
            caller
                .commit(Body::MoveChange { change: conflict.change, path, from: resolved.change.clone() }, &what)
                .await?;
        }
        if file.change.id.0 != conflict.change {
            // The last operation closes the conflict, which has stayed in the task's former file.
            caller.commit(file.edit(ops.drain(..ops.len() - 1).collect()), &what).await?;
            file.change.id = Id(conflict.change);
        }
        let commit = caller.commit(file.edit(ops), &what).await?;
        let point = crate::point::created_by(caller, &commit).await?;
        Ok(commit.with(Resolved { point, ..resolved }))
    }
}

fn class(class: ConflictClass) -> &'static str {
    match class {
        ConflictClass::Data => "DATA_CONFLICT",
        ConflictClass::Structure => "STRUCTURE_CONFLICT",
        ConflictClass::Schema => "SCHEMA_CONFLICT",
        ConflictClass::Version => "VERSION_CONFLICT",
        ConflictClass::Dependency => "DEPENDENCY_CONFLICT",
        ConflictClass::Permission => "PERMISSION_CONFLICT",
    }
}

fn severity(severity: Severity) -> &'static str {
    match severity {
        Severity::Low => "LOW",
        Severity::Medium => "MEDIUM",
        Severity::High => "HIGH",
        Severity::Critical => "CRITICAL",
    }
}
