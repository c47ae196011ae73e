//! Edits that the cluster has and the trunk doesn't: lists them, writes them into a worktree, or discards them.

use serde::Serialize;
use zyflow_api::v1;
use zyflow_api::v1::git_request::{Discard, Operation};
use zyflow_checkout::repo::Error;
use zyflow_spec::{encode, merge_text};

use super::{Worktree, call, failure, required_worktree};
use crate::{Caller, Result, point, resolve};

pub use zyflow_api::v1::git_response::Pending as PendingEdit;

/// What [`apply`] did with one file.
#[derive(Clone, Debug, Serialize)]
pub struct Applied {
    /// The file.
    pub path: String,
    /// `written`, `removed`, `unchanged` or `skipped`.
    pub result: &'static str,
    /// Why it was skipped.
    pub reason: Option<String>,
}

/// The pending edits of a project, or of one of its changes.
pub async fn pending(caller: &Caller, project: &str, change: Option<&str>) -> Result<Vec<PendingEdit>> {
    let mut edits = call(caller, project, Operation::Overview(v1::Nothing {})).await?.pending;
    if let Some(name) = change {
        let id = match edits.iter().find(|edit| edit.trunk_path() == name) {
            Some(edit) => edit.change,
            None => resolve::change(&caller.client, caller.now(), Some(project), name).await?.id.0.to_u64(),
        };
        edits.retain(|edit| edit.change == id);
    }
    Ok(edits)
}

/// Restores the trunk's texts in the cluster. Returns the rollback point that undoes this.
pub async fn discard(caller: &Caller, project: &str, edits: &[PendingEdit]) -> Result<String> {
    caller.confirm(&format!("Discard the pending edits of {} files, for everyone?", edits.len()))?;
    let point = point::before(caller, "discard", project).await?;
    call(caller, project, Operation::Discard(Discard { changes: edits.iter().map(|edit| edit.change).collect() }))
        .await?;
    Ok(point)
}

/// Merges pending edits into the caller's worktree. A file whose own edits contradict them stays as it is.
pub async fn apply(caller: &Caller, change: Option<&str>) -> Result<Vec<Applied>> {
    let mut worktree = required_worktree(caller).await?;
    worktree.lock().await.map_err(failure)?;
    let edits = pending(caller, worktree.session.project(), change).await?;
    let applied = |edit: PendingEdit| {
        let (result, reason) =
            write(&worktree, &edit).map_or_else(|error| ("skipped", Some(error.to_string())), |result| (result, None));
        Applied { path: edit.path.or(edit.trunk_path).unwrap_or_default(), result, reason }
    };
    Ok(edits.into_iter().map(applied).collect())
}

fn write(worktree: &Worktree, edit: &PendingEdit) -> Result<&'static str, Error> {
    let skip = |reason: &str| Err(Error::Waiting(reason.to_owned()));
    let paths = [&edit.trunk_path, &edit.path].into_iter().flatten();
    let local = paths
        .map(|path| Ok::<_, Error>(worktree.read(path)?.map(|file| (path, file))))
        .find_map(Result::transpose)
        .transpose()?;
    match (local, &edit.path) {
        (None, None) => Ok("unchanged"),
        (None, Some(_)) if edit.trunk_path.is_some() => skip("this worktree lacks the file: merge the trunk first"),
        (None, Some(path)) => worktree.write(path, None, Some(edit.text.as_bytes())).map(|()| "written"),
        (Some((path, file)), None) if file.text == edit.trunk_text => {
            worktree.write(path, Some(&file.bytes), None).map(|()| "removed")
        }
        (Some(_), None) => skip("it is deleted in the cluster, but differs from the trunk here"),
        (Some((old, file)), Some(new)) => {
            let merged = merge_text(&edit.trunk_text, &file.text, &edit.text);
            if let Some(conflict) = merged.conflicts.first() {
                let [ours, theirs] =
                    [&conflict.ours, &conflict.theirs].map(|side| side.as_deref().unwrap_or_default().trim());
                return skip(&format!("this worktree has {ours:?} where the cluster has {theirs:?}: edit one of them"));
            }
            if old == new && merged.text == file.text {
                return Ok("unchanged");
            }
            worktree.write(new, (old == new).then_some(&*file.bytes), Some(&encode(&merged.text, file.encoding)))?;
            if old != new {
                worktree.write(old, Some(&file.bytes), None)?;
            }
            Ok("written")
        }
    }
}
