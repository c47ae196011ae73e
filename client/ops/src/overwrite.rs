//! Edits that a save has overwritten, perhaps from an outdated copy. Each is recorded as a conflict whose `runtime`
//! value is the edit. Most of those are settled at once, because a deliberate undo looks the same.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::Serialize;
use zyflow_machine::command::{Anchor, BlockOp};
use zyflow_machine::id::{ClusterTime, Revision};
use zyflow_machine::record::{Block, Conflict, ConflictClass, KIND_TASK};
use zyflow_sdk::moment::Moment;
use zyflow_sdk::read::{Answer, PlacedConflict, Read};

use crate::conflict::{Plan, Resolved};
use crate::coordinator::resolution::Take;
use crate::history::Attribution;
use crate::resolve::Scope;
use crate::{Caller, Code, Commit, Failure, Id, Result};

/// Older ones are not listed, but can still be restored.
const LISTED_FOR: Duration = Duration::from_hours(7 * 24);

/// Versions of a line that are searched for the author of its value.
const VERSIONS_MAX: u32 = 50;

/// An edit that is no longer in its file.
#[derive(Clone, Debug, Serialize)]
pub struct Overwrite {
    /// The id of its conflict.
    pub id: Id,
    /// The project's name.
    pub project: String,
    /// The path of the file.
    pub change: String,
    /// The task or other line.
    pub block: Option<Id>,
    /// `text`, `mark` or `existence`.
    pub field: String,
    /// The line as it was before the save.
    pub line: String,
    /// Who had made the edit, if the history still shows it.
    pub author: Option<String>,
    /// Who saved over it.
    pub overwritten_by: String,
}

/// The conflicts of the newest 100 edits that were overwritten in the last week and are still missing.
pub async fn recent(caller: &Caller, scope: &Scope) -> Result<Answer<Vec<PlacedConflict>>> {
    let (project, change) = scope.resolve(caller).await?;
    let mut found = caller.client.overwritten(caller.read, project, change).await?;
    if !found.value.is_empty() {
        let since = Moment::Time(ClusterTime(found.time.0.saturating_sub(LISTED_FOR.as_secs() * 1_000)));
        match caller.client.pin(caller.read, since).await {
            Ok(since) => found.value.retain(|conflict| conflict.row.id.0.revision() > since),
            // The history is shorter than that.
            Err(error) if error.code() == Code::Revision => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok(found)
}

/// The [`recent`] edits with their authors, oldest first.
pub async fn list(caller: &Caller, scope: &Scope) -> Result<Answer<Vec<Overwrite>>> {
    let (found, mut overwrites) = (recent(caller, scope).await?, Vec::new());
    for conflict in &found.value {
        overwrites.push(describe(caller, conflict).await?);
    }
    Ok(found.map(|_| overwrites))
}

/// Puts an overwritten edit back. A deleted task returns with its id and state. A later edit is never replaced.
pub async fn restore(caller: &Caller, id: Id) -> Result<Commit<Resolved>> {
    let mut plan = Plan::new(caller, id, &Take::Runtime).await?;
    let Some(block) = plan.conflict.block else {
        revive_all(caller, id, &mut plan).await?;
        return plan.commit(caller).await;
    };
    let Conflict { class, field, base, spec, .. } = &plan.conflict;
    let current = plan.file.text.blocks.iter().find(|part| part.row.id == block).map(|part| &part.block);
    match (plan.ops.first().cloned(), current) {
        (_, Some(_)) if field == "existence" => {
            return Err(Failure::new(
                Code::Stale,
                format!("there is nothing to restore: the line is in {}", plan.file.change.path),
            ));
        }
        (Some(BlockOp::Insert { after, block: line }), _) if line.kind == KIND_TASK => {
            plan.ops[0] = BlockOp::Revive { block, after, line }
        }
        // The writer may never have seen the line, so theirs is another one.
        (Some(BlockOp::SetText { .. }), Some(current))
            if base.is_none() && *class != ConflictClass::Version && !current.is_whole_file() =>
        {
            plan.ops
                .insert(0, BlockOp::Insert { after: Anchor::After(block), block: zyflow_checkout::new_block(current) });
        }
        (Some(BlockOp::SetText { .. }), Some(current))
            if !spec.as_ref().is_some_and(|saved| {
                saved.starts_with(&current.content.lead) && saved.ends_with(&current.content.text)
            }) =>
        {
            let remedy = format!("combine both with `zyflow conflict resolve {id} --take TEXT`");
            return Err(Failure::new(
                Code::Stale,
                format!("the line has been edited again, to `{}`: {remedy}", current.title()),
            ));
        }
        _ => {}
    }
    plan.commit(caller).await
}

/// The record of a whole file names no tasks, so their ids come from the history while it has them.
async fn revive_all(caller: &Caller, id: Id, plan: &mut Plan) -> Result<()> {
    let old = match caller.client.document(before(caller, id), plan.conflict.change).await {
        Err(error) if error.code() == Code::Revision => return Ok(()),
        document => document?.value.blocks,
    };
    let (present, mut deleted): (BTreeSet<_>, BTreeMap<_, Vec<_>>) =
        (plan.file.text.blocks.iter().map(|part| part.row.id).collect(), BTreeMap::new());
    for row in old.into_iter().rev().filter(|row| row.record.task.is_some() && !present.contains(&row.id)) {
        deleted.entry(row.record.text.value).or_default().push(row.id);
    }
    for op in &mut plan.ops {
        if let BlockOp::Insert { after, block: line } = op
            && let Some(block) = deleted.get_mut(&line.text).and_then(Vec::pop)
        {
            *op = BlockOp::Revive { block, after: *after, line: line.clone() };
        }
    }
    Ok(())
}

/// Reads the state that a conflict's save was applied to.
fn before(caller: &Caller, conflict: Id) -> Read {
    Read { at: Some(Revision(conflict.0.0.revision().0 - 1)), ..caller.read }
}

async fn describe(caller: &Caller, found: &PlacedConflict) -> Result<Overwrite> {
    let Conflict { block, field, runtime, author, .. } = &found.row.record;

    let mut versions = Vec::new();
    if let Some(block) = block {
        match caller.client.newest_history(before(caller, Id(found.row.id)), *block, VERSIONS_MAX).await {
            Ok(history) => versions = history.value,
            Err(error) if matches!(error.code(), Code::Revision | Code::NotFound) => {}
            Err(error) => return Err(error.into()),
        }
    }
    let last = versions.last().and_then(|version| version.block.as_ref());
    let value = |block: &Block| {
        if field == "mark" { block.mark.value.clone() } else { [block.lead.as_str(), &block.text.value].concat() }
    };
    let edit = versions.iter().rev().take_while(|version| version.block.as_ref().map(value) == last.map(value)).last();
    let line = last.map(|block| zyflow_checkout::spec_block(block).print()).or_else(|| runtime.clone());
    Ok(Overwrite {
        id: Id(found.row.id),
        project: found.project_name.clone(),
        change: found.change_path.clone(),
        block: block.map(Id),
        field: field.clone(),
        line: line.unwrap_or_default().trim_end().to_owned(),
        author: edit.map(|version| Attribution::new(version.version, &version.provenance).author),
        overwritten_by: author.clone(),
    })
}
