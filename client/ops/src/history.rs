//! The history of tasks and changes.

pub mod fields;

use fields::{FieldChange, block_changes};
use serde::Serialize;
use serde_json::Value;
use utoipa::ToSchema;
use zyflow_machine::event::Provenance;
use zyflow_machine::id::EventId;
use zyflow_machine::record::Block;
use zyflow_machine::signature::Signature;
use zyflow_sdk::read::{self, Answer};

use crate::event::detail;
use crate::resolve::TaskRef;
use crate::{Caller, Id, Result, Time};

/// Who caused an event, and when.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct Attribution {
    /// The event's id, `REVISION.ORDINAL`.
    pub event: String,
    /// The event's revision.
    pub revision: u64,
    /// When the event happened.
    pub time: Time,
    /// The person, or the checkout if its owner is unknown.
    pub author: String,
    /// The agent that acted for the author.
    pub agent: Option<String>,
    /// The checkout in which the file was saved.
    pub machine: Option<String>,
}

impl Attribution {
    pub(crate) fn new(event: EventId, provenance: &Provenance) -> Self {
        let Signature { person, agent, machine } = Signature::of(&provenance.author.name);
        Self {
            event: event.to_string(),
            revision: event.revision().0,
            time: Time(provenance.time),
            author: person.or(machine).unwrap_or_default().to_owned(),
            agent: agent.map(str::to_owned),
            machine: machine.map(str::to_owned),
        }
    }
}

/// One entry of a history.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct Version {
    /// Who and when.
    #[serde(flatten)]
    pub attribution: Attribution,
    /// The checkout or session that sent the command.
    pub from: String,
    /// The type of the event.
    pub what: &'static str,
    /// The event's data, which depends on its type.
    pub detail: Value,
    /// The stored version.
    #[serde(skip)]
    pub stored: read::Version,
}

impl From<read::Version> for Version {
    fn from(stored: read::Version) -> Self {
        let attribution = Attribution::new(stored.version, &stored.provenance);
        Self {
            attribution,
            from: origin(&stored.provenance),
            what: stored.fact.name(),
            detail: detail(&stored.fact),
            stored,
        }
    }
}

/// One entry of a task's history.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct TaskVersion {
    /// The event.
    #[serde(flatten)]
    pub version: Version,
    /// The fields that differ from the previous version.
    pub changes: Vec<FieldChange>,
    /// The same on one line.
    pub changed: String,
    /// The conflicts that record what this version has overwritten, while they can be restored.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schema(required = false)]
    pub overwritten: Vec<Id>,
    /// The previous version.
    #[serde(skip)]
    pub before: Option<Block>,
}

/// The newest `limit` versions of a task, oldest first. A limit of 0 means all.
pub async fn of_task(caller: &Caller, task: &TaskRef, limit: u32) -> Result<Answer<Vec<TaskVersion>>> {
    // The oldest version is compared with the one before it.
    let needed = if limit == 0 { 0 } else { limit.saturating_add(1) };
    let task = task.resolve(caller).await?;
    let found = caller.client.newest_history(caller.read, task, needed).await?;
    let overwrites = match found.value.iter().rev().find_map(|version| version.block.as_ref()) {
        Some(block) => caller.client.overwritten(caller.read, None, Some(block.change)).await?.value,
        None => Vec::new(),
    };
    let mut previous = None;
    let mut history = found.map_each(|version| {
        let before = std::mem::replace(&mut previous, version.block.clone());
        let changes = block_changes(before.as_ref(), version.block.as_ref());
        let lines: Vec<_> = changes.iter().map(FieldChange::line).collect();
        let of_task = overwrites.iter().filter(|found| found.row.record.block == Some(task)).map(|found| found.row.id);
        let overwritten = of_task.filter(|id| id.0.revision() == version.version.revision()).map(Id).collect();
        TaskVersion { version: version.into(), overwritten, changes, changed: lines.join("; "), before }
    });
    if limit > 0 && u32::try_from(history.value.len()) == Ok(needed) {
        history.value.remove(0);
    }
    Ok(history)
}

/// The newest `limit` versions of a change and its contents, newest first. A limit of 0 means all.
pub async fn of_change(caller: &Caller, change: Id, limit: u32) -> Result<Answer<Vec<Version>>> {
    Ok(caller.client.change_history(caller.read, change.0, limit).await?.map_each(Version::from))
}

/// Where a command came from, for messages: without the session's id.
#[must_use]
pub fn describe_origin(provenance: &Provenance) -> String {
    let origin = origin(provenance);
    if !origin.starts_with("session ") {
        return origin;
    }
    let machine = Signature::of(&provenance.author.name).machine;
    machine.map_or_else(|| "a command".to_owned(), |machine| format!("a command on {machine}"))
}

/// Where a command came from: the checkout that a node keeps, or the session of a program.
fn origin(provenance: &Provenance) -> String {
    let machine = Signature::of(&provenance.author.name).machine;
    let checkout = machine.and_then(|machine| machine.strip_prefix("node-")?.split_once(':'));
    match (checkout, provenance.request) {
        (Some((node, path)), _) if node.bytes().all(|byte| byte.is_ascii_digit()) => {
            format!("checkout {path} of node {node}")
        }
        (_, Some(request)) => format!("session {}", request.session.0),
        (_, None) => String::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zyflow_machine::command::Author;
    use zyflow_machine::id::{ClusterTime, RequestId, Revision, SessionId};

    #[test]
    fn a_checkout_and_a_session_are_told_apart() {
        let session = SessionId(EventId::new(Revision(12), 0).unwrap());
        let by = |name: &str| {
            let author = Author { name: name.to_owned(), clock_ms: 0 };
            origin(&Provenance { author, time: ClusterTime(0), request: Some(RequestId { session, seq: 1 }) })
        };
        assert_eq!(by("node-2:/srv/garden"), "checkout /srv/garden of node 2");
        assert_eq!(by("ann (node-2:/srv/garden)"), "checkout /srv/garden of node 2");
        assert_eq!(by("ann"), "session 12.0");
        assert_eq!(by("node-x:y"), "session 12.0");
    }

    #[test]
    fn a_command_is_told_with_its_machine_and_without_its_session() {
        let session = SessionId(EventId::new(Revision(12), 0).unwrap());
        let by = |name: &str| {
            let author = Author { name: name.to_owned(), clock_ms: 0 };
            describe_origin(&Provenance { author, time: ClusterTime(0), request: Some(RequestId { session, seq: 1 }) })
        };
        assert_eq!(by("ann"), "a command");
        assert_eq!(by("ann (laptop)"), "a command on laptop");
        assert_eq!(by("ann (node-2:/srv/garden)"), "checkout /srv/garden of node 2");
    }
}
