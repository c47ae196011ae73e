//! The state machine of one file.
//!
//! ```text
//!   hint ─▶ due ─▶ look ─┬─ nothing to do ─────────────▶ Synced
//!                        ├─ propose ─▶ flying ─▶ landed ─▶ due again
//!                        ├─ write, remove ─▶ Synced
//!                        └─ not now ─▶ waits: for a revision, a while, a person
//! ```

use std::time::SystemTime;

use tokio::time::Instant;
use zyflow_machine::command::Body;
use zyflow_machine::id::Revision;

use super::Rules;
use super::brought::Pulled;
use super::files::Mark;
use super::half::{Held, Writing};
use super::head::{Jump, Renderings};
use super::host::{Clock as _, Disk as _, Host, Memory as _};
use super::other_folder::Folder;
use super::rounds::Rounds;
use super::searched::Searched;
use crate::base::Record;
use crate::cluster::Cluster;
use crate::config::Timing;
use crate::path::FilePath;
use crate::plan::{By, Input, Origin, Shown, Side, Step, Take};
use crate::scan::{Found, Scanned, Stamp};
use crate::status::FileState;
use crate::text::KnownText;

#[cfg(test)]
mod tests;

const ENDLESS: &str = "a local program, such as a formatter, keeps reverting updates to this file: give it the \
                       same settings in all checkouts, then save the file or run `zyflow checkout rescan`";

/// Doublings of the pause between tries.
const RETRY_DOUBLINGS_MAX: u32 = 5;

/// One file.
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own; the state they make up is `state`")]
pub(super) struct File {
    pub(super) record: Record,
    pub(super) state: FileState,
    /// Since when it isn't in agreement.
    pub(super) unsynced_since: Option<SystemTime>,
    /// It stands there, as far as the last hint or walk told.
    pub(super) is_there: bool,
    /// What the last look found.
    pub(super) seen: Seen,
    /// The digest of its bytes when it was last in agreement.
    pub(super) agreed_digest: Option<[u8; 32]>,
    /// What is known of whoever writes to it.
    pub(super) writer: Writer,
    /// It is missed.
    pub(super) absence: Option<Absence>,
    /// How its text came there, if git put it there.
    pub(super) jump: Option<Jump>,
    /// The cluster's texts that this run has seen.
    pub(super) renderings: Renderings,
    /// And those that were read in search of one.
    pub(super) searched: Searched,
    /// How often other programs have changed it back.
    pub(super) rounds: Rounds,
    /// The path that its change has now, where that is another.
    pub(super) moved_to: Option<String>,
    /// A text that was to be written before a restart, and wasn't.
    pub(super) abandoned: Option<String>,
    /// When it is looked at.
    due: Option<Instant>,
    /// It is looked at when this revision is applied here.
    behind: Option<Revision>,
    pub(super) is_flying: bool,
    pub(super) retries: u32,
    is_unsaved: bool,
    /// Nobody has looked at it in this run.
    is_fresh: bool,
    /// It was in agreement since the start: what comes from now on comes at once.
    pub(super) is_watched: bool,
}

/// What a look found.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Seen {
    /// `None` = there was no file.
    pub(super) stamp: Option<Stamp>,
    /// Whoever changes it from then on gives it another stamp.
    pub(super) is_sure: bool,
    /// BLAKE3 of the bytes.
    pub(super) digest: Option<[u8; 32]>,
    /// It has other names.
    pub(super) is_linked: bool,
}

/// Whether a file may be half written.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Writer {
    hint: Option<Pending>,
    /// When it was first heard of a change of it, since it was last in agreement.
    pub(super) saved: Option<Instant>,
    /// The file as it was when it was closed after writing, or moved in: whole, whenever it is looked at.
    settled: Option<Stamp>,
    pub(super) emptied_since: Option<Instant>,
    /// A text that isn't believed yet, as its writer may be half way through.
    pub(super) half: Option<Held>,
    pub(super) changed: Changed,
}

/// Who may have changed a file since it was last in agreement, as hints tell.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Changed {
    /// There were no hints.
    #[default]
    Unheard,
    /// Not git, which didn't hold its lock. The file is as it was after that.
    WithoutGit(Option<Stamp>),
    /// Git, or somebody else at the same time.
    MaybeByGit,
}

