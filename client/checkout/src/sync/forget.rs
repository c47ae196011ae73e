//! Removes forgotten texts from the checkout state, once no file has them.

use tokio::time::Instant;
use zyflow_machine::forget::Texts;
use zyflow_machine::id::Revision;

use super::env::Env;
use super::file::File;
use super::files::Files;
use super::host::{Clock as _, Disk, Host};
use super::replaced::Replaced;
use super::state::State;
use super::wait::RECHECK;
use crate::cluster::Cluster;
use crate::path::FilePath;
use crate::scan::Found;
use crate::status::CheckoutStatus;

#[derive(Debug, Default)]
pub(super) struct Forgetting {
    done: Revision,
    due: Option<Instant>,
    obstacle: Option<String>,
    /// The file that had a text last time. It is checked first.
    suspect: Option<FilePath>,
}

impl Forgetting {
    pub(super) fn due(&self) -> Option<Instant> {
        self.due
    }

    pub(super) fn report(&self, status: &mut CheckoutStatus) {
        (status.forgotten, status.remembers) = (self.done, self.obstacle.clone());
    }

    /// `checked` is the revision up to which files have been scheduled.
    pub(super) fn run<H: Host>(
        &mut self,
        env: &Env<impl Cluster, H>,
        state: &mut State<H::Store>,
        files: &mut Files,
        replaced: &Replaced,
        checked: Revision,
        now: Instant,
    ) {
        let (revision, texts) = env.cluster.forgetting();
        if revision <= self.done {
            (self.due, self.obstacle) = (None, None);
            return;
        }
        if self.due.is_some_and(|due| now < due) {
            return;
        }
        let redact = |state: &mut State<H::Store>, files: &mut Files| {
            let failed: Vec<_> =
                files.iter().filter_map(|file| Some((file.path.clone(), state.redact(file).err()?))).collect();
            let is_done = failed.is_empty();
            for (path, wait) in failed {
                files.update(&path, |file| file.advance(Err(wait), now, &env.config.timing));
            }
            is_done
        };
        let is_done = if env.cluster.knows_forgotten_texts() {
            state.forget_texts(&texts);
            self.obstacle = self.find(&texts, &env.disk, files, replaced);
            self.obstacle.is_none() && redact(state, files)
        } else {
            if state.forget_before(revision) {
                redact(state, files);
            }
            self.obstacle =
                outdated(&env.disk, files, replaced).map(|path| format!("{path} may still contain a forgotten text"));
            self.obstacle.is_none() && checked >= revision
        };
        (self.done, self.due) = if is_done { (revision, None) } else { (self.done, Some(env.clock.now() + RECHECK)) };
    }

    fn find(&mut self, texts: &Texts, disk: &impl Disk, files: &Files, replaced: &Replaced) -> Option<String> {
        let has_text = |name: &&str| match disk.look_at_kept(name) {
            Found::Text(found) => texts.are_in(&found.text),
            Found::Unstable | Found::Locked => true,
            Found::Absent | Found::Parked(_) => false,
        };
        if let Some(name) = replaced.names().find(has_text) {
            return Some(format!("a replaced file has the text: {}", disk.keep().join(name).display()));
        }
        let suspect = self.suspect.take().and_then(|path| files.get(&path));
        let file = suspect.into_iter().chain(files.iter()).find(|file| file.record.is_about(texts))?;
        self.suspect = Some(file.path.clone());
        Some(format!("{} has the text, or is about to change", file.path))
    }
}

/// A file that may differ from the cluster's text.
fn outdated(disk: &impl Disk, files: &Files, replaced: &Replaced) -> Option<String> {
    let is_behind =
        |file: &&File| file.revision().is_some() && (!file.progress.is_synced() || file.progress.due().is_some());
    let file = files.iter().find(is_behind).map(|file| file.path.to_string());
    file.or_else(|| Some(disk.keep().join(replaced.names().next()?).display().to_string()))
}
