//! Each checker passes a history that is right, and finds what was planted in it.
//!
//! A history is written one entry to a line: `PROCESS invoke FUNCTION VALUE`, `PROCESS ok VALUE @REVISION`, `PROCESS fail ERROR`, `PROCESS info`,
//! `PROCESS note FUNCTION VALUE`, `fault PHASE NAME`.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::*;
use crate::history::{Kind, Nemesis};

fn history(workload: &str, lines: &str) -> Vec<Entry> {
    let mut asked: BTreeMap<u64, (String, Value)> = BTreeMap::new();
    let mut entries = Vec::new();
    for line in lines.lines().map(str::trim).filter(|line| !line.is_empty()) {
        let (who, rest) = line.split_once(' ').unwrap();
        let (word, rest) = rest.split_once(' ').unwrap_or((rest, ""));
        let index = u64::try_from(entries.len()).unwrap();
        let mut entry = Entry {
            index,
            time: index * 1_000_000_000,
            workload: Some(workload.to_owned()),
            process: Process::Nemesis(Nemesis::Nemesis),
            kind: Kind::Info,
            function: rest.to_owned(),
            value: json!({ "phase": word, "targets": [1] }),
            revision: None,
            node: None,
            error: None,
        };
        if let Ok(process) = who.parse() {
            entry.process = Process::Client(process);
            if word == "invoke" || word == "note" {
                let (function, value) = rest.split_once(' ').unwrap_or((rest, "null"));
                let (value, revision) = value.split_once(" @").unwrap_or((value, ""));
                let value: Value = serde_json::from_str(value).unwrap();
                entry.kind = if word == "note" { Kind::Ok } else { Kind::Invoke };
                (entry.function, entry.value, entry.revision) =
                    (function.to_owned(), value.clone(), revision.parse().ok());
                asked.insert(process, (function.to_owned(), value));
            } else {
                let (function, value) = asked[&process].clone();
                let (answer, revision) = rest.split_once('@').unwrap_or((rest, ""));
                entry.kind = match word {
                    "ok" => Kind::Ok,
                    "fail" => Kind::Fail,
                    _ => Kind::Info,
                };
                entry.error = (word == "fail").then(|| answer.to_owned());
                let answered = serde_json::from_str(answer.trim()).ok().filter(|_| word == "ok");
                (entry.function, entry.value, entry.revision) =
                    (function, answered.unwrap_or(value), revision.parse().ok());
            }
        }
        entries.push(entry);
    }
    entries
}

fn verdict(checker: &str, workload: &str, lines: &str) -> Verdict {
    let found = super::check(&history(workload, lines)).into_iter().find(|verdict| verdict.checker == checker);
    found.unwrap_or_else(|| panic!("nobody asked {checker}"))
}

#[track_caller]
fn check(checker: &str, workload: &str, holds: Holds, lines: &str) {
    let verdict = verdict(checker, workload, lines);
    assert_eq!(verdict.holds, holds, "{checker}: {}", verdict.reason);
    assert_eq!(verdict.counterexample.is_empty(), holds != Holds::No, "{verdict:?}");
}

#[test]
fn an_answer_is_older_than_whatever_is_asked_for_after_it() {
    let right = "1 invoke write [1, 5]\n 2 invoke read [1, null]\n 1 ok @7\n 2 ok [1, null] @6\n 1 invoke read [1, null]\n 1 ok [1, 5] @7";
    check("order", "register", Holds::Yes, right);
    check("order", "register", Holds::No, &right.replace("[1, 5] @7", "[1, 5] @6"));
    let writes = "1 invoke write [1, 5]\n 1 ok @7\n 2 invoke write [2, 6]\n 2 ok @7";
    check("order", "register", Holds::No, writes);
    check("order", "register", Holds::Unknown, "1 invoke write [1, 5]\n 1 info");
}

