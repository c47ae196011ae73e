//! Matches a new file with the missing file that it was moved from, even if it was edited too.

use zyflow_spec::{BlockKind, align, is_reworded, parse};

use crate::text::KnownText;

/// The one missing file that has the `id:` of the new file `text`, or else shares over half of its tasks with it.
#[must_use]
pub fn origin(text: &str, gone: &[KnownText]) -> Option<usize> {
    let document = parse(text);
    if let Some(id) = document.blocks.first().and_then(zyflow_spec::Block::file_id) {
        let mut same =
            (0..gone.len()).filter(|at| gone[*at].blocks.first().and_then(|known| known.block.file_id()) == Some(id));
        if let (Some(at), None) = (same.next(), same.next()) {
            return Some(at);
        }
    }
    let tasks = document.blocks.iter().filter(|block| block.kind == BlockKind::Task).count();
    let common = |old: &KnownText| {
        let ids = align(&old.blocks, &document);
        let same = ids.iter().zip(&document.blocks).filter(|(id, block)| {
            let old = old.blocks.iter().find(|known| Some(known.id) == **id).map(|known| &known.block);
            let is_task = |old: &&zyflow_spec::Block| old.kind == BlockKind::Task && block.kind == BlockKind::Task;
            old.filter(is_task)
                .is_some_and(|old| old.title() == block.title() || is_reworded(old.title(), block.title()))
        });
        let old_tasks = old.blocks.iter().filter(|known| known.block.kind == BlockKind::Task).count();
        Some(same.count()).filter(|same| same * 2 > tasks.max(old_tasks))
    };
    let mut found: Vec<(usize, usize)> =
        gone.iter().enumerate().filter_map(|(at, old)| Some((common(old)?, at))).collect();
    found.sort_unstable();
    match found.as_slice() {
        [.., (second, _), (first, _)] if second == first => None,
        [.., (_, at)] => Some(*at),
        [] => None,
    }
}

#[cfg(test)]
mod tests {
    use zyflow_machine::id::{RecordId, Revision};
    use zyflow_spec::Known;

    use super::*;

    const TENT: &str = "# Tent\n- [ ] 1. Buy pegs\n- [ ] 2. Sew the door\n- [ ] 3. Wash the floor\n";
    const TAXES: &str = "# Taxes\n- [ ] 1. Find receipts\n- [ ] 2. Call the bank\n- [ ] 3. Send the form\n";

    fn known(text: &str) -> KnownText {
        let blocks = (1..).zip(parse(text).blocks);
        let blocks = blocks.map(|(id, block)| Known { id: RecordId::from_u64(id), block }).collect();
        KnownText { revision: Revision(1), blocks }
    }

    #[test]
    fn a_file_that_moved_with_an_edit_is_known_by_most_of_its_tasks() {
        let gone = [known(TAXES), known(TENT)];
        let edited = format!("{}- [ ] 4. Dry the ropes\n", TENT.replace("Sew the door", "Sew the back door"));
        assert_eq!(origin(&edited, &gone), Some(1));
        assert_eq!(origin(&TENT.replace("# Tent", "# Camp").replace("[ ] 1", "[x] 1"), &gone), Some(1));
    }

    #[test]
    fn a_new_plan_is_no_file_that_moved() {
        assert_eq!(origin(TAXES, &[known(TENT)]), None);
        assert_eq!(origin(&format!("{TENT}{}", TAXES.repeat(2)), &[known(TENT)]), None, "it holds too little of it");
        assert_eq!(origin(TENT, &[known(TENT), known(TENT)]), None, "it could be either");
        assert_eq!(origin("", &[known("")]), None);
    }
}
