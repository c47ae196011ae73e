//! The ways in which people, editors and tools write tasks, each with how it is read: state, number and title of each task, then what is told.

#![expect(clippy::needless_raw_string_hashes, reason = "expect-test writes its data so")]

use expect_test::{Expect, expect};
use zyflow_spec::{Convention, check, detect, facts, parse};

#[expect(clippy::needless_pass_by_value, reason = "each expectation is written where it is tried")]
fn read(text: &str, expected: Expect) {
    let document = parse(text);
    assert_eq!(document.print(), text);
    let convention = Convention::of(detect(&document, None));
    let facts = facts(&document.blocks, &convention);
    let tasks = document.blocks.iter().zip(&facts).filter_map(|(block, facts)| {
        let facts = facts.as_ref()?;
        let state = facts.state.map_or_else(|| format!("`{}`", block.content.mark), |state| state.to_string());
        let id = facts.id.as_deref().unwrap_or("-");
        let who = facts.assignee.as_ref().map(|who| format!(" ({who})")).unwrap_or_default();
        let due = facts.due.as_ref().map(|due| format!(" by {due}")).unwrap_or_default();
        Some(format!("{state} {id}: {}{who}{due}\n", block.plain_title()))
    });
    let problems = check(text.as_bytes(), Some("tasks.md")).problems;
    let problems = problems.iter().map(|problem| format!("! {problem}\n"));
    expected.assert_eq(&tasks.chain(problems).collect::<Vec<_>>().concat());
}