#[test]
fn a_read_has_the_newest_value_before_its_revision() {
    let right = "1 invoke write [1, 5]\n 1 ok @7\n 2 invoke write [1, 6]\n 2 info\n 3 invoke read [1, null]\n 3 ok [1, 6] @9\n\
                 1 invoke cas [1, [6, 8]]\n 1 ok @10\n 3 invoke read [1, null]\n 3 ok [1, 8] @10";
    for checker in ["versions", "linearizable"] {
        check(checker, "register", Holds::Yes, right);
        // A stale read, a value that nobody wrote, and one in doubt that comes back.
        check(checker, "register", Holds::No, &right.replace("[1, 8] @10", "[1, 5] @10"));
        check(checker, "register", Holds::No, &right.replace("[1, 6] @9", "[1, 4] @9"));
        check(checker, "register", Holds::No, &right.replace("[1, 8] @10", "[1, 6] @10"));
    }
    check("versions", "register", Holds::Unknown, "1 invoke write [1, 5]\n 1 ok @7");
}

#[test]
fn a_batch_is_a_write_of_each_key() {
    let right = "1 invoke batch [[1, 5], [2, 6]]\n 1 ok @7\n 1 invoke read [2, null]\n 1 ok [2, 6] @7";
    for checker in ["versions", "linearizable"] {
        check(checker, "register", Holds::Yes, right);
        check(checker, "register", Holds::No, &right.replace("[2, 6] @7", "[2, null] @7"));
    }
}

#[test]
fn a_counterexample_has_no_more_than_it_needs() {
    let turn = |number: u64| {
        let (seen, revision) = (if number == 30 { 3 } else { number }, number + 10);
        format!(
            "1 invoke write [1, {number}]\n 1 ok @{revision}\n 2 invoke read [1, null]\n 2 ok [1, {seen}] @{revision}\n"
        )
    };
    let lines: String = (1..40).map(turn).collect();
    let verdict = verdict("linearizable", "register", &lines);
    assert_eq!(verdict.holds, Holds::No);
    assert_eq!(verdict.counterexample.len(), 6, "two writes and a read: {}", verdict.reason);
}

#[test]
fn transactions_have_one_order_and_it_is_that_of_time() {
    let right = "1 invoke txn [[\"append\", 1, 1], [\"r\", 2, null]]\n 1 ok [[\"append\", 1, 1], [\"r\", 2, []]] @5\n\
                 2 invoke txn [[\"append\", 2, 2], [\"r\", 1, null]]\n 2 ok [[\"append\", 2, 2], [\"r\", 1, [1]]] @6\n\
                 1 invoke txn [[\"r\", 1, null], [\"r\", 2, null]]\n 1 ok [[\"r\", 1, [1]], [\"r\", 2, [2]]] @6";
    check("serializable", "append", Holds::Yes, right);
    // A read that misses what was there: stale, and skewed.
    check("serializable", "append", Holds::No, &right.replace("[\"r\", 2, [2]]", "[\"r\", 2, []]"));
    check("serializable", "append", Holds::No, &right.replace("[\"r\", 1, [1]]]", "[\"r\", 1, []]]"));
    // Something twice, and something that nobody added.
    check("serializable", "append", Holds::No, &right.replace("[\"r\", 2, [2]]", "[\"r\", 2, [2, 2]]"));
    check("serializable", "append", Holds::No, &right.replace("[\"r\", 2, [2]]", "[\"r\", 2, [9]]"));
}

#[test]
fn a_set_keeps_what_was_added() {
    let right = "1 invoke add 1\n 1 ok 1 @5\n 2 invoke add 2\n 2 info\n 3 invoke add 3\n 3 fail stale\n\
                 1 invoke read null\n 1 ok [1, 2] @8\n 1 invoke read null\n 1 ok [1, 2] @9";
    check("set", "set", Holds::Yes, right);
    for wrong in ["[2] @9", "[1] @9", "[1, 2, 3] @9", "[1, 2, 2] @9", "[1, 2, 7] @9"] {
        check("set", "set", Holds::No, &right.replace("[1, 2] @9", wrong));
    }
    check("set", "set", Holds::Unknown, "1 invoke add 1\n 1 ok 1 @5");
    let unread = "\n 1 invoke add 4\n 1 ok 4 @10\n 1 invoke read null\n 1 fail no";
    check("set", "set", Holds::Unknown, &(right.to_owned() + unread));
}

