//! A project's git state at one revision, and the update that is being planned for it.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};

use zyflow_api::v1::git_request::Configure;
use zyflow_machine::command::{FileUpdate, GitUpdate, placeholder};
use zyflow_machine::id::{RecordId, Revision};
use zyflow_machine::order_key::fold;
use zyflow_machine::record::{self, Attached, Branch, BranchId, Overlay, Record, Retention, RowKind, Settings, Trunk};
use zyflow_machine::view::View;

use crate::file::File;
use crate::{Error, Result};

/// Holds files whose own path is taken, as when two branches add the same path.
pub(crate) const ASIDE: &str = ".branches/";

/// A project's git state at one revision.
pub struct Project<'v, V> {
    pub(crate) view: &'v V,
    pub(crate) record: record::Project,
    pub(crate) settings: Settings,
    pub(crate) trunk: Trunk,
    pub(crate) branches: BTreeMap<BranchId, Branch>,
    pub(crate) update: GitUpdate,
    catalog: OnceCell<BTreeMap<RecordId, Option<Overlay>>>,
    /// The changes in the update. Each can be in it only once.
    pub(crate) updated: BTreeSet<RecordId>,
    /// Their new paths, without letter case.
    new_paths: BTreeSet<String>,
}

impl<'v, V: View> Project<'v, V> {
    /// Reads the project `id` from a view of the revision `base`.
    ///
    /// # Errors
    /// If the view can't be read, or has no such project.
    pub fn open(view: &'v V, base: Revision, id: RecordId) -> Result<Self, V> {
        let Some(Record::Project(record)) = view.get(id)?.and_then(|stored| stored.record.clone()) else {
            return Err(Error::Invalid(format!("there is no project {id}")));
        };
        let (mut settings, mut trunk, mut branches) = (Settings::default(), Trunk::default(), BTreeMap::new());
        for (_, attachment) in view.children(RowKind::Attachment, id)? {
            match view.get(attachment)?.as_deref().and_then(Attached::of) {
                Some(Attached::Settings(stored)) => settings = stored.clone(),
                Some(Attached::Trunk(stored)) => trunk = stored.clone(),
                Some(Attached::Branch(branch)) => branches.extend([(branch.id, branch.clone())]),
                Some(_) | None => {}
            }
        }
        let update = GitUpdate { project: id, base, files: Vec::new(), attachments: Vec::new() };
        let (catalog, updated, new_paths) = Default::default();
        Ok(Self { view, record, settings, trunk, branches, update, catalog, updated, new_paths })
    }

    pub(crate) fn configure(&mut self, Configure { is_git, trunk_branch }: &Configure) -> Result<(), V> {
        let mut settings = self.settings.clone();
        settings.git_workflow = is_git.unwrap_or(settings.git_workflow);
        if let Some(branch) = trunk_branch.clone() {
            if !settings.git_workflow {
                return Err(Error::NotGit);
            }
            let sequence = self.trunk.sequence + 1;
            self.attach(Attached::Trunk(Trunk { branch, is_chosen: true, sequence, ..self.trunk.clone() }));
        }
        if self.settings.git_workflow && !settings.git_workflow {
            for id in self.changes_where(|_| true)? {
                let mut file = self.file(id)?;
                file.overlay.work.clear();
                self.push(FileUpdate { overlay: None, ..file.without_orphans() });
            }
            let keys = self.branches.keys().map(|id| id.key()).chain([Trunk::KEY.to_vec()]);
            self.update.attachments.extend(keys.map(|key| (key, None)));
        }
        self.attach(Attached::Settings(settings));
        Ok(())
    }

    pub(crate) fn attach(&mut self, value: Attached) {
        self.update.attachments.push((value.key(), Some(value)));
    }

    /// Adds a file to the update, and returns its id or a placeholder.
    pub(crate) fn push(&mut self, file: FileUpdate) -> RecordId {
        let id = file.change.unwrap_or(placeholder(self.update.files.len()));
        self.updated.insert(id);
        self.new_paths.extend(file.path.as_deref().map(fold));
        self.update.files.push(file);
        id
    }

    pub(crate) fn file(&self, id: RecordId) -> Result<File, V> {
        Ok(File::read(self.view, id, &self.record.policy.value)?)
    }

    /// The live change at a path, unless the update has it.
    pub(crate) fn occupant(&self, path: &str) -> Result<Option<RecordId>, V> {
        let alike = self.view.alike(RowKind::Change, self.update.project, &fold(path))?;
        Ok(alike.into_iter().map(|(_, id)| id).find(|id| !self.updated.contains(id)))
    }

    /// `path` if `file` can have it, and otherwise a path below [`ASIDE`].
    pub(crate) fn free_path(&self, file: &File, path: &str) -> Result<String, V> {
        let mut candidate = path.to_owned();
        for number in 2_u32..=u32::MAX {
            if !self.new_paths.contains(&fold(&candidate))
                && self.occupant(&candidate)?.is_none_or(|id| Some(id) == file.id)
            {
                break;
            }
            candidate = format!("{ASIDE}{number}/{path}");
        }
        Ok(candidate)
    }

    /// The file that has this path on the trunk.
    pub(crate) fn on_trunk(&self, path: &str) -> Result<Option<File>, V> {
        let is_it = |overlay: &Overlay| overlay.is_on_trunk && overlay.path == path;
        match self.occupant(path)?.map(|id| self.file(id)).transpose()? {
            Some(file) if is_it(&file.overlay) => Ok(Some(file)),
            Some(_) | None => self.changes_where(is_it)?.first().map(|id| self.file(*id)).transpose(),
        }
    }

    /// The changes with a matching overlay that the update doesn't have, the newest first.
    pub(crate) fn changes_where(&self, matches: impl Fn(&Overlay) -> bool) -> Result<Vec<RecordId>, V> {
        let found = self.catalog()?.iter().rev().filter(|(_, overlay)| overlay.as_ref().is_some_and(&matches));
        Ok(found.map(|(id, _)| *id).filter(|id| !self.updated.contains(id)).collect())
    }

    /// All changes, including the deleted ones that the history still has. Reading them is the slow path.
    pub(crate) fn catalog(&self) -> Result<&BTreeMap<RecordId, Option<Overlay>>, V> {
        if let Some(catalog) = self.catalog.get() {
            return Ok(catalog);
        }
        let (view, project) = (self.view, self.update.project);
        let retention = view.find(RowKind::Retention, RecordId::ROOT, Retention::ORDER)?;
        let horizon =
            match retention.map(|id| view.get(id)).transpose()?.flatten().and_then(|stored| stored.record.clone()) {
                Some(Record::Retention(retention)) => retention.horizon,
                _ => Revision::default(),
            };
        let mut ids: BTreeSet<_> = view.children(RowKind::Change, project)?.into_iter().map(|(_, id)| id).collect();
        ids.extend(view.changed(RowKind::Change, project, horizon)?.into_iter().map(|changed| changed.id));
        let catalog = ids.into_iter().map(|id| Ok((id, Overlay::read(view, id)?))).collect::<Result<_, V>>()?;
        Ok(self.catalog.get_or_init(|| catalog))
    }
}
