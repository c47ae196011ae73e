//! `zyflow checkout add --dry-run`: what adding a folder would do to each of its files, and to the cluster. It only reads.

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::{Value, json};
use zyflow_checkout::beneath::Root;
use zyflow_checkout::globs::Globs;
use zyflow_checkout::reconcile::{Input, Origin, Side, Step, reconcile};
use zyflow_checkout::scan::{Found, look, walk};
use zyflow_checkout::{KnownText, Take};
use zyflow_machine::command::Body;
use zyflow_machine::id::RecordId;
use zyflow_ops::change::known_text;
use zyflow_ops::resolve;
use zyflow_sdk::{Client, Code, Failure};
use zyflow_spec::Strategies;
use zyflow_supervisor::ask_disk;

use super::context::Context;
use super::report::{Output, Report};

pub(super) async fn preview(
    context: &Context,
    client: &Client,
    path: &Path,
    project: &str,
    take: Option<Take>,
) -> Result<Report, Failure> {
    let items = effects(context, client, path, project, take).await?;
    let (waiting, replaced) = risks(&items);
    context.remark(&match (waiting, replaced) {
        (0, 0) => "nothing was changed. Adding the folder replaces no text".to_owned(),
        (0, _) => format!("nothing was changed. Files that would be overwritten: {replaced}"),
        _ => format!(
            "nothing was changed. Files that differ and need a decision: {waiting}. Add --take merge, local or cluster to preview it"
        ),
    });
    Ok(Output::List { columns: &["path", "what"], items, revision: None }.into())
}

/// What would happen to each file.
pub(super) async fn effects(
    context: &Context,
    client: &Client,
    path: &Path,
    project: &str,
    take: Option<Take>,
) -> Result<Vec<Value>, Failure> {
    let project = resolve::project(client, context.read(), project).await?.value;
    let failed = |error| Failure::new(Code::File, format!("{} can't be read: {error}", path.display()));
    let root = ask_disk(path, Root::open)
        .await
        .map_err(|error| Failure::new(Code::File, error.to_string()))?
        .map_err(failed)?;
    let walk = walk(&root, &Globs::new(&project.record.files), &[String::new()]).map_err(failed)?;
    let changes = client.changes(context.read(), project.id).await?.value;
    let mut there: BTreeMap<String, RecordId> =
        changes.into_iter().filter_map(|row| Some((row.record?.path, row.id))).collect();
    let mut items = Vec::new();
    for (file, _) in &walk.files {
        let change = there.remove(file.as_str());
        let what = match look(&root, file) {
            Found::Text(scanned) => {
                let side = match change {
                    Some(id) => {
                        let document = client.document(context.read(), id).await?;
                        Side::Live { change: id, text: known_text(&document.value, document.revision) }
                    }
                    None => Side::Absent,
                };
                outcome(file.as_str(), &scanned.text, &side, take)
            }
            Found::Parked(reason) => format!("left alone: {reason}"),
            Found::Locked => "retried later, as another program has locked it".to_owned(),
            Found::Unstable | Found::Absent => "retried later, as it is being written".to_owned(),
        };
        items.push(item(file.as_str(), &what));
    }
    items.extend(there.keys().map(|path| item(path, "made here, as the cluster has it")));
    Ok(items)
}

/// How many files would wait for a `--take`, and how many texts would be replaced.
pub(super) fn risks(items: &[Value]) -> (usize, usize) {
    let count = |begin: &str| {
        items.iter().filter(|item| item["what"].as_str().is_some_and(|what| what.starts_with(begin))).count()
    };
    (count("waits"), count("written over") + count("replaces"))
}

fn item(path: &str, what: &str) -> Value {
    json!({ "path": path, "what": what })
}

/// What follows for a text of the folder, in a few words.
fn outcome(path: &str, local: &str, cluster: &Side, take: Option<Take>) -> String {
    let strategies = Strategies::default();
    let input = Input {
        path,
        project: RecordId::ROOT,
        agreed: None,
        local: Some(local),
        origin: Origin::Saved,
        cluster,
        take,
        is_deletion_confirmed: false,
        strategies: &strategies,
    };
    let lines = |text: &KnownText| text.blocks.len();
    match (reconcile(&input), take) {
        (Step::Learn { .. } | Step::Settled, _) => "the same in the cluster".to_owned(),
        (Step::NeedsTake, _) => "waits: another text in the cluster, and no --take".to_owned(),
        (Step::Write { text, .. }, _) => format!("written over with the cluster's text of {} lines", lines(&text)),
        (Step::Propose(proposal), take) => {
            let Body::Edit { ops, conflicts, .. } = proposal.body else {
                return "sent to the cluster, which doesn't have it".to_owned();
            };
            if take == Some(Take::Merge) {
                format!("merged: edits that go to the cluster: {}, conflicts: {}", ops.len(), conflicts.len())
            } else {
                format!("replaces the cluster's text; edits: {}", ops.len())
            }
        }
        (Step::Remove | Step::Forget | Step::AwaitDeletion | Step::Behind { .. }, _) => "left alone".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zyflow_machine::id::Revision;
    use zyflow_spec::{Known, parse};

    #[test]
    fn each_file_is_told_what_would_happen_to_it() {
        let known = |text: &str| {
            let blocks =
                parse(text).blocks.into_iter().zip(1..).map(|(block, id)| Known { id: RecordId::from_u64(id), block });
            let text = KnownText { revision: Revision(3), blocks: blocks.collect() };
            Side::Live { change: RecordId::from_u64(99), text }
        };
        let (one, two) = ("- [ ] one\n", "- [ ] one\n- [ ] two\n");
        assert_eq!(outcome("tasks.md", one, &Side::Absent, None), "sent to the cluster, which doesn't have it");
        assert_eq!(outcome("tasks.md", one, &known(one), None), "the same in the cluster");
        assert!(outcome("tasks.md", one, &known(two), None).starts_with("waits: "));
        assert_eq!(
            outcome("tasks.md", one, &known(two), Some(Take::Cluster)),
            "written over with the cluster's text of 2 lines"
        );
        assert_eq!(outcome("tasks.md", one, &known(two), Some(Take::Local)), "replaces the cluster's text; edits: 1");
        let merged = outcome("tasks.md", "- [ ] one\n- [ ] mine\n", &known(two), Some(Take::Merge));
        assert_eq!(merged, "merged: edits that go to the cluster: 1, conflicts: 0");
    }
}
