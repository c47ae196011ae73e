//! Changes as people name them.

use zyflow_api::ApiError;
use zyflow_api::convert::record_id;
use zyflow_api::naming::meant;
use zyflow_api::v1::query_request::find::Which;
use zyflow_api::v1::{self, ErrorCode, found_changes, query_request};
use zyflow_machine::id::RecordId;
use zyflow_machine::record::{Record, RowKind};

use super::{Reader, project};
use crate::api_error::tables_error;

/// Changes that are named where a text means several: enough to choose from.
const NAMED_MAX: usize = 32;

/// A change with the project that it is in.
struct Place {
    id: RecordId,
    path: String,
    project: RecordId,
    project_name: String,
}

impl Reader<'_> {
    pub(super) fn find(&self, query: &query_request::Find) -> Result<v1::FoundChanges, ApiError> {
        let mut places = match &query.which {
            Some(Which::Change(text)) => meant(self.places(query.project.as_deref())?, text, |place| &place.path),
            Some(Which::Task(task)) => vec![self.place_of(record_id("task", *task)?)?],
            None => return Err(ApiError::new(ErrorCode::Invalid, "say which change to find, or a task in it")),
        };
        places.truncate(NAMED_MAX);
        let mut found = v1::FoundChanges::default();
        if let [only] = places.as_slice() {
            found.project = project(&self.live(only.project, RowKind::Project, "project")?);
            found.document = query.document.then(|| self.document(only.id)).transpose()?;
        }
        let place = |place: Place| found_changes::Place {
            id: place.id.to_u64(),
            path: place.path,
            project_name: place.project_name,
        };
        found.changes = places.into_iter().map(place).collect();
        Ok(found)
    }

    /// All live changes, of one project or of all that are seen.
    fn places(&self, only: Option<&str>) -> Result<Vec<Place>, ApiError> {
        let mut places = Vec::new();
        for (project, stored) in self.view.projects().map_err(|error| tables_error(&error))? {
            let Some(Record::Project(record)) = &stored.record else { continue };
            if !self.sight.has(project) || only.is_some_and(|only| only != record.name) {
                continue;
            }
            let paths = self.view.paths(project).map_err(|error| tables_error(&error))?;
            let live = paths.into_iter().filter(|(_, _, is_deleted)| !is_deleted);
            places.extend(live.map(|(path, id, _)| Place { id, path, project, project_name: record.name.clone() }));
        }
        Ok(places)
    }

    fn place_of(&self, task: RecordId) -> Result<Place, ApiError> {
        let change = self.live(task, RowKind::Block, "task")?.1.parent;
        let names = self.names(change)?.ok_or_else(|| super::not_found("task", &task.to_string()))?;
        Ok(Place { id: change, path: names.change_path, project: names.project, project_name: names.project_name })
    }
}
