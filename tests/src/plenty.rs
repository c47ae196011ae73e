//! A state as large as a test wants it.

use std::ops::Range;
use std::time::Duration;

use zyflow_client::read::{Consistency, Read};
use zyflow_client::{Client, Session};
use zyflow_machine::command::{Anchor, BlockOp, Body, EditMode, NewBlock, TaskField};
use zyflow_machine::id::RecordId;
use zyflow_machine::outcome::Outcome;
use zyflow_machine::record::Status;

/// Tasks of one change: a file of 400 KB.
pub const TASKS_PER_CHANGE: usize = 10_000;

/// Edits in one [`batch`].
pub const BATCH: usize = 100;

/// Longest wait for one command.
const WITHIN: Duration = Duration::from_mins(20);

/// Reads everything that was acknowledged.
pub const NOW: Read = Read { consistency: Consistency::Linearizable, at: None, within: WITHIN };

/// Makes a project with so many tasks, in changes of many each, and returns their ids.
///
/// # Errors
/// The cluster doesn't take them.
pub async fn fill(client: &Client, tasks: usize) -> anyhow::Result<Vec<RecordId>> {
    let session = Session::new(client.clone(), "filler".to_owned(), 0);
    let created = accepted(&session, Body::CreateProject { name: "filled".to_owned(), files: Vec::new() }).await?;
    let mut made = Vec::with_capacity(tasks);
    while made.len() < tasks {
        let numbers = made.len()..tasks.min(made.len() + TASKS_PER_CHANGE);
        let path = format!("{:04}/tasks.md", made.len() / TASKS_PER_CHANGE);
        made.extend(fill_change(&session, created[0], &path, numbers).await?.into_iter().skip(1));
    }
    Ok(made)
}

/// Makes a change with a task for each number, and returns its id and theirs.
///
/// # Errors
/// The cluster doesn't take it.
pub async fn fill_change(
    session: &Session,
    project: RecordId,
    path: &str,
    numbers: Range<usize>,
) -> anyhow::Result<Vec<RecordId>> {
    // So many tasks fit into one file only without words.
    let words = if numbers.len() > TASKS_PER_CHANGE { "" } else { " what somebody has to do" };
    let body = Body::CreateChange {
        project,
        path: path.to_owned(),
        blocks: numbers.map(|number| block(number, words)).collect(),
        ops: Vec::new(),
    };
    accepted(session, body).await
}

/// Adds a task for each number at the start of a change.
///
/// # Errors
/// The cluster doesn't take them.
pub async fn extend_change(session: &Session, change: RecordId, numbers: Range<usize>) -> anyhow::Result<()> {
    let anchors = std::iter::once(Anchor::Start).chain((0..).map(Anchor::AfterNew));
    let ops = anchors.zip(numbers).map(|(after, number)| BlockOp::Insert { after, block: block(number, "") }).collect();
    let body = Body::Edit { change, base: change.0.revision(), mode: EditMode::Merge, ops, conflicts: Vec::new() };
    accepted(session, body).await.map(drop)
}

fn block(number: usize, words: &str) -> NewBlock {
    NewBlock { kind: 2, lead: "- [".to_owned(), mark: " ".to_owned(), text: format!("] {number}{words}\n") }
}

/// [`BATCH`] edits from number `first` on. They go round the tasks, and each ticks a box or takes the tick back.
#[must_use]
pub fn batch(tasks: &[RecordId], first: usize) -> Body {
    let tick = |number: usize| {
        let status = if (number / tasks.len()).is_multiple_of(2) { Status::Done } else { Status::Todo };
        Body::SetTask {
            task: tasks[number % tasks.len()],
            expected: None,
            fields: vec![TaskField::Status(status)],
            mark: None,
        }
    };
    Body::Group { bodies: (first..first + BATCH).map(tick).collect() }
}

/// Proposes a command that has to be accepted, and returns what it created.
///
/// # Errors
/// It isn't.
pub async fn accepted(session: &Session, body: Body) -> anyhow::Result<Vec<RecordId>> {
    match session.propose(body, WITHIN).await? {
        Outcome::Accepted { created, .. } => Ok(created),
        other @ (Outcome::Stale { .. } | Outcome::Rejected(_) | Outcome::Duplicate(_)) => {
            anyhow::bail!("not accepted: {other:?}")
        }
    }
}
