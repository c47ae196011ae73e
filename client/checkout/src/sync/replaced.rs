//! Watches the files that a write-back replaced, as a writer may still have one open. A late write is merged like any
//! other edit. A replaced file is removed once it has been idle for a while and has nothing new.

use std::collections::BTreeMap;

use tokio::time::Instant;

use super::capture::Unchanged;
use super::files::Files;
use super::host::Disk;
use crate::config::Timing;
use crate::path::{FilePath, TEMPORARY_PREFIX};
use crate::scan::{Found, Scanned, Stamp};
use crate::text::KnownText;
use crate::write::Keep;

pub(super) struct Replaced {
    by_name: BTreeMap<String, ReplacedFile>,
    /// The texts that an earlier run was about to write. Its temporary files may have them.
    unwritten: BTreeMap<FilePath, String>,
    timing: Timing,
}

struct ReplacedFile {
    path: FilePath,
    /// The newest text that its writer can have seen. Unknown if it is from an earlier run.
    previous: Option<KnownText>,
    merged_digest: Option<[u8; 32]>,
    content: Content,
    expires: Instant,
    due: Option<Instant>,
    unchanged: Unchanged,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Content {
    Merged,
    Unmerged,
    /// It stays until the user removes it.
    Unmergeable,
}

impl Replaced {
    /// Starts with the files of an earlier run.
    pub(super) fn open(disk: &impl Disk, files: &Files, now: Instant, timing: &Timing) -> Self {
        let mut replaced = Self { by_name: BTreeMap::new(), unwritten: BTreeMap::new(), timing: *timing };
        for name in
            disk.kept().inspect_err(|error| tracing::warn!(%error, "cannot list replaced files")).unwrap_or_default()
        {
            let Some(path) = owner(files, &name) else { continue };
            let digest = if let Found::Text(text) = disk.look_at_kept(&name) { Some(text.digest) } else { None };
            replaced.add(disk, path, &name, None, digest.filter(|digest| Keep::is_accounted(&name, digest)), now);
        }
        replaced
    }

    /// Takes over the temporary files that an earlier run left in the work tree.
    pub(super) fn add_temporaries(
        &mut self,
        disk: &impl Disk,
        files: &Files,
        temporaries: &[(String, String)],
        now: Instant,
    ) {
        for (folder, name) in temporaries {
            let Some(path) = owner(files, name).filter(|path| path.split().0 == folder) else { continue };
            match disk.put_away(folder, name, path) {
                Ok(name) => self.add(disk, path, &name, None, None, now),
                Err(error) => tracing::warn!(%error, name, "cannot move a temporary file"),
            }
        }
    }

    pub(super) fn add(
        &mut self,
        disk: &impl Disk,
        path: &FilePath,
        name: &str,
        previous: Option<KnownText>,
        merged_digest: Option<[u8; 32]>,
        now: Instant,
    ) {
        let (path, content, expires, unchanged) =
            (path.clone(), Content::Unmerged, now + self.timing.keep, Unchanged::default());
        let file = ReplacedFile { path, previous, merged_digest, content, expires, due: Some(expires), unchanged };
        self.by_name.insert(name.to_owned(), file);
        if let Some(digest) = merged_digest {
            self.mark_merged(disk, name, digest);
        }
    }

    pub(super) fn ignore_text(&mut self, path: &FilePath, text: String) {
        self.unwritten.insert(path.clone(), text);
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        self.by_name.keys().map(String::as_str)
    }

    /// The names for each path, and whether one of them needs the user's attention.
    pub(super) fn by_path(&self) -> BTreeMap<&FilePath, (Vec<&str>, bool)> {
        let mut by_path = BTreeMap::<_, (Vec<&str>, bool)>::new();
        for (name, file) in &self.by_name {
            let (names, needs_attention) = by_path.entry(&file.path).or_default();
            names.push(name);
            *needs_attention |= file.content == Content::Unmergeable;
        }
        by_path
    }

    pub(super) fn due(&self) -> Option<Instant> {
        self.by_name.values().filter_map(|file| file.due).min()
    }

    pub(super) fn on_event(&mut self, name: &str, is_closed: bool, now: Instant) {
        let Some(file) = self.by_name.get_mut(name) else { return };
        file.expires = now + self.timing.keep;
        file.due = Some(if is_closed { now } else { file.expires });
    }

