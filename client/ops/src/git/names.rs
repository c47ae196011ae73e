//! Reads names in the caller's worktree, whose branch may have other plans and numbers than the trunk.

use zyflow_api::naming::meant;
use zyflow_machine::id::RecordId;
use zyflow_spec::{BlockKind, Known};

use super::edit::identify;
use super::{Worktree, failure, local_project, worktree};
use crate::resolve::{self, Text};
use crate::{Caller, Code, Failure, Result, queue};

/// Plans with one name that are compared with the worktree.
const CANDIDATES_MAX: usize = 20;

/// A change that the worktree has, with its lines there.
type Plan = (Text, Vec<Known<RecordId>>);

/// The worktree's text of the change with this name.
pub async fn local_text(caller: &Caller, project: Option<&str>, name: &str) -> Result<Option<String>> {
    Ok(plan(caller, project, name).await?.map(|(_, lines)| lines.iter().map(|line| line.block.print()).collect()))
}

/// The task that has this number in the worktree. Fails if task lists show another one with that number.
pub(crate) async fn local_task(
    caller: &Caller,
    project: Option<&str>,
    name: &str,
    number: &str,
) -> Result<Option<RecordId>> {
    let Some((file, lines)) = plan(caller, project, name).await? else { return Ok(None) };
    let has_number =
        |line: &&Known<RecordId>| line.block.kind == BlockKind::Task && line.block.explicit_id() == Some(number);
    let [here] = lines.iter().filter(has_number).collect::<Vec<_>>()[..] else { return Ok(None) };
    let listed = file.text.known();
    match listed.iter().filter(has_number).min_by_key(|line| line.id != here.id) {
        Some(other) if other.id != here.id => {
            let (here, other) = (here.block.plain_title(), other.block.plain_title());
            let message = format!(
                "{name}#{number} is `{here}` in this worktree, but `{other}` in `zyflow task list`: name the task by its id"
            );
            Err(Failure::new(Code::Ambiguous, message))
        }
        Some(_) | None => Ok(listed.iter().any(|line| line.id == here.id).then_some(here.id)),
    }
}

async fn plan(caller: &Caller, project: Option<&str>, name: &str) -> Result<Option<Plan>> {
    let Some(local) = local_project(caller).filter(|local| project.is_none_or(|named| named == local)) else {
        return Ok(None);
    };
    let Some(worktree) = Box::pin(worktree(caller)).await? else { return Ok(None) };
    if let Ok(file) = Text::read(&caller.client, caller.now(), Some(&local), name).await
        && let Some(plan) = compare(caller, &worktree, file).await?
    {
        return Ok(Some(plan));
    }
    // Several branches may have added this path.
    let all = resolve::changes(&caller.client, caller.now(), Some(&local)).await?.value;
    let (candidates, mut plans) = (meant(all, name, |change| path_in_git(&change.path)), Vec::new());
    if candidates.len() <= CANDIDATES_MAX {
        for change in candidates {
            let file = Text::read(&caller.client, caller.now(), Some(&local), &change.path).await?;
            plans.extend(compare(caller, &worktree, file).await?);
        }
    }
    Ok(plans.pop().filter(|_| plans.is_empty()))
}

/// A plan whose path is taken is stored below `.branches/N/`.
fn path_in_git(path: &str) -> &str {
    path.strip_prefix(".branches/").and_then(|rest| rest.split_once('/')).map_or(path, |(_, path)| path)
}

/// Returns the plan if the worktree has any of its tasks.
async fn compare(caller: &Caller, worktree: &Worktree, file: Text) -> Result<Option<Plan>> {
    let Some(first) = file.text.tasks().next().map(|(part, ..)| part.row.id) else { return Ok(None) };
    let context = Box::pin(queue::context_at(caller, first, Some(worktree.site().map_err(failure)?))).await?;
    let Some(found) = context.and_then(|context| worktree.read(&context.git_path?).ok()?) else { return Ok(None) };
    let lines = identify(&found.text, &file.text.known());
    let is_here = file
        .text
        .tasks()
        .any(|(part, ..)| lines.iter().any(|line| line.id == part.row.id && line.block.resembles(&part.block)));
    Ok(is_here.then_some((file, lines)))
}
