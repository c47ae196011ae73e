//! Walking through the checkout's folders: all of them every now and then, and those at once in which something came or went.
//!
//! A walk reads the names in each folder and the metadata of the files that are synced. A file that looks as it did isn't read again, but for every
//! thirtieth time and where somebody asks for it: hints may get lost, and so may what the cluster has told.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use tokio::time::Instant;

use super::Rules;
use super::file::File;
use super::host::{Clock as _, Disk as _, Host, Repository};
use super::rest::Rest;
use crate::cluster::Cluster;
use crate::path::FilePath;
use crate::scan::{FOLDERS_MAX, Found, Stamp, Walk};
use crate::watch::Mode;

/// How long a folder that can't be read is left alone: half a second.
const UNREADABLE_PAUSE: Duration = Duration::from_millis(500);

/// Walks nobody asked for take a two-hundredth of the time at most: 0.5% of a core.
const IDLE_SHARE: u32 = 200;

/// Every so many of them all files are read, also those that look as they did.
const THOROUGH_EVERY: u32 = 30;

/// What is to be walked through.
pub(super) struct Walks {
    /// When all folders are next.
    at: Instant,
    /// All files are read then.
    is_thorough: bool,
    /// How many walks went by since all files were read.
    since_thorough: u32,
    /// Folders in which something came or went.
    folders: BTreeSet<String>,
    /// Other programs may make folders all the time.
    rest: Rest,
    has_begun: bool,
    /// Files were found that weren't there before, and whether others are gone wasn't asked since.
    has_new: bool,
    /// The request to look at everything that the last walk was for.
    pub(super) answers: u64,
}

impl Walks {
    pub(super) fn new(now: Instant) -> Self {
        let (folders, rest) = (BTreeSet::new(), Rest::default());
        Self {
            at: now,
            is_thorough: true,
            since_thorough: 0,
            folders,
            rest,
            has_begun: false,
            has_new: false,
            answers: 0,
        }
    }

    /// Everything is walked through, and files are read that don't look as they did.
    pub(super) fn all_at(&mut self, at: Instant) {
        self.at = at;
    }

    /// Replaces all pending walks by a full one at `at`.
    pub(super) fn postpone(&mut self, at: Instant) {
        self.folders.clear();
        self.at = at;
    }

    /// Everything is walked through and read, now.
    pub(super) fn read_all(&mut self, now: Instant) {
        self.at = now;
        self.is_thorough = true;
        self.rest = Rest::default();
    }

    /// Something came or went in this folder, or it did itself.
    pub(super) fn below(&mut self, folder: &str) {
        self.folders.insert(folder.to_owned());
    }

    /// When the next walk is due.
    pub(super) fn due(&self, now: Instant) -> Instant {
        let next = if self.folders.is_empty() { self.at } else { now };
        self.rest.until().map_or(next, |until| until.max(next))
    }

    /// What to walk through now, the topmost folders only; nothing where it isn't time.
    fn take(&mut self, now: Instant) -> Option<Vec<String>> {
        if !self.rest.is_over(now) {
            return None;
        }
        if self.at <= now {
            self.folders.clear();
            return Some(vec![String::new()]);
        }
        let folders = std::mem::take(&mut self.folders);
        let is_covered = |folder: &str| {
            let above = folder.char_indices().filter(|(_, letter)| *letter == '/').map(|(end, _)| &folder[..end]);
            !folder.is_empty() && above.chain([""]).any(|above| folders.contains(above))
        };
        let topmost: Vec<String> = folders.iter().filter(|folder| !is_covered(folder)).cloned().collect();
        (!topmost.is_empty()).then_some(topmost)
    }
}

impl<C: Cluster, H: Host> Rules<C, H> {
    /// Walks through what is due, watches it, and makes files due that don't look as they did.
    pub(super) fn walk_folders(&mut self, now: Instant) {
        let Some(from) = self.walks.take(now) else { return };
        let begun = self.clock.now();
        let is_all = from == [""];
        let asked = self.wishes.rescans;
        let walk = match self.disk.walk(&self.project.looked_for, &from) {
            Ok(walk) => walk,
            Err(error) => {
                tracing::warn!(%error, "the checkout's folder can't be read");
                self.gate.close(format!("the folder can't be read: {error}"));
                self.walks.all_at(now + UNREADABLE_PAUSE);
                return;
            }
        };
        if is_all {
            self.notes.clear();
        }
        self.note_walk(&walk);
        if !std::mem::replace(&mut self.walks.has_begun, true) {
            self.adopt_temporaries(&walk.temporaries, now);
        }
        let is_thorough = is_all && std::mem::take(&mut self.walks.is_thorough);
        let new = self.watch_folders(walk.folders, is_all);
        self.note_files(&from, walk.files, is_thorough, now);
        if is_all {
            self.walked_all(now, self.clock.now() - begun, is_thorough);
        }
        if is_thorough {
            self.walks.answers = asked;
        }
        // What came into a folder between the walk and its watch gave no hint: it is walked once more.
        self.walks.folders.extend(new);
        self.walks.rest.after(begun, self.clock.now());
    }

