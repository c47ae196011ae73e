//! The rules of one checkout: what follows when a file was saved, the cluster has applied something, git was at work or an answer came.
//!
//! ```text
//!   Event ─▶ apply: marks what is due ─▶ step: looks at what is due ─┬─▶ the machine (`host`): files, what is remembered, questions to git
//!                                                                    └─▶ the outbox: commands, whose answers are events
//! ```
//! Nothing here waits, starts anything or knows the time by itself. So the engine runs these rules on a real folder, and the model runs the very
//! same in memory, through crashes between any two actions, answers that come late or never, and whatever people, editors and git do to a file.
//!
//! About texts nothing is decided here: [`crate::plan`] does that.

mod brought;
mod committed;
mod dirt;
mod file;
mod files;
pub(crate) mod flight;
mod forget;
mod gate;
mod gone;
mod half;
mod head;
mod hidden;
pub(crate) mod host;
mod keep;
mod letter_case;
#[cfg(any(test, feature = "simulation"))]
#[cfg_attr(not(test), expect(dead_code, reason = "a simulation needs less of it than the tests here"))]
#[expect(
    clippy::unwrap_used,
    clippy::wildcard_enum_match_arm,
    clippy::needless_pass_by_value,
    reason = "a test says what it means in the shortest way"
)]
pub(crate) mod model;
mod moves;
mod other_folder;
mod put;
mod refusals;
mod rest;
mod rounds;
mod runtime;
mod searched;
mod sides;
mod taken;
mod undone;
mod untouched;
mod walks;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use self::dirt::Dirt;
use self::file::File;
use self::files::{Files, Mark};
use self::flight::{Flights, Landed, Sent, Session};
use self::forget::Forgotten;
use self::gate::Gate;
use self::gone::Confirmed;
use self::head::{Head, Lock};
use self::host::{Clock as _, Disk as _, Host, Memory as _, Repository as _};
use self::keep::KeptFile;
use self::other_folder::Folder;
pub(crate) use self::rest::Rest;
use self::sides::{News, Project, Sides};
use self::taken::Taken;
use self::walks::Walks;
use crate::base::{Binding, StoreError};
use crate::beneath::Place;
use crate::cluster::Cluster;
use crate::config::Config;
use crate::error::Error;
use crate::git::Branch;
use crate::path::FilePath;
use crate::plan::Take;
use crate::status::{CheckoutStatus, FileState, FileStatus};
use crate::watch::Hint;

/// How often a closed gate is tried again without a hint: half a second.
const GATE_POLL: Duration = Duration::from_millis(500);

/// So long files are looked at before answers and hints are heard again, of which a thousand files bring as many.
const LOOKS_MAX: Duration = Duration::from_millis(50);

/// Sleep when nothing is due.
const NOTHING_DUE: Duration = Duration::from_hours(1);

/// Something happened.
pub(crate) enum Event {
    /// Something on the disk may have changed.
    Hint(Hint),
    /// The cluster has applied something here.
    Applied,
    /// A command was answered, or is given up.
    Landed(Box<Landed>),
    /// Somebody asks for something.
    Wish(Wishes),
}

/// What was asked for: levels and counters, so that asking twice is no queue.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Wishes {
    pub(crate) is_paused: bool,
    pub(crate) rescans: u64,
    pub(crate) confirmed_deletions: u64,
    pub(crate) take: Option<Take>,
}

/// The parts of the machine that a checkout is on.
pub(crate) struct Parts<H: Host> {
    /// The machine.
    pub(crate) host: H,
    /// The folder.
    pub(crate) disk: H::Disk,
    /// What is remembered.
    pub(crate) memory: H::Memory,
    /// The repository that holds the folder.
    pub(crate) git: Option<H::Git>,
    /// The clock.
    pub(crate) clock: H::Clock,
}

/// The state of one checkout, and its rules.
pub(crate) struct Rules<C, H: Host> {
    config: Config,
    cluster: Arc<C>,
    host: H,
    /// The checkout's folder.
    pub(crate) disk: H::Disk,
    memory: H::Memory,
    git: Option<H::Git>,
    clock: H::Clock,
    binding: Binding,
    kept: BTreeMap<String, KeptFile>,
    gate: Gate,
    head: Head,
    dirt: Dirt,
    project: Project,
    sides: Sides,
    files: Files,
    folder: Folder,
    damaged: BTreeMap<String, StoreError>,
    flights: Flights,
    refusals: refusals::Refusals,
    confirmed: Confirmed,
    taken: Taken,
    news: News,
    wishes: Wishes,
    done_wishes: Wishes,
    walks: Walks,
    forgotten: Forgotten,
    notes: Vec<String>,
    is_ready: bool,
}