#[test]
fn a_task_has_one_worker() {
    let right = "1 invoke claim [0, 1]\n 1 ok @5\n 2 invoke claim [0, 2]\n 2 fail held\n 1 invoke release [0, 1]\n 1 ok @6\n\
                 2 invoke claim [0, 2]\n 2 ok @7";
    check("claims", "claims", Holds::Yes, right);
    check("claims", "claims", Holds::No, &right.replace("2 fail held", "2 ok @5"));
    // It may have been given back, as far as anybody knows.
    check("claims", "claims", Holds::Yes, &right.replace("1 ok @6", "1 info"));
    check("claims", "claims", Holds::No, &right.replace("1 ok @6", "1 fail no"));
    // Its worker claimed it once more before that happened. It happens once.
    let late = "1 invoke claim [0, 1]\n 1 ok @5\n 1 invoke release [0, 1]\n 1 info\n 1 invoke claim [0, 1]\n 1 ok @6\n\
                2 invoke claim [0, 2]\n 2 ok @8";
    check("claims", "claims", Holds::Yes, late);
    let twice = format!(
        "{late}\n 1 invoke release [0, 2]\n 1 ok @9\n 1 invoke claim [0, 1]\n 1 ok @10\n 2 invoke claim [0, 2]\n 2 ok @11"
    );
    check("claims", "claims", Holds::No, &twice);
}

#[test]
fn no_money_is_made_or_lost() {
    let right = "1 invoke read\n 1 ok {\"0\": 10, \"1\": 10} @5\n 1 invoke transfer [0, 1, 3]\n 1 ok @6\n\
                 1 invoke read\n 1 ok {\"0\": 7, \"1\": 13} @6";
    check("bank", "bank", Holds::Yes, right);
    check("bank", "bank", Holds::No, &right.replace("\"1\": 13", "\"1\": 10"));
    check("bank", "bank", Holds::No, &right.replace("{\"0\": 7, \"1\": 13}", "{\"0\": -1, \"1\": 21}"));
}

#[test]
fn a_right_ends_with_the_answer() {
    let right = "1 invoke grant [\"ann\", \"admin\"]\n 1 ok @5\n 2 invoke try [\"ann\", \"admin\"]\n 2 ok @6\n\
                 1 invoke revoke [\"ann\", \"admin\"]\n 1 ok @7\n 2 invoke try [\"ann\", \"admin\"]\n 2 fail forbidden";
    check("rights", "rights", Holds::Yes, right);
    let late = right.replace("2 fail forbidden", "2 ok @8");
    check("rights", "rights", Holds::No, &(late + "\n 2 invoke try [\"ann\", \"admin\"]\n 2 fail forbidden"));
    check("rights", "rights", Holds::Unknown, "1 invoke grant [\"ann\", \"admin\"]\n 1 ok @5");
}

#[test]
fn a_grant_in_doubt_explains_a_use_after_one_revocation_only() {
    let ask = |function: &str, end: &str| format!("1 invoke {function} [\"ann\", \"admin\"]\n 1 {end}\n");
    let begun = ask("try", "fail forbidden") + &ask("grant", "info");
    let once = begun + &ask("revoke", "ok @5") + &ask("try", "ok @7") + &ask("try", "ok @8");
    check("rights", "rights", Holds::Yes, &once);
    check("rights", "rights", Holds::No, &(once + &ask("revoke", "ok @9") + &ask("try", "ok @10")));
}

#[test]
fn watchers_are_told_everything_once_and_in_order() {
    let event = |watcher, revision, value| {
        format!(
            "9 note event {{\"watcher\": {watcher}, \"revision\": {revision}, \"ordinal\": 0, \"task\": 0, \"value\": {value}}}\n"
        )
    };
    let resume = |watcher, revision| format!("9 note resume {{\"watcher\": {watcher}, \"revision\": {revision}}}\n");
    let writes = "1 invoke write [0, 1]\n 1 ok @5\n 1 invoke write [0, 2]\n 1 info\n 2 invoke write [0, 3]\n 2 ok @8\n";
    let all = |watcher| event(watcher, 5, 1) + &event(watcher, 6, 2) + &event(watcher, 8, 3);
    let begun = resume(0, 3) + writes + &all(0) + &resume(1, 3);
    // One begins again, and is told the rest another time.
    check(
        "watch",
        "watch",
        Holds::Yes,
        &(begun.clone() + &event(1, 5, 1) + &event(1, 6, 2) + &resume(1, 6) + &event(1, 6, 2) + &event(1, 8, 3)),
    );
    let missed = begun.clone() + &event(1, 6, 2) + &event(1, 8, 3);
    let repeated = begun.clone() + &event(1, 5, 1) + &all(1);
    let turned = begun.clone() + &event(1, 8, 3) + &event(1, 5, 1) + &event(1, 6, 2);
    let invented = begun.clone() + &all(1) + &event(1, 9, 7);
    // The write in doubt: one isn't told of it, one at another revision, and one twice.
    let unheard = begun.clone() + &event(1, 5, 1) + &event(1, 8, 3);
    let moved = begun.clone() + &event(1, 5, 1) + &event(1, 7, 2) + &event(1, 8, 3);
    let doubled = begun.clone() + &event(1, 5, 1) + &event(1, 6, 2) + &event(1, 7, 2) + &event(1, 8, 3);
    for wrong in [missed, repeated, turned, invented, unheard, moved, doubled] {
        check("watch", "watch", Holds::No, &wrong);
    }
}

