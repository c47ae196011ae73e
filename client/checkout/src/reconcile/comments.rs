//! Removes a comment whose lines the save has uncommented, even if a colleague has reformatted it. Otherwise its tasks
//! would be in the file twice.

use std::collections::BTreeSet;

use zyflow_machine::id::RecordId;
use zyflow_spec::{BlockKind, Document, Known, Merge, Op, without_format};

pub(super) fn remove_uncommented(
    merge: &mut Merge<RecordId>,
    base: &[Known<RecordId>],
    local: &Document,
    cluster: &[Known<RecordId>],
) {
    let is_comment = |known: &&Known<RecordId>| known.block.kind == BlockKind::Comment;
    let mut gone: BTreeSet<RecordId> = base.iter().filter(is_comment).map(|known| known.id).collect();
    let inserted =
        merge.ops.iter().filter_map(|op| if let Op::Insert { block, .. } = op { Some(block.print()) } else { None });
    let inserted: BTreeSet<String> = inserted.flat_map(|text| lines(&text)).collect();
    let hides = |known: &&Known<RecordId>| lines(&known.block.print()).iter().any(|line| inserted.contains(line));
    gone.extend(cluster.iter().filter(is_comment).filter(hides).map(|known| known.id));
    for id in merge.local_ids.iter().flatten() {
        gone.remove(id);
    }
    for op in &merge.ops {
        if let Op::Delete { id } = op {
            gone.remove(id);
        }
    }
    if gone.is_empty() {
        return;
    }
    let shown: BTreeSet<String> = local.blocks.iter().flat_map(|block| lines(&block.print())).collect();
    for known in cluster.iter().filter(|known| gone.contains(&known.id)) {
        if lines(&known.block.print()).iter().all(|line| shown.contains(line)) {
            merge.ops.push(Op::Delete { id: known.id });
            merge.conflicts.retain(|conflict| conflict.id != Some(known.id));
        }
    }
}

/// The lines of a block, or those that a comment hides, without what formatters change of them.
fn lines(text: &str) -> Vec<String> {
    let text = text.trim().trim_start_matches("<!--").trim_end_matches("-->").trim_matches('%');
    text.lines().map(without_format).filter(|line| !line.is_empty()).collect()
}
