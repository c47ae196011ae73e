//! Ordinary edits that must not cost a task its identity or its state, nor a colleague a line: one table of small files for each kind.
//!
//! Everything here goes through the public functions that a checkout uses, in its order: decode, parse, merge, encode.

#![expect(clippy::format_collect, reason = "short texts, built where they are read")]

use std::fmt::Write;

use expect_test::{Expect, expect};
use zyflow_spec::{
    Block, BlockKind, Conflict, Encoding, Known, Op, align, apply, check, decode, encode, merge_text, merge3, parse,
    parse_known,
};

fn known(text: &str) -> Vec<Known<usize>> {
    parse(text).blocks.into_iter().enumerate().map(|(id, block)| Known { id, block }).collect()
}

/// The tasks of `new` that are one of `old`, as `new title <- old title`.
fn inherited(old: &str, new: &str) -> String {
    let old = known(old);
    let new = parse(new);
    let mut out = String::new();
    for (id, block) in align(&old, &new).into_iter().zip(&new.blocks) {
        let before = id.and_then(|id| old.iter().find(|known| known.id == id));
        if let Some(before) = before.filter(|_| block.kind == BlockKind::Task) {
            let _ = writeln!(out, "{} <- {}", block.title(), before.block.title());
        }
    }
    out
}

#[test]
fn a_new_plan_inherits_nothing_from_the_old_one() {
    for (old, new) in [
        (
            "## 1. Garden\n- [ ] 1.1 Rake the leaves\n- [ ] 1.2 Oil the gate\n",
            "## 1. Kitchen\n- [ ] 1.1 Order a sink\n- [ ] 1.2 Paint the shelf\n",
        ),
        ("- [ ] 1. Rake the leaves\n", "- [ ] 1. Paint the shelf\n"),
        ("- [ ] T001 Rake leaves\n- [ ] T002 Oil gate\n", "- [ ] T001 Order sink\n"),
        (
            "# Plan\n\n- [ ] 1. Add a page for the members of the club\n- [ ] 2. Add a list of the boats\n",
            "# Plan\n\n- [ ] 1. Add a form for the order of a cake\n- [ ] 2. Add a price to the menu\n",
        ),
        (
            "## 1. Garten\n- [ ] 1.1 Das Laub rechen und die Wege fegen\n",
            "## 1. Steuer\n- [ ] 1.1 Die Belege suchen und das Formular holen\n",
        ),
        ("- [ ] 1. 庭の落ち葉を掃く\n", "- [ ] 1. 税金の書類を探す\n"),
    ] {
        assert_eq!(inherited(old, new), "", "{old}{new}");
    }
}

#[test]
fn a_task_that_is_only_reworded_keeps_its_past() {
    for (old, new) in [
        (
            "- [ ] 1.1 Rake the leaves\n- [ ] 1.2 Oil the gate\n",
            "- [ ] 1.1 Rake the leaves\n- [ ] 1.2 Oil the gate's hinges\n",
        ),
        ("- [ ] 1. Rake the leaves\n", "- [ ] 1. Rake up all leaves\n"),
        ("- [ ] 1.1 Only task\n", "- [ ] 1.1 Only chore\n"),
        ("- [ ] 1.1 Rake\n- [ ] 1.2 Oil\n- [ ] 1.3 Mow\n", "- [ ] 1.1 Rake\n- [ ] 1.2 Grease\n- [ ] 1.3 Mow\n"),
        ("## A\n- [ ] 1.1 Rake the leaves\n", "## B\n- [x] 2.4 Rake the leaves\n"),
    ] {
        let tasks = parse(new).blocks.iter().filter(|block| block.kind == BlockKind::Task).count();
        assert_eq!(inherited(old, new).lines().count(), tasks, "{old}{new}{}", inherited(old, new));
    }
}

/// What a save comes to for the known tasks: those that are gone or no tasks any more.
fn lost(old: &str, new: &str) -> Vec<String> {
    let base = known(old);
    let merge = merge3(&base, &parse_known(new, &base), &base);
    assert_eq!(merge.text, new);
    let after = apply(&base, &merge.ops).expect("the operations fit");
    let is_left = |known: &&Known<usize>| {
        let after = after.iter().find(|placed| placed.id == Some(known.id));
        known.block.kind == BlockKind::Task && after.is_none_or(|placed| placed.block.kind != BlockKind::Task)
    };
    base.iter().filter(is_left).map(|known| known.block.title().to_owned()).collect()
}

