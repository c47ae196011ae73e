//! A project as the cluster has it, in the memory of a workstation that isn't a node.
//!
//! ```text
//!   begin(whole)    records  records  reached 812      all of it: takes the place of what was here, at once
//!   begin           records           reached 950      what has changed since: added at once
//!                   records 951   records 953          what happens: a revision each
//! ```
//! Pure: where the messages come from is [`super::follow`]'s business. Invariant: what is read is the state of one revision, that of
//! [`Mirror::applied`], as far as this project goes.

use std::collections::{BTreeMap, BTreeSet};

use parking_lot::{RwLock, RwLockReadGuard, RwLockWriteGuard};
use tokio::sync::watch;
use zyflow_api::ConvertError;
use zyflow_api::convert::record_id;
use zyflow_api::v1::follow_request::Known as Has;
use zyflow_api::v1::follow_response::{Begin, Block, Change, Item, Records};
use zyflow_checkout::{ClusterDocument, Touched, Undone, spec_block};
use zyflow_machine::Level;
use zyflow_machine::id::{RecordId, Revision};
use zyflow_machine::record::{Block as StoredBlock, Project, TaskFields};
use zyflow_spec::Known;

/// See the module.
pub(super) struct Mirror {
    state: RwLock<State>,
    applied: watch::Sender<Revision>,
}

/// What is known.
#[derive(Default)]
struct State {
    lineage: String,
    level: Option<Level>,
    is_git: bool,
    forgotten: Revision,
    original_files: Option<Vec<String>>,
    undone: Vec<Undone>,
    /// Everything before it isn't known to have been looked at: the revision of the last whole state.
    loaded: Revision,
    id: Option<RecordId>,
    project: Option<Project>,
    /// The revision that touched the project itself or its list of paths last.
    listed: Revision,
    changes: BTreeMap<RecordId, Document>,
    /// What was touched at which revision last; the project's own id stands for itself and its list of paths.
    touched: BTreeSet<(Revision, RecordId)>,
    /// What belongs to a `begin` whose `reached` is still to come.
    coming: Option<Coming>,
}

struct Coming {
    begin: Begin,
    parts: Vec<Parts>,
}

#[derive(Default)]
struct Document {
    path: String,
    is_deleted: bool,
    touched: Revision,
    /// By their places.
    blocks: BTreeMap<(Vec<u8>, RecordId), Held>,
    places: BTreeMap<RecordId, Vec<u8>>,
}

struct Held {
    known: Known<RecordId>,
    task: Option<Box<TaskFields>>,
}

impl Default for Mirror {
    fn default() -> Self {
        Self { state: RwLock::default(), applied: watch::Sender::new(Revision::default()) }
    }
}

impl Mirror {
    /// Takes in what a node says.
    ///
    /// # Errors
    /// It can't be understood; nothing has changed then.
    pub(super) fn take(&self, item: Item) -> Result<(), ConvertError> {
        let mut state = self.write();
        let reached = match item {
            Item::Begin(begin) => {
                state.coming = Some(Coming { begin, parts: Vec::new() });
                return Ok(());
            }
            Item::Records(records) => {
                let revision = Revision(records.revision);
                let parts = Parts::try_from(records)?;
                if let Some(coming) = &mut state.coming {
                    coming.parts.push(parts);
                    return Ok(());
                }
                state.add(parts, revision);
                revision
            }
            Item::Reached(revision) => {
                let revision = Revision(revision);
                if let Some(coming) = state.coming.take() {
                    state.arrive(coming, revision)?;
                }
                revision
            }
        };
        drop(state);
        self.applied.send_if_modified(|applied| {
            let is_news = *applied < reached;
            *applied = reached.max(*applied);
            is_news
        });
        Ok(())
    }

    /// A broken connection leaves nothing half said.
    pub(super) fn broke_off(&self) {
        self.write().coming = None;
    }

    /// What to tell the next node; `None` = nothing is here.
    pub(super) fn has(&self) -> Option<Has> {
        let state = self.read();
        let project = state.id?;
        Some(Has { lineage: state.lineage.clone(), project: project.to_u64(), revision: self.applied.borrow().0 })
    }