impl<C: Cluster, H: Host> Rules<C, H> {
    /// Begins with what is remembered.
    pub(crate) fn open(config: Config, cluster: Arc<C>, parts: Parts<H>, wishes: Wishes) -> Result<Self, Error> {
        let Parts { host, disk, memory, mut git, clock } = parts;
        let root = config.root.clone();
        let in_memory = |source| Error::Store { root: root.clone(), source };
        let head = git.as_mut().map(|git| git.head().clone()).unwrap_or_default();
        let branch = if let Branch::On(branch) = head.branch { Some(branch) } else { None };
        let stored_name = config.terms.first_name.as_ref().unwrap_or(&config.project);
        let known = memory.binding(stored_name).map_err(in_memory)?;
        let binding = known.unwrap_or_else(|| Binding {
            lineage: config.lineage.clone(),
            project: stored_name.clone(),
            branch,
            head: head.commit,
            is_bound: false,
            asked: BTreeSet::new(),
        });
        let mut loaded = memory.load().map_err(in_memory)?;
        if let Some(only) = host.only() {
            loaded.records.retain(|_, record| only.contains(&record.path));
        }
        let in_root = |source| Error::Root { root: root.clone(), source };
        let folder = disk.identity().map_err(in_root)?;
        let ignores_case = disk.ignores_case().map_err(in_root)?;
        let is_other_folder = memory.folder().is_some_and(|known| known != folder);
        let now = clock.now();
        let news = News::new(cluster.applied());
        let mut rules = Self {
            files: loaded.records.into_iter().map(|(path, record)| (path, File::new(record, now))).collect(),
            folder: if is_other_folder { Folder::Other } else { Folder::Same },
            damaged: loaded.damaged,
            kept: BTreeMap::new(),
            gate: Gate::default(),
            head: Head::default(),
            dirt: Dirt::default(),
            project: Project::default(),
            sides: Sides::default(),
            flights: Flights::default(),
            refusals: refusals::Refusals::default(),
            confirmed: Confirmed::default(),
            taken: Taken::default(),
            done_wishes: Wishes { rescans: 0, ..wishes },
            wishes,
            walks: Walks::new(now),
            forgotten: Forgotten::default(),
            notes: Vec::new(),
            is_ready: false,
            config,
            cluster,
            host,
            disk,
            memory,
            git,
            clock,
            binding,
            news,
        };
        if ignores_case {
            rules.files.ignore_case();
        }
        rules.find_leftovers(now);
        Ok(rules)
    }

    /// Commands that are to be proposed now. What became of each is told by [`Event::Landed`].
    pub(crate) fn take_outbox(&mut self) -> Vec<Sent> {
        std::mem::take(&mut self.flights.outbox)
    }

    /// Notes what happened.
    pub(crate) fn apply(&mut self, event: Event, now: Instant) {
        match event {
            Event::Hint(hint) => self.hinted(hint, now),
            Event::Applied => self.news.is_due = true,
            Event::Landed(landed) => self.land(*landed, now),
            Event::Wish(wishes) => self.wished(wishes, now),
        }
    }

    /// Does all that is due.
    pub(crate) fn step(&mut self, now: Instant) -> Result<(), Error> {
        if self.disk.place() == Place::Other {
            return Err(Error::Replaced { root: self.config.root.clone() });
        }
        if !self.pass_gate(now) {
            return Ok(());
        }
        if self.folder != Folder::Same {
            let begun = self.begin_in_other_folder(now);
            begun.map_err(|source| Error::Store { root: self.config.root.clone(), source })?;
        }
        let failed = |root: &Path, source| Error::Cluster { root: root.to_owned(), source };
        if !self.is_git_quiet(now) {
            return Ok(());
        }
        if self.news.is_due {
            self.news.is_due = false;
            self.cluster_moved(now).map_err(|source| failed(&self.config.root, source))?;
        }
        if self.news.is_list_due && self.news.list_rest.is_over(now) {
            self.news.is_list_due = false;
            let begun = self.clock.now();
            self.list(now).map_err(|source| failed(&self.config.root, source))?;
            self.news.list_rest.after(begun, self.clock.now());
        }
        if self.project.id.is_none() {
            return Ok(());
        }
        self.walk_folders(now);
        self.look_at_kept(now);
        self.ask_for_point(now);
        let is_done = self.look_at_due(now);
        self.wake_others(now);
        self.remember_head();
        self.look_at_dirt();
        self.forget_texts(now);
        if is_done && !self.news.is_list_due {
            self.done_wishes.rescans = self.walks.answers;
        }
        if !self.is_ready && !self.files.is_any(Mark::New) {
            self.ready();
        }
        Ok(())
    }

