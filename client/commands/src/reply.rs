//! The result of a command.

use serde::Serialize;
use serde_json::{Value, json};
use zyflow_machine::id::{ClusterTime, Revision};
use zyflow_machine::record::Keep;
use zyflow_ops::comment::Comment;
use zyflow_ops::conflict::{Conflict, Resolved};
use zyflow_ops::event::Event;
use zyflow_ops::history::TaskVersion;
use zyflow_ops::overwrite::Overwrite;
use zyflow_ops::permission::credential::Credential;
use zyflow_ops::permission::{OwnPermissions, Principal};
use zyflow_ops::point::Point;
use zyflow_ops::project::{Project, Rules};
use zyflow_ops::queue::Detail;
use zyflow_ops::resolve::FoundChange;
use zyflow_ops::retention::Horizon;
use zyflow_ops::rollback::Preview;
use zyflow_ops::task::{Task, Updated};
use zyflow_ops::{Commit, Failure, Id};
use zyflow_sdk::read::Answer;

/// The result of a command.
#[derive(Debug)]
pub struct Reply {
    /// The data.
    pub data: Data,
    /// The revision that was read or written.
    pub revision: Option<Revision>,
    /// The cluster's time of a read, for comparing with claims.
    pub time: ClusterTime,
    /// A hint for the user.
    pub note: Option<String>,
    /// Makes the command fail although it has data, as for a truncated list.
    pub failure: Option<Failure>,
}

/// The data of a reply. Each variant that the terminal shows in its own way keeps its type.
#[derive(Debug, Serialize)]
#[serde(untagged)]
#[expect(missing_docs, reason = "the variants are named after their documented contents")]
pub enum Data {
    Fields(Value),
    Task(Box<Task>),
    Detail(Box<Detail>),
    Why(Box<Detail>),
    Tasks(Vec<Task>),
    Updated(Vec<Updated>),
    History(Vec<TaskVersion>),
    Comments(Vec<Comment>),
    Changes(Vec<FoundChange>),
    Text {
        id: Id,
        project: String,
        change: String,
        revision: u64,
        text: String,
    },
    Projects(Vec<Project>),
    Policy(Rules),
    Conflict(Box<Conflict>),
    Conflicts(Vec<Conflict>),
    Resolved(Vec<Resolved>),
    Overwrites(Vec<Overwrite>),
    Points(Vec<Point>),
    Preview(Preview),
    Events(Vec<Event>),
    OwnPermissions(OwnPermissions),
    Principal(Principal),
    Principals(Vec<Principal>),
    Credentials(Vec<Credential>),
    Confirmed(Principal),
    Retention {
        #[serde(skip)]
        keep: Option<Keep>,
        #[serde(flatten)]
        horizon: Option<Horizon>,
        #[serde(flatten)]
        setting: Value,
    },
}

impl Data {
    pub(crate) fn fields(value: impl Serialize) -> Self {
        Self::Fields(json!(value))
    }
}

impl Reply {
    pub(crate) fn new(data: Data, revision: Option<Revision>) -> Self {
        Self { data, revision, time: ClusterTime::default(), note: None, failure: None }
    }

    pub(crate) fn read<T>(answer: Answer<T>, data: impl FnOnce(T) -> Data) -> Self {
        Self { time: answer.time, ..Self::new(data(answer.value), Some(answer.revision)) }
    }

    pub(crate) fn written<T>(commit: Commit<T>, data: impl FnOnce(T) -> Data) -> Self {
        Self::new(data(commit.value), Some(commit.revision))
    }
}
