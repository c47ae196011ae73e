//! Takes texts out of live records, by the facts that any other change would have; and says since when no older version has them.

use super::{Cause, Decided, invalid};
use crate::command::{Forget, TaskField};
use crate::event::Fact;
use crate::forget::{MARK, TEXT_BYTES_MIN, Texts};
use crate::id::RecordId;
use crate::level::Level;
use crate::limits::{self, check};
use crate::outcome::Reject;
use crate::record::{Attached, Block, Record, Redactions, TaskFields};
use crate::scratch::Scratch;
use crate::view::View;

pub(super) fn forget<V: View>(
    scratch: &mut Scratch<'_, V>,
    cause: Cause<'_>,
    asked: &Forget,
) -> Decided<Vec<RecordId>, V> {
    check_texts(asked.texts.all())?;
    if asked.before >= scratch.revision() {
        return Err(invalid("only what was there before can be forgotten").into());
    }
    check("records in which a text is to be forgotten", asked.records.len(), limits::FORGOTTEN_RECORDS_MAX)?;
    for id in &asked.records {
        if let Some(stored) = scratch.get(*id)?
            && let Some(mut value) = Attached::of(&stored).cloned()
        {
            asked.texts.clean_attached(&mut value);
            scratch.attach(stored.parent, value)?;
        }
        for fact in changes_of(scratch, *id, &asked.texts)? {
            let Some(stored) = scratch.get(*id)? else { break };
            scratch.change(*id, &stored, fact)?;
        }
    }
    if scratch.level() >= Level(5) {
        let mut redactions = Redactions::of(scratch.attached(RecordId::ROOT, Redactions::KEY)?);
        redactions.add(&asked.texts, scratch.revision(), cause.now);
        scratch.attach(RecordId::ROOT, Attached::Redactions(redactions))?;
    }
    Ok(Vec::new())
}

fn check_texts(texts: &[String]) -> Result<(), Reject> {
    check("texts to forget", texts.len(), limits::FORGOTTEN_TEXTS_MAX)?;
    check("bytes of the texts to forget", texts.iter().map(String::len).sum(), limits::NOTE_BYTES_MAX)?;
    if texts.is_empty() || texts.iter().any(|text| text.len() < TEXT_BYTES_MIN) {
        return Err(invalid(format!(
            "a text to forget has at least {TEXT_BYTES_MIN} bytes: a shorter one is part of many words"
        )));
    }
    if texts.iter().any(|text| MARK.contains(text.as_str())) {
        return Err(invalid(format!(
            "`{MARK}` stands where something was forgotten, so no part of it can be forgotten"
        )));
    }
    Ok(())
}

/// What has to happen to a live record so that it has none of the texts. What names it stays.
fn changes_of<V: View>(scratch: &Scratch<'_, V>, id: RecordId, texts: &Texts) -> Decided<Vec<Fact>, V> {
    let stored = scratch.get(id)?;
    let Some(record) = stored.as_ref().and_then(|stored| stored.record.as_ref()) else { return Ok(Vec::new()) };
    let fact = match record {
        Record::Block(block) => return Ok(changes_of_block(block, texts)),
        Record::Conflict(conflict) => {
            let mut clean = conflict.clone();
            texts.clean_conflict(&mut clean);
            (clean != *conflict).then_some(Fact::ConflictRecorded(clean))
        }
        Record::Comment(comment) => {
            let mut clean = comment.clone();
            texts.clean_comment(&mut clean);
            (clean != *comment).then_some(Fact::Commented(clean))
        }
        Record::Point(point) => {
            let mut clean = point.clone();
            texts.clean_point(&mut clean);
            clean.name.clone_from(&point.name);
            (clean != *point).then_some(Fact::PointCreated(clean))
        }
        Record::Project(project) => {
            let mut clean = project.policy.value.clone();
            texts.clean_policy(&mut clean);
            (clean != project.policy.value).then_some(Fact::PolicySet(clean))
        }
        Record::Change(_)
        | Record::Principal(_)
        | Record::Retention(_)
        | Record::Restore(_)
        | Record::Attachment(_) => None,
    };
    Ok(fact.into_iter().collect())
}

fn changes_of_block(block: &Block, texts: &Texts) -> Vec<Fact> {
    let mut facts = Vec::new();
    if texts.are_in(&block.text.value) || texts.are_in(&block.lead) {
        let (lead, text) = (texts.taken_out_of(&block.lead), texts.taken_out_of(&block.text.value));
        facts.push(Fact::BlockTextSet { kind: block.kind, lead, text });
    }
    if texts.are_in(&block.mark.value) {
        facts.push(Fact::BlockMarked { mark: texts.taken_out_of(&block.mark.value), status: None });
    }
    if let Some(task) = &block.task {
        let fields = changed_fields(task, texts);
        if !fields.is_empty() {
            facts.push(Fact::TaskSet { fields, mark: None });
        }
        // Whoever had it under that name takes it again.
        if task.claim.value.as_ref().is_some_and(|claim| texts.are_in(&claim.holder)) {
            facts.push(Fact::Released);
        }
    }
    facts
}

fn changed_fields(task: &TaskFields, texts: &Texts) -> Vec<TaskField> {
    let clean = |mut field: TaskField| {
        let before = field.clone();
        texts.clean_field(&mut field);
        (field != before).then_some(field)
    };
    task.values().into_iter().filter_map(clean).collect()
}
