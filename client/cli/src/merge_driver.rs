//! `zyflow merge-driver`: lets git merge task files task by task.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use clap::Subcommand;
use serde_json::json;
use zyflow_ops::{Code, Failure, Result, project};

use crate::spec::{decoded, replace};
use crate::{Context, Output, Report, git};

const ATTRIBUTE: &str = " merge=zyflow";

/// Git's own merge takes over if there is a real conflict, or if `zyflow` is not installed.
const DRIVER: &str =
    "zyflow merge-driver run %O %A %B || git merge-file --marker-size=%L -L ours -L base -L theirs %A %O %B";

#[derive(Debug, Subcommand)]
pub(crate) enum MergeDriverCommand {
    /// Use the driver for the task files of this clone. Changes no tracked file.
    Install,
    /// Go back to git's line-based merge.
    Uninstall,
    /// Merge into OURS, or fail and change nothing. Git calls this.
    #[command(hide = true)]
    Run { base: PathBuf, ours: PathBuf, theirs: PathBuf },
}

pub(crate) async fn run(context: &Context, command: MergeDriverCommand) -> Result<Report> {
    let patterns = match command {
        MergeDriverCommand::Run { base, ours, theirs } => {
            return merge(&base, &ours, &theirs).map(|()| Output::Nothing.into());
        }
        MergeDriverCommand::Install => patterns(context).await?,
        MergeDriverCommand::Uninstall => Vec::new(),
    };
    git::run(&["config", "merge.zyflow.driver", DRIVER])?;
    let path = PathBuf::from(git::run(&["rev-parse", "--git-path", "info/attributes"])?);
    set_attributes(&path, &patterns)
        .map_err(|error| Failure::new(Code::File, format!("{}: {error}", path.display())))?;
    if patterns.is_empty() {
        git::run(&["config", "--remove-section", "merge.zyflow"])?;
    }
    Ok(Output::One { item: json!({ "installed": !patterns.is_empty(), "files": patterns }), revision: None }.into())
}

fn merge(base: &Path, ours: &Path, theirs: &Path) -> Result<()> {
    let (text, encoding) = decoded(ours)?;
    let (base, theirs) = (decoded(base)?.0, decoded(theirs)?.0);
    let merged = zyflow_spec::merge_text(&base, &text, &theirs);
    if !merged.conflicts.is_empty() || ticks_other_work(&merged.text, [&text, &theirs]) {
        return Err(Failure::new(Code::Conflict, "both sides changed the same task, so git merges this file by lines"));
    }
    replace(ours, &zyflow_spec::encode(&merged.text, encoding))
}

/// Whether a tick has landed on a task that the other side replaced.
fn ticks_other_work(merged: &str, sides: [&str; 2]) -> bool {
    let ticked = |text| zyflow_spec::parse(text).blocks.into_iter().filter(zyflow_spec::Block::is_done);
    let by_title = |block: zyflow_spec::Block| (block.plain_title().into_owned(), block);
    let before: BTreeMap<_, _> = sides.into_iter().flat_map(ticked).map(by_title).collect();
    let after: BTreeMap<_, _> = ticked(merged).map(by_title).collect();
    let reworded: Vec<_> = before.iter().filter(|(title, _)| !after.contains_key(*title)).collect();
    after.iter().any(|(title, new)| !before.contains_key(title) && !reworded.iter().any(|(_, old)| old.resembles(new)))
}

/// Every `tasks.md`, and the other files of this folder's project.
async fn patterns(context: &Context) -> Result<Vec<String>> {
    let mut patterns = vec!["tasks.md".to_owned()];
    if let Ok(caller) = context.caller()
        && let Some(name) = crate::workspace::with_project(&caller).await.and_then(|workspace| workspace.project)
    {
        let others = project::get(&caller, &name)
            .await?
            .value
            .files
            .into_iter()
            .filter(|glob| glob.rsplit('/').next() != Some("tasks.md"));
        patterns.extend(others.map(|glob| format!("**/{}", glob.replace(char::is_whitespace, "[[:space:]]"))));
    }
    Ok(patterns)
}

fn set_attributes(path: &Path, patterns: &[String]) -> std::io::Result<()> {
    let old = if path.try_exists()? { fs::read_to_string(path)? } else { String::new() };
    let others = old.lines().filter(|line| !line.ends_with(ATTRIBUTE)).flat_map(|line| [line, "\n"]);
    path.parent().map_or(Ok(()), fs::create_dir_all)?;
    fs::write(path, others.chain(patterns.iter().flat_map(|pattern| [pattern, ATTRIBUTE, "\n"])).collect::<String>())
}