    /// Looks at the files that are due, for a moment: answers and hints are heard in between. Whether none is left.
    fn look_at_due(&mut self, now: Instant) -> bool {
        let until = self.clock.now() + LOOKS_MAX;
        for path in self.files.within(..=Mark::Due(now)) {
            if self.clock.now() >= until {
                return false;
            }
            self.look(&path, now);
        }
        true
    }

    /// Everything was looked at once: from now on a file that is new on both sides is an ordinary event.
    fn ready(&mut self) {
        self.is_ready = true;
        self.binding.is_bound = true;
        self.remember_binding();
        self.remember_folder();
    }

    fn remember_binding(&mut self) {
        if let Err(error) = self.memory.bind(&self.binding) {
            tracing::warn!(%error, "cannot store the binding; retrying at the next change");
        }
    }

    /// The state of a file, made if need be.
    fn file(&mut self, path: &FilePath, now: Instant) -> &mut File {
        self.files.get_or_make(path, || File::new(crate::base::Record::new(path.as_str()), now))
    }

    fn hinted(&mut self, hint: Hint, now: Instant) {
        let (path, is_settled) = match hint {
            Hint::Rescan => {
                self.walks.all_at(now);
                self.news.is_list_due = true;
                self.head.lock = Lock::default();
                return;
            }
            Hint::Folder(place) => {
                self.folder_moved(&place);
                // It may stand, or have stood, where a file belongs.
                if let Some(path) = self.path_of(&place).filter(|path| self.files.contains(path)) {
                    self.touched(&path, false, now);
                }
                return;
            }
            Hint::Locked(path) | Hint::Unlocked(path) if !self.is_in_git(&path) => return,
            Hint::Locked(_) => return self.head.lock.take(),
            Hint::Unlocked(_) => return self.git_unlocked(),
            Hint::Settled(path) => (path, true),
            Hint::Touched(path) => (path, false),
        };
        if let Ok(name) = path.strip_prefix(self.disk.keep()) {
            self.kept_was_touched(name, is_settled, now);
        } else if self.is_in_git(&path) {
            // HEAD, index, refs, a lock: the next round looks at what git did.
        } else if let Some(path) = self.path_of(&path) {
            self.touched(&path, is_settled, now);
        }
    }

    /// The path by which a place in the checkout is known.
    fn path_of(&self, place: &Path) -> Option<FilePath> {
        let path = FilePath::parse(place.strip_prefix(&self.config.root).ok()?.to_str()?).ok()?;
        Some(self.files.known_as(&path))
    }

    /// Whether something lies where git leaves its traces.
    fn is_in_git(&self, path: &Path) -> bool {
        self.git.as_ref().is_some_and(|git| path.parent().is_some_and(|folder| git.is_folder(folder)))
    }

    /// A folder came or went.
    fn folder_moved(&mut self, place: &Path) {
        self.disk.forget(place);
        let folder = place.strip_prefix(&self.config.root).ok().and_then(Path::to_str);
        if let Some(folder) = folder.filter(|folder| self.project.looked_for.is_folder(folder)) {
            self.walks.below(folder);
        }
    }

    /// Whether the file of a path is synced.
    fn is_synced(&self, path: &FilePath) -> bool {
        self.files.contains(path) || self.project.globs.is_file(path)
    }

    fn touched(&mut self, path: &FilePath, is_settled: bool, now: Instant) {
        if !self.is_synced(path) {
            // A folder that was moved in or away brings files along without a hint for each. A link in its place hides them.
            let place = self.config.root.join(path.as_str());
            if self.disk.is_watched(&place) || self.files.is_any_below(path) || self.disk.is_folder(path) {
                self.folder_moved(&place);
            }
            return;
        }
        let stamp = self.stamp(path);
        let (timing, is_free) = (self.config.timing, self.head.lock.is_free());
        let file = self.file(path, now);
        file.is_there = stamp.is_some();
        file.writer.changed.note(stamp, is_free);
        file.hint(stamp, is_settled, now, &timing);
    }

