//! Scans folders for changes that raised no event: a folder when it appears or disappears, and all of them regularly.
//! A scan compares metadata. A thorough one has every file read.

use std::collections::BTreeSet;
use std::io;
use std::time::Duration;

use tokio::time::Instant;

use super::env::Env;
use super::file::File;
use super::files::Files;
use super::host::{Clock as _, Disk, Host};
use super::remote::Project;
use super::throttle::Throttle;
use super::wait::RECHECK;
use crate::cluster::Cluster;
use crate::git::Repository;
use crate::path::FilePath;
use crate::scan::{FOLDERS_MAX, Found, Stamp, Walk};
use crate::watch::Mode;

/// Regular scans take at most 0.5% of a core.
const IDLE_FACTOR: u32 = 200;

/// Quick scans between two thorough ones.
const QUICK_SCANS_MAX: u32 = 30;

pub(super) struct Scanner {
    full_scan_at: Instant,
    quick_scans_left: u32,
    folders: BTreeSet<String>,
    throttle: Throttle,
    has_run: bool,
    has_found_files: bool,
    notes: BTreeSet<String>,
    rescans: Rescans,
}

/// The progress of the user's numbered requests for a rescan.
#[derive(Clone, Copy, Default)]
pub(super) struct Rescans {
    pub(super) requested: u64,
    scanned: u64,
    /// Every file has had its pass.
    pub(super) done: u64,
}

impl Scanner {
    pub(super) fn new(requested: u64, now: Instant) -> Self {
        let (folders, throttle, notes) = Default::default();
        let rescans = Rescans { requested, ..Rescans::default() };
        Self {
            full_scan_at: now,
            quick_scans_left: 0,
            folders,
            throttle,
            has_run: false,
            has_found_files: false,
            notes,
            rescans,
        }
    }

    pub(super) fn scan_all(&mut self, at: Instant) {
        self.full_scan_at = at;
    }

    pub(super) fn read_all(&mut self, now: Instant) {
        (self.full_scan_at, self.quick_scans_left, self.throttle) = (now, 0, Throttle::default());
    }

    pub(super) fn rescan(&mut self, number: u64, now: Instant) {
        self.rescans.requested = number;
        self.read_all(now);
    }

    pub(super) fn finish_rescan(&mut self) {
        self.rescans.done = self.rescans.scanned;
    }

    pub(super) fn rescans(&self) -> Rescans {
        self.rescans
    }

    pub(super) fn scan_below(&mut self, folder: &str) {
        self.folders.insert(folder.to_owned());
    }

    pub(super) fn due(&self, now: Instant) -> Instant {
        let next = if self.folders.is_empty() { self.full_scan_at } else { now };
        self.throttle.until().map_or(next, |until| until.max(next))
    }

    pub(super) fn notes(&self) -> Vec<String> {
        self.notes.iter().cloned().collect()
    }

    /// Scans and watches the folders that are due. The first scan returns an earlier run's temporary files.
    pub(super) fn run(
        &mut self,
        env: &mut Env<impl Cluster, impl Host>,
        project: &Project,
        files: &mut Files,
        now: Instant,
    ) -> io::Result<Vec<(String, String)>> {
        let Some(from) = self.take(now) else { return Ok(Vec::new()) };
        let (start, is_full) = (env.clock.now(), from == [""]);
        let walk = env.disk.walk(&project.disk_globs, &from).inspect_err(|_| self.scan_all(now + RECHECK))?;
        if is_full {
            self.notes = project
                .globs
                .refused()
                .iter()
                .map(|(glob, reason)| format!("glob `{glob}` is not used: {reason}"))
                .collect();
        }
        self.notes.extend(problems(&walk));
        // A file that arrived between the scan and a new watch raised no event.
        self.folders.extend(watch(env, walk.folders, is_full));
        let mut missing: BTreeSet<_> = from.iter().flat_map(|folder| files.below(folder)).collect();
        for (path, stamp) in walk.files {
            let path = files.known_as(&path);
            if !missing.remove(&path) && project.globs.is_file(&path) {
                files.add(&path, now);
            }
            files.update(&path, |file| {
                let is_new = !std::mem::replace(&mut file.is_present, true);
                self.has_found_files |= is_new;
                if (is_full && self.quick_scans_left == 0) || is_new || !is_unchanged(env, file, stamp) {
                    file.progress.schedule(now);
                }
            });
        }
        mark_missing(files, missing, now);
        if is_full {
            self.schedule_full_scan(env, now, env.clock.now() - start);
        }
        self.throttle.after(start, env.clock.now());
        Ok(if std::mem::replace(&mut self.has_run, true) { Vec::new() } else { walk.temporaries })
    }

