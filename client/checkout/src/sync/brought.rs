//! Which text a file is to be read against, where git may have put its text there.
//!
//! ```text
//!   committed from here                   an edit, also where the cluster had that text before
//!   saved while git didn't hold its lock  an edit, whatever git did right after it
//!   a text that the cluster had once      nothing new: the cluster's text goes back over it; only a line that was deleted here is there again
//!   else, pulled, merged or rebased       what of it the cluster has had is nothing new, the rest is an edit (`plan/pulled.rs`)
//!   saved over one of these at once       an edit of what git had put there
//!   git gives no answer                   nobody knows: the file waits, and says why
//! ```
//! Where the checkout wasn't running, only the commit that HEAD named tells what git did. A file that stands there as HEAD has it, and without
//! what others did since, is git's if git still knows it as it is: `git checkout -- FILE` leaves it so, and saving it doesn't.
//!
//! Git may store another text than it puts into the work tree (line ends, `ident`, filters). A text counts as one that the cluster had
//! also where git would store the same for both.

use std::collections::BTreeSet;

use tokio::time::Instant;
use zyflow_machine::id::RecordId;
use zyflow_spec::{Known, align, diff, encode, parse};

use super::Rules;
use super::file::Changed;
use super::head::{Jump, touched};
use super::host::{Host, Repository as _};
use crate::cluster::{Cluster, ClusterError};
use crate::git::GitError;
use crate::git::output::Conversion;
use crate::git::source::Source;
use crate::path::FilePath;
use crate::plan::{By, Shown, Side, pulled, start};
use crate::scan::Scanned;
use crate::text::KnownText;

/// Most past texts of one file that say what of a pulled text is old: more than a team saves between two pulls.
const PULLED_MAX: usize = 64;

/// Most past texts of one file that are compared where git stores others than it puts into the work tree. It is asked about them one by one
/// if it changes more than line ends: 16, a few hundredths of a second.
const CONVERTED_MAX: usize = 16;

/// What git has to do with a text.
pub(super) enum Pulled {
    /// Nothing, or nothing that needs another base.
    Edit,
    /// It is in the index and not in HEAD, which git moves last: wait for that until then.
    HalfWay(Instant),
    /// Git made it from this text, which is what the plan must take as agreed on.
    From(Shown),
    /// Git doesn't say.
    Unknown(GitError),
}