#[test]
fn the_number_stands_before_the_box() {
    read(
        "1. [x] Peel\n   1.1 [ ] Cut\n- 2.1 [x] Fry\n- **2.2** [ ] Salt\n- T003 [-] Serve\n",
        expect![[r#"
        done -: Peel
        todo 1.1: Cut
        done 2.1: Fry
        todo 2.2: Salt
        `-` T003: Serve
        ! line 5: mark [-] has no meaning in this dialect and counts as open (1 of them)
    "#]],
    );
    read("See 1.2 [3].\n- 1.2 [3] is the source\n", expect![""]);
}

#[test]
fn bullets_and_brackets_of_other_keyboards() {
    read(
        "– [ ] Fold\n• [x] Cut\n— TODO: glue\n☐ Dry\n☒ Paint\n",
        expect![[r#"
        todo -: Fold
        done -: Cut
        todo -: glue
        todo -: Dry
        done -: Paint
    "#]],
    );
    read(
        "- ［ ］ 皿を洗う\n- ［ｘ］ 床を拭く\n- 【完了】 窓を拭く\n- 【重要】 窓\n",
        expect![[r#"
        todo -: 皿を洗う
        done -: 床を拭く
        done -: 窓を拭く
    "#]],
    );
    read(
        "\u{200b}- [ ] 1.1 Print\n- [x\u{200b}] \u{200b}1.2 Bind\n- [\u{200b}] 1.3 Send\n",
        expect![[r#"
        todo 1.1: Print
        done 1.2: Bind
        todo 1.3: Send
    "#]],
    );
}

#[test]
fn signs_and_words_open_bullets() {
    read(
        "- ✅ Weed\n- 🔄 Water\n- ⏳ Prune\n- ❌ 4. Mow\n- ❌ never mow at noon\n",
        expect![[r#"
        done -: Weed
        in-progress -: Water
        todo -: Prune
        todo 4: Mow
    "#]],
    );
    read(
        "- TODO Weed\n- DOING [#A] Water\n- LATER Prune\n- NOW Mow\n- WAITING for rain\n- DONE Dig\n- TODO\n",
        expect![[r#"
        todo -: Weed
        in-progress -: [#A] Water
        todo -: Prune
        in-progress -: Mow
        blocked -: for rain
        done -: Dig
    "#]],
    );
}

#[test]
fn headings_of_org_files_are_no_tasks() {
    read("* TODO Weed\n** DONE Water\n", expect![""]);
}

#[test]
fn statuses_in_cells() {
    let table = |header: &str, rows: &str| format!("{header}\n|---|---|---|\n{rows}");
    read(
        &table(
            "| Nr | Job | Status |",
            "| 1 | Cut | Done ✅ |\n| 2 | Sew | Waits for yarn |\n| 3 | Iron | |\n| 4 | Fold | TBD |\n",
        ),
        expect![[r#"
        done 1: Cut
        `Waits for yarn` 2: Sew
        todo 3: Iron
        `TBD` 4: Fold
        ! line 4: mark [Waits for yarn] has no meaning in this dialect and counts as open (1 of them)
        ! line 6: mark [TBD] has no meaning in this dialect and counts as open (1 of them)
    "#]],
    );
    read(
        &table("| Nr | Done | Job |", "| 1 | x | Cut |\n| 2 | | Sew |\n| 3 | X | Iron |\n"),
        expect![[r#"
        done 1: Cut
        todo 2: Sew
        done 3: Iron
    "#]],
    );
    read(
        &table("| | Job | Who |", "| [x] | Cut | Kim |\n| [ ] | Sew | Lee |\n| | Iron | Lee |\n"),
        expect![[r#"
        done -: Cut
        todo -: Sew
        todo -: Iron
    "#]],
    );
    read(
        &table("| 番号 | 作業 | 状態 |", "| 1 | 庭を掃く | 着手中 |\n| 2 | 木を切る | 対応済み |\n"),
        expect![[r#"
        in-progress 1: 庭を掃く
        done 2: 木を切る
    "#]],
    );
    read(
        &table("| Todo | In progress | Done |", "| Cut | Sew | Iron |\n"),
        expect![[r#"
        ! line 1: no task, since its table is a board: write a row for each task, and a column `Status`
    "#]],
    );
}

#[test]
fn titles_in_emphasis() {
    read(
        "- [ ] **1.1 Pack bags** for the trip\n- [ ] **Task 1.2:** Book\n- [x] ~~1.3 Ask~~\n- [ ] 1.4 - Go\n- [ ] 1.5 — Rest\n- [ ] **Pack food**: bread\n- [ ] 1.6 `make all` runs\n- [ ] `1.7` Eat\n- [x] ~~Sing~~ (later)\n",
        expect![[r#"
            todo 1.1: Pack bags for the trip
            todo Task 1.2: Book
            done 1.3: Ask
            todo 1.4: Go
            todo 1.5: Rest
            todo -: **Pack food**: bread
            todo 1.6: `make all` runs
            todo 1.7: Eat
            done -: ~~Sing~~ (later)
        "#]],
    );
}

#[test]
fn comments_hide_tasks_wherever_they_begin() {
    read(
        "## 1. Trip <!-- as in\n- [ ] 0.1 sample\n-->\n- [ ] 1.1 Pack <!-- all\nof it -->\n- [x] 1.2 Go\n",
        expect![[r#"
        todo 1.1: Pack <!-- all
        done 1.2: Go
    "#]],
    );
    read(
        "- [ ] Pack\n\n%%\n- [ ] Old\n%%\n\n- [x] Go\n",
        expect![[r#"
        todo -: Pack
        done -: Go
    "#]],
    );
    read(
        "Write `<!--` to hide.\n- [ ] Pack\n%% alone\n- [x] Go <!-- never closed\n- [ ] Eat\n",
        expect![[r#"
        todo -: Pack
        done -: Go <!-- never closed
        todo -: Eat
    "#]],
    );
}

#[test]
fn what_hides_or_lacks_tasks_is_told() {
    read(
        "- [ ] Knead\n```\n- [ ] Heat\n- [ ] Bake\n\n```\noven\n```\n- [ ] Eat\n",
        expect![[r#"
        todo -: Knead
        todo -: Eat
        ! line 2: the code fence up to line 6 hides 2 tasks, and a later one is never closed: one is too many
        ! line 8: code fence is never closed
    "#]],
    );
    read(
        "## Move\n1. Pack\n2. Drive\n",
        expect![[r#"
        ! line 2: no task in the file, though it has 2 list items: write `- [ ] text`
    "#]],
    );
    read(
        "# Plan\r- [ ] Wind\r- [x] Oil\r",
        expect![[r#"
        ! line 1: no task, since its lines end with a carriage return alone: save the file with LF or CR LF line ends (2 lines)
    "#]],
    );
    read(
        "## [x] 1. Find\n## ✅ 2. Open\n* \\[ ] Look\n",
        expect![[r#"
        ! line 1: no task, since it is a heading: write `- [x] text`
        ! line 2: no task, since it is a heading: write `- ✅ text`
        ! line 3: no task, since its box is escaped with a backslash: write `- [ ] text`
    "#]],
    );
}

#[test]
fn sections_are_states_where_all_tasks_stand_in_such() {
    read(
        "# Garden\n\n## Todo\n- [ ] Sow\n\n## In Progress\n- [ ] Dig\n\n## Done\n- [x] Buy seeds\n",
        expect![[r#"
        todo -: Sow
        in-progress -: Dig
        done -: Buy seeds
    "#]],
    );
    read(
        "## Todo\n- [ ] Sow\n\n## Paths\n- [ ] Dig\n",
        expect![[r#"
        todo -: Sow
        todo -: Dig
    "#]],
    );
}

#[test]
fn due_dates_by_any_calendar() {
    read(
        "- [ ] Sow 📅 2026-03-01\n- [ ] Dig 📆 2026-03-02\n- [ ] Cut 🗓️ 2026-03-03\n- [ ] Eat 🗓 2026-03-04\n",
        expect![[r#"
        todo -: Sow 📅 2026-03-01 by 2026-03-01
        todo -: Dig 📆 2026-03-02 by 2026-03-02
        todo -: Cut 🗓️ 2026-03-03 by 2026-03-03
        todo -: Eat 🗓 2026-03-04 by 2026-03-04
    "#]],
    );
}

#[test]
fn a_file_is_one_task_by_its_front_matter() {
    let front = |lines: &str| format!("---\nid: task-4\n{lines}\n---\n\n## Criteria\n- [ ] #1 It is dry\n");
    read(
        &front("title: >-\n  Wax the skis before\n  the snow\nstatus: In Progress\nassignee: [@kim]"),
        expect![[r#"
        in-progress task-4: Wax the skis before the snow (kim)
        todo #1: It is dry
        ! line 7: `assignee` in the front matter: it is invalid YAML (unexpected character: `@'): put the value in quotes
    "#]],
    );
    read(
        &front("title: Barn: paint it\nstatus: To Do\nassignee:\n  - '@kim'"),
        expect![[r#"
        todo task-4: Barn: paint it (kim)
        todo #1: It is dry
        ! line 3: `title` in the front matter: it is invalid YAML (mapping values are not allowed in this context): put the value in quotes
    "#]],
    );
    read(
        &front("title: 'Kim''s barn'\nstatus: Done\nstatus: To Do\ndue: 2026-03-04"),
        expect![[r#"
        done task-4: Kim's barn by 2026-03-04
        todo #1: It is dry
        ! line 5: `status` in the front matter: it repeats line 4, which takes precedence: delete one of them
    "#]],
    );
    read(
        &front("title: Barn\nstatus: [Done]"),
        expect![[r#"
            `[Done]` task-4: Barn
            todo #1: It is dry
            ! line 1: mark [[Done]] has no meaning in this dialect and counts as open (1 of them)
        "#]],
    );
}
