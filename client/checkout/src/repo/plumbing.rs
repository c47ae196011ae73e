//! Typed git queries. None takes a lock or refreshes the index. Paths are relative to the project's folder.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use zyflow_spec::{DecodeError, FILE_BYTES_MAX, decode, has_conflict_markers};

use super::Result;
use crate::git::ask::{Answer, Asker};
use crate::scan::Parked;

/// Bytes of blobs in one answer, well below the limit of [`Asker`].
const BATCH_BYTES_MAX: usize = 4 << 20;

/// A file's text, or why it has none.
pub(super) type Text = std::result::Result<String, Parked>;

/// One side of a difference.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) enum Version {
    /// No regular file.
    #[default]
    Absent,
    Blob(String),
    /// The worktree's file, which git has not hashed.
    OnDisk,
}

/// The old and the new version of each path that may differ.
pub(super) type Differences = BTreeMap<String, [Version; 2]>;

/// Runs git in a folder.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plumbing(PathBuf);

impl Plumbing {
    /// Git in this folder.
    #[must_use]
    pub fn new(folder: &Path) -> Self {
        Self(folder.to_owned())
    }

    fn ask(&self, args: &[&str], input: &str) -> Result<Answer> {
        Ok(Asker::new(&self.0).ask(&[&["-c", "core.fsmonitor=false"], args].concat(), input.as_bytes())?)
    }

    /// The output of a command, without its last line end.
    ///
    /// # Errors
    /// If git fails.
    pub fn run(&self, args: &[&str]) -> Result<String> {
        Ok(text(&self.ask(args, "")?.success()?))
    }

    /// Like [`Self::run`], but exit code 1 means "none".
    pub(super) fn find(&self, args: &[&str]) -> Result<Option<String>> {
        Ok(self.ask(args, "")?.found()?.as_deref().map(text))
    }

    pub(super) fn run_on(&self, args: &[&str], paths: &[String]) -> Result<String> {
        self.run(&args.iter().copied().chain(["--"]).chain(paths.iter().map(String::as_str)).collect::<Vec<_>>())
    }

    pub(super) fn is_ancestor(&self, old: &str, new: &str) -> Result<bool> {
        Ok(self.find(&["merge-base", "--is-ancestor", old, new])?.is_some())
    }

    /// The id and size of each named object that the repository has.
    pub(super) fn objects(&self, names: &[&str]) -> Result<Vec<Option<(String, usize)>>> {
        if names.is_empty() {
            return Ok(Vec::new());
        }
        let answer = self
            .ask(&["cat-file", "--batch-check=%(objectname) %(objectsize)"], &(names.join("\n") + "\n"))?
            .success()?;
        let parse = |line: &str| line.rsplit_once(' ').and_then(|(id, size)| Some((id.to_owned(), size.parse().ok()?)));
        Ok(text(&answer).lines().map(parse).collect())
    }

    pub(super) fn has(&self, object: &str) -> Result<bool> {
        Ok(!object.is_empty() && self.objects(&[object])?.iter().any(Option::is_some))
    }

