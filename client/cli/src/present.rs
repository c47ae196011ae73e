//! Runs the commands of `zyflow-commands`, and chooses the columns and wording of their replies.

pub(crate) mod history;
mod task;

use serde_json::{Value, json};
use zyflow_commands::policy::option;
use zyflow_commands::{Data, Reply};
use zyflow_machine::id::ClusterTime;
use zyflow_machine::record::Keep;
use zyflow_ops::permission::{self, Principal};
use zyflow_ops::project::Rules;
use zyflow_ops::rollback::{self, Difference};
use zyflow_ops::{Caller, Result};

use crate::render::wording::{count, length};
use crate::{Context, Output, Report};

/// Runs a command, and prepares its reply for the requested format.
pub(crate) async fn run<A>(
    context: &Context,
    command: impl AsyncFnOnce(&Caller, A) -> Result<Reply>,
    args: A,
) -> Result<Report> {
    run_as(context, context.caller()?, command, args).await
}

pub(crate) async fn run_as<A>(
    context: &Context,
    caller: Caller,
    command: impl AsyncFnOnce(&Caller, A) -> Result<Reply>,
    args: A,
) -> Result<Report> {
    let Reply { data, revision, time, note, failure } = Box::pin(command(&caller, args)).await?;
    let mut value = json!(data);
    if context.is_for_people() {
        reword(&caller, &data, time, &mut value).await;
    }
    if let Some(note) = note {
        context.note(&mut value, &note);
    }
    if let Data::Updated(tasks) = &data {
        tasks.iter().filter_map(|task| task.warning.as_deref()).for_each(crate::context::warn);
    }
    let output = match (data, value) {
        (Data::Detail(detail), value) if context.is_for_people() => {
            Output::Text { text: task::detail(&detail, revision, time).into_bytes(), value }
        }
        (Data::Why(detail), value) if context.is_for_people() => {
            Output::Text { text: task::why(&detail).into_bytes(), value }
        }
        (Data::Text { text, .. }, value) => Output::Text { text: text.into_bytes(), value },
        (Data::Preview(preview), value) if context.is_for_people() => {
            let lines: String = preview.differences.iter().map(Difference::lines).collect();
            let (now, to, summary) = (preview.now, preview.to, rollback::summary(&preview.differences));
            let text = format!("{lines}(at revision {now}, a rollback to {to} changes {summary})\n");
            Output::Text { text: text.into_bytes(), value }
        }
        (data, Value::Array(items)) => Output::List { columns: columns(&data), items, revision },
        (_, item) => Output::One { item, revision },
    };
    Ok(Report { output, failure })
}

#[expect(clippy::wildcard_enum_match_arm, reason = "the others are not shown as tables")]
fn columns(data: &Data) -> &'static [&'static str] {
    match data {
        Data::Tasks(tasks) if tasks.iter().any(|task| task.unmerged.is_some()) => {
            &["id", "number", "status", "assignee", "priority", "change", "title", "unmerged"]
        }
        Data::Tasks(_) => &["id", "number", "status", "assignee", "priority", "change", "title"],
        Data::Updated(_) => &["id", "task", "title", "revision"],
        Data::History(_) => &["event", "time", "author", "from", "what", "changed"],
        Data::Comments(_) => &["time", "author", "text"],
        Data::Changes(_) => &["id", "project", "path"],
        Data::Projects(_) => &["id", "name", "files"],
        Data::Conflicts(_) => &["id", "severity", "class", "field", "change", "spec", "runtime", "state"],
        Data::Overwrites(_) => &["id", "change", "field", "line", "author", "overwritten_by"],
        Data::Resolved(_) => &["id", "change", "field", "value", "point"],
        Data::Points(_) => &["name", "at", "time", "author", "automatic", "note"],
        Data::Credentials(_) => &["id", "kind", "holder", "issuer", "state", "expires", "note"],
        Data::Principals(_) => &["name", "kind", "rights", "groups", "tokens"],
        _ => &[],
    }
}

