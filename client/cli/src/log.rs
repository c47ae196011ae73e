//! `zyflow log`: what happened, event by event; with `--follow`, as it happens.
//!
//! Tables and JSON lines are printed as the events come, so that a long history needs no memory and a follower sees each at
//! once; a JSON document is printed whole.

use std::collections::VecDeque;
use std::io::{ErrorKind, Write as _};

use serde_json::{Value, json};
use zyflow_commands::log::LogArgs;
use zyflow_commands::options::Format;
use zyflow_machine::id::Revision;
use zyflow_ops::event::Event;
use zyflow_sdk::watch::{Begin, News, Watch, WatchEvent};
use zyflow_sdk::{Code, Failure};

use super::context::Context;
use super::report::{Output, Report};
use super::{present, render};

/// Widths of a table's columns; the last one takes the rest. Known beforehand, as rows are printed when they come.
const WIDTHS: [(&str, usize); 6] =
    [("event", 10), ("time", 24), ("author", 18), ("type", 16), ("task", 10), ("change", 40)];

pub(super) async fn run(context: &Context, args: LogArgs) -> Result<Report, Failure> {
    let format = context.global.output;
    if format == Format::Json {
        return present::run(context, zyflow_commands::log::run, args).await;
    }
    let caller = context.caller()?;
    let (filter, end) = (args.query().filter(&caller).await?, args.end(&caller).await?);
    let watch = caller.client.watch(filter, args.begin(), end, (!args.follow).then(|| context.within()));
    stream(watch, &Shown { limit: args.limit, newest: newest(&args.begin()), format }).await
}

/// How many events, and how.
struct Shown {
    limit: Option<u32>,
    /// So many from the end; a watch may give a few more.
    newest: Option<usize>,
    format: Format,
}

fn newest(begin: &Begin) -> Option<usize> {
    match begin {
        Begin::Newest(count) => Some(usize::try_from(*count).unwrap_or(usize::MAX)),
        Begin::Now | Begin::From(_) | Begin::After(_) => None,
    }
}

/// The newest of the events that were there already: which those are is known at the first bookmark.
struct Held {
    newest: usize,
    /// The revision that the newest ones begin with.
    first: Option<Revision>,
    events: VecDeque<WatchEvent>,
}

impl Held {
    fn new(newest: usize) -> Self {
        Self { newest, first: None, events: VecDeque::new() }
    }

    fn add(&mut self, revision: Revision, events: Vec<WatchEvent>) {
        self.events.extend(events);
        // It may be a rollback of everything, with many more events than are wanted.
        if *self.first.get_or_insert(revision) == revision {
            self.drop_oldest_of(self.events.len());
        }
    }

    /// What is shown of them where all up to this revision was there already; what is newer came later, and is shown whole.
    fn release(mut self, caught_up: Option<Revision>) -> VecDeque<WatchEvent> {
        let there = match caught_up {
            Some(caught_up) => self.events.partition_point(|event| event.id.revision() <= caught_up),
            None => self.events.len(),
        };
        self.drop_oldest_of(there);
        self.events
    }

    /// Of the first `count` events only the newest ones stay.
    fn drop_oldest_of(&mut self, count: usize) {
        drop(self.events.drain(..count.saturating_sub(self.newest)));
    }
}

/// Each event as it comes.
async fn stream(mut watch: Watch, shown: &Shown) -> Result<Report, Failure> {
    let mut left = if shown.newest.is_some() { None } else { shown.limit };
    let mut held = shown.newest.map(Held::new);
    // A table's header comes once it is known that there is an answer.
    let mut is_begun = shown.format != Format::Table;
    loop {
        let news = watch.next().await?;
        if !std::mem::replace(&mut is_begun, true) && !say(&header())? {
            return Ok(Output::Nothing.into());
        }
        let is_over = news.is_none();
        let events: VecDeque<WatchEvent> = match news {
            Some(News::Events { revision, events, .. }) => match &mut held {
                Some(held) => {
                    held.add(revision, events);
                    continue;
                }
                None => events.into(),
            },
            Some(News::Bookmark(revision)) => release(&mut held, Some(revision)),
            None => release(&mut held, None),
        };
        for event in &events {
            if left == Some(0) || !say(&line(event, shown.format))? {
                return Ok(Output::Nothing.into());
            }
            left = left.map(|left| left - 1);
        }
        if is_over || left == Some(0) {
            return Ok(Output::Nothing.into());
        }
    }
}

fn release(held: &mut Option<Held>, caught_up: Option<Revision>) -> VecDeque<WatchEvent> {
    held.take().map_or_else(VecDeque::new, |held| held.release(caught_up))
}

fn header() -> Vec<u8> {
    let names = WIDTHS.iter().map(|(name, _)| name.to_uppercase());
    row(&names.chain(["DETAIL".to_owned()]).collect::<Vec<_>>())
}

fn line(event: &WatchEvent, format: Format) -> Vec<u8> {
    let item = json!(Event::from(event));
    match format {
        Format::Json | Format::Jsonl => format!("{item}\n").into_bytes(),
        Format::Table => {
            let cell = |name: &str| match name {
                "author" => who(&item),
                "change" if event.change.is_some() && event.change_path.is_empty() => "(deleted)".to_owned(),
                // What belongs to no file may be about a project.
                "change" if event.change.is_none() => render::cell(&item["project"]),
                _ => render::cell(&item[name]),
            };
            let cells = WIDTHS.iter().map(|(name, _)| cell(name));
            row(&cells.chain([present::history::fact(&event.fact)]).collect::<Vec<_>>())
        }
    }
}

/// Who did it, with what else is known of that: `ann, by build-bot`, `ann on node-1`. The checkout itself stands in JSON.
fn who(item: &Value) -> String {
    let author = render::cell(&item["author"]);
    let node = item["machine"].as_str().and_then(|machine| machine.split_once(':')).map(|(node, _)| node);
    match (item["agent"].as_str(), node) {
        (Some(agent), _) => format!("{author}, by {agent}"),
        (None, Some(node)) if !author.starts_with(node) => format!("{author} on {node}"),
        (None, _) => author,
    }
}

fn row(cells: &[String]) -> Vec<u8> {
    render::line_of(cells, &WIDTHS.map(|(_, width)| width)).into_bytes()
}

/// Prints at once; `false` = nobody reads any more, which is no failure.
fn say(bytes: &[u8]) -> Result<bool, Failure> {
    let mut stdout = std::io::stdout().lock();
    match stdout.write_all(bytes).and_then(|()| stdout.flush()) {
        Ok(()) => Ok(true),
        Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(false),
        Err(error) => Err(Failure::new(Code::File, format!("the result can't be written to stdout: {error}"))),
    }
}
