//! Tests of the module above: where a new task goes, what belongs to a task, and what is refused.

use super::*;
use crate::dialect::Dialect;
use crate::testing::known;
use expect_test::{Expect, expect};

fn applied(text: &str, ops: Result<Vec<Op<u32>>, EditError>) -> String {
    match ops {
        Ok(ops) => apply(&known(text), &ops)
            .map_or_else(|error| error.to_string(), |placed| print(placed.iter().map(|placed| &placed.block))),
        Err(error) => format!("! {error}"),
    }
}

/// The id of the task whose line has this in it.
fn id(text: &str, part: &str) -> u32 {
    known(text).iter().find(|known| known.block.print().contains(part)).map_or(u32::MAX, |known| known.id)
}

fn check_add(text: &str, after: Option<&str>, words: &str, expected: &Expect) {
    let to = after.map_or(Target::Last, |part| Target::After(id(text, part)));
    let convention = Convention::of(crate::detect(&parse(text), None));
    expected.assert_eq(&applied(text, add_task(&known(text), words, to, &convention)));
}

const KIRO: &str = "# Implementation Plan\n\n- [x] 1. Base\n  - oak\n  - _Requirements: 1.1_\n- [ ] 2. Legs\n  - [ ] 2.1 Saw\n    two of them\n  - [ ] 2.2 Glue\n\n    then wait\n\nNotes.\n";

