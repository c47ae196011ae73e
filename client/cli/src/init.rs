//! `zyflow init`: from a folder with task files to a synced checkout, in one command.

use std::path::{Path, PathBuf};

use clap::Args;
use serde_json::json;
use zyflow_checkout::FilePath;
use zyflow_checkout::beneath::Root;
use zyflow_checkout::globs::Globs;
use zyflow_checkout::repo::{Marker, Plumbing};
use zyflow_ops::git::{self, Workflow};
use zyflow_ops::project::{self, DEFAULT_FILES};
use zyflow_ops::{Caller, Code, Failure, Result};

use crate::{Context, Output, Report, agent, checkout};

/// Task files outside the layouts that every project has.
const OTHER_FILES: [&str; 3] = ["TODO.md", "*/tasks.md", "*/*/tasks.md"];

/// The folders in which Backlog.md keeps one file per task.
const BACKLOG_FOLDERS: [&str; 4] = ["tasks", "drafts", "completed", "archive/tasks"];

#[derive(Debug, Args)]
pub(crate) struct InitArgs {
    /// The folder [default: the top of the current repository, or else the current folder].
    path: Option<PathBuf>,
    /// The project to use or create [default: the one that has this repository, or else the folder's name].
    #[arg(long, value_name = "NAME")]
    project: Option<String>,
    /// The workflow of a new project [default: git in a repository, or else live].
    #[arg(long, value_enum)]
    workflow: Option<Workflow>,
    #[command(flatten)]
    consent: checkout::consent::Consent,
}

pub(crate) async fn run(context: &Context, args: InitArgs) -> Result<Report> {
    let folder = args.path.unwrap_or_else(default_folder);
    let folder = folder.canonicalize().map_err(|error| unreadable(&folder, &error))?;
    let is_repository = zyflow_checkout::git::Place::discover(&folder).is_some();
    let (caller, files) = (context.caller()?, find_files(&folder)?);
    let projects = project::list(&caller).await?.value;
    let bound = bound_project(context, &caller, &folder).await?;
    let named = match args.project.or_else(|| bound.clone()) {
        None => project_of_repository(&caller, &projects, &folder).await?,
        named => named,
    };
    let name = named.clone().unwrap_or_else(|| {
        folder
            .file_name()
            .unwrap_or_default()
            .to_string_lossy()
            .replace(|symbol: char| !symbol.is_alphanumeric() && !"._".contains(symbol), "-")
    });
    let existing = projects.into_iter().find(|project| project.name == name);
    let workflow = match &existing {
        Some(_) => Workflow::of(&caller, &name).await?,
        None => args.workflow.unwrap_or(if is_repository { Workflow::Git } else { Workflow::Live }),
    };
    let refuse = |message: String| Err(Failure::new(Code::Usage, message));
    if let Some(other) = bound.as_ref().filter(|other| **other != name) {
        return refuse(format!("this folder is bound to {other}: run `zyflow checkout remove` first"));
    } else if args.workflow.is_some_and(|wanted| wanted != workflow) {
        return refuse(format!("{name} has the other workflow: see `zyflow project set --help`"));
    } else if workflow == Workflow::Git && !is_repository {
        return refuse(format!("the git workflow needs a repository, and {} is not in one", folder.display()));
    } else if existing.is_some()
        && named.is_none()
        && workflow == Workflow::Git
        && !git::state(&caller, &name).await?.trunk.unwrap_or_default().commit.is_empty()
    {
        return refuse(format!("the project {name} seems to have another repository: choose a project with --project"));
    }
    let is_new = existing.is_none();
    let globs = existing.map_or_else(|| globs_for(&folder, &files), |project| project.files);
    if is_new {
        project::create_with(&caller, &name, globs.clone(), workflow).await?;
    }
    agent::ensure(context).await?;
    let failure = match bound_project(context, &caller, &folder).await? {
        Some(_) => None,
        None => checkout::add_here(context, folder.clone(), name.clone(), args.consent).await?.failure,
    };
    let synced = matching(&folder, &Globs::new(&globs))?;
    for file in files.iter().filter(|file| !synced.contains(file)) {
        crate::context::warn(&format!(
            "{} is not synced, as it doesn't match the project's file patterns",
            file.as_str()
        ));
    }
    let explanation = match workflow {
        Workflow::Git => "git workflow: a tick on any branch is `review` until it is merged",
        Workflow::Live => "live workflow: every edit is written into every checkout",
    };
    let text = format!(
        "{} the project {name}, with the {explanation}.\nThe sync agent is running for {}. Task files found: {}.\nNext: `zyflow task list`, `zyflow task next --claim` or `zyflow console`.\n",
        if is_new { "Created" } else { "Using" },
        folder.display(),
        synced.len()
    );
    let files: Vec<_> = synced.iter().map(FilePath::as_str).collect();
    let value = json!({ "project": name, "created": is_new, "workflow": workflow, "path": folder.to_string_lossy(), "files": files });
    Ok(Report { output: Output::Text { text: text.into_bytes(), value }, failure })
}