impl Changed {
    /// The file changed, and was like that a moment later.
    pub(super) fn note(&mut self, stamp: Option<Stamp>, is_lock_free: bool) {
        let is_git_out = is_lock_free && *self != Self::MaybeByGit;
        *self = if is_git_out { Self::WithoutGit(stamp) } else { Self::MaybeByGit };
    }
}

/// A file that is missed.
#[derive(Clone, Copy, Debug)]
pub(super) struct Absence {
    pub(super) since: Instant,
    /// Whether its text stands elsewhere; `None` = not looked for yet.
    pub(super) is_moved: Option<bool>,
    /// It is deleted for everybody.
    pub(super) is_confirmed: bool,
}

/// A hint that waits for the file to get quiet.
#[derive(Clone, Copy, Debug)]
struct Pending {
    first: Instant,
    /// Quiet if nothing happens before.
    until: Instant,
    /// Read whatever happens.
    last: Instant,
    stamp: Option<Stamp>,
}

impl File {
    pub(super) fn new(record: Record, now: Instant) -> Self {
        Self {
            record,
            state: FileState::Unknown,
            unsynced_since: None,
            is_there: false,
            seen: Seen::default(),
            writer: Writer::default(),
            absence: None,
            agreed_digest: None,
            jump: None,
            renderings: Renderings::new(),
            searched: Searched::default(),
            rounds: Rounds::default(),
            moved_to: None,
            abandoned: None,
            due: Some(now),
            behind: None,
            is_flying: false,
            retries: 0,
            is_unsaved: false,
            is_fresh: true,
            is_watched: false,
        }
    }

    pub(super) fn due(&self) -> Option<Instant> {
        if self.is_flying { None } else { self.due }
    }

    pub(super) fn due_now(&mut self, now: Instant) {
        self.due_at(now);
    }

    pub(super) fn due_at(&mut self, at: Instant) {
        self.due = Some(self.due.map_or(at, |due| due.min(at)));
    }

    /// The file stands there: whatever was thought about its absence is void.
    pub(super) fn there_again(&mut self) {
        self.absence = None;
    }

    /// It is missed, since now if it wasn't before.
    pub(super) fn missed(&mut self, now: Instant) -> &mut Absence {
        self.absence.get_or_insert(Absence { since: now, is_moved: None, is_confirmed: false })
    }

    /// Whether it is in agreement and stands there as it was read, by its metadata.
    pub(super) fn is_as_seen(&self, stamp: Option<Stamp>) -> bool {
        self.seen.is_sure && self.may_be_as_seen(stamp)
    }

    /// The same, unless it was changed twice within one tick of the file system's clock.
    pub(super) fn may_be_as_seen(&self, stamp: Option<Stamp>) -> bool {
        self.state == FileState::Synced && stamp.is_some() && stamp == self.seen.stamp
    }

    /// Whether its bytes are those that we wrote last.
    pub(super) fn is_ours(&self) -> bool {
        self.is_there && self.record.wrote.is_some() && self.record.wrote == self.seen.digest
    }

    /// Keeps the time since when the file isn't in agreement in step with its state.
    pub(super) fn note_time(&mut self) {
        match self.state {
            FileState::Synced => self.unsynced_since = None,
            FileState::Unknown
            | FileState::Syncing
            | FileState::Unsynced(_)
            | FileState::Parked(_)
            | FileState::NeedsTake
            | FileState::DeletionPending
            | FileState::DeletionHeld => {
                self.unsynced_since.get_or_insert_with(SystemTime::now);
            }
        }
    }

    /// What it is found by.
    pub(super) fn marks(&self) -> Vec<Mark> {
        let asked = self.record.flight.as_ref().map(|flight| Mark::Asked(flight.request));
        let times = [self.due().map(Mark::Due), self.behind.map(Mark::Behind), asked];
        let facts = [Mark::New, Mark::Gone, Mark::Touched, Mark::Pulled].into_iter().filter(|mark| self.has(*mark));
        times.into_iter().flatten().chain(facts).collect()
    }

    /// Whether it is found by this.
    pub(super) fn has(&self, mark: Mark) -> bool {
        match mark {
            Mark::Due(at) => self.due() == Some(at),
            Mark::Behind(need) => self.behind == Some(need),
            Mark::Asked(request) => self.record.flight.as_ref().is_some_and(|flight| flight.request == request),
            Mark::New => self.state == FileState::Unknown,
            Mark::Gone => !self.is_there,
            Mark::Touched => self.jump.as_ref().is_some_and(Jump::is_touched),
            Mark::Pulled => self.is_pulled(),
        }
    }

