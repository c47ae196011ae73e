//! A machine in store: a folder with its files and open files, the replaced ones, what is remembered, a clock.
//!
//! Each call of the rules is a moment at which the machine can fail ([`Site::falls_at`]) or somebody can save ([`Site::amid`]).

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use tokio::time::Instant;
use zyflow_checkout::base::StateStore;
use zyflow_checkout::base::{Binding, Loaded, Record, StoreError, codec_for_tests};
use zyflow_checkout::beneath::{Entry, MadeFolder, Place};
use zyflow_checkout::globs::Globs;
use zyflow_checkout::reconcile::{Input, Step};
use zyflow_checkout::scan::{Found, Scanned, Stamp, Walk, decoded};
use zyflow_checkout::sync::host::{Clock, Disk, Host};
use zyflow_checkout::watch::{Hint, Mode};
use zyflow_checkout::write::{Keep, WriteError, Written};
use zyflow_checkout::{FilePath, TEMPORARY_PREFIX};
use zyflow_spec::{Encoding, decode, encode};

use super::book::Book;
use super::day::Doing;
use super::git::{ModelGit, Repo};
use super::script::Verb;
use super::{PATH, Plant, faults, path};

/// Where the checkout is.
pub(super) const ROOT: &str = "/w";

/// Where its replaced files are.
const KEEP: &str = "/k";

/// The resolution of the file system's clock: two writes within it look alike but for their sizes.
const TICK: Duration = Duration::from_millis(4);

/// How long one call of the rules takes.
const CALL: Duration = Duration::from_micros(20);

/// The machine has failed: whatever ran is gone, and what is stored is there.
pub(super) struct Fall;

/// A file, whatever its name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Inode {
    pub(super) bytes: Vec<u8>,
    /// When it was last written.
    pub(super) changed: Duration,
}

/// A writer that holds a file open.
#[derive(Clone, Debug)]
pub(super) struct Handle {
    pub(super) inode: usize,
    pub(super) buffer: String,
    /// It emptied the file, or wrote a part of it, and isn't done.
    pub(super) is_midway: bool,
}

/// What is stored between runs.
#[derive(Clone, Default)]
pub(super) struct Remembered {
    records: BTreeMap<FilePath, Rc<(Vec<u8>, Record)>>,
    binding: Option<Binding>,
    folder: Option<String>,
}

/// One machine with a checkout.
#[expect(clippy::struct_excessive_bools, reason = "independent facts about one machine")]
pub(super) struct Site {
    /// Its number.
    pub(super) at: usize,
    pub(super) book: Rc<RefCell<Book>>,
    clock: Rc<Cell<Duration>>,
    /// How its files are written where there is none to look at.
    pub(super) habit: Encoding,
    pub(super) inodes: Vec<Inode>,
    /// Which file has which name.
    pub(super) names: BTreeMap<FilePath, usize>,
    /// Our own temporaries in the work tree.
    temporaries: BTreeMap<String, usize>,
    /// Replaced files, by their names.
    pub(super) keep: BTreeMap<String, usize>,
    /// Bytes that have stood under the name, oldest first: what a person, git or a backup may put back.
    pub(super) past: Vec<Vec<u8>>,
    /// Texts of the file that the rules have looked at: an older one that never was is a save like any other.
    pub(super) looked_at: BTreeSet<String>,
    /// What a writer has read.
    pub(super) buffer: String,
    /// Where people sign what they save: what stands there since the last time.
    pub(super) signed: Option<String>,
    /// Where nobody saves an outdated text: a writer has read it, and nobody has saved since.
    pub(super) has_read: bool,
    /// A line that a writer has cut out and not pasted yet.
    pub(super) clipboard: Option<String>,
    /// What somebody has begun.
    pub(super) doing: Option<Doing>,
    /// Whoever works here doesn't wait until a save has arrived before they use git.
    pub(super) is_in_a_hurry: bool,
    /// Another writer, that holds the file open.
    pub(super) handle: Option<Handle>,
    /// A save that comes between our last look at the file and our swap.
    pub(super) crossing: Option<Verb>,
    /// A save that comes at the call of this number.
    pub(super) amid: Option<(u64, Verb)>,
    pub(super) hints: Vec<Hint>,
    pub(super) is_muted: bool,
    pub(super) is_overflown: bool,
    pub(super) store: Remembered,
    /// Every state that was stored, oldest first.
    pub(super) states: Vec<Remembered>,
    pub(super) git: Repo,
    /// Git has put an older text under the name, which no commit tells, and the rules haven't looked yet.
    pub(super) is_put_back: bool,
    watched: BTreeSet<PathBuf>,
    /// How often the rules have called.
    pub(super) calls: u64,
    /// The machine fails at this call.
    pub(super) falls_at: Option<u64>,
    /// How often the rules have written or removed a file.
    pub(super) writes: usize,
}

