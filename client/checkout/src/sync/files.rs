//! The files of a checkout, with an index, so that an event costs the same among ten files and ten thousand.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeBounds;
use std::time::SystemTime;

use tokio::time::Instant;
use zyflow_machine::id::{RequestId, Revision};
use zyflow_machine::order_key::fold;

use super::file::File;
use crate::path::FilePath;
use crate::status::FileState;

/// A key of the index.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Tag {
    Due(Instant),
    Behind(Revision),
    /// The outcome of its command is unknown.
    Pending(RequestId),
    Unread,
    Missing,
    /// It exists, and is about to be synced for the first time.
    New,
    /// It has been synced before, and had an event at this time.
    Saved(Instant),
    /// It changed while git ran.
    TouchedByGit,
    /// Git may have written or removed it, and it is not in sync yet.
    Pulled,
}

fn tags(file: &File) -> [Option<Tag>; 9] {
    let (status, due) = (file.progress.status(), file.progress.due());
    let is_touched = file.unsynced.git.as_ref().is_some_and(|git| git.is_touched);
    let is_active = matches!(status, FileState::Unknown | FileState::Syncing | FileState::Unsynced(_));
    let is_pulled = (is_active && file.unsynced.git.is_some())
        || (file.progress.is_synced() && is_touched && due.is_some())
        || *status == FileState::DeletionPending;
    [
        due.map(Tag::Due),
        file.progress.awaited_revision().map(Tag::Behind),
        file.record.flight.as_ref().map(|flight| Tag::Pending(flight.request)),
        (*status == FileState::Unknown).then_some(Tag::Unread),
        (!file.is_present).then_some(Tag::Missing),
        (file.is_present && is_active && file.record.base().is_none()).then_some(Tag::New),
        file.record.base().and(file.unsynced.first_event).map(Tag::Saved),
        is_touched.then_some(Tag::TouchedByGit),
        is_pulled.then_some(Tag::Pulled),
    ]
}

#[derive(Default)]
pub(super) struct Files {
    /// `None` while the file is lent out by [`Files::lend`].
    entries: BTreeMap<FilePath, Option<Box<File>>>,
    index: BTreeMap<Tag, BTreeSet<FilePath>>,
    /// If the folder ignores letter case: the paths by their folded form.
    folded: Option<BTreeMap<String, FilePath>>,
}

impl Files {
    pub(super) fn new(ignores_case: bool) -> Self {
        Self { folded: ignores_case.then(BTreeMap::new), ..Self::default() }
    }

    pub(super) fn ignores_case(&self) -> bool {
        self.folded.is_some()
    }

    /// The spelling of `path` that its file is known by.
    pub(super) fn known_as(&self, path: &FilePath) -> FilePath {
        self.folded.as_ref().and_then(|folded| folded.get(&fold(path.as_str()))).unwrap_or(path).clone()
    }

    pub(super) fn get(&self, path: &FilePath) -> Option<&File> {
        self.entries.get(path)?.as_deref()
    }

