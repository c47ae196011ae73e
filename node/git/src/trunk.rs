//! Takes in a trunk commit. Merges, squashes, rebases, reverts and commits of people without ZyFlow are all this case.

use std::collections::{BTreeMap, BTreeSet};

use zyflow_api::v1::git_request::Advance;
use zyflow_checkout::fields::status_of;
use zyflow_checkout::{new_block, new_conflict, strategies};
use zyflow_machine::command::FileUpdate;
use zyflow_machine::id::RecordId;
use zyflow_machine::record::{Attached, Trunk, TrunkFile};
use zyflow_machine::view::View;
use zyflow_spec::{Document, Known, align, facts, merge3, parse_known, settle};

use crate::file::{File, Line, is_real, placed, print};
use crate::identity::{Fingerprint, adopt, follow, is_task};
use crate::project::ASIDE;
use crate::{Error, Project, Result};

/// Milestones that are remembered. A worktree is assumed to have older ones.
const MILESTONES_MAX: usize = 200;

/// Digits of a milestone's commit id: enough for the largest repositories.
const MILESTONE_DIGITS: usize = 16;

impl<V: View> Project<'_, V> {
    pub(crate) fn advance(&mut self, advance: &Advance) -> Result<(), V> {
        let new = advance.trunk.clone().filter(|new| new.sequence == self.trunk.sequence).ok_or(Error::Outdated)?;
        // Other checkouts pass these to git.
        if ![&new.commit, &new.root]
            .iter()
            .all(|id| matches!(id.len(), 40 | 64) && id.bytes().all(|digit| digit.is_ascii_hexdigit()))
        {
            return Err(Error::Invalid("invalid commit id".to_owned()));
        }
        let sequence = new.sequence + 1;
        // All parts of one commit share a milestone.
        let milestone = if advance.is_whole { 0 } else { self.trunk.completed + 1 };
        let mut gone = Vec::new();
        for file in self.removed_by(advance)? {
            gone.push((file.overlay.path.clone(), Fingerprint::of_file(&file), file));
        }
        for (path, text) in advance.files.iter().filter_map(|file| Some((&file.path, file.text.as_ref()?))) {
            let mut file = match self.on_trunk(path)? {
                Some(file) if print(&file.trunk) == *text => continue,
                Some(file) => file,
                None => self.arriving(path, text, &mut gone)?,
            };
            if file.overlay.path != *path || file.path.as_ref().is_none_or(|now| now.starts_with(ASIDE)) {
                self.make_room(&file, path)?;
                file.path = Some(self.free_path(&file, path)?);
            }
            self.push(merge(file, path, text, milestone)?);
        }
        if new.is_partial {
            self.attach(Attached::Trunk(Trunk { sequence, is_partial: true, ..self.trunk.clone() }));
            return Ok(());
        }
        for (.., file) in gone {
            self.push(remove(file));
        }
        let mut milestones = if advance.is_whole { BTreeMap::new() } else { self.trunk.milestones.clone() };
        if !advance.files.is_empty() {
            milestones.insert(milestone, format!("{:.MILESTONE_DIGITS$}", new.commit));
        }
        if milestones.len() > MILESTONES_MAX {
            milestones.pop_first();
        }
        let zyflow_api::v1::Trunk { repository, branch, is_chosen, root, commit, ignores, .. } = new;
        let (completed, is_partial) = (sequence, false);
        self.attach(Attached::Trunk(Trunk {
            repository,
            branch,
            is_chosen,
            root,
            commit,
            milestones,
            sequence,
            completed,
            is_partial,
            ignores,
        }));
        Ok(())
    }

    /// The files of the old trunk that the new one lacks at their paths.
    pub(crate) fn removed_by(&self, advance: &Advance) -> Result<Vec<File>, V> {
        let paths: BTreeSet<_> = advance.paths.iter().collect();
        if advance.is_whole {
            let ids = self.changes_where(|overlay| overlay.is_on_trunk && !paths.contains(&overlay.path))?;
            return ids.into_iter().map(|id| self.file(id)).collect();
        }
        paths.into_iter().filter_map(|path| self.on_trunk(path).transpose()).collect()
    }

    /// The change for a path that is new on the trunk: a moved file, a draft, a change made without git, or a new one.
    fn arriving(&self, path: &str, text: &str, gone: &mut Vec<(String, Fingerprint, File)>) -> Result<File, V> {
        let print = Fingerprint::of(&zyflow_spec::parse(text).blocks);
        if let Some((_, file)) = print.take_source(path, gone) {
            return Ok(file);
        }
        self.unmerged_plan(path, &print)
    }

    /// The change that has or had this plan without being on the trunk, or else a new one.
    pub(crate) fn unmerged_plan(&self, path: &str, print: &Fingerprint) -> Result<File, V> {
        let drafts =
            self.changes_where(|overlay| overlay.path == path || overlay.work.values().any(|work| work.path == path))?;
        for id in self.occupant(path)?.into_iter().chain(drafts) {
            let file = self.file(id)?;
            if !file.is_from_git() || !file.overlay.is_on_trunk && print.is_same_plan(&Fingerprint::of_file(&file)) {
                return Ok(file);
            }
        }
        Ok(File::new(&self.record.policy.value))
    }

    /// Moves another branch's draft away from a path that the trunk needs.
    fn make_room(&mut self, file: &File, path: &str) -> Result<(), V> {
        let Some(id) = self.occupant(path)?.filter(|id| Some(*id) != file.id) else { return Ok(()) };
        let mut other = self.file(id)?;
        if !other.overlay.is_on_trunk {
            other.path = Some(self.free_path(&File::default(), path)?);
            self.push(other.finish());
        }
        Ok(())
    }
}

