//! `zyflow sync` and `zyflow validate`: specification and runtime state, brought together and compared.

use std::collections::BTreeSet;

use clap::{Args, ValueEnum};
use serde::Serialize;
use serde_json::{Value, json};
use zyflow_api::v1;
use zyflow_commands::change::ChangeArgs;
use zyflow_commands::options::Format;
use zyflow_commands::policy::option;
use zyflow_machine::id::{RecordId, Revision};
use zyflow_ops::coordinator::consistency::{self, Fix, Inconsistency, Kind};
use zyflow_ops::coordinator::sync::{self, Direction};
use zyflow_ops::git::Workflow;
use zyflow_ops::queue;
use zyflow_ops::resolve::{self, FoundChange, Scope};
use zyflow_sdk::{Client, Code, Failure};

use super::context::Context;
use super::render::{self, wording::count_of};
use super::report::{Output, Report};

/// Edits of a change that `--history` shows.
const HISTORY_SHOWN: u32 = 200;

#[derive(Debug, Args)]
pub(super) struct SyncArgs {
    #[command(flatten)]
    which: ChangeArgs,
    /// Which side is changed to match the other.
    #[arg(long, value_enum, default_value = "both")]
    direction: DirectionArg,
    /// Only show what would be changed.
    #[arg(long)]
    dry_run: bool,
    /// Only show earlier changes to it, newest first, and who made them.
    #[arg(long, conflicts_with_all = ["direction", "dry_run"])]
    history: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum DirectionArg {
    /// Set the task fields to what the text says.
    SpecToRuntime,
    /// Write the task fields into the text, as far as its dialect can show them.
    RuntimeToSpec,
    /// For each field, use the side that was changed later.
    Both,
}

impl From<DirectionArg> for Direction {
    fn from(direction: DirectionArg) -> Self {
        match direction {
            DirectionArg::SpecToRuntime => Self::SpecToRuntime,
            DirectionArg::RuntimeToSpec => Self::RuntimeToSpec,
            DirectionArg::Both => Self::Both,
        }
    }
}

#[derive(Debug, Args)]
pub(super) struct ValidateArgs {
    /// Only this change: its path, or a unique end of it.
    change: Option<String>,
    /// Only this project.
    #[arg(long, value_name = "NAME")]
    project: Option<String>,
    /// Repair differences that have one obvious solution.
    #[arg(long)]
    fix: bool,
    /// With --fix: only show what would be changed.
    #[arg(long, requires = "fix")]
    dry_run: bool,
}

pub(super) async fn sync(context: &Context, args: SyncArgs) -> Result<Report, Failure> {
    let client = context.client()?;
    let found = resolve::change(&client, context.read_now(), args.which.project.as_deref(), &args.which.change).await?;
    if args.history {
        return history(context, &found).await;
    }
    let (plan, revision) = run(context, &client, &found, args.direction.into(), args.dry_run).await?;
    let items = plan.steps.iter().map(|step| json!(step)).collect();
    Ok(Output::List { columns: &["side", "task", "field", "from", "to"], items, revision: Some(revision) }.into())
}

async fn run(
    context: &Context,
    client: &Client,
    found: &FoundChange,
    direction: Direction,
    is_dry: bool,
) -> Result<(sync::Plan, Revision), Failure> {
    let change = comparable(context, client, found).await?;
    let plan = sync::plan(&change.text, direction);
    if plan.ops.is_empty() || is_dry {
        return Ok((plan, change.revision));
    }
    let body = change.edit(plan.ops.clone());
    let (revision, _) = context.propose(client, body, &format!("change {}", found.path)).await?;
    Ok((plan, revision))
}

async fn history(context: &Context, found: &FoundChange) -> Result<Report, Failure> {
    let versions = zyflow_ops::history::of_change(&context.caller()?, found.id, HISTORY_SHOWN).await?;
    let shown =
        |version| if context.is_for_people() { super::present::history::version(version) } else { json!(version) };
    let items = versions.value.iter().map(shown).collect();
    let columns = &["event", "time", "author", "what", "detail"];
    Ok(Output::List { columns, items, revision: Some(versions.revision) }.into())
}

pub(super) async fn validate(context: &Context, args: ValidateArgs) -> Result<Report, Failure> {
    let client = context.client()?;
    let project = args.project.as_deref();
    let changes = match &args.change {
        Some(change) => vec![resolve::change(&client, context.read_now(), project, change).await?],
        None => resolve::changes(&client, context.read_now(), project).await?.value,
    };
    let (mut items, mut repairs, mut newest) = (Vec::new(), Vec::new(), None);
    let scope = Scope { project: args.project.clone(), change: args.change.clone() };
    let problems = queue::problems(&context.caller()?, &scope).await?;
    for found in &changes {
        if args.fix {
            let (plan, revision) = run(context, &client, found, Direction::Both, args.dry_run).await?;
            repairs.extend(plan.steps.iter().map(|step| of_change(&found.path, step)));
            newest = newest.max(Some(revision));
        }
        for item in report(context, &client, found).await? {
            // One file can't tell whether an id is in another. The queue reports the ids that are in none.
            if problems.is_none() || item.kind != Kind::MissingResource {
                items.push(of_change(&found.path, &item));
            }
        }
    }
    items.extend(
        problems.into_iter().flatten().map(|problem| of_change(&problem.path.clone(), &Inconsistency::from(problem))),
    );
    if args.change.is_none() {
        items.extend(checkouts(context, &client, project).await?);
    }
    if items.is_empty() && repairs.is_empty() {
        context.remark("no differences");
    }
    let failure = (!items.is_empty()).then(|| {
        let fixable = items.iter().filter(|item| item["fix"] != json!(Fix::None)).count();
        let message = format!(
            "{} in {}; {fixable} can be repaired by `zyflow validate --fix`",
            count_of(&items, "difference"),
            count_of(&changes, "change")
        );
        Failure::new(Code::Inconsistent, message)
    });
    Ok(Report { output: compared(context.global.output, items, &repairs, newest, args.dry_run), failure })
}

const COLUMNS: &[&str] = &["kind", "change", "task", "field", "expected", "actual", "fix", "action"];

/// What differs, and what was done about it: a table of its own before it, and a member of its own in a JSON document. JSON lines are differences
/// alone.
fn compared(format: Format, items: Vec<Value>, repairs: &[Value], revision: Option<Revision>, is_dry: bool) -> Output {
    match (format, revision) {
        (Format::Table, _) => {
            let mut text = String::new();
            if !repairs.is_empty() {
                text.push_str(&render::list(&["side", "change", "task", "field", "from", "to"], repairs, None));
                let done = if is_dry { "would be repaired" } else { "repaired" };
                text.extend(["(", &count_of(repairs, "difference"), " ", done, ")\n"]);
            }
            if repairs.is_empty() || !items.is_empty() {
                text.push_str(&render::list(COLUMNS, &in_words(items), revision));
            }
            Output::Text { text: text.into_bytes(), value: Value::Null }
        }
        (Format::Json, Some(revision)) => {
            let value = json!({ "revision": revision.0, "items": items, "repairs": repairs });
            Output::Text { text: Vec::new(), value }
        }
        (Format::Json | Format::Jsonl, _) => Output::List { columns: COLUMNS, items, revision },
    }
}

fn in_words(mut items: Vec<Value>) -> Vec<Value> {
    for item in &mut items {
        item["kind"] = item["kind"].as_str().map(option).into();
    }
    items
}

/// Reads a change, without the statuses that its workflow keeps out of files.
async fn comparable(context: &Context, client: &Client, found: &FoundChange) -> Result<resolve::Text, Failure> {
    let mut file = resolve::Text::read(client, context.read_now(), Some(&found.project), &found.path).await?;
    let caller = zyflow_ops::Caller::new(client.clone(), String::new(), context.read_now());
    if Workflow::of(&caller, &found.project).await? == Workflow::Git {
        file.text.hide_unmerged_statuses();
    }
    Ok(file)
}

/// The report on one change; whether blockers in other changes are gone is asked of the cluster.
async fn report(context: &Context, client: &Client, found: &FoundChange) -> Result<Vec<Inconsistency>, Failure> {
    let change = comparable(context, client, found).await?.text;
    let own: BTreeSet<RecordId> = change.blocks.iter().map(|part| part.row.id).collect();
    let named: BTreeSet<RecordId> = change.tasks().flat_map(|(_, _, task)| task.blocked_by.value.clone()).collect();
    let mut gone = BTreeSet::new();
    for blocker in named.difference(&own) {
        match client.task(context.read_now(), *blocker).await {
            Ok(_) => {}
            Err(error) if error.code() == Code::NotFound => drop(gone.insert(*blocker)),
            Err(error) => return Err(error.into()),
        }
    }
    Ok(consistency::report(&change, &|id| gone.contains(&id)))
}

/// A difference or a repair, with the change that it is in.
fn of_change(path: &str, item: &impl Serialize) -> Value {
    let mut shown = json!(item);
    shown["change"] = path.into();
    shown
}

/// Files of the nodes' checkouts that hold another text than the cluster, or can't be held against it.
async fn checkouts(context: &Context, client: &Client, project: Option<&str>) -> Result<Vec<Value>, Failure> {
    let (answers, unasked) = super::checkout::all_nodes(context, client).await?;
    let mut items = Vec::new();
    if let Some(failure) = unasked {
        items.push(json!({
            "kind": Kind::VersionMismatch,
            "change": "",
            "task": "",
            "id": "",
            "field": "checkouts",
            "expected": "a response from every node",
            "actual": failure.message,
            "action": "check that the node runs; its checkouts are synced when it is back",
            "fix": Fix::None,
        }));
    }
    for (node, status) in answers {
        for item in status.checkouts {
            let checkout = item.checkout.unwrap_or_default();
            if project.is_some_and(|project| project != checkout.project) {
                continue;
            }
            checkout.notes.iter().for_each(|note| context.remark(&format!("{}: {note}", checkout.path)));
            let obstacle = super::checkout::health::obstacle(&checkout)
                .map(|reason| v1::CheckoutFile { reason, ..Default::default() });
            let waiting = item
                .files
                .iter()
                .filter(|file| file.state() != v1::FileState::Synced && checkout.paused.as_ref() != Some(&file.reason));
            for file in obstacle.iter().chain(waiting) {
                items.push(json!({
                    "kind": Kind::VersionMismatch,
                    "change": file.path,
                    "task": "",
                    "id": "",
                    "field": "text",
                    "expected": "the cluster's text",
                    "actual": format!("{} on {node}, at revision {}", checkout.path, file.revision),
                    "action": if file.reason.is_empty() { "wait until it is synced".to_owned() } else { file.reason.clone() },
                    "fix": Fix::None,
                }));
            }
        }
    }
    Ok(items)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::render::render;

    fn told(format: Format, has_more: bool, has_repairs: bool, is_dry: bool) -> String {
        let item = json!({ "kind": Kind::ValueMismatch, "change": "a.md", "task": "1.1", "field": "status", "fix": Fix::None });
        let repair = json!({ "side": "runtime", "change": "a.md", "task": "1.2", "field": "status", "from": "todo", "to": "done" });
        let (items, repairs) = (has_more.then_some(item), has_repairs.then_some(repair));
        let output = compared(format, Vec::from_iter(items), &Vec::from_iter(repairs), Some(Revision(7)), is_dry);
        String::from_utf8(render(&output, format)).unwrap()
    }

    #[test]
    fn what_is_repaired_is_told() {
        let repaired = "SIDE     CHANGE  TASK  FIELD   FROM  TO\nruntime  a.md    1.2   status  todo  done\n";
        assert_eq!(told(Format::Table, false, true, false), format!("{repaired}(1 difference repaired)\n"));
        assert_eq!(told(Format::Table, false, true, true), format!("{repaired}(1 difference would be repaired)\n"));
        let both = told(Format::Table, true, true, false);
        assert!(
            both.starts_with(repaired) && both.contains("value-mismatch") && both.contains("(1 at revision 7)"),
            "{both}"
        );
        assert!(told(Format::Table, false, false, false).ends_with("(0 at revision 7)\n"));
    }

    #[test]
    fn programs_get_repairs_beside_the_differences() {
        let all: Value = serde_json::from_str(&told(Format::Json, true, true, false)).unwrap();
        assert_eq!((&all["revision"], &all["items"][0]["kind"]), (&json!(7), &json!("VALUE_MISMATCH")));
        assert_eq!(all["repairs"][0]["to"], "done");
        assert_eq!(told(Format::Jsonl, true, true, false).lines().count(), 1);
    }
}
