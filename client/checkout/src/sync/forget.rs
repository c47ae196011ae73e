//! What was forgotten isn't remembered here either, once the files have none of it.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::Instant;
use zyflow_machine::command::Body;
use zyflow_machine::forget::Texts;
use zyflow_machine::id::Revision;

use super::Rules;
use super::file::File;
use super::host::{Clock as _, Disk as _, Host};
use crate::FileState;
use crate::base::Record;
use crate::cluster::Cluster;
use crate::path::FilePath;
use crate::scan::Found;

/// How often it is looked whether files still have what is to be forgotten.
const LOOK: Duration = Duration::from_millis(500);

/// How far it is.
#[derive(Debug, Default)]
pub(super) struct Forgotten {
    /// Everything by this revision.
    pub(super) by: Revision,
    /// All texts that were forgotten since the start. They are stored nowhere, and stand in no conflict that is recorded from here.
    pub(super) texts: Texts,
    /// Where the texts are unknown, no version of a file from before this revision is stored.
    cutoff: Revision,
    /// Files that have one of them in an older text, which stays in memory.
    files: BTreeSet<FilePath>,
    /// The file that had one when it was looked at last.
    seen_in: Option<FilePath>,
    /// When it is looked at again; `None` = there is nothing to forget.
    pub(super) next: Option<Instant>,
    /// What is waited for.
    pub(super) waits_for: Option<String>,
}

impl Forgotten {
    /// A command without them, where its texts are older ones: a conflict names what a line was before.
    pub(super) fn taken_out_of(&self, mut body: Body) -> Body {
        if let Body::Edit { conflicts, .. } = &mut body
            && !self.texts.all().is_empty()
        {
            for conflict in conflicts {
                self.texts.clean_new_conflict(conflict);
            }
        }
        body
    }

    /// What may be stored of a file.
    pub(super) fn storable<'r>(&self, path: &FilePath, record: &'r Record) -> Cow<'r, Record> {
        if self.files.contains(path) && !self.texts.all().is_empty() {
            record.without(&self.texts)
        } else {
            record.since(self.cutoff)
        }
    }
}

impl<C: Cluster, H: Host> Rules<C, H> {
    pub(super) fn forget_texts(&mut self, now: Instant) {
        let (by, texts) = self.cluster.forgetting();
        if by <= self.forgotten.by {
            (self.forgotten.next, self.forgotten.waits_for) = (None, None);
            return;
        }
        if self.forgotten.next.is_some_and(|next| now < next) {
            return;
        }
        if !self.cluster.knows_forgotten_texts() {
            return self.forget_versions(by, now);
        }
        self.forgotten.texts = Texts::new(self.forgotten.texts.all().iter().chain(texts.all()).cloned());
        self.forgotten.waits_for = self.having(&texts);
        if self.forgotten.waits_for.is_none() && self.store_without(now) {
            (self.forgotten.by, self.forgotten.next) = (by, None);
        } else {
            // From its end on: to look at many files takes its time.
            self.forgotten.next = Some(self.clock.now() + LOOK);
        }
    }

    /// Drops every stored version from before a `forget`, and waits until each file has the cluster's text.
    fn forget_versions(&mut self, by: Revision, now: Instant) {
        if std::mem::replace(&mut self.forgotten.cutoff, by) != by {
            for path in self.files.paths() {
                if self.files.get(&path).is_some_and(|file| matches!(file.record.since(by), Cow::Owned(_))) {
                    self.save(&path, now);
                }
            }
        }
        let is_behind =
            |file: &File| file.known_up_to().is_some() && (file.state != FileState::Synced || file.due().is_some());
        let file = self.files.iter().find(|(_, file)| is_behind(file)).map(|(path, _)| path.as_str().to_owned());
        let replaced = || Some(self.disk.keep().join(self.kept.keys().next()?).display().to_string());
        self.forgotten.waits_for =
            file.or_else(replaced).map(|path| format!("{path} may still contain a forgotten text"));
        if self.forgotten.waits_for.is_none() && self.news.looked_at >= by {
            (self.forgotten.by, self.forgotten.next) = (by, None);
        } else {
            self.forgotten.next = Some(self.clock.now() + LOOK * 4);
        }
    }

    /// A file that has one of these texts still; the one that had it before is looked at first.
    fn having(&mut self, texts: &Texts) -> Option<String> {
        let has_it = |name: &&String| match self.disk.look_at_kept(name) {
            Found::Text(found) => texts.are_in(&found.text),
            Found::Unstable | Found::Locked => true,
            Found::Absent | Found::Parked(_) => false,
        };
        if let Some(kept) = self.kept.keys().find(has_it) {
            return Some(format!("a replaced file has the text: {}", self.disk.keep().join(kept).display()));
        }
        let seen = self.forgotten.seen_in.take().and_then(|path| Some((path.clone(), self.files.get(&path)?)));
        let is_about = |(_, file): &(FilePath, &File)| file.record.is_about(texts);
        let all = self.files.iter().map(|(path, file)| (path.clone(), file));
        let (path, _) = seen.into_iter().chain(all).find(is_about)?;
        let reason = format!("{} has the text, or is about to change", path.as_str());
        self.forgotten.seen_in = Some(path);
        Some(reason)
    }

    /// Stores what is remembered of files whose older texts have one of them.
    fn store_without(&mut self, now: Instant) -> bool {
        let texts = &self.forgotten.texts;
        let has_older = |(_, file): &(&FilePath, &File)| matches!(file.record.without(texts), Cow::Owned(_));
        let paths: BTreeSet<FilePath> = self.files.iter().filter(has_older).map(|(path, _)| path.clone()).collect();
        self.forgotten.files.extend(paths.iter().cloned());
        paths.iter().all(|path| self.save(path, now))
    }
}
