//! Rollback points: named revisions.

use serde::Serialize;
use zyflow_machine::command::{Body, Extension, Step};
use zyflow_machine::id::{RecordId, Revision};
use zyflow_machine::record;
use zyflow_sdk::read::Answer;

use crate::{Caller, Code, Commit, Failure, Id, Result, Time};

/// A rollback point.
#[derive(Clone, Debug, Serialize)]
pub struct Point {
    /// The point's id.
    pub id: Id,
    /// The point's name.
    pub name: String,
    /// The revision that it names.
    pub at: u64,
    /// When it was created.
    pub time: Time,
    /// Who created it.
    pub author: String,
    /// The cluster created it before a destructive command.
    pub automatic: bool,
    /// Why it was created.
    pub note: String,
}

/// Lists rollback points by name.
pub async fn list(caller: &Caller) -> Result<Answer<Vec<Point>>> {
    Ok(caller.client.points(caller.read).await?.map_each(point))
}

/// Reads one rollback point from the newest state.
pub async fn get(caller: &Caller, name: &str) -> Result<Point> {
    let points = caller.client.points(caller.now()).await?.value;
    points.into_iter().map(point).find(|point| point.name == name).ok_or_else(|| {
        Failure::new(Code::NotFound, format!("there is no rollback point `{name}`: `zyflow point list` shows all"))
    })
}

/// Names the revision that the caller reads, and returns that revision.
pub async fn create(caller: &Caller, name: &str, note: String, project: Option<&str>) -> Result<Commit<Revision>> {
    let at = match caller.read.at {
        Some(at) => at,
        None => caller.client.revision(caller.now()).await?,
    };
    let body = Body::CreatePoint { name: name.to_owned(), at: Some(at), note, is_automatic: false };
    Ok(commit(caller, name, body, project).await?.with(at))
}

/// Creates an automatic point before a step, and returns its name.
pub(crate) async fn before(caller: &Caller, step: &str, project: &str) -> Result<String> {
    let at = caller.client.revision(caller.now()).await?;
    let name = format!("before-{step}-{at}");
    let body =
        Body::CreatePoint { name: name.clone(), at: Some(at), note: format!("in {project}"), is_automatic: true };
    commit(caller, &name, body, None).await?;
    Ok(name)
}

/// Since level 5, a point can belong to a project, whose members may then create and see it.
async fn commit(caller: &Caller, name: &str, body: Body, project: Option<&str>) -> Result<Commit> {
    let mut extension = None;
    if let Some(project) = project {
        let id = crate::permission::scope(caller, Some(project)).await?;
        if crate::project::settings(&caller.after(Revision(0)), id).await?.is_some() {
            extension.insert(Extension::default()).steps.push(Step::PointFor(id));
        }
    }
    caller.commit_with(body, extension, &format!("rollback point {name}")).await
}

/// Removes a rollback point. Its revision stays.
pub async fn remove(caller: &Caller, name: &str) -> Result<Commit<Id>> {
    let id = get(caller, name).await?.id;
    caller.confirm(&format!("Delete rollback point {name}, on every machine?"))?;
    Ok(caller.commit(Body::RemovePoint { point: id.0 }, &format!("rollback point {name}")).await?.with(id))
}

/// The name of the point that the cluster created with a commit.
pub(crate) async fn created_by(caller: &Caller, commit: &Commit) -> Result<Option<String>> {
    let points = list(&caller.after(commit.revision)).await?.value;
    Ok(points.into_iter().find(|point| commit.created.contains(&point.id.0)).map(|point| point.name))
}

fn point((id, point): (RecordId, record::Point)) -> Point {
    let record::Point { name, revision, note, author, time, is_automatic } = point;
    Point { id: Id(id), name, at: revision.0, time: Time(time), author, automatic: is_automatic, note }
}
