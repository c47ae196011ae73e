//! Decides whether a write-back may replace, create or remove a file now.

use std::time::{Duration, UNIX_EPOCH};

use super::env::Env;
use super::file::File;
use super::host::{Clock, Host};
use super::wait::Wait;
use crate::cluster::Cluster;
use crate::config::{Timing, WritePolicy};
use crate::git::{GitError, Others, Repository};
use crate::scan::Scanned;
use crate::status::{LEFT_OUT, NOT_COMMITTED, WRITING_IS_OFF};

const STASHED: &str =
    "its edits are stashed, so it is not written before `git stash pop`, `git stash drop` or `zyflow checkout rescan`";
const REVERTED: &str =
    "git has reverted it and a hook may restore it, so it is written in a moment, or on `zyflow checkout rescan`";

/// `missing` are the other files to ask git about.
pub(super) fn check(
    env: &mut Env<impl Cluster, impl Host>,
    file: &File,
    scanned: Option<&Scanned>,
    missing: Others<'_>,
    is_rescan: bool,
) -> Result<(), Wait> {
    let (path, refuse) = (&file.path, |reason: &str| Err(Wait::Retry(reason.to_owned())));
    if let (Some(git), None) = (&mut env.git, scanned)
        && git
            .is_hidden(path, missing)
            .map_err(|error| Wait::Retry(format!("may be left out by a sparse checkout: {error}")))?
    {
        return Err(Wait::parked(LEFT_OUT));
    }
    if let Some(only) = env.host.only() {
        only.check_write(path.as_str()).map_err(Wait::Retry)?;
    }
    if env.config.policy == WritePolicy::Off {
        return refuse(WRITING_IS_OFF);
    }
    let (Some(git), Some(scanned)) = (&mut env.git, scanned) else { return Ok(()) };
    if !is_rescan
        && file.synced_digest != Some(scanned.digest)
        && let Some(reason) = hidden_edits(git, file, &env.clock, &env.config.timing)?
        && git.is_clean(path, &scanned.bytes)? == Some(true)
    {
        return refuse(reason);
    }
    let has_no_work = scanned.bytes.is_empty() || file.record.wrote == Some(scanned.digest);
    if env.config.policy == WritePolicy::Clean && !has_no_work && git.is_clean(path, &scanned.bytes)? == Some(false) {
        return refuse(NOT_COMMITTED);
    }
    Ok(())
}

/// Git can't restore the edits that a stash or a commit hook hides over a write-back.
fn hidden_edits(
    git: &mut impl Repository,
    file: &File,
    clock: &impl Clock,
    timing: &Timing,
) -> Result<Option<&'static str>, GitError> {
    let time = clock.time().duration_since(UNIX_EPOCH).unwrap_or_default();
    for stash in git.traces().stashes {
        if time.saturating_sub(Duration::from_secs(stash.at)) < timing.stash_hold
            && let Some(base) = stash.parents.first()
            && git.text_at(&stash.commit, &file.path, &Vec::new)? != git.text_at(base, &file.path, &Vec::new)?
        {
            return Ok(Some(STASHED));
        }
    }
    let activity = file.synced_digest.and(file.unsynced.git.as_ref());
    Ok(activity.is_some_and(|git| !git.brings_text() && clock.now() < git.since + timing.hook_hold).then_some(REVERTED))
}
