//! Lines that look like tasks and aren't read as such, each with the reason, so that nobody waits for a task that isn't there.
//!
//! A box is meant as one wherever it stands. A sign or a word counts only where the lines around it are tasks: elsewhere it opens rules, features
//! and labels. It looks at blocks as they were read, so a task whose odd mark is remembered isn't named here.

use std::collections::BTreeMap;

use crate::block::{Block, BlockKind, MarkPlace};
use crate::front;
use crate::line::{Shape, number_before_box, other_mark, shape};
use crate::problem::{Problem, UnreadReason};
use crate::remembered::{Rows, as_task};
use crate::status::{self, is_bullet_word, state_of};
use crate::table::{is_board, other_status_in};

/// At most this many kinds of such lines are told of one file; the rest would only bury the first.
const KINDS_MAX: usize = 100;

/// Fewest items that make a list without tasks look like one of tasks.
const ITEMS_MIN: usize = 2;

/// The lines that look like tasks and aren't read as such, one problem for each kind: the first line of it, and how many there are. Then what hides
/// tasks, and what keeps a file from being one.
#[must_use]
pub fn unread(blocks: &[Block]) -> Vec<Problem> {
    let mut problems = lines(blocks);
    let is_silent = problems.is_empty();
    problems.extend(hidden(blocks));
    problems.extend(front_matter(blocks));
    if is_silent {
        problems.extend(no_tasks(blocks));
    }
    problems.sort_by_key(Problem::line);
    problems.truncate(KINDS_MAX);
    problems
}

/// The first code fence that hides tasks where the fences of the file don't add up: behind one too many, text and code change places.
fn hidden(blocks: &[Block]) -> Option<Problem> {
    let first_shape = |block: &Block| block.content.text.lines().next().map(shape);
    let is_unclosed =
        |block: &Block| block.kind == BlockKind::Prose && matches!(first_shape(block), Some(Shape::Fence(_)));
    if !blocks.iter().any(is_unclosed) {
        return None;
    }
    let mut line = 1;
    for block in blocks {
        let end = line + block.line_ends();
        if block.kind == BlockKind::Fence && matches!(first_shape(block), Some(Shape::Fence(fence)) if fence.is_bare) {
            let tasks = block.content.text.lines().filter(|line| matches!(shape(line), Shape::Task { .. })).count();
            if tasks > 0 {
                return Some(Problem::HiddenTasks { line, end: end.saturating_sub(1), tasks });
            }
        }
        line = end;
    }
    None
}

/// What is odd about the front matter of a file that is one task.
fn front_matter(blocks: &[Block]) -> Vec<Problem> {
    let Some(first) = blocks.first().filter(|first| first.mark_place() == Some(MarkPlace::Front)) else {
        return Vec::new();
    };
    let text = first.print();
    let entries = front::entries(&text);
    let problem = |entry: &front::Entry<'_>, reason: String| Problem::FrontMatter {
        line: entry.line,
        key: entry.key.to_owned(),
        reason,
    };
    let mut seen: BTreeMap<&str, usize> = BTreeMap::new();
    let mut problems = Vec::new();
    for entry in &entries {
        if let Some(line) = seen.get(entry.key) {
            problems
                .push(problem(entry, format!("it repeats line {line}, which takes precedence: delete one of them")));
            continue;
        }
        seen.insert(entry.key, entry.line);
        let value = entry.value();
        if let Some(reason) = value.problem {
            problems.push(problem(entry, format!("it is invalid YAML ({reason}): put the value in quotes")));
        } else if entry.key == "status" && value.items.len() != 1 && !entry.first_line().is_empty() {
            let reason = format!("it isn't one word, and counts as open: write `status: {}`", status::FIRST);
            problems.push(problem(entry, reason));
        }
    }
    problems
}

/// A list without a task, in a file that has none.
fn no_tasks(blocks: &[Block]) -> Option<Problem> {
    if blocks.iter().any(|block| block.kind == BlockKind::Task) {
        return None;
    }
    let (mut line, mut first, mut items) = (1, None, 0);
    for block in blocks {
        let text = &block.content.text;
        let is_item =
            block.kind == BlockKind::Prose && text.lines().next().is_some_and(|line| shape(line) == Shape::Item);
        if is_item && !text.contains("](") {
            first = first.or(Some(line));
            items += 1;
        }
        line += block.line_ends();
    }
    first.filter(|_| items >= ITEMS_MIN).map(|line| Problem::NoTasks { line, items })
}

fn lines(blocks: &[Block]) -> Vec<Problem> {
    let mut found: BTreeMap<(UnreadReason, String), (usize, usize)> = BTreeMap::new();
    let mut rows = Rows::default();
    let mut line = 1;
    let has_box_heading =
        blocks.iter().any(|block| block.kind == BlockKind::Heading && in_heading(&block.content.text, false).is_some());
    let is_break = |block: &Block| matches!(block.kind, BlockKind::Blank | BlockKind::Heading);
    for lines in blocks.chunk_by(|one, two| !is_break(one) && !is_break(two)) {
        let around = Around::new(lines);
        for block in lines {
            let is_head = rows.is_outside();
            let column = rows.status_column(block);
            let text = &block.content.text;
            for (offset, each) in (0..).zip(text.split_inclusive('\n')) {
                let unread = match block.kind {
                    BlockKind::Prose | BlockKind::Heading | BlockKind::Table if each.trim_end().contains('\r') => {
                        let is_told = |line: &&str| matches!(shape(line), Shape::Task { .. } | Shape::Table);
                        let tasks = each.split('\r').filter(is_told).count();
                        if tasks > 0 {
                            found.entry((UnreadReason::OldLineEnds, String::new())).or_insert((line + offset, 0)).1 +=
                                tasks;
                        }
                        None
                    }
                    BlockKind::Prose => in_prose(each, &around),
                    BlockKind::Heading => in_heading(each, has_box_heading),
                    BlockKind::Table if is_head && is_board(each) => Some((UnreadReason::Board, String::new())),
                    BlockKind::Table if around.has_row => column.and_then(|column| {
                        let (start, end) = other_status_in(each, column)?;
                        Some((UnreadReason::UnknownStatus, each.get(start..end)?.to_owned()))
                    }),
                    BlockKind::Table
                    | BlockKind::Task
                    | BlockKind::Blank
                    | BlockKind::Fence
                    | BlockKind::FrontMatter
                    | BlockKind::Comment => break,
                };
                if let Some(kind) = unread {
                    found.entry(kind).or_insert((line + offset, 0)).1 += 1;
                }
            }
            line += block.line_ends();
        }
    }
    let problem = |((reason, mark), (line, count))| Problem::LooksLikeTask { line, mark, reason, count };
    found.into_iter().map(problem).collect()
}

