//! Transactions over lists, by their dependencies: what a transaction read says which others came before it. [`adya`] finds the cycles, in the way of
//! Jepsen's Elle. It is a first release, so `tests.rs` shows it histories that are wrong.

use adya::{History, Opts, Valid, Workload};

use super::{Operation, holds, unknown, violated};
use crate::verdict::Verdict;

const NAME: &str = "serializable";

/// What has to hold: one order of all transactions that explains every answer, and is that of time.
const MODEL: &str = "strict-serializable";

pub(super) fn check(operations: &[&Operation<'_>]) -> Verdict {
    let count = operations.iter().filter(|operation| operation.is_ok()).count();
    if count == 0 {
        return unknown(NAME, "no transaction was answered".to_owned());
    }
    let mut entries: Vec<_> =
        operations.iter().flat_map(|operation| [Some(operation.invoked), operation.ended]).flatten().collect();
    entries.sort_by_key(|entry| entry.index);
    let lines = entries.into_iter().map(serde_json::to_string).collect::<Result<Vec<_>, _>>();
    let history = lines
        .map_err(|error| error.to_string())
        .and_then(|lines| History::from_json(&lines.join("\n")).map_err(|error| format!("{error:?}")));
    let history = match history {
        Ok(history) => history,
        Err(error) => return unknown(NAME, format!("the transactions can't be read: {error}")),
    };
    let found =
        adya::check(&history, Workload::ListAppend, &Opts { models: vec![MODEL.to_owned()], ..Opts::default() });
    match found.valid {
        Valid::True => holds(NAME, format!("{count} transactions are strictly serializable")),
        Valid::Unknown => unknown(NAME, format!("undecided: {}", found.anomaly_types.join(", "))),
        Valid::False => {
            let smallest = found.anomalies.values().flatten().min_by_key(|anomaly| anomaly.ops.len());
            let reason = smallest.map(|anomaly| format!("{}: {}", anomaly.kind, anomaly.explanation));
            let shown = smallest.into_iter().flat_map(|anomaly| anomaly.ops.iter().copied());
            violated(NAME, reason.unwrap_or_else(|| found.anomaly_types.join(", ")), shown)
        }
    }
}
