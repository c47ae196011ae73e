//! Predicts the text after an edit, so that several dependent steps can be planned into one command.

use std::borrow::Cow;
use std::collections::BTreeMap;

use zyflow_machine::command::{Anchor, BlockOp, BlockRef, TaskField};
use zyflow_machine::id::{RecordId, Revision};
use zyflow_machine::record::Block;

use super::{Change, Part, spec_block};

impl Change {
    /// The existing blocks after `ops`. Inserted blocks have no id yet and are left out; `facts` are not updated.
    pub(crate) fn preview(&self, ops: &[BlockOp]) -> Cow<'_, Self> {
        let mut text = Cow::Borrowed(self);
        // Blocks that are moved to the same anchor follow each other.
        let mut last_at = BTreeMap::new();
        for op in ops {
            let blocks = &mut text.to_mut().blocks;
            match op {
                BlockOp::SetText { block, kind, lead, text } => modify(blocks, *block, |record| {
                    (record.kind, record.lead, record.text.value) = (*kind, lead.clone(), text.clone());
                }),
                BlockOp::SetMark { block, mark, status } => {
                    modify(blocks, *block, |record| record.mark.value.clone_from(mark));
                    set_fields(blocks, *block, status.map(TaskField::Status).as_slice());
                }
                BlockOp::SetFields { block: BlockRef::Known(block), fields } => set_fields(blocks, *block, fields),
                BlockOp::SetBlockers { block: BlockRef::Known(block), on } => {
                    let known =
                        on.iter().filter_map(|other| if let BlockRef::Known(id) = other { Some(*id) } else { None });
                    set_fields(blocks, *block, &[TaskField::BlockedBy(known.collect())]);
                }
                BlockOp::Move { block, after } => {
                    let moved: Vec<_> = blocks.extract_if(.., |part| part.row.id == *block).collect();
                    let anchor = last_at.insert(*after, Anchor::After(*block)).unwrap_or(*after);
                    let at = blocks.iter().position(|part| Anchor::After(part.row.id) == anchor).map_or(0, |at| at + 1);
                    blocks.splice(at..at, moved);
                }
                BlockOp::Delete { block } => blocks.retain(|part| part.row.id != *block),
                BlockOp::Insert { .. }
                | BlockOp::Revive { .. }
                | BlockOp::Resolve { .. }
                | BlockOp::SetFields { .. }
                | BlockOp::SetBlockers { .. } => {}
            }
        }
        text
    }
}

fn modify(blocks: &mut [Part], id: RecordId, change: impl FnOnce(&mut Block)) {
    if let Some(part) = blocks.iter_mut().find(|part| part.row.id == id) {
        change(&mut part.row.record);
        part.block = spec_block(&part.row.record);
    }
}

fn set_fields(blocks: &mut [Part], id: RecordId, fields: &[TaskField]) {
    modify(blocks, id, |record| {
        let Some(task) = &mut record.task else { return };
        for field in fields {
            task.set(field, Revision::default());
        }
    });
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::coordinator::testing::change;

    #[test]
    fn moved_blocks_keep_the_order_of_their_operations() {
        let text = change("- [ ] a\n- [ ] b\n- [ ] c\n- [ ] d\n", &[]);
        let [a, b, c, d] = [0, 1, 2, 3].map(|at| text.blocks[at].row.id);
        let ops = [
            BlockOp::Move { block: c, after: Anchor::Start },
            BlockOp::Move { block: d, after: Anchor::Start },
            BlockOp::SetMark { block: a, mark: "x".to_owned(), status: None },
            BlockOp::Delete { block: b },
        ];
        let printed: String = text.preview(&ops).blocks.iter().map(|part| part.block.print()).collect();
        assert_eq!(printed, "- [ ] c\n- [ ] d\n- [x] a\n");
    }
}