/// A linked worktree may be removed, so this prefers the main one.
fn default_folder() -> PathBuf {
    let common = crate::git::run(&["rev-parse", "--git-common-dir"]).ok().map(PathBuf::from);
    let main = common.filter(|common| common.ends_with(".git")).map(|common| common.join(".."));
    main.unwrap_or_else(|| crate::git::run(&["rev-parse", "--show-toplevel"]).unwrap_or_else(|_| ".".to_owned()).into())
}

async fn bound_project(context: &Context, caller: &Caller, folder: &Path) -> Result<Option<String>> {
    let root = Marker::find(folder).map_or_else(|| folder.to_owned(), |marker| marker.root);
    let mut all = checkout::all_nodes(context, &caller.client)
        .await?
        .0
        .into_iter()
        .flat_map(|(_, answer)| answer.checkouts)
        .filter_map(|item| item.checkout);
    Ok(all.find(|checkout| root == Path::new(&checkout.path)).map(|checkout| checkout.project))
}

/// The only git project whose trunk shares a commit with this folder's repository.
async fn project_of_repository(
    caller: &Caller,
    projects: &[project::Project],
    folder: &Path,
) -> Result<Option<String>> {
    let (repository, mut found) = (Plumbing::new(folder), Vec::new());
    let Ok(prefix) = repository.run(&["rev-parse", "--show-prefix"]) else { return Ok(None) };
    for project::Project { name, .. } in projects {
        if Workflow::of(caller, name).await? == Workflow::Git
            && let Some(trunk) = git::state(caller, name).await?.trunk
            && trunk.ignores.get("").map_or("", String::as_str) == prefix
            && [trunk.root, trunk.commit].iter().any(|commit| repository.run(&["cat-file", "-e", commit]).is_ok())
        {
            found.push(name.clone());
        }
    }
    if found.len() > 1 {
        return Err(Failure::new(Code::Usage, format!("choose one of {} with --project", found.join(", "))));
    }
    Ok(found.pop())
}

/// Task files in any letter case. Ignored files count only in the usual layouts.
fn find_files(folder: &Path) -> Result<Vec<FilePath>> {
    let mut files = matching(folder, &Globs::ignoring_case(&OTHER_FILES.map(str::to_owned)))?;
    let ignored = Plumbing::new(folder).ignored(files.iter().map(FilePath::as_str)).unwrap_or_default();
    let is_nested = |file: &FilePath| {
        Path::new(file.split().0)
            .ancestors()
            .any(|above| above != Path::new("") && folder.join(above).join(".git").exists())
    };
    files.retain(|file| !ignored.contains(file.as_str()) && !is_nested(file));
    files.extend(matching(folder, &Globs::ignoring_case(&globs_for(folder, &[])))?);
    files.sort();
    files.dedup();
    Ok(files)
}

/// The default patterns, plus those that `files` and Backlog.md need.
fn globs_for(folder: &Path, files: &[FilePath]) -> Vec<String> {
    let mut globs = DEFAULT_FILES.map(str::to_owned).to_vec();
    for backlog in ["backlog", ".backlog"]
        .into_iter()
        .filter(|name| ["tasks", "config.yml"].iter().any(|part| folder.join(name).join(part).exists()))
    {
        globs.extend(BACKLOG_FOLDERS.map(|part| format!("{backlog}/{part}/*.md")));
    }
    let usual = Globs::new(&globs);
    for file in files.iter().filter(|file| !usual.is_file(file)) {
        if !Globs::new(&globs).is_file(file) {
            let parts: Vec<_> =
                file.as_str().split('/').map(|part| part.replace(['*', '[', ']', '{', '}'], "?")).collect();
            globs.push(
                if let [above @ .., _, name] = &parts[..]
                    && !above.is_empty()
                {
                    format!("{}/*/{name}", above.join("/"))
                } else {
                    parts.join("/")
                },
            );
        }
    }
    globs
}

fn matching(folder: &Path, globs: &Globs) -> Result<Vec<FilePath>> {
    let found = Root::open(folder).and_then(|root| zyflow_checkout::scan::walk(&root, globs, &[String::new()]));
    Ok(found.map_err(|error| unreadable(folder, &error))?.files.into_iter().map(|(path, _)| path).collect())
}

fn unreadable(folder: &Path, error: &std::io::Error) -> Failure {
    Failure::new(Code::File, format!("{}: {error}", folder.display()))
}
