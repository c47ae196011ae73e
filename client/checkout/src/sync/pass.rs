//! One attempt to sync one file: capture its text, collect candidates, reconcile, and carry out the step.
//! `Ok` means that the file is in sync, and any stage may end the pass with a [`Wait`].

use tokio::time::Instant;
use zyflow_machine::Level;
use zyflow_machine::command::{BlockOp, Body, EditMode};
use zyflow_machine::id::RecordId;

use super::capture::may_be_partial;
use super::components::Components;
use super::file::File;
use super::files::{Files, Tag};
use super::gate::Folder;
use super::git_activity::ChangedBy;
use super::git_origin::{self, Candidates};
use super::host::{Clock as _, Disk as _, Host};
use super::wait::Wait;
use super::{file_moves, rejoin, revert_loop, twins, write_back, write_policy};
use crate::base::{Flight, Intent};
use crate::cluster::Cluster;
use crate::fields::{Runtime, complete};
use crate::globs::NOT_SELECTED;
use crate::path::FilePath;
use crate::reconcile::{By, FromGit, Input, Origin, Proposal, Side, Step, Take};
use crate::scan::{Found, Scanned, Stamp};
use crate::status::FileState;

pub(super) struct Pass<'a, C, H: Host> {
    pub(super) shared: &'a mut Components<C, H>,
    pub(super) file: &'a mut File,
    pub(super) others: &'a mut Files,
    pub(super) project: RecordId,
    /// The user's choice for files that differ on the first sync.
    pub(super) take: Option<Take>,
    pub(super) now: Instant,
}

