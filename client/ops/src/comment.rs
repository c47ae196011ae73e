//! Comments on tasks.

use serde::Serialize;
use utoipa::ToSchema;
use zyflow_machine::command::Body;
use zyflow_machine::event::Fact;
use zyflow_machine::id::Revision;
use zyflow_machine::record;
use zyflow_sdk::read::Answer;

use crate::caller::expecting;
use crate::resolve::{Locator, TaskRef};
use crate::{Caller, Code, Commit, Failure, Id, Result, Time};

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

impl From<record::Comment> for Comment {
    fn from(record::Comment { time, author, text, .. }: record::Comment) -> Self {
        Self { time: Time(time), author, text }
    }
}

/// Lists a task's comments, oldest first.
pub async fn list(caller: &Caller, task: &TaskRef) -> Result<Answer<Vec<Comment>>> {
    let id = Locator::new(caller, task.project.as_deref()).id(&task.task).await?;
    Ok(caller.client.comments(caller.read, id).await?.map_each(Comment::from))
}

/// Adds a comment, and returns the id of its task.
pub async fn add(caller: &Caller, task: &TaskRef, text: String, expect: Option<Revision>) -> Result<Commit<Id>> {
    let id = Locator::new(caller, task.project.as_deref()).id(&task.task).await?;
    let body = expecting(expect, &[id], Body::Comment { task: id, text });
    Ok(caller.commit(body, &format!("task {}", task.task)).await?.with(Id(id)))
}

/// The comment that a commit of [`add`] has created.
pub async fn added_by(caller: &Caller, commit: &Commit) -> Result<Comment> {
    let history = caller.client.history(caller.at(commit.revision).read, commit.new_id()?.0).await?;
    let Some(Fact::Commented(comment)) = history.value.into_iter().next().map(|version| version.fact) else {
        return Err(Failure::new(Code::Protocol, "the write created no comment"));
    };
    Ok(comment.into())
}
