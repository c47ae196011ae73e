//! Claims, versions and events in words.

use serde_json::{Value, json};
use zyflow_machine::event::Fact;
use zyflow_machine::id::ClusterTime;
use zyflow_machine::record::Block;
use zyflow_ops::event::{detail, field};
use zyflow_ops::history::fields::{self, FieldChange};
use zyflow_ops::history::{TaskVersion, Version, describe_origin};
use zyflow_ops::project::{QueueRules, Rules};
use zyflow_ops::queue::Claim;

use crate::render::{cell, wording};

/// `ann until 2026-12-24 03:55 UTC`.
pub(crate) fn claim(claim: &Claim) -> String {
    let timestamp =
        i64::try_from(claim.until.0.0).ok().and_then(|millis| jiff::Timestamp::from_millisecond(millis).ok());
    let until = timestamp.map_or_else(|| claim.until.to_string(), |at| at.strftime("%Y-%m-%d %H:%M UTC").to_string());
    format!("{} until {until}", claim.holder)
}

/// A claim with its remaining time, or `None` if it has expired.
pub(super) fn time_left(held: &Claim, now: ClusterTime) -> Option<String> {
    // Round up: the command that made the claim has used a few milliseconds of it.
    let seconds = held.until.0.0.saturating_sub(now.0).div_ceil(1_000);
    (seconds > 0).then(|| format!("{} ({} left)", claim(held), wording::length(seconds * 1_000)))
}

pub(crate) fn version(version: &Version) -> Value {
    let mut item = json!(version);
    item["from"] = describe_origin(&version.stored.provenance).into();
    item["detail"] = fact(&version.stored.fact).into();
    item
}

pub(super) fn task_version(entry: &TaskVersion) -> Value {
    let mut item = version(&entry.version);
    let mut parts = vec![changed(entry.before.as_ref(), entry.version.stored.block.as_ref())];
    parts.extend(entry.overwritten.iter().map(|id| format!("overwritten (`zyflow conflict restore {id}`)")));
    item["changed"] = parts.join("; ").into();
    item
}

fn changed(before: Option<&Block>, after: Option<&Block>) -> String {
    let Some(after) = after else { return "deleted".to_owned() };
    let now = runtime(after);
    let Some(before) = before else {
        let fields = now.iter().map(|(name, value)| format!("{name}: {}", cell(value)));
        return std::iter::once(format!("text: {}", line_of(after))).chain(fields).collect::<Vec<_>>().join("; ");
    };
    let mut parts = Vec::new();
    let fields = fields::between(&runtime(before), &now);
    if (&before.lead, &before.text.value) != (&after.lead, &after.text.value) {
        parts.push(format!("text: {} -> {}", line_of(before), line_of(after)));
    } else if before.mark.value != after.mark.value && !fields.iter().any(|change| change.field == "status") {
        parts.push(format!("mark: {} -> {}", mark(&before.mark.value), mark(&after.mark.value)));
    }
    if before.order.value != after.order.value {
        parts.push("moved".to_owned());
    }
    parts.extend(fields.iter().map(FieldChange::line));
    parts.join("; ")
}

fn runtime(block: &Block) -> fields::Fields {
    let fields = block.task.as_deref();
    fields
        .map(|fields| fields::runtime(fields, fields.claim.value.as_ref().map(|held| claim(&held.into()).into())))
        .unwrap_or_default()
}

/// What an event says.
pub(crate) fn fact(fact: &Fact) -> String {
    let parts = match fact {
        Fact::BlockInserted { block, .. } | Fact::BlockRestored { block, .. } => {
            return line(&block.lead, &block.mark, &block.text);
        }
        Fact::BlockTextSet { lead, text, .. } => return words(lead, text),
        Fact::Commented(comment) => return cell(&comment.text.clone().into()),
        Fact::RetentionCreated(keep) | Fact::RetentionSet(keep) => return super::retention(*keep),
        Fact::BlockMarked { status: Some(status), .. } => json!({ "status": status.to_string() }),
        Fact::BlockMarked { mark, status: None } => json!({ "mark": self::mark(mark) }),
        Fact::TaskSet { fields, mark: Some(mark) } if fields.is_empty() => json!({ "mark": self::mark(mark) }),
        // The mark follows the status.
        Fact::TaskSet { fields, .. } => fields.iter().map(field).collect(),
        Fact::Claimed { claim, fields, .. } => {
            fields.iter().map(field).chain([("claim".to_owned(), self::claim(&claim.into()).into())]).collect()
        }
        Fact::PolicySet(policy) => super::policy(&Rules { policy: policy.into(), queue: QueueRules::default() }),
        Fact::ConflictSettled(_) | Fact::ConflictRestored { .. } => {
            let mut parts = detail(fact);
            super::spell_as_option(&mut parts["strategy"]);
            parts
        }
        Fact::ProjectCreated { .. }
        | Fact::ChangeCreated { .. }
        | Fact::ChangeMoved { .. }
        | Fact::ChangeRestored { .. }
        | Fact::ChangeDeleted
        | Fact::BlockMoved { .. }
        | Fact::BlockDeleted
        | Fact::Released
        | Fact::ConflictRecorded(_)
        | Fact::PointCreated(_)
        | Fact::PointRemoved
        | Fact::Restored(_)
        | Fact::HorizonMoved { .. }
        | Fact::PrincipalCreated { .. }
        | Fact::RightsChanged { .. } => detail(fact),
    };
    cell(&parts)
}

