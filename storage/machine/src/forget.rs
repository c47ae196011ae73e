//! Texts that nobody may read any more: what is left of a value when they are taken out of it.
//!
//! ```text
//!   1. Forget { records }   live records, each changed by facts as any other change is            some commands
//!   2. Forget { before }    no live record has it: whoever answers a `View` takes it out of every version up to there, at that entry
//! ```
//!
//! A version is what its fact makes of the version before, so all three lose a text alike. What names a record among its siblings stays while it
//! lives: others find it by that.

use crate::command::{Author, NewBlock, NewConflict, TaskField};
use crate::event::{Fact, Provenance};
use crate::record::{
    Attached, Block, Claim, Comment, Conflict, Point, Policy, Record, RightsChange, RowKind, Settled, TaskFields,
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// What stands where a text was taken out. No dialect reads anything into it.
pub const MARK: &str = "(removed)";

/// The shortest text that can be forgotten, in bytes: shorter ones are parts of words.
pub const TEXT_BYTES_MIN: usize = 6;

/// How often texts are taken out of what is left: beside a mark there may stand another one.
const ROUNDS_MAX: usize = 16;

/// Texts that are to be forgotten.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Texts(Vec<String>);

impl Texts {
    /// The longer ones go first: a shorter one may be a part of them.
    #[must_use]
    pub fn new(texts: impl IntoIterator<Item = String>) -> Self {
        let mut texts: Vec<String> = texts.into_iter().filter(|text| !text.is_empty()).collect();
        texts.sort_unstable_by(|one, other| (other.len(), one).cmp(&(one.len(), other)));
        texts.dedup();
        Self(texts)
    }

    /// Them, the longest first.
    #[must_use]
    pub fn all(&self) -> &[String] {
        &self.0
    }

    /// Whether any of them stands in `text`.
    #[must_use]
    pub fn are_in(&self, text: &str) -> bool {
        self.0.iter().any(|wanted| text.contains(wanted.as_str()))
    }

    /// What is left of `text`. Taken out of that again, nothing changes, unless the texts are made of parts of [`MARK`].
    #[must_use]
    pub fn taken_out_of(&self, text: &str) -> String {
        let mut left = text.to_owned();
        for _ in 0..ROUNDS_MAX {
            if !self.are_in(&left) {
                break;
            }
            left = self.0.iter().fold(left, |left, gone| left.replace(gone.as_str(), MARK));
        }
        left
    }

    fn clean(&self, text: &mut String) {
        if self.are_in(text) {
            *text = self.taken_out_of(text);
        }
    }

    fn clean_all<'t>(&self, texts: impl IntoIterator<Item = &'t mut String>) {
        for text in texts {
            self.clean(text);
        }
    }

    fn clean_fields(&self, fields: &mut [TaskField]) {
        for field in fields {
            self.clean_field(field);
        }
    }

    fn clean_some(&self, text: &mut Option<String>) {
        if let Some(text) = text {
            self.clean(text);
        }
    }

    fn clean_set(&self, texts: &mut BTreeSet<String>) {
        if texts.iter().any(|text| self.are_in(text)) {
            *texts = texts.iter().map(|text| self.taken_out_of(text)).collect();
        }
    }

    /// Takes them out of a record, its names included.
    pub fn clean_record(&self, record: &mut Record) {
        match record {
            Record::Project(project) => {
                self.clean(&mut project.name);
                self.clean_all(&mut project.files);
                self.clean_policy(&mut project.policy.value);
            }
            Record::Change(change) => self.clean(&mut change.path),
            Record::Block(block) => self.clean_block(block),
            Record::Conflict(conflict) => self.clean_conflict(conflict),
            Record::Comment(comment) => self.clean_comment(comment),
            Record::Point(point) => self.clean_point(point),
            Record::Principal(principal) => {
                self.clean(&mut principal.name);
                self.clean_some(&mut principal.owner);
                self.clean_set(&mut principal.groups);
                self.clean_all(principal.tokens.values_mut().map(|token| &mut token.note));
            }
            Record::Attachment(attachment) => self.clean_attached(&mut attachment.value),
            Record::Retention(_) | Record::Restore(_) => {}
        }
    }

    pub(crate) fn clean_attached(&self, value: &mut Attached) {
        match value {
            Attached::Redactions(_) | Attached::FileSize(_) | Attached::Project(_) | Attached::Transfer(_) => {}
            Attached::Settings(settings) => self.clean_all(settings.original_files.iter_mut().flatten()),
            // Its names decide who has access, so they stay.
            Attached::Account(account) => {
                self.clean_all(account.credentials.iter_mut().map(|device| &mut device.machine));
            }
            Attached::Trunk(trunk) => {
                self.clean_all(trunk.ignores.values_mut().chain([&mut trunk.repository, &mut trunk.branch]));
            }
            Attached::Branch(branch) => self.clean_all([&mut branch.name, &mut branch.person, &mut branch.pushed_to]),
            Attached::TrunkFile(file) => self.clean_all(
                file.lines.iter_mut().flat_map(|(_, line)| [&mut line.lead, &mut line.mark, &mut line.text]),
            ),
            Attached::Overlay(overlay) => {
                self.clean(&mut overlay.path);
                self.clean_set(&mut overlay.former_paths);
                self.clean_all(
                    overlay.work.values_mut().flat_map(|work| [&mut work.person, &mut work.branch, &mut work.path]),
                );
            }
            Attached::Ticket(ticket) => {
                self.clean_all([&mut ticket.holder, &mut ticket.user, &mut ticket.worker]);
                self.clean_all(ticket.queue_assignee.as_mut().map(|(name, _)| name));
            }
        }
    }

    /// Whether any of them is a part of what names a live record, or of what somebody else relies on: there it can't be taken out.
    #[must_use]
    pub fn are_in_name_of(&self, record: &Record) -> bool {
        match record {
            Record::Project(project) => {
                self.are_in(&project.name) || project.files.iter().any(|glob| self.are_in(glob))
            }
            Record::Change(change) => self.are_in(&change.path),
            Record::Point(point) => self.are_in(&point.name),
            Record::Principal(_) => true,
            Record::Block(_)
            | Record::Conflict(_)
            | Record::Comment(_)
            | Record::Retention(_)
            | Record::Restore(_)
            | Record::Attachment(_) => false,
        }
    }

    /// Takes them out of what a record is ordered by among its siblings, where that is a name.
    pub fn clean_order(&self, kind: RowKind, order: &mut Vec<u8>) {
        match kind {
            RowKind::Project | RowKind::Change | RowKind::Point | RowKind::Principal => {
                if let Ok(name) = str::from_utf8(order)
                    && self.are_in(name)
                {
                    *order = self.taken_out_of(name).into_bytes();
                }
            }
            RowKind::Block
            | RowKind::Conflict
            | RowKind::Comment
            | RowKind::Retention
            | RowKind::Restore
            | RowKind::Attachment => {}
        }
    }

    fn clean_block(&self, block: &mut Block) {
        self.clean(&mut block.lead);
        self.clean(&mut block.mark.value);
        self.clean(&mut block.text.value);
        let Some(task) = &mut block.task else { return };
        let TaskFields { status: _, assignee, priority: _, due, labels, blocked_by: _, note, requirements, claim } =
            &mut **task;
        self.clean_some(&mut assignee.value);
        self.clean_some(&mut due.value);
        self.clean_set(&mut labels.value);
        self.clean(&mut note.value);
        self.clean_set(&mut requirements.value);
        if let Some(claim) = &mut claim.value {
            self.clean(&mut claim.holder);
        }
    }

    pub(crate) fn clean_conflict(&self, conflict: &mut Conflict) {
        let Conflict { change: _, block: _, class: _, field: _, base, spec, runtime, author, settled } = conflict;
        self.clean_all([base, spec, runtime].into_iter().flatten());
        self.clean(author);
        if let Some(settled) = settled {
            self.clean_settled(settled);
        }
    }

    /// Takes them out of what a proposer couldn't unite.
    pub fn clean_new_conflict(&self, conflict: &mut NewConflict) {
        let NewConflict { block: _, class: _, field: _, base, spec, runtime, settlement } = conflict;
        self.clean_all([base, spec, runtime].into_iter().flatten());
        if let Some(settlement) = settlement {
            self.clean_some(&mut settlement.value);
        }
    }

    fn clean_settled(&self, settled: &mut Settled) {
        self.clean(&mut settled.author);
        self.clean_some(&mut settled.settlement.value);
    }

    pub(crate) fn clean_comment(&self, comment: &mut Comment) {
        self.clean(&mut comment.author);
        self.clean(&mut comment.text);
    }

    pub(crate) fn clean_point(&self, point: &mut Point) {
        self.clean(&mut point.name);
        self.clean(&mut point.note);
        self.clean(&mut point.author);
    }

    pub(crate) fn clean_policy(&self, policy: &mut Policy) {
        // Its other texts are names that ZyFlow gave.
        self.clean_some(&mut policy.convention);
    }

    pub(crate) fn clean_field(&self, field: &mut TaskField) {
        match field {
            TaskField::Assignee(value) | TaskField::Due(value) => self.clean_some(value),
            TaskField::Labels(values) | TaskField::Requirements(values) => self.clean_set(values),
            TaskField::Note(value) => self.clean(value),
            TaskField::Status(_) | TaskField::Priority(_) | TaskField::BlockedBy(_) => {}
        }
    }

    fn clean_new_block(&self, NewBlock { kind: _, lead, mark, text }: &mut NewBlock) {
        self.clean_all([lead, mark, text]);
    }

    fn clean_set_task(&self, fields: &mut [TaskField], mark: &mut Option<String>) {
        self.clean_fields(fields);
        self.clean_some(mark);
    }

    /// Takes them out of what happened.
    pub fn clean_fact(&self, fact: &mut Fact) {
        match fact {
            Fact::ProjectCreated { name, files } => {
                self.clean(name);
                self.clean_all(files);
            }
            Fact::ChangeCreated { path, .. } | Fact::ChangeMoved { path } | Fact::ChangeRestored { path } => {
                self.clean(path);
            }
            Fact::BlockInserted { block, .. } => self.clean_new_block(block),
            Fact::BlockTextSet { lead, text, .. } => self.clean_all([lead, text]),
            Fact::BlockMarked { mark, .. } => self.clean(mark),
            Fact::TaskSet { fields, mark } => self.clean_set_task(fields, mark),
            Fact::Claimed { claim: Claim { holder, until: _ }, fields, mark } => {
                self.clean(holder);
                self.clean_set_task(fields, mark);
            }
            Fact::BlockRestored { block, fields, .. } => {
                self.clean_new_block(block);
                self.clean_fields(fields);
            }
            Fact::ConflictRecorded(conflict) => self.clean_conflict(conflict),
            Fact::ConflictSettled(settled) | Fact::ConflictRestored { settled: Some(settled) } => {
                self.clean_settled(settled);
            }
            Fact::PolicySet(policy) => self.clean_policy(policy),
            Fact::Commented(comment) => self.clean_comment(comment),
            Fact::PointCreated(point) => self.clean_point(point),
            Fact::PrincipalCreated { name, .. } => self.clean(name),
            Fact::RightsChanged { of, change } => {
                self.clean(of);
                match change {
                    RightsChange::Joined { group: name }
                    | RightsChange::Left { group: name }
                    | RightsChange::Owned { by: name } => self.clean(name),
                    RightsChange::TokenMade { token, .. } => self.clean(&mut token.note),
                    RightsChange::Granted { .. }
                    | RightsChange::Revoked { .. }
                    | RightsChange::TokenEnded { .. }
                    | RightsChange::Confirmed
                    | RightsChange::Removed => {}
                }
            }
            Fact::ChangeDeleted
            | Fact::BlockMoved { .. }
            | Fact::BlockDeleted
            | Fact::Released
            | Fact::ConflictRestored { settled: None }
            | Fact::PointRemoved
            | Fact::RetentionCreated(_)
            | Fact::RetentionSet(_)
            | Fact::HorizonMoved { .. }
            | Fact::Restored(_) => {}
        }
    }

    /// Takes them out of who did it.
    pub fn clean_provenance(&self, provenance: &mut Provenance) {
        let Provenance { author: Author { name, clock_ms: _ }, time: _, request: _ } = provenance;
        self.clean(name);
    }
}

