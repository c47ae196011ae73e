//! Leaves a file alone while a stash or a commit hook hides its edits, because git can't restore them over a write.

use std::time::{Duration, UNIX_EPOCH};

use super::Rules;
use super::host::{Clock as _, Host, Repository as _};
use crate::cluster::Cluster;
use crate::git::GitError;
use crate::path::FilePath;
use crate::scan::Scanned;

const STASHED: &str =
    "its edits are stashed, so it is not written before `git stash pop`, `git stash drop` or `zyflow checkout rescan`";
const REVERTED: &str =
    "git has reverted it and a hook may restore it, so it is written in a moment, or on `zyflow checkout rescan`";

impl<C: Cluster, H: Host> Rules<C, H> {
    /// Why a write must wait, if it must.
    pub(super) fn why_hidden(&mut self, path: &FilePath, scanned: &Scanned) -> Result<Option<&'static str>, GitError> {
        let (Some(git), Some(file), timing) = (&mut self.git, self.files.get(path), self.config.timing) else {
            return Ok(None);
        };
        let is_rescan = self.wishes.rescans != self.done_wishes.rescans;
        if is_rescan || file.agreed_digest == Some(scanned.digest) {
            return Ok(None);
        }
        let is_reverted = file.agreed_digest.is_some()
            && file.jump.as_ref().is_some_and(|jump| {
                !jump.is_move() && !jump.is_stash && self.clock.now() < jump.since + timing.hook_hold
            });
        let mut reason = is_reverted.then_some(REVERTED);
        let now = self.clock.time().duration_since(UNIX_EPOCH).unwrap_or_default();
        for stash in git
            .traces()
            .stashes
            .iter()
            .filter(|stash| now.saturating_sub(Duration::from_secs(stash.at)) < timing.stash_hold)
        {
            if let Some(base) = stash.parents.first()
                && git.text_at(&stash.commit, path, &Vec::new)? != git.text_at(base, path, &Vec::new)?
            {
                reason = Some(STASHED);
            }
        }
        Ok(if reason.is_some() && git.is_clean(path, &scanned.bytes)? == Some(true) { reason } else { None })
    }
}
