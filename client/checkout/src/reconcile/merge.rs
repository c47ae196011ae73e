//! Merges a save into the cluster's text once, and turns the result into a command.

use std::collections::BTreeSet;

use zyflow_machine::command::{Body, EditMode, NewConflict};
use zyflow_machine::id::RecordId;
use zyflow_machine::record::Settlement;
use zyflow_spec::{Conflict, Document, Known, Settled, SettledConflict, merge3, settle};

use super::base::Save;
use super::input::Input;
use super::step::{Proposal, Step};
use super::{comments, duplicates, known_lines, overwrites, revive, unrelated};
use crate::text::{KnownText, new_conflict};

pub(super) fn three_way(input: &Input<'_>, change: RecordId, save: Save<'_>) -> Step {
    let (base, cluster) = (known_lines::base_lines(&save), &save.cluster.blocks);
    let mut merge = merge3(&base, &save.document, cluster);
    let overwrites::Records { open, mut quiet } = overwrites::find(&save, &merge);
    let duplicates = duplicates::find(&save, &base, &merge);
    let recorded: BTreeSet<_> = merge.conflicts.iter().map(|conflict| (conflict.id, conflict.field)).collect();
    let is_new = |record: &Conflict<_>| record.id.is_none() || !recorded.contains(&(record.id, record.field));
    merge.conflicts.extend(open.into_iter().chain(duplicates).filter(is_new));
    quiet.retain(is_new);
    comments::remove_uncommented(&mut merge, &base, &save.document, cluster);
    let settled = settle(merge, &base, &save.document, cluster, input.strategies);
    Merged { settled, quiet, base: save.base.into_owned() }.into_step(input, change, &save.document, save.cluster)
}

pub(super) fn without_base(input: &Input<'_>, change: RecordId, local: &Document, cluster: &KnownText) -> Step {
    let (base, mut merge) = unrelated::merge(cluster, local);
    comments::remove_uncommented(&mut merge, &base, local, &cluster.blocks);
    let settled = settle(merge, &base, local, &cluster.blocks, input.strategies);
    Merged { settled, quiet: Vec::new(), base: cluster.clone() }.into_step(input, change, local, cluster)
}

struct Merged {
    settled: Settled<RecordId>,
    quiet: Vec<Conflict<RecordId>>,
    base: KnownText,
}

impl Merged {
    fn into_step(self, input: &Input<'_>, change: RecordId, local: &Document, cluster: &KnownText) -> Step {
        let Settled { ops, local_ids: mut ids, inserted, conflicts, .. } = self.settled;
        if ops.is_empty() && conflicts.is_empty() {
            let blocks =
                ids.into_iter().zip(&local.blocks).map(|(id, block)| Some(Known { id: id?, block: block.clone() }));
            let seen = blocks.collect::<Option<_>>().map(|blocks| KnownText { revision: cluster.revision, blocks });
            return Step::adopt(change, input.local, seen, cluster);
        }
        // The state machine decides whether an inserted line gets its former id.
        let former: Vec<_> = inserted.iter().map(|at| (&local.blocks[*at], ids[*at].take())).collect();
        let in_use = cluster.blocks.iter().map(|known| known.id).chain(ids.iter().flatten().copied());
        let ops = revive::operations(ops, revive::former_ids(&former, input.versions_of(change), in_use));
        let conflicts = conflicts.into_iter().map(new_conflict).chain(self.quiet.into_iter().map(overwrite)).collect();
        let body = Body::Edit { change, base: cluster.revision, mode: EditMode::Merge, ops, conflicts };
        Step::Propose(Box::new(Proposal { body, text: input.local.map(str::to_owned), ids, base: Some(self.base) }))
    }
}

fn overwrite(conflict: Conflict<RecordId>) -> NewConflict {
    let settlement = Some(Settlement::overwrite(conflict.ours.clone()));
    NewConflict { settlement, ..new_conflict(SettledConflict { conflict, settled: None, value: None }) }
}
