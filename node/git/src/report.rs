//! Takes in a branch's report: how its task files differ from its merge base. Each report replaces the one before.

use std::collections::{BTreeMap, BTreeSet};

use zyflow_api::v1::git_request::{End, Report};
use zyflow_api::v1::{self, GitFile};
use zyflow_checkout::fields::status_of;
use zyflow_machine::command::FileUpdate;
use zyflow_machine::id::{ClusterTime, RecordId};
use zyflow_machine::limits::NAME_BYTES_MAX;
use zyflow_machine::record::{Attached, Branch, BranchId, Ending, Overlay, Status, Work};
use zyflow_machine::view::View;
use zyflow_spec::{
    Block, Convention, Document, Expression, Known, Placed, State, align, express, facts, parse, parse_known,
};

use crate::file::{File, document, placed};
use crate::identity::{Fingerprint, adopt, follow, hash, is_task};
use crate::state::expiry;
use crate::{Error, Project, Result};

/// Reports of one project: a hundred people with fifty open branches each.
const BRANCHES_MAX: usize = 5_000;

impl<V: View> Project<'_, V> {
    pub(crate) fn report(&mut self, report: &Report, person: &str, now: ClusterTime) -> Result<(), V> {
        let v1::Branch { id, clone, name, pushed_to, tip, digest, .. } = report.branch.clone().unwrap_or_default();
        let id = BranchId(id);
        if [&clone, &name, &pushed_to, &tip].iter().any(|text| text.len() > 4 * NAME_BYTES_MAX) {
            return Err(Error::Invalid("the name of the branch or of its remote is too long".to_owned()));
        }
        if self.branches.len() >= BRANCHES_MAX && !self.branches.contains_key(&id) {
            return Err(Error::Invalid(format!(
                "the project has reports of {BRANCHES_MAX} branches, which is the limit"
            )));
        }
        let mut branch = Branch {
            id,
            clone,
            name,
            person: person.to_owned(),
            pushed_to,
            tip,
            digest,
            updated: now,
            ..Branch::default()
        };
        let mut earlier = self.files_of(id)?;
        let (mut deleted, mut vanished, mut unchanged) = (Vec::new(), Vec::new(), None);
        let present: BTreeSet<_> = report
            .files
            .iter()
            .filter(|file| file.text.is_some() || file.problem.is_some())
            .map(|file| &file.path)
            .collect();
        for GitFile { path, base, .. } in report.files.iter().filter(|file| !present.contains(&file.path)) {
            deleted.extend(base.as_ref().map(|base| (path.clone(), Fingerprint::of(&parse(base).blocks), base)));
        }
        for (path, file) in earlier.iter().filter(|(path, file)| !present.contains(path) && !file.overlay.is_on_trunk) {
            vanished.push((path.clone(), Fingerprint::of_file(file), ()));
        }
        for GitFile { path, base, text, problem } in report.files.iter().filter(|file| present.contains(&file.path)) {
            let mut file = earlier.remove(path).filter(|file| file.id.is_some_and(|id| !self.updated.contains(&id)));
            let digest = |file: &File| {
                hash(&format!("{text:?}{:?}", base.as_ref().map(|base| (base, crate::file::print(&file.trunk)))))
            };
            let is_unchanged = file.as_ref().is_some_and(|file| file.overlay.work[&id].digest == digest(file));
            let Some(text) = text.as_ref().filter(|_| problem.is_none() && !is_unchanged) else {
                branch.changes.extend(file.as_ref().and_then(|file| file.id));
                unchanged = unchanged.or(file);
                continue;
            };
            let print = Fingerprint::of(&parse(text).blocks);
            let source =
                base.as_ref().map(|base| (path.clone(), base)).or_else(|| print.take_source(path, &mut deleted));
            if let Some((source, _)) = &source {
                // A rebase can turn a draft into a version of the trunk's file.
                earlier.extend(file.take_if(|file| !file.overlay.is_on_trunk).map(|draft| (path.clone(), draft)));
                file = if file.is_some() { file } else { self.once_on_trunk(source)? };
            } else if file.is_none() {
                let renamed = print.take_source(path, &mut vanished).and_then(|(old, ())| earlier.remove(&old));
                file = Some(renamed.map_or_else(|| self.plan_at(path, &print), Ok)?);
            }
            let Some(mut file) = file.filter(|file| file.path.is_some() || !file.overlay.is_on_trunk) else { continue };
            if !file.overlay.is_on_trunk {
                (file.path, file.overlay.path) = (Some(self.free_path(&file, path)?), path.clone());
            }
            let work = Work {
                person: branch.person.clone(),
                branch: branch.name.clone(),
                path: path.clone(),
                digest: digest(&file),
                ..Work::default()
            };
            overlay(&mut file, id, work, source.map_or("", |(_, base)| base), text);
            branch.changes.insert(self.push(FileUpdate { holds_withdrawn: true, ..file.finish() }));
        }
        for mut file in earlier.into_values().filter(|file| file.id.is_some_and(|id| !branch.changes.contains(&id))) {
            file.overlay.work.remove(&id);
            self.push(FileUpdate { holds_withdrawn: true, ..file.without_orphans() });
        }
        // A deleted report leaves no version to compare. Its withdrawal changes all its files, so one of them will do.
        if let Some(file) = unchanged.filter(|file| file.id.is_some_and(|id| !self.updated.contains(&id))) {
            self.push(file.finish());
        }
        self.update.attachments.push((id.key(), (!report.files.is_empty()).then_some(Attached::Branch(branch))));
        Ok(())
    }

    /// Ends a report. The record stays, so that its clone doesn't send the same report again.
    pub(crate) fn end(&mut self, end: &End, now: ClusterTime) -> Result<(), V> {
        let id = BranchId(end.branch);
        let Some(branch) = self.branches.get(&id).filter(|branch| branch.ended.is_none()).cloned() else {
            return Ok(());
        };
        let ended = Some(match end.ending() {
            v1::Ending::Expired if expiry(&branch).is_none_or(|expiry| now < expiry) => return Ok(()),
            v1::Ending::Expired => Ending::Expired,
            v1::Ending::Gone => Ending::Gone,
            v1::Ending::Dismissed | v1::Ending::None => Ending::Dismissed,
        });
        for mut file in self.files_of(id)?.into_values() {
            let Overlay { work, drafts, .. } = &mut file.overlay;
            work.entry(id).and_modify(|work| {
                work.marks.retain(|task, _| work.retired.contains(task));
                work.lines.retain(|line, _| !drafts.contains(line));
                work.digest = 0;
            });
            self.push(file.without_orphans());
        }
        self.attach(Attached::Branch(Branch { ended, updated: now, ..branch }));
        Ok(())
    }

    /// The files of a branch's last report, by their paths there.
    pub(crate) fn files_of(&self, branch: BranchId) -> Result<BTreeMap<String, File>, V> {
        let mut files = BTreeMap::new();
        for &id in self.branches.get(&branch).into_iter().flat_map(|branch| &branch.changes) {
            // The history may have let go of a deleted change.
            if self.view.get(id)?.is_some() {
                let file = self.file(id)?;
                files.extend(file.overlay.work.get(&branch).map(|work| work.path.clone()).map(|path| (path, file)));
            }
        }
        Ok(files)
    }

    /// The trunk's file that has or had this path.
    fn once_on_trunk(&self, path: &str) -> Result<Option<File>, V> {
        if let Some(file) = self.on_trunk(path)? {
            return Ok(Some(file));
        }
        let moved = self.changes_where(|overlay| overlay.is_on_trunk && overlay.former_paths.contains(path))?;
        moved.first().map(|id| self.file(*id)).transpose()
    }

    /// The change for a plan that a branch has added. After a squash, the trunk has it too.
    fn plan_at(&self, path: &str, print: &Fingerprint) -> Result<File, V> {
        let merged = self.once_on_trunk(path)?.filter(|file| print.is_same_plan(&Fingerprint::of_file(file)));
        merged.map_or_else(|| self.unmerged_plan(path, print), Ok)
    }
}

