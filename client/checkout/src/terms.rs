//! The parts of a binding that hold when its project is renamed, replaced or given other patterns.

use serde::{Deserialize, Serialize};
use zyflow_machine::id::RecordId;

use crate::{Cluster, ClusterError};

/// Why the checkouts of a deleted project don't sync.
pub const PROJECT_DELETED: &str = "the project was deleted, and your files stay as they are: run `zyflow checkout remove`, or restore it with `zyflow rollback`";

/// What the machine's owner agreed to. Bindings of earlier releases have the default.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Terms {
    /// The project. Another one that takes its name is not synced.
    pub project_id: Option<RecordId>,
    /// The name in the sync state, if the project was renamed since.
    pub first_name: Option<String>,
    /// Patterns of the files that may be synced although they are not Markdown.
    pub allowed: Option<Vec<String>>,
}

impl Terms {
    /// The allowed patterns. For an older binding, they are those that the project was created with.
    pub(crate) fn consent(
        &self,
        cluster: &impl Cluster,
        project: RecordId,
        files: &[String],
    ) -> Result<Vec<String>, ClusterError> {
        match &self.allowed {
            Some(allowed) => Ok(allowed.clone()),
            None => Ok(cluster.original_files(project)?.unwrap_or_else(|| files.to_vec())),
        }
    }
}
