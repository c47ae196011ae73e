//! Lists a repository's files, and everything in it that is skipped or waits.

use std::collections::{BTreeMap, BTreeSet};

use zyflow_api::v1;
use zyflow_machine::id::Revision;

use super::report::Summary;
use super::{Link, Result, Session};
use crate::{FileState, FileStatus};

/// How long before a report expires its owner is told, in milliseconds.
const NOTICE_MS: u64 = 3 * 24 * 3_600_000;

/// The task files of the clone's trunk.
#[derive(Debug, Default)]
pub(super) struct TrunkFiles {
    /// Files that were synced until the patterns changed.
    unselected: BTreeSet<String>,
    commit: String,
    /// Blob ids by path.
    pub(super) blobs: BTreeMap<String, String>,
    /// By blob id.
    problems: BTreeMap<String, String>,
}

impl TrunkFiles {
    pub(super) fn select_again(&mut self, session: &Session<impl Link>) {
        let Self { unselected, blobs, .. } = std::mem::take(self);
        self.unselected = blobs.into_keys().chain(unselected).filter(|path| !session.is_task_file(path)).collect();
    }

    pub(super) fn update(&mut self, session: &Session<impl Link>) -> Result<()> {
        if let Some(commit) = session.trunk.bases.first().filter(|commit| **commit != self.commit) {
            let mut blobs = session.task_files(commit)?;
            blobs.retain(|path, _| session.is_task_file(path));
            let new = blobs.iter().filter(|(path, id)| self.blobs.get(*path) != Some(id)).map(|(_, id)| id.as_str());
            self.problems.extend(
                session
                    .git
                    .texts(new)?
                    .into_iter()
                    .filter_map(|(id, text)| Some((id, format!("on the trunk: {}", text.err()?)))),
            );
            (self.commit, self.blobs) = (commit.clone(), blobs);
        }
        Ok(())
    }
}

/// The trunk and branches appear as entries of their own if they wait.
pub(super) fn files<'r>(
    session: &Session<impl Link>,
    trunk: &TrunkFiles,
    reports: impl Iterator<Item = (&'r String, &'r std::result::Result<Summary, String>)>,
    on_disk: &BTreeSet<String>,
) -> Vec<FileStatus> {
    let mut problems: BTreeMap<_, _> =
        trunk.blobs.iter().map(|(path, id)| (path.clone(), trunk.problems.get(id).cloned())).collect();
    problems.extend(trunk.unselected.iter().map(|path| (path.clone(), Some(crate::globs::NOT_SELECTED.to_owned()))));
    if let Err(reason) = session.trunk_status() {
        problems = [("(trunk)".to_owned(), Some(reason))].into();
    }
    for (name, report) in reports {
        problems.extend(report.as_ref().err().map(|reason| (format!("(branch {name})"), Some(reason.clone()))));
        for (path, problem) in report.iter().flat_map(|summary| &summary.files) {
            let entry = problems.entry(path.clone()).or_default();
            *entry = entry.take().or_else(|| problem.as_ref().map(|problem| format!("on `{name}`: {problem}")));
        }
    }
    let others = on_disk.iter().filter(|path| !problems.contains_key(*path) && !session.ignores.contains(path));
    for path in session.git.ignored(others.map(String::as_str)).unwrap_or_default() {
        problems.insert(path, Some("skipped: git ignores it here, but the trunk's .gitignore doesn't".to_owned()));
    }
    let status = |(path, problem): (_, Option<_>)| FileStatus {
        path,
        state: problem.map_or(FileState::Synced, FileState::Parked),
        revision: Some(Revision(session.state.revision)),
        ..FileStatus::default()
    };
    problems.into_iter().map(status).collect()
}

pub(super) fn notes(session: &Session<impl Link>) -> Vec<String> {
    let mut notes: Vec<_> = session.trunk_status().ok().flatten().into_iter().collect();
    notes.extend(crate::globs::consent_note(&session.state.files, &session.marker.allowed));
    notes.extend(session.snapshot.private.iter().map(|name| format!("the branch `{name}` is private")));
    for (name, report) in session.stored() {
        let is_checked_out = session.snapshot.trees.iter().any(|tree| tree.branch == name);
        let note = match report.ending() {
            v1::Ending::None if report.expires_ms.is_some_and(|at| at < session.state.time_ms + NOTICE_MS) => {
                "expires soon, unless you push it or commit to it"
            }
            v1::Ending::Expired => "has expired: push it or commit to it to report it again",
            v1::Ending::Dismissed if is_checked_out => "was dismissed, until its task files change",
            v1::Ending::Gone if is_checked_out => "has ended, as its remote branch is gone",
            v1::Ending::None | v1::Ending::Dismissed | v1::Ending::Gone => continue,
        };
        notes.push(format!("the report of `{name}` {note}"));
    }
    notes
}
