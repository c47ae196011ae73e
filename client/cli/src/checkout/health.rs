//! Says what keeps a checkout from syncing, here and on other people's machines.

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::json;
use zyflow_api::v1;
use zyflow_checkout::FilePath;
use zyflow_checkout::globs::Globs;
use zyflow_checkout::repo::Plumbing;
use zyflow_ops::{Result, project};
use zyflow_stdx::time::rfc3339;

use crate::context::warn;
use crate::{Context, Output, Report};

/// Why a whole checkout doesn't sync at present.
pub(crate) fn obstacle(checkout: &v1::Checkout) -> Option<String> {
    let offline = checkout.offline.as_ref().map(|reason| format!("offline: {reason}"));
    checkout
        .stopped
        .clone()
        .or(offline)
        .or_else(|| checkout.paused.as_ref().map(|reason| format!("sync is paused: {reason}")))
}

/// Everything that a person should know about a checkout.
pub(crate) fn remarks(checkout: &v1::Checkout) -> Vec<String> {
    let skipped = (checkout.parked > 0)
        .then(|| format!("skipped files or branches: {} (see `zyflow checkout status`)", checkout.parked));
    obstacle(checkout).into_iter().chain(skipped).chain(checkout.notes.iter().cloned()).collect()
}

/// Warns if a new checkout will write files that git tracks.
pub(super) async fn warn_about_tracked_files(context: &Context, checkout: &v1::Checkout) -> Result<()> {
    let name = &checkout.project;
    if checkout.policy() != v1::WritePolicy::Off
        && let Ok(tracked) = Plumbing::new(Path::new(&checkout.path)).run(&["ls-files", "-z"])
        && zyflow_ops::git::Workflow::of(&context.caller()?, name).await? == zyflow_ops::git::Workflow::Live
    {
        let globs = Globs::new(&project::get(&context.caller()?, name).await?.value.files);
        if tracked.split('\0').any(|path| FilePath::parse(path).is_ok_and(|path| globs.is_file(&path))) {
            warn(&format!(
                "git tracks these task files, and may refuse to pull once a colleague's edit is written into them. The git workflow avoids that: `zyflow project set {name} --workflow git`"
            ));
        }
    }
    Ok(())
}

/// `zyflow agent list`: the newest heartbeat of each machine, from all nodes that answer.
pub(crate) async fn workstations(context: &Context) -> Result<Report> {
    let mut all = context.client()?.workstations(context.within()).await?;
    all.sort_by_key(|each| each.contact_ms);
    let mut rows = BTreeMap::new();
    for v1::Workstation { machine, checkouts, person, contact_ms } in all {
        let row = json!({
            "person": person,
            "machine": machine,
            "last_contact": rfc3339(contact_ms),
            "forgotten_up_to": checkouts.iter().map(|each| each.forgotten).min(),
            "projects": checkouts.iter().map(|each| &each.project).collect::<Vec<_>>(),
            "backlog": checkouts.iter().map(|each| u64::from(each.unsynced) + u64::from(each.parked)).sum::<u64>(),
            "notes": checkouts.iter().flat_map(remarks).collect::<Vec<_>>(),
        });
        rows.insert((person, machine), row);
    }
    let columns = &["person", "machine", "last_contact", "projects", "backlog", "notes"];
    Ok(Output::List { columns, items: rows.into_values().collect(), revision: None }.into())
}
