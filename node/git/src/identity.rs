//! Which lines and files are the same across the trunk, branches and the cluster.
//!
//! Within one line of history, [`zyflow_spec::align`] follows a task through any edit. Between independent branches
//! only an equal title counts, because two branches readily give one number to different tasks.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use zyflow_machine::id::RecordId;
use zyflow_spec::{Block, BlockKind, Document, align};

use crate::file::{File, Line};

/// Lines after the previous match in which a blank line or a paragraph is looked for.
const LOOKAHEAD_MAX: usize = 200;

pub(crate) fn is_task(block: &Block) -> bool {
    block.kind == BlockKind::Task
}

pub(crate) fn hash(text: &str) -> u64 {
    let mut prefix = [0; 8];
    blake3::Hasher::new().update(text.as_bytes()).finalize_xof().fill(&mut prefix);
    u64::from_be_bytes(prefix)
}

pub(crate) fn title_hash(block: &Block) -> u64 {
    hash(&block.plain_title())
}

/// Gives the blocks at `positions` the ids of the `earlier` versions of themselves.
pub(crate) fn follow(ids: &mut [Option<RecordId>], text: &Document, positions: &[usize], earlier: &[Line]) {
    let part = Document { blocks: positions.iter().map(|at| text.blocks[*at].clone()).collect(), problems: Vec::new() };
    for (at, id) in positions.iter().zip(align(earlier, &part)) {
        ids[*at] = id;
    }
}

/// Gives new blocks without an id the ids of equal lines that the cluster has from elsewhere.
pub(crate) fn adopt(
    ids: &mut [Option<RecordId>],
    text: &Document,
    is_new: impl Fn(usize) -> bool,
    lines: &[Line],
    excluded: &BTreeSet<RecordId>,
) {
    let mut used: BTreeSet<_> = ids.iter().flatten().copied().collect();
    let positions: BTreeMap<_, _> = lines.iter().enumerate().map(|(at, line)| (line.id, at)).collect();
    let mut by_title: BTreeMap<_, VecDeque<_>> = BTreeMap::new();
    for line in lines.iter().filter(|line| !used.contains(&line.id) && !excluded.contains(&line.id)) {
        if matches!(line.block.kind, BlockKind::Task | BlockKind::Heading) {
            by_title.entry((line.block.kind, title_hash(&line.block))).or_default().push_back(line.id);
        }
    }
    for (at, block) in text.blocks.iter().enumerate() {
        if ids[at].is_none() && is_new(at) {
            ids[at] = by_title.get_mut(&(block.kind, title_hash(block))).and_then(VecDeque::pop_front);
            used.extend(ids[at]);
        }
    }
    let mut next = 0;
    for (at, block) in text.blocks.iter().enumerate() {
        if ids[at].is_none() && is_new(at) {
            let mut gap = lines[next..].iter().take(LOOKAHEAD_MAX).take_while(|line| !used.contains(&line.id));
            ids[at] = gap.find(|line| line.block == *block && !excluded.contains(&line.id)).map(|line| line.id);
            used.extend(ids[at]);
        }
        next = ids[at].and_then(|id| positions.get(&id)).map_or(next, |at| at + 1);
    }
}

/// What identifies a plan wherever it is.
#[derive(Debug)]
pub(crate) struct Fingerprint {
    titles: BTreeSet<u64>,
    /// The id of a file that is one task.
    id: Option<String>,
}

impl Fingerprint {
    pub(crate) fn of<'b>(blocks: impl IntoIterator<Item = &'b Block>) -> Self {
        let mut tasks = blocks.into_iter().filter(|block| is_task(block)).peekable();
        // The checkboxes of such files are often the same in all of them.
        match tasks.next_if(|first| first.content.lead.starts_with("---")) {
            Some(only) => Self { titles: [title_hash(only)].into(), id: only.explicit_id().map(str::to_lowercase) },
            None => Self { titles: tasks.map(title_hash).collect(), id: None },
        }
    }

    pub(crate) fn of_file(file: &File) -> Self {
        let mut print = Self::of(file.trunk.iter().chain(&file.lines).map(|line| &line.block));
        if print.titles.is_empty() {
            print.titles.extend(file.overlay.withdrawn.iter().map(|(_, title)| *title));
        }
        print
    }

    /// Whether two files at one path are versions of one plan.
    pub(crate) fn is_same_plan(&self, other: &Self) -> bool {
        let smaller = self.titles.len().min(other.titles.len());
        2 * self.titles.intersection(&other.titles).count() > smaller || smaller == 0
    }

    /// Of the files that have disappeared, removes and returns the one that has moved to `path`.
    pub(crate) fn take_source<T>(&self, path: &str, gone: &mut Vec<(String, Self, T)>) -> Option<(String, T)> {
        let scores = gone.iter().enumerate().filter_map(|(at, (old, print, _))| {
            let shared = self.titles.intersection(&print.titles).count();
            let has_same_id = self.id.is_some() && self.id == print.id;
            let common_end = old.bytes().rev().zip(path.bytes().rev()).take_while(|(one, other)| one == other).count();
            (has_same_id || shared > 0 && self.is_same_plan(print)).then_some((has_same_id, shared, common_end, at))
        });
        let (.., at) = scores.max()?;
        let (old, _, value) = gone.swap_remove(at);
        Some((old, value))
    }
}
