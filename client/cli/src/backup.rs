//! `zyflow backup`: make, list, verify and restore backups.
//!
//! What needs the data key is done by `zyflowd`, on this machine, which this finds and runs; objects in a store are fetched into a folder
//! for it first.

mod progress;

use std::ffi::OsString;
use std::io::{IsTerminal, Write};
use std::path::PathBuf;

use clap::Subcommand;
use serde_json::{Value, json};
use tempfile::TempDir;
use zyflow_admin::dev::find_zyflowd;
use zyflow_crypto::backup::{ChainKeys, Checked, Header, object_name};
use zyflow_sdk::backup::place::Place;
use zyflow_sdk::backup::{BackupError, Covered, Made, verify as verify_outside};
use zyflow_sdk::moment::Moment;
use zyflow_sdk::read::{Consistency, Read};
use zyflow_sdk::{Code, Failure};
use zyflow_stdx::time::rfc3339;

use super::context::Context;
use super::render::wording::count_of;
use super::report::{Output, Report};

#[derive(Debug, Subcommand)]
pub(super) enum BackupCommand {
    /// Create a backup, or add the changes since the last one. Works with any node, even without a quorum.
    Create {
        /// Destination: a folder, or `s3://BUCKET/PREFIX`.
        dest: String,
        /// Start a new full backup instead of adding to the last one.
        #[arg(long)]
        full: bool,
    },
    /// List the files of a backup, which revisions each holds, and which data keys they need.
    List {
        /// Destination: a folder, or `s3://BUCKET/PREFIX`.
        dest: String,
    },
    /// Check that a backup is complete and undamaged; with the data key, also that the state can be restored from it.
    Verify {
        /// Destination: a folder, or `s3://BUCKET/PREFIX`.
        dest: String,
        /// File with the data key.
        #[arg(long, value_name = "FILE")]
        key: Option<PathBuf>,
        /// Record the progress in this file, and read only new objects; once a week, all are read.
        #[arg(long, value_name = "FILE", conflicts_with = "key")]
        state: Option<PathBuf>,
    },
    /// Create the data folder for the first node of a new cluster from a backup.
    Restore {
        /// Destination: a folder, or `s3://BUCKET/PREFIX`.
        dest: String,
        /// Configuration of that node: a new cluster name, the old lineage and data key, and an empty data folder.
        #[arg(long, value_name = "FILE")]
        config: PathBuf,
        /// Restore the state at this revision or time [default: the newest].
        #[arg(long, value_name = "REV|TIME", value_parser = moment)]
        to: Option<Moment>,
    },
}

/// A revision or a time. Points are part of the state, which isn't there yet.
fn moment(text: &str) -> Result<Moment, String> {
    match zyflow_commands::options::moment(text)? {
        Moment::Point(name) => Err(format!(
            "`{name}` is neither a revision nor a time. For a rollback point, give its revision, which `zyflow point list` shows in the old cluster"
        )),
        moment @ (Moment::Revision(_) | Moment::Time(_)) => Ok(moment),
    }
}

pub(super) async fn run(context: &Context, command: BackupCommand) -> Result<Report, Failure> {
    match command {
        BackupCommand::Create { dest, full } => create(context, &Place::parse(&dest)?, full).await,
        BackupCommand::List { dest } => list(context, &Place::parse(&dest)?).await,
        BackupCommand::Verify { dest, state: Some(file), .. } => {
            progress::verify(context, &Place::parse(&dest)?, &file).await
        }
        BackupCommand::Verify { dest, key: None, .. } => {
            let (place, mut numbers, mut last) = (Place::parse(&dest)?, Vec::new(), 0);
            let found = |found: &Checked| {
                numbers.push(found.header.number);
                last = found.header.last;
            };
            verify_outside(&place, found).await?;
            context.remark(&format!("{}, undamaged, up to revision {last}", count_of(&numbers, "object")));
            describe(context, &place, &numbers).await
        }
        BackupCommand::Verify { dest, key: Some(key), .. } => {
            let (folder, _fetched) = folder(&Place::parse(&dest)?).await?;
            zyflowd("verify", vec![folder.into(), "--key".into(), key.into()]).await
        }
        BackupCommand::Restore { dest, config, to } => {
            let (folder, _fetched) = folder(&Place::parse(&dest)?).await?;
            restore(folder, config, to).await
        }
    }
}

/// Makes the data folder of a new cluster's first node.
pub(super) async fn restore(folder: PathBuf, config: PathBuf, to: Option<Moment>) -> Result<Report, Failure> {
    let mut args = vec![folder.into(), "--config".into(), config.into()];
    if let Some(to) = to {
        args.extend(["--to".into(), written(&to).into()]);
    }
    zyflowd("restore", args).await
}

/// A moment as `zyflowd` takes it.
fn written(moment: &Moment) -> String {
    match moment {
        Moment::Revision(revision) => revision.to_string(),
        Moment::Time(at) => rfc3339(at.0),
        Moment::Point(name) => name.clone(),
    }
}

const COLUMNS: &[&str] = &["object", "kind", "oldest", "first", "last", "settled", "made", "bytes"];

