//! The extension of a command.

use zyflow_machine::command::{Extension, Step};
use zyflow_machine::record::Extent;

use super::{ConvertError, event_id, record_id, required};
use crate::v1::{self, step};

impl From<Extension> for v1::Extension {
    fn from(extension: Extension) -> Self {
        Self {
            worker: extension.worker,
            by_name: extension.by_name,
            claim_id: extension.claim_id.map(zyflow_machine::id::EventId::to_u64),
            offer: extension.offer.map(Into::into),
            extent: v1::Extent::from(extension.extent).into(),
            abandons: extension.abandons,
            steps: extension.steps.into_iter().map(Into::into).collect(),
        }
    }
}

impl TryFrom<v1::Extension> for Extension {
    type Error = ConvertError;

    fn try_from(message: v1::Extension) -> Result<Self, ConvertError> {
        let mut extension = Self::default();
        extension.extent = message.extent().into();
        extension.worker = message.worker;
        extension.by_name = message.by_name;
        extension.claim_id = message.claim_id.map(|id| event_id("claim_id", id)).transpose()?;
        extension.offer = message.offer.map(TryInto::try_into).transpose()?;
        extension.abandons = message.abandons;
        for step in message.steps {
            extension.steps.push(required("step", step.step)?.try_into()?);
        }
        Ok(extension)
    }
}

impl From<Step> for v1::Step {
    fn from(step: Step) -> Self {
        let step = match step {
            Step::Configure { project, implied_order, strict_claims } => {
                Some(step::Step::Configure(step::Configure { project: project.to_u64(), implied_order, strict_claims }))
            }
            Step::StartWithGit => Some(step::Step::StartWithGit(v1::Nothing {})),
            Step::EditProject { project, name, files } => {
                let files = files.map(|globs| v1::Patterns { globs });
                Some(step::Step::EditProject(step::EditProject { project: project.to_u64(), name, files }))
            }
            Step::DeleteProject(project) => Some(step::Step::DeleteProject(project.to_u64())),
            Step::PointFor(project) => Some(step::Step::PointFor(project.to_u64())),
            // Only nodes propose these. The receiver refuses an empty step.
            Step::Git(_) | Step::SetAccount(_) => None,
        };
        Self { step }
    }
}

impl TryFrom<step::Step> for Step {
    type Error = ConvertError;

    fn try_from(step: step::Step) -> Result<Self, ConvertError> {
        Ok(match step {
            step::Step::StartWithGit(_) => Self::StartWithGit,
            step::Step::EditProject(step::EditProject { project, name, files }) => Self::EditProject {
                project: record_id("project", project)?,
                name,
                files: files.map(|files| files.globs),
            },
            step::Step::DeleteProject(project) => Self::DeleteProject(record_id("project", project)?),
            step::Step::PointFor(project) => Self::PointFor(record_id("project", project)?),
            step::Step::Configure(step::Configure { project, implied_order, strict_claims }) => {
                Self::Configure { project: record_id("project", project)?, implied_order, strict_claims }
            }
        })
    }
}

impl From<Extent> for v1::Extent {
    fn from(extent: Extent) -> Self {
        match extent {
            Extent::Task => Self::Task,
            Extent::Section => Self::Section,
            Extent::File => Self::File,
        }
    }
}

impl From<v1::Extent> for Extent {
    fn from(extent: v1::Extent) -> Self {
        match extent {
            v1::Extent::Task => Self::Task,
            v1::Extent::Section => Self::Section,
            v1::Extent::File => Self::File,
        }
    }
}
