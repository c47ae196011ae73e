//! One page about a run: what the checkers found, rates and latencies over the faults, and the smallest part of the history that shows a violation.
//!
//! It needs no other file and no network. Whatever comes from a history is text, and never markup.

mod plot;
pub(crate) mod runs;

use std::collections::BTreeMap;
use std::fmt::Write as _;

use crate::checkers::Recovery;
use crate::history::{Entry, Kind, Process};
use crate::run::Results;
use crate::verdict::Holds;

/// Characters of a value that are shown.
const VALUE_CHARS_MAX: usize = 300;

const STYLE: &str = include_str!("report/style.css");

/// The page.
#[must_use]
pub fn page(title: &str, entries: &[Entry], results: &Results) -> String {
    let mut page = head(title);
    let word = match results.holds() {
        Holds::Yes => "All checks passed",
        Holds::Unknown => "Some checks were inconclusive",
        Holds::No => "A check failed",
    };
    // Writing to a string can't fail.
    let _ = write!(
        page,
        "<p class=\"{} summary\">{word}: {} operations done, {} in doubt, {} faults.</p>",
        class(results.holds()),
        grouped(results.operations),
        grouped(results.in_doubt),
        grouped(results.recoveries.len()),
    );
    verdicts(&mut page, results);
    for missing in &results.missing {
        let _ = write!(page, "<p class=\"missing\">Left out: {}</p>", escaped(missing));
    }
    page += "<h2>Over time</h2>";
    plot::draw(&mut page, entries, &results.recoveries);
    faults(&mut page, &results.recoveries);
    counterexamples(&mut page, entries, results);
    page += "</main></html>\n";
    page
}

/// The beginning of a page, up to its heading.
fn head(title: &str) -> String {
    format!(
        "<!doctype html>\n<html lang=\"en\"><meta charset=\"utf-8\"><meta name=\"viewport\" content=\"width=device-width\">\
         <title>jepsen: {0}</title><style>{STYLE}</style><main><h1>{0}</h1>",
        escaped(title)
    )
}

/// The word for it on a page, which is also the name of its style.
fn class(holds: Holds) -> &'static str {
    match holds {
        Holds::Yes => "yes",
        Holds::Unknown => "unknown",
        Holds::No => "no",
    }
}

fn verdicts(page: &mut String, results: &Results) {
    *page += "<h2>Checks</h2><table><thead><tr><th>Check<th>Holds<th>Why</thead><tbody>";
    for verdict in &results.verdicts {
        let class = class(verdict.holds);
        let (checker, reason) = (escaped(&verdict.checker), escaped(&verdict.reason));
        let _ = write!(page, "<tr><th scope=\"row\">{checker}<td class=\"{class}\">{class}<td>{reason}");
    }
    *page += "</tbody></table>";
}

/// One line for each kind of fault.
fn faults(page: &mut String, recoveries: &[Recovery]) {
    let mut kinds: BTreeMap<&str, Vec<&Recovery>> = BTreeMap::new();
    for recovery in recoveries {
        kinds.entry(&recovery.fault).or_default().push(recovery);
    }
    if kinds.is_empty() {
        return;
    }
    *page += "<h2>Faults</h2><table><thead><tr><th>Fault<th>Times<th>Longest pause of writers<th>Longest recovery</thead><tbody>";
    for (fault, of_kind) in kinds {
        let longest =
            |time: fn(&Recovery) -> u64| of_kind.iter().map(|recovery| time(recovery)).max().unwrap_or_default();
        let (pause, back) = (longest(|recovery| recovery.pause_ms), longest(|recovery| recovery.back_ms));
        let _ =
            write!(page, "<tr><th scope=\"row\">{}<td>{}<td>{pause} ms<td>{back} ms", escaped(fault), of_kind.len());
    }
    *page += "</tbody></table>";
}

fn counterexamples(page: &mut String, entries: &[Entry], results: &Results) {
    for verdict in results.verdicts.iter().filter(|verdict| !verdict.counterexample.is_empty()) {
        let _ = write!(
            page,
            "<h2>Counterexample for <em>{}</em></h2><p>{}</p><table><thead><tr><th>Entry<th>Time<th>Process<th>O \
             peration<th>Value<th>Revision</thead><tbody>",
            escaped(&verdict.checker),
            escaped(&verdict.reason)
        );
        let shown = verdict.counterexample.iter().filter_map(|index| entries.get(usize::try_from(*index).ok()?));
        for entry in shown {
            let who = match entry.process {
                Process::Client(process) => format!("client {process}"),
                Process::Nemesis(_) => "fault".to_owned(),
            };
            let kind = match entry.kind {
                Kind::Invoke => "asks",
                Kind::Ok => "done",
                Kind::Fail => "not done",
                Kind::Info => "in doubt",
            };
            let value: String = entry.value.to_string().chars().take(VALUE_CHARS_MAX).collect();
            let revision = entry.revision.map(|revision| revision.to_string()).unwrap_or_default();
            let _ = write!(
                page,
                "<tr><td>{}<td>{} ms<td>{who}<td>{} {kind}<td><code>{}</code><td>{revision}",
                entry.index,
                entry.time / 1_000_000,
                escaped(&entry.function),
                escaped(&value)
            );
        }
        *page += "</tbody></table>";
    }
}

fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}

/// `12,345`.
pub(crate) fn grouped(number: usize) -> String {
    let digits = number.to_string();
    let groups: Vec<&str> =
        digits.as_bytes().rchunks(3).rev().filter_map(|group| std::str::from_utf8(group).ok()).collect();
    groups.join(",")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::verdict::Verdict;

    #[test]
    fn what_people_wrote_is_no_markup() {
        let entry = Entry {
            index: 0,
            time: 1_000_000,
            workload: Some("files".to_owned()),
            process: Process::Client(1),
            kind: Kind::Ok,
            function: "save".to_owned(),
            value: json!("<script>alert(1)</script>"),
            revision: None,
            node: None,
            error: None,
        };
        let verdict = Verdict {
            checker: "files".to_owned(),
            holds: Holds::No,
            reason: "<b> is missing".to_owned(),
            counterexample: vec![0],
        };
        let results = Results {
            seed: 1,
            verdicts: vec![verdict],
            operations: 1_234,
            in_doubt: 0,
            recoveries: Vec::new(),
            answered_percent: None,
            missing: vec!["<i>".to_owned()],
        };
        let page = page("a & b", &[entry], &results);
        assert!(!["<script>", "<b>", "<i>", "a & b"].iter().any(|markup| page.contains(markup)), "{page}");
        assert!(page.contains("1,234 operations done") && page.contains("&lt;script&gt;"));
    }
}
