//! `jepsen check` on a long history of all workloads: it passes a right one, and finds one stale read at its end.
//!
//! The history is made up, in the proportions of a run: in each round some clients of each workload ask at once, and are answered in another order.
//! `ZYFLOW_HISTORY_ENTRIES=1000000` makes it longer; `--nocapture` shows how long the check takes.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufWriter, Write};
use std::path::Path;
use std::process::Command;
use std::time::Instant;

use anyhow::ensure;
use serde_json::{Value, json};

/// Enough for several keys and lists of each workload.
const ENTRIES: u64 = 20_000;

/// Rounds after which registers and lists make room for new ones, as in a run.
const ROUNDS_PER_KEY: u64 = 30;

const WATCHERS: u64 = 6;

/// An operation: its function, what was asked, and what was answered.
type Call = (&'static str, Value, Value);

struct History {
    lines: BufWriter<File>,
    entries: u64,
    revision: u64,
}

impl History {
    fn entry(&mut self, mut entry: Value) -> anyhow::Result<()> {
        (entry["index"], entry["time"]) = (json!(self.entries), json!(self.entries * 1_000_000));
        self.entries += 1;
        Ok(writeln!(self.lines, "{entry}")?)
    }

    /// All are asked for before the first is answered, the last one first.
    fn at_once(&mut self, workload: &str, calls: &[Call]) -> anyhow::Result<()> {
        for (process, (function, asked, _)) in calls.iter().enumerate().rev() {
            let entry =
                json!({ "workload": workload, "process": process, "f": function, "type": "invoke", "value": asked });
            self.entry(entry)?;
        }
        for (process, (function, _, answer)) in calls.iter().enumerate() {
            self.revision += u64::from(*function != "read");
            let mut entry = json!({ "workload": workload, "process": process, "f": function, "value": answer });
            if answer == "forbidden" {
                (entry["type"], entry["error"]) = (json!("fail"), answer.clone());
            } else {
                (entry["type"], entry["revision"]) = (json!("ok"), json!(self.revision));
            }
            self.entry(entry)?;
        }
        Ok(())
    }

    fn seen(&mut self, workload: &str, function: &str, value: &Value) -> anyhow::Result<()> {
        self.entry(json!({ "workload": workload, "process": 99, "f": function, "type": "ok", "value": value }))
    }

    fn round(&mut self, round: u64) -> anyhow::Result<()> {
        let (key, numbers) = (round / ROUNDS_PER_KEY, 3 * round..3 * round + 3);
        let written =
            |number| [done("write", json!([key, number])), ("read", json!([key, null]), json!([key, number]))];
        self.at_once("register", &numbers.clone().flat_map(written).collect::<Vec<_>>())?;
        let appended = |number: u64| {
            let list: Vec<u64> = (3 * key * ROUNDS_PER_KEY..number).collect();
            let append = json!(["append", key, number]);
            ("txn", json!([["r", key, null], append]), json!([["r", key, list], append]))
        };
        self.at_once("append", &numbers.clone().map(appended).collect::<Vec<_>>())?;
        self.at_once("set", &numbers.clone().map(|number| done("add", json!(number))).collect::<Vec<_>>())?;
        // A read has all numbers, so reads get rarer.
        if round.is_multiple_of((round / 100 + 1).next_power_of_two()) {
            self.at_once("set", &[("read", Value::Null, (0..numbers.end).collect())])?;
        }
        for number in numbers {
            self.at_once("watch", &[done("write", json!([0, number]))])?;
            for watcher in 0..WATCHERS {
                let event =
                    json!({ "watcher": watcher, "revision": self.revision, "ordinal": 0, "task": 0, "value": number });
                self.seen("watch", "event", &event)?;
            }
        }
        self.at_once("claims", &["claim", "release"].map(|function| done(function, json!([0, round % 5]))))?;
        let accounts = json!({ "0": 1 - round % 2, "1": round % 2 });
        let transfer = done("transfer", json!([1 - round % 2, round % 2, 1]));
        self.at_once("bank", &[transfer, ("read", Value::Null, accounts)])?;
        let right = json!(["ann", "admin"]);
        let (change, answer) =
            if round.is_multiple_of(2) { ("grant", right.clone()) } else { ("revoke", json!("forbidden")) };
        self.at_once("rights", &[done(change, right.clone()), ("try", right, answer)])?;
        let save = done("save", json!({ "checkout": "a", "file": "f", "adds": [token(round)] }));
        let note = done("note", json!({ "file": "f", "token": token(round), "id": round.to_string() }));
        self.at_once("files", &[save, note])
    }

    fn kill(&mut self, phase: &str) -> anyhow::Result<()> {
        let value = json!({ "phase": phase, "targets": [1] });
        self.entry(json!({ "process": "nemesis", "f": "kill", "type": "info", "value": value }))
    }
}

/// An operation whose answer is what was asked.
fn done(function: &'static str, value: Value) -> Call {
    (function, value.clone(), value)
}

fn token(round: u64) -> String {
    format!("jz{round:06}")
}

/// The exit code of `jepsen check`, and the verdicts.
fn check(history: &mut History, path: &Path) -> anyhow::Result<(Option<i32>, String)> {
    history.lines.flush()?;
    let (mut jepsen, since) = (Command::new(env!("CARGO_BIN_EXE_jepsen")), Instant::now());
    let output = jepsen.arg("check").arg(path).arg("--report").arg(path.with_extension("html")).output()?;
    let said = format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    println!("{said}{} entries were checked in {:.1?}", history.entries, since.elapsed());
    Ok((output.status.code(), said))
}

#[test]
fn a_long_history_is_checked_to_its_end() -> anyhow::Result<()> {
    let entries = std::env::var("ZYFLOW_HISTORY_ENTRIES").map_or(Ok(ENTRIES), |entries| entries.parse())?;
    let folder = tempfile::tempdir()?;
    let path = folder.path().join("history.jsonl");
    let mut history = History { lines: BufWriter::new(File::create(&path)?), entries: 0, revision: 0 };
    for watcher in 0..WATCHERS {
        history.seen("watch", "resume", &json!({ "watcher": watcher, "revision": 0 }))?;
    }
    let mut rounds = 0;
    while history.entries < entries {
        for phase in ["begun", "healed"] {
            history.kill(phase)?;
            (rounds..rounds + 8).try_for_each(|round| history.round(round))?;
            rounds += 8;
        }
    }
    history.at_once("set", &[("read", Value::Null, (0..3 * rounds).collect())])?;
    let task = |round: u64| (token(round), json!({ round.to_string(): token(round) }));
    let tasks: BTreeMap<String, Value> = (0..rounds).map(task).collect();
    let tokens: Vec<&String> = tasks.keys().collect();
    let text = json!({ "checkout": "a", "file": "f", "digest": "d", "tokens": tokens, "conflicts": [] });
    history.seen("files", "seen", &text)?;
    history.seen("files", "tasks", &json!({ "file": "f", "tasks": tasks }))?;
    let (code, said) = check(&mut history, &path)?;
    ensure!(code == Some(0) && said.lines().count() == 13, "every checker has to pass it: {said}");

    let (key, stale) = ((rounds - 1) / ROUNDS_PER_KEY, 3 * rounds - 4);
    history.at_once("register", &[("read", json!([key, null]), json!([key, stale]))])?;
    let (code, said) = check(&mut history, &path)?;
    let failed: Vec<&str> =
        said.lines().filter_map(|line| line.strip_prefix("NO")?.split_whitespace().next()).collect();
    ensure!(code == Some(1) && failed == ["versions", "linearizable"], "{said}");
    Ok(())
}
