//! `/api/command`: the words of a command line in, its JSON out.

use axum::Json;
use axum::extract::Path;
use zyflow_commands::Rows;

use crate::refusal::Refusal;
use crate::visitor::Visitor;

pub(crate) async fn run(visitor: Visitor, Json(words): Json<Vec<String>>) -> Result<Json<Rows>, Refusal> {
    Ok(Json(visitor.hosted.run(words).await?))
}

/// What stands below a task in its file.
pub(crate) async fn details(visitor: Visitor, Path(task): Path<String>) -> Result<Json<String>, Refusal> {
    Ok(Json(visitor.hosted.details(&task).await?))
}
