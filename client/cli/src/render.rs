//! One renderer: a table for people, JSON for programs, JSON lines for pipes.
//!
//! A list is `{"revision": R, "items": [...]}` in JSON (a bare array where it is true at no revision), an item a line in JSON
//! lines. One thing is an object, with its revision as a member. A table shows chosen columns, cut to one line each, in the words of [`wording`].

pub(super) mod wording;

use std::fmt::Write;

use serde_json::{Value, json};
use unicode_width::UnicodeWidthStr;
use zyflow_commands::options::Format;
use zyflow_machine::id::Revision;

use super::report::Output;

/// Widest cell of a table but for the last column, in characters.
const CELL_CHARS_MAX: usize = 60;

/// What goes to stdout, line ends included.
pub(super) fn render(output: &Output, format: Format) -> Vec<u8> {
    match (output, format) {
        (Output::Nothing, _) => Vec::new(),
        (Output::Text { text, .. }, Format::Table) => text.clone(),
        (Output::Text { value, .. }, Format::Json | Format::Jsonl) => line(value),
        (Output::List { columns, items, revision }, Format::Table) => list(columns, items, *revision).into_bytes(),
        (Output::List { items, revision, .. }, Format::Json) => match revision {
            Some(revision) => line(&json!({ "revision": revision.0, "items": items })),
            None => line(&json!(items)),
        },
        (Output::List { items, .. }, Format::Jsonl) => items.iter().flat_map(line).collect(),
        (Output::One { item, revision }, Format::Table) => fields(item, *revision).into_bytes(),
        (Output::One { item, revision }, Format::Json | Format::Jsonl) => line(&with_revision(item, *revision)),
    }
}

fn line(value: &Value) -> Vec<u8> {
    format!("{value}\n").into_bytes()
}

fn with_revision(item: &Value, revision: Option<Revision>) -> Value {
    let mut item = item.clone();
    if let (Some(members), Some(revision)) = (item.as_object_mut(), revision) {
        members.insert("revision".to_owned(), revision.0.into());
    }
    item
}

/// Chosen members of things, a line each.
pub(super) fn list(columns: &[&str], items: &[Value], revision: Option<Revision>) -> String {
    let header: Vec<String> = columns.iter().map(|column| wording::label(column)).collect();
    let cells = |item: &Value| columns.iter().map(|column| wording::value(column, &item[*column])).collect();
    table(&header, items.iter().map(cells).collect(), revision)
}

/// Rows below the names of their columns. All but the last column are cut.
pub(super) fn table(header: &[String], items: Vec<Vec<String>>, revision: Option<Revision>) -> String {
    let (last, count) = (header.len().saturating_sub(1), items.len());
    let mut rows = vec![header.iter().map(|name| name.to_uppercase()).collect()];
    rows.extend(items);
    for row in &mut rows {
        row.iter_mut().take(last).for_each(|cell| *cell = cut(cell));
    }
    let width = |column: usize| rows.iter().map(|row: &Vec<String>| row[column].width()).max().unwrap_or(0);
    let widths: Vec<usize> = (0..last).map(width).collect();
    let mut out: String = rows.iter().map(|row| line_of(row, &widths)).collect();
    if let Some(revision) = revision {
        // Writing to a string can't fail.
        let _ = writeln!(out, "({count} at revision {revision})");
    }
    out
}

/// Cells side by side. Those without a width, as the last one, are as long as they are: a text may be longer than any width that Rust pads to.
pub(super) fn line_of(cells: &[String], widths: &[usize]) -> String {
    let mut line = String::new();
    for (at, cell) in cells.iter().enumerate() {
        line.push_str(cell);
        if let Some(width) = widths.get(at) {
            line.extend(std::iter::repeat_n(' ', (width + 2).saturating_sub(cell.width()).max(2)));
        }
    }
    format!("{}\n", line.trim_end())
}

