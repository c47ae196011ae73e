//! Projects and their policies.

mod default_files;

use std::collections::BTreeMap;

use serde::Serialize;
use utoipa::ToSchema;
use zyflow_checkout::globs::Globs;
use zyflow_machine::command::Body;
use zyflow_machine::id::Revision;
use zyflow_machine::record::{self, Policy, Strategy};
use zyflow_sdk::read::{Answer, Row};

use crate::caller::expecting;
use crate::resolve;
use crate::task::Status;
use crate::{Caller, Code, Commit, Failure, Id, Result};

pub use default_files::DEFAULT_FILES;

/// A named set of synced files.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct Project {
    /// The project's id.
    pub id: Id,
    /// The project's name.
    pub name: String,
    /// Glob patterns of the synced files.
    pub files: Vec<String>,
    /// The project's rules.
    pub policy: ProjectPolicy,
}

impl From<Row<record::Project>> for Project {
    fn from(Row { id, record, .. }: Row<record::Project>) -> Self {
        Self { id: Id(id), name: record.name, files: record.files, policy: (&record.policy.value).into() }
    }
}

/// How a project treats conflicts, statuses and marks.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct ProjectPolicy {
    /// How conflicts are resolved, such as `MANUAL` or `SPEC_WINS`.
    pub strategy: &'static str,
    /// Strategies for individual fields.
    pub strategies: BTreeMap<String, &'static str>,
    /// Statuses from weakest to strongest. The stronger of two concurrent statuses wins.
    pub order: Vec<Status>,
    /// The statuses that may follow a status. An unlisted status allows all.
    pub transitions: BTreeMap<String, Vec<Status>>,
    /// The dialect of the files, unless it is detected for each file.
    pub convention: Option<String>,
}

impl From<&Policy> for ProjectPolicy {
    fn from(policy: &Policy) -> Self {
        let order = if policy.order.is_empty() { &Policy::ORDER[..] } else { &policy.order };
        let transitions = policy.transitions.iter();
        Self {
            strategy: strategy_name(policy.strategy),
            strategies: policy.strategies.iter().map(|(field, how)| (field.clone(), strategy_name(*how))).collect(),
            order: order.iter().copied().map(Status::from).collect(),
            transitions: transitions
                .map(|(from, to)| (from.to_string(), to.iter().copied().map(Status::from).collect()))
                .collect(),
            convention: policy.convention.clone(),
        }
    }
}

/// Lists projects by name.
pub async fn list(caller: &Caller) -> Result<Answer<Vec<Project>>> {
    Ok(caller.client.projects(caller.read).await?.map_each(Project::from))
}

/// Reads one project.
pub async fn get(caller: &Caller, name: &str) -> Result<Answer<Project>> {
    Ok(resolve::project(&caller.client, caller.read, name).await?.map(Project::from))
}

/// Creates a project that syncs `files`, or [`DEFAULT_FILES`].
pub async fn create(caller: &Caller, name: &str, files: Option<Vec<String>>) -> Result<Commit> {
    let files = files.unwrap_or_else(|| DEFAULT_FILES.map(str::to_owned).into());
    check_files(&files)?;
    caller.commit(Body::CreateProject { name: name.to_owned(), files }, &format!("project {name}")).await
}

/// Replaces a project's policy by `edit` of it. If that changes nothing, nothing is committed.
pub async fn edit_policy(
    caller: &Caller,
    name: &str,
    edit: impl FnOnce(Policy) -> Result<Policy>,
    expect: Option<Revision>,
) -> Result<Commit<ProjectPolicy>> {
    let Answer { revision, value: Row { id, record, .. }, .. } =
        resolve::project(&caller.client, caller.read, name).await?;
    let policy = edit(record.policy.value.clone())?;
    let value = ProjectPolicy::from(&policy);
    if policy == record.policy.value {
        return Ok(Commit { revision, created: Vec::new(), value });
    }
    let body = Body::SetPolicy { project: id, expected: Some(record.policy.at), policy };
    Ok(caller.commit(expecting(expect, &[id], body), &format!("the policy of {name}")).await?.with(value))
}

/// Refuses absolute patterns, and returns a warning for each other pattern that can match no file.
pub fn check_files(globs: &[String]) -> Result<Vec<String>> {
    if let Some(glob) = globs.iter().find(|glob| glob.starts_with('/')) {
        let message = format!(
            "--files {glob}: globs are relative to the folder of each checkout, and can't begin with `/`: write for example `docs/*.md`"
        );
        return Err(Failure::new(Code::Usage, message));
    }
    let globs = Globs::new(globs);
    Ok(globs
        .refused()
        .iter()
        .map(|(glob, reason)| format!("--files {glob} fits no file, because it {reason}"))
        .collect())
}

/// A strategy's name in JSON.
#[must_use]
pub fn strategy_name(strategy: Strategy) -> &'static str {
    match strategy {
        Strategy::SpecWins => "SPEC_WINS",
        Strategy::RuntimeWins => "RUNTIME_WINS",
        Strategy::LastWriteWins => "LAST_WRITE_WINS",
        Strategy::Merge => "MERGE",
        Strategy::Manual => "MANUAL",
        Strategy::Skip => "SKIP",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn globs_are_relative_to_the_checkout() {
        let check = |glob: &str| check_files(&["tasks.md".to_owned(), glob.to_owned()]);
        assert!(check("backlog/tasks/*.md").is_ok());
        assert!(check("./tasks.md").is_ok(), "it was accepted before, and told now");
        let refused = check("/abs/*.md").unwrap_err();
        assert!(refused.code == Code::Usage && refused.message.contains("/abs/*.md"), "{refused:?}");
    }
}