/// Why it can't be told where a text comes from.
#[derive(Debug, thiserror::Error)]
enum Unanswered {
    #[error(transparent)]
    Git(#[from] GitError),
    #[error(transparent)]
    Cluster(#[from] ClusterError),
}

impl<C: Cluster, H: Host> Rules<C, H> {
    /// What git has to do with the text that stands at `path`. A text that the cluster had once is remembered as shown, which it is.
    pub(super) fn pulled(
        &mut self,
        path: &FilePath,
        scanned: &Scanned,
        change: RecordId,
        now: Instant,
    ) -> Result<Pulled, ClusterError> {
        match self.made_by_git(path, scanned, change, now) {
            Ok(pulled) => Ok(pulled),
            Err(Unanswered::Git(error)) => Ok(Pulled::Unknown(error)),
            Err(Unanswered::Cluster(error)) => Err(error),
        }
    }

    fn made_by_git(
        &mut self,
        path: &FilePath,
        scanned: &Scanned,
        change: RecordId,
        now: Instant,
    ) -> Result<Pulled, Unanswered> {
        let (Some(file), local) = (self.files.get(path), &scanned.text) else { return Ok(Pulled::Edit) };
        let (Some(mut jump), Some((agreed, shown))) = (file.jump.clone(), file.record.agreed()) else {
            return Ok(Pulled::Edit);
        };
        let newest = shown.last().map(|newest| newest.text.clone());
        let Some(newest) = newest.filter(|newest| agreed == change && newest.text() != *local) else {
            return Ok(Pulled::Edit);
        };
        if jump.is_found {
            return self.found(path, change, scanned);
        }
        match self.changed_by(path, &jump, now) {
            None => return Ok(Pulled::HalfWay(now + self.config.timing.quiet)),
            Some(Changed::WithoutGit(Some(stamp))) if stamp == scanned.stamp => {
                if self.saved_over(path, &jump)?.is_none() {
                    return Ok(Pulled::Edit);
                }
            }
            Some(Changed::WithoutGit(_) | Changed::MaybeByGit | Changed::Unheard) => {}
        }
        let mut source = self.source(path, &jump)?;
        if source != Source::Head && !jump.is_saved {
            let popped = self.stash_with(path, local)?;
            if popped.is_some() {
                (jump.is_stash, jump.popped, source) = (true, popped, Source::Head);
            }
        }
        if self.stamp(path) != Some(scanned.stamp) {
            // Git was asked about a later text.
            return Ok(Pulled::HalfWay(now));
        }
        if jump.is_stash
            && let Some(pulled) = self.saved_over_stash(path, change, &jump, local)?
        {
            return Ok(pulled);
        }
        // A text that was saved back to what HEAD has was still made from what HEAD brought.
        let is_saved = !jump.is_stash && (jump.is_saved || source == Source::Saved);
        let brought = if is_saved && source != Source::Staged { self.saved_over(path, &jump)? } else { None };
        if is_saved && brought.is_none() {
            return Ok(Pulled::Edit);
        }
        match source {
            Source::Staged => {
                // Also where HEAD has moved: that may have been the command before, as in `git commit && git pull`.
                let until = jump.since + self.config.timing.git_hold;
                return Ok(if now < until { Pulled::HalfWay(until) } else { Pulled::Edit });
            }
            Source::Saved => {}
            Source::Head if is_saved => {}
            Source::Head => {
                if let Some(past) = self.put_back(path, change, scanned)? {
                    if let Some(start) = self.taken_back(path, &past, &jump)? {
                        return Ok(Pulled::From(start));
                    }
                    let is_edit = self.is_committed_here(path, &jump)?;
                    if !self.is_git_still() {
                        // It was at work while it was asked, so its answers may be about different commits.
                        return Ok(Pulled::HalfWay(now));
                    }
                    if let Some(file) = self.files.get_mut(path).filter(|_| !is_edit) {
                        // Nobody meant it as an edit, so it stands there like a text of ours.
                        file.record.learn(change, past, file.is_watched);
                    }
                    return Ok(Pulled::Edit);
                }
            }
        }
        // Where HEAD didn't move, git has put its text back.
        let head = || self.head.commit().cloned().flatten().filter(|_| source == Source::Head && !is_saved);
        let Some(from) = &jump.from.clone().or_else(head) else { return Ok(Pulled::Edit) };
        let Some(git) = &mut self.git else { return Ok(Pulled::Edit) };
        let before = git.text_at(from, path, &touched(&self.files))?;
        let before = match before {
            Some(before) => self.past(path, change, &before)?,
            None => None,
        };
        let document = parse(brought.as_ref().unwrap_or(local));
        let edits = |text: &KnownText| diff(&text.blocks, &document).len();
        let is_edit = match self.is_committed_here(path, &jump) {
            // Whoever saves it once more says so.
            Err(GitError::NoReflog) if jump.is_saved => true,
            // An edit of what stood there that was committed at once takes fewer edits to that.
            Err(GitError::NoReflog) => before.as_ref().is_none_or(|before| edits(&newest) <= edits(&before.text)),
            answer => answer?,
        };
        if is_edit {
            return Ok(Pulled::Edit);
        }
        if let Some(brought) = &brought
            && let Some(pulled) = self.saved_over_past(path, change, &jump, brought)?
        {
            return Ok(pulled);
        }
        let past = self.past_since(path, change, from, newest.clone())?;
        let before = before.map_or(newest, |before| before.text);
        let forked = self.titles_at_fork(path, from, &jump)?;
        let mut text = pulled::base(&past, &before, &document, forked.as_ref());
        // Git makes its texts from what was committed here: a line in them that was deleted here is there again.
        let gone = self.gone_by_us(path)?;
        text.blocks.retain(|known| !gone.contains(&known.id));
        Ok(Pulled::From(Shown { text, by: By::Us }))
    }

    /// What an older text that git put back is to be read against, if it has lines that were deleted here: whoever puts it back takes their own
    /// deletion back, or has done so before, and undoes nothing else.
    fn taken_back(&mut self, path: &FilePath, past: &KnownText, jump: &Jump) -> Result<Option<Shown>, Unanswered> {
        let gone = self.gone_by_us(path)?;
        if !past.blocks.iter().any(|known| gone.contains(&known.id)) {
            return Ok(None);
        }
        if jump.is_stash {
            let others = touched(&self.files);
            let at_head = self.git.as_mut().map_or(Ok(None), |git| git.text_at("HEAD", path, &others))?;
            if at_head == Some(past.text()) {
                // A stash was made: the deletion lies in it.
                return Ok(None);
            }
        }
        let mut text = past.clone();
        text.blocks.retain(|known| !gone.contains(&known.id));
        Ok(Some(Shown { text, by: By::Us }))
    }

    /// The stash that has this text at `path`: `git checkout STASH -- FILE` takes a text out of it and leaves the stash.
    fn stash_with(&mut self, path: &FilePath, text: &str) -> Result<Option<String>, GitError> {
        let (Some(git), others) = (&mut self.git, touched(&self.files)) else { return Ok(None) };
        for stash in git.traces().stashes {
            if git.text_at(&stash.commit, path, &others)?.as_deref() == Some(text) {
                return Ok(Some(stash.commit));
            }
        }
        Ok(None)
    }

    /// What follows where somebody has saved another text over the one that a stash had put there when it was made or popped; `None` = it stands there.
    fn saved_over_stash(
        &mut self,
        path: &FilePath,
        change: RecordId,
        jump: &Jump,
        saved: &str,
    ) -> Result<Option<Pulled>, Unanswered> {
        let commit = jump.popped.as_deref().unwrap_or("HEAD");
        let Some(git) = &mut self.git else { return Ok(None) };
        let Some(brought) = git.text_at(commit, path, &touched(&self.files))? else { return Ok(None) };
        if brought == saved {
            return Ok(None);
        }
        Ok(Some(self.saved_over_past(path, change, jump, &brought)?.unwrap_or(Pulled::Edit)))
    }

    /// What follows where somebody has saved another text over one that git had put there and that the cluster had once; `None` = it never had that.
    fn saved_over_past(
        &mut self,
        path: &FilePath,
        change: RecordId,
        jump: &Jump,
        brought: &str,
    ) -> Result<Option<Pulled>, Unanswered> {
        let Some(past) = self.past(path, change, brought)? else { return Ok(None) };
        let start = self.taken_back(path, &past.text, jump)?;
        if let Some(file) = self.files.get_mut(path) {
            // It stood there, though nobody had looked: whoever undoes their edit has that text back.
            file.record.learn(change, past.text, file.is_watched);
        }
        Ok(Some(start.map_or(Pulled::Edit, Pulled::From)))
    }

    /// Lines that a writer here has deleted, and that the cluster hasn't got.
    fn gone_by_us(&self, path: &FilePath) -> Result<BTreeSet<RecordId>, ClusterError> {
        let gone = self.files.get(path).map(|file| start::cut_here(&file.record.shown)).unwrap_or_default();
        if gone.is_empty() {
            return Ok(gone);
        }
        let Side::Live { text, .. } = self.side(path)? else { return Ok(gone) };
        let there: BTreeSet<RecordId> = text.blocks.iter().map(|known| known.id).collect();
        Ok(gone.difference(&there).copied().collect())
    }

    /// The text that a move of HEAD had put there, where somebody has saved another one since and nobody had looked at it.
    fn saved_over(&mut self, path: &FilePath, jump: &Jump) -> Result<Option<String>, GitError> {
        let (Some(from), Some(Some(head))) = (&jump.from, self.head.commit().cloned()) else { return Ok(None) };
        let (Some(git), touched) = (&mut self.git, touched(&self.files)) else { return Ok(None) };
        let (before, after) = (git.text_at(from, path, &touched)?, git.text_at(&head, path, &touched)?);
        Ok(after.filter(|after| before.as_ref() != Some(after)))
    }

    /// What git has to do with a text that stood there at the first look, where HEAD hadn't moved.
    fn found(&mut self, path: &FilePath, change: RecordId, scanned: &Scanned) -> Result<Pulled, Unanswered> {
        let Some(past) = self.past(path, change, &scanned.text)? else { return Ok(Pulled::Edit) };
        let shown = self.files.get(path).map(|file| file.record.shown.as_slice()).unwrap_or_default();
        if !undoes_others(shown, &scanned.text) {
            return Ok(Pulled::Edit);
        }
        let Some(git) = &mut self.git else { return Ok(Pulled::Edit) };
        let is_gits = git.source(path, &touched(&self.files))? == Source::Head && git.is_as_known(path)?;
        if let Some(file) = self.files.get_mut(path).filter(|_| is_gits) {
            file.record.learn(change, past.text, file.is_watched);
        }
        Ok(Pulled::Edit)
    }

    /// The texts that the cluster had since the commits at which a pull that began at `from` parts from this branch, oldest first.
    fn past_since(
        &mut self,
        path: &FilePath,
        change: RecordId,
        from: &str,
        newest: KnownText,
    ) -> Result<Vec<Shown>, Unanswered> {
        let forks = self.git.as_mut().map_or(Ok(Vec::new()), |git| git.forks(from))?;
        let revisions = self.cluster.revisions(change, PULLED_MAX)?;
        let mut texts = self.with_searched(path, |rules, searched| {
            searched.all((change, &revisions), |revision| rules.text_at(change, revision))
        })?;
        texts.reverse();
        let mut first = texts.len();
        for fork in &forks {
            let text = self.git.as_mut().map_or(Ok(None), |git| git.text_at(fork, path, &touched(&self.files)))?;
            // One that the cluster didn't have may be of any time; of a text that it had more than once the first counts.
            let place = text.and_then(|text| texts.iter().position(|past| past.text() == text));
            first = first.min(place.unwrap_or_default());
        }
        texts.drain(..first);
        texts.push(newest);
        Ok(texts.into_iter().map(|text| Shown { text, by: By::Us }).collect())
    }

    /// The titles in the commits that both sides of a pull come from, or in the one that a stash was made on; `None` = git knows of none.
    fn titles_at_fork(
        &mut self,
        path: &FilePath,
        from: &str,
        jump: &Jump,
    ) -> Result<Option<BTreeSet<String>>, GitError> {
        let (Some(git), others) = (&mut self.git, touched(&self.files)) else { return Ok(None) };
        let forks = match &jump.popped {
            Some(stash) => vec![format!("{stash}^")],
            None => git.forks(from)?,
        };
        let mut titles = BTreeSet::new();
        for fork in &forks {
            let text = git.text_at(fork, path, &others)?.unwrap_or_default();
            titles.extend(parse(&text).blocks.iter().map(|block| block.title().to_owned()));
        }
        Ok((!forks.is_empty()).then_some(titles))
    }

    /// Who put the text there that stands at `path`.
    fn source(&mut self, path: &FilePath, jump: &Jump) -> Result<Source, GitError> {
        if jump.is_stash {
            // It may be in no commit of this branch, and is git's all the same.
            return Ok(Source::Head);
        }
        self.git.as_mut().map_or(Ok(Source::Saved), |git| git.source(path, &touched(&self.files)))
    }

    fn is_committed_here(&mut self, path: &FilePath, jump: &Jump) -> Result<bool, GitError> {
        let Some(git) = self.git.as_mut().filter(|_| !jump.is_stash) else { return Ok(false) };
        git.is_committed_here(path, jump.before(), &touched(&self.files))
    }

    /// The text that git put at `path` as one that the cluster had: word for word, or one for which git would store the same.
    fn put_back(
        &mut self,
        path: &FilePath,
        change: RecordId,
        scanned: &Scanned,
    ) -> Result<Option<KnownText>, Unanswered> {
        if let Some(past) = self.past(path, change, &scanned.text)? {
            return Ok(Some(past.text));
        }
        let git = self.git.as_mut();
        let conversion = git.map_or(Ok(Conversion::Nothing), |git| git.conversion(path, &touched(&self.files)))?;
        if conversion == Conversion::Nothing {
            return Ok(None);
        }
        let shown = self.files.get(path).map(|file| file.record.shown.as_slice()).unwrap_or_default();
        let revisions = self.cluster.revisions(change, CONVERTED_MAX)?;
        let mut candidates: Vec<KnownText> = shown.iter().rev().map(|shown| shown.text.clone()).collect();
        for revision in revisions {
            candidates.extend(self.text_at(change, revision)?);
        }
        let Some(git) = &mut self.git else { return Ok(None) };
        let is_content = conversion == Conversion::Content;
        let stored = if is_content { Some(git.stored_as(path, &scanned.bytes)?) } else { None };
        let mut compared = BTreeSet::new();
        for past in candidates {
            let text = past.text();
            if compared.len() == CONVERTED_MAX || compared.contains(&text) {
                continue;
            }
            let is_same = match &stored {
                Some(stored) => git.stored_as(path, &encode(&text, scanned.encoding))? == *stored,
                None => with_lf(&text) == with_lf(&scanned.text),
            };
            if is_same {
                return Ok(with_ids_of(&past, &scanned.text));
            }
            compared.insert(text);
        }
        Ok(None)
    }
}

/// Whether going back to `text` takes away what others did: our write came after it.
fn undoes_others(shown: &[Shown], text: &str) -> bool {
    let since = shown.iter().rposition(|shown| shown.text.text() == text).map_or(0, |place| place + 1);
    shown[since..].iter().any(|shown| shown.by != By::Writer)
}

fn with_lf(text: &str) -> String {
    text.replace("\r\n", "\n")
}

/// `text`, which git would store as it would `past`, with the ids of that; `None` = it has a block more.
fn with_ids_of(past: &KnownText, text: &str) -> Option<KnownText> {
    let document = parse(text);
    let ids: Option<Vec<RecordId>> = if past.blocks.len() == document.blocks.len() {
        Some(past.blocks.iter().map(|known| known.id).collect())
    } else {
        align(&past.blocks, &document).into_iter().collect()
    };
    let blocks = ids?.into_iter().zip(document.blocks).map(|(id, block)| Known { id, block }).collect();
    Some(KnownText { revision: past.revision, blocks })
}
