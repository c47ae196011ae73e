//! How much history the cluster keeps.

use serde::Serialize;
use serde_json::{Value, json};
use zyflow_machine::command::Body;
use zyflow_machine::record::Keep;
use zyflow_sdk::moment::Moment;
use zyflow_sdk::read::Answer;

use crate::{Caller, Commit, Result, Time};

/// The oldest revision that can be read.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct Horizon {
    /// The revision, or 0 if no history was deleted.
    pub horizon: u64,
    /// Its time.
    pub horizon_time: Option<Time>,
}

/// Reads the setting and the horizon.
pub async fn get(caller: &Caller) -> Result<Answer<(Keep, Horizon)>> {
    Ok(caller.client.retention(caller.read).await?.map(|found| {
        let horizon_time = (found.horizon.0 > 0).then_some(Time(found.horizon_time));
        (found.keep, Horizon { horizon: found.horizon.0, horizon_time })
    }))
}

/// Sets how much history is kept at least.
pub async fn set(caller: &Caller, keep: Keep) -> Result<Commit> {
    caller.commit(Body::SetRetention { keep }, "the retention").await
}

/// Deletes all history before a moment.
pub async fn compact(caller: &Caller, to: Moment) -> Result<Commit<Horizon>> {
    let to = caller.client.pin(caller.now(), to).await?;
    let time = get(&caller.at(to)).await?.time;
    caller.confirm(&format!("Permanently delete all history before revision {to}, on every machine?"))?;
    let commit = caller.commit(Body::Compact { to, time }, &format!("the history before {to}")).await?;
    Ok(commit.with(Horizon { horizon: to.0, horizon_time: Some(Time(time)) }))
}

/// The setting in JSON.
#[must_use]
pub fn keep_json(keep: Keep) -> Value {
    if keep.is_all() { json!("all") } else { json!({ "revisions": keep.revisions, "age_ms": keep.age_ms }) }
}
