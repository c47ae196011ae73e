//! Routes events to the parts and files that they concern, and runs whatever is due.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::components::Components;
use super::confirmation::Confirmation;
use super::env::Env;
use super::file::File;
use super::files::{Files, Tag};
use super::forget::Forgetting;
use super::gate::{self, Folder, Gate};
use super::git_observer::GitObserver;
use super::host::{Clock as _, Disk as _, Host, Parts};
use super::outbox::{Purpose, Request, Response};
use super::pass::Pass;
use super::remote::Remote;
use super::replaced::Replaced;
use super::response::Completion;
use super::scanner::Scanner;
use super::state::State;
use super::wait::RECHECK;
use crate::base::{Binding, StateStore as _, StoreError};
use crate::beneath::Place;
use crate::cluster::{Cluster, ClusterError};
use crate::config::Config;
use crate::control::ControlRequests;
use crate::error::Error;
use crate::git::{Branch, Repository as _};
use crate::path::FilePath;
use crate::status::{CheckoutStatus, FileState, FileStatus};
use crate::watch::Hint;

/// Passes run for this long before events are handled again.
const TIME_SLICE: Duration = Duration::from_millis(50);

/// The input of a [`Syncer`].
pub enum Event {
    /// Something on disk may have changed.
    Hint(Hint),
    /// A revision was applied locally.
    Applied,
    /// A request has ended.
    Response(Box<Response>),
    /// The user has requested something.
    Control(ControlRequests),
}

/// The live sync of one checkout.
pub struct Syncer<C, H: Host> {
    shared: Components<C, H>,
    files: Files,
    confirmation: Confirmation,
    forgetting: Forgetting,
    control: ControlRequests,
    /// Every file has had a pass.
    is_ready: bool,
}

impl<C: Cluster, H: Host> Syncer<C, H> {
    /// Loads the checkout state.
    pub fn open(config: Config, cluster: Arc<C>, parts: Parts<H>, control: ControlRequests) -> Result<Self, Error> {
        let Parts { host, disk, store, mut git, clock } = parts;
        let in_store = |source| Error::Store { root: config.root.clone(), source };
        let in_root = |source| Error::Root { root: config.root.clone(), source };
        let head = git.as_mut().map(|git| git.head().clone()).unwrap_or_default();
        let project = config.terms.first_name.as_ref().unwrap_or(&config.project);
        let binding = store.binding(project).map_err(in_store)?.unwrap_or_else(|| Binding {
            lineage: config.lineage.clone(),
            project: project.clone(),
            branch: if let Branch::On(branch) = head.branch { Some(branch) } else { None },
            head: head.commit,
            is_bound: false,
            asked: BTreeSet::new(),
        });
        let (loaded, identity) = (store.load().map_err(in_store)?, disk.identity().map_err(in_root)?);
        let mut files = Files::new(disk.ignores_case().map_err(in_root)?);
        let gate = Gate::new(if store.folder().is_some_and(|known| known != identity) {
            Folder::Replaced
        } else {
            Folder::Same
        });
        let now = clock.now();
        for (path, record) in loaded.records {
            if host.only().is_none_or(|only| only.contains(path.as_str())) {
                files.add(&path, now);
                files.update(&path, |file| file.record = record);
            }
        }
        let (state, remote) = (State::new(store, binding, loaded.damaged), Remote::new(cluster.applied()));
        let (scanner, replaced) =
            (Scanner::new(control.rescans, now), Replaced::open(&disk, &files, now, &config.timing));
        let env = Env { config, cluster, host, disk, git, clock };
        let (observer, outbox, deletions, task_moves, modified, confirmation, forgetting) = Default::default();
        let shared = Components {
            env,
            state,
            gate,
            scanner,
            observer,
            remote,
            outbox,
            replaced,
            deletions,
            task_moves,
            modified,
        };
        Ok(Self { shared, files, confirmation, forgetting, control, is_ready: false })
    }

    /// The checkout's folder.
    pub fn disk(&mut self) -> &mut H::Disk {
        &mut self.shared.env.disk
    }

    /// The commands to propose now.
    pub fn take_outbox(&mut self) -> Vec<Request> {
        self.shared.outbox.take_requests()
    }

