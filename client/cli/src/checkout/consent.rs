//! Asks the machine's owner before files that are not Markdown are synced.

use std::path::Path;

use clap::Args;
use zyflow_api::v1;
use zyflow_api::v1::admin_client::AdminClient;
use zyflow_checkout::globs::needing_consent;
use zyflow_ops::{Code, Result, project};
use zyflow_sdk::Client;

use super::{bind, done, owner, unknown};
use crate::{Context, Report};

#[derive(Debug, Clone, Copy, Args)]
pub(crate) struct Consent {
    /// Also upload and overwrite files that match the project's current patterns and are not Markdown.
    #[arg(long)]
    pub(crate) allow_other_files: bool,
}

impl Consent {
    /// The patterns that the user agrees to. `--yes` is not consent: existing scripts pass it for other reasons.
    pub(super) async fn ask(self, context: &Context, project: &str, path: &str) -> Result<Vec<String>> {
        let globs = match patterns(context, project).await {
            // Binding the folder reports these.
            Err(failure) if failure.code == Code::NotFound || !self.allow_other_files => Vec::new(),
            globs => globs?,
        };
        let agrees =
            globs.is_empty() || self.allow_other_files || crate::context::ask(&question(project, path, &globs)).is_ok();
        Ok(if agrees { globs } else { Vec::new() })
    }
}

/// `zyflow checkout allow`.
pub(super) async fn allow(context: &Context, client: &Client, path: &Path) -> Result<Report> {
    let (keeper, path) = owner(context, client, path).await?;
    let call = |mut admin: AdminClient<_>| async move { admin.checkout_list(v1::CheckoutListRequest {}).await };
    let all = keeper.ask(context, client, call).await?.checkouts;
    let v1::Checkout { project, policy, .. } =
        all.into_iter().find(|each| each.path == path).ok_or_else(|| unknown(&path))?;
    let allowed = patterns(context, &project).await?;
    if allowed.is_empty() {
        return Ok(done(&keeper, &path, "nothing: the project syncs only Markdown"));
    }
    context.confirm(&question(&project, &path, &allowed))?;
    let report = done(&keeper, &path, &format!("allowed {}", allowed.join(", ")));
    let request = v1::CheckoutAddRequest {
        path,
        project,
        policy: Some(policy),
        only_policy: true,
        allowed,
        ..Default::default()
    };
    bind(context, client, &keeper, &request).await?;
    Ok(report)
}

async fn patterns(context: &Context, project: &str) -> Result<Vec<String>> {
    Ok(needing_consent(&project::get(&context.caller()?, project).await?.value.files))
}

fn question(project: &str, path: &str, globs: &[String]) -> String {
    format!(
        "Let all members of {project} read and overwrite the files in {path} that match {globs:?}, even if git ignores them? Those that the cluster has too are merged."
    )
}
