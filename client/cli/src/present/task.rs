//! Shows one task to people: its fields, followed by the parts of its context that need several lines.

use serde_json::json;
use zyflow_machine::id::{ClusterTime, Revision};
use zyflow_ops::queue::Detail;

use crate::render::{self, cell};

pub(super) fn detail(detail: &Detail, revision: Option<Revision>, now: ClusterTime) -> String {
    let mut fields = json!(detail.task);
    fields["claim"] = detail.task.claim.as_ref().and_then(|claim| super::history::time_left(claim, now)).into();
    fields["claim_id"] = json!(detail.claim_id);
    fields["worker"] = json!(detail.worker);
    fields["abandoned_by"] = json!(detail.abandoned_by);
    fields["section"] = json!(detail.section);
    fields["parent"] = json!(detail.parent.as_ref().map(ToString::to_string));
    let comments = detail.comments.iter().map(|comment| format!("{}: {}", comment.author, comment.text));
    [
        render::fields(&fields, revision),
        list("Description", detail.description.trim_matches('\n').lines()),
        list("Acceptance criteria", &detail.criteria),
        list("Depends on", &detail.dependencies),
        list("Documents", &detail.documents),
        list("Comments", comments),
        list("Warnings", &detail.warnings),
    ]
    .concat()
}

pub(super) fn why(detail: &Detail) -> String {
    let name = cell(
        &format!(
            "{} \"{}\"",
            detail.task.number.clone().unwrap_or_else(|| detail.task.id.to_string()),
            detail.task.title
        )
        .into(),
    );
    let verdict = match &detail.abandoned_by {
        _ if !detail.reasons.is_empty() => list(&format!("{name} is not ready, because it"), &detail.reasons),
        Some(_) => format!("{name} is ready: it was abandoned.\n"),
        None => format!("{name} is ready.\n"),
    };
    verdict.trim_start().to_owned() + &list("Warnings", &detail.warnings)
}

fn list(heading: &str, items: impl IntoIterator<Item = impl ToString>) -> String {
    let lines: Vec<_> = items.into_iter().map(|item| format!("  {}\n", cell(&item.to_string().into()))).collect();
    if lines.is_empty() { String::new() } else { format!("\n{heading}:\n{}", lines.concat()) }
}