    /// Records an event. The next [`Syncer::step`] acts on it.
    pub fn apply(&mut self, event: Event, now: Instant) {
        match event {
            Event::Hint(hint) => self.on_hint(hint, now),
            Event::Applied => self.shared.remote.on_applied(),
            Event::Response(response) => self.on_response(*response, now),
            Event::Control(control) => self.on_control(control, now),
        }
    }

    /// Runs everything that is due.
    pub fn step(&mut self, now: Instant) -> Result<(), Error> {
        let root = self.shared.env.config.root.clone();
        if self.shared.env.disk.place() == Place::Other {
            return Err(Error::Replaced { root });
        }
        if self.observe(now).map_err(|source| Error::Store { root: root.clone(), source })? {
            self.sync(now).map_err(|source| Error::Cluster { root, source })?;
        }
        Ok(())
    }

    /// When to call [`Syncer::step`] if no event arrives.
    pub fn next_due(&self) -> Instant {
        let Components { env, gate, scanner, observer, remote, replaced, task_moves, modified, .. } = &self.shared;
        let now = env.clock.now();
        if gate.is_closed() {
            return now + RECHECK;
        }
        let modified = (modified.is_due() && env.git.is_some()).then_some(now);
        let timers = [
            self.files.next_due(),
            self.confirmation.due(),
            self.forgetting.due(),
            replaced.due(),
            remote.list_due(),
            task_moves.due(),
            modified,
        ];
        let earliest = timers.into_iter().flatten().fold(scanner.due(now), Instant::min);
        observer.busy_until().unwrap_or(if remote.project().id.is_some() { earliest } else { now + RECHECK })
    }

    /// Whether anything waits for the next [`Event::Applied`].
    pub fn awaits_revision(&self) -> bool {
        let Components { remote, outbox, task_moves, .. } = &self.shared;
        outbox.awaits_revision(remote.polled())
            || task_moves.awaits_revision(remote.polled())
            || self.files.is_any_behind()
    }

    /// The state of the checkout and its files.
    pub fn status(&mut self) -> CheckoutStatus {
        let Components { env, gate, scanner, remote, outbox, replaced, deletions, modified, .. } = &self.shared;
        self.files.date_statuses(env.clock.time());
        let mut replaced = replaced.by_path();
        let files = self.files.iter().filter_map(|file| {
            let (names, needs_attention) = replaced.remove(&file.path).unwrap_or_default();
            let held_for = deletions.reason(&file.path).filter(|_| *file.progress.status() == FileState::DeletionHeld);
            let kept = names.iter().map(|name| env.disk.keep().join(name)).collect();
            (file.is_listed() || needs_attention).then(|| FileStatus { held_for, kept, ..file.status() })
        });
        let mut status = CheckoutStatus {
            root: env.config.root.clone(),
            project: env.config.project.clone(),
            is_ready: self.is_ready,
            notes: scanner.notes().into_iter().chain(self.confirmation.note(&self.files)).collect(),
            offline: outbox.offline().cloned(),
            dirtied: modified.paths(),
            rescans: scanner.rescans().done,
            asked: scanner.rescans().requested,
            files: files.collect(),
            ..CheckoutStatus::default()
        };
        gate.report(&mut status);
        remote.report(&env.config, &mut status);
        self.forgetting.report(&mut status);
        status
    }

