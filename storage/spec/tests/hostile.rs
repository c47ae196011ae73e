//! Inputs that would make a careless reader slow, big or crash: each is read, told about, and can be edited. The limit of the test runner is the deadline;
//! a corner that grows with the square would take hours.

#![expect(clippy::format_collect, reason = "short texts, built where they are read")]

use zyflow_spec::{
    Convention, Known, Problem, State, Target, add_task, check, detect, express, facts, parse, parse_known, unread,
};

/// Does everything with a text that a file goes through, and gives its number of tasks.
fn use_all(text: &str) -> usize {
    let report = check(text.as_bytes(), Some("tasks.md"));
    assert!(report.lossless, "{:?}", report.problems.first());
    let document = parse(text);
    let convention = Convention::of(detect(&document, None));
    assert_eq!(facts(&document.blocks, &convention).len(), document.blocks.len());
    let titles: usize = document.blocks.iter().map(|block| block.plain_title().len()).sum();
    assert!(titles <= text.len());
    assert!(unread(&document.blocks).len() <= 100);
    let known: Vec<Known<usize>> =
        document.blocks.iter().cloned().enumerate().map(|(id, block)| Known { id, block }).collect();
    assert_eq!(parse_known(text, &known).print(), text);
    let ops = add_task(&known, "Wax the floor", Target::Last, &convention);
    assert!(ops.is_ok(), "{ops:?}");
    let blocks: Vec<_> = document.blocks.iter().collect();
    if let Some(task) = document.blocks.iter().position(|block| block.kind == zyflow_spec::BlockKind::Task) {
        let _ = express(&blocks, task, State::Done, &convention);
    }
    report.tasks
}

#[test]
fn a_million_short_words() {
    let told = check(format!("- [ ] {}", "to be ".repeat(500_000)).as_bytes(), None).problems;
    assert!(matches!(told.as_slice(), [Problem::TooLarge { bytes: 3_000_006, .. }]), "{told:?}");
    let words = "a ".repeat(500_000);
    assert_eq!(use_all(&format!("{words}\n- [ ] one\n")), 1);
    assert_eq!(use_all(&format!("- [ ] {words}\n")), 1);
    assert_eq!(use_all(&format!("- [ ] one\n{}", "a\n".repeat(500_000))), 1);
    assert_eq!(use_all(&format!("- [ ] one\n{}", "x % > _ * ` [ | <!-- %% ".repeat(30_000) + "\n")), 1);
}

#[test]
fn a_thousand_nested_quotes() {
    let quote = |depth: usize| "> ".repeat(depth);
    let text: String = (0..1000).map(|depth| format!("{}- [ ] {depth}\n", quote(depth))).collect();
    assert_eq!(use_all(&text), 1000);
    assert_eq!(use_all(&format!("{}- [ ] one\n", quote(500_000))), 1);
}

#[test]
fn yaml_with_anchors_tags_and_repeated_keys() {
    let levels: String =
        (1..30).map(|level| format!("a{level}: &a{level} [{}]\n", format!("*a{}, ", level - 1).repeat(9))).collect();
    let front = |lines: &str| format!("---\nid: t-1\ntitle: Oil\n{lines}status: Done\n---\n- [ ] one\n");
    let text = front(&format!("a0: &a0 lol\n{levels}run: !!python/object/apply:os.system ['true']\nid: t-2\n"));
    assert_eq!(use_all(&text), 2);
    let told = check(text.as_bytes(), None).problems;
    let told: Vec<String> = told.iter().map(ToString::to_string).filter(|told| told.contains("`id`")).collect();
    assert_eq!(
        told,
        ["line 35: `id` in the front matter: it repeats line 2, which takes precedence: delete one of them"]
    );
    assert_eq!(use_all(&front(&"id: t-3\n".repeat(200))), 2);
    assert_eq!(use_all(&front(&format!("deep: {}\n", "[".repeat(60_000)))), 2);
}

#[test]
fn a_table_of_ten_thousand_columns() {
    let row = |first: &str, cell: &str| format!("| {first} |{}\n", format!(" {cell} |").repeat(10_000));
    let rows = row("Done", "x").repeat(20);
    assert_eq!(use_all(&format!("{}{}{rows}", row("Status", "a"), row("---", "---"))), 20);
    let late = |first: &str, last: &str| format!("{} {last} |\n", row(first, "x").trim_end());
    assert_eq!(use_all(&format!("{}{}{}", late("Job", "Status"), row("---", "---"), late("Mop", "Done"))), 0);
}

#[test]
fn ten_times_the_usual_size() {
    let group = |number: usize| {
        format!(
            "## {number}. Group\n\n- [ ] {number}.1 Saw the {number}th leg\n  - oak, dry\n- [x] {number}.2 Glue it\n\n| Nr | Job | Status |\n|---|---|---|\n| {number} | Sand | Todo |\n\n"
        )
    };
    let text: String = (1..5000).map(group).collect();
    assert_eq!(use_all(&text), 3 * 4999);
}