#[test]
fn files_keep_what_people_wrote_and_agree() {
    let save = |adds: &str, removes: &str| {
        format!(
            "1 invoke save {{\"checkout\": \"a\", \"file\": \"f\", \"adds\": [{adds}], \"removes\": [{removes}]}}\n 1 ok\n"
        )
    };
    let seen = |checkout: &str, digest: &str, tokens: &str, conflicts: &str| {
        format!(
            "2 note seen {{\"checkout\": \"{checkout}\", \"file\": \"f\", \"digest\": \"{digest}\", \"tokens\": [{tokens}], \
             \"twice\": [], \"conflicts\": [{conflicts}]}}\n"
        )
    };
    let saves = save("\"jz1\", \"jz2\"", "") + &save("", "\"jz1\"");
    let end = |digest: &str, tokens: &str, conflicts: &str| {
        saves.clone() + &seen("a", "d", tokens, conflicts) + &seen("cluster", digest, tokens, conflicts)
    };
    check("files", "files", Holds::Yes, &end("d", "\"jz2\"", ""));
    check("files", "files", Holds::Yes, &end("d", "", "\"jz2\""));
    check("files", "files", Holds::No, &end("d", "", ""));
    check("files", "files", Holds::No, &end("e", "\"jz2\"", ""));
    check("files", "files", Holds::No, &end("d", "\"jz1\", \"jz2\"", ""));
    check("files", "files", Holds::No, &end("d", "\"jz2\"", "").replace("\"twice\": []", "\"twice\": [\"jz2\"]"));
    check(
        "files",
        "files",
        Holds::Yes,
        &end("d", "\"jz2\"", "\"jz2\"").replace("\"twice\": []", "\"twice\": [\"jz2\"]"),
    );
    let torn = "3 note torn {\"checkout\": \"node-1\", \"file\": \"f\"}\n";
    check("files", "files", Holds::No, &(torn.to_owned() + &end("d", "\"jz2\"", "")));
    let off = format!("fault begins power-cut\nfault healed power-cut\n{torn}");
    check("files", "files", Holds::Yes, &(off.clone() + &end("d", "\"jz2\"", "")));
    let idle = "4 invoke read\n 4 fail no\n".repeat(16);
    check("files", "files", Holds::No, &(off + &idle + torn + &end("d", "\"jz2\"", "")));
    let skipped = format!("fault begins power-cut\nfault skipped power-cut\n{torn}");
    check("files", "files", Holds::No, &(skipped + &end("d", "\"jz2\"", "")));
    check("files", "files", Holds::Unknown, &saves);
}

/// One save of `jz1` on node 1, something else, and the file at the end.
fn one_save(between: &str, lines: &[&str]) -> String {
    let tokens: Vec<&str> = lines.iter().filter_map(|line| line.split(' ').next_back()).collect();
    let twice = if tokens == ["jz1", "jz1"] { &tokens[..1] } else { &[] };
    let seen = json!({
        "checkout": "a", "file": "f", "digest": "d", "tokens": tokens, "lines": lines, "twice": twice, "conflicts": []
    });
    let save = json!({ "checkout": "node-1", "file": "f", "adds": ["jz1"], "git": true });
    format!("1 invoke save {save}\n 1 ok\n{between}\n2 note seen {seen}")
}