fn line_of(block: &Block) -> String {
    line(&block.lead, &block.mark.value, &block.text.value)
}

/// The first line of a block as its file has it.
fn line(lead: &str, mark: &str, text: &str) -> String {
    cell(&format!("{lead}{mark}{text}").trim().into())
}

/// The words of a line whose mark isn't known.
fn words(lead: &str, text: &str) -> String {
    let whole = || format!("{lead}{text}");
    let behind_box = text.strip_prefix(']').filter(|_| lead.ends_with('['));
    cell(&behind_box.map_or_else(whole, str::to_owned).trim().into())
}

/// A mark between its brackets, so that an open one can be seen.
fn mark(mark: &str) -> String {
    format!("[{mark}]")
}

#[cfg(test)]
mod tests {
    use super::*;
    use zyflow_machine::command::{NewBlock, TaskField};
    use zyflow_machine::id::{RecordId, Revision};
    use zyflow_machine::record::{Claim, Field, KIND_TASK, OrderKey, Policy, Status, Strategy, TaskFields};

    fn block(mark: &str, text: &str, status: Status) -> Block {
        let at = Revision(1);
        Block {
            change: RecordId::from_u64(1),
            kind: KIND_TASK,
            order: Field::new(OrderKey(vec![0x80]), at),
            lead: "- [".to_owned(),
            mark: Field::new(mark.to_owned(), at),
            text: Field::new(format!("] {text}\n"), at),
            task: Some(Box::new(TaskFields { status: Field::new(status, at), ..TaskFields::default() })),
        }
    }

    #[test]
    fn a_history_tells_lines_as_files_have_them() {
        let new = block(" ", "1.2 Hash passwords", Status::Todo);
        let done = block("x", "1.2 Hash passwords", Status::Done);
        let reworded = block(" ", "1.2 Hash all passwords", Status::Todo);
        let marked = block("-", "1.2 Hash passwords", Status::Todo);
        let mut moved = new.clone();
        moved.order.value = OrderKey(vec![0x90]);
        assert_eq!(changed(None, Some(&new)), "text: - [ ] 1.2 Hash passwords; status: todo");
        assert_eq!(changed(Some(&new), Some(&done)), "status: todo -> done");
        assert_eq!(
            changed(Some(&new), Some(&reworded)),
            "text: - [ ] 1.2 Hash passwords -> - [ ] 1.2 Hash all passwords"
        );
        assert_eq!(changed(Some(&new), Some(&marked)), "mark: [ ] -> [-]");
        assert_eq!(changed(Some(&new), Some(&moved)), "moved");
        assert_eq!(changed(Some(&new), None), "deleted");
    }

    #[test]
    fn an_event_is_told_without_json() {
        let new = NewBlock {
            kind: KIND_TASK,
            lead: "- [".to_owned(),
            mark: " ".to_owned(),
            text: "] 1.1 My own words\n".to_owned(),
        };
        let reworded = Fact::BlockTextSet { kind: new.kind, lead: new.lead.clone(), text: new.text.clone() };
        assert_eq!(fact(&reworded), "1.1 My own words");
        let prose = Fact::BlockTextSet { kind: 3, lead: String::new(), text: "Some words\n".to_owned() };
        assert_eq!(fact(&prose), "Some words");
        let inserted =
            Fact::BlockInserted { change: RecordId::ROOT, order: OrderKey::default(), block: new, status: None };
        assert_eq!(fact(&inserted), "- [ ] 1.1 My own words");
        let claim = Claim { holder: "dev".to_owned(), until: ClusterTime(1_798_084_500_000) };
        let fields = vec![TaskField::Status(Status::InProgress)];
        let claimed = Fact::Claimed { claim, fields: fields.clone(), mark: Some("-".to_owned()) };
        assert_eq!(fact(&claimed), "claim: dev until 2026-12-24 03:55 UTC; status: in-progress");
        assert_eq!(fact(&Fact::TaskSet { fields, mark: Some("-".to_owned()) }), "status: in-progress");
        assert_eq!(fact(&Fact::Released), "");
        let mut policy = Policy::default();
        policy.strategies.insert("status".to_owned(), Strategy::SpecWins);
        let told = fact(&Fact::PolicySet(policy));
        assert!(told.contains("strategies: status: spec-wins") && told.contains("strategy: manual"), "{told}");
    }

    #[test]
    fn a_claim_counts_until_it_ends() {
        let claim = Claim { holder: "dev".to_owned(), until: ClusterTime(10_000) };
        let told = |now| time_left(&(&claim).into(), ClusterTime(now));
        assert_eq!(told(2_100).unwrap(), "dev until 1970-01-01 00:00 UTC (8 seconds left)");
        assert_eq!(told(10_000), None);
    }
}
