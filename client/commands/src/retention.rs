//! `zyflow retention`.

use clap::{Args, Subcommand};
use serde_json::json;
use zyflow_machine::record::Keep;
use zyflow_ops::retention::keep_json;
use zyflow_ops::{Caller, Result, retention};
use zyflow_sdk::moment::Moment;
use zyflow_sdk::read::Answer;

use crate::options::length_ms;
use crate::{Data, Reply};

/// The subcommands of `zyflow retention`.
#[derive(Debug, Subcommand)]
pub enum RetentionCommand {
    /// Show how much history is kept, and the oldest revision that can be read.
    Show,
    /// Set how much history is kept at least; older history is deleted automatically. Needs an administrator's certificate.
    Set(SetArgs),
    /// Permanently delete all history before a revision, a time or a rollback point. Needs an administrator.
    Compact {
        /// The revision, time or rollback point that will be the oldest one that can be read.
        #[arg(value_parser = crate::options::moment)]
        to: Moment,
    },
}

/// The arguments of `zyflow retention set`.
#[derive(Debug, Args)]
#[group(required = true, multiple = true)]
pub struct SetArgs {
    /// Keep this many revisions.
    #[arg(long, value_name = "N", conflicts_with = "all")]
    revisions: Option<u64>,
    /// Keep history of this age, for example 12h or 90d. With --revisions, whichever keeps more counts.
    #[arg(long, value_name = "TIME", value_parser = length_ms, conflicts_with = "all")]
    age: Option<u64>,
    /// Keep everything.
    #[arg(long)]
    all: bool,
}

/// Runs a retention command.
pub async fn run(caller: &Caller, command: RetentionCommand) -> Result<Reply> {
    Ok(match command {
        RetentionCommand::Show => {
            let Answer { revision, value: (keep, horizon), .. } = retention::get(caller).await?;
            let setting = json!({ "keep": keep_json(keep), "revision": revision });
            Reply::new(Data::Retention { keep: Some(keep), horizon: Some(horizon), setting }, Some(revision))
        }
        RetentionCommand::Set(args) => {
            let keep = Keep { revisions: args.revisions, age_ms: args.age };
            let data = Data::Retention { keep: Some(keep), horizon: None, setting: json!({ "keep": keep_json(keep) }) };
            Reply::new(data, Some(retention::set(caller, keep).await?.revision))
        }
        RetentionCommand::Compact { to } => {
            let commit = retention::compact(caller, to).await?;
            Reply::written(commit, |horizon| Data::Retention { keep: None, horizon: Some(horizon), setting: json!({}) })
        }
    })
}