    /// The revision that this is the state of; 0 = nothing is here yet.
    pub(super) fn applied(&self) -> watch::Receiver<Revision> {
        self.applied.subscribe()
    }

    /// The cluster's history, once it is known.
    pub(super) fn lineage(&self) -> Option<String> {
        let state = self.read();
        state.id.map(|_| state.lineage.clone())
    }

    pub(super) fn is_git(&self) -> bool {
        self.read().is_git
    }

    pub(super) fn forgotten(&self) -> Revision {
        self.read().forgotten
    }

    pub(super) fn original_files(&self) -> Option<Vec<String>> {
        self.read().original_files.clone()
    }

    pub(super) fn level(&self) -> Option<Level> {
        self.read().level
    }

    pub(super) fn undone(&self) -> Vec<Undone> {
        self.read().undone.clone()
    }

    pub(super) fn project(&self) -> Option<(RecordId, Project)> {
        let state = self.read();
        state.id.zip(state.project.clone())
    }

    /// All paths that changes have or had, each with its newest change and whether that is deleted.
    pub(super) fn paths(&self) -> Vec<(String, RecordId, bool)> {
        let state = self.read();
        let mut paths: BTreeMap<&str, (RecordId, bool)> = BTreeMap::new();
        for (id, change) in &state.changes {
            let found = paths.entry(&change.path).or_insert((*id, change.is_deleted));
            if !change.is_deleted || found.1 {
                *found = (*id, change.is_deleted);
            }
        }
        paths.into_iter().map(|(path, (id, is_deleted))| (path.to_owned(), id, is_deleted)).collect()
    }

    /// The text of a change as it is now, and the revision that changed it last.
    pub(super) fn document(&self, change: RecordId) -> Option<(ClusterDocument, Revision)> {
        let (state, revision) = (self.read(), *self.applied.borrow());
        let found = state.changes.get(&change)?;
        let blocks = found.blocks.values().map(|held| held.known.clone());
        let blocks = if found.is_deleted { Vec::new() } else { blocks.collect() };
        Some((ClusterDocument { revision, deleted: found.is_deleted, blocks }, found.touched))
    }

    pub(super) fn tasks(&self, change: RecordId) -> BTreeMap<RecordId, TaskFields> {
        let state = self.read();
        let blocks = state.changes.get(&change).into_iter().flat_map(|change| change.blocks.values());
        blocks.filter_map(|held| Some((held.known.id, held.task.as_deref()?.clone()))).collect()
    }

    pub(super) fn touched(&self, since: Revision) -> Touched {
        let state = self.read();
        if since < state.loaded {
            return Touched::Unknown;
        }
        let first = (Revision(since.0 + 1), RecordId::ROOT);
        let changes = state.touched.range(first..).map(|(_, id)| *id).collect();
        Touched::Changes { up_to: *self.applied.borrow(), changes }
    }

    fn read(&self) -> RwLockReadGuard<'_, State> {
        self.state.read()
    }

    fn write(&self) -> RwLockWriteGuard<'_, State> {
        self.state.write()
    }
}

impl State {
    /// All that belongs to a `begin` is here.
    fn arrive(&mut self, coming: Coming, revision: Revision) -> Result<(), ConvertError> {
        let Coming { begin, parts } = coming;
        let id = record_id("begin.project", begin.project)?;
        let level = u16::try_from(begin.level).map(Level).ok();
        let undone = begin.undone.iter().map(|undone| Undone { cut: Revision(undone.cut), at: Revision(undone.at) });
        if begin.whole {
            *self = Self { lineage: begin.lineage, loaded: revision, id: Some(id), ..Self::default() };
        }
        (self.level, self.undone, self.is_git) = (level, undone.collect(), begin.is_git);
        self.forgotten = Revision(begin.forgotten);
        self.original_files = begin.original_files.map(|patterns| patterns.globs);
        for part in parts {
            self.add(part, revision);
        }
        Ok(())
    }

