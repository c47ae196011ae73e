//! Projects and their policies.

mod default_files;
mod edit;

use std::collections::BTreeMap;

use serde::Serialize;
use utoipa::ToSchema;
use zyflow_api::v1;
use zyflow_api::v1::queue_answer;
use zyflow_api::v1::queue_query::Question;
use zyflow_checkout::globs::Globs;
use zyflow_machine::command::{Body, Extension, Step};
use zyflow_machine::id::{RecordId, Revision};
use zyflow_machine::record::{self, Policy, Strategy};
use zyflow_sdk::read::{Answer, Row};

use crate::caller::expecting;
use crate::git::Workflow;
use crate::task::Status;
use crate::{Caller, Code, Commit, Failure, Id, Result, queue, resolve};

pub use default_files::DEFAULT_FILES;
pub use edit::{Edit, Edited, edit};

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
    create_with(caller, name, files.unwrap_or_else(|| DEFAULT_FILES.map(str::to_owned).into()), Workflow::Live).await
}

/// Creates a project with a workflow.
pub async fn create_with(caller: &Caller, name: &str, files: Vec<String>, workflow: Workflow) -> Result<Commit> {
    check_files(&files)?;
    let mut extension = None;
    if workflow == Workflow::Git {
        // An older node would ignore the step, and create a live project.
        let probe = queue::query(caller, Question::Next(v1::queue_query::Next::default()));
        caller.client.queue(caller.now(), probe).await?.ok_or_else(|| queue::needs_upgrade("the git workflow"))?;
        extension.insert(Extension::default()).steps.push(Step::StartWithGit);
    }
    caller
        .commit_with(Body::CreateProject { name: name.to_owned(), files }, extension, &format!("project {name}"))
        .await
}

/// The rules of a project's work queue. In a request, `None` changes nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct QueueRules {
    /// Phases, `[P]` marks and waves make tasks wait.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub implied_order: Option<bool>,
    /// A command can't finish a task that another worker has claimed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub strict_claims: Option<bool>,
}

/// All rules of a project.
#[derive(Clone, Debug, Serialize)]
pub struct Rules {
    /// For conflicts, statuses and marks.
    #[serde(flatten)]
    pub policy: ProjectPolicy,
    /// For the work queue.
    #[serde(flatten)]
    pub queue: QueueRules,
}

/// Replaces a project's policy by `edit` of it, and sets `queue`. If that changes nothing, nothing is committed.
pub async fn edit_policy(
    caller: &Caller,
    name: &str,
    edit: impl FnOnce(Policy) -> Result<Policy>,
    queue: QueueRules,
    expect: Option<Revision>,
) -> Result<Commit<Rules>> {
    let Answer { revision, value: Row { id, record, .. }, .. } =
        resolve::project(&caller.client, caller.read, name).await?;
    let policy = edit(record.policy.value.clone())?;
    let stored = settings(caller, id).await?;
    let before = stored.unwrap_or_default();
    let implied_order = queue.implied_order.filter(|new| *new != before.implied_order);
    let strict_claims = queue.strict_claims.filter(|new| *new != before.strict_claims);
    let queue = QueueRules {
        implied_order: implied_order.or(Some(before.implied_order)),
        strict_claims: strict_claims.or(Some(before.strict_claims)),
    };
    let value = Rules { policy: ProjectPolicy::from(&policy), queue };
    let mut extension = Extension::default();
    if implied_order.or(strict_claims).is_some() {
        stored.ok_or_else(|| queue::needs_upgrade("this setting"))?;
        extension.steps.push(Step::Configure { project: id, implied_order, strict_claims });
    } else if policy == record.policy.value {
        return Ok(Commit { revision, created: Vec::new(), is_duplicate: false, value });
    }
    let body = expecting(expect, &[id], Body::SetPolicy { project: id, expected: Some(record.policy.at), policy });
    Ok(caller.commit_with(body, extension, &format!("the policy of {name}")).await?.with(value))
}

/// A project's settings; `None` if the cluster is too old to have any.
pub(crate) async fn settings(caller: &Caller, project: RecordId) -> Result<Option<queue_answer::Settings>> {
    let query =
        v1::QueueQuery { project: Some(project.to_u64()), ..queue::query(caller, Question::Settings(v1::Nothing {})) };
    let answer = caller.client.queue(caller.read, query).await?;
    Ok(answer.filter(|answer| answer.value.level >= queue::LEVEL).and_then(|answer| answer.value.settings))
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
        .map(|(glob, reason)| format!("--files {glob} matches no file, because it {reason}"))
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