#[test]
fn a_new_task_comes_behind_all_that_belongs_to_the_one_before() {
    check_add(
        KIRO,
        Some("1. Base"),
        "3. Top",
        &expect![[r#"
        # Implementation Plan

        - [x] 1. Base
          - oak
          - _Requirements: 1.1_
        - [ ] 3. Top
        - [ ] 2. Legs
          - [ ] 2.1 Saw
            two of them
          - [ ] 2.2 Glue

            then wait

        Notes.
    "#]],
    );
    check_add(
        KIRO,
        Some("2. Legs"),
        "3. Top",
        &expect![[r#"
        # Implementation Plan

        - [x] 1. Base
          - oak
          - _Requirements: 1.1_
        - [ ] 2. Legs
          - [ ] 2.1 Saw
            two of them
          - [ ] 2.2 Glue

            then wait
        - [ ] 3. Top

        Notes.
    "#]],
    );
    check_add(
        KIRO,
        None,
        "2.3 Sand",
        &expect![[r#"
        # Implementation Plan

        - [x] 1. Base
          - oak
          - _Requirements: 1.1_
        - [ ] 2. Legs
          - [ ] 2.1 Saw
            two of them
          - [ ] 2.2 Glue

            then wait
          - [ ] 2.3 Sand

        Notes.
    "#]],
    );
}

#[test]
fn a_new_task_is_written_as_the_others() {
    check_add(
        "- ✅ Rake\n- ⏳ Mow\n",
        None,
        "Dig",
        &expect![[r#"
        - ✅ Rake
        - ⏳ Mow
        - ⏳ Dig
    "#]],
    );
    check_add(
        "- **DONE**: rake\n",
        None,
        "Dig",
        &expect![[r#"
        - **DONE**: rake
        - **TODO**: Dig
    "#]],
    );
    check_add(
        "- DONE Rake\n",
        None,
        "Dig",
        &expect![[r#"
        - DONE Rake
        - TODO Dig
    "#]],
    );
    check_add(
        "1. [x] Rake\n2. [ ] Mow\n",
        None,
        "Dig",
        &expect![[r#"
        1. [x] Rake
        2. [ ] Mow
        3. [ ] Dig
    "#]],
    );
    check_add(
        "- 1.1 [x] Rake\n",
        None,
        "1.2 Dig",
        &expect![[r#"
        - 1.1 [x] Rake
        - [ ] 1.2 Dig
    "#]],
    );
    check_add(
        "☑ Rake\n",
        None,
        "Dig",
        &expect![[r#"
        ☑ Rake
        ☐ Dig
    "#]],
    );
    check_add(
        "- ［x］ Rake\n",
        None,
        "Dig",
        &expect![[r#"
        - ［x］ Rake
        - ［ ］ Dig
    "#]],
    );
    check_add(
        "- [x] #1 It is flat\n",
        None,
        "It is dry",
        &expect![[r#"
        - [x] #1 It is flat
        - [ ] #2 It is dry
    "#]],
    );
    check_add(
        "",
        None,
        "Dig",
        &expect![[r#"
        - [ ] Dig
    "#]],
    );
}

#[test]
fn a_new_row_has_the_cells_of_its_table() {
    let table = "| # | Job | Status | Who |\n|---|---|---|---|\n| 1 | Sweep | **Done** | Kim |\n| 2 | Mop |  | |\n";
    check_add(
        table,
        None,
        "3 Wax | polish",
        &expect![[r#"
        | # | Job | Status | Who |
        |---|---|---|---|
        | 1 | Sweep | **Done** | Kim |
        | 2 | Mop |  | |
        | 3 | Wax \| polish | Todo | |
    "#]],
    );
    check_add(
        table,
        Some("Sweep"),
        "Wax",
        &expect![[r#"
        | # | Job | Status | Who |
        |---|---|---|---|
        | 1 | Sweep | **Done** | Kim |
        |  | Wax | **Todo** |  |
        | 2 | Mop |  | |
    "#]],
    );
    check_add(
        "| Job | Status |\n|---|---|\n| Sweep | ✅ Done (early) |\n",
        None,
        "Wax",
        &expect![[r#"
        | Job | Status |
        |---|---|
        | Sweep | ✅ Done (early) |
        | Wax | ⬜ Todo |
    "#]],
    );
    check_add(
        "| Done | Job | Who |\n|---|---|---|\n| [x] | Sweep | Kim |\n",
        None,
        "Wax",
        &expect![[r#"
        | Done | Job | Who |
        |---|---|---|
        | [x] | Sweep | Kim |
        | [ ] | Wax |  |
    "#]],
    );
}

#[test]
fn a_board_gets_it_in_the_column_of_what_is_to_be_done() {
    check_add(
        "## Todo\n\n- [ ] Rake\n\n## Done ✓\n\n- [x] Mow\n",
        None,
        "Dig",
        &expect![[r#"
        ## Todo

        - [ ] Rake
        - [ ] Dig

        ## Done ✓

        - [x] Mow
    "#]],
    );
    check_add(
        "## Todo\n\n## Done ✓\n\n- [x] Mow\n",
        None,
        "Dig",
        &expect![[r#"
        ## Todo
        - [ ] Dig

        ## Done ✓

        - [x] Mow
    "#]],
    );
}

#[test]
fn details_go_with_their_task_and_tasks_below_it_only_when_it_moves() {
    let convention = Convention::of(Dialect::Kiro);
    let removed = |part: &str| applied(KIRO, remove_task(&known(KIRO), id(KIRO, part)));
    expect![[r#"
        # Implementation Plan

        - [ ] 2. Legs
          - [ ] 2.1 Saw
            two of them
          - [ ] 2.2 Glue

            then wait

        Notes.
    "#]]
    .assert_eq(&removed("1. Base"));
    expect![[r#"
        # Implementation Plan

        - [x] 1. Base
          - oak
          - _Requirements: 1.1_
        - [ ] 2. Legs
          - [ ] 2.1 Saw
            two of them

        Notes.
    "#]]
    .assert_eq(&removed("2.2 Glue"));
    let moved = |part: &str, to: Target<u32>| applied(KIRO, move_task(&known(KIRO), id(KIRO, part), to, &convention));
    expect![[r#"
        # Implementation Plan

        - [ ] 2. Legs
          - [ ] 2.1 Saw
            two of them
          - [ ] 2.2 Glue

            then wait
        - [x] 1. Base
          - oak
          - _Requirements: 1.1_

        Notes.
    "#]]
    .assert_eq(&moved("2. Legs", Target::First));
    expect![[r#"
        # Implementation Plan

        - [x] 1. Base
          - oak
          - _Requirements: 1.1_
        - [ ] 2.1 Saw
          two of them
        - [ ] 2. Legs
          - [ ] 2.2 Glue

            then wait

        Notes.
    "#]]
    .assert_eq(&moved("2.1 Saw", Target::After(id(KIRO, "1. Base"))));
    expect!["! a task can't go below itself"].assert_eq(&moved("2. Legs", Target::After(id(KIRO, "2.1 Saw"))));
}

#[test]
fn the_front_matter_stays_first_and_is_no_task_to_move() {
    let text = "---\nid: task-1\ntitle: Oil the gate\nstatus: To Do\n---\n\n- [ ] #1 No noise\n- [ ] #2 No rust\n";
    let convention = Convention::of(Dialect::BacklogMd);
    let moved = |part: &str| applied(text, move_task(&known(text), id(text, part), Target::First, &convention));
    expect![[r#"
        ---
        id: task-1
        title: Oil the gate
        status: To Do
        ---

        - [ ] #2 No rust
        - [ ] #1 No noise
    "#]]
    .assert_eq(&moved("#2"));
    expect!["! the task is the file itself: move or delete the change"].assert_eq(&moved("task-1"));
    expect!["! the task is the file itself: move or delete the change"]
        .assert_eq(&applied(text, remove_task(&known(text), id(text, "task-1"))));
    let renamed = |words: &str| reworded(&known(text)[0].block, words).map(|blocks| print(&blocks));
    expect![[r#"
        ---
        id: task-1
        title: 'Gate: oil it'
        status: To Do
        ---
    "#]]
    .assert_eq(&renamed("Gate: oil it").unwrap_or_default());
}

#[test]
fn what_would_hide_other_tasks_is_refused() {
    check_add(
        "- [ ] Rake\n- [ ] Mow\n\nNo more -->\n",
        Some("Rake"),
        "Dig <!-- deep",
        &expect![
            "! the file would have 2 tasks and not 3: the text hides or adds tasks, for example by opening a comment"
        ],
    );
    let table = "- [ ] Rake\n\n| Job | Status |\n|---|---|\n| Mow | Done |\n";
    let to = Target::After(id(table, "Rake"));
    let moved = move_task(&known(table), id(table, "Mow"), to, &Convention::of(Dialect::Checklist));
    expect!["! a row of a table can only go beside another row of a table with the same columns"]
        .assert_eq(&applied(table, moved));
}

#[test]
fn a_new_task_without_a_place_goes_where_its_number_belongs() {
    let text = "- [ ] 1. Base\n  - [ ] 1.1 Cut\n- [ ] 2. Legs\n  - [ ] 2.1 Saw\n";
    let added = |words: &str| {
        let after = applied(text, add_task(&known(text), words, Target::Last, &Convention::of(Dialect::Kiro)));
        let at = after.lines().position(|line| line.contains("new")).unwrap_or_default();
        (at, after.lines().nth(at).unwrap_or_default().to_owned())
    };
    assert_eq!(added("3. new"), (4, "- [ ] 3. new".to_owned()));
    assert_eq!(added("1.2 new"), (2, "  - [ ] 1.2 new".to_owned()));
    assert_eq!(added("new"), (4, "- [ ] new".to_owned()));
}
