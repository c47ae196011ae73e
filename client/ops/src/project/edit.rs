//! Renames a project, changes its patterns or deletes it. The cluster creates a rollback point each time.

use serde::Serialize;
use zyflow_checkout::FilePath;
use zyflow_checkout::globs::{Globs, needing_consent};
use zyflow_machine::command::{Body, Extension, Step};
use zyflow_machine::record::Role;

use crate::{Caller, Code, Failure, Result, permission, point, queue, resolve};

/// A change of a project.
#[derive(Clone, Debug)]
pub enum Edit {
    /// Another name.
    Rename(String),
    /// Other patterns.
    Files(Vec<String>),
    /// Its deletion. Files stay on disk.
    Delete,
}

/// The effect of an [`Edit`].
#[derive(Clone, Debug, Serialize)]
pub struct Edited {
    /// The project's name afterwards.
    pub name: String,
    /// Its patterns afterwards.
    pub files: Vec<String>,
    /// The files that stop syncing, and stay on disk.
    pub no_longer_synced: Vec<String>,
    /// The new patterns that each machine's owner must agree to.
    pub needs_consent: Vec<String>,
    /// This is only a preview.
    pub dry_run: bool,
    /// The rollback point that undoes it.
    pub undo_point: Option<String>,
}

/// Previews or applies an edit. If files would stop syncing, the user is asked first.
pub async fn edit(caller: &Caller, name: &str, edit: Edit, dry_run: bool) -> Result<Edited> {
    let old = resolve::project(&caller.client, caller.now(), name).await?.value;
    super::settings(caller, old.id).await?.ok_or_else(|| queue::needs_upgrade("changing a project"))?;
    let (new_name, files, step) = match edit {
        Edit::Rename(to) => {
            if to != name && resolve::project(&caller.client, caller.now(), &to).await.is_ok() {
                return Err(Failure::new(
                    Code::Exists,
                    format!("the project {to} exists already: choose another name"),
                ));
            }
            (to.clone(), old.record.files.clone(), Step::EditProject { project: old.id, name: Some(to), files: None })
        }
        Edit::Files(files) => {
            super::check_files(&files)?;
            (name.to_owned(), files.clone(), Step::EditProject { project: old.id, name: None, files: Some(files) })
        }
        Edit::Delete => (name.to_owned(), Vec::new(), Step::DeleteProject(old.id)),
    };
    let (before, after) = (Globs::new(&old.record.files), Globs::new(&files));
    let stops = |path: &String| FilePath::parse(path).is_ok_and(|path| before.is_file(&path) && !after.is_file(&path));
    let changes = resolve::changes(&caller.client, caller.now(), Some(name)).await?.value;
    let no_longer_synced: Vec<_> = changes.into_iter().map(|change| change.path).filter(stops).collect();
    let mut needs_consent = needing_consent(&files);
    needs_consent.retain(|glob| !old.record.files.contains(glob));
    let count = no_longer_synced.len();
    let preview = Edited { name: new_name, files, no_longer_synced, needs_consent, dry_run, undo_point: None };
    if dry_run {
        let verdict = permission::check(caller, None, Role::Admin, Some(name.to_owned())).await?;
        if !verdict.allowed {
            return Err(Failure::new(Code::Denied, verdict.reason));
        }
        return Ok(preview);
    }
    let effect = format!("Files that stop syncing and stay on disk: {count} (--dry-run lists them).");
    if matches!(step, Step::DeleteProject(_)) {
        caller.confirm(&format!("Delete the project {name} with all its tasks? {effect}"))?;
    } else if count > 0 {
        caller.confirm(&format!("Change the patterns of {name}? {effect}"))?;
    }
    let mut extension = Extension::default();
    extension.steps.push(step);
    let commit = caller.commit_with(Body::Group { bodies: Vec::new() }, extension, &format!("project {name}")).await?;
    Ok(Edited { undo_point: point::created_by(caller, &commit).await?, ..preview })
}