/// The rules' way to their machine.
#[derive(Clone)]
pub(super) struct Model(pub(super) Rc<RefCell<Site>>);

/// The clock of the model, and where it stood at its beginning.
#[derive(Clone)]
pub(super) struct ModelClock {
    pub(super) begin: Instant,
    pub(super) passed: Rc<Cell<Duration>>,
}

/// The time of day at the beginning, since 1970.
const DAY: Duration = Duration::from_hours(500_000);

impl Site {
    pub(super) fn new(
        at: usize,
        book: &Rc<RefCell<Book>>,
        clock: &Rc<Cell<Duration>>,
        text: &str,
        habit: Encoding,
    ) -> Self {
        let mut site = Self {
            at,
            book: Rc::clone(book),
            clock: Rc::clone(clock),
            habit,
            inodes: Vec::new(),
            names: BTreeMap::new(),
            temporaries: BTreeMap::new(),
            keep: BTreeMap::new(),
            past: Vec::new(),
            looked_at: BTreeSet::new(),
            buffer: text.to_owned(),
            signed: None,
            has_read: false,
            clipboard: None,
            doing: None,
            is_in_a_hurry: false,
            handle: None,
            crossing: None,
            amid: None,
            hints: Vec::new(),
            is_muted: false,
            is_overflown: false,
            store: Remembered::default(),
            states: Vec::new(),
            git: Repo::default(),
            is_put_back: false,
            watched: BTreeSet::new(),
            calls: 0,
            falls_at: None,
            writes: 0,
        };
        let inode = site.make(encode(text, habit));
        site.put(inode);
        site.git.begin(text);
        site
    }

    pub(super) fn now(&self) -> Duration {
        self.clock.get()
    }

    /// Nobody does two things within one tick.
    pub(super) fn take_time(&self) {
        self.clock.set(self.clock.get() + TICK);
    }

    /// When something changes now, as the file system notes it.
    fn tick(&self) -> Duration {
        let nanos = self.now().as_nanos() / TICK.as_nanos() * TICK.as_nanos();
        DAY + Duration::from_nanos(u64::try_from(nanos).unwrap())
    }

    /// A new file.
    pub(super) fn make(&mut self, bytes: Vec<u8>) -> usize {
        self.inodes.push(Inode { bytes, changed: self.tick() });
        self.inodes.len() - 1
    }

    /// Puts a file under the name: a rename. Returns what had the name before.
    pub(super) fn put(&mut self, inode: usize) -> Option<usize> {
        self.note_past(inode);
        self.names.insert(path(), inode)
    }

    fn note_past(&mut self, inode: usize) {
        let bytes = &self.inodes[inode].bytes;
        if !bytes.is_empty() && self.past.last() != Some(bytes) {
            self.past.push(bytes.clone());
        }
    }

    /// Writes into a file, whatever its name.
    pub(super) fn write(&mut self, inode: usize, bytes: Vec<u8>) {
        self.inodes[inode] = Inode { bytes, changed: self.tick() };
        if !self.is_midway() && self.names.get(&path()) == Some(&inode) {
            self.note_past(inode);
        }
    }

    pub(super) fn inode(&self) -> Option<usize> {
        self.names.get(&path()).copied()
    }

    pub(super) fn bytes(&self) -> Option<&[u8]> {
        self.inode().map(|inode| &self.inodes[inode].bytes[..])
    }

    pub(super) fn text(&self) -> Option<String> {
        self.bytes().map(|bytes| decode(bytes).unwrap().0)
    }

    /// `text` as the file under the name is written.
    pub(super) fn encoded(&self, text: &str) -> Vec<u8> {
        let encoding = self.bytes().filter(|bytes| !bytes.is_empty()).map(|bytes| decode(bytes).unwrap().1);
        encode(text, encoding.unwrap_or(self.habit))
    }

    /// What is remembered of the file.
    pub(super) fn record(&self) -> Record {
        self.store.records.get(&path()).map_or_else(|| Record::new(PATH), |stored| stored.1.clone())
    }

    /// The bytes that are stored of the file.
    pub(super) fn stored(&self) -> &[u8] {
        self.store.records.get(&path()).map(|stored| &stored.0[..]).unwrap_or_default()
    }