    /// The texts of blobs, by id.
    pub(super) fn texts<'i>(&self, ids: impl IntoIterator<Item = &'i str>) -> Result<BTreeMap<String, Text>> {
        let ids: Vec<_> = ids.into_iter().collect::<BTreeSet<_>>().into_iter().collect();
        let (mut texts, mut wanted) = (BTreeMap::new(), Vec::new());
        for (id, object) in ids.iter().zip(self.objects(&ids)?) {
            let (id, bytes) = object.ok_or_else(|| {
                super::Error::Waiting(format!("this partial clone lacks the object {id}: run `git pull`"))
            })?;
            if bytes > FILE_BYTES_MAX {
                texts.insert(id, Err(DecodeError::TooLarge { bytes, limit: FILE_BYTES_MAX }.into()));
            } else {
                wanted.push((id, bytes));
            }
        }
        for batch in batches(wanted, BATCH_BYTES_MAX, |(_, bytes)| *bytes) {
            let input: String = batch.iter().flat_map(|(id, _)| [id, "\n"]).collect();
            let answer = self.ask(&["cat-file", "--batch=%(objectname)"], &input)?.success()?;
            let mut end = 0;
            for (id, bytes) in batch {
                let start = end + id.len() + 1;
                end = start + bytes + 1;
                let blob = answer
                    .get(start..end - 1)
                    .ok_or_else(|| super::Error::Waiting(format!("git can't read the object {id}")))?;
                texts.insert(id, decoded(blob));
            }
        }
        Ok(texts)
    }

    /// The blob ids of a commit's regular files at or below `paths`.
    pub(super) fn tree(&self, commit: &str, paths: &[String]) -> Result<BTreeMap<String, String>> {
        let listing = self.run_on(&["ls-tree", "-r", "-z", commit], paths)?;
        let files =
            listing.split('\0').filter(|entry| entry.starts_with("100")).filter_map(|entry| entry.split_once('\t'));
        Ok(files.filter_map(|(header, path)| Some((path.to_owned(), header.rsplit_once(' ')?.1.to_owned()))).collect())
    }

    pub(super) fn diff_commits(&self, old: &str, new: &str, paths: &[String]) -> Result<Differences> {
        Ok(differences(&self.run_on(&["diff-tree", "-r", "-z", "--relative", "--no-renames", old, new], paths)?))
    }

    /// Includes the untracked files that git would add.
    pub(super) fn diff_worktree(&self, old: &str, paths: &[String]) -> Result<Differences> {
        let mut all = differences(
            &self.run_on(&["diff-index", "-z", "--relative", "--no-renames", "--ignore-submodules", old], paths)?,
        );
        for path in self.run_on(&["ls-files", "-z", "--others", "--exclude-standard"], paths)?.split_terminator('\0') {
            all.entry(path.to_owned()).or_default()[1] = Version::OnDisk;
        }
        Ok(all)
    }

    /// Those of `paths` that git neither tracks nor would add.
    ///
    /// # Errors
    /// If git fails.
    pub fn ignored<'p>(&self, paths: impl IntoIterator<Item = &'p str>) -> Result<BTreeSet<String>> {
        let input: String = paths.into_iter().flat_map(|path| ["./", path, "\0"]).collect();
        if input.is_empty() {
            return Ok(BTreeSet::new());
        }
        let answer = self.ask(&["--no-literal-pathspecs", "check-ignore", "-z", "--stdin"], &input)?.found()?;
        Ok(text(&answer.unwrap_or_default())
            .split('\0')
            .filter_map(|path| path.strip_prefix("./"))
            .map(str::to_owned)
            .collect())
    }
}

/// Splits items into runs that weigh at most `limit`, or that have one item.
pub(super) fn batches<T>(items: Vec<T>, limit: usize, weigh: impl Fn(&T) -> usize) -> Vec<Vec<T>> {
    let (mut batches, mut total) = (Vec::<Vec<T>>::new(), 0);
    for item in items {
        total += weigh(&item);
        if let Some(last) = batches.last_mut().filter(|_| total <= limit) {
            last.push(item);
        } else {
            total = weigh(&item);
            batches.push(vec![item]);
        }
    }
    batches
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes.strip_suffix(b"\n").unwrap_or(bytes)).into_owned()
}

fn decoded(blob: &[u8]) -> Text {
    let (text, _) = decode(blob)?;
    if has_conflict_markers(&text) { Err(Parked::ConflictMarkers) } else { Ok(text) }
}

/// Parses entries of the form `:OLD_MODE NEW_MODE OLD_ID NEW_ID STATUS\0PATH\0`.
fn differences(raw: &str) -> Differences {
    let version = |mode: &str, id: &str| match (mode.starts_with("100"), id.bytes().all(|digit| digit == b'0')) {
        (false, _) => Version::Absent,
        (true, true) => Version::OnDisk,
        (true, false) => Version::Blob(id.to_owned()),
    };
    let (mut fields, mut all) = (raw.split('\0'), Differences::new());
    while let (Some(header), Some(path)) = (fields.next(), fields.next()) {
        if let [_, old_mode, new_mode, old, new, _] = header.split([':', ' ']).collect::<Vec<_>>()[..] {
            all.insert(path.to_owned(), [version(old_mode, old), version(new_mode, new)]);
        }
    }
    all
}
