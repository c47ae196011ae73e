//! `/api/command`: the words of a command line in, its JSON out.

use axum::Json;
use axum::extract::Path;
use axum::extract::rejection::JsonRejection;
use zyflow_commands::Rows;
use zyflow_sdk::Code;

use crate::refusal::Refusal;
use crate::visitor::Visitor;

pub(crate) async fn run(
    visitor: Visitor,
    words: Result<Json<Vec<String>>, JsonRejection>,
) -> Result<Json<Rows>, Refusal> {
    let Json(words) =
        words.map_err(|error| Refusal::new(Code::Usage, error.body_text()).with_status(error.status()))?;
    Ok(Json(visitor.hosted.run(words).await?))
}

/// What stands below a task in its file.
pub(crate) async fn details(visitor: Visitor, Path(task): Path<String>) -> Result<Json<String>, Refusal> {
    Ok(Json(visitor.hosted.details(&task).await?))
}