/// Replaces a branch's marks and drafts in a file. Its other edits show once they are merged.
fn overlay(file: &mut File, branch: BranchId, mut work: Work, base: &str, text: &str) {
    let previous = file.overlay.work.remove(&branch).unwrap_or_default();
    let base = parse_known(base, &file.trunk);
    let numbered: Vec<_> = base.blocks.iter().cloned().enumerate().map(|(id, block)| Known { id, block }).collect();
    let text = parse_known(text, &numbered);
    let (in_base, base_ids) = (align(&numbered, &text), align(&file.trunk, &base));
    let mut ids: Vec<_> = in_base.iter().map(|at| base_ids[(*at)?]).collect();

    let added: Vec<_> = (0..ids.len()).filter(|at| in_base[*at].is_none()).collect();
    let inherited: BTreeSet<_> = base_ids.into_iter().flatten().collect();
    let own = file.lines.iter().filter(|line| previous.lines.contains_key(&line.id) && !inherited.contains(&line.id));
    follow(&mut ids, &text, &added, &own.cloned().collect::<Vec<_>>());
    adopt(&mut ids, &text, |at| in_base[at].is_none(), &file.lines, &inherited);
    let convention = file.runtime.convention_of(&text, &work.path);
    let added: BTreeMap<_, _> = added.into_iter().map(|at| (at, unticked(&text.blocks[at], &convention))).collect();
    place_drafts(file, &mut ids, &added, &previous);
    work.lines = added.iter().filter_map(|(at, block)| Some((ids[*at]?, hash(&block.print())))).collect();

    let (before, on_trunk) = (statuses(&base, &convention), statuses(&document(&file.trunk), &convention));
    let on_trunk: BTreeMap<_, _> =
        file.trunk.iter().zip(on_trunk).map(|(line, status)| (line.id, (&line.block, status))).collect();
    for (((id, at), status), block) in ids.into_iter().zip(in_base).zip(statuses(&text, &convention)).zip(&text.blocks)
    {
        let is_progress = status != Status::Todo && at.is_none_or(|at| before[at] != status && before[at].is_open());
        let Some(id) = id.filter(|id| is_progress && crate::file::is_real(*id)) else { continue };
        // The trunk has given the line to other work since the branch started.
        if on_trunk
            .get(&id)
            .zip(at)
            .is_some_and(|((now, _), at)| !now.resembles(&base.blocks[at]) && !now.resembles(block))
        {
            continue;
        }
        let was_retired = previous.retired.contains(&id) && previous.marks.get(&id) == Some(&status);
        let is_merged = on_trunk.get(&id).is_some_and(|(_, merged)| *merged == status || !merged.is_open());
        work.marks.insert(id, status);
        work.retired.extend((was_retired || is_merged).then_some(id));
    }
    file.overlay.work.insert(branch, work);
}