    /// A scan that finds a moved file may have passed its old place before the move.
    pub(super) fn find_missing(&mut self, disk: &impl Disk, files: &mut Files, now: Instant) {
        if std::mem::take(&mut self.has_found_files) {
            let missing =
                files.paths(|file| file.is_present && file.record.change.is_some() && disk.stamp(&file.path).is_none());
            mark_missing(files, missing, now);
        }
    }

    fn schedule_full_scan(&mut self, env: &Env<impl Cluster, impl Host>, now: Instant, took: Duration) {
        let mut interval = env.config.timing.rescan;
        if let Mode::Polling(reason) = env.disk.hints() {
            self.notes.insert(format!("polling: {reason}"));
            interval = env.config.timing.poll;
        }
        if self.quick_scans_left == 0 {
            self.rescans.scanned = self.rescans.requested;
        }
        self.quick_scans_left = self.quick_scans_left.checked_sub(1).unwrap_or(QUICK_SCANS_MAX);
        self.full_scan_at = now + interval.max(took * IDLE_FACTOR);
    }

    /// The topmost folders that are due.
    fn take(&mut self, now: Instant) -> Option<Vec<String>> {
        if self.due(now) > now {
            return None;
        }
        let folders = std::mem::take(&mut self.folders);
        if self.full_scan_at <= now || folders.contains("") {
            return Some(vec![String::new()]);
        }
        let is_covered = |folder: &str| folder.match_indices('/').any(|(end, _)| folders.contains(&folder[..end]));
        Some(folders.iter().filter(|folder| !is_covered(folder)).cloned().collect())
    }
}

fn mark_missing(files: &mut Files, paths: impl IntoIterator<Item = FilePath>, now: Instant) {
    for path in paths {
        files.update(&path, |file| file.is_present = false);
        files.schedule(&path, now);
    }
}

/// A file that was written just before its last read may have changed again under the same stamp, so it is read.
fn is_unchanged(env: &Env<impl Cluster, impl Host>, file: &mut File, stamp: Option<Stamp>) -> bool {
    let last = file.capture.last();
    if !file.progress.is_synced() || stamp.is_none() || stamp != last.stamp {
        return false;
    }
    if !last.is_stamp_reliable
        && let Found::Text(scanned) = env.disk.look(&file.path)
        && (Some(scanned.digest), Some(scanned.stamp)) == (last.digest, last.stamp)
    {
        file.capture.record_read(Some(&scanned), env.clock.time());
    }
    file.capture.last().is_stamp_reliable
}

/// Returns the folders that were not watched before.
fn watch(env: &mut Env<impl Cluster, impl Host>, mut folders: Vec<String>, is_full: bool) -> Vec<String> {
    let root = &env.config.root;
    let place = |folder: &String| if folder.is_empty() { root.clone() } else { root.join(folder) };
    let mut watched: BTreeSet<_> = folders.iter().map(place).collect();
    if is_full {
        watched.extend(env.git.iter().flat_map(Repository::folders).chain([env.disk.keep().to_owned()]));
    }
    let new = env.disk.watch(&watched, is_full);
    folders.retain(|folder| new.contains(&place(folder)));
    folders
}

fn problems(walk: &Walk) -> impl Iterator<Item = String> {
    let cut =
        walk.is_cut.then(|| format!("more than {FOLDERS_MAX} folders or too many files: narrow the project's globs"));
    let unreadable = walk.unreadable.iter().map(|(folder, reason)| format!("{folder} can't be read: {reason}"));
    let unnameable =
        walk.unnameable.iter().map(|name| format!("{name} is not synced: its name isn't UTF-8; rename it"));
    cut.into_iter().chain(unreadable).chain(unnameable)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_is_scanned_once_with_those_below_it() {
        let now = Instant::now();
        let mut scanner = Scanner::new(0, now);
        assert_eq!(scanner.take(now), Some(vec![String::new()]));
        scanner.scan_all(now + Duration::from_secs(60));
        assert_eq!(scanner.take(now), None);
        for folder in ["a/b/c", "a/b", "ab", "a/b-c"] {
            scanner.scan_below(folder);
        }
        assert_eq!(scanner.due(now), now);
        assert_eq!(scanner.take(now), Some(["a/b", "a/b-c", "ab"].map(str::to_owned).to_vec()));
        assert_eq!(scanner.take(now), None);
    }
}