pub(super) fn fields(item: &Value, revision: Option<Revision>) -> String {
    let item = with_revision(item, revision);
    let Some(members) = item.as_object() else { return format!("{}\n", cell(&item)) };
    let cells = members.iter().map(|(name, value)| [wording::label(name), wording::value(name, value)]);
    // Fields without a value are left out.
    let cells: Vec<[String; 2]> = cells.filter(|[_, cell]| !cell.trim().is_empty()).collect();
    let width = cells.iter().map(|[name, _]| name.width()).max().unwrap_or(0);
    cells.iter().map(|cells| line_of(cells, &[width])).collect()
}

/// One value on one line.
pub(super) fn cell(value: &Value) -> String {
    let text = match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        Value::Array(items) => items.iter().map(cell).collect::<Vec<_>>().join(", "),
        Value::Object(members) => wording::members(members),
        Value::Bool(is_so) => if *is_so { "yes" } else { "no" }.to_owned(),
        Value::Number(number) => number.to_string(),
    };
    // A terminal must not be steered by the text of a task.
    text.chars().map(|c| if c.is_control() { ' ' } else { c }).collect()
}

/// What a terminal shows as it is: whatever would steer it is shown as a sign. A file or a program gets every byte.
pub(super) fn without_escapes(rendered: Vec<u8>) -> Vec<u8> {
    let steers = |c: char| c.is_control() && !matches!(c, '\n' | '\t');
    match str::from_utf8(&rendered) {
        Ok(text) if text.contains(steers) => {
            // U+2400 and on are the pictures of the first control characters.
            let picture =
                |c: char| char::from_u32(0x2400 + u32::from(c)).filter(|_| u32::from(c) < 0x20).unwrap_or('\u{fffd}');
            let line = |line: &str| line.chars().map(|c| if steers(c) { picture(c) } else { c }).collect::<String>();
            text.split("\r\n").map(line).collect::<Vec<_>>().join("\r\n").into_bytes()
        }
        Ok(_) | Err(_) => rendered,
    }
}

