//! The files of a checkout by their paths, and marks that find those which the loop asks for: one among ten thousand costs no more than one
//! among ten.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeBounds;

use tokio::time::Instant;
use zyflow_machine::id::{RecordId, RequestId, Revision, SessionId};
use zyflow_machine::order_key::fold;

use super::file::File;
use crate::path::FilePath;

/// What files are found by.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Mark {
    /// It is looked at then.
    Due(Instant),
    /// It waits for this revision.
    Behind(Revision),
    /// Its command isn't answered yet.
    Asked(RequestId),
    /// Nobody has looked at it yet.
    New,
    /// It doesn't stand there.
    Gone,
    /// It changed while git was at work.
    Touched,
    /// Git may have put it there, and it isn't in agreement yet.
    Pulled,
}

struct Entry {
    file: File,
    marks: Vec<Mark>,
    /// Its marks may be out of date.
    is_changed: bool,
}

/// All files of a checkout.
#[derive(Default)]
pub(super) struct Files {
    entries: BTreeMap<FilePath, Entry>,
    marked: BTreeMap<Mark, BTreeSet<FilePath>>,
    changed: Vec<FilePath>,
    /// Where the folder ignores letter case: each path by what is left of it without.
    spelled: Option<BTreeMap<String, FilePath>>,
}

impl Files {
    /// The folder ignores letter case: a file is known by one path, however others write it.
    pub(super) fn ignore_case(&mut self) {
        self.spelled = Some(self.entries.keys().map(|path| (fold(path.as_str()), path.clone())).collect());
    }

    /// Whether the folder ignores letter case.
    pub(super) fn ignores_case(&self) -> bool {
        self.spelled.is_some()
    }

    /// The path by which the file is known that `path` leads to.
    pub(super) fn known_as(&self, path: &FilePath) -> FilePath {
        let known = self.spelled.as_ref().and_then(|spelled| spelled.get(&fold(path.as_str())));
        known.unwrap_or(path).clone()
    }

    pub(super) fn get(&self, path: &FilePath) -> Option<&File> {
        self.entries.get(path).map(|entry| &entry.file)
    }

    pub(super) fn get_mut(&mut self, path: &FilePath) -> Option<&mut File> {
        let entry = self.entries.get_mut(path)?;
        if !std::mem::replace(&mut entry.is_changed, true) {
            self.changed.push(path.clone());
        }
        Some(&mut entry.file)
    }

    /// The file at `path`, made if need be.
    pub(super) fn get_or_make(&mut self, path: &FilePath, make: impl FnOnce() -> File) -> &mut File {
        if !self.entries.contains_key(path) {
            let entry = Entry { file: make(), marks: Vec::new(), is_changed: false };
            self.entries.insert(path.clone(), entry);
            if let Some(spelled) = &mut self.spelled {
                spelled.entry(fold(path.as_str())).or_insert_with(|| path.clone());
            }
        }
        self.get_mut(path).expect("invariant: it was put there")
    }

    pub(super) fn contains(&self, path: &FilePath) -> bool {
        self.entries.contains_key(path)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&FilePath, &File)> {
        self.entries.iter().map(|(path, entry)| (path, &entry.file))
    }

    pub(super) fn paths(&self) -> Vec<FilePath> {
        self.entries.keys().cloned().collect()
    }

    /// Those below a folder; all for the root.
    pub(super) fn below(&self, folder: &str) -> Vec<FilePath> {
        let folder = if self.ignores_case() { &fold(folder) } else { folder };
        let is_below = |path: &&FilePath| {
            let path = if self.ignores_case() { &fold(path.as_str()) } else { path.as_str() };
            path.strip_prefix(folder).is_some_and(|rest| rest.starts_with('/'))
        };
        self.entries.keys().filter(|path| folder.is_empty() || is_below(path)).cloned().collect()
    }

    /// Whether there is any below a folder, without going through all of them.
    pub(super) fn is_any_below(&self, folder: &FilePath) -> bool {
        let start = format!("{}/", folder.as_str());
        if let Some(spelled) = &self.spelled {
            let start = fold(&start);
            return spelled.range(start.clone()..).next().is_some_and(|(path, _)| path.starts_with(&start));
        }
        let alike = self.entries.range(folder..).map(|(path, _)| path.as_str());
        alike.take_while(|path| path.starts_with(folder.as_str())).any(|path| path.starts_with(&start))
    }