#[test]
fn files_keep_the_last_words_and_get_nothing_else() {
    let reworded = "1 invoke save {\"file\": \"f\", \"lines\": {\"jz1\": \"new jz1\"}}\n 1 ok";
    check("files", "files", Holds::Yes, &one_save(reworded, &["new jz1"]));
    check("files", "files", Holds::No, &one_save(reworded, &["old jz1"]));
    check("files", "files", Holds::No, &one_save("", &["jz1", "jz7"]));
    check("files", "files", Holds::No, &one_save("2 note restless", &["jz1"]));
    let (removed, back) =
        ("1 invoke save {\"file\": \"f\", \"removes\": [\"jz1\"]}\n 1 ok\n", "2 note back [\"jz1\"]\n");
    check("files", "files", Holds::Yes, &one_save(&[removed, back].concat(), &[]));
    check("files", "files", Holds::No, &one_save(&[removed, back, back].concat(), &[]));
}

#[test]
fn git_excuses_only_what_the_cluster_did_not_have() {
    let (git, cut) = ("3 note git {\"checkout\": \"node-1\"}\n", "fault begins power-cut\nfault healed power-cut\n");
    let known = "4 invoke note {\"file\": \"f\", \"token\": \"jz1\"}\n 4 info\n";
    let idle = "4 invoke read\n 4 fail no\n".repeat(16);
    let lost = |between: &[&str]| one_save(&between.concat(), &[]);
    // Git may have put the file there anew, and the power went before that was on the disk.
    check("files", "files", Holds::Yes, &lost(&[git, cut]));
    for between in [&[git][..], &[cut], &[git, &idle, cut], &[git, known, cut]] {
        check("files", "files", Holds::No, &lost(between));
    }
    // Agent 1 isn't node 1.
    let of_agent = lost(&[git, &cut.replace("power-cut", "agent-power-cut")]);
    check("files", "files", Holds::No, &of_agent);
    check("files", "files", Holds::Yes, &of_agent.replace("node-1", "agent-1"));

    let twice = |between: &[&str]| one_save(&between.concat(), &["jz1", "jz1"]);
    check("files", "files", Holds::Yes, &twice(&[git, known]));
    check("files", "files", Holds::No, &twice(&[known, git]));
    check("files", "files", Holds::No, &twice(&["4 note known [\"jz1\"]\n", git, known]));
    let reworded = "1 invoke save {\"checkout\": \"node-1\", \"file\": \"f\", \"lines\": {\"jz1\": \"jz1\"}}\n 1 ok\n";
    check("files", "files", Holds::No, &twice(&[known, reworded, git]));
    check("files", "files", Holds::Yes, &twice(&[known, "1 note rewritten \"jz1\"\n", reworded, git]));
}