    fn wished(&mut self, wishes: Wishes, now: Instant) {
        self.wishes = wishes;
        if wishes.rescans != self.done_wishes.rescans || wishes.is_paused != self.done_wishes.is_paused {
            self.retry_refused(now);
            self.walks.read_all(now);
            self.news.is_list_due = true;
        }
        if wishes.take != self.done_wishes.take {
            self.walks.read_all(now);
        }
        if wishes.confirmed_deletions != self.done_wishes.confirmed_deletions {
            self.confirm_deletions(now);
        }
        self.done_wishes.is_paused = wishes.is_paused;
        self.done_wishes.confirmed_deletions = wishes.confirmed_deletions;
        self.done_wishes.take = wishes.take;
    }

    /// When the next step is due, if nothing happens before.
    pub(crate) fn next_due(&mut self) -> Instant {
        let now = self.clock.now();
        if self.gate.is_closed() {
            return now + GATE_POLL;
        }
        if let Some(until) = self.head.due() {
            // Nothing is looked at before git is done.
            return until;
        }
        if self.dirt.is_due() && self.git.is_some() && self.project.id.is_some() {
            return now;
        }
        let has_project = self.project.id.is_some();
        let files = self.files.next_due().filter(|_| has_project);
        let kept = self.kept.values().filter_map(KeptFile::due).filter(|_| has_project);
        let confirmed = self.confirmed.due().filter(|_| has_project);
        let list = self.news.list_rest.until().filter(|_| self.news.is_list_due && self.project.id.is_some());
        let forgotten = self.forgotten.next.filter(|_| has_project);
        let due = files.into_iter().chain(kept).chain(confirmed).chain(list).chain(forgotten);
        due.fold((now + NOTHING_DUE).min(self.walks.due(now)), Instant::min)
    }

    /// Whether a file can't go on before the next [`Event::Applied`].
    pub(crate) fn awaits_revision(&mut self) -> bool {
        matches!(self.flights.session, Session::Open { since, .. } if self.news.then < since)
            || self.files.is_any_behind()
    }

    /// How the checkout stands.
    pub(crate) fn status(&mut self) -> CheckoutStatus {
        self.files.settle();
        let kept = self.kept_by_path();
        let mut notes = self.notes.clone();
        if self.project.id.is_none() && !self.project.is_deleted {
            notes.push(format!("project `{}` doesn't exist in the cluster", self.config.project));
        }
        notes.extend(self.refused_deletions());
        notes.extend(self.project.consent_note.clone());
        notes.extend(self.project.nameless.iter().cloned());
        let waiting = self.kept_for_a_person();
        let is_shown = |path: &FilePath, file: &File| file.is_shown() || waiting.contains(path);
        let files = self.files.iter().filter(|(path, file)| is_shown(path, file)).map(|(path, file)| FileStatus {
            path: path.as_str().to_owned(),
            state: file.state.clone(),
            held_for: self.taken.reason(path).filter(|_| file.state == FileState::DeletionHeld),
            unsynced_since: file.unsynced_since,
            revision: file.record.base().map(|base| base.revision),
            written_by: file.record.shown.last().map(|shown| shown.by),
            unread: file.record.unread.clone(),
            is_linked: file.seen.is_linked,
            kept: kept.get(path).cloned().unwrap_or_default(),
        });
        CheckoutStatus {
            root: self.config.root.clone(),
            project: self.config.project.clone(),
            is_ready: self.is_ready,
            paused: self.gate.reason().or(self.project.is_deleted.then_some(crate::PROJECT_DELETED)).map(str::to_owned),
            is_hung: false,
            stopped: self.gate.reason().filter(|_| self.gate.is_lost).map(str::to_owned),
            notes,
            offline: self.flights.offline.clone(),
            dirtied: self.dirt.paths.iter().map(|path| path.as_str().to_owned()).collect(),
            is_git: false,
            applied: self.news.looked_at,
            rescans: self.done_wishes.rescans,
            asked: self.wishes.rescans,
            forgotten: self.forgotten.by,
            remembers: self.forgotten.waits_for.clone(),
            files: files.collect(),
        }
    }
}
