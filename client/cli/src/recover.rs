//! `zyflow cluster recover`: a new cluster with what a surviving node has, after a majority was lost for good.
//!
//! ```text
//!   the folder of a stopped node ──salvage──▶ a backup ──restore──▶ the data folder of a new cluster's first node
//! ```
//! `zyflowd` does both steps, and between them the operator is told what is kept. The new cluster has another name, so nodes and clients of
//! the old one can't take part in it, should they come back.
//!
//! It is refused while any node of the old cluster runs. The nodes of the profile are asked here, and `zyflowd` tries the members that the
//! survivor's log names: either list may be incomplete.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use clap::Args;
use serde::Deserialize;
use serde_json::Value;
use zyflow_sdk::{Code, Failure};

use super::backup;
use super::context::Context;
use super::report::{Output, Report};

#[derive(Debug, Args)]
pub(super) struct RecoverArgs {
    /// Configuration of the surviving node, which is stopped. Its data folder is only read.
    #[arg(long, value_name = "FILE")]
    from: PathBuf,
    /// Configuration of the new cluster's first node: a new cluster name, the old lineage and data key, and an empty data folder.
    #[arg(long, value_name = "FILE", required_unless_present = "dry_run")]
    config: Option<PathBuf>,
    /// Folder for the backup that the recovery creates. It must not exist yet.
    #[arg(long, value_name = "DIR", default_value = "zyflow-recovered")]
    backup: PathBuf,
    /// Leave out entries not known to be committed. Use it if the node was partitioned while the others kept writing.
    #[arg(long)]
    committed_only: bool,
    /// Only show what the node has, for example to compare it with another survivor.
    #[arg(long)]
    dry_run: bool,
}

/// What `zyflowd backup salvage` says.
#[derive(Debug, Deserialize)]
struct Salvaged {
    from_node: u64,
    kept: u64,
    kept_time: Option<String>,
    uncommitted_entries: u64,
    other_members: Vec<u64>,
    is_key_file_outdated: bool,
}

pub(super) async fn run(context: &Context, args: RecoverArgs) -> Result<Report, Failure> {
    refuse_answering(context, &args.from).await?;
    let Some(config) = args.config.as_ref().filter(|_| !args.dry_run) else {
        let (mut item, salvaged) = salvage(&args, None).await?;
        context.note(&mut item, &salvaged.told(args.committed_only));
        return Ok(Output::One { item, revision: None }.into());
    };
    let failed = |error: std::io::Error| {
        let folder = args.backup.display();
        Failure::new(
            Code::File,
            format!("the backup can't be put into {folder}: {error}; choose another folder with --backup"),
        )
    };
    if args.backup.symlink_metadata().is_ok() {
        return Err(failed(std::io::ErrorKind::AlreadyExists.into()));
    }
    // The backup gets its name last, so that a run that fails can be repeated as it was typed.
    let beside = args.backup.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let folder = tempfile::Builder::new().prefix("zyflow-recovering-").tempdir_in(beside).map_err(failed)?;
    let (mut item, salvaged) = salvage(&args, Some(folder.path())).await?;
    let told = salvaged.told(args.committed_only);
    context
        .confirm(&format!("{told} No node of the old cluster may ever start again. Create a new cluster from this?"))?;
    let restored = item_of(backup::restore(folder.path().to_owned(), config.clone(), None).await?);
    for field in ["data", "cluster", "node", "revision"] {
        item[field] = restored[field].clone();
    }
    let made = folder.keep();
    // The new cluster is made by now, and the backup is as good under the name that it has.
    let kept = if std::fs::rename(&made, &args.backup).is_ok() { &args.backup } else { &made };
    item["backup"] = kept.display().to_string().into();
    context.note(&mut item, &told);
    Ok(Output::One { item, revision: None }.into())
}

/// Refuses where a node of the survivor's cluster answers. Without a profile nobody is asked here.
async fn refuse_answering(context: &Context, from: &Path) -> Result<(), Failure> {
    let Ok(client) = context.client() else { return Ok(()) };
    // `zyflowd` says what is wrong with a configuration that can't be read.
    let config = std::fs::read_to_string(from).ok().and_then(|text| text.parse::<toml::Table>().ok());
    let cluster = config.as_ref().and_then(|config| config.get("node")?.get("cluster")?.as_str());
    let statuses = client.node_statuses(context.within()).await;
    let running: Vec<_> = statuses.iter().flatten().filter(|status| Some(&*status.cluster) == cluster).collect();
    // A node names a leader only while it hears of a majority behind it.
    if running.iter().any(|status| status.leader.is_some()) {
        let message = "the cluster still has a majority, so nothing was done: replace the lost nodes (`zyflow cluster \
             remove`, `zyflow cluster token`)";
        return Err(Failure::new(Code::Precondition, message));
    }
    if running.is_empty() {
        return Ok(());
    }
    let running: Vec<u64> = running.iter().map(|status| status.node_id).collect();
    let message = format!(
        "the old cluster still runs on {}, so nothing was done. If its majority is permanently lost, stop all of its nodes and run this again",
        nodes(&running)
    );
    Err(Failure::new(Code::Precondition, message))
}

/// Has the survivor's folder read, and a backup of it written where there is a folder for one.
async fn salvage(args: &RecoverArgs, folder: Option<&Path>) -> Result<(Value, Salvaged), Failure> {
    let mut words: Vec<OsString> = vec!["--config".into(), args.from.clone().into()];
    words.extend(args.committed_only.then(|| "--committed-only".into()));
    words.extend(folder.map(Into::into));
    let item = item_of(backup::zyflowd("salvage", words).await?);
    let salvaged = Salvaged::deserialize(&item).map_err(|error| {
        let message =
            format!("zyflowd printed an unexpected result: {error}; use the same version of zyflow and zyflowd");
        Failure::new(Code::Protocol, message)
    })?;
    Ok((item, salvaged))
}

fn item_of(report: Report) -> Value {
    if let Output::One { item, .. } = report.output { item } else { Value::Null }
}

impl Salvaged {
    /// What is kept, and what may be lost.
    fn told(&self, is_committed_only: bool) -> String {
        let Self { from_node, kept, .. } = self;
        let time = self.kept_time.as_ref().map(|time| format!(", last changed at {time}")).unwrap_or_default();
        let tail = match self.uncommitted_entries {
            1 => "1 log entry".to_owned(),
            entries => format!("{entries} log entries"),
        };
        let tail = match (self.uncommitted_entries, is_committed_only) {
            (0, _) => "Its whole log is committed.".to_owned(),
            (_, false) => format!("That includes {tail} not known to be committed."),
            (_, true) => format!("That leaves out {tail} not known to be committed, but possibly acknowledged."),
        };
        let lost = if self.other_members.is_empty() {
            "It was the only member.".to_owned()
        } else {
            format!("Whatever {} stored beyond that is lost.", nodes(&self.other_members))
        };
        let key = if self.is_key_file_outdated {
            " The data key was changed and the key file still has the old one: run `zyflow key rotate` in the new cluster."
        } else {
            ""
        };
        format!("The state of node {from_node} is kept up to revision {kept}{time}. {tail} {lost}{key}")
    }
}

/// `node 2`, `nodes 2 and 3`, `nodes 2, 3 and 4`.
fn nodes(ids: &[u64]) -> String {
    let ids: Vec<String> = ids.iter().map(ToString::to_string).collect();
    match ids.split_last() {
        Some((last, before)) if !before.is_empty() => format!("nodes {} and {last}", before.join(", ")),
        Some(_) | None => format!("node {}", ids.concat()),
    }
}
