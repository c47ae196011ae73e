//! A deleted block that two writers edited comes back once.
//!
//! The first of them put it back as a new block, since its identity was gone. To the second it is the block that they both know:
//!
//! ```text
//! base      a b        local   a b+one        -> the first merge gives   a b+one   (b+one is new to the cluster)
//! current   a          local   a b+two        -> the second merge gives  a b+one+two, not a b+one b+two
//! ```
//! Only blocks that local edited and the cluster deleted are looked for, among those that are new to local, and only what is alike counts.
//! A line that local inserted too, at the same place, is that insertion and no block that came back, however alike they are.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;

use super::fold::fold;
use crate::align::{Known, align_blocks};
use crate::block::Block;
use crate::words::Fingerprint;

/// Likeness of a deleted block and a new one that makes them one, in thousandths: as much as between the same neighbours.
const REVIVED_LIKENESS_MIN: usize = 500;

/// For blocks of the base that the cluster deleted and local edited (`gone`), the id under which another writer put them back. `ids` are the
/// identities of the local blocks.
pub(super) fn revived<I: Copy + Ord + Debug>(
    base: &[Known<I>],
    gone: &BTreeSet<I>,
    local: &[Block],
    ids: &[Option<I>],
    current: &[Known<I>],
) -> BTreeMap<I, I> {
    if gone.is_empty() {
        return BTreeMap::new();
    }
    let known: BTreeSet<I> = base.iter().map(|known| known.id).collect();
    let old: Vec<&Known<I>> = base.iter().filter(|known| gone.contains(&known.id)).collect();
    let in_local: BTreeSet<I> = ids.iter().copied().flatten().collect();
    let shared: BTreeSet<I> = current.iter().map(|block| block.id).filter(|id| in_local.contains(id)).collect();
    // Gone blocks fold too, so that an equal new line beside one doesn't take what was put back for it.
    let placed: Vec<Option<I>> = ids.iter().map(|id| id.filter(|id| !gone.contains(id))).collect();
    let folds = fold(local, &placed, current, |id| shared.contains(&id), |id| known.contains(&id));
    let inserted: BTreeSet<I> = ids.iter().zip(folds).filter_map(|(id, fold)| fold.filter(|_| id.is_none())).collect();
    let is_new = |block: &&Known<I>| !known.contains(&block.id) && !inserted.contains(&block.id);
    let new: Vec<&Known<I>> = current.iter().filter(is_new).collect();
    let old_blocks: Vec<&Block> = old.iter().map(|known| &known.block).collect();
    let new_blocks: Vec<&Block> = new.iter().map(|known| &known.block).collect();
    let matched = align_blocks(&old_blocks, &new_blocks);
    let pair = |(new, old_at): (&&Known<I>, Option<usize>)| {
        let old = old_at.and_then(|at| old.get(at))?;
        let likeness = Fingerprint::of(old.block.title()).likeness(&Fingerprint::of(new.block.title()));
        let is_alike = old.block.content.text == new.block.content.text || likeness >= REVIVED_LIKENESS_MIN;
        let is_same = old.block.kind == new.block.kind && is_alike;
        is_same.then_some((old.id, new.id))
    };
    new.iter().zip(matched).filter_map(pair).collect()
}