#[test]
fn no_status_word_or_sign_deletes_a_task() {
    let table = |one: &str, two: &str| {
        format!("| Nr | Work | Status |\n|---|---|---|\n| 1 | Rake | {one} |\n| 2 | Oil | {two} |\n")
    };
    for status in ["Drying", "Waiting for the paint to dry", "TBD", "80%", "", "-", "🟣", "Ready when you are"] {
        assert_eq!(lost(&table("Todo", "In progress"), &table("Todo", status)), Vec::<String>::new(), "{status}");
        assert_eq!(lost(&table("Todo", "Todo"), &table(status, status)), Vec::<String>::new(), "{status} twice");
    }
    for mark in ["🔄", "❌", "🟣", "[Drying]", "[80%]", "WAITING:", "\\[ ]", "\\[x\\]"] {
        for old in ["- ⏳ 1. Rake the leaves\n- ⏳ 2. Oil\n", "- [ ] 1. Rake the leaves\n- [ ] 2. Oil\n"] {
            let first = old.lines().next().unwrap_or_default();
            let new = format!("{first}\n- {mark} 2. Oil\n  with care\n");
            assert_eq!(lost(old, &new), Vec::<String>::new(), "{old}{new}");
        }
    }
}

#[test]
fn two_changes_of_one_row_are_one_row() {
    let row = |work: &str, status: &str| {
        format!("| Nr | Work | Status |\n|---|---|---|\n| 1 | Rake | Todo |\n| 2 | {work} | {status} |\n")
    };
    let merge = merge_text(&row("Oil", "In progress"), &row("Oil", "Drying"), &row("Oil the gate", "In progress"));
    assert_eq!((merge.text, merge.conflicts), (row("Oil the gate", "Drying"), Vec::new()));
}

#[test]
fn an_unknown_status_is_told() {
    let text = "| Nr | Work | Status |\n|---|---|---|\n| 1 | Rake | Done |\n| 2 | Oil | Drying |\n";
    let report = check(text.as_bytes(), Some("tasks.md"));
    assert_eq!((report.tasks, report.done), (2, 1));
    let told: Vec<String> = report.problems.iter().map(ToString::to_string).collect();
    assert!(told.iter().any(|told| told.contains("line 4") && told.contains("Drying")), "{told:?}");
}

/// One side's bytes and the other's, merged and written as the first writes its file.
fn merged(base: &str, ours: &str, theirs: &str) -> (String, Vec<Conflict<usize>>) {
    let read = |text: &str| decode(text.as_bytes()).expect("it is UTF-8");
    let ((base, _), (ours, encoding), (theirs, _)) = (read(base), read(ours), read(theirs));
    let merge = merge_text(&base, &ours, &theirs);
    (String::from_utf8(encode(&merge.text, encoding)).expect("it was UTF-8"), merge.conflicts)
}

#[test]
fn one_line_with_another_end_rewords_no_line() {
    let crlf = "- [ ] rake\r\n- [ ] oil\r\n- [ ] mow\r\n";
    let appended = "- [ ] rake\r\n- [ ] oil\r\n- [ ] mow\r\n- [ ] dig\n";
    let (text, encoding) = decode(appended.as_bytes()).expect("it is UTF-8");
    assert_eq!(text, "- [ ] rake\n- [ ] oil\n- [ ] mow\n- [ ] dig\n");
    assert_eq!(encode(&text, encoding), appended.as_bytes());
    // In a checkout with other habits no carriage return arrives, and none twice.
    assert_eq!(encode(&text, Encoding::default()), text.as_bytes());
    assert_eq!(encode(&text, Encoding { crlf: true, ..Encoding::default() }), text.replace('\n', "\r\n").as_bytes());
    let ticked = crlf.replace("[ ] oil", "[x] oil");
    assert_eq!(merged(crlf, appended, &ticked), (appended.replace("[ ] oil", "[x] oil"), Vec::new()));
    assert_eq!(merged(crlf, &ticked, appended), (format!("{ticked}- [ ] dig\r\n"), Vec::new()));
    assert_eq!(
        merged(&crlf.replace('\r', ""), appended, &ticked),
        (appended.replace("[ ] oil", "[x] oil"), Vec::new())
    );
}

