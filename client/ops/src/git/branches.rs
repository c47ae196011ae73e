//! Who is working on what.

use serde::Serialize;
use zyflow_api::v1;
use zyflow_api::v1::git_request::{End, Operation};
use zyflow_machine::id::ClusterTime;

use super::call;
use crate::{Caller, Code, Failure, Result, Time};

/// The unmerged work of one branch in one clone.
#[derive(Clone, Debug, Serialize)]
pub struct Branch {
    /// Identifies the report.
    pub id: String,
    /// The project's name.
    pub project: String,
    /// The branch's name.
    #[serde(rename = "branch")]
    pub name: String,
    /// Whose clone has it.
    pub person: String,
    /// `local`, `pushed`, `dismissed`, `expired` or `gone`.
    pub state: &'static str,
    /// Tasks that are ticked on it.
    pub finished: Vec<String>,
    /// Tasks that it marks as started.
    pub started: Vec<String>,
    /// How many tasks it adds.
    pub drafted: u32,
    /// When the report last changed.
    pub updated: Time,
    /// When the report expires, unless it changes or is pushed.
    pub expires: Option<Time>,
    /// Clashes with other branches.
    pub warnings: Vec<String>,
}

impl Branch {
    fn new(project: &str, report: v1::Branch) -> Self {
        let state = match report.ending() {
            v1::Ending::None if report.pushed_to.is_empty() => "local",
            v1::Ending::None => "pushed",
            v1::Ending::Dismissed => "dismissed",
            v1::Ending::Expired => "expired",
            v1::Ending::Gone => "gone",
        };
        let v1::Branch { id, name, person, finished, started, drafted, updated_ms, expires_ms, warnings, .. } = report;
        let (updated, expires) = (Time(ClusterTime(updated_ms)), expires_ms.map(ClusterTime).map(Time));
        Self {
            id: format!("{id:016x}"),
            project: project.to_owned(),
            name,
            person,
            state,
            finished,
            started,
            drafted,
            updated,
            expires,
            warnings,
        }
    }

    /// Whether it has tasks that are not merged.
    #[must_use]
    pub fn has_work(&self) -> bool {
        self.drafted > 0 || !self.finished.is_empty() || !self.started.is_empty()
    }
}

/// A project's reports, by person and branch.
pub async fn branches(caller: &Caller, project: &str) -> Result<Vec<Branch>> {
    let mut reports = call(caller, project, Operation::Overview(v1::Nothing {})).await?.branches;
    reports.sort_by_cached_key(|report| (report.person.clone(), report.name.clone()));
    Ok(reports.into_iter().map(|report| Branch::new(project, report)).collect())
}

/// Ends the report with this branch name or id, which frees its tasks.
pub async fn dismiss(caller: &Caller, project: &str, name: &str) -> Result<Branch> {
    let mut reports = call(caller, project, Operation::Overview(v1::Nothing {})).await?.branches;
    reports.retain(|report| {
        report.ending() == v1::Ending::None && (report.name == name || format!("{:016x}", report.id) == name)
    });
    if reports.len() > 1 {
        let ids: Vec<_> = reports.iter().map(|report| format!("{:016x} ({})", report.id, report.person)).collect();
        return Err(Failure::new(
            Code::Usage,
            format!("several clones report `{name}`: choose one of {}", ids.join(", ")),
        ));
    }
    let report = reports.pop().ok_or_else(|| {
        Failure::new(
            Code::NotFound,
            format!("project `{project}` has no unmerged work on branch `{name}`: see `zyflow branches`"),
        )
    })?;
    caller.confirm(&format!("Dismiss the unmerged work of {} on `{}`?", report.person, report.name))?;
    call(caller, project, Operation::End(End { branch: report.id, ending: v1::Ending::Dismissed.into() })).await?;
    Ok(Branch { state: "dismissed", expires: None, ..Branch::new(project, report) })
}
