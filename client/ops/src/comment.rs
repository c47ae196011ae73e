//! Comments on tasks.

use serde::Serialize;
use utoipa::ToSchema;
use zyflow_machine::command::Body;
use zyflow_machine::id::Revision;
use zyflow_machine::record;
use zyflow_sdk::read::Answer;

use crate::caller::expecting;
use crate::resolve::{Locator, TaskRef};
use crate::{Caller, Commit, Id, Result, Time};

/// A comment.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct Comment {
    /// When it was added.
    pub time: Time,
    /// Who added it.
    pub author: String,
    /// The text.
    pub text: String,
}

/// Lists a task's comments, oldest first.
pub async fn list(caller: &Caller, task: &TaskRef) -> Result<Answer<Vec<Comment>>> {
    let id = Locator::new(caller, task.project.as_deref()).id(&task.task).await?;
    let comment = |record::Comment { time, author, text, .. }| Comment { time: Time(time), author, text };
    Ok(caller.client.comments(caller.read, id).await?.map_each(comment))
}

/// Adds a comment, and returns the id of its task.
pub async fn add(caller: &Caller, task: &TaskRef, text: String, expect: Option<Revision>) -> Result<Commit<Id>> {
    let id = Locator::new(caller, task.project.as_deref()).id(&task.task).await?;
    let body = expecting(expect, &[id], Body::Comment { task: id, text });
    Ok(caller.commit(body, &format!("task {}", task.task)).await?.with(Id(id)))
}