    fn walked_all(&mut self, now: Instant, took: Duration, is_thorough: bool) {
        let (every, note) = match self.disk.hints() {
            Mode::Watching => (self.config.timing.rescan, None),
            Mode::Polling(reason) => (self.config.timing.poll, Some(format!("polling: {reason}"))),
        };
        self.notes.extend(note);
        for (glob, reason) in self.project.globs.refused() {
            self.notes.push(format!("glob `{glob}` is not used: {reason}"));
        }
        let since = if is_thorough { 0 } else { self.walks.since_thorough + 1 };
        self.walks.since_thorough = since;
        self.walks.is_thorough = since >= THOROUGH_EVERY;
        self.walks.at = now + every.max(took * IDLE_SHARE);
    }

    fn note_walk(&mut self, walk: &Walk) {
        let cut = walk
            .is_cut
            .then(|| format!("more than {FOLDERS_MAX} folders or too many files: narrow the project's globs"));
        let unreadable = walk.unreadable.iter().map(|(folder, reason)| format!("{folder} can't be read: {reason}"));
        let unnameable =
            walk.unnameable.iter().map(|name| format!("{name} is not synced: its name isn't UTF-8; rename it"));
        for note in cut.into_iter().chain(unreadable).chain(unnameable) {
            if !self.notes.contains(&note) {
                self.notes.push(note);
            }
        }
    }

    /// Makes the files below these folders due, but for those that stand there as they did.
    fn note_files(
        &mut self,
        folders: &[String],
        found: Vec<(FilePath, Option<Stamp>)>,
        is_thorough: bool,
        now: Instant,
    ) {
        let mut gone: BTreeSet<FilePath> = folders.iter().flat_map(|folder| self.files.below(folder)).collect();
        for (path, stamp) in found {
            let path = self.files.known_as(&path);
            if !self.is_synced(&path) {
                // Only its letter case makes it one.
                continue;
            }
            gone.remove(&path);
            if !is_thorough {
                self.read_again(&path, stamp);
            }
            let file = self.file(&path, now);
            let is_new = !file.is_there;
            if is_thorough || is_new || !file.is_as_seen(stamp) {
                file.is_there = true;
                file.due_now(now);
            }
            self.walks.has_new |= is_new;
        }
        for path in gone {
            if let Some(file) = self.files.get_mut(&path) {
                file.is_there = false;
                file.due_now(now);
            }
        }
    }

    /// Asks of every known file whether it is still there, if a walk has found new ones since that was asked last. A walk that meets a file at its new
    /// place may have passed its old one before it was moved.
    pub(super) fn look_for_gone(&mut self, now: Instant) {
        if !std::mem::take(&mut self.walks.has_new) {
            return;
        }
        let is_known = |file: &File| file.is_there && file.record.change.is_some();
        let known = self.files.iter().filter(|(_, file)| is_known(file)).map(|(path, _)| path);
        let gone: Vec<FilePath> = known.filter(|path| self.stamp(path).is_none()).cloned().collect();
        for path in gone {
            if let Some(file) = self.files.get_mut(&path) {
                file.is_there = false;
                file.due_now(now);
            }
        }
    }

    /// Reads a file that was changed shortly before it was read last, and so may have been changed again under the same metadata. If it holds what it
    /// held, that is all.
    fn read_again(&mut self, path: &FilePath, stamp: Option<Stamp>) {
        let is_unsure = |file: &File| file.is_there && file.may_be_as_seen(stamp) && !file.seen.is_sure;
        if !self.files.get(path).is_some_and(is_unsure) {
            return;
        }
        let Found::Text(scanned) = self.disk.look(path) else { return };
        if let Some(file) = self.files.get_mut(path)
            && Some(scanned.digest) == file.seen.digest
            && Some(scanned.stamp) == file.seen.stamp
        {
            file.seen.is_sure = scanned.stamp.is_old(self.clock.time());
        }
    }

    /// Watches these folders; `is_all` = and no others. Those of them that weren't watched before.
    fn watch_folders(&mut self, folders: Vec<String>, is_all: bool) -> Vec<String> {
        let root = &self.config.root;
        let place = |folder: &String| if folder.is_empty() { root.clone() } else { root.join(folder) };
        let mut watched: BTreeSet<PathBuf> = folders.iter().map(place).collect();
        if is_all {
            watched.extend(self.git.iter().flat_map(Repository::folders));
            watched.insert(self.disk.keep().to_owned());
        }
        let new = self.disk.watch(&watched, is_all);
        folders.into_iter().filter(|folder| new.contains(&place(folder))).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_is_walked_once_with_those_below_it() {
        let now = Instant::now();
        let mut walks = Walks::new(now);
        assert_eq!(walks.take(now), Some(vec![String::new()]));
        walks.all_at(now + Duration::from_secs(60));
        assert_eq!(walks.take(now), None);
        for folder in ["a/b/c", "a/b", "ab", "a/b-c"] {
            walks.below(folder);
        }
        assert_eq!(walks.due(now), now);
        assert_eq!(walks.take(now), Some(["a/b", "a/b-c", "ab"].map(str::to_owned).to_vec()));
        assert_eq!(walks.take(now), None);
    }
}
