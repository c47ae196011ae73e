//! Applies a command to the files of the caller's worktree, so that its effect is committed with the code.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use zyflow_api::v1;
use zyflow_checkout::fields::{state_of, status_of};
use zyflow_checkout::scan::Scanned;
use zyflow_machine::id::{RecordId, Revision};
use zyflow_machine::record::Status;
use zyflow_spec::{
    Block, Convention, EditError, Expression, Known, Op, Target, align, encode, express, facts, move_task, parse_known,
};

use super::{Worktree, failure, local_project, worktree};
use crate::resolve::Text;
use crate::{Caller, Code, Failure, Result, queue};

/// The edits of one command.
#[derive(Debug, Default)]
pub(crate) struct Edits {
    /// Opened and locked by the first edit.
    worktree: Option<(Box<Worktree>, v1::Site)>,
    files: BTreeMap<String, LocalFile>,
    /// The last change that was asked for comes from git, and belongs to this worktree's project.
    is_tracked: bool,
}

/// A worktree's version of a change.
#[derive(Debug)]
pub(crate) struct LocalFile {
    pub(crate) path: String,
    /// Lines that the cluster doesn't have get spare ids.
    pub(crate) lines: Vec<Known<RecordId>>,
    pub(crate) convention: Convention,
    original: Scanned,
}

impl Edits {
    /// The worktree's file with this task. Without one, the command edits the cluster.
    pub(crate) async fn file_with(
        &mut self,
        caller: &Caller,
        text: &Text,
        task: RecordId,
    ) -> Result<Option<&mut LocalFile>> {
        Ok(self.file(caller, text, task).await?.filter(|file| file.position(task).is_some()))
    }

    /// The worktree's version of the change that `task` is in.
    pub(crate) async fn file(
        &mut self,
        caller: &Caller,
        text: &Text,
        task: RecordId,
    ) -> Result<Option<&mut LocalFile>> {
        self.is_tracked = false;
        if local_project(caller).as_ref() != Some(&text.change.project) {
            return Ok(None);
        }
        if self.worktree.is_none()
            && let Some(mut worktree) = Box::pin(worktree(caller)).await?
        {
            Box::pin(worktree.lock()).await.map_err(failure)?;
            let site = worktree.site().map_err(failure)?;
            self.worktree = Some((worktree, site));
        }
        let Some((worktree, site)) = &self.worktree else { return Ok(None) };
        let context = Box::pin(queue::context_at(caller, task, Some(site.clone()))).await?;
        let Some(path) = context.and_then(|context| context.git_path) else { return Ok(None) };
        self.is_tracked = true;
        Ok(match self.files.entry(path.clone()) {
            Entry::Occupied(file) => Some(file.into_mut()),
            Entry::Vacant(slot) => worktree.read(&path).map_err(failure)?.map(|original| {
                let lines = identify(&original.text, &text.text.known());
                slot.insert(LocalFile { path, lines, convention: text.text.convention.clone(), original })
            }),
        })
    }

    /// Whether the last task that was asked for should have been in this worktree.
    pub(crate) fn expected_task(&self) -> bool {
        self.is_tracked
    }

    /// Writes the files, and restores them if `commit` fails. Nothing is reported in between.
    pub(crate) async fn write_with<T>(&self, commit: impl Future<Output = Result<T>>) -> Result<T> {
        let result = match self.write() {
            Ok(()) => commit.await,
            Err(failure) => Err(failure),
        };
        result.inspect_err(|_| self.restore())
    }

    fn changed(&self) -> impl Iterator<Item = (&Worktree, &LocalFile, Vec<u8>)> {
        let files = self.files.values().filter(|file| file.text() != file.original.text);
        files.filter_map(|file| Some((&*self.worktree.as_ref()?.0, file, encode(&file.text(), file.original.encoding))))
    }

    fn write(&self) -> Result<()> {
        self.changed()
            .try_for_each(|(worktree, file, new)| worktree.write(&file.path, Some(&file.original.bytes), Some(&new)))
            .map_err(failure)
    }

    /// Skips a file that was not written, or that was edited since.
    pub(crate) fn restore(&self) {
        self.changed()
            .for_each(|(worktree, file, new)| drop(worktree.write(&file.path, Some(&new), Some(&file.original.bytes))));
    }

    /// Reports the worktree, if one was edited, and returns a revision that shows the result.
    pub(crate) async fn publish(&mut self) -> Result<Revision> {
        let Some((worktree, _)) = &mut self.worktree else { return Ok(Revision::default()) };
        Box::pin(worktree.publish()).await.map_err(failure)?;
        Ok(Revision(worktree.session.state().revision))
    }
}

impl LocalFile {
    fn text(&self) -> String {
        self.lines.iter().map(|line| line.block.print()).collect()
    }

    pub(crate) fn position(&self, task: RecordId) -> Option<usize> {
        self.lines.iter().position(|line| line.id == task)
    }

    /// An inserted line gets the id [`RecordId::ROOT`].
    pub(crate) fn apply(&mut self, ops: Result<Vec<Op<RecordId>>, EditError>) -> Result<()> {
        let ops = ops.map_err(|error| crate::task::edit_failure(&self.path, &error))?;
        let placed = zyflow_spec::apply(&self.lines, &ops)
            .map_err(|error| Failure::new(Code::Invalid, format!("{}: {error}", self.path)))?;
        self.lines =
            placed.into_iter().map(|line| Known { id: line.id.unwrap_or(RecordId::ROOT), block: line.block }).collect();
        Ok(())
    }

    /// Ticks or unticks a task, and returns whether it is ticked for this status. Starting work edits nothing.
    pub(crate) fn set_status(&mut self, task: RecordId, status: Status) -> Result<bool> {
        let Some(at) = self.position(task) else { return Ok(false) };
        let blocks: Vec<Block> = self.lines.iter().map(|line| line.block.clone()).collect();
        let shown = facts(&blocks, &self.convention)
            .swap_remove(at)
            .and_then(|facts| facts.state)
            .map(status_of)
            .unwrap_or_default();
        if shown == status || status == Status::Review || shown.is_open() && status.is_open() && status != Status::Todo
        {
            return Ok(!status.is_open());
        }
        let state = state_of(if status.is_open() { Status::Todo } else { status });
        let content = &mut self.lines[at].block.content;
        match express(&blocks.iter().collect::<Vec<_>>(), at, state, &self.convention) {
            Some(Expression::Mark(mark)) => content.mark = mark,
            Some(Expression::Tag { mark, text }) => (content.mark, content.text) = (mark, text),
            Some(Expression::Under { heading }) => {
                self.apply(move_task(&self.lines, task, Target::Under(self.lines[heading].id), &self.convention))?;
            }
            None => return Ok(false),
        }
        Ok(!status.is_open())
    }
}

pub(super) fn identify(text: &str, cluster: &[Known<RecordId>]) -> Vec<Known<RecordId>> {
    let document = parse_known(text, cluster);
    let ids = align(cluster, &document)
        .into_iter()
        .zip((0..u64::MAX).rev())
        .map(|(id, spare)| id.unwrap_or(RecordId::from_u64(spare)));
    ids.zip(document.blocks).map(|(id, block)| Known { id, block }).collect()
}
