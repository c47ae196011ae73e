//! Whether the cluster will take the texts of an import, asked before anything is written.
//!
//! Each new text is given to a state machine in memory, under the policy of the project, so its rules aren't written a second time here.
//! What depends on the other changes of the project is checked by itself.

use std::collections::{BTreeMap, BTreeSet};

use zyflow_admin::import::place::Places;
use zyflow_admin::import::{File, Source};
use zyflow_checkout::FilePath;
use zyflow_checkout::fields::Runtime;
use zyflow_checkout::globs::Globs;
use zyflow_checkout::reconcile::Side;
use zyflow_machine::command::{Author, Batch, Body, Command};
use zyflow_machine::id::{ClusterTime, RecordId, Revision};
use zyflow_machine::limits::CHANGES_PER_PROJECT_MAX;
use zyflow_machine::order_key::fold;
use zyflow_machine::record::Project;
use zyflow_machine::{Machine, MapView};
use zyflow_ops::{accepted, change};
use zyflow_sdk::{Code, Failure};
use zyflow_spec::{BLOCKS_MAX, FILE_BYTES_MAX};

use super::{Found, Lines};

/// Refuses an import of which the cluster would reject a text, or the checkouts wouldn't sync one.
pub(super) fn check(
    source: &Source,
    found: &[Found],
    lines: &[Lines],
    places: &Places,
    project: &Project,
) -> Result<(), Failure> {
    let refused = |failure: Failure| Failure::new(failure.code, format!("{}. Nothing was imported", failure.message));
    let mut paths: BTreeMap<String, &String> = places.paths().map(|path| (fold(path), path)).collect();
    for ((file, found), lines) in source.files.iter().zip(found).zip(lines) {
        let Lines::Text(text) = lines else { continue };
        let path = &file.path;
        if found.there.is_none() {
            check_synced(file, source, project).map_err(refused)?;
            if let Some(other) = paths.insert(fold(path), path) {
                let message = format!("{path} and {other} would be one file on some machines: rename one of them");
                return Err(refused(Failure::new(Code::Exists, message)));
            }
        }
        if text.len() > FILE_BYTES_MAX || text.lines().count() > BLOCKS_MAX {
            let message = format!(
                "{path} would have more than {FILE_BYTES_MAX} bytes or {BLOCKS_MAX} lines, and wouldn't be synced: import fewer tasks"
            );
            return Err(refused(Failure::new(Code::Limit, message)));
        }
        // New lines stand behind those that are there.
        let kept = found.change().map_or(0, |change| change.blocks.iter().map(|part| part.block.print().len()).sum());
        try_text(path, &text[kept..], project).map_err(refused)?;
    }
    if paths.len() > CHANGES_PER_PROJECT_MAX {
        let (name, count) = (&project.name, paths.len());
        let message = format!(
            "project {name} would have {count} changes, and may have {CHANGES_PER_PROJECT_MAX}: import into another project"
        );
        return Err(refused(Failure::new(Code::Limit, message)));
    }
    Ok(())
}

/// Whether checkouts of the project would have a file with this path.
pub(super) fn is_synced(path: &str, project: &Project) -> bool {
    FilePath::parse(path).is_ok_and(|path| Globs::new(&project.files).is_file(&path))
}

/// Files that the project doesn't sync would be in no checkout.
fn check_synced(file: &File, source: &Source, project: &Project) -> Result<(), Failure> {
    let path = &file.path;
    FilePath::parse(path).map_err(|error| Failure::new(Code::Usage, format!("{path}: {error}")))?;
    if is_synced(path, project) {
        return Ok(());
    }
    let advice = if file.text.is_some() {
        let folders: BTreeSet<&str> =
            source.files.iter().filter_map(|file| Some(file.path.rsplit_once('/')?.0)).collect();
        let flags: Vec<String> = folders.iter().map(|folder| format!("--files '{folder}/*.md'")).collect();
        format!("Create a project for it with `zyflow project create NAME {}`", flags.join(" "))
    } else {
        "Choose another path with --into".to_owned()
    };
    let (name, files) = (&project.name, project.files.join(", "));
    let message = format!("{path} doesn't match the file patterns of project {name}: {files}. {advice}");
    Err(Failure::new(Code::Usage, message))
}

/// Makes a change with this text in a state that has nothing but a project with the same policy.
fn try_text(path: &str, text: &str, project: &Project) -> Result<(), Failure> {
    let (mut machine, mut view) = (Machine::new(), MapView::new());
    let mut apply = |body: Body| -> Result<Vec<RecordId>, Failure> {
        let command = Command { request: None, author: Author::default(), body, extension: None };
        let batch = Batch { stamped: ClusterTime::default(), commands: vec![command] };
        let Ok(mut effects) = machine.apply(&view, Revision(machine.revision().0 + 1), &batch);
        view.commit_effects(&effects);
        Ok(accepted(effects.outcomes.remove(0), &format!("change {path}"))?.1)
    };
    let id = apply(Body::CreateProject { name: project.name.clone(), files: project.files.clone() })?[0];
    let policy = &project.policy.value;
    apply(Body::SetPolicy { project: id, expected: None, policy: policy.clone() })?;
    change::command(path, id, text, &Side::Absent, policy, Runtime::default()).map(apply).transpose()?;
    Ok(())
}