/// Merges the old trunk, the new trunk and the cluster's text.
fn merge<E>(mut file: File, path: &str, text: &str, milestone: u64) -> std::result::Result<FileUpdate, Error<E>> {
    let new = parse_known(text, &file.trunk);
    if file.lines.is_empty() {
        // An edit on the trunk wins over a pending deletion.
        let tasks = std::mem::take(&mut file.trunk).into_iter().filter(|line| is_task(&line.block) && is_real(line.id));
        file.overlay.withdrawn.extend(tasks.map(|line| (line.id, crate::identity::title_hash(&line.block))));
    }
    let base = merge_base(&file, &new);
    let merged = merge3(&base, &new, &file.lines);
    let settled = settle(merged, &base, &new, &file.lines, &strategies(&file.runtime.policy));
    let target =
        zyflow_spec::apply(&file.lines, &settled.ops).map_err(|error| Error::Invalid(format!("{path}: {error}")))?;
    let mut ids = settled.local_ids;
    file.conflicts = settled.conflicts.into_iter().map(new_conflict).collect();

    let old_path = std::mem::replace(&mut file.overlay.path, path.to_owned());
    if std::mem::replace(&mut file.overlay.is_on_trunk, true) && old_path != path {
        file.overlay.former_paths.insert(old_path);
    }
    let existing: BTreeSet<_> = file.lines.iter().map(|line| line.id).collect();
    file.rewrite(target);
    let inserted: Vec<_> = file.lines.iter().filter(|line| !existing.contains(&line.id)).cloned().collect();
    let unknown: Vec<_> = (0..ids.len()).filter(|at| ids[*at].is_none_or(|id| !existing.contains(&id))).collect();
    let before = ids.clone();
    follow(&mut ids, &new, &unknown, &inserted);
    let ids: Vec<_> = ids
        .into_iter()
        .zip(before)
        .map(|(id, old)| id.or(old).filter(|id| is_real(*id)).unwrap_or(RecordId::ROOT))
        .collect();
    record(&mut file, &new, &ids, milestone);
    let lines = ids.into_iter().zip(new.blocks.iter().map(new_block)).collect();
    Ok(FileUpdate { trunk: Some(TrunkFile { lines }), ..file.finish() })
}

