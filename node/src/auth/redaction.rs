//! Removes forgotten texts from what checkouts send, before it reaches the log.
//!
//! A checkout receives the replacement like any remote edit, so this also covers agents of older releases.

use zyflow_api::ApiError;
use zyflow_api::v1::git_request::{Advance, Operation, Report};
use zyflow_machine::command::{BlockOp, Body, NewBlock};
use zyflow_machine::id::{ClusterTime, Revision};
use zyflow_machine::record::Redactions;
use zyflow_stdx::time::wall_clock_ms;

use super::Rights;
use crate::api_error::tables_error;

impl Rights {
    pub(crate) fn redact_edit(&self, mut body: Body) -> Result<Body, ApiError> {
        if let Body::Edit { ops, conflicts, .. } = &mut body {
            self.redact(|redact| {
                for op in ops {
                    redact_op(op, redact);
                }
                for conflict in conflicts {
                    let values = [&mut conflict.base, &mut conflict.spec, &mut conflict.runtime].into_iter();
                    let settled = conflict.settlement.as_mut().map(|settlement| &mut settlement.value);
                    values.chain(settled).flatten().for_each(redact);
                }
            })?;
        } else if let Body::CreateChange { blocks, ops, .. } = &mut body {
            self.redact(|redact| {
                blocks.iter_mut().flat_map(|block| [&mut block.lead, &mut block.text]).for_each(redact);
                for op in ops {
                    redact_op(op, redact);
                }
            })?;
        }
        Ok(body)
    }

    pub(crate) fn redact_git(&self, mut operation: Operation) -> Result<Operation, ApiError> {
        if let Operation::Advance(Advance { files, .. })
        | Operation::Preview(Advance { files, .. })
        | Operation::Report(Report { files, .. }) = &mut operation
        {
            let texts = files.iter_mut().flat_map(|file| [&mut file.base, &mut file.text]).flatten();
            self.redact(|redact| texts.for_each(redact))?;
        }
        Ok(operation)
    }

    fn redact(&self, visit: impl FnOnce(&dyn Fn(&mut String))) -> Result<(), ApiError> {
        let redactions = Redactions::read(&self.view()?).map_err(|error| tables_error(&error))?;
        if redactions.at > Revision::default() {
            let now = ClusterTime(wall_clock_ms());
            visit(&|text| redactions.redact(text, now));
        }
        Ok(())
    }
}

fn redact_op(op: &mut BlockOp, redact: &dyn Fn(&mut String)) {
    match op {
        BlockOp::Insert { block: NewBlock { lead, text, .. }, .. }
        | BlockOp::Revive { line: NewBlock { lead, text, .. }, .. }
        | BlockOp::SetText { lead, text, .. } => [lead, text].into_iter().for_each(redact),
        BlockOp::SetFields { fields, .. } => fields.iter_mut().for_each(|field| field.edit_texts(redact)),
        BlockOp::SetMark { .. }
        | BlockOp::Move { .. }
        | BlockOp::Delete { .. }
        | BlockOp::SetBlockers { .. }
        | BlockOp::Resolve { .. } => {}
    }
}
