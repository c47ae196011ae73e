//! Keeps a task's id when its line moves to another file.
//!
//! ```text
//!   cut, then pasted    the paste revives the task instead of inserting a new one
//!   pasted, then cut    a further command replaces the new task by the old one
//! ```
//! Only this checkout's recent edits count. Tasks match by `id:` or title, and never if there are two candidates.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use tokio::time::Instant;
use zyflow_machine::command::{Anchor, BlockOp, BlockRef, Body, EditMode, TaskField};
use zyflow_machine::id::{RecordId, Revision};
use zyflow_machine::outcome::Outcome;
use zyflow_machine::record::{Status, TaskFields};
use zyflow_spec::{Block, BlockKind, Content, Known};

use super::file::File;
use super::files::{Files, Tag};
use super::wait::Wait;
use crate::cluster::{Cluster, ClusterError};
use crate::config::Timing;
use crate::status::FileState;
use crate::text::new_block;

/// The longest time between the two saves of a move.
const WINDOW: Duration = Duration::from_mins(5);

/// Recent edits in memory: two of the largest files.
const EDITS_MAX: usize = 65_536;

/// Other files that a paste checks for its cut. More at once come from git, not from an editor.
const SOURCES_MAX: usize = 8;

/// A digest, so that no forgotten text stays here.
type Key = [u8; 32];

#[derive(Default)]
pub(super) struct TaskMoves {
    groups: BTreeMap<Key, Group>,
    by_age: VecDeque<(Instant, Key, RecordId)>,
    /// For each change, the old task that should replace each new one.
    replacements: BTreeMap<RecordId, BTreeMap<RecordId, RecordId>>,
    /// The revision that the next command must be based on.
    after: Revision,
    /// It is resent until it is answered. A strict edit is harmless to repeat.
    in_flight: Option<(RecordId, Body)>,
    retry_at: Option<Instant>,
}

/// The recent edits of tasks with one key.
#[derive(Default)]
struct Group {
    removed: BTreeMap<RecordId, Edit>,
    added: BTreeMap<RecordId, Edit>,
}

#[derive(Clone, Copy)]
struct Edit {
    change: RecordId,
    is_done: bool,
    at: Instant,
}

impl Group {
    /// The old task for each new one. A finished task is not revived as an open one: that is the next plan's routine.
    fn matches(&self, added: &[Edit]) -> Option<Vec<RecordId>> {
        let (from, to) = (self.removed.values().next()?.change, added.first()?.change);
        let fits = |(old, new): (&Edit, &Edit)| (old.change, new.change) == (from, to) && (new.is_done || !old.is_done);
        (from != to && self.removed.len() == added.len() && self.removed.values().zip(added).all(fits))
            .then(|| self.removed.keys().copied().collect())
    }
}

impl TaskMoves {
    /// Turns the pastes in a command into revivals. It waits briefly if the file that has such a task is being saved.
    pub(super) fn revive_pasted(
        &mut self,
        body: &mut Body,
        file: &File,
        others: &Files,
        now: Instant,
        timing: &Timing,
    ) -> Result<(), Wait> {
        let Body::Edit { change, ops, .. } = body else { return Ok(()) };
        self.expire(now);
        let mut pasted = BTreeMap::<_, (Vec<_>, Vec<_>)>::new();
        for op in ops {
            if let Some(block) = inserted(op)
                && let Some(key) = key(&block)
            {
                pasted
                    .entry(key)
                    .or_default()
                    .extend([(op, Edit { change: *change, is_done: block.is_done(), at: now })]);
            }
        }
        let recently = now.checked_sub(timing.quiet_cap).unwrap_or(now);
        if !pasted.is_empty() && file.unsynced.first_event > Some(recently) {
            let saved = others.tagged(Tag::Saved(recently)..=Tag::Saved(now)).take(SOURCES_MAX);
            let lines = saved.filter_map(|other| other.record.base()).flat_map(|base| &base.blocks);
            if lines.filter_map(|line| key(&line.block)).any(|key| pasted.contains_key(&key)) {
                return Err(Wait::Hold(now + timing.quiet, FileState::Syncing));
            }
        }
        for (key, (ops, edits)) in pasted {
            let group = self.groups.get(&key).filter(|group| group.added.is_empty());
            for (op, block) in ops.into_iter().zip(group.and_then(|group| group.matches(&edits)).unwrap_or_default()) {
                if let BlockOp::Insert { after, block: line } = op {
                    *op = BlockOp::Revive { block, after: *after, line: line.clone() };
                }
            }
        }
        Ok(())
    }

