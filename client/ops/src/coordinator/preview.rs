//! Predicts the text after an edit, so that several dependent steps can be planned into one command.

use std::borrow::Cow;
use std::collections::BTreeMap;

use zyflow_machine::command::{Anchor, BlockOp};

use super::{Change, spec_block};

impl Change {
    /// The blocks after the rewordings and moves among `ops`. Their `facts` are not updated.
    pub(crate) fn preview(&self, ops: &[BlockOp]) -> Cow<'_, Self> {
        let mut result = Cow::Borrowed(self);
        // Blocks that are moved to the same anchor follow each other.
        let mut last_at = BTreeMap::new();
        for op in ops {
            let blocks = &mut result.to_mut().blocks;
            if let BlockOp::SetText { block, kind, lead, text } = op
                && let Some(part) = blocks.iter_mut().find(|part| part.row.id == *block)
            {
                let record = &mut part.row.record;
                (record.kind, record.lead, record.text.value) = (*kind, lead.clone(), text.clone());
                part.block = spec_block(record);
            } else if let BlockOp::Move { block, after } = op {
                let moved: Vec<_> = blocks.extract_if(.., |part| part.row.id == *block).collect();
                let anchor = last_at.insert(*after, Anchor::After(*block)).unwrap_or(*after);
                let at = blocks.iter().position(|part| Anchor::After(part.row.id) == anchor).map_or(0, |at| at + 1);
                blocks.splice(at..at, moved);
            }
        }
        result
    }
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
            BlockOp::Move { block: a, after: Anchor::After(b) },
        ];
        let printed: String = text.preview(&ops).blocks.iter().map(|part| part.block.print()).collect();
        assert_eq!(printed, "- [ ] c\n- [ ] d\n- [ ] b\n- [ ] a\n");
    }
}
