//! Finds the recorded edits that a save has overwritten, and that are still missing.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use zyflow_machine::id::{RecordId, Revision};
use zyflow_machine::record::{Block, Conflict, ConflictClass, Record};
use zyflow_machine::view::{Stored, View as _};
use zyflow_storage::tables::{TablesError, TablesView};

/// Edits in one response.
pub(super) const LISTED_MAX: usize = 100;

/// The newest such conflicts of a change. If one value was overwritten repeatedly, only the last time counts.
/// The class `Version` is left out: it marks removals that no known version explains as an accident.
pub(super) fn find(
    view: &TablesView,
    change: RecordId,
    conflicts: &[(RecordId, Arc<Stored>)],
) -> Result<BTreeSet<RecordId>, TablesError> {
    let pending = conflicts.iter().filter_map(|(id, stored)| {
        let Some(Record::Conflict(conflict)) = &stored.record else { return None };
        let is_listed = conflict.is_overwrite() && conflict.class != ConflictClass::Version;
        (is_listed || conflict.settled.is_none()).then_some((*id, conflict))
    });
    let pending: BTreeMap<_, _> = pending.collect();
    let mut written = Written::new();
    for (_, stored) in if pending.is_empty() { Vec::new() } else { view.blocks(change)? } {
        let Some(block) = block_of(&stored) else { continue };
        for line in print(block, &block.mark.value).lines() {
            written.entry(line.to_owned()).or_default().push(block.text.at);
        }
    }
    let (mut found, mut seen) = (BTreeSet::new(), BTreeSet::new());
    for (id, conflict) in pending.into_iter().rev() {
        if found.len() < LISTED_MAX
            && seen.insert((conflict.block, &conflict.runtime))
            && is_missing(view, id.0.revision(), conflict, &written)?
        {
            found.insert(id);
        }
    }
    Ok(found)
}

/// When each occurrence of each line of a file was written.
type Written = BTreeMap<String, Vec<Revision>>;

fn is_missing(view: &TablesView, since: Revision, conflict: &Conflict, written: &Written) -> Result<bool, TablesError> {
    let Some(value) = &conflict.runtime else { return Ok(false) };
    let stored = conflict.block.map_or(Ok(None), |id| view.get(id))?;
    // An equal line that was there before is another one, unless the value is the whole file.
    let is_back =
        |line: &str| written.get(line).into_iter().flatten().any(|at| *at >= since || conflict.block.is_none());
    Ok(match (conflict.field.as_str(), stored.as_deref().and_then(block_of)) {
        ("mark", Some(block)) => block.mark.value != *value,
        ("text", Some(block)) if [&block.mark.value, " ", "x"].iter().any(|mark| print(block, mark) == *value) => false,
        ("text", _) | ("existence", None) => !value.lines().all(is_back),
        _ => false,
    })
}

fn print(block: &Block, mark: &str) -> String {
    [&block.lead, mark, &block.text.value].concat()
}

fn block_of(stored: &Stored) -> Option<&Block> {
    if let Some(Record::Block(block)) = &stored.record { Some(block) } else { None }
}
