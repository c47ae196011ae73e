//! Ends a user's access, and hands over their tasks.

use serde::Serialize;
use zyflow_api::v1;
use zyflow_api::v1::sql_value;
use zyflow_machine::command::{Body, Extension, TaskField};
use zyflow_machine::record::RightsChange;

use crate::caller::group;
use crate::{Caller, Code, Commit, Failure, Id, Result};

/// What happens to the open tasks of a removed user.
#[derive(Clone, Debug)]
pub enum Handover {
    /// Claims and assignments stay.
    Keep,
    /// Claims are released, and the tasks get this assignee.
    Reassign(Option<String>),
}

/// An open task of a removed user.
#[derive(Clone, Debug, Serialize)]
pub struct OpenTask {
    /// The task.
    pub task: Id,
    /// Its title.
    pub title: String,
    /// The path of its file.
    pub change: String,
    /// It was assigned to the user.
    pub assigned: bool,
    /// The user had claimed it.
    pub taken: bool,
    /// The name to release it under, which may be an alias; empty if there is nothing to release.
    #[serde(skip)]
    holder: String,
}

/// Ends the access of `name` permanently.
pub async fn remove(caller: &Caller, name: &str, handover: Handover) -> Result<Commit<Vec<OpenTask>>> {
    caller.confirm(&format!("Permanently remove {name}, with all certificates, tokens and open connections?"))?;
    let mut bodies = vec![Body::SetRights { name: name.to_owned(), change: RightsChange::Removed }];
    let Handover::Reassign(assignee) = handover else {
        // Commit first: a slow query must not delay or prevent the removal.
        return Ok(caller.commit(group(bodies), name).await?.with(open_tasks(caller, name).await?));
    };
    let tasks = open_tasks(caller, name).await?;
    for &OpenTask { task: Id(task), assigned, ref holder, .. } in &tasks {
        bodies.extend((!holder.is_empty()).then(|| Body::Release { task, holder: Some(holder.clone()) }));
        let fields = vec![TaskField::Assignee(assignee.clone())];
        bodies.extend(assigned.then_some(Body::SetTask { task, expected: None, fields, mark: None }));
    }
    let mut extension = Extension::default();
    extension.abandons = true;
    Ok(caller.commit_with(group(bodies), extension, name).await?.with(tasks))
}

async fn open_tasks(caller: &Caller, name: &str) -> Result<Vec<OpenTask>> {
    let quoted = name.replace('\'', "''");
    let ask = |is_taken: String| {
        let script = format!(
            "SELECT id, title, path, assignee = '{quoted}' OR taken AND assignee = holder, taken, \
             CASE WHEN taken THEN holder WHEN holder IS NULL AND status = 'in-progress' THEN assignee END \
             FROM (SELECT *, {is_taken} AS taken FROM tasks) \
             WHERE status NOT IN ('done', 'cancelled', 'archived') AND (assignee = '{quoted}' OR taken)"
        );
        caller.client.sql(v1::SqlRequest { script, ..v1::SqlRequest::default() }, caller.read.within)
    };
    let by_name = format!("holder = '{quoted}'");
    let answer = match ask(format!("{by_name} OR id IN (SELECT task FROM queue WHERE claimed_by = '{quoted}')")).await {
        // An older node has no table `queue`.
        Err(error) if error.code() == Code::Invalid => ask(by_name).await?,
        answer => answer?,
    };
    let rows = answer.results.into_iter().flat_map(|table| table.rows);
    let tasks = rows.map(|row| {
        let mut values = row.values.into_iter().map(|value| value.value);
        let mut text = || match values.next().flatten() {
            Some(sql_value::Value::Text(text)) => text,
            Some(sql_value::Value::Integer(number)) => number.to_string(),
            _ => String::new(),
        };
        let id = text().parse().map_err(|_| Failure::new(Code::Protocol, "a task's id can't be read"))?;
        Ok(OpenTask {
            task: Id(id),
            title: text(),
            change: text(),
            assigned: text() == "1",
            taken: text() == "1",
            holder: text(),
        })
    });
    tasks.collect()
}