    fn add(&mut self, parts: Parts, revision: Revision) {
        if let Some(project) = parts.project {
            self.project = Some(project);
            self.touch_list(revision);
        }
        for (id, path, is_deleted) in parts.changes {
            let change = self.changes.entry(id).or_default();
            (change.path, change.is_deleted) = (path, is_deleted);
            if is_deleted {
                change.blocks.clear();
                change.places.clear();
            }
            self.touch(id, revision);
            self.touch_list(revision);
        }
        for (id, change, block) in parts.blocks {
            self.changes.entry(change).or_default().set(id, block);
            self.touch(change, revision);
        }
    }

    fn touch(&mut self, id: RecordId, revision: Revision) {
        let Some(change) = self.changes.get_mut(&id) else { return };
        self.touched.remove(&(change.touched, id));
        change.touched = revision;
        self.touched.insert((revision, id));
    }

    fn touch_list(&mut self, revision: Revision) {
        let Some(id) = self.id else { return };
        self.touched.remove(&(self.listed, id));
        self.listed = revision;
        self.touched.insert((revision, id));
    }
}

/// Records, understood.
struct Parts {
    project: Option<Project>,
    /// Id, path, whether it is deleted.
    changes: Vec<(RecordId, String, bool)>,
    /// Id, change, what it is; `None` = deleted.
    blocks: Vec<(RecordId, RecordId, Option<StoredBlock>)>,
}

impl TryFrom<Records> for Parts {
    type Error = ConvertError;

    fn try_from(records: Records) -> Result<Self, ConvertError> {
        let change = |change: Change| Ok((record_id("change.id", change.id)?, change.path, change.deleted));
        let block = |block: Block| {
            let (id, change) = (record_id("block.id", block.id)?, record_id("block.change", block.change)?);
            Ok((id, change, block.record.map(TryInto::try_into).transpose()?))
        };
        Ok(Self {
            project: records.project.map(TryInto::try_into).transpose()?,
            changes: records.changes.into_iter().map(change).collect::<Result<_, ConvertError>>()?,
            blocks: records.blocks.into_iter().map(block).collect::<Result<_, ConvertError>>()?,
        })
    }
}

