//! `backup verify --state`: reads only new objects, and all of them once a week.

use std::path::Path;

use serde::{Deserialize, Serialize};
use zyflow_ops::{Code, Failure, Result};
use zyflow_sdk::backup::place::Place;
use zyflow_sdk::backup::verify_after;
use zyflow_stdx::atomic_file;
use zyflow_stdx::time::wall_clock_ms;

use super::{COLUMNS, Checked, shown};
use crate::{Context, Output, Report};

const FULL_PASS_INTERVAL_MS: u64 = 7 * 24 * 3_600_000;

/// What earlier runs have verified.
#[derive(Default, Serialize, Deserialize)]
struct Progress {
    full_pass_ms: u64,
    objects: Vec<u32>,
    last_hash: [u8; 32],
    last_made_ms: u64,
}

impl Progress {
    /// The progress and its last object, unless a full pass is due or the backup has changed other than by growing.
    async fn resume(place: &Place, file: &Path) -> Option<(Self, Checked)> {
        let progress: Self = serde_json::from_slice(&std::fs::read(file).ok()?).ok()?;
        let (header, bytes) = place.header(*progress.objects.last()?).await.ok()?;
        let is_valid = wall_clock_ms().abs_diff(progress.full_pass_ms) < FULL_PASS_INTERVAL_MS
            && header.made_ms == progress.last_made_ms
            && place.list().await.ok()?.starts_with(&progress.objects);
        let last = Checked { header, hash: progress.last_hash, bytes };
        is_valid.then_some((progress, last))
    }
}

pub(super) async fn verify(context: &Context, place: &Place, file: &Path) -> Result<Report> {
    let (progress, last) = Progress::resume(place, file).await.unzip();
    let mut progress = progress.unwrap_or_else(|| Progress { full_pass_ms: wall_clock_ms(), ..Progress::default() });
    let mut items = Vec::new();
    let found = |object: &Checked| {
        progress.objects.push(object.header.number);
        (progress.last_hash, progress.last_made_ms) = (object.hash, object.header.made_ms);
        items.push(shown(&object.header, object.bytes));
    };
    verify_after(place, last, found).await?;
    atomic_file::replace(file, serde_json::json!(progress).to_string().as_bytes())
        .map_err(|error| Failure::new(Code::File, format!("cannot write {}: {error}", file.display())))?;
    context.remark(&format!("read {} of {} objects, and found no damage", items.len(), progress.objects.len()));
    Ok(Output::List { columns: COLUMNS, items, revision: None }.into())
}