    /// Whether git may have put it there, or taken it away, and it isn't in agreement yet.
    fn is_pulled(&self) -> bool {
        match self.state {
            FileState::Unknown | FileState::Syncing | FileState::Unsynced(_) => self.jump.is_some(),
            // Whether git took it away is asked after the grace, from where HEAD stood before.
            FileState::DeletionPending => true,
            // Nobody has looked at it since.
            FileState::Synced => self.due().is_some() && self.jump.as_ref().is_some_and(Jump::is_touched),
            FileState::Parked(_) | FileState::NeedsTake | FileState::DeletionHeld => false,
        }
    }

    /// Whether it is worth a line in the status.
    pub(super) fn is_shown(&self) -> bool {
        let is_stuck = matches!(&self.state, FileState::Unsynced(reason) if self.retries > 0 && reason != crate::status::WRITING_IS_OFF);
        self.is_there
            || matches!(self.state, FileState::Parked(_))
            || is_stuck
            || !self.record.shown.is_empty()
            || self.record.flight.is_some()
    }

    /// The file may have changed. One that was closed after writing and didn't shrink is looked at once; else it must be quiet.
    pub(super) fn hint(&mut self, stamp: Option<Stamp>, is_settled: bool, now: Instant, timing: &Timing) {
        self.writer.saved.get_or_insert(now);
        let has_shrunk = match (self.seen.stamp, stamp) {
            (Some(seen), Some(stamp)) => stamp.bytes < seen.bytes,
            (_, None) => true,
            (None, Some(stamp)) => stamp.bytes == 0,
        };
        if is_settled && !has_shrunk {
            self.writer.hint = None;
            self.writer.settled = stamp;
            self.due_now(now);
            return;
        }
        let first = self.writer.hint.map_or(now, |pending| pending.first);
        // A writer that empties a file and pauses has it open: the rest of the text isn't deleted, it is on its way.
        let is_being_written = has_shrunk && !is_settled && stamp.is_some();
        let (quiet, cap) =
            if is_being_written { (timing.quiet_cap, timing.emptied_hold) } else { (timing.quiet, timing.quiet_cap) };
        let last = first + cap;
        let until = (now + quiet).min(last).max(now);
        self.writer.hint = Some(Pending { first, until, last, stamp });
        self.due = Some(until);
    }

    /// Whether the file may be taken for whole, whoever asks. What nobody closed has to be quiet, even if no hint of it came yet.
    fn is_quiet(&mut self, stamp: Option<Stamp>, now: Instant, timing: &Timing) -> bool {
        let Some(pending) = self.writer.hint else {
            // One that was just made is empty for a moment.
            let is_fresh = self.is_fresh && stamp.is_some_and(|stamp| stamp.bytes > 0);
            let is_whole = stamp.is_none() || stamp == self.seen.stamp || stamp == self.writer.settled || is_fresh;
            if !is_whole {
                self.hint(stamp, false, now, timing);
            }
            return is_whole;
        };
        let is_over_cap = now >= pending.last;
        if pending.stamp != stamp && !is_over_cap {
            self.hint(stamp, false, now, timing);
            return false;
        }
        if now < pending.until && !is_over_cap {
            self.due = Some(pending.until);
            return false;
        }
        self.writer.hint = None;
        true
    }

    /// The revision of the text that was shown or accepted last.
    pub(super) fn known_up_to(&self) -> Option<Revision> {
        self.record.base().map(|text| text.revision)
    }

    /// Waits for a revision to be applied here.
    pub(super) fn wait_for(&mut self, need: Revision, applied: Revision, now: Instant) {
        if applied >= need {
            self.due_now(now);
        } else {
            self.behind = Some(need);
            self.state = FileState::Syncing;
        }
    }

    pub(super) fn applied(&mut self, applied: Revision, now: Instant) {
        if self.behind.is_some_and(|need| need <= applied) {
            self.behind = None;
            self.due_now(now);
        }
    }

    pub(super) fn confirm_deletion(&mut self, now: Instant) {
        if self.state == FileState::DeletionHeld {
            self.missed(now).is_confirmed = true;
            self.due_now(now);
        }
    }
}

impl<C: Cluster, H: Host> Rules<C, H> {
    pub(super) fn stamp(&self, path: &FilePath) -> Option<Stamp> {
        self.disk.stamp(path)
    }