    /// Follows the folder and its repository, and returns whether files may be read.
    fn observe(&mut self, now: Instant) -> Result<bool, StoreError> {
        let Components { env, state, gate, scanner, observer, remote, outbox, deletions, .. } = &mut self.shared;
        if !env.host.is_same_repository(env.git.as_ref()) {
            tracing::info!(root = %env.config.root.display(), "the repository was replaced");
            (env.git, *observer) = (env.host.open_repository(), GitObserver::default());
            scanner.read_all(now);
        }
        if let Some(branch) = env.git.as_mut().and_then(|git| gate::new_branch(git, &state.binding)) {
            tracing::info!(root = %env.config.root.display(), branch, "the checkout is bound to a branch");
            state.binding.branch = Some(branch);
            state.save_binding();
        }
        if gate.update(env, &state.binding) {
            scanner.read_all(now);
            remote.relist();
        }
        if gate.is_closed() {
            return Ok(false);
        }
        if gate.folder == Folder::Replaced {
            // Against the old versions, every line that the new folder lacks would be a deletion.
            tracing::info!(root = %env.config.root.display(), "the checkout's folder was replaced: merging its files again");
            for path in self.files.paths(|_| true) {
                let old = self.files.lend(&path, |file, _| std::mem::replace(file, File::new(path.clone(), now)));
                if let Some(flight) = old.and_then(|old| old.record.flight) {
                    outbox.send(Purpose::ReplacedFolder(path.clone()), Some(flight.request), flight.body);
                }
                state.store.remove(&path)?;
            }
            (gate.folder, state.binding.head) =
                (Folder::Resyncing, env.git.as_mut().and_then(|git| git.head().commit.clone()));
        }
        if observer.poll(env, &state.binding, &mut self.files, now) {
            deletions.on_git_commands();
            scanner.scan_all(now);
        }
        Ok(observer.busy_until().is_none())
    }

    fn sync(&mut self, now: Instant) -> Result<(), ClusterError> {
        let (Components { env, gate, scanner, remote, outbox, replaced, task_moves, .. }, files) =
            (&mut self.shared, &mut self.files);
        if remote.poll(&*env.cluster, files, now)? {
            outbox.wake(files, now);
        }
        if remote.list(env, files, now)? {
            scanner.read_all(now);
        }
        let Some(project) = remote.project().id else { return Ok(()) };
        match scanner.run(env, remote.project(), files, now) {
            Ok(temporaries) => replaced.add_temporaries(&env.disk, files, &temporaries, now),
            Err(error) => gate.close(format!("the folder can't be read: {error}")),
        }
        replaced.poll(&env.disk, files, now);
        if let Some(body) = self.confirmation.command(files, &env.config.project, remote.applied(), now) {
            outbox.send(Purpose::Point, None, body);
        }
        if let Some(body) = task_moves.command(&*env.cluster, remote.applied(), now)? {
            outbox.send(Purpose::TaskMoves, None, body);
        }
        let (until, timing) = (env.clock.now() + TIME_SLICE, env.config.timing);
        let mut due = files.tagged_paths(..=Tag::Due(now)).into_iter();
        while self.shared.env.clock.now() < until
            && let Some(path) = due.next()
        {
            files.lend(&path, |file, others| {
                file.progress.unschedule();
                file.is_original |= !self.shared.state.binding.is_bound;
                let result =
                    Pass { shared: &mut self.shared, file, others, project, take: self.control.take, now }.run();
                file.advance(result, now, &timing);
            });
        }
        if due.len() == 0 && self.shared.remote.list_due().is_none() {
            self.shared.scanner.finish_rescan();
        }
        self.after_passes(now);
        Ok(())
    }

    fn after_passes(&mut self, now: Instant) {
        let (Components { env, state, gate, observer, remote, outbox, replaced, modified, .. }, files) =
            (&mut self.shared, &mut self.files);
        if outbox.offline().is_none() && outbox.has_room(files, remote.polled()) {
            outbox.wake(files, now);
        }
        if let (Some(git), Some(traces)) = (&mut env.git, observer.traces()) {
            // Until every pulled file is synced, a restart must see the move of HEAD again.
            if traces.commit != state.binding.head && !files.has(Tag::Pulled) {
                state.binding.head.clone_from(&traces.commit);
                state.save_binding();
            }
            modified.check_next(git, traces, files);
        }
        self.forgetting.run(env, state, files, replaced, remote.checked(), now);
        if !self.is_ready && !files.has(Tag::Unread) {
            (self.is_ready, state.binding.is_bound, gate.folder) = (true, true, Folder::Same);
            state.save_binding();
            if let Err(error) = env.disk.identity().and_then(|identity| state.store.remember_folder(&identity)) {
                tracing::warn!(%error, "cannot store the folder's identity; after a restart it may be treated as replaced");
            }
        }
    }

