//! Compares two states of a task, field by field.

use serde::Serialize;
use serde_json::{Map, Value, json};
use utoipa::ToSchema;
use zyflow_machine::command::TaskField;
use zyflow_machine::record::{Block, TaskFields};

use crate::event::field;
use crate::queue::Claim;

/// Fields by their names.
pub type Fields = Map<String, Value>;

/// A field that has changed.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct FieldChange {
    /// The field's name.
    pub field: String,
    /// The value before, or `null`.
    pub old: Value,
    /// The value after, or `null`.
    pub new: Value,
}

impl FieldChange {
    /// On one line: `status: todo -> done`.
    #[must_use]
    pub fn line(&self) -> String {
        let shown = |value: &Value| {
            let text = match value {
                Value::Null => String::new(),
                Value::String(text) => text.clone(),
                Value::Array(items) => items.iter().filter_map(Value::as_str).collect::<Vec<_>>().join(", "),
                Value::Bool(_) | Value::Number(_) | Value::Object(_) => value.to_string(),
            };
            if text.is_empty() { "-".to_owned() } else { text.replace(char::is_control, " ") }
        };
        format!("{}: {} -> {}", self.field, shown(&self.old), shown(&self.new))
    }
}

/// The fields that differ, text and place included; a block that isn't there has none.
#[must_use]
pub fn block_changes(before: Option<&Block>, after: Option<&Block>) -> Vec<FieldChange> {
    between(&before.map(all).unwrap_or_default(), &after.map(all).unwrap_or_default())
}

/// What differs between the fields of two states.
#[must_use]
pub fn between(before: &Fields, after: &Fields) -> Vec<FieldChange> {
    let mut names: Vec<&String> = before.keys().chain(after.keys()).collect();
    names.sort_unstable();
    names.dedup();
    let change = |name: &String| {
        let of = |fields: &Fields| fields.get(name).cloned().unwrap_or(Value::Null);
        let (old, new) = (of(before), of(after));
        (old != new).then(|| FieldChange { field: name.clone(), old, new })
    };
    names.into_iter().filter_map(change).collect()
}

fn all(block: &Block) -> Fields {
    let claim = |task: &TaskFields| task.claim.value.as_ref().map(|claim| json!(Claim::from(claim)));
    let mut fields = block.task.as_deref().map(|task| runtime(task, claim(task))).unwrap_or_default();
    let place = hex::encode(&block.order.value.0);
    fields.insert("place".to_owned(), place.into());
    fields.insert("mark".to_owned(), block.mark.value.clone().into());
    fields.insert("text".to_owned(), format!("{}{}", block.lead, block.text.value).trim_end().into());
    fields
}

/// The runtime fields of a task, with its claim as it is to be shown. Fields that were never set, and empty ones, are left out: to set one empty
/// changes nothing that can be seen.
#[must_use]
pub fn runtime(task: &TaskFields, claim: Option<Value>) -> Fields {
    let fields = [
        TaskField::Status(task.status.value),
        TaskField::Assignee(task.assignee.value.clone()),
        TaskField::Priority(task.priority.value),
        TaskField::Due(task.due.value.clone()),
        TaskField::Labels(task.labels.value.clone()),
        TaskField::BlockedBy(task.blocked_by.value.clone()),
        TaskField::Note(task.note.value.clone()),
        TaskField::Requirements(task.requirements.value.clone()),
    ];
    let claim = claim.map(|claim| ("claim".to_owned(), claim));
    let is_there = |value: &Value| match value {
        Value::Null => false,
        Value::String(text) => !text.is_empty(),
        Value::Array(items) => !items.is_empty(),
        Value::Bool(_) | Value::Number(_) | Value::Object(_) => true,
    };
    fields.iter().map(field).chain(claim).filter(|(_, value)| is_there(value)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    use zyflow_machine::id::{ClusterTime, RecordId, Revision};
    use zyflow_machine::record::{Claim, Field, KIND_TASK, OrderKey, Status};

    fn block(text: &str, status: Status) -> Block {
        let at = Revision(1);
        Block {
            change: RecordId::from_u64(1),
            kind: KIND_TASK,
            order: Field::new(OrderKey(vec![0x80]), at),
            lead: "- [".to_owned(),
            mark: Field::new(" ".to_owned(), at),
            text: Field::new(text.to_owned(), at),
            task: Some(Box::new(TaskFields { status: Field::new(status, at), ..TaskFields::default() })),
        }
    }

    #[test]
    fn only_what_differs_is_told_with_both_values() {
        let (before, mut after) = (block("] one\n", Status::Todo), block("] one\n", Status::Done));
        after.task.as_mut().unwrap().assignee = Field::new(Some("ann".to_owned()), Revision(2));
        let lines: Vec<_> = block_changes(Some(&before), Some(&after)).iter().map(FieldChange::line).collect();
        assert_eq!(lines, ["assignee: - -> ann", "status: todo -> done"]);
        assert!(block_changes(Some(&before), Some(&before)).is_empty());
        let again = block("] one\n", Status::Todo);
        let set_at = |at| Block { text: Field::new(again.text.value.clone(), Revision(at)), ..again.clone() };
        assert!(block_changes(Some(&set_at(1)), Some(&set_at(9))).is_empty(), "when it was set is no difference");
    }

    #[test]
    fn programs_get_a_claim_as_json() {
        let (before, mut after) = (block("] one\n", Status::Todo), block("] one\n", Status::Todo));
        let claim = Claim { holder: "ann".to_owned(), until: ClusterTime(0) };
        after.task.as_mut().unwrap().claim = Field::new(Some(claim), Revision(2));
        let lines: Vec<_> = block_changes(Some(&before), Some(&after)).iter().map(FieldChange::line).collect();
        assert_eq!(lines, [r#"claim: - -> {"holder":"ann","until":"1970-01-01T00:00:00Z"}"#]);
    }

    #[test]
    fn a_block_that_is_not_there_has_no_fields() {
        let made: Vec<_> = block_changes(None, Some(&block("] one\n", Status::Todo)));
        let names: Vec<_> = made.iter().map(|change| change.field.as_str()).collect();
        assert_eq!(names, ["mark", "place", "status", "text"]);
        assert!(made.iter().all(|change| change.old.is_null()));
    }
}