    /// Records the lines that an accepted command has removed and added.
    pub(super) fn record<'a>(
        &mut self,
        change: RecordId,
        revision: Revision,
        removed: impl Iterator<Item = &'a Known<RecordId>>,
        added: impl Iterator<Item = &'a Known<RecordId>>,
        now: Instant,
    ) {
        self.expire(now);
        let mut keys = BTreeSet::new();
        for (line, is_added) in removed.map(|line| (line, false)).chain(added.map(|line| (line, true))) {
            let Some(key) = key(&line.block) else { continue };
            let (group, edit) =
                (self.groups.entry(key).or_default(), Edit { change, is_done: line.block.is_done(), at: now });
            if !is_added {
                group.added.remove(&line.id);
                group.removed.insert(line.id, edit);
            } else if line.id.0.revision() == revision {
                group.added.insert(line.id, edit);
            } else {
                group.removed.remove(&line.id);
            }
            self.by_age.push_back((now, key, line.id));
            keys.insert(key);
        }
        for key in keys {
            let group = &self.groups[&key];
            let Some((oldest, _)) = group.removed.first_key_value() else { continue };
            // Deleting a copy doesn't affect its original.
            let (new, edits): (Vec<RecordId>, Vec<Edit>) = group.added.range(oldest..).unzip();
            if let Some(old) = group.matches(&edits) {
                self.replacements.entry(edits[0].change).or_default().extend(new.into_iter().zip(old));
                self.groups.remove(&key);
                self.after = self.after.max(revision);
            }
        }
    }

    pub(super) fn due(&self) -> Option<Instant> {
        self.retry_at
    }

    pub(super) fn awaits_revision(&self, applied: Revision) -> bool {
        applied < self.after
    }

    /// The next replacement to send.
    pub(super) fn command(
        &mut self,
        cluster: &impl Cluster,
        applied: Revision,
        now: Instant,
    ) -> Result<Option<Body>, ClusterError> {
        if self.retry_at.take_if(|at| *at <= now).is_some() {
            return Ok(self.in_flight.clone().map(|(_, body)| body));
        }
        if self.in_flight.is_some() || self.awaits_revision(applied) {
            return Ok(None);
        }
        while let Some((&change, old_ids)) = self.replacements.first_key_value() {
            if let Some(document) = cluster.document(change, None)? {
                let ops = replace(&document.blocks, &cluster.tasks(change)?, old_ids);
                if !ops.is_empty() {
                    let (base, mode, conflicts) = (document.revision, EditMode::Strict, Vec::new());
                    let (_, body) = self.in_flight.insert((change, Body::Edit { change, base, mode, ops, conflicts }));
                    return Ok(Some(body.clone()));
                }
            }
            self.replacements.remove(&change);
        }
        Ok(None)
    }

    pub(super) fn on_response(&mut self, result: &Result<Outcome, ClusterError>, retry_at: Instant) {
        let Some((change, body)) = self.in_flight.take() else { return };
        match result {
            Ok(Outcome::Accepted { revision, .. } | Outcome::Stale { revision, .. }) => {
                self.after = self.after.max(*revision);
            }
            Ok(_) | Err(ClusterError::Refused(_)) => {
                tracing::warn!(?result, "cannot give moved tasks their former ids");
                self.replacements.remove(&change);
            }
            Err(_) => (self.in_flight, self.retry_at) = (Some((change, body)), Some(retry_at)),
        }
    }

    fn expire(&mut self, now: Instant) {
        while let Some(&(at, key, id)) = self.by_age.front()
            && (now > at + WINDOW || self.by_age.len() > EDITS_MAX)
        {
            self.by_age.pop_front();
            let Some(Group { removed, added }) = self.groups.get_mut(&key) else { continue };
            for edits in [&mut *removed, added] {
                edits.extract_if(id..=id, |_, edit| edit.at == at).for_each(drop);
            }
            if removed.is_empty() && added.is_empty() {
                self.groups.remove(&key);
            }
        }
    }
}

/// Replaces new tasks by old ones, and carries their fields over. A new task that is already being worked on stays.
fn replace(
    lines: &[Known<RecordId>],
    tasks: &BTreeMap<RecordId, TaskFields>,
    old_ids: &BTreeMap<RecordId, RecordId>,
) -> Vec<BlockOp> {
    let (mut ops, mut revived, unset) = (Vec::new(), BTreeMap::new(), TaskFields::default());
    let pairs = lines.iter().filter_map(|line| Some((line, *old_ids.get(&line.id)?, tasks.get(&line.id)?)));
    let unused = pairs.filter(|(.., task)| task.claim.value.is_none() && task.note.value.is_empty());
    for (block, (line, old, task)) in (0..).map(BlockRef::New).zip(unused) {
        ops.push(BlockOp::Revive { block: old, after: Anchor::After(line.id), line: new_block(&line.block) });
        ops.push(BlockOp::Delete { block: line.id });
        let is_set = |field: &TaskField| {
            !unset.has(field) && !matches!(field, TaskField::Status(Status::Done) | TaskField::BlockedBy(_))
        };
        let fields: Vec<_> = task.values().into_iter().filter(is_set).collect();
        ops.extend((!fields.is_empty()).then_some(BlockOp::SetFields { block, fields }));
        revived.insert(line.id, block);
    }
    let name = |id: &RecordId| revived.get(id).copied().unwrap_or(BlockRef::Known(*id));
    for (id, task) in tasks.iter().filter(|(_, task)| !task.blocked_by.value.is_empty()) {
        if task.blocked_by.value.iter().chain([id]).any(|id| revived.contains_key(id)) {
            ops.push(BlockOp::SetBlockers { block: name(id), on: task.blocked_by.value.iter().map(name).collect() });
        }
    }
    ops
}

fn key(block: &Block) -> Option<Key> {
    let name = (block.kind == BlockKind::Task).then(|| block.file_id().unwrap_or_else(|| block.title()))?;
    (!name.is_empty()).then(|| blake3::hash(name.as_bytes()).into())
}

fn inserted(op: &BlockOp) -> Option<Block> {
    let BlockOp::Insert { block, .. } = op else { return None };
    let content = Content { lead: block.lead.clone(), mark: block.mark.clone(), text: block.text.clone() };
    Some(Block { kind: block.kind.try_into().ok()?, content })
}