    /// Removes the expired files, and schedules a pass for those with new content.
    pub(super) fn poll(&mut self, disk: &impl Disk, files: &mut Files, now: Instant) {
        self.by_name.retain(|name, file| {
            if file.due.is_none_or(|due| now < due) {
                return true;
            }
            file.due = Some(now + self.timing.keep);
            let found = disk.look_at_kept(name);
            let is_merged = matches!(&found, Found::Text(text) if Some(text.digest) == file.merged_digest);
            if matches!(found, Found::Absent) {
                return false;
            } else if !is_merged {
                file.content = Content::Unmerged;
                files.schedule(&file.path, now);
            } else if now < file.expires {
                file.due = Some(file.expires);
            } else {
                return disk
                    .drop_kept(name)
                    .inspect_err(|error| tracing::warn!(%error, name, "cannot remove a replaced file"))
                    .is_err();
            }
            true
        });
    }

    pub(super) fn unmerged(&self, path: &FilePath) -> Vec<String> {
        let named = ["", TEMPORARY_PREFIX].into_iter().flat_map(|prefix| {
            let prefix = format!("{prefix}{}", path.hash());
            self.by_name.range(prefix.clone()..).take_while(move |(name, _)| name.starts_with(&prefix))
        });
        named.filter(|(_, file)| file.content == Content::Unmerged).map(|(name, _)| name.clone()).collect()
    }

    /// Its text and its previous text, if it may have an edit.
    pub(super) fn read(&mut self, disk: &impl Disk, name: &str, now: Instant) -> Option<(Scanned, Option<KnownText>)> {
        let file = self.by_name.get_mut(name)?;
        match disk.look_at_kept(name) {
            // An empty one was truncated by its writer.
            Found::Text(found)
                if found.text.is_empty()
                    || Some(found.digest) == file.merged_digest
                    || self.unwritten.get(&file.path) == Some(&found.text) =>
            {
                self.mark_merged(disk, name, found.digest);
            }
            Found::Text(found) => return Some((found, file.previous.clone())),
            Found::Absent => drop(self.by_name.remove(name)),
            Found::Unstable | Found::Locked => file.due = Some(now + self.timing.quiet),
            Found::Parked(reason) => self.mark_unmergeable(name, &reason.to_string()),
        }
        None
    }

    /// When to read it again, if its writer may not have finished.
    pub(super) fn busy_until(&mut self, disk: &impl Disk, name: &str, stamp: Stamp, now: Instant) -> Option<Instant> {
        let since = self.by_name.get_mut(name)?.unchanged.since(stamp, now);
        if now < since + self.timing.quiet {
            Some(since + self.timing.quiet)
        } else if disk.is_open_for_writing(name, stamp) && now < since + self.timing.writer_hold {
            Some(now + self.timing.quiet_cap)
        } else {
            (disk.kept_stamp(name) != Some(stamp)).then_some(now)
        }
    }

    /// The digest goes into its name too. Otherwise it would look like an edit after a crash, and undo later ones.
    pub(super) fn mark_merged(&mut self, disk: &impl Disk, name: &str, digest: [u8; 32]) {
        let Some((mut name, mut file)) = self.by_name.remove_entry(name) else { return };
        (file.merged_digest, file.content) = (Some(digest), Content::Merged);
        if !Keep::is_accounted(&name, &digest) {
            match disk.account(&name, &file.path, &digest) {
                Ok(new) => name = new,
                Err(error) => tracing::warn!(%error, name, "cannot mark a replaced file as merged"),
            }
        }
        self.by_name.insert(name, file);
    }

    pub(super) fn mark_unmergeable(&mut self, name: &str, reason: &str) {
        let Some(file) = self.by_name.get_mut(name) else { return };
        tracing::warn!(
            path = file.path.as_str(),
            name,
            reason,
            "cannot merge a replaced file; keeping it for inspection"
        );
        (file.content, file.due) = (Content::Unmergeable, None);
    }

    pub(super) fn on_accepted(&mut self, disk: &impl Disk, name: &str, text: &KnownText) {
        let Some(file) = self.by_name.get_mut(name) else { return };
        (file.previous, file.content) = (Some(text.clone()), Content::Unmerged);
        if let Found::Text(found) = disk.look_at_kept(name)
            && text.is(&found.text)
        {
            self.mark_merged(disk, name, found.digest);
        }
    }
}

/// A name starts with the hash of its file's path.
fn owner<'a>(files: &'a Files, name: &str) -> Option<&'a FilePath> {
    let hash = name.trim_start_matches(TEMPORARY_PREFIX).split('-').next()?;
    let path = files.iter().map(|file| &file.path).find(|path| path.hash() == hash);
    if path.is_none() {
        tracing::warn!(name, "ignoring an unknown replaced file");
    }
    path
}
