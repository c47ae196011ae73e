//! `zyflow log`.

use clap::Args;
use zyflow_machine::event::Fact;
use zyflow_machine::id::ClusterTime;
use zyflow_ops::event::{self, Event, EventQuery, Range};
use zyflow_ops::resolve::Scope;
use zyflow_ops::{Caller, Code, Failure, Result};
use zyflow_sdk::moment::Moment;
use zyflow_sdk::watch::Begin;

use crate::options::moment;
use crate::{Data, Reply};

/// Events that are shown where neither a beginning nor a limit is given: a few screens.
const NEWEST_DEFAULT: u32 = 100;

/// The arguments of `zyflow log`.
#[derive(Debug, Args)]
pub struct LogArgs {
    /// Start at this revision or time, or after this rollback point [default: the newest 100 events].
    #[arg(long, value_name = "REV|TIME|POINT", value_parser = moment)]
    from: Option<Moment>,
    /// End at this revision, time or rollback point.
    #[arg(long, value_name = "REV|TIME|POINT", value_parser = moment, conflicts_with = "follow")]
    pub(super) to: Option<Moment>,
    /// Also show new events as they happen, until Ctrl-C. If the node fails, another one continues without a gap.
    #[arg(long)]
    pub follow: bool,
    /// Only events of this type; may be repeated.
    #[arg(long = "type", value_name = "TYPE", value_parser = clap::builder::PossibleValuesParser::new(Fact::NAMES))]
    types: Vec<String>,
    #[command(flatten)]
    scope: Scope,
    /// Only events of this task, its comments and conflicts.
    #[arg(long, value_name = "TASK")]
    task: Option<String>,
    /// Only events by this author.
    #[arg(long, value_name = "NAME")]
    by: Option<String>,
    /// Show at most this many events: the first ones after --from, or without it the newest.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub limit: Option<u32>,
}

impl LogArgs {
    /// The selected events.
    #[must_use]
    pub fn query(&self) -> EventQuery {
        EventQuery {
            scope: self.scope.clone(),
            task: self.task.clone(),
            types: self.types.clone(),
            author: self.by.clone(),
        }
    }

    /// The start of the log.
    #[must_use]
    pub fn begin(&self) -> Begin {
        match (&self.from, self.follow) {
            (Some(Moment::Revision(revision)), _) => Begin::From(*revision),
            // Include events at exactly that time.
            (Some(Moment::Time(from)), _) => Begin::After(Moment::Time(ClusterTime(from.0.saturating_sub(1)))),
            (Some(point @ Moment::Point(_)), _) => Begin::After(point.clone()),
            (None, true) => self.limit.map_or(Begin::Now, Begin::Newest),
            (None, false) => Begin::Newest(self.limit.unwrap_or(NEWEST_DEFAULT)),
        }
    }

    /// The end of the log, unless it is followed.
    pub async fn end(&self, caller: &Caller) -> Result<Option<Moment>> {
        if self.follow || self.to.is_some() {
            return Ok(self.to.clone());
        }
        Ok(Some(Moment::Revision(caller.client.revision(caller.now()).await?)))
    }
}

/// Collects the events into one reply.
pub async fn run(caller: &Caller, args: LogArgs) -> Result<Reply> {
    let Some(to) = args.end(caller).await? else {
        return Err(Failure::new(Code::Usage, "--follow never ends, so it can't be one JSON document: use -o jsonl"));
    };
    let limit = args.limit.unwrap_or(if args.from.is_some() { u32::MAX } else { NEWEST_DEFAULT });
    let (events, revision) =
        event::list(caller, args.query(), Range { begin: args.begin(), after: None, to, limit }).await?;
    Ok(Reply::new(Data::Events(events.iter().map(Event::from).collect()), revision))
}
