//! The data of each type of event, in JSON.

use serde_json::{Value, json};
use zyflow_checkout::fields::written;
use zyflow_machine::command::TaskField;
use zyflow_machine::event::Fact;
use zyflow_machine::id::RecordId;
use zyflow_machine::record::RightsChange;

use crate::Time;
use crate::project::{ProjectPolicy, strategy_name};
use crate::retention::keep_json;

/// An event's data.
#[must_use]
pub fn detail(fact: &Fact) -> Value {
    match fact {
        Fact::ProjectCreated { name, files } => json!({ "name": name, "files": files }),
        Fact::ChangeCreated { path, .. } | Fact::ChangeMoved { path } | Fact::ChangeRestored { path } => {
            json!({ "path": path })
        }
        Fact::BlockInserted { block, status, .. } => {
            let line = format!("{}{}{}", block.lead, block.mark, block.text);
            json!({ "text": line.trim_end(), "status": status.map(|status| status.to_string()) })
        }
        Fact::BlockRestored { block, fields, .. } => {
            let mut detail = set(fields, None);
            let line = format!("{}{}{}", block.lead, block.mark, block.text);
            detail.insert("text".to_owned(), line.trim_end().into());
            detail.into()
        }
        Fact::ConflictRestored { settled } => {
            json!({ "strategy": settled.as_ref().map(|settled| strategy_name(settled.settlement.strategy)) })
        }
        Fact::BlockTextSet { text, .. } => json!({ "text": text.trim_end() }),
        Fact::BlockMarked { mark, status } => {
            json!({ "mark": mark, "status": status.map(|status| status.to_string()) })
        }
        Fact::TaskSet { fields, mark } => set(fields, mark.as_ref()).into(),
        Fact::Claimed { claim, fields, mark } => {
            let mut detail = set(fields, mark.as_ref());
            detail.insert("holder".to_owned(), claim.holder.clone().into());
            detail.insert("until".to_owned(), json!(Time(claim.until)));
            detail.into()
        }
        Fact::Commented(comment) => json!({ "text": comment.text }),
        Fact::ConflictSettled(settled) => {
            json!({ "strategy": strategy_name(settled.settlement.strategy), "value": settled.settlement.value })
        }
        Fact::PointCreated(point) => json!({ "name": point.name, "revision": point.revision.0 }),
        Fact::PolicySet(policy) => json!(ProjectPolicy::from(policy)),
        Fact::Restored(restore) => json!({ "cut": restore.cut.0, "last": restore.last.0 }),
        Fact::ConflictRecorded(conflict) => {
            json!({ "field": conflict.field, "base": conflict.base, "spec": conflict.spec, "runtime": conflict.runtime })
        }
        Fact::RetentionCreated(keep) | Fact::RetentionSet(keep) => keep_json(*keep),
        Fact::HorizonMoved { to, time: at } => json!({ "to": to.0, "time": Time(*at) }),
        Fact::PrincipalCreated { name, .. } => json!({ "name": name }),
        Fact::RightsChanged { of, change } => rights(of, change),
        Fact::ChangeDeleted | Fact::BlockMoved { .. } | Fact::BlockDeleted | Fact::Released | Fact::PointRemoved => {
            json!({})
        }
    }
}

fn rights(of: &str, change: &RightsChange) -> Value {
    let place = |scope: RecordId| if scope == RecordId::ROOT { "everywhere".to_owned() } else { scope.to_string() };
    let mut detail = match change {
        RightsChange::Granted { scope, role } => json!({ "role": role.to_string(), "scope": place(*scope) }),
        RightsChange::Revoked { scope } => json!({ "scope": place(*scope) }),
        RightsChange::Joined { group } | RightsChange::Left { group } => json!({ "group": group }),
        RightsChange::Owned { by } => json!({ "owner": by }),
        RightsChange::TokenMade { number, token } => json!({
            "number": format!("{number:x}"),
            "note": token.note,
            "role": token.role.to_string(),
            "scope": place(token.scope),
            "until": Time(token.until),
        }),
        RightsChange::TokenEnded { number } => json!({ "number": format!("{number:x}") }),
        RightsChange::Confirmed | RightsChange::Removed => json!({}),
    };
    detail["name"] = of.into();
    detail
}

fn set(fields: &[TaskField], mark: Option<&String>) -> serde_json::Map<String, Value> {
    let mut detail: serde_json::Map<_, _> = fields.iter().map(field).collect();
    detail.extend(mark.map(|mark| ("mark".to_owned(), mark.clone().into())));
    detail
}

/// A field's name and value.
#[must_use]
pub fn field(field: &TaskField) -> (String, Value) {
    let value = match field {
        TaskField::Labels(words) | TaskField::Requirements(words) => words.iter().cloned().collect(),
        TaskField::BlockedBy(blockers) => blockers.iter().map(RecordId::to_string).collect(),
        TaskField::Status(_)
        | TaskField::Assignee(_)
        | TaskField::Priority(_)
        | TaskField::Due(_)
        | TaskField::Note(_) => written(field).into(),
    };
    (field.name().replace('-', "_"), value)
}