#[test]
fn a_task_keeps_its_id_and_its_note() {
    let right = r#"1 invoke save {"file": "f", "adds": ["jz1"]}
                   1 ok
                   2 invoke note {"file": "f", "token": "jz1", "id": "5.0"}
                   2 ok @6
                   3 note tasks {"file": "f", "tasks": {"jz1": {"5.0": "jz1"}}}"#;
    check("identity", "files", Holds::Yes, right);
    for wrong in [r#"{"9.0": "jz1"}"#, r#"{"5.0": ""}"#] {
        check("identity", "files", Holds::No, &right.replace(r#"{"5.0": "jz1"}"#, wrong));
    }
    check("identity", "files", Holds::Unknown, &right.replace("2 ok @6", "2 info"));
}

#[test]
fn what_never_happened_shows_nothing() {
    let work = "1 invoke add 1\n 1 ok @5\n 1 invoke read\n 1 ok [1] @5\n";
    check("coverage", "set", Holds::Yes, &format!("fault begins kill\n fault begun kill\n{work} fault healed kill"));
    check("coverage", "set", Holds::Unknown, &format!("fault begins kill\n{work} fault skipped kill"));
    check("coverage", "set", Holds::Unknown, &work.replace("1 ok [1] @5", "1 fail no"));
}

#[test]
fn answers_come_again_soon() {
    let idle = "2 invoke read\n 2 fail no\n".repeat(9);
    let around = |after: &str| {
        format!("1 invoke add 1\n 1 ok @5\n fault begins kill\n fault healed kill\n {after} 1 invoke add 2\n 1 ok @6")
    };
    check("available", "set", Holds::Yes, &around(""));
    check("available", "set", Holds::No, &around(&idle));
    // Each rest is too short to hold anything against the cluster, and nobody is answered in any of them.
    let short = "2 invoke read\n 2 fail no\n".repeat(5) + "fault begins kill\n fault healed kill\n";
    check("available", "set", Holds::Yes, &around(&short));
    check("available", "set", Holds::No, &around(&short.repeat(3)));
    check("available", "set", Holds::Unknown, "1 invoke add 1\n 1 ok @5\n fault begins kill\n fault skipped kill");
}

/// A write and its answer each two seconds, and half as many while a node is away.
#[test]
fn answers_with_one_fault_are_compared_with_those_without() {
    let write = "1 invoke add 1\n 1 ok @5\n";
    let slow = "1 invoke add 1\n 1 ok @5\n 2 invoke add 1\n 2 fail no\n".repeat(4);
    let lines = format!("{}fault begun kill\n{slow}fault healed kill\n{}", write.repeat(5), write.repeat(5));
    let percent = |nodes: u64, lines: &str| {
        let mut entries = history("set", lines);
        for entry in &mut entries {
            entry.node = Some(entry.index % nodes + 1);
        }
        answered_percent(&entries)
    };
    assert!(percent(3, &lines).is_some_and(|percent| (40..=60).contains(&percent)), "{:?}", percent(3, &lines));
    let final_reads = "1 invoke read\n 1 ok [1] @5\n".repeat(20);
    assert_eq!(percent(3, &(lines.clone() + &final_reads)), percent(3, &lines), "nobody writes at the end");
    assert_eq!(percent(2, &lines), None, "one of two nodes is no minority");
    assert_eq!(percent(3, &write.repeat(9)), None, "there was no fault");
}

#[test]
fn a_history_that_is_cut_or_none_is_told_from_one_that_is_whole() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("history.jsonl");
    let lines: Vec<String> =
        history("set", "1 invoke add 1\n 1 ok @5").iter().map(|entry| serde_json::to_string(entry).unwrap()).collect();
    std::fs::write(&path, format!("{}\n{}", lines[0], &lines[1][..20])).unwrap();
    assert_eq!(read(&path).unwrap().len(), 1);
    for (text, said) in
        [("", "no entries"), ("hello\n", "not a history entry"), (&(lines[1].clone() + "\n"), "is incomplete")]
    {
        std::fs::write(&path, text).unwrap();
        let error = format!("{:#}", read(&path).unwrap_err());
        assert!(error.contains(said), "{error}");
    }
}

#[test]
fn a_run_waits_for_a_write_after_its_last_fault_until_that_would_be_late() {
    let is_pending =
        |lines: &str, seconds| is_recovery_pending(&history("set", lines), std::time::Duration::from_secs(seconds));
    let healed = "1 invoke add 1\n 1 ok @5\n fault begins kill\n fault healed kill\n 2 invoke read\n 2 ok [1] @5\n";
    assert!(is_pending(healed, 17));
    assert!(!is_pending(healed, 18));
    assert!(!is_pending(&format!("{healed} 1 invoke add 2\n 1 ok @6"), 8));
    assert!(!is_pending("fault begins kill\n fault skipped kill", 2));
}

#[test]
fn the_queue_checker_finds_each_broken_promise() {
    let right = r#"
        1 invoke next
        1 ok 0 @3
        2 invoke next
        2 ok 0 @5
        2 invoke finish [0,5]
        2 ok @6
        3 invoke read
        3 ok {"blockers":[[],[0]],"claims":[[0,3,10,20],[0,5,20,30],[1,7,25,35]],"done":[[0,6],[1,8]]}"#;
    check("queue", "queue", Holds::Yes, right);
    for (old, new) in [("[0,5,20", "[0,5,19"), ("[1,7,", "[1,6,"), ("0 @5", "0 @3"), ("[0,5]", "[0,3]"), (",[1,8]", "")]
    {
        check("queue", "queue", Holds::No, &right.replace(old, new));
    }
}

#[test]
fn the_git_checker_finds_a_wrong_status_and_a_trunk_that_moves_back() {
    let right = "1 invoke sync\n1 ok [1,[4],[4]] @3\n1 invoke sync\n1 ok [2,[0],[0]] @4";
    check("git", "git", Holds::Yes, right);
    check("git", "git", Holds::No, &right.replace("[4]]", "[0]]"));
    check("git", "git", Holds::No, &right.replace("[2,", "[0,"));
}
