//! The trunk record never moves back, and every revision has the statuses that its trunk and reports imply.

use super::{Operation, holds, unknown, violated};
use crate::verdict::Verdict;

const NAME: &str = "git";

pub(super) fn check(operations: &[&Operation<'_>]) -> Verdict {
    let mut syncs: Vec<_> = operations.iter().filter(|each| each.is_ok()).collect();
    syncs.sort_by_key(|each| each.revision());
    if let Some(wrong) = syncs.iter().find(|each| each.answered()[1] != each.answered()[2]) {
        return violated(
            NAME,
            "the statuses are not those that the trunk and the reports imply".to_owned(),
            wrong.entries(),
        );
    }
    if let Some(pair) = syncs.windows(2).find(|pair| pair[0].answered()[0].as_u64() > pair[1].answered()[0].as_u64()) {
        return violated(NAME, "the trunk record moved back".to_owned(), pair.iter().flat_map(|each| each.entries()));
    }
    syncs.last().map_or_else(
        || unknown(NAME, "no operation succeeded".to_owned()),
        |last| {
            holds(
                NAME,
                format!(
                    "{} reads agree with their reports and trunks, over {} commits",
                    syncs.len(),
                    last.answered()[0]
                ),
            )
        },
    )
}
