//! Doing what a plan says to a file: writing over it, making it, removing it, forgetting it.

use std::io;

use tokio::time::Instant;
use zyflow_machine::id::RecordId;
use zyflow_spec::encode;

use super::Rules;
use super::host::{Disk as _, Host, Memory as _, Repository as _};
use crate::base::{Intent, Record};
use crate::cluster::Cluster;
use crate::config::WritePolicy;
use crate::path::FilePath;
use crate::plan::By;
use crate::scan::Scanned;
use crate::status::{NOT_COMMITTED, WRITING_IS_OFF};
use crate::text::KnownText;
use crate::write::{WriteError, Written};

impl<C: Cluster, H: Host> Rules<C, H> {
    #[expect(clippy::needless_pass_by_value, reason = "a step of a plan is done once: it takes what the plan gave")]
    pub(super) fn write(
        &mut self,
        path: &FilePath,
        change: RecordId,
        seen: Option<KnownText>,
        text: KnownText,
        scanned: Option<Scanned>,
        now: Instant,
    ) {
        if scanned.is_none() && self.is_left_out(path, now) {
            return;
        }
        if let Err(reason) = self.may_write(path, scanned.as_ref()) {
            return self.retry(path, reason, now);
        }
        let Some(file) = self.files.get_mut(path) else { return };
        if let Some(seen) = seen {
            file.record.learn(change, seen, file.is_watched);
        }
        let before = file.record.base().cloned();
        let encoding = scanned.as_ref().map(|scanned| scanned.encoding).unwrap_or_default();
        let bytes = encode(&text.text(), encoding);
        file.record.intent = Some(Intent { change, text: text.clone() });
        if !self.save(path, now) {
            return;
        }
        if let Some(reason) = self.reason_to_keep_still() {
            if let Some(file) = self.files.get_mut(path) {
                // Nothing is written. What is stored of it says so after a crash too.
                file.record.intent = None;
            }
            return self.retry(path, reason, now);
        }
        let written = match &scanned {
            Some(scanned) => self.disk.replace(path, scanned, &bytes),
            None => self.make_folder(path).and_then(|()| self.disk.create(path, &bytes)),
        };
        let Some(file) = self.files.get_mut(path) else { return };
        file.record.intent = None;
        let (kept, is_displaced) = match written {
            Ok(Written::Done { kept }) => (kept, false),
            Ok(Written::Displaced { kept }) => (Some(kept), true),
            Ok(Written::Changed) => return file.due_now(now),
            Err(error) => return self.retry(path, error.to_string(), now),
        };
        let digest = *blake3::hash(&bytes).as_bytes();
        (file.record.wrote, file.seen.digest) = (Some(digest), Some(digest));
        file.record.show(change, text, By::Us);
        file.rounds.written();
        if let Some(before) = &before {
            self.cluster.wrote(change, before.revision);
        }
        (file.is_there, file.seen.is_linked) = (true, false);
        if let Some(name) = kept {
            let digest = scanned.as_ref().filter(|_| !is_displaced).map(|scanned| scanned.digest);
            self.keep_file(path, &name, before, digest, now);
        }
        self.binding.asked.remove(path.as_str());
        self.dirt.note(path);
        tracing::debug!(path = path.as_str(), is_displaced, "file was written");
        if self.save(path, now) {
            self.settled(path);
        }
        let stamp = self.stamp(path);
        if let Some(file) = self.files.get_mut(path) {
            (file.seen.stamp, file.seen.is_sure) = (stamp, false);
            if is_displaced {
                file.due_now(now);
            }
        }
    }

    /// Whether the policy lets us write over what was scanned.
    fn may_write(&mut self, path: &FilePath, scanned: Option<&Scanned>) -> Result<(), String> {
        if let Some(only) = self.host.only() {
            only.check_write(path.as_str())?;
        }
        if let Some(scanned) = scanned.filter(|_| self.config.policy != WritePolicy::Off)
            && let Some(reason) = self.why_hidden(path, scanned).map_err(|error| error.to_string())?
        {
            return Err(reason.to_owned());
        }
        match self.config.policy {
            WritePolicy::Off => return Err(WRITING_IS_OFF.to_owned()),
            WritePolicy::Always => return Ok(()),
            WritePolicy::Clean => {}
        }
        let (Some(git), Some(scanned)) = (&mut self.git, scanned) else { return Ok(()) };
        if scanned.bytes.is_empty() {
            // A power cut leaves such a file, and git takes it for an edit. No work is in it that could be lost.
            return Ok(());
        }
        if self.files.get(path).is_some_and(|file| file.record.wrote == Some(scanned.digest)) {
            return Ok(());
        }
        match git.is_clean(path, &scanned.bytes) {
            Ok(Some(true) | None) => Ok(()),
            Ok(Some(false)) => Err(NOT_COMMITTED.to_owned()),
            Err(error) => Err(error.to_string()),
        }
    }

    pub(super) fn remove(&mut self, path: &FilePath, scanned: &Scanned, now: Instant) {
        if let Err(reason) = self.may_write(path, Some(scanned)) {
            return self.retry(path, reason, now);
        }
        let written = self.disk.remove(path, scanned);
        let Some(file) = self.files.get_mut(path) else { return };
        let before = file.record.base().cloned();
        match written {
            Ok(Written::Done { kept: Some(name) }) => self.keep_file(path, &name, before, Some(scanned.digest), now),
            Ok(Written::Displaced { kept }) => self.keep_file(path, &kept, before, None, now),
            Ok(Written::Done { kept: None }) => {}
            Ok(Written::Changed) => return file.due_now(now),
            Err(error) => return self.retry(path, error.to_string(), now),
        }
        tracing::info!(path = path.as_str(), "file was removed, as its change is deleted");
        self.dirt.note_removed(path);
        self.remove_made_folders(path);
        // At once: a file that somebody makes there from now on is a new one, even with the same text.
        self.forget(path, now);
        if let Some(file) = self.files.get_mut(path) {
            file.due_now(now);
        }
    }

    /// Makes what is missing of a file's folder, and remembers that it goes with the file.
    fn make_folder(&self, path: &FilePath) -> Result<(), WriteError> {
        for folder in self.disk.make_folder(path)? {
            if let Err(error) = self.memory.remember_made(&folder) {
                tracing::warn!(folder = folder.path, %error, "cannot record a new folder, so it won't be removed with its file");
            }
        }
        Ok(())
    }

    /// Removes the folders that were made for a file and are empty without it. What somebody else has made stays.
    fn remove_made_folders(&mut self, path: &FilePath) {
        let mut folder = path.split().0;
        while !folder.is_empty() {
            let removed = self.memory.made_folder(folder).map_err(io::Error::other);
            let removed = removed.and_then(|made| made.map_or(Ok(false), |made| self.disk.remove_folder(&made)));
            match removed {
                Ok(true) => {}
                Ok(false) => return,
                Err(error) => return tracing::debug!(folder, %error, "cannot remove an empty folder"),
            }
            self.disk.forget(&self.config.root.join(folder));
            if let Err(error) = self.memory.forget_made(folder) {
                tracing::debug!(folder, %error, "cannot drop the record of a removed folder");
            }
            folder = folder.rsplit_once('/').map_or("", |(above, _)| above);
        }
    }

    pub(super) fn forget(&mut self, path: &FilePath, now: Instant) {
        if let Err(error) = self.memory.remove(path) {
            return self.retry(path, format!("cannot remove the sync state: {error}"), now);
        }
        if let Some(file) = self.files.get_mut(path) {
            file.record = Record::new(path.as_str());
            file.there_again();
        }
        self.settled(path);
    }
}
