//! The newest warnings of a service, from systemd's journal.
//!
//! The journal gives all that a service prints one priority, so the level is read from each line. Only lines of a known form are shown: any other
//! may be the rest of a quotation, or what a panic says of a text.

use std::process::Command;

use serde_json::Value;

use super::{cut_quotations, until_quotation};

/// Lines that are looked through: days of a healthy node.
const LINES_READ: &str = "20000";

/// Lines that are shown, the newest: few enough to be read before they are sent.
const LINES_SHOWN: usize = 300;

/// The priorities of the journal from `emerg` to `warning`.
const PRIORITIES: [&str; 5] = ["0", "1", "2", "3", "4"];

/// The levels of a node's log that are shown.
const LEVELS: [&str; 2] = ["WARN", "ERROR"];

/// Those of a unit, as far as the caller may read them.
pub(super) fn warnings(unit: &[&str]) -> String {
    let asked = ["-n", LINES_READ, "-o", "json", "--all", "--output-fields=MESSAGE,PRIORITY", "--no-pager"];
    let read = match Command::new("journalctl").args(unit).args(asked).output() {
        Ok(read) => read,
        Err(error) => return format!("journalctl can't be run: {error}"),
    };
    let lines: Vec<String> = String::from_utf8_lossy(&read.stdout).lines().filter_map(shown).collect();
    // It says there when the caller may not see everything.
    let hint = until_quotation(&String::from_utf8_lossy(&read.stderr));
    format!("{hint}{}", lines[lines.len().saturating_sub(LINES_SHOWN)..].join("\n"))
}

/// A record of the journal with its time, if it tells of trouble.
fn shown(record: &str) -> Option<String> {
    let record: Value = serde_json::from_str(record).ok()?;
    let message = record["MESSAGE"].as_str()?;
    let told = if let Ok(mut event @ Value::Object(_)) = serde_json::from_str::<Value>(message) {
        cut_quotations(&mut event);
        is_one_of(event["level"].as_str(), &LEVELS).then(|| event.to_string())?
    } else {
        let is_of_systemd = is_one_of(record["PRIORITY"].as_str(), &PRIORITIES);
        let is_warning = is_one_of(message.split_whitespace().nth(1), &LEVELS);
        let is_last_word = message.starts_with("zyflowd: ") || message.starts_with("zyflow: ");
        let is_panic = message.starts_with("thread '") && message.contains(" panicked at ");
        (is_of_systemd || is_warning || is_last_word || is_panic).then(|| until_quotation(message))?
    };
    let micros = record["__REALTIME_TIMESTAMP"].as_str().and_then(|micros| micros.parse().ok());
    let time = micros.and_then(|micros| jiff::Timestamp::from_microsecond(micros).ok());
    Some(format!("{:.0} {told}", time.unwrap_or_default()))
}

fn is_one_of(word: Option<&str>, words: &[&str]) -> bool {
    word.is_some_and(|word| words.contains(&word))
}