/// Puts the lines that a branch has added into the cluster's text, and fills in the ids of the new ones.
fn place_drafts(file: &mut File, ids: &mut [Option<RecordId>], added: &BTreeMap<usize, Block>, previous: &Work) {
    let mut orphans = file.orphans();
    let positions: BTreeMap<_, _> = file.lines.iter().zip(1..).map(|(line, position)| (line.id, position)).collect();
    // A line of the cluster has the key (position, None), and an added line (position of its anchor, own position).
    let mut target: BTreeMap<(usize, Option<usize>), _> =
        (1..).map(|position| (position, None)).zip(placed(&file.lines)).collect();
    let mut anchor = 0;
    for (at, id) in ids.iter().enumerate() {
        let position = id.and_then(|id| positions.get(&id).copied());
        let Some(block) = added.get(&at).filter(|_| id.is_none_or(|id| file.overlay.drafts.contains(&id))) else {
            anchor = position.unwrap_or(anchor);
            continue;
        };
        let old = position.and_then(|position| target.remove(&(position, None)));
        // If the branch has not changed the line, an edit from elsewhere stays.
        let is_same = id.and_then(|id| previous.lines.get(&id)) == Some(&hash(&block.print()));
        let line = old.filter(|_| is_same).unwrap_or_else(|| Placed { id: *id, block: block.clone(), insert: None });
        anchor = anchor.max(position.unwrap_or_default());
        target.insert((anchor, Some(at)), line);
        if let Some(id) = id {
            orphans.remove(id);
        }
    }
    target.retain(|_, line| line.id.is_none_or(|id| !orphans.contains(&id)));
    let (keys, lines): (Vec<_>, Vec<_>) = target.into_iter().unzip();
    for ((_, at), id) in keys.into_iter().zip(file.rewrite(lines)) {
        if let Some(at) = at {
            ids[at] = Some(id);
            file.overlay.drafts.insert(id);
        }
    }
}