    /// Looks at a file and does what follows.
    pub(super) fn look(&mut self, path: &FilePath, now: Instant) {
        let stamp = self.stamp(path);
        let timing = self.config.timing;
        let Some(file) = self.files.get_mut(path) else { return };
        if file.is_flying || !file.is_quiet(stamp, now, &timing) {
            return;
        }
        file.due = None;
        file.is_there = stamp.is_some();
        if file.record.flight.is_some() {
            return self.fly(path);
        }
        if !(self.project.looked_for.matches(path) && self.project.looked_for.is_allowed(path)) {
            file.state = FileState::Parked(crate::globs::NOT_SELECTED.to_owned());
            return;
        }
        if let Some(error) = self.damaged.get(&path.hash()) {
            file.state = FileState::Parked(error.to_string());
            return;
        }
        if file.is_unsaved && !self.save(path, now) {
            return;
        }
        match self.leave_undone(path, now) {
            Ok(true) => {}
            Ok(false) => return,
            Err(error) => return self.retry(path, error.to_string(), now),
        }
        match self.side(path) {
            Ok(side) if self.waits_for_its_turn(path, &side, stamp) => {}
            Ok(side) => self.look_against(path, &side, now),
            Err(error) => self.retry(path, error.to_string(), now),
        }
    }

    /// Whether there is nothing to be done about a file before it may propose: one that is new on our side, and one that a pull has changed. Thousands
    /// come at once, and each is read when its turn has come.
    fn waits_for_its_turn(&mut self, path: &FilePath, side: &Side, stamp: Option<Stamp>) -> bool {
        let (Some(file), true) = (self.files.get(path), stamp.is_some()) else { return false };
        let is_new = *side == Side::Absent && file.record.shown.is_empty() && file.record.intent.is_none();
        let is_pulled =
            file.seen.stamp != stamp && file.jump.as_ref().is_some_and(|jump| jump.is_touched() && jump.is_move());
        if !(is_new || is_pulled) || self.may_propose() {
            return false;
        }
        self.wait_for_turn(path);
        true
    }

    fn look_against(&mut self, path: &FilePath, side: &Side, now: Instant) {
        let timing = self.config.timing;
        let found = self.disk.look(path);
        let Some(file) = self.files.get_mut(path) else { return };
        let scanned = match found {
            Found::Absent => None,
            Found::Text(scanned) => Some(scanned),
            Found::Parked(reason) => {
                file.state = FileState::Parked(reason.to_string());
                return;
            }
            Found::Locked => return self.retry(path, "another program has locked it".to_owned(), now),
            Found::Unstable => return file.hint(None, false, now, &timing),
        };
        let local = scanned.as_ref().map(|scanned| scanned.text.as_str());
        let seen = scanned.as_ref().map(|scanned| Seen {
            stamp: Some(scanned.stamp),
            is_sure: scanned.stamp.is_old(self.clock.time()),
            digest: Some(scanned.digest),
            is_linked: scanned.is_linked,
        });
        let before = std::mem::replace(&mut file.seen, seen.unwrap_or_default());
        if before.digest != file.seen.digest {
            self.dirt.note(path);
        }
        self.note_save(path, scanned.as_ref().map(|scanned| scanned.stamp));
        let Some(file) = self.files.get_mut(path) else { return };
        if std::mem::take(&mut file.is_fresh) {
            file.abandoned = file.record.settle_intent(local);
        }
        if self.look_at_displaced(path, side, now) || self.hold_emptied(path, local, now) {
            return;
        }
        if let Some(scanned) = scanned.as_ref().filter(|_| self.folder != Folder::Same)
            && let Err(error) = self.learn_past(path, side, scanned)
        {
            return self.retry(path, error.to_string(), now);
        }
        let Ok(start) = self.start(path, side, scanned.as_ref(), now) else { return };
        if local.is_some() && !matches!(side, Side::Live { .. }) {
            self.look_for_gone(now);
        }
        let take = self.take_of(path).or_else(|| self.take_for_untouched(path, side, scanned.as_ref()?));
        let is_base = |file: &File| file.record.base().map(KnownText::text).as_deref() == local;
        let is_agreed_on = self.files.get(path).is_some_and(is_base);
        let is_moving = !is_agreed_on && !self.is_git_still();
        let (Some(file), Some(project)) = (self.files.get_mut(path), self.project.id) else { return };
        if is_moving {
            return file.due_now(now);
        }
        file.searched.looked();
        if is_agreed_on {
            file.writer.changed = Changed::default();
        }
        if start.is_none() && local.is_some_and(|local| self.commits_first(path, side, local, now)) {
            return;
        }
        let Some(file) = self.files.get_mut(path) else { return };
        if local.is_some() {
            file.there_again();
        }
        let Some(file) = self.files.get(path) else { return };
        let agreed = file.record.agreed();
        let is_agreed = agreed.is_some();
        let input = Input {
            path: path.as_str(),
            project,
            agreed: agreed.map(|(change, shown)| (change, start.as_ref().map_or(shown, std::slice::from_ref))),
            known: agreed.filter(|_| start.is_some()).map_or(&[], |(_, shown)| shown),
            local,
            origin: Origin::Saved,
            cluster: side,
            take,
            is_deletion_confirmed: file.absence.is_some_and(|absence| absence.is_confirmed),
            strategies: &self.project.strategies,
        };
        let mut step = self.host.plan(&input);
        if let Step::Propose(proposal) = step {
            match self.writing(path, &proposal.body, scanned.as_ref(), now) {
                Writing::Done => {}
                writing @ (Writing::Held(_) | Writing::Changed) => return self.hold_half(path, &writing, now),
            }
            let is_new = matches!(proposal.body, Body::CreateChange { .. });
            let moved = local.filter(|_| is_new).and_then(|text| self.moved_here(path, text));
            match moved.map_or_else(|| self.with_fields(&input, *proposal), Ok) {
                Ok(proposal) => step = Step::Propose(Box::new(proposal)),
                Err(error) => return self.retry(path, error.to_string(), now),
            }
        }
        if matches!(step, Step::Propose(_)) && self.goes_round(path, scanned.as_ref(), now) {
            return;
        }
        let is_made_again = scanned.is_none() && is_agreed && matches!(step, Step::Write { .. });
        if is_made_again && let Err(error) = self.list(now) {
            // Its change may have gone elsewhere a moment ago, and then it isn't made again here.
            return self.retry(path, error.to_string(), now);
        }
        let is_leaving = self.files.get(path).is_some_and(|file| file.moved_to.is_some());
        if is_leaving {
            self.leave(path, step, scanned, now);
        } else {
            self.follow(path, step, scanned, now);
        }
    }