fn shown(header: &Header, bytes: u64) -> Value {
    json!({
        "object": object_name(header.number),
        "kind": if header.previous.is_some() { "segment" } else { "base" },
        "oldest": header.oldest,
        "first": header.first,
        "last": header.last,
        "settled": header.is_settled,
        "made": rfc3339(header.made_ms),
        "bytes": bytes,
        "lineage": header.lineage.to_string(),
    })
}

async fn create(context: &Context, place: &Place, full: bool) -> Result<Report, Failure> {
    let client = context.client()?;
    if context.node()?.is_none() {
        // Finds a node that answers. If none does, the backup reports why.
        drop(client.revision(Read { consistency: Consistency::Local, ..context.read_now() }).await);
    }
    let is_watched = std::io::stderr().is_terminal();
    let mut items = Vec::new();
    let made = |Made { checked, node }: Made| {
        let mut item = shown(&checked.header, checked.bytes);
        item["node"] = node.into();
        items.push(item);
        if is_watched {
            // Progress is a courtesy: a closed stderr doesn't stop the backup.
            let _ = writeln!(
                std::io::stderr(),
                "{}, up to revision {}",
                object_name(checked.header.number),
                checked.header.last
            );
        }
    };
    let Covered { is_current, revision } = client.back_up(place, full, context.within(), made).await?;
    if is_current {
        client.confirm_backup(context.within()).await;
    }
    if items.is_empty() {
        context.remark(&format!("nothing new since revision {revision}"));
    }
    let columns = &["object", "kind", "first", "last", "bytes", "node"];
    let without_quorum = "the backup was made from a node without a quorum, so newer changes may be missing";
    let failure = (!is_current).then(|| Failure::new(Code::NoQuorum, without_quorum));
    Ok(Report { output: Output::List { columns, items, revision: None }, failure })
}

async fn list(context: &Context, place: &Place) -> Result<Report, Failure> {
    let numbers = place.list().await?;
    if numbers.is_empty() {
        return Err(BackupError::Empty(place.to_string()).into());
    }
    describe(context, place, &numbers).await
}

/// Lists these objects, and names the data keys that each chain needs.
async fn describe(context: &Context, place: &Place, numbers: &[u32]) -> Result<Report, Failure> {
    let mut objects = Vec::new();
    for number in numbers {
        objects.push(place.summary(*number).await?);
    }
    let mut items = Vec::new();
    for chain in objects.chunk_by(|_, next| next.header.previous.is_some()) {
        let needed = ChainKeys {
            first: chain[0].header.number,
            last: chain[chain.len() - 1].header.number,
            keys: chain.iter().filter_map(|object| object.key).collect(),
        };
        context.remark(&needed.to_string());
        for object in chain {
            let mut item = shown(&object.header, object.bytes);
            item["keys"] = needed.keys.iter().map(|key| key.0).collect();
            items.push(item);
        }
    }
    Ok(Output::List { columns: COLUMNS, items, revision: None }.into())
}

/// A folder on this machine with the objects: the place itself, or one that is filled from it and goes with the second value.
async fn folder(place: &Place) -> Result<(PathBuf, Option<TempDir>), Failure> {
    if let Place::Folder(folder) = place {
        return Ok((folder.clone(), None));
    }
    let failed = |error: std::io::Error| Failure::new(Code::File, format!("the backup can't be fetched: {error}"));
    let fetched = tempfile::Builder::new().prefix("zyflow-backup-").tempdir().map_err(failed)?;
    for number in place.list().await? {
        let object = place.read(number).await?;
        std::fs::write(fetched.path().join(object_name(number)), object).map_err(failed)?;
    }
    Ok((fetched.path().to_owned(), Some(fetched)))
}

/// Runs `zyflowd backup`; what it prints is what is reported.
pub(super) async fn zyflowd(what: &str, args: Vec<OsString>) -> Result<Report, Failure> {
    let program = find_zyflowd()?;
    let ran =
        tokio::process::Command::new(&program).args(["backup", what]).args(args).kill_on_drop(true).output().await;
    let ran = ran.map_err(|error| Failure::new(Code::File, format!("{} can't be run: {error}", program.display())))?;
    if !ran.status.success() {
        let said = String::from_utf8_lossy(&ran.stderr);
        let said = said.trim().trim_start_matches("zyflowd: ");
        return Err(Failure::new(Code::Backup, said));
    }
    let item = serde_json::from_slice(&ran.stdout).map_err(|error| {
        Failure::new(
            Code::Protocol,
            format!(
                "{} printed an unexpected result: {error}; use the same version of zyflow and zyflowd",
                program.display()
            ),
        )
    })?;
    Ok(Output::One { item, revision: None }.into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use zyflow_machine::id::Revision;

    #[test]
    fn a_point_is_no_moment_of_a_backup() {
        assert_eq!(moment("12"), Ok(Moment::Revision(Revision(12))));
        assert!(moment("before-release").unwrap_err().contains("neither a revision nor a time"));
        let at = moment("2026-11-26T14:00:00.25Z").unwrap();
        assert_eq!(written(&at), "2026-11-26T14:00:00.25Z");
    }
}