    pub(super) fn hint(&mut self, hint: Hint) {
        if !self.is_muted {
            self.hints.push(hint);
        }
    }

    /// A hint about a file that changed: `is_closed` = and is whole.
    pub(super) fn hint_about(&mut self, inode: usize, is_closed: bool) {
        let kept = self.keep.iter().filter(|(_, kept)| **kept == inode).map(|(name, _)| Path::new(KEEP).join(name));
        let named = self.names.iter().filter(|(_, named)| **named == inode);
        let named = named.map(|(path, _)| Path::new(ROOT).join(path.as_str()));
        for place in kept.chain(named).collect::<Vec<_>>() {
            self.hint(if is_closed { Hint::Settled(place) } else { Hint::Touched(place) });
        }
    }

    fn stamp_of(&self, inode: usize) -> Stamp {
        let Inode { bytes, changed } = &self.inodes[inode];
        Stamp::in_memory(u64::try_from(inode).unwrap(), u64::try_from(bytes.len()).unwrap(), *changed)
    }

    /// The stamp of the file under the name.
    pub(super) fn stamp(&self) -> Option<Stamp> {
        self.inode().map(|inode| self.stamp_of(inode))
    }

    fn found(&self, inode: Option<usize>) -> Found {
        let Some(inode) = inode else { return Found::Absent };
        decoded(self.inodes[inode].bytes.clone(), self.stamp_of(inode), false)
    }

    fn free_name(&self, name: impl Fn(u32) -> String) -> String {
        (0..u32::MAX)
            .map(name)
            .find(|name| !self.keep.contains_key(name) && !self.temporaries.contains_key(name))
            .unwrap()
    }

    fn store(&mut self, change: impl FnOnce(&mut Remembered)) {
        change(&mut self.store);
        self.states.push(self.store.clone());
    }
}

impl Model {
    /// A call: time passes, somebody may save, and the machine may fail.
    fn enter(&self) {
        let is_over = {
            let mut site = self.0.borrow_mut();
            site.calls += 1;
            site.clock.set(site.clock.get() + CALL);
            if let Some((_, save)) = site.amid.filter(|(call, _)| *call <= site.calls) {
                site.amid = None;
                site.act(save);
            }
            let calls = site.calls;
            site.falls_at.take_if(|call| *call <= calls).is_some()
        };
        if is_over {
            std::panic::resume_unwind(Box::new(Fall));
        }
    }

    fn is_planted(&self, plant: Plant) -> bool {
        self.0.borrow().book.borrow().plant == Some(plant)
    }

    /// A save in the last moment, if one was to come.
    fn cross(&self) {
        let mut site = self.0.borrow_mut();
        let is_midway = site.is_midway();
        if let Some(save) = site.crossing.take_if(|_| !is_midway) {
            site.act(save);
        }
    }
}

impl Host for Model {
    type Disk = Self;
    type Store = Self;
    type Git = ModelGit;
    type Clock = ModelClock;

    fn is_same_repository(&self, _known: Option<&ModelGit>) -> bool {
        true
    }

    fn open_repository(&self) -> Option<ModelGit> {
        Some(ModelGit::new(Rc::clone(&self.0)))
    }

    fn is_paused(&self) -> bool {
        false
    }

    fn reconcile(&self, input: &Input<'_>) -> Step {
        let site = self.0.borrow();
        let plant = site.book.borrow().plant;
        faults::decide(plant, input, site.inode().map(|inode| site.inodes[inode].changed))
    }
}

impl Clock for ModelClock {
    fn now(&self) -> Instant {
        self.begin + self.passed.get()
    }

    fn time(&self) -> SystemTime {
        UNIX_EPOCH + DAY + self.passed.get()
    }
}

impl Disk for Model {
    fn place(&self) -> Place {
        Place::Same
    }

    fn identity(&self) -> io::Result<String> {
        Ok("1".to_owned())
    }

    fn ignores_case(&self) -> io::Result<bool> {
        Ok(false)
    }

    fn moved_within(&self, _time: Duration) -> bool {
        false
    }

    fn entries(&self, _folder: &str) -> io::Result<Vec<Entry>> {
        Ok(Vec::new())
    }

    fn is_folder(&self, _path: &FilePath) -> bool {
        false
    }

    fn stamp(&self, path: &FilePath) -> Option<Stamp> {
        self.enter();
        let site = self.0.borrow();
        site.names.get(path).map(|inode| site.stamp_of(*inode))
    }

