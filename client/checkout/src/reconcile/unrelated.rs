//! Merges two texts without a common history, as on the first sync. Lines are matched by likeness, and none is removed.

use std::collections::BTreeMap;

use zyflow_machine::id::RecordId;
use zyflow_spec::{
    Block, BlockKind, Conflict, ConflictClass, ConflictField, Document, Known, Merge, Op, align, common_words, merge3,
};

use crate::text::KnownText;

/// Returns the assumed base and the merge. A tick wins. If words differ, the cluster's are kept with a conflict, unless
/// the file only adds to them.
pub(super) fn merge(cluster: &KnownText, local: &Document) -> (Vec<Known<RecordId>>, Merge<RecordId>) {
    let current: BTreeMap<RecordId, &Block> = cluster.blocks.iter().map(|known| (known.id, &known.block)).collect();
    let pairs: Vec<(RecordId, &Block, &Block)> = align(&cluster.blocks, local)
        .into_iter()
        .zip(&local.blocks)
        .filter_map(|(id, ours)| Some((id?, ours, *current.get(&id?)?)))
        .collect();
    let base: Vec<_> =
        pairs.iter().map(|(id, ours, theirs)| Known { id: *id, block: without_mark(ours, theirs) }).collect();
    let mut merge = merge3(&base, local, &cluster.blocks);
    for (id, ours, theirs) in pairs {
        unite_words(id, ours, theirs, &mut merge);
    }
    (base, merge)
}

/// `ours`, unticked where `theirs` has another mark.
fn without_mark(ours: &Block, theirs: &Block) -> Block {
    let mut block = ours.clone();
    if theirs.kind == BlockKind::Task && ours.content.mark != theirs.content.mark {
        " ".clone_into(&mut block.content.mark);
    }
    block
}

fn unite_words(id: RecordId, ours: &Block, theirs: &Block, merge: &mut Merge<RecordId>) {
    let (our, their) = (&ours.content.text, &theirs.content.text);
    if our == their {
        return;
    }
    let common = common_words(our, their);
    let is_all_of = |text: &str| common.iter().copied().eq(text.split_whitespace());
    if is_all_of(our) {
        return;
    }
    if is_all_of(their) && ours.kind == theirs.kind {
        let (lead, text) = (theirs.content.lead.clone(), our.clone());
        merge.ops.push(Op::SetText { id, lead, text, kind: theirs.kind });
        return;
    }
    // Neither text is a version of the other that anybody remembers.
    let (class, field) = (ConflictClass::Version, ConflictField::Text);
    let (ours, theirs) = (Some(ours.print()), Some(theirs.print()));
    merge.conflicts.push(Conflict { id: Some(id), class, field, base: None, ours, theirs });
}