    fn on_hint(&mut self, hint: Hint, now: Instant) {
        let Components { env, scanner, observer, remote, replaced, .. } = &mut self.shared;
        let is_in_git =
            |path: &Path| env.git.as_ref().zip(path.parent()).is_some_and(|(git, folder)| git.is_folder(folder));
        let is_closed = matches!(hint, Hint::Settled(_));
        match hint {
            Hint::Rescan => {
                scanner.scan_all(now);
                remote.relist();
                observer.on_lost_events();
            }
            Hint::Locked(place) | Hint::Unlocked(place) if !is_in_git(&place) => {}
            Hint::Locked(_) => observer.on_lock(),
            Hint::Unlocked(_) => observer.on_unlock(env.git.as_mut()),
            Hint::Folder(place) => {
                self.on_folder_event(&place);
                // The folder may be, or have been, in the place of a file.
                if let Some(path) = self.path_of(&place).filter(|path| self.files.get(path).is_some()) {
                    self.on_file_event(&path, false, now);
                }
            }
            Hint::Settled(place) | Hint::Touched(place) => {
                if let Ok(name) = place.strip_prefix(env.disk.keep()) {
                    replaced.on_event(&name.to_string_lossy(), is_closed, now);
                } else if !is_in_git(&place)
                    && let Some(path) = self.path_of(&place)
                {
                    self.on_file_event(&path, is_closed, now);
                }
            }
        }
    }

    fn path_of(&self, place: &Path) -> Option<FilePath> {
        let path = FilePath::parse(place.strip_prefix(&self.shared.env.config.root).ok()?.to_str()?).ok()?;
        Some(self.files.known_as(&path))
    }

    fn on_folder_event(&mut self, place: &Path) {
        let Components { env, scanner, remote, .. } = &mut self.shared;
        env.disk.forget(place);
        let folder = place.strip_prefix(&env.config.root).ok().and_then(Path::to_str);
        if let Some(folder) = folder.filter(|folder| remote.project().disk_globs.is_folder(folder)) {
            scanner.scan_below(folder);
        }
    }

    fn on_file_event(&mut self, path: &FilePath, is_closed: bool, now: Instant) {
        let Components { env, observer, remote, .. } = &self.shared;
        if self.files.get(path).is_some() || remote.project().globs.is_file(path) {
            let stamp = env.disk.stamp(path);
            self.files.add(path, now);
            return self.files.update(path, |file| {
                file.unsynced.changed_by.on_event(stamp, observer.is_lock_free());
                file.on_event(stamp, is_closed, now, &env.config.timing);
            });
        }
        // A folder that is moved, or replaced by a link, raises no events for its files.
        let place = env.config.root.join(path.as_str());
        if env.disk.is_watched(&place) || !self.files.below(path.as_str()).is_empty() || env.disk.is_folder(path) {
            self.on_folder_event(&place);
        }
    }

    fn on_response(&mut self, Response { purpose, result }: Response, now: Instant) {
        let (shared, files) = (&mut self.shared, &mut self.files);
        let (result, timing) = (shared.outbox.on_response(result, shared.env.clock.time()), shared.env.config.timing);
        let is_answered = result.is_ok();
        match purpose {
            Purpose::OpenSession => shared.outbox.on_session(result, files, now, &timing),
            Purpose::File(path) => {
                files.lend(&path, |file, others| {
                    file.progress.resume();
                    let wait = Completion { shared, file, others, now }.run(result);
                    file.advance(Err(wait), now, &timing);
                });
            }
            Purpose::Point => {
                for path in self.confirmation.on_response(result, files, now + timing.retry) {
                    shared.deletions.confirm(&path);
                    files.schedule(&path, now);
                }
            }
            Purpose::TaskMoves => shared.task_moves.on_response(&result, now + timing.retry),
            Purpose::ReplacedFolder(path) => tracing::info!(%path, ?result, "the last edit of the old folder"),
        }
        if is_answered {
            shared.outbox.wake(files, now);
        }
    }

    fn on_control(&mut self, new: ControlRequests, now: Instant) {
        let old = std::mem::replace(&mut self.control, new);
        if (new.rescans, new.is_paused, new.take) != (old.rescans, old.is_paused, old.take) {
            self.shared.scanner.rescan(new.rescans, now);
            self.shared.remote.refusals.retry_all(&mut self.files, now);
            self.shared.remote.relist();
        }
        if new.confirmed_deletions != old.confirmed_deletions {
            self.confirmation.start(&self.files, now);
        }
    }
}
