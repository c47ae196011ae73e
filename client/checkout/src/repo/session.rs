//! The two states that a pass compares: the repository's and the cluster's.

use zyflow_api::v1;
use zyflow_api::v1::git_request::Operation;

use super::snapshot::Snapshot;
use super::trunk::Trunk;
use super::{Ignores, Marker, Plumbing, Result};
use crate::globs::Globs;
use crate::{ClusterError, FilePath};

/// A connection to the cluster.
pub trait Link: Send + Sync {
    /// Runs one operation on a project.
    fn call(
        &self,
        project: &str,
        operation: Operation,
    ) -> impl Future<Output = std::result::Result<v1::GitResponse, ClusterError>> + Send;
}

/// A repository and its project, as last read.
#[derive(Debug)]
pub struct Session<L> {
    pub(super) link: L,
    pub(super) marker: Marker,
    pub(super) git: Plumbing,
    pub(super) snapshot: Snapshot,
    pub(super) trunk: Trunk,
    pub(super) state: v1::GitResponse,
    pub(super) record: v1::Trunk,
    pub(super) ignores: Ignores,
    pub(super) globs: Globs,
    /// The globs up to their first wildcards, which limit git's queries.
    pub(super) folders: Vec<String>,
}

impl<L: Link> Session<L> {
    /// Reads the repository. `state` is the response to any operation.
    ///
    /// # Errors
    /// If git fails.
    pub fn open(link: L, marker: Marker, state: v1::GitResponse) -> Result<Self> {
        let git = Plumbing::new(&marker.root);
        let (snapshot, record) = (Snapshot::read(&git, &marker)?, state.trunk.clone().unwrap_or_default());
        let (globs, folders) = selection(&state.files, &marker);
        let mut session = Self {
            link,
            marker,
            git,
            snapshot,
            trunk: Trunk::default(),
            state,
            ignores: Ignores::new(&record.ignores),
            record,
            globs,
            folders,
        };
        session.trunk = session.compare_trunk()?;
        Ok(session)
    }

    /// The cluster's latest response.
    pub fn state(&self) -> &v1::GitResponse {
        &self.state
    }

    /// The project's name.
    pub fn project(&self) -> &str {
        &self.marker.project
    }

    pub(super) async fn send(&mut self, operation: Operation) -> Result<()> {
        let state = self.link.call(&self.marker.project, operation).await?;
        if state.files != self.state.files {
            (self.globs, self.folders) = selection(&state.files, &self.marker);
        }
        self.state = state;
        let record = self.state.trunk.clone().unwrap_or_default();
        if record.ignores != self.record.ignores {
            self.ignores = Ignores::new(&record.ignores);
        }
        if record != self.record {
            self.record = record;
            self.trunk = self.compare_trunk()?;
        }
        Ok(())
    }

    pub(super) fn is_task_file(&self, path: &str) -> bool {
        FilePath::parse(path).is_ok_and(|path| self.globs.is_file(&path))
    }
}

fn selection(files: &[String], marker: &Marker) -> (Globs, Vec<String>) {
    (Globs::new(files).with_consent(&marker.allowed), files.iter().map(|glob| literal_start(glob)).collect())
}

fn literal_start(glob: &str) -> String {
    let parts: Vec<_> = glob
        .split('/')
        .take_while(|part| !["", ".."].contains(part) && !part.contains(['*', '?', '[', '{', '\\']))
        .collect();
    if parts.is_empty() { ".".to_owned() } else { parts.join("/") }
}
