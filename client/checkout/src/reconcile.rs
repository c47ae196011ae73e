//! Decides what to do about one file, from its earlier versions, its text on disk and its text in the cluster.
//!
//! ```text
//!   candidates ──▶ choose the base ──▶ merge once ──▶ record what another plausible base would keep
//!   (`version`)       (`base`)         (`merge`)                    (`overwrites`)
//! ```
//! It is pure: it has no clock, disk, git or network.
//!
//! Local edits are proposed first, and only a text that contains them is written back. A text becomes a [`Version`]
//! only once the cluster has accepted its edits. The caller stores each command before sending it, and resends it
//! after a crash, so that no edit is merged twice.

mod base;
mod comments;
mod cuts;
mod duplicates;
mod evidence;
mod identity;
mod input;
mod known_lines;
mod merge;
pub mod moved;
mod overwrites;
pub mod pulled;
mod revive;
mod step;
#[cfg(test)]
mod tests;
mod unrelated;
mod version;

use zyflow_machine::command::Body;
use zyflow_machine::id::RecordId;
use zyflow_spec::parse;

use self::base::{Base, choose_base};
pub use self::base::{Reason, Start, choose};
pub(crate) use self::cuts::deleted_locally;
pub use self::input::{FromGit, Input, Origin, Side, Take};
pub use self::step::{Proposal, Step};
pub use self::version::{By, STORED_VERSIONS_MAX, VERSION_BYTES_MAX, VERSIONS_MAX, Version};
use crate::text::{KnownText, new_block};

/// The next step for a file. For an [`Origin::Displaced`] text, any step but a proposal means that it has nothing new.
#[must_use]
pub fn reconcile(input: &Input<'_>) -> Step {
    if let (Origin::Displaced(_), Some(local)) = (input.origin, input.local) {
        let Side::Live { change, text } = input.cluster else { return create(input, local) };
        return merge(input, *change, local, text);
    }
    let Some((synced, versions @ [.., newest])) = input.agreed else { return first_sync(input) };
    let need = versions.iter().map(|version| version.text.revision).max().unwrap_or_default();
    let is_edited = input.local.is_some_and(|local| !newest.text.is(local));
    match (input.local, input.cluster) {
        (_, Side::Absent) => Step::Behind { need },
        (_, Side::Live { text: KnownText { revision: at, .. }, .. } | Side::Deleted { at, .. }) if *at < need => {
            Step::Behind { need }
        }
        (None, Side::Deleted { .. }) => Step::Forget,
        (Some(local), Side::Deleted { .. }) => {
            let is_new = is_edited && choose(versions, &parse(local), local, input.origin).reason != Reason::Past;
            if is_new { create(input, local) } else { Step::Remove }
        }
        (None, Side::Live { change, text }) if *change != synced || !text.is(&newest.text.text()) => {
            Step::adopt(*change, None, None, text)
        }
        (None, Side::Live { text, .. }) if input.is_deletion_confirmed => {
            Step::Propose(Box::new(Body::DeleteChange { change: synced, base: text.revision }.into()))
        }
        (None, Side::Live { .. }) => Step::AwaitDeletion,
        (Some(local), Side::Live { change, text }) if is_edited => merge(input, *change, local, text),
        (Some(_), Side::Live { change, text }) if *change == synced && newest.text.blocks == text.blocks => {
            Step::Settled
        }
        (local, Side::Live { change, text }) => Step::adopt(*change, local, None, text),
    }
}

fn first_sync(input: &Input<'_>) -> Step {
    match (input.local, input.cluster, input.take) {
        (None, Side::Absent | Side::Deleted { .. }, _) => Step::Settled,
        (local, Side::Live { change, text }, take)
            if take == Some(Take::Cluster) || local.is_none_or(|local| text.is(local)) =>
        {
            Step::adopt(*change, local, None, text)
        }
        (Some(local), Side::Live { change, text }, Some(_)) => merge(input, *change, local, text),
        (_, Side::Live { .. }, _) | (_, Side::Deleted { .. }, None) => Step::NeedsTake,
        (_, Side::Deleted { .. }, Some(Take::Cluster)) => Step::Remove,
        (Some(local), ..) => create(input, local),
    }
}

fn merge(input: &Input<'_>, change: RecordId, local: &str, cluster: &KnownText) -> Step {
    match choose_base(input, change, local, cluster) {
        Base::NoEdit(seen) => Step::adopt(change, Some(local), seen.cloned(), cluster),
        Base::Unrelated(document) => merge::without_base(input, change, &document, cluster),
        Base::Edited(save) => merge::three_way(input, change, save),
    }
}

fn create(input: &Input<'_>, local: &str) -> Step {
    let blocks: Vec<_> = parse(local).blocks.iter().map(new_block).collect();
    let ids = vec![None; blocks.len()];
    let body = Body::CreateChange { project: input.project, path: input.path.to_owned(), blocks, ops: Vec::new() };
    Step::Propose(Box::new(Proposal { body, text: Some(local.to_owned()), ids, base: None }))
}
