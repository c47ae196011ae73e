//! Restores everything, a project or a change to an earlier revision.
//!
//! A preview reads the scope at two revisions. Edits after the preview are rolled back too, unless the request expects
//! a revision: otherwise a rollback under load could never succeed. The undo point contains those edits.

mod preview;

pub use preview::Difference;

use serde::Serialize;
use zyflow_machine::command;
use zyflow_machine::command::Body;
use zyflow_machine::id::{RecordId, Revision};
use zyflow_sdk::read::Read;

use crate::resolve::{self, FoundChange, Scope};
use crate::{Caller, Code, Commit, Failure, Result};

/// What to restore.
#[derive(Clone, Debug)]
pub struct Rollback {
    /// A revision, or the name of a rollback point.
    pub to: String,
    /// The project or change. A deleted change is named by its path at that revision.
    pub scope: Scope,
    /// Fails if anything in the scope has changed since this revision.
    pub expect: Option<Revision>,
}

/// What a rollback would change.
#[derive(Clone, Debug, Serialize)]
#[serde(transparent)]
pub struct Preview {
    /// The revision to restore.
    #[serde(skip)]
    pub to: Revision,
    /// The revision that it was compared with.
    #[serde(skip)]
    pub now: Revision,
    /// The files that differ.
    pub differences: Vec<Difference>,
}

/// A completed rollback.
#[derive(Clone, Debug, Serialize)]
pub struct RolledBack {
    /// What was restored, in words.
    pub scope: String,
    /// The restored revision.
    pub to: u64,
    /// The state differed from that revision.
    pub is_changed: bool,
    /// The rollback point that undoes this.
    pub undo_point: Option<String>,
}

/// Shows what [`run`] would change.
pub async fn preview(caller: &Caller, request: &Rollback) -> Result<Preview> {
    let to = revision(caller, &request.to).await?;
    let (scope, _) = target(caller, &request.scope, to).await?;
    let (differences, now) = preview::of(caller, scope, to).await?;
    Ok(Preview { to, now, differences })
}

/// Rolls back.
pub async fn run(caller: &Caller, request: &Rollback) -> Result<Commit<RolledBack>> {
    let to = revision(caller, &request.to).await?;
    let (scope, name) = target(caller, &request.scope, to).await?;
    if let Some(confirm) = caller.confirm {
        confirm(&question(&name, to, &preview::of(caller, scope, to).await?.0))?;
    }
    let body = Body::Rollback { scope, to, expected: request.expect };
    let commit = caller.commit(body, &format!("{name} at revision {to}")).await?;
    let undo_point =
        crate::point::created_by(caller, &commit).await?.or(commit.created.first().map(RecordId::to_string));
    Ok(commit.with(RolledBack { scope: name, to: to.0, is_changed: undo_point.is_some(), undo_point }))
}

/// Counts the files and tasks that a rollback changes.
#[must_use]
pub fn summary(differences: &[Difference]) -> String {
    let sum = |part: fn(&Difference) -> usize| differences.iter().map(part).sum::<usize>();
    format!(
        "{} file{}; tasks that come back: {}, that are removed: {}, that change: {}",
        differences.len(),
        if differences.len() == 1 { "" } else { "s" },
        sum(|each| each.added.len()),
        sum(|each| each.removed.len()),
        sum(|each| each.changed.len())
    )
}

fn question(name: &str, to: Revision, differences: &[Difference]) -> String {
    format!("Restore {name} to revision {to}, on every machine? That changes {}.", summary(differences))
}

/// A number is a revision; everything else is the name of a point.
async fn revision(caller: &Caller, text: &str) -> Result<Revision> {
    if let Ok(revision) = text.parse() {
        return Ok(Revision(revision));
    }
    let points = caller.client.points(caller.now()).await?.value;
    let found = points.into_iter().find(|(_, point)| point.name == text);
    found.map(|(_, point)| point.revision).ok_or_else(|| {
        let message =
            format!("`{text}` is neither a revision nor a rollback point: `zyflow point list` shows all points");
        Failure::new(Code::NotFound, message)
    })
}

/// The scope, and its name in messages.
async fn target(caller: &Caller, scope: &Scope, to: Revision) -> Result<(command::Scope, String)> {
    match (scope.project.as_deref(), &scope.change) {
        (None, None) => Ok((command::Scope::All, "everything".to_owned())),
        (Some(name), None) => {
            let find = |at| resolve::project(&caller.client, Read { at, ..caller.read }, name);
            let id = match find(None).await {
                Err(failure) if failure.code == Code::NotFound => find(Some(to)).await?.value.id,
                found => found?.value.id,
            };
            Ok((command::Scope::Project(id), format!("project {name}")))
        }
        (project, Some(name)) => {
            let find = |at| resolve::change(&caller.client, Read { at, ..caller.read }, project, name);
            let FoundChange { id, path, project } = match find(None).await {
                Err(failure) if failure.code == Code::NotFound => find(Some(to)).await?,
                found => found?,
            };
            Ok((command::Scope::Change(id.0), format!("{path} of {project}")))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_question_counts_each_task_once() {
        let changed = [1, 2].map(RecordId::from_u64).into();
        let mut difference = Difference::default();
        difference.changed = changed;
        difference.added.push("one".to_owned());
        assert_eq!(
            question("everything", Revision(7), &[difference]),
            "Restore everything to revision 7, on every machine? That changes 1 file; tasks that come back: 1, that are removed: 0, that change: 2."
        );
    }
}
