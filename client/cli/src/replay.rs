//! `zyflow replay`: does a range of the past again on a node, beside the state, and says whether it comes out the same.

use std::io::{IsTerminal, Write};

use clap::{Args, ValueEnum};
use serde_json::{Value, json};
use zyflow_api::v1::{ReplayMode, ReplayRequest, ReplayResult, ReplayStrategy};
use zyflow_commands::options::moment;
use zyflow_machine::id::{EventId, RecordId};
use zyflow_ops::resolve;
use zyflow_sdk::moment::Moment;
use zyflow_sdk::{Code, Failure};
use zyflow_stdx::time::rfc3339;

use super::context::Context;
use super::report::{Output, Report};

#[derive(Debug, Args)]
pub(super) struct ReplayArgs {
    /// Start from the state at this revision, time or rollback point [default: the oldest that is kept].
    #[arg(long, value_name = "REV|TIME|POINT", value_parser = moment, conflicts_with = "list")]
    from: Option<Moment>,
    /// Stop at this revision, time or rollback point, and compare with the state there [default: the newest].
    #[arg(long, value_name = "REV|TIME|POINT", value_parser = moment, conflicts_with = "list")]
    to: Option<Moment>,
    /// How thoroughly to compare.
    #[arg(long, value_enum, default_value_t = ModeArg::Safe)]
    mode: ModeArg,
    /// How to apply the events [default: sequential; selective with --project, --change or --task].
    #[arg(long, value_enum)]
    strategy: Option<StrategyArg>,
    /// Only events of this project.
    #[arg(long, value_name = "NAME")]
    project: Option<String>,
    /// Only events of this change.
    #[arg(long, value_name = "CHANGE")]
    change: Option<String>,
    /// Only events of this task.
    #[arg(long, value_name = "TASK")]
    task: Option<String>,
    /// Show the results of the node's latest replays instead.
    #[arg(long)]
    list: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum ModeArg {
    /// Compare nothing, only count the events.
    DryRun,
    /// Compare every version; stop at the first difference.
    Safe,
    /// Compare only the final state.
    Fast,
    /// Compare every version; report every difference, and how many events of each type there were.
    Verbose,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum StrategyArg {
    /// One event after another.
    Sequential,
    /// Several projects at the same time.
    Parallel,
    /// Only a project, a change or a task.
    Selective,
}

impl From<ModeArg> for ReplayMode {
    fn from(mode: ModeArg) -> Self {
        match mode {
            ModeArg::DryRun => Self::DryRun,
            ModeArg::Safe => Self::Safe,
            ModeArg::Fast => Self::Fast,
            ModeArg::Verbose => Self::Verbose,
        }
    }
}

impl From<StrategyArg> for ReplayStrategy {
    fn from(strategy: StrategyArg) -> Self {
        match strategy {
            StrategyArg::Sequential => Self::Sequential,
            StrategyArg::Parallel => Self::Parallel,
            StrategyArg::Selective => Self::Selective,
        }
    }
}

pub(super) async fn run(context: &Context, args: ReplayArgs) -> Result<Report, Failure> {
    let client = context.client()?;
    if args.list {
        let items = client.replays(context.within()).await?.iter().map(shown).collect();
        let columns =
            &["at", "from", "to", "mode", "strategy", "events", "records", "differences", "took_ms", "is_same"];
        return Ok(Output::List { columns, items, revision: None }.into());
    }
    let request = request(context, &client, args).await?;
    let is_watched = std::io::stderr().is_terminal();
    let result = client.replay(request, context.within(), |revision, events| {
        if is_watched {
            // Progress is a courtesy: a closed stderr doesn't stop the replay.
            let _ = write!(std::io::stderr(), "\r{events} events, at revision {revision} ");
        }
    });
    let result = result.await?;
    if is_watched {
        let _ = writeln!(std::io::stderr());
    }
    let failure = (result.difference_count > 0 || result.replayed != result.stored).then(|| {
        let message = format!(
            "{} of {} records differ between the replayed events and the stored state: compare the nodes with `zyflow verify`",
            result.difference_count, result.records
        );
        Failure::new(Code::Differs, message)
    });
    Ok(Report { output: Output::One { item: shown(&result), revision: None }, failure })
}

async fn request(context: &Context, client: &zyflow_sdk::Client, args: ReplayArgs) -> Result<ReplayRequest, Failure> {
    let named = args.project.as_deref();
    let project = match named {
        Some(name) => Some(resolve::project(client, context.read(), name).await?.value.id),
        None => None,
    };
    let change = match &args.change {
        Some(change) => Some(resolve::change(client, context.read(), named, change).await?.id.0),
        None => None,
    };
    let task = match &args.task {
        Some(task) => Some(resolve::task(client, context.read(), named, task).await?),
        None => None,
    };
    let from = match args.from {
        Some(from) => Some(from),
        None => oldest(context, client).await?,
    };
    let is_narrow = project.or(change).or(task).is_some();
    let usual = if is_narrow { StrategyArg::Selective } else { StrategyArg::Sequential };
    Ok(ReplayRequest {
        after: from.map(Into::into),
        until: args.to.map(Into::into),
        mode: ReplayMode::from(args.mode).into(),
        strategy: ReplayStrategy::from(args.strategy.unwrap_or(usual)).into(),
        project: project.map(RecordId::to_u64),
        change: change.map(RecordId::to_u64),
        task: task.map(RecordId::to_u64),
    })
}

/// The oldest state that is kept; `None` = the empty one, as nothing was deleted yet.
async fn oldest(context: &Context, client: &zyflow_sdk::Client) -> Result<Option<Moment>, Failure> {
    let horizon = client.retention(context.read_now()).await?.value.horizon;
    // Another node may have answered; the replay is of this one.
    if let Some(node) = context.node()? {
        client.prefer(node)?;
    }
    Ok((horizon.0 > 0).then_some(Moment::Revision(horizon)))
}

fn shown(result: &ReplayResult) -> Value {
    let hex = |bytes: &Option<Vec<u8>>| bytes.as_ref().map(hex::encode);
    let differing = result.differences.iter().map(|difference| {
        json!({
            "record": RecordId::from_u64(difference.record).to_string(),
            "event": difference.event.map(|event| EventId::from_u64(event).to_string()),
            "what": difference.what,
        })
    });
    json!({
        "at": rfc3339(result.at_ms),
        "from": result.from,
        "to": result.to,
        "mode": name(result.mode().as_str_name(), "REPLAY_MODE_"),
        "strategy": name(result.strategy().as_str_name(), "REPLAY_STRATEGY_"),
        "events": result.events,
        "records": result.records,
        "types": result.types.iter().map(|(name, count)| (name.clone(), (*count).into())).collect::<serde_json::Map<_, _>>(),
        "replayed": hex(&result.replayed),
        "stored": hex(&result.stored),
        "is_same": result.difference_count == 0 && result.replayed == result.stored,
        "differences": result.difference_count,
        "differing": differing.collect::<Vec<_>>(),
        "took_ms": result.took_ms,
    })
}

/// `REPLAY_MODE_DRY_RUN` is `dry-run`.
fn name(name: &str, prefix: &str) -> String {
    name.trim_start_matches(prefix).to_lowercase().replace('_', "-")
}