    pub(super) fn named(&self, path: &str) -> Option<&File> {
        self.get(&FilePath::parse(path).ok()?)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &File> {
        self.entries.values().filter_map(Option::as_deref)
    }

    pub(super) fn paths(&self, filter: impl Fn(&File) -> bool) -> Vec<FilePath> {
        self.iter().filter(|file| filter(file)).map(|file| file.path.clone()).collect()
    }

    /// Adds a file, unless it is known.
    pub(super) fn add(&mut self, path: &FilePath, now: Instant) {
        if !self.entries.contains_key(path) {
            let file = Box::new(File::new(path.clone(), now));
            self.reindex(&Default::default(), &file);
            self.entries.insert(path.clone(), Some(file));
            if let Some(folded) = &mut self.folded {
                folded.entry(fold(path.as_str())).or_insert_with(|| path.clone());
            }
        }
    }

    /// Calls `change` with one file and all the others.
    pub(super) fn lend<T>(&mut self, path: &FilePath, change: impl FnOnce(&mut File, &mut Self) -> T) -> Option<T> {
        let mut file = self.entries.get_mut(path)?.take()?;
        let before = tags(&file);
        let result = change(&mut file, self);
        self.reindex(&before, &file);
        *self.entries.get_mut(path)? = Some(file);
        Some(result)
    }

    pub(super) fn update(&mut self, path: &FilePath, change: impl FnOnce(&mut File)) {
        self.lend(path, |file, _| change(file));
    }

    pub(super) fn schedule(&mut self, path: &FilePath, at: Instant) {
        self.update(path, |file| file.progress.schedule(at));
    }

    pub(super) fn date_statuses(&mut self, time: SystemTime) {
        self.entries.values_mut().flatten().for_each(|file| file.date_status(time));
    }

    /// The files below a folder; all files for the root.
    pub(super) fn below(&self, folder: &str) -> Vec<FilePath> {
        let Ok(first) = FilePath::parse(folder) else { return self.paths(|_| folder.is_empty()) };
        let prefix = format!("{folder}/");
        if let Some(folded) = &self.folded {
            let prefix = fold(&prefix);
            return folded
                .range(prefix.clone()..)
                .take_while(|(key, _)| key.starts_with(&prefix))
                .map(|(_, path)| path.clone())
                .collect();
        }
        let alike =
            self.entries.range(first..).map(|(path, _)| path).take_while(|path| path.as_str().starts_with(folder));
        alike.filter(|path| path.as_str().starts_with(&prefix)).cloned().collect()
    }

    /// The files with these tags, in the order of the tags.
    pub(super) fn tagged(&self, tags: impl RangeBounds<Tag>) -> impl Iterator<Item = &File> {
        self.index.range(tags).flat_map(|(_, paths)| paths).filter_map(|path| self.get(path))
    }

    pub(super) fn tagged_paths(&self, tags: impl RangeBounds<Tag>) -> Vec<FilePath> {
        self.index.range(tags).flat_map(|(_, paths)| paths).cloned().collect()
    }

    pub(super) fn first_tag(&self, tags: impl RangeBounds<Tag>) -> Option<Tag> {
        self.index.range(tags).next().map(|(tag, _)| *tag)
    }

    pub(super) fn has(&self, tag: Tag) -> bool {
        self.index.contains_key(&tag)
    }

    /// Lists files on demand, so that one git process can answer for all of them.
    pub(super) fn batch(&self, tag: Tag) -> impl Fn() -> Vec<FilePath> {
        move || self.tagged_paths(tag..=tag)
    }

    pub(super) fn next_due(&self) -> Option<Instant> {
        if let Some(Tag::Due(at)) = self.first_tag(..) { Some(at) } else { None }
    }

    pub(super) fn is_any_behind(&self) -> bool {
        self.first_tag(Tag::Behind(Revision(0))..=Tag::Behind(Revision(u64::MAX))).is_some()
    }

    fn reindex(&mut self, before: &[Option<Tag>; 9], file: &File) {
        for (old, new) in before.iter().zip(tags(file)).filter(|(old, new)| *old != new) {
            if let Some(old) = old
                && self.index.get_mut(old).is_some_and(|paths| paths.remove(&file.path) && paths.is_empty())
            {
                self.index.remove(old);
            }
            if let Some(new) = new {
                self.index.entry(new).or_default().insert(file.path.clone());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn the_index_follows_every_update() {
        let (now, mut files) = (Instant::now(), Files::default());
        let [one, two] = ["a/one.md", "a-two.md"].map(|name| FilePath::parse(name).unwrap());
        files.add(&one, now);
        files.add(&two, now);
        assert_eq!(files.tagged_paths(..=Tag::Due(now)).len(), 2);
        assert_eq!(files.batch(Tag::Missing)().len(), 2);

        let later = now + Duration::from_secs(1);
        files.update(&one, |file| *file = File { is_present: true, ..File::new(one.clone(), later) });
        assert_eq!(files.batch(Tag::Missing)(), std::slice::from_ref(&two));
        assert_eq!(files.next_due(), Some(now));
        assert_eq!(files.tagged_paths(..=Tag::Due(now)), [two]);
        assert_eq!(files.tagged_paths(..=Tag::Due(later)).len(), 2);
        assert_eq!(files.below("a"), [one]);
    }
}