/// Adapts `value`, the JSON of `data`, for people.
#[expect(clippy::wildcard_enum_match_arm, reason = "the others are shown as they are")]
async fn reword(caller: &Caller, data: &Data, now: ClusterTime, value: &mut Value) {
    match data {
        Data::Task(task) => {
            value["claim"] = task.claim.as_ref().and_then(|claim| history::time_left(claim, now)).into();
        }
        Data::History(versions) => *value = versions.iter().map(history::task_version).collect(),
        Data::Policy(rules) => *value = policy(rules),
        Data::Conflict(_) => conflict(value),
        Data::Conflicts(_) => value.as_array_mut().into_iter().flatten().for_each(conflict),
        Data::Principal(_) => name_kind(value),
        Data::Principals(all) => *value = all.iter().map(principal).collect(),
        Data::Confirmed(_) => {
            *value = json!({ "now": "permissions are confirmed: the cluster serves all users again" });
        }
        Data::OwnPermissions(own) => {
            value["role"].take();
            value["role everywhere"] = permission::explain_role(caller, own).await.into();
        }
        Data::Retention { keep, horizon, .. } => {
            let (revision, time) = horizon.and_then(|oldest| Some((oldest.horizon, oldest.horizon_time?))).unzip();
            *value = json!({ "keep": keep.map(retention), "oldest revision": revision, "oldest time": time });
        }
        _ => {}
    }
}

fn conflict(item: &mut Value) {
    for path in ["/class", "/severity", "/resolution/strategy", "/resolution/resolved_by"] {
        item.pointer_mut(path).into_iter().for_each(spell_as_option);
    }
}

fn policy(rules: &Rules) -> Value {
    let mut item = json!(rules);
    spell_as_option(&mut item["strategy"]);
    item["strategies"] = rules.policy.strategies.iter().map(|(field, name)| (field, option(name))).collect();
    item
}

/// Turns `SPEC_WINS` into `spec-wins`, and `DATA_CONFLICT` into `data`.
fn spell_as_option(value: &mut Value) {
    if let Some(name) = value.as_str() {
        *value = option(name.trim_end_matches("_CONFLICT")).into();
    }
}

fn principal(principal: &Principal) -> Value {
    let mut item = json!(principal);
    name_kind(&mut item);
    let tokens = principal.tokens.iter().map(|token| {
        format!("{} {} ({}, until {:.10})", token.number, token.note, token.right, token.until.to_string())
    });
    if principal.restricted {
        item["groups"] = [&principal.groups[..], &["(not clients)".to_owned()]].concat().into();
    }
    item["tokens"] = tokens.collect();
    item
}

/// Calls a principal a person or a node.
fn name_kind(item: &mut Value) {
    if item["kind"] == "principal" {
        let number = item["name"].as_str().and_then(|name| name.strip_prefix("node-"));
        let is_node = number.is_some_and(|number| number.parse::<u64>().is_ok());
        item["kind"] = if is_node { "node" } else { "person" }.into();
    }
}

/// `90 days or 100,000 revisions, whichever is more`.
fn retention(keep: Keep) -> String {
    match (keep.age_ms.map(length), keep.revisions.map(|revisions| count(revisions, "revision"))) {
        (Some(age), Some(revisions)) => format!("{age} or {revisions}, whichever is more"),
        (Some(one), None) | (None, Some(one)) => one,
        (None, None) => "all".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn people_are_persons_and_nodes_are_nodes() {
        let kind = |name: &str, kind: &str| {
            let mut item = json!({ "name": name, "kind": kind });
            name_kind(&mut item);
            item["kind"].clone()
        };
        assert_eq!(
            [kind("ann", "principal"), kind("node-4", "principal"), kind("team", "group")],
            ["person", "node", "group"]
        );
    }

    #[test]
    fn what_is_kept_is_told_in_words() {
        let told = |revisions, age_ms| retention(Keep { revisions, age_ms });
        assert_eq!(told(Some(100_000), Some(7_776_000_000)), "90 days or 100,000 revisions, whichever is more");
        assert_eq!(told(Some(1), None), "1 revision");
        assert_eq!(told(None, Some(5_400_000)), "1 hour 30 minutes");
        assert_eq!(told(None, None), "all");
    }
}