fn cut(text: &str) -> String {
    if text.chars().count() <= CELL_CHARS_MAX {
        return text.to_owned();
    }
    text.chars().take(CELL_CHARS_MAX - 1).chain(['…']).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use expect_test::{Expect, expect};

    fn list() -> Output {
        let items = vec![
            json!({ "id": "12.3", "status": "todo", "labels": ["a", "b"], "title": "Write it", "hidden": 1 }),
            json!({ "id": "7.1", "status": "in-progress", "labels": [], "title": "two\u{1b}[31m\nlines", "due": null }),
        ];
        Output::List { columns: &["id", "status", "labels", "title"], items, revision: Some(Revision(40)) }
    }

    fn check(output: &Output, format: Format, expected: &Expect) {
        expected.assert_eq(&String::from_utf8(render(output, format)).unwrap());
    }

    #[test]
    fn lists() {
        check(
            &list(),
            Format::Table,
            &expect![[r"
            ID    STATUS       LABELS  TITLE
            12.3  todo         a, b    Write it
            7.1   in-progress          two [31m lines
            (2 at revision 40)
        "]],
        );
        check(
            &list(),
            Format::Json,
            &expect![[r#"
            {"items":[{"hidden":1,"id":"12.3","labels":["a","b"],"status":"todo","title":"Write it"},{"due":null,"id":"7.1","labels":[],"status":"in-progress","title":"two\u001b[31m\nlines"}],"revision":40}
        "#]],
        );
        check(
            &list(),
            Format::Jsonl,
            &expect![[r#"
            {"hidden":1,"id":"12.3","labels":["a","b"],"status":"todo","title":"Write it"}
            {"due":null,"id":"7.1","labels":[],"status":"in-progress","title":"two\u001b[31m\nlines"}
        "#]],
        );
        let bare = Output::List { columns: &["id"], items: vec![], revision: None };
        check(
            &bare,
            Format::Json,
            &expect![[r"
            []
        "]],
        );
    }

    #[test]
    fn one_thing() {
        let one = Output::One { item: json!({ "id": "12.3", "mark": " ", "note": null }), revision: Some(Revision(7)) };
        check(
            &one,
            Format::Table,
            &expect![[r"
            id        12.3
            revision  7
        "]],
        );
        check(
            &one,
            Format::Json,
            &expect![[r#"
            {"id":"12.3","mark":" ","note":null,"revision":7}
        "#]],
        );
    }

    #[test]
    fn people_read_no_json_and_no_names_of_fields() {
        let item = json!({
            "is_same": true,
            "took_ms": 12,
            "types": { "inserted": 4, "task-set": 2 },
            "transitions": { "done": ["todo", "review"], "todo": ["done"] },
            "empty": {},
        });
        let list =
            Output::List { columns: &["took_ms", "is_same", "types"], items: vec![item.clone()], revision: None };
        check(
            &Output::One { item, revision: None },
            Format::Table,
            &expect![[r"
                same         yes
                took         12 ms
                transitions  done: todo, review; todo: done
                types        inserted: 4; task-set: 2
            "]],
        );
        check(
            &list,
            Format::Table,
            &expect![[r"
                TOOK   SAME  TYPES
                12 ms  yes   inserted: 4; task-set: 2
            "]],
        );
    }

    #[test]
    fn a_terminal_is_not_steered_by_a_text() {
        let shown = without_escapes(b"- [ ] a \x1b[2Jb\x7f\r\n".to_vec());
        assert_eq!(String::from_utf8(shown).unwrap(), "- [ ] a \u{241b}[2Jb\u{fffd}\r\n");
    }

    #[test]
    fn text_is_printed_as_it_is() {
        let text = Output::Text { text: b"- [ ] a\r\n".to_vec(), value: json!({ "text": "- [ ] a\r\n" }) };
        check(&text, Format::Table, &expect!["- [ ] a\r\n"]);
        check(
            &text,
            Format::Json,
            &expect![[r#"
            {"text":"- [ ] a\r\n"}
        "#]],
        );
        assert!(render(&Output::Nothing, Format::Json).is_empty());
    }

    #[test]
    fn a_text_of_any_length_is_shown() {
        // A width above 65,535 is none that Rust's formatting takes.
        let long = "x".repeat(70_000);
        let items = vec![json!({ "id": "1", "title": long }), json!({ "id": "2", "title": "short" })];
        let shown = |items: &[Value], columns: &'static [&'static str]| {
            let output = Output::List { columns, items: items.to_vec(), revision: None };
            String::from_utf8(render(&output, Format::Table)).unwrap()
        };
        assert_eq!(shown(&items, &["id", "title"]), format!("ID  TITLE\n1   {long}\n2   short\n"));
        assert!(
            shown(&items, &["title", "id"])
                .ends_with("short                                                         2\n")
        );
        let header = table(&[long.clone(), long.clone()], Vec::new(), None);
        assert_eq!(header.trim_end().chars().count(), CELL_CHARS_MAX + 2 + long.len());
        let one = Output::One { item: json!({ "note": long }), revision: None };
        assert!(String::from_utf8(render(&one, Format::Table)).unwrap().contains(&format!("note  {long}\n")));
    }

    #[test]
    fn long_cells_are_cut_but_for_the_last() {
        let long = "x".repeat(100);
        let items = vec![json!({ "a": long, "b": long })];
        let output = Output::List { columns: &["a", "b"], items, revision: None };
        let text = String::from_utf8(render(&output, Format::Table)).unwrap();
        assert!(text.contains(&format!("{}…  {long}", "x".repeat(59))), "{text}");
    }

    #[test]
    fn wide_characters_take_two_columns() {
        let rows = ["로그인", "🚀", "abc"].map(|cell| vec![cell.to_owned(), "x".to_owned()]);
        let rendered = table(&["a".to_owned(), "b".to_owned()], rows.into(), None);
        assert_eq!(rendered, "A       B\n로그인  x\n🚀      x\nabc     x\n");
    }
}