#[test]
fn every_file_with_mixed_ends_is_read_as_one_with_equal_ends() {
    let lines: Vec<String> = (0..12).map(|line| format!("- [ ] 1.{line} line {line}")).collect();
    for mix in 0..1 << lines.len() {
        let end = |at: usize| if mix >> at & 1 == 1 { "\r\n" } else { "\n" };
        let mixed: String = lines.iter().enumerate().map(|(at, line)| format!("{line}{}", end(at))).collect();
        let (text, encoding) = decode(mixed.as_bytes()).expect("it is UTF-8");
        assert!(!text.contains('\r'), "{mixed:?}");
        assert_eq!(encode(&text, encoding), mixed.as_bytes());
    }
}

fn check_merge(base: &str, ours: &str, theirs: &str, expected: &Expect) {
    let merge = merge_text(base, ours, theirs);
    let describe = |conflict: &Conflict<usize>| {
        format!("! {} ours {:?} theirs {:?}\n", conflict.field, conflict.ours, conflict.theirs)
    };
    expected.assert_eq(&(merge.text + &merge.conflicts.iter().map(describe).collect::<String>()));
}

#[test]
fn a_detail_belongs_to_its_task_also_when_somebody_deletes_that() {
    let base = "- [ ] 1. Rake\n  - the front\n- [ ] 2. Oil\n  - the gate\n- [ ] 3. Mow\n";
    let deleted = "- [ ] 1. Rake\n  - the front\n- [ ] 3. Mow\n";
    let added = "- [ ] 1. Rake\n  - the front\n- [ ] 2. Oil\n  - the gate\n  - the bolt, too\n- [ ] 3. Mow\n";
    check_merge(
        base,
        deleted,
        added,
        &expect![[r#"
            - [ ] 1. Rake
              - the front
            - [ ] 2. Oil
              - the gate
              - the bolt, too
            - [ ] 3. Mow
            ! existence ours None theirs Some("  - the bolt, too\n")
        "#]],
    );
    check_merge(
        base,
        added,
        deleted,
        &expect![[r#"
            - [ ] 1. Rake
              - the front
            - [ ] 2. Oil
              - the gate
              - the bolt, too
            - [ ] 3. Mow
            ! existence ours Some("  - the bolt, too\n") theirs None
        "#]],
    );
}

#[test]
fn a_task_that_stays_keeps_its_details() {
    let base = "- [ ] 1. Rake\n- [ ] 2. Oil\n  - the gate\n";
    let ticked = base.replace("[ ] 2.", "[x] 2.");
    let expected = expect![[r"
        - [ ] 1. Rake
        - [x] 2. Oil
          - the gate
    "]];
    for (ours, theirs) in [("- [ ] 1. Rake\n", &ticked[..]), (&ticked[..], "- [ ] 1. Rake\n")] {
        let merge = merge_text(base, ours, theirs);
        expected.assert_eq(&merge.text);
        assert_eq!(merge.conflicts.len(), 1);
    }
}

#[test]
fn a_mark_that_nobody_knows_is_written_as_it_stands() {
    let base = known("- [ ] 1. Rake\n- [ ] 2. Oil\n");
    let local = parse_known("- [ ] 1. Rake\n- [Drying] 2. Oil\n", &base);
    let merge = merge3(&base, &local, &base);
    let expected: Vec<Op<usize>> = vec![Op::SetMark { id: 1, mark: "Drying".to_owned() }];
    assert_eq!(merge.ops, expected);
    let after = apply(&base, &merge.ops).expect("the operations fit");
    assert!(after.iter().all(|placed| !Block::is_done(&placed.block)));
}

#[test]
fn of_a_thousand_equal_lines_each_side_ticks_its_own() {
    let lines = |ticked: &[usize]| -> String {
        (0..1000).map(|at| format!("- [{}] water the plants\n", if ticked.contains(&at) { "x" } else { " " })).collect()
    };
    let merge = merge_text(&lines(&[]), &lines(&[400]), &lines(&[500, 999]));
    assert_eq!((merge.text, merge.conflicts), (lines(&[400, 500, 999]), Vec::new()));
    let escaped = lines(&[]).replace("- [", "- \\[");
    assert_eq!(lost(&lines(&[]), &escaped), Vec::<String>::new());
}