    fn look(&self, path: &FilePath) -> Found {
        self.enter();
        let mut site = self.0.borrow_mut();
        let found = site.found(site.names.get(path).copied());
        site.is_put_back = false;
        if let Found::Text(text) = &found {
            site.looked_at.insert(text.text.clone());
        }
        found
    }

    fn walk(&self, globs: &Globs, _from: &[String]) -> io::Result<Walk> {
        self.enter();
        let site = self.0.borrow();
        let files = site.names.iter().filter(|(path, _)| globs.is_file(path));
        let files = files.map(|(path, inode)| (path.clone(), Some(site.stamp_of(*inode))));
        let temporaries = site.temporaries.keys().map(|name| (String::new(), name.clone()));
        Ok(Walk {
            folders: vec![String::new()],
            files: files.collect(),
            temporaries: temporaries.collect(),
            ..Walk::default()
        })
    }

    fn is_open_for_writing(&self, _name: &str, stamp: Stamp) -> bool {
        self.enter();
        let site = self.0.borrow();
        site.handle.as_ref().is_some_and(|handle| stamp.is_of(0, u64::try_from(handle.inode).unwrap()))
    }

    fn replace(&mut self, path: &FilePath, scanned: &Scanned, bytes: &[u8]) -> Result<Written, WriteError> {
        let is_unchecked = self.is_planted(Plant::SwapWithoutCheck);
        if !is_unchecked && self.stamp(path) != Some(scanned.stamp) {
            return Ok(Written::Changed);
        }
        let temporary = {
            let mut site = self.0.borrow_mut();
            let name = site.free_name(|nth| format!("{TEMPORARY_PREFIX}{}-{nth}", path.hash()));
            let inode = site.make(bytes.to_vec());
            site.keep.insert(name.clone(), inode);
            name
        };
        self.cross();
        self.enter();
        let came_out = {
            let mut site = self.0.borrow_mut();
            let ours = site.keep[&temporary];
            if site.inode().is_none() {
                site.keep.remove(&temporary);
                return Ok(Written::Changed);
            }
            let came_out = site.put(ours).unwrap();
            site.writes += 1;
            site.hint_about(ours, true);
            site.keep.insert(temporary.clone(), came_out);
            came_out
        };
        self.enter();
        let mut site = self.0.borrow_mut();
        let kept = site.free_name(|nth| format!("{}-{nth}", path.hash()));
        site.keep.remove(&temporary);
        if is_unchecked {
            return Ok(Written::Done { kept: None });
        }
        site.keep.insert(kept.clone(), came_out);
        let is_as_scanned = site.inodes[came_out].bytes == scanned.bytes;
        Ok(if is_as_scanned { Written::Done { kept: Some(kept) } } else { Written::Displaced { kept } })
    }

    fn make_folder(&self, _path: &FilePath) -> Result<Vec<MadeFolder>, WriteError> {
        Ok(Vec::new())
    }

    fn remove_folder(&self, _folder: &MadeFolder) -> io::Result<bool> {
        Ok(false)
    }

    fn create(&self, path: &FilePath, bytes: &[u8]) -> Result<Written, WriteError> {
        let temporary = {
            let mut site = self.0.borrow_mut();
            let name = site.free_name(|nth| format!("{TEMPORARY_PREFIX}{}-{nth}", path.hash()));
            let inode = site.make(bytes.to_vec());
            site.temporaries.insert(name.clone(), inode);
            name
        };
        self.cross();
        self.enter();
        let mut site = self.0.borrow_mut();
        let inode = site.temporaries.remove(&temporary).unwrap();
        if site.inode().is_some() {
            return Ok(Written::Changed);
        }
        site.put(inode);
        site.writes += 1;
        site.hint_about(inode, true);
        Ok(Written::Done { kept: None })
    }

    fn remove(&mut self, path: &FilePath, scanned: &Scanned) -> Result<Written, WriteError> {
        self.cross();
        self.enter();
        let kept = {
            let mut site = self.0.borrow_mut();
            let Some(inode) = site.names.remove(path) else { return Ok(Written::Changed) };
            site.writes += 1;
            let kept = site.free_name(|nth| format!("{}-{nth}", path.hash()));
            site.keep.insert(kept.clone(), inode);
            site.hint(Hint::Touched(Path::new(ROOT).join(path.as_str())));
            kept
        };
        self.enter();
        let mut site = self.0.borrow_mut();
        let inode = site.keep[&kept];
        if site.inodes[inode].bytes == scanned.bytes {
            return Ok(Written::Done { kept: Some(kept) });
        }
        if site.inode().is_some() {
            return Ok(Written::Displaced { kept });
        }
        site.keep.remove(&kept);
        site.put(inode);
        Ok(Written::Changed)
    }

