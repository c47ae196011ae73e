//! `zyflow task export`: all tasks as beads' JSON lines, which other programs read, and `zyflow import` too.

use std::collections::BTreeMap;

use serde_json::Value;
use zyflow_admin::import::{Exported, beads_line};
use zyflow_ops::coordinator::Change;
use zyflow_ops::resolve;
use zyflow_sdk::Failure;

use super::context::Context;
use super::report::{Output, Report};

#[derive(Debug, clap::Args)]
pub(super) struct ExportArgs {
    /// Only tasks of this project.
    #[arg(long, value_name = "NAME")]
    project: Option<String>,
}

pub(super) async fn export(context: &Context, args: ExportArgs) -> Result<Report, Failure> {
    let client = context.client()?;
    let changes = resolve::changes(&client, context.read(), args.project.as_deref()).await?.value;
    let mut tasks = Vec::new();
    for found in changes {
        let document = client.document(context.read(), found.id.0).await?.value;
        let change = Change::new(&found.path, &document, &zyflow_machine::record::Policy::default());
        for (part, _, fields) in change.tasks() {
            let exported = Exported {
                id: format!("zy-{}", part.row.id.to_string().replace('.', "-")),
                title: change.title_of(part.row.id),
                status: fields.status.value,
                priority: fields.priority.value,
                assignee: fields.assignee.value.clone(),
                due: fields.due.value.clone(),
                labels: fields.labels.value.clone(),
                note: fields.note.value.clone(),
                blocked_by: Vec::new(),
            };
            tasks.push((part.row.id, exported, fields.blocked_by.value.clone()));
        }
    }
    let names: BTreeMap<_, String> = tasks.iter().map(|(id, task, _)| (*id, task.name().to_owned())).collect();
    let lines = tasks.into_iter().map(|(_, mut task, on)| {
        task.blocked_by = on.iter().filter_map(|id| names.get(id).cloned()).collect();
        beads_line(&task)
    });
    let lines: Vec<String> = lines.collect();
    let values = lines.iter().filter_map(|line| serde_json::from_str(line).ok()).collect::<Vec<Value>>();
    let text: String = lines.into_iter().map(|line| line + "\n").collect();
    Ok(Output::Text { text: text.into_bytes(), value: Value::Array(values) }.into())
}