/// A draft is stored as open, because only the trunk can make it done.
fn unticked(block: &Block, convention: &Convention) -> Block {
    let mut block = block.clone();
    let is_marked =
        is_task(&block) && convention.state_of(&block.content.mark).is_some_and(|state| state != State::Todo);
    if is_marked
        && let Some(Expression::Mark(mark) | Expression::Tag { mark, .. }) =
            express(&[&block], 0, State::Todo, convention)
    {
        block.content.mark = mark;
    }
    block
}

fn statuses(text: &Document, convention: &Convention) -> Vec<Status> {
    facts(&text.blocks, convention)
        .into_iter()
        .map(|facts| facts.and_then(|facts| facts.state).map(status_of).unwrap_or_default())
        .collect()
}

#[cfg(test)]
mod tests {
    use zyflow_api::v1::git_request::Operation;
    use zyflow_machine::command::{Author, Batch, Body, Command, Extension, Step};
    use zyflow_machine::id::Revision;
    use zyflow_machine::outcome::Outcome;
    use zyflow_machine::{Level, Machine, MapView};

    use super::*;

    fn apply((machine, view): &mut (Machine, MapView), body: Body, step: Option<Step>) -> Outcome {
        let extension = step.map(|step| {
            let mut extension = Box::<Extension>::default();
            extension.steps.push(step);
            extension
        });
        let command = Command { request: None, author: Author { name: "ann".into(), clock_ms: 0 }, body, extension };
        let batch = Batch { stamped: ClusterTime(1), commands: vec![command] };
        let Ok(mut effects) = machine.apply(&*view, Revision(machine.revision().0 + 1), &batch);
        view.commit_effects(&effects);
        effects.outcomes.remove(0)
    }

    #[test]
    fn a_repeated_report_is_stale_if_a_withdrawal_overtakes_it() {
        let mut node = (Machine::new(), MapView::new());
        apply(&mut node, Body::RaiseLevel { to: Level::NEWEST }, None);
        let create = Body::CreateProject { name: "app".into(), files: vec!["tasks.md".into()] };
        let Outcome::Accepted { created, .. } = apply(&mut node, create, Some(Step::StartWithGit)) else { panic!() };
        let plan = |(machine, view): &(Machine, MapView), count| {
            let file = GitFile { path: "tasks.md".into(), text: Some("- [x] Dig\n".into()), ..GitFile::default() };
            let report = Operation::Report(Report { branch: None, files: vec![file; count] });
            let project = Project::open(view, machine.revision(), created[0]).unwrap();
            project.plan(&report, "ann", ClusterTime(1)).unwrap().map(Step::Git)
        };
        let commit = |node: &mut _, step| apply(node, Body::Group { bodies: Vec::new() }, step);
        let first = plan(&node, 1);
        assert!(matches!(commit(&mut node, first), Outcome::Accepted { .. }));
        let (repeated, withdrawal) = (plan(&node, 1), plan(&node, 0));
        assert!(matches!(commit(&mut node, withdrawal), Outcome::Accepted { .. }));
        assert!(matches!(commit(&mut node, repeated), Outcome::Stale { .. }));
    }
}