impl<C: Cluster, H: Host> Pass<'_, C, H> {
    pub(super) fn run(mut self) -> Result<(), Wait> {
        let side = &self.prepare()?;
        let scanned = self.read()?;
        let (scanned, timing) = (scanned.as_ref(), self.shared.env.config.timing);
        let local = scanned.map(|scanned| scanned.text.as_str());
        for name in self.shared.replaced.unmerged(&self.file.path) {
            self.merge_replaced(name, side)?;
        }
        let is_emptied = local == Some("") && self.file.record.base().is_some_and(|base| !base.blocks.is_empty());
        self.file.capture.hold_if_emptied(is_emptied, self.now, &timing)?;

        let take = self.first_sync_choice(side, scanned);
        let is_left_by_crash = is_emptied && !self.file.is_watched;
        let from_git = self.collect_candidates(side, scanned.filter(|_| !is_left_by_crash))?;
        let origin =
            from_git.as_ref().map_or(if is_left_by_crash { Origin::Found } else { Origin::Saved }, Origin::Git);
        if let (Origin::Saved, Some(local)) = (origin, local) {
            self.merge_unread_commit(side, local)?;
        }
        let step = self.reconcile(side, local, origin, take);
        let step = self.follow_move(step, scanned.is_some())?;
        self.carry_out(step, scanned)
    }

    /// Checks everything that needs no read, and returns the cluster's side.
    fn prepare(&mut self) -> Result<Side, Wait> {
        let (Components { env, state, remote, outbox, .. }, file) = (&mut *self.shared, &mut *self.file);
        let stamp = env.disk.stamp(&file.path);
        file.capture.debounce(stamp, self.now, &env.config.timing)?;
        file.is_present = stamp.is_some();
        outbox.send_stored(file)?;
        let globs = &remote.project().disk_globs;
        if !(globs.matches(&file.path) && globs.is_allowed(&file.path)) {
            return Err(Wait::parked(NOT_SELECTED));
        }
        state.check(file)?;
        if rejoin::after_restore(&*env.cluster, &mut file.record)? {
            state.save(file)?;
        }
        let side = remote.side(&*env.cluster, file)?;
        if arrives_in_bulk(file, &side, stamp) && !outbox.has_room(self.others, remote.polled()) {
            return Err(outbox.enqueue(&env.config.root, &file.path));
        }
        Ok(side)
    }

    fn read(&mut self) -> Result<Option<Scanned>, Wait> {
        let (Components { env, observer, replaced, deletions, modified, .. }, file) =
            (&mut *self.shared, &mut *self.file);
        let scanned = match env.disk.look(&file.path) {
            Found::Absent => None,
            Found::Text(scanned) => Some(scanned),
            Found::Parked(reason) => return Err(Wait::parked(&reason)),
            Found::Locked => return Err(Wait::Retry("another program has locked it".to_owned())),
            Found::Unstable => {
                return Err(Wait::Until(file.capture.on_event(None, false, self.now, &env.config.timing)));
            }
        };
        let previous = file.capture.record_read(scanned.as_ref(), env.clock.time());
        if previous.unwrap_or_default().digest != file.capture.last().digest {
            modified.on_change(&file.path);
        }
        observer.on_read(file, &env.clock);
        if scanned.is_some() {
            deletions.cancel(&file.path);
        }
        if let Some(unwritten) = file.record.settle_intent(scanned.as_ref().map(|scanned| scanned.text.as_str())) {
            replaced.ignore_text(&file.path, unwritten);
        }
        Ok(scanned)
    }

    /// Files that differed when the folder was bound wait for the user's choice. Later ones are merged.
    fn first_sync_choice(&mut self, side: &Side, scanned: Option<&Scanned>) -> Option<Take> {
        let Components { env, state, .. } = self.shared;
        if state.binding.is_bound && !state.binding.asked.contains(self.file.path.as_str()) {
            return Some(Take::Merge);
        }
        self.take.or_else(|| rejoin::take_for_committed(&*env.cluster, env.git.as_mut()?, self.file, side, scanned?))
    }

    /// Adds to the file's versions, and returns the candidates that never were on disk.
    fn collect_candidates(&mut self, side: &Side, scanned: Option<&Scanned>) -> Result<Option<FromGit>, Wait> {
        let (Components { env, state, gate, observer, .. }, file) = (&mut *self.shared, &mut *self.file);
        let mut candidates = Candidates::default();
        if let (Some(scanned), Side::Live { text, .. }) = (scanned, side) {
            if gate.folder != Folder::Same {
                rejoin::in_replaced_folder(&*env.cluster, file, side, &scanned.text)?;
            }
            if env.git.is_some() {
                file.history.observe(text);
            }
            candidates = git_origin::candidates(
                env,
                observer,
                file,
                &self.others.batch(Tag::TouchedByGit),
                side,
                scanned,
                self.now,
            )?;
        }
        let is_newest = |file: &File| match (file.record.base(), scanned) {
            (Some(base), Some(scanned)) => base.is(&scanned.text),
            (base, scanned) => base.is_none() && scanned.is_none(),
        };
        // If git has run since the last poll, it may have written this text, and its answers may be inconsistent.
        if env.git.is_some()
            && !is_newest(file)
            && (gate.obstacle(env, &state.binding).is_some()
                || env.git.as_mut().is_some_and(|git| !observer.is_current(git, &state.binding)))
        {
            return Err(Wait::Until(self.now));
        }
        file.history.release_texts();
        if let Some((change, version)) = file.record.change.zip(candidates.version) {
            file.learn(change, version);
            state.save(file)?;
        }
        if is_newest(file) {
            file.unsynced.changed_by = ChangedBy::Unknown;
        }
        Ok(candidates.from_git)
    }

    fn reconcile(&self, cluster: &Side, local: Option<&str>, origin: Origin<'_>, take: Option<Take>) -> Step {
        self.shared.env.host.reconcile(&Input {
            path: self.file.path.as_str(),
            project: self.project,
            agreed: self.file.record.agreed(),
            local,
            origin,
            cluster,
            take,
            is_deletion_confirmed: self.shared.deletions.is_confirmed(&self.file.path),
            strategies: &self.shared.remote.project().strategies,
        })
    }

    /// Proposes a late write to a replaced file.
    fn merge_replaced(&mut self, name: String, side: &Side) -> Result<(), Wait> {
        let Some((scanned, previous)) = self.shared.replaced.read(&self.shared.env.disk, &name, self.now) else {
            return Ok(());
        };
        if matches!(side, Side::Live { text, .. } if text.revision < self.file.needed_revision()) {
            return Err(self.shared.remote.after(self.file.needed_revision(), self.now));
        }
        let step = self.reconcile(side, Some(&scanned.text), Origin::Displaced(previous.as_ref()), None);
        let Components { env, replaced, .. } = self.shared;
        let Step::Propose(proposal) = step else {
            replaced.mark_merged(&env.disk, &name, scanned.digest);
            return Ok(());
        };
        if may_be_partial(&proposal.body, &scanned)
            && let Some(until) = replaced.busy_until(&env.disk, &name, scanned.stamp, self.now)
        {
            self.file.progress.schedule(until);
            Ok(())
        } else if previous.is_none() && removes_anything(&proposal.body) {
            replaced.mark_unmergeable(&name, "it is from an earlier run, and lacks newer text");
            Ok(())
        } else {
            self.propose(*proposal, Some(name))
        }
    }

    fn merge_unread_commit(&mut self, side: &Side, local: &str) -> Result<(), Wait> {
        let unread =
            |git| git_origin::unread_commit(git, self.file, &self.others.batch(Tag::TouchedByGit), side, local);
        let Some(committed) = self.shared.env.git.as_mut().and_then(unread) else { return Ok(()) };
        let step = self.reconcile(side, Some(&committed), Origin::Saved, Some(Take::Merge));
        if let Step::Write { change, seen: Some(text), .. } | Step::Learn { change, text } = step {
            self.file.record.add_version(change, text, By::Writer);
            return Err(Wait::Until(self.now));
        }
        if let Step::Propose(proposal) = step { self.propose(*proposal, None) } else { Ok(()) }
    }

    /// If the change has moved to another path, the file's edits still go to it, and then the file is removed.
    fn follow_move(&mut self, step: Step, exists: bool) -> Result<Step, Wait> {
        let (Components { env, remote, .. }, file, others) = (&mut *self.shared, &mut *self.file, &*self.others);
        if let (Step::Write { .. }, false, Some((change, _)), None) =
            (&step, exists, file.record.agreed(), &file.moved_to)
        {
            // The list of paths may be too old to recreate a file by.
            let is_other = |path: &str| FilePath::parse(path).is_ok_and(|path| others.known_as(&path) != file.path);
            let mut paths = env.cluster.paths(self.project)?.into_iter();
            file.moved_to = paths
                .find(|(path, id, is_deleted)| *id == change && !is_deleted && is_other(path))
                .map(|(path, ..)| path);
            remote.relist();
        }
        let Some(new_path) = &file.moved_to else { return Ok(step) };
        if others.named(new_path).is_some_and(|new| new.record.flight.is_some()) {
            // The new path takes over this record when its response arrives.
            Err(Wait::Until(self.now + env.config.timing.retry))
        } else if matches!(step, Step::Propose(_) | Step::NeedsTake | Step::Behind { .. }) {
            Ok(step)
        } else if !exists
            && others.has(Tag::New)
            && !file.progress.is_backed_off()
            && !file_moves::has_followed(file, others)
        {
            Err(Wait::Retry(format!(
                "it was moved to `{new_path}`; waiting for the new files, in case it was moved here too"
            )))
        } else {
            Ok(Step::Remove)
        }
    }

    fn carry_out(&mut self, step: Step, scanned: Option<&Scanned>) -> Result<(), Wait> {
        let (Components { env, state, observer, remote, deletions, .. }, now) = (&mut *self.shared, self.now);
        match (step, scanned) {
            (Step::Settled, _) => Ok(()),
            (Step::Learn { change, text }, _) => {
                self.file.learn(change, text);
                state.save_synced(self.file)
            }
            (Step::Propose(proposal), Some(scanned)) => self.propose_save(*proposal, scanned),
            (Step::Propose(deletion), None) => self.propose(*deletion, None),
            (Step::Write { change, seen, text }, _) => {
                self.check_write(scanned)?;
                if let Some(seen) = seen {
                    self.file.learn(change, seen);
                }
                write_back::write(self.shared, self.file, scanned, Intent { change, text }, now)
            }
            (Step::Remove, Some(scanned)) => {
                self.check_write(Some(scanned))?;
                write_back::remove(self.shared, self.file, scanned, now)
            }
            (Step::Remove | Step::Forget, _) => {
                deletions.cancel(&self.file.path);
                state.remove(self.file)
            }
            (Step::AwaitDeletion, _) => {
                Err(deletions.decide(env, self.file, self.others, |path| observer.last_seen(path, &state.binding), now))
            }
            (Step::NeedsTake, _) => {
                if state.binding.asked.insert(self.file.path.to_string()) && state.binding.is_bound {
                    state.save_binding();
                }
                Err(Wait::Event(FileState::NeedsTake))
            }
            (Step::Behind { need }, _) if remote.applied() < need => Err(Wait::Revision(need)),
            (Step::Behind { .. }, _) => Err(Wait::Retry("the cluster has no record of this file".to_owned())),
        }
    }

    fn check_write(&mut self, scanned: Option<&Scanned>) -> Result<(), Wait> {
        let Components { env, state, scanner, .. } = self.shared;
        if !state.binding.is_bound
            && self.take == Some(Take::Cluster)
            && scanned.is_some()
            && self.file.record.base().is_none()
        {
            // If the write has to wait, a later pass must not merge this file as a new one.
            state.binding.asked.insert(self.file.path.to_string());
        }
        let is_rescan = scanner.rescans().requested != scanner.rescans().done;
        write_policy::check(env, self.file, scanned, &self.others.batch(Tag::Missing), is_rescan)
    }

    /// Proposes the file's own text, unless it is partial, a duplicate or part of a loop.
    fn propose_save(&mut self, mut proposal: Proposal, scanned: &Scanned) -> Result<(), Wait> {
        let (Components { env, scanner, remote, task_moves, .. }, file) = (&mut *self.shared, &mut *self.file);
        let (timing, now) = (&env.config.timing, self.now);
        if may_be_partial(&proposal.body, scanned) {
            file.capture.await_close(&env.disk, &file.path, scanned.stamp, now, timing)?;
        }
        if let Body::CreateChange { .. } = proposal.body {
            scanner.find_missing(&env.disk, self.others, now);
            if let Some(reason) = twins::reason(&file.path, &scanned.text, self.others, remote) {
                // A recent copy may be the first half of a move.
                let (is_old, status) = (file.capture.last().is_stamp_reliable, FileState::Parked(reason));
                return Err(if is_old { Wait::Event(status) } else { Wait::Hold(now + timing.poll, status) });
            }
            proposal =
                file_moves::command(&env.disk, self.others, &file.path, &scanned.text).map_or(proposal, Proposal::from);
        } else if env.cluster.level() >= Level(5) {
            task_moves.revive_pasted(&mut proposal.body, file, self.others, now, timing)?;
        }
        if file.revert_loop.is_endless(scanned.digest, now) {
            tracing::warn!(path = file.path.as_str(), "programs undo each other in this file");
            return Err(Wait::parked(revert_loop::REASON));
        }
        self.propose(proposal, None)
    }

    /// Stores a command and sends it. After a crash it is resent under the same id.
    fn propose(&mut self, mut proposal: Proposal, displaced: Option<String>) -> Result<(), Wait> {
        let (Components { env, state, remote, outbox, .. }, file) = (&mut *self.shared, &mut *self.file);
        let digest = file.capture.last().digest;
        if let Some(reason) = remote.refusals.reason(&file.path, digest) {
            return Err(Wait::Event(FileState::Unsynced(reason)));
        }
        let mut runtime = Runtime {
            policy: remote.project().policy.clone(),
            convention: env.config.convention.clone(),
            ..Runtime::default()
        };
        if let (Body::Edit { change, mode, .. }, Some(_)) = (&mut proposal.body, &proposal.text) {
            runtime.tasks = env.cluster.tasks(*change)?;
            // After a pull or a restore, many checkouts propose the same edit. Only the first may succeed.
            let is_pulled = file.unsynced.git.as_ref().is_some_and(|git| git.old_head().is_some());
            if displaced.is_none() && (is_pulled || rejoin::is_at_backup(&*env.cluster, file)) {
                *mode = EditMode::Strict;
            }
        }
        let request =
            outbox.next_id(self.others, remote.polled()).ok_or_else(|| outbox.enqueue(&env.config.root, &file.path))?;
        let Proposal { body, text, ids, .. } = complete(proposal, file.path.as_str(), &runtime);
        let body = state.redact_command(body.at_level(env.cluster.level()));
        tracing::debug!(path = file.path.as_str(), seq = request.seq, "edit is proposed");
        remote.refusals.proposed(&file.path, digest);
        file.record.flight = Some(Flight { request, body, text, ids, displaced });
        state.save(file).inspect_err(|_| file.record.flight = None)?;
        outbox.send_stored(file)
    }
}

/// New and pulled files come in thousands, so each is read only when it may send its command.
fn arrives_in_bulk(file: &File, side: &Side, stamp: Option<Stamp>) -> bool {
    let is_new = *side == Side::Absent && file.record.base().is_none() && file.record.intent.is_none();
    let is_pulled = file.unsynced.git.as_ref().is_some_and(|git| git.is_touched && git.old_head().is_some());
    stamp.is_some() && (is_new || (is_pulled && stamp != file.capture.last().stamp))
}

fn removes_anything(body: &Body) -> bool {
    let removes =
        |op: &BlockOp| matches!(op, BlockOp::Delete { .. } | BlockOp::SetText { .. } | BlockOp::SetMark { .. });
    matches!(body, Body::Edit { ops, .. } if ops.iter().any(removes))
}
