//! Lets a fresh clone join without `--take`: git has its texts, so nothing can be lost.

use zyflow_spec::{BlockKind, align, parse};

use super::Rules;
use super::host::{Host, Repository as _};
use crate::cluster::Cluster;
use crate::path::FilePath;
use crate::plan::{Side, Take};
use crate::scan::Scanned;

/// Past texts that are compared with a committed one. An older one is merged instead.
const REVISIONS_MAX: usize = 200;

impl<C: Cluster, H: Host> Rules<C, H> {
    /// `None` if the file has uncommitted edits, or seems to be another plan.
    pub(super) fn take_for_untouched(&mut self, path: &FilePath, side: &Side, scanned: &Scanned) -> Option<Take> {
        let Side::Live { change, text } = side else { return None };
        if text.text() == scanned.text || self.git.as_mut()?.is_clean(path, &scanned.bytes) != Ok(Some(true)) {
            return None;
        }
        for revision in self.cluster.revisions(*change, REVISIONS_MAX).ok()? {
            if self.text_at(*change, revision).ok()?.is_some_and(|past| past.text() == scanned.text) {
                return Some(Take::Cluster);
            }
        }
        let local = parse(&scanned.text);
        let tasks = align(&text.blocks, &local)
            .into_iter()
            .zip(&local.blocks)
            .filter(|(_, block)| block.kind == BlockKind::Task);
        let is_shared = |(id, block): &(_, &zyflow_spec::Block)| {
            text.blocks.iter().any(|line| Some(line.id) == *id && line.block.plain_title() == block.plain_title())
        };
        let (shared, own): (Vec<_>, Vec<_>) = tasks.partition(is_shared);
        (shared.len() >= own.len()).then_some(Take::Merge)
    }
}