/// Which tasks stand in the lines around.
struct Around {
    has_task: bool,
    has_sign: bool,
    has_row: bool,
}

impl Around {
    fn new(blocks: &[Block]) -> Self {
        let has = |place: MarkPlace| blocks.iter().any(|block| block.mark_place() == Some(place));
        let (has_sign, has_row) = (has(MarkPlace::Bare), has(MarkPlace::Cell));
        Self { has_task: has_sign || has(MarkPlace::Brackets), has_sign, has_row }
    }
}

fn in_prose(line: &str, around: &Around) -> Option<(UnreadReason, String)> {
    let (start, length) = other_mark(line.trim_end_matches(['\n', '\r']))?;
    let task = as_task(line, start, start + length)?;
    let (lead, mark, text) = (&task.content.lead, &task.content.mark, &task.content.text);
    let plain = status::plain(mark);
    if lead.ends_with('[') && matches!(plain, "" | "x" | "X" | "-" | "~" | "/") {
        let reason = if lead.ends_with("\\[") {
            UnreadReason::EscapedBox
        } else if !text.trim_start_matches('\\').starts_with(']') {
            UnreadReason::OpenBox
        } else if number_before_box(lead).is_some() {
            UnreadReason::BoxBehindNumber
        } else {
            UnreadReason::OddStart
        };
        return Some((reason, format!("[{mark}]")));
    }
    let is_numbered = around.has_task && task.explicit_id().is_some();
    // "❌ never do this" is a rule for people.
    let is_sign = around.has_sign && !lead.ends_with('[') && !mark.starts_with('❌') && state_of(mark).is_some();
    // "- TODO water the ferns" is one everywhere, and "* TODO water the ferns" a heading of an Org file.
    let is_word = is_bullet_word(mark) && !line.starts_with('*');
    (is_numbered || is_sign || is_word).then(|| (UnreadReason::UnknownMark, mark.clone()))
}

/// A heading that begins with a box; where others do, also one that begins with a status emoji.
fn in_heading(line: &str, has_boxes: bool) -> Option<(UnreadReason, String)> {
    let words = line.trim_start_matches([' ', '\t', '>']).trim_start_matches('#').trim_start();
    let found = ["[ ]", "[x]", "[X]"].into_iter().find(|known| words.starts_with(known));
    let sign = || if has_boxes { status::bullet_mark(words).and_then(|length| words.get(..length)) } else { None };
    Some((UnreadReason::Heading, found.or_else(sign)?.to_owned()))
}

#[cfg(test)]
#[expect(clippy::format_collect, reason = "short texts, built where they are read")]
mod tests {
    use super::*;
    use crate::parse;
    use expect_test::{Expect, expect};

    fn check(text: &str, expected: &Expect) {
        let problems = unread(&parse(text).blocks);
        expected.assert_eq(&problems.iter().map(|problem| format!("{problem}\n")).collect::<String>());
    }

    #[test]
    fn boxes_that_are_none() {
        check(
            "* \\[ ] one\n* \\[ ] two\n\n- 1.1 [x] three\n- [x 1.2 four\nintro:\n  1.3 [ ] five\n\n– [ ] six\n## [x] 7. seven\n",
            &expect![[r#"
                line 1: no task, since its box is escaped with a backslash: write `- [ ] text` (2 lines)
                line 5: no task, since its box isn't closed: write `- [x] text`
                line 10: no task, since it is a heading: write `- [x] text`
            "#]],
        );
    }

    #[test]
    fn signs_and_words_beside_tasks_only() {
        check(
            "- ⏳ 1. Rake\n- 🔄 2. Oil\n- 🔄 3. Mow\n\n- ❌ never mow at noon\n- [API] a label\n- TODO water\n\n- [ ] 4.1 Dig\n- [Drying] 4.2 Paint\n- [API] a label\n",
            &expect![[r#"
                line 10: no task, since `Drying` isn't known as a mark here: write `- [ ] text`
            "#]],
        );
    }

    #[test]
    fn rows_with_another_status() {
        check(
            "| Nr | Work | Status |\n|---|---|---|\n| 1 | Rake | Done |\n| 2 | Oil | Drying |\n| 3 | Mow | |\n| 4 | Dig | Drying |\n",
            &expect![""],
        );
        check("| Name | Status |\n|---|---|\n| Load | 95% |\n", &expect![[""]]);
        let two = "| Nr | Status |\n|---|---|\n| 1 | Done |\n| Id | Status |\n|---|---|\n| 2 | Done |\n";
        check(two, &expect![[""]]);
    }
}