/// The old trunk, plus the drafts and pending lines that the new trunk has too. So these keep their ids, while the
/// others look like the cluster's own additions and stay out of the merge.
fn merge_base(file: &File, new: &Document) -> Vec<Line> {
    let old: BTreeSet<_> = file.trunk.iter().map(|line| line.id).collect();
    let mut ids = align(if file.overlay.is_on_trunk { &file.trunk } else { &file.lines }, new);
    adopt(&mut ids, new, |_| true, &file.lines, &old);
    let cluster: BTreeMap<_, _> = file.lines.iter().map(|line| (line.id, &line.block)).collect();
    let (mut adopted, mut anchor) = (BTreeMap::<_, Vec<_>>::new(), None);
    for (id, theirs) in ids.into_iter().zip(&new.blocks).filter_map(|(id, block)| Some((id?, block))) {
        if old.contains(&id) {
            anchor = Some(id);
            continue;
        }
        // The side that differs from the base wins: the trunk over a draft, a pending edit over the trunk, and a tick.
        let ours = cluster[&id];
        let mut block =
            if file.overlay.drafts.contains(&id) || ours.kind != theirs.kind { ours } else { theirs }.clone();
        block.content.mark.clone_from(&if ours.is_done() && is_task(theirs) { theirs } else { ours }.content.mark);
        adopted.entry(anchor).or_default().push(Known { id, block });
    }
    let mut base = adopted.remove(&None).unwrap_or_default();
    for line in &file.trunk {
        base.push(line.clone());
        base.extend(adopted.remove(&Some(line.id)).unwrap_or_default());
    }
    base
}

/// Notes what the trunk has now, and retires the marks of branches that have reached it.
fn record(file: &mut File, new: &Document, ids: &[RecordId], milestone: u64) {
    let convention = file.runtime.convention_of(new, &file.overlay.path);
    let old: BTreeMap<_, _> = file.trunk.iter().map(|line| (line.id, &line.block)).collect();
    let overlay = &mut file.overlay;
    let (merged, added) = (std::mem::take(&mut overlay.merged), std::mem::take(&mut overlay.added));
    for ((&id, block), facts) in ids.iter().zip(&new.blocks).zip(facts(&new.blocks, &convention)) {
        overlay.drafts.remove(&id);
        let Some(status) = facts.map(|facts| facts.state.map(status_of).unwrap_or_default()) else { continue };
        if status.is_open() {
            let since = added.get(&id).copied().or((!old.contains_key(&id)).then_some(milestone));
            overlay.added.extend(since.filter(|since| *since > 0).map(|since| (id, since)));
        } else {
            overlay.merged.insert(id, merged.get(&id).copied().unwrap_or(milestone));
        }
        let is_replaced = status.is_open() && old.get(&id).is_some_and(|old| *old != block && !old.resembles(block));
        for work in overlay.work.values_mut() {
            if is_replaced {
                work.marks.remove(&id);
            }
            work.retired.extend(work.marks.get(&id).filter(|mark| **mark == status || !status.is_open()).map(|_| id));
        }
    }
}

/// Takes a file off the trunk. Its drafts and the lines with pending edits stay.
fn remove(mut file: File) -> FileUpdate {
    let trunk: BTreeMap<_, _> = file.trunk.iter().map(|line| (line.id, &line.block)).collect();
    let rest = placed(file.lines.iter().filter(|line| trunk.get(&line.id) != Some(&&line.block)));
    if rest.is_empty() {
        file.path = None;
    }
    file.rewrite(rest);
    file.overlay.is_on_trunk = false;
    (file.overlay.merged, file.overlay.added) = Default::default();
    file.finish()
}