    /// Those with this mark, as they stand now.
    pub(super) fn marked(&self, mark: Mark) -> impl Iterator<Item = (&FilePath, &File)> {
        let known = self.marked.get(&mark).into_iter().flatten();
        let known = known.filter_map(|path| self.entries.get_key_value(path)).filter(|(_, entry)| !entry.is_changed);
        let changed = self.changed.iter().filter_map(|path| self.entries.get_key_value(path));
        let changed = changed.filter(move |(_, entry)| entry.file.has(mark));
        known.chain(changed).map(|(path, entry)| (path, &entry.file))
    }

    /// Whether any has this mark.
    pub(super) fn is_any(&self, mark: Mark) -> bool {
        self.marked(mark).next().is_some()
    }

    /// The paths with a mark of these, in the order of the marks.
    pub(super) fn within(&mut self, marks: impl RangeBounds<Mark>) -> Vec<FilePath> {
        self.settle();
        self.marked.range(marks).flat_map(|(_, paths)| paths).cloned().collect()
    }

    /// When the next one is due.
    pub(super) fn next_due(&mut self) -> Option<Instant> {
        self.settle();
        self.marked.keys().next().and_then(|mark| if let Mark::Due(at) = mark { Some(*at) } else { None })
    }

    /// Whether any waits for a revision.
    pub(super) fn is_any_behind(&mut self) -> bool {
        self.settle();
        self.marked.range(Mark::Behind(Revision(0))..=Mark::Behind(Revision(u64::MAX))).next().is_some()
    }

    /// Whether any command isn't answered yet.
    pub(super) fn is_any_asked(&mut self) -> bool {
        self.settle();
        let first = RequestId { session: SessionId(RecordId::ROOT.0), seq: 0 };
        self.marked.range(Mark::Asked(first)..Mark::New).next().is_some()
    }

    /// The oldest command of this session that isn't answered yet.
    pub(super) fn oldest_asked(&mut self, session: SessionId) -> Option<u64> {
        self.settle();
        let (mark, _) = self.marked.range(Mark::Asked(RequestId { session, seq: 0 })..).next()?;
        let Mark::Asked(request) = mark else { return None };
        (request.session == session).then_some(request.seq)
    }

    /// Brings the marks up to date, and since when files aren't in agreement.
    pub(super) fn settle(&mut self) {
        for path in std::mem::take(&mut self.changed) {
            let Some(entry) = self.entries.get_mut(&path) else { continue };
            entry.is_changed = false;
            entry.file.note_time();
            let marks = entry.file.marks();
            if marks == entry.marks {
                continue;
            }
            for mark in std::mem::replace(&mut entry.marks, marks) {
                if let Some(paths) = self.marked.get_mut(&mark) {
                    paths.remove(&path);
                    if paths.is_empty() {
                        self.marked.remove(&mark);
                    }
                }
            }
            for mark in &entry.marks {
                self.marked.entry(*mark).or_default().insert(path.clone());
            }
        }
    }
}

impl FromIterator<(FilePath, File)> for Files {
    fn from_iter<T: IntoIterator<Item = (FilePath, File)>>(files: T) -> Self {
        let mut all = Self::default();
        for (path, file) in files {
            all.get_or_make(&path, || file);
        }
        all
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::base::Record;

    #[test]
    fn a_file_is_found_by_what_it_is_now() {
        let now = Instant::now();
        let path = |name: &str| FilePath::parse(name).expect("invariant: a plain path");
        let [one, two] = ["a/one.md", "two.md"].map(path);
        let make = |path: &FilePath| (path.clone(), File::new(Record::new(path.as_str()), now));
        let mut files: Files = [make(&one), make(&two)].into_iter().collect();
        assert_eq!(files.within(..=Mark::Due(now)), [one.clone(), two.clone()]);
        assert_eq!(files.marked(Mark::Gone).count(), 2);

        let later = now + Duration::from_secs(1);
        let file = files.get_mut(&one).expect("it is there");
        *file = File::new(Record::new(one.as_str()), later);
        file.is_there = true;
        assert!(files.marked(Mark::Gone).map(|(path, _)| path).eq([&two]));
        assert_eq!(files.next_due(), Some(now));
        assert_eq!(files.within(..=Mark::Due(now)), [two]);
        assert_eq!(files.within(..=Mark::Due(later)).len(), 2);
        assert!(!files.is_any_asked());
        assert_eq!(files.below("a"), [one]);
    }
}
