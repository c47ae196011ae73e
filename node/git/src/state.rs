//! Describes a project's git state to checkouts and people.

use zyflow_api::v1;
use zyflow_api::v1::git_request::Operation;
use zyflow_machine::id::ClusterTime;
use zyflow_machine::record::{Branch, Ending, Trunk};
use zyflow_machine::view::View;
use zyflow_stdx::naming::short;

use crate::identity::is_task;
use crate::project::ASIDE;
use crate::{Project, Result};

/// How long an unpushed report lasts without a change, in milliseconds: a long holiday.
const IDLE_MS_MAX: u64 = 14 * 24 * 3_600_000;

pub(crate) fn expiry(branch: &Branch) -> Option<ClusterTime> {
    (branch.pushed_to.is_empty() && branch.ended.is_none()).then_some(ClusterTime(branch.updated.0 + IDLE_MS_MAX))
}

impl<V: View> Project<'_, V> {
    /// The response to an operation that has been applied.
    ///
    /// # Errors
    /// If the view can't be read.
    pub fn respond(&self, operation: &Operation, now: ClusterTime) -> Result<v1::GitResponse, V> {
        let Trunk { repository, branch, is_chosen, root, commit, milestones, sequence, is_partial, ignores, .. } =
            self.trunk.clone();
        let mut response = v1::GitResponse {
            revision: self.update.base.0,
            time_ms: now.0,
            is_git: self.settings.git_workflow,
            files: self.record.files.clone(),
            trunk: Some(v1::Trunk {
                repository,
                branch,
                is_chosen,
                root,
                commit,
                milestones,
                sequence,
                is_partial,
                ignores,
            }),
            branches: self.branches.values().cloned().map(summary).collect(),
            ..v1::GitResponse::default()
        };
        if let Operation::Preview(advance) = operation {
            response.pending = self.preview(advance)?;
        } else if matches!(operation, Operation::Overview(_)) && response.is_git {
            response.pending = self.pending()?;
            self.add_tasks(&mut response.branches)?;
        }
        Ok(response)
    }

    fn add_tasks(&self, summaries: &mut [v1::Branch]) -> Result<(), V> {
        // The drafts with each number. A file that is one task has a number for the whole project.
        let mut numbers = std::collections::BTreeMap::<_, Vec<_>>::new();
        for (at, (summary, id)) in summaries.iter_mut().zip(self.branches.keys()).enumerate() {
            for (path, file) in self.files_of(*id)? {
                let work = &file.overlay.work[id];
                if let Some(aside) = file.path.as_ref().filter(|aside| aside.starts_with(ASIDE)) {
                    summary
                        .warnings
                        .push(format!("another plan has the path {path} too, so this one is listed as {aside}"));
                }
                for line in file.lines.iter().filter(|line| is_task(&line.block)) {
                    let name = match line.block.explicit_id() {
                        Some(number) if line.block.content.lead.starts_with("---") => number.to_owned(),
                        Some(number) => format!("{}#{}", short(&path), number.trim_start_matches('#')),
                        None => line.id.to_string(),
                    };
                    if file.overlay.drafts.contains(&line.id) && work.lines.contains_key(&line.id) {
                        summary.drafted += 1;
                        numbers.entry(name.clone()).or_default().push((at, line.id));
                    }
                    match work.unmerged(line.id) {
                        Some(status) if status.is_open() => summary.started.push(name),
                        Some(_) => summary.finished.push(name),
                        None => {}
                    }
                }
            }
        }
        for (name, drafts) in numbers {
            for (at, id) in &drafts {
                if let Some((other, _)) = drafts.iter().find(|(other, other_id)| other != at && other_id != id) {
                    let warning = format!("`{}` has a different task {name}", summaries[*other].name);
                    summaries[*at].warnings.push(warning);
                }
            }
        }
        Ok(())
    }
}

fn summary(branch: Branch) -> v1::Branch {
    let expires_ms = expiry(&branch).map(|time| time.0);
    let Branch { id, clone, name, person, pushed_to, tip, digest, updated, ended, .. } = branch;
    let ending = match ended {
        None => v1::Ending::None,
        Some(Ending::Dismissed) => v1::Ending::Dismissed,
        Some(Ending::Expired) => v1::Ending::Expired,
        Some(Ending::Gone) => v1::Ending::Gone,
    };
    v1::Branch {
        id: id.0,
        clone,
        name,
        pushed_to,
        tip,
        digest,
        person,
        updated_ms: updated.0,
        expires_ms,
        ending: ending.into(),
        ..v1::Branch::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_unpushed_report_expires_and_only_after_two_idle_weeks() {
        let branch = Branch { updated: ClusterTime(5), ..Branch::default() };
        assert_eq!(expiry(&branch), Some(ClusterTime(5 + 1_209_600_000)));
        assert_eq!(expiry(&Branch { pushed_to: "host/app dig".to_owned(), ..branch }), None);
    }
}