impl Document {
    fn set(&mut self, id: RecordId, block: Option<StoredBlock>) {
        if let Some(place) = self.places.remove(&id) {
            self.blocks.remove(&(place, id));
        }
        if let Some(block) = block {
            let place = block.order.value.0.clone();
            let held = Held { known: Known { id, block: spec_block(&block) }, task: block.task };
            self.places.insert(id, place.clone());
            self.blocks.insert((place, id), held);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zyflow_api::v1;

    fn id(revision: u64, ordinal: u16) -> u64 {
        zyflow_machine::id::EventId::new(Revision(revision), ordinal.into()).expect("a small one").to_u64()
    }

    fn block(number: u16, place: u8, text: &str) -> Block {
        let record =
            StoredBlock { text: zyflow_machine::record::Field::new(text.to_owned(), Revision(1)), ..block_of(place) };
        Block { id: id(1, number), change: id(1, 0), record: Some(record.into()) }
    }

    fn block_of(place: u8) -> StoredBlock {
        let order = zyflow_machine::record::OrderKey(vec![place]);
        let field = |at| zyflow_machine::record::Field::new(order.clone(), Revision(at));
        StoredBlock {
            change: RecordId::ROOT,
            kind: 1,
            order: field(1),
            lead: String::new(),
            mark: zyflow_machine::record::Field::new(String::new(), Revision(1)),
            text: zyflow_machine::record::Field::new(String::new(), Revision(1)),
            task: None,
        }
    }

    fn begin(whole: bool) -> Item {
        Item::Begin(Begin { whole, lineage: "l".to_owned(), project: id(0, 1), level: 4, ..Begin::default() })
    }

    fn change(path: &str, deleted: bool) -> Change {
        Change { id: id(1, 0), path: path.to_owned(), deleted }
    }

    fn records(revision: u64, changes: Vec<Change>, blocks: Vec<Block>) -> Item {
        Item::Records(Records { revision, project: None, changes, blocks })
    }

    fn take_all(mirror: &Mirror, items: impl IntoIterator<Item = Item>) {
        items.into_iter().for_each(|item| mirror.take(item).expect("it is understood"));
    }

    fn text(mirror: &Mirror) -> String {
        let (document, _) = mirror.document(RecordId::from_u64(id(1, 0))).expect("it is there");
        let mut text = String::new();
        document.blocks.iter().for_each(|known| known.block.print_into(&mut text));
        text
    }

    /// `a` and `b`, at revision 5.
    fn mirror() -> Mirror {
        let mirror = Mirror::default();
        let all = vec![block(2, 9, "b\n"), block(1, 3, "a\n")];
        take_all(&mirror, [begin(true), records(5, vec![change("tasks.md", false)], all), Item::Reached(5)]);
        mirror
    }

    fn touched(mirror: &Mirror, since: u64) -> Option<(u64, usize)> {
        match mirror.touched(Revision(since)) {
            Touched::Changes { up_to, changes } => Some((up_to.0, changes.len())),
            Touched::Unknown => None,
        }
    }

    #[test]
    fn a_state_counts_once_all_of_it_is_here() {
        let mirror = Mirror::default();
        take_all(&mirror, [begin(true), records(5, vec![change("tasks.md", false)], vec![block(1, 3, "a\n")])]);
        assert_eq!((mirror.has(), mirror.paths(), *mirror.applied().borrow()), (None, Vec::new(), Revision(0)));
        mirror.broke_off();
        take_all(&mirror, [Item::Reached(5)]);
        assert_eq!(mirror.paths(), Vec::new(), "what broke off is void");
        let mirror = self::mirror();
        assert_eq!((text(&mirror).as_str(), mirror.has().map(|has| has.revision)), ("a\nb\n", Some(5)));
    }

    #[test]
    fn each_revision_changes_what_it_names_and_touches_nothing_else() {
        let mirror = mirror();
        assert_eq!(
            (touched(&mirror, 4), touched(&mirror, 5)),
            (None, Some((5, 0))),
            "before the state nothing is known"
        );
        take_all(&mirror, [records(7, Vec::new(), vec![block(2, 1, "b, first now\n")])]);
        assert_eq!((text(&mirror).as_str(), touched(&mirror, 5)), ("b, first now\na\n", Some((7, 1))));
        take_all(&mirror, [Item::Reached(9)]);
        assert_eq!((touched(&mirror, 6), touched(&mirror, 7)), (Some((9, 1)), Some((9, 0))));
        let gone = Block { record: None, ..block(1, 0, "") };
        take_all(&mirror, [begin(false), records(12, Vec::new(), vec![gone]), Item::Reached(12)]);
        assert_eq!((text(&mirror).as_str(), *mirror.applied().borrow()), ("b, first now\n", Revision(12)));
    }

    #[test]
    fn a_deleted_change_keeps_its_path_until_another_one_has_it() {
        let mirror = mirror();
        take_all(&mirror, [records(6, vec![change("tasks.md", true)], Vec::new())]);
        let first = RecordId::from_u64(id(1, 0));
        assert_eq!(mirror.paths(), [("tasks.md".to_owned(), first, true)]);
        let again = Change { id: id(8, 0), path: "tasks.md".to_owned(), deleted: false };
        take_all(&mirror, [records(8, vec![again], Vec::new())]);
        assert_eq!(mirror.paths(), [("tasks.md".to_owned(), RecordId::from_u64(id(8, 0)), false)]);
    }

    #[test]
    fn what_cant_be_understood_changes_nothing() {
        let mirror = mirror();
        let strange =
            Block { record: Some(v1::BlockRecord { kind: 9_999, ..v1::BlockRecord::default() }), ..block(1, 3, "") };
        let refused = mirror.take(records(6, Vec::new(), vec![block(2, 9, "changed\n"), strange]));
        assert!(refused.is_err());
        assert_eq!((text(&mirror).as_str(), *mirror.applied().borrow()), ("a\nb\n", Revision(5)));
    }
}