/// Whether a version is what its event makes of the one before, or what is left of that: a text may have been forgotten when one of them was
/// written already. Then it doesn't count either since when a field is as it is, which depends on whether it had been so before.
#[must_use]
pub fn is_left_of((made, made_order): (Option<&Record>, &[u8]), (stored, order): (Option<&Record>, &[u8])) -> bool {
    if made == stored && made_order == order {
        return true;
    }
    let (Some(made), Some(stored)) = (made, stored) else { return false };
    let mut made = made.clone();
    if let (Record::Block(made), Record::Block(stored)) = (&mut made, stored) {
        (made.text.at, made.mark.at) = (stored.text.at, stored.mark.at);
        if let (Some(made), Some(stored)) = (&mut made.task, &stored.task) {
            for field in stored.values() {
                if made.has(&field) {
                    made.set(&field, stored.at(&field));
                }
            }
        }
    }
    let name = |order: &[u8]| String::from_utf8_lossy(order).into_owned();
    let written = format!("{stored:?}");
    written.contains(MARK)
        && is_rest(&format!("{made:?}"), &written)
        && (made_order == order || is_rest(&name(made_order), &name(order)))
}

/// Whether `rest` is `whole` with marks in the place of some parts.
fn is_rest(whole: &str, rest: &str) -> bool {
    let parts: Vec<&str> = rest.split(MARK).collect();
    let (first, others) = parts.split_first().expect("invariant: a split text has a first part");
    let Some(mut left) = whole.strip_prefix(first) else { return false };
    let Some((last, others)) = others.split_last() else { return left.is_empty() };
    for part in others {
        let Some((_, after)) = left.split_once(part) else { return false };
        left = after;
    }
    left.ends_with(last)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_left_is_told_from_something_else() {
        assert!(is_rest("a hunter2 b hunter2", "a (removed) b (removed)"));
        assert!(is_rest("a (removed)", "a (removed)") && is_rest("same", "same"));
        for (whole, rest) in
            [("a hunter2 b", "a (removed) c"), ("hunter2", "x(removed)"), ("same", "other"), ("same!", "same")]
        {
            assert!(!is_rest(whole, rest), "{whole}, {rest}");
        }
    }

    #[test]
    fn a_text_beside_a_mark_goes_too() {
        let texts = texts(&["hunter2", "password=("]);
        let left = texts.taken_out_of("password=hunter2");
        assert!(!texts.are_in(&left), "{left}");
        assert_eq!(texts.taken_out_of(&left), left);
    }

    fn texts(all: &[&str]) -> Texts {
        Texts::new(all.iter().map(|text| (*text).to_owned()))
    }

    #[test]
    fn the_longest_text_goes_first() {
        let texts = texts(&["hunter2", "", "hunter2-and-more", "hunter2"]);
        assert_eq!(texts.all(), ["hunter2-and-more", "hunter2"]);
        assert_eq!(texts.taken_out_of("a hunter2-and-more, hunter2!"), "a (removed), (removed)!");
        assert!(texts.are_in("xhunter2x") && !texts.are_in("hunter 2"));
    }
}