    fn keep(&self) -> &Path {
        Path::new(KEEP)
    }

    fn kept(&self) -> io::Result<Vec<String>> {
        Ok(self.0.borrow().keep.keys().cloned().collect())
    }

    fn look_at_kept(&self, name: &str) -> Found {
        self.enter();
        if self.is_planted(Plant::ReplacedIsGone) {
            return Found::Absent;
        }
        let site = self.0.borrow();
        site.found(site.keep.get(name).copied())
    }

    fn kept_stamp(&self, name: &str) -> Option<Stamp> {
        let site = self.0.borrow();
        site.keep.get(name).map(|inode| site.stamp_of(*inode))
    }

    fn drop_kept(&self, name: &str) -> io::Result<()> {
        self.enter();
        self.0.borrow_mut().keep.remove(name);
        Ok(())
    }

    fn account(&self, name: &str, path: &FilePath, digest: &[u8; 32]) -> io::Result<String> {
        self.enter();
        let mut site = self.0.borrow_mut();
        let accounted = site.free_name(|nth| Keep::accounted_name(path, nth, digest));
        if let Some(inode) = site.keep.remove(name) {
            site.keep.insert(accounted.clone(), inode);
        }
        Ok(accounted)
    }

    fn put_away(&self, _folder: &str, name: &str, path: &FilePath) -> io::Result<String> {
        self.enter();
        let mut site = self.0.borrow_mut();
        let inode = site.temporaries.remove(name).ok_or(io::ErrorKind::NotFound)?;
        let kept = site.free_name(|nth| format!("{}-{nth}", path.hash()));
        site.keep.insert(kept.clone(), inode);
        Ok(kept)
    }

    fn hints(&self) -> &Mode {
        &Mode::Watching
    }

    fn watch(&mut self, folders: &BTreeSet<PathBuf>, _is_all: bool) -> BTreeSet<PathBuf> {
        let mut site = self.0.borrow_mut();
        let new = folders.difference(&site.watched).cloned().collect();
        site.watched.extend(folders.iter().cloned());
        new
    }

    fn is_watched(&self, folder: &Path) -> bool {
        self.0.borrow().watched.contains(folder)
    }

    fn forget(&mut self, folder: &Path) {
        self.0.borrow_mut().watched.remove(folder);
    }
}

impl StateStore for Model {
    fn binding(&self, _project: &str) -> Result<Option<Binding>, StoreError> {
        Ok(self.0.borrow().store.binding.clone())
    }

    fn bind(&self, binding: &Binding) -> Result<(), StoreError> {
        self.enter();
        self.0.borrow_mut().store(|memory| memory.binding = Some(binding.clone()));
        Ok(())
    }

    fn folder(&self) -> Option<String> {
        self.0.borrow().store.folder.clone()
    }

    fn remember_folder(&self, folder: &str) -> io::Result<()> {
        self.enter();
        self.0.borrow_mut().store(|memory| memory.folder = Some(folder.to_owned()));
        Ok(())
    }

    fn load(&self) -> Result<Loaded, StoreError> {
        if self.is_planted(Plant::Forgetful) {
            return Ok(Loaded::default());
        }
        let site = self.0.borrow();
        let records = site.store.records.iter();
        let records = records.map(|(path, stored)| (path.clone(), codec_for_tests::decode(&stored.0)));
        Ok(Loaded { records: records.collect(), damaged: BTreeMap::new() })
    }

    fn save(&self, path: &FilePath, record: &Record) -> Result<(), StoreError> {
        self.enter();
        let mut record = record.clone();
        if self.is_planted(Plant::FlightNotStored) {
            record.flight = None;
        }
        let bytes = codec_for_tests::encode(&record);
        self.0.borrow_mut().store(|memory| {
            memory.records.insert(path.clone(), Rc::new((bytes, record)));
        });
        Ok(())
    }

    fn remove(&self, path: &FilePath) -> Result<(), StoreError> {
        self.enter();
        self.0.borrow_mut().store(|memory| {
            memory.records.remove(path);
        });
        Ok(())
    }

    fn made_folder(&self, _path: &str) -> Result<Option<MadeFolder>, StoreError> {
        Ok(None)
    }

    fn remember_made(&self, _folder: &MadeFolder) -> Result<(), StoreError> {
        Ok(())
    }

    fn forget_made(&self, _path: &str) -> Result<(), StoreError> {
        Ok(())
    }
}