    /// Whether another program changes the file back whenever it is written. It is left alone then.
    fn goes_round(&mut self, path: &FilePath, scanned: Option<&Scanned>, now: Instant) -> bool {
        let (Some(scanned), Some(file)) = (scanned, self.files.get_mut(path)) else { return false };
        let is_endless = file.rounds.is_endless(scanned.digest, now);
        if is_endless {
            tracing::warn!(path = path.as_str(), "programs undo each other in this file");
            file.state = FileState::Parked(ENDLESS.to_owned());
        }
        is_endless
    }

    /// Where git put the text there, the text that it was made from. `Err` = that can't be told now, and is looked at again.
    fn start(
        &mut self,
        path: &FilePath,
        side: &Side,
        scanned: Option<&Scanned>,
        now: Instant,
    ) -> Result<Option<Shown>, ()> {
        let (Side::Live { change, text }, Some(scanned)) = (side, scanned) else { return Ok(None) };
        self.note_rendering(path, text);
        let need = |file: &File| file.record.shown.iter().map(|shown| shown.text.revision).max().unwrap_or_default();
        let is_behind = self.files.get(path).is_some_and(|file| text.revision < need(file));
        if text.text() == scanned.text || is_behind {
            return Ok(None);
        }
        if self.is_left_by_a_crash(path, scanned) {
            // Nobody has edited it: what the cluster has goes back.
            let text = KnownText { revision: text.revision, blocks: Vec::new() };
            return Ok(Some(Shown { text, by: By::Us }));
        }
        let newest = |file: &File| file.record.base().map(KnownText::text);
        let before = self.files.get(path).and_then(newest);
        match self.pulled(path, scanned, *change, now) {
            Ok(Pulled::From(start)) => Ok(Some(start)),
            Ok(Pulled::Edit) if self.files.get(path).and_then(newest) == before => Ok(None),
            Ok(Pulled::Edit) => self.save(path, now).then_some(None).ok_or(()),
            Ok(Pulled::HalfWay(until)) => {
                if let Some(file) = self.files.get_mut(path) {
                    file.state = FileState::Syncing;
                    file.due_at(until);
                }
                Err(())
            }
            Ok(Pulled::Unknown(error)) => {
                let reason =
                    "it isn't known whether a person or git wrote this text; save the file again to make it an edit";
                self.retry(path, format!("{reason}: {error}"), now);
                Err(())
            }
            Err(error) => {
                self.retry(path, error.to_string(), now);
                Err(())
            }
        }
    }

    /// Whether a file had a text when this process wasn't there to watch it, and is empty now. A machine that loses its power while a program saves
    /// leaves such files; people who empty one can do it again.
    fn is_left_by_a_crash(&self, path: &FilePath, scanned: &Scanned) -> bool {
        let had_text = |file: &File| !file.is_watched && file.record.base().is_some_and(|base| !base.blocks.is_empty());
        scanned.text.is_empty() && self.files.get(path).is_some_and(had_text)
    }

    /// Files that differed at the first binding wait for a word; later ones are merged.
    fn take_of(&self, path: &FilePath) -> Option<Take> {
        let is_asked = !self.binding.is_bound || self.binding.asked.contains(path.as_str());
        if is_asked { self.done_wishes.take } else { Some(Take::Merge) }
    }

    pub(super) fn follow(&mut self, path: &FilePath, step: Step, scanned: Option<Scanned>, now: Instant) {
        let applied = *self.news.applied.borrow();
        let Some(file) = self.files.get_mut(path) else { return };
        let is_given_up =
            !self.binding.is_bound && self.done_wishes.take == Some(Take::Cluster) && file.record.base().is_none();
        if is_given_up && scanned.is_some() && matches!(step, Step::Write { .. } | Step::Remove) {
            // Where it can't be replaced now, the next try must not take it for a new file, and merge it.
            self.binding.asked.insert(path.as_str().to_owned());
        }
        match step {
            Step::Settled => self.settled(path),
            Step::Learn { change, text } => {
                file.record.learn(change, text, file.is_watched);
                self.binding.asked.remove(path.as_str());
                if self.save(path, now) {
                    self.settled(path);
                }
            }
            Step::Propose(mut proposal) => {
                self.fold_pulls(path, &mut proposal);
                self.launch(path, *proposal, None, now);
            }
            Step::Write { change, seen, text } => self.write(path, change, seen, text, scanned, now),
            Step::Remove => match scanned {
                Some(scanned) => self.remove(path, &scanned, now),
                None => file.due_now(now),
            },
            Step::Forget => self.forget(path, now),
            Step::AwaitDeletion => self.await_deletion(path, now),
            Step::NeedsTake => {
                file.state = FileState::NeedsTake;
                if self.binding.asked.insert(path.as_str().to_owned()) && self.binding.is_bound {
                    self.remember_binding();
                }
            }
            Step::Behind { need } if applied < need => file.wait_for(need, applied, now),
            // The document is unknown here although everything up to the base is applied: another history, or a lost one.
            Step::Behind { .. } => self.retry(path, "the cluster has no record of this file".to_owned(), now),
        }
    }

    pub(super) fn settled(&mut self, path: &FilePath) {
        if let Some(file) = self.files.get_mut(path) {
            file.state = FileState::Synced;
            file.agreed_digest = file.seen.digest;
            file.is_watched = true;
            file.jump = None;
            (file.writer.changed, file.writer.saved) = (Changed::default(), None);
            file.retries = 0;
        }
    }

    /// Something failed: the file says why, and is looked at again after a pause.
    pub(super) fn retry(&mut self, path: &FilePath, reason: String, now: Instant) {
        let base = self.config.timing.retry;
        let Some(file) = self.files.get_mut(path) else { return };
        if file.retries == 0 {
            tracing::warn!(path = path.as_str(), reason, "file is not in sync; retrying");
        }
        file.due = Some(now + base * 2_u32.pow(file.retries.min(RETRY_DOUBLINGS_MAX)));
        file.retries = file.retries.saturating_add(1);
        file.state = FileState::Unsynced(reason);
    }

    /// Stores what is remembered of a file. Where that fails it is tried again before anything else is done with the file.
    pub(super) fn save(&mut self, path: &FilePath, now: Instant) -> bool {
        let Some(file) = self.files.get_mut(path) else { return false };
        match self.memory.save(path, &self.forgotten.storable(path, &file.record)) {
            Ok(()) => {
                file.is_unsaved = false;
                true
            }
            Err(error) => {
                file.is_unsaved = true;
                self.retry(path, format!("cannot store the sync state: {error}"), now);
                false
            }
        }
    }
}
