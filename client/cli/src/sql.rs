//! `zyflow sql`: ask the state in SQL; what a script writes is one command.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{IsTerminal, Read};
use std::path::{Path, PathBuf};

use clap::Args;
use serde_json::{Map, Value, json};
use zyflow_admin::export::export;
use zyflow_api::convert::body_of;
use zyflow_api::v1::{self, sql_value};
use zyflow_commands::options::Format;
use zyflow_machine::command::{BlockOp, Body};
use zyflow_machine::id::{RecordId, Revision};
use zyflow_sdk::{ClientError, Code, Failure};

use super::context::Context;
use super::render::{self, wording::count};
use super::report::{Output, Report};

/// Most bytes of a script: nobody writes more by hand. A longer one is refused whole, as the first part alone could mean something else.
const SCRIPT_BYTES_MAX: u64 = 1 << 20;

#[derive(Debug, Args)]
pub(super) struct SqlArgs {
    /// One or more SQL statements [default: read from --file or standard input].
    query: Option<String>,
    /// Read the statements from this file.
    #[arg(long, value_name = "FILE", conflicts_with = "query")]
    file: Option<PathBuf>,
    /// Show at most this many rows per statement.
    #[arg(long, value_name = "N", default_value_t = 1_000)]
    rows: u32,
    /// Instead, export all views as tables into this new SQLite file.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["query", "file", "rows"])]
    export: Option<PathBuf>,
}

pub(super) async fn run(context: &Context, args: SqlArgs) -> Result<Report, Failure> {
    if let Some(file) = &args.export {
        return Box::pin(write_file(context, file)).await;
    }
    let script = script(&args)?;
    let client = context.client()?;
    let request = v1::SqlRequest {
        consistency: Some(context.global.consistency.into()),
        at: context.at.map(|revision| revision.0),
        script,
        rows_max: args.rows,
        millis_max: u32::try_from(context.within().as_millis()).unwrap_or(u32::MAX),
        moment: None,
    };
    let response = client.sql(request, context.within()).await?;
    let revision = Revision(response.revision);
    let results: Vec<Table> = response.results.into_iter().map(Table::new).collect();
    let written = match response.command {
        None => None,
        Some(command) => {
            let body = body_of(command).map_err(|error| ClientError::convert("the node", &error))?;
            let counts = Counts::of(&body);
            let (revision, created) = context.propose(&client, body, "what the script writes").await?;
            Some(Written { counts, revision, created })
        }
    };
    Ok(shown(context.global.output, &results, revision, written.as_ref()).into())
}

async fn write_file(context: &Context, file: &Path) -> Result<Report, Failure> {
    let folder = file.parent().filter(|folder| !folder.as_os_str().is_empty());
    if let Some(folder) = folder.filter(|folder| !folder.is_dir()) {
        let message = format!("the folder {} doesn't exist: create it, or write to another one", folder.display());
        return Err(Failure::new(Code::File, message));
    }
    let client = context.client()?;
    let at = |revision: Revision| v1::Moment { moment: Some(v1::moment::Moment::Revision(revision.0)) };
    let asked = (context.global.consistency, context.at.map(at));
    let exported = export(&client, asked, file, context.within()).await?;
    let item = json!({
        "file": file.display().to_string(),
        "revision": exported.revision.0,
        "rows": exported.rows,
    });
    Ok(Output::One { item, revision: Some(exported.revision) }.into())
}

fn script(args: &SqlArgs) -> Result<String, Failure> {
    let failed =
        |what: &str, error: &std::io::Error| Failure::new(Code::File, format!("{what} can't be read: {error}"));
    match (&args.query, &args.file) {
        (Some(query), _) => Ok(query.clone()),
        (None, Some(file)) => whole(
            std::fs::File::open(file).and_then(read).map_err(|error| failed(&file.display().to_string(), &error))?,
        ),
        (None, None) if std::io::stdin().is_terminal() => Err(Failure::new(
            Code::Usage,
            "there is no query: give it as an argument, in a file with --file, or on standard input",
        )),
        (None, None) => whole(read(std::io::stdin().lock()).map_err(|error| failed("stdin", &error))?),
    }
}

/// Stops one byte past the limit.
fn read(source: impl Read) -> std::io::Result<String> {
    std::io::read_to_string(source.take(SCRIPT_BYTES_MAX + 1))
}

fn whole(script: String) -> Result<String, Failure> {
    let is_whole = u64::try_from(script.len()).is_ok_and(|bytes| bytes <= SCRIPT_BYTES_MAX);
    let message = || format!("the script is longer than {SCRIPT_BYTES_MAX} bytes, so nothing of it was run: split it");
    if is_whole { Ok(script) } else { Err(Failure::new(Code::Usage, message())) }
}

/// What one statement answered, with a name for each column that no other has.
struct Table {
    columns: Vec<String>,
    items: Vec<Value>,
    is_cut: bool,
}

impl Table {
    fn new(rows: v1::SqlRows) -> Self {
        let mut seen: BTreeMap<String, usize> = BTreeMap::new();
        let unique = |name: String| {
            let times = seen.entry(name.clone()).or_default();
            *times += 1;
            if *times == 1 { name } else { format!("{name}:{times}") }
        };
        let columns: Vec<String> = rows.columns.into_iter().map(unique).collect();
        let item = |row: v1::SqlRow| {
            let values = row.values.into_iter().map(value);
            Value::Object(columns.iter().cloned().zip(values).collect::<Map<_, _>>())
        };
        let items = rows.rows.into_iter().map(item).collect();
        Self { columns, items, is_cut: rows.cut }
    }
}

fn value(value: v1::SqlValue) -> Value {
    match value.value {
        None | Some(sql_value::Value::Null(_)) => Value::Null,
        Some(sql_value::Value::Integer(number)) => number.into(),
        Some(sql_value::Value::Real(number)) => number.into(),
        Some(sql_value::Value::Text(text)) => text.into(),
        Some(sql_value::Value::Blob(bytes)) => hex::encode(&bytes).into(),
    }
}

/// What a script wrote.
struct Written {
    counts: Counts,
    revision: Revision,
    created: Vec<RecordId>,
}

/// How much a command changes.
#[derive(Default)]
struct Counts {
    changed: BTreeSet<RecordId>,
    deleted: BTreeSet<RecordId>,
    added: u64,
    comments: u64,
}

impl Counts {
    fn of(body: &Body) -> Self {
        let mut counts = Self::default();
        counts.add(body);
        counts
    }

    fn add(&mut self, body: &Body) {
        // SQL writes nothing else; other operations of an edit set fields of new tasks.
        if let Body::Group { bodies } = body {
            for body in bodies {
                self.add(body);
            }
        } else if let Body::SetTask { task, .. } = body {
            self.changed.insert(*task);
        } else if let Body::Comment { .. } = body {
            self.comments += 1;
        } else if let Body::Edit { ops, .. } = body {
            for op in ops {
                if let BlockOp::Insert { .. } = op {
                    self.added += 1;
                } else if let BlockOp::SetText { block, .. } = op {
                    self.changed.insert(*block);
                } else if let BlockOp::Delete { block } = op {
                    self.deleted.insert(*block);
                }
            }
        }
    }

    /// `2 tasks changed, 1 comment added`.
    fn line(&self) -> String {
        let number = |ids: &BTreeSet<RecordId>| u64::try_from(ids.len()).unwrap_or(u64::MAX);
        let all = [
            (number(&self.changed), "task", "changed"),
            (self.added, "task", "added"),
            (number(&self.deleted), "task", "deleted"),
            (self.comments, "comment", "added"),
        ];
        let told = all.into_iter().filter(|(number, ..)| *number > 0);
        told.map(|(number, thing, done)| format!("{} {done}", count(number, thing))).collect::<Vec<_>>().join(", ")
    }
}

fn shown(format: Format, results: &[Table], revision: Revision, written: Option<&Written>) -> Output {
    if format == Format::Jsonl {
        let items = results.iter().flat_map(|table| table.items.iter().cloned()).collect();
        return Output::List { columns: &[], items, revision: Some(revision) };
    }
    let mut text = String::new();
    for table in results {
        let header: Vec<String> = table.columns.iter().map(|column| column.replace('_', " ")).collect();
        let cells = |item: &Value| table.columns.iter().map(|column| render::cell(&item[column])).collect();
        text.push_str(&render::table(&header, table.items.iter().map(cells).collect(), Some(revision)));
        if table.is_cut {
            text.push_str("(there are more: --rows N shows them)\n");
        }
    }
    if let Some(Written { counts, revision, created }) = written {
        let ids: Vec<String> = created.iter().map(ToString::to_string).collect();
        let new = if ids.is_empty() { String::new() } else { format!(": new {}", ids.join(", ")) };
        text.extend([&counts.line(), ", at revision ", &revision.to_string(), &new, "\n"]);
    } else if results.is_empty() {
        text.push_str("nothing was written: no row matched, or all had these values already\n");
    }
    let tables: Vec<Value> = results
        .iter()
        .map(|table| json!({ "columns": table.columns, "items": table.items, "cut": table.is_cut }))
        .collect();
    let written = written.map(|Written { revision, created, .. }| {
        let created: Vec<String> = created.iter().map(ToString::to_string).collect();
        json!({ "revision": revision.0, "created": created })
    });
    let value = json!({ "revision": revision.0, "results": tables, "written": written });
    Output::Text { text: text.into_bytes(), value }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zyflow_machine::command::EditMode;

    #[test]
    fn a_script_that_is_too_long_is_refused_whole() {
        let most = usize::try_from(SCRIPT_BYTES_MAX).unwrap_or(usize::MAX);
        assert!(whole("x".repeat(most)).is_ok());
        let refused = whole("x".repeat(most + 1)).expect_err("one byte too many");
        assert_eq!(refused.code, Code::Usage);
    }

    #[test]
    fn a_write_is_told_with_what_it_changed() {
        let [one, two] = [1, 2].map(RecordId::from_u64);
        let set = |task| Body::SetTask { task, expected: None, fields: Vec::new(), mark: None };
        let comment = Body::Comment { task: one, text: "hello".to_owned() };
        let ops = vec![BlockOp::Delete { block: RecordId::from_u64(3) }];
        let edit = Body::Edit { change: one, base: Revision(1), mode: EditMode::Merge, ops, conflicts: Vec::new() };
        let counts = Counts::of(&Body::Group { bodies: vec![set(one), set(two), set(one), edit, comment] });
        assert_eq!(counts.line(), "2 tasks changed, 1 task deleted, 1 comment added");
        let told = |results: &[Table], written: Option<&Written>| {
            let Output::Text { text, .. } = shown(Format::Table, results, Revision(7), written) else {
                panic!("no text")
            };
            String::from_utf8(text).unwrap()
        };
        let written = Written { counts: Counts::of(&set(one)), revision: Revision(245), created: Vec::new() };
        assert_eq!(told(&[], Some(&written)), "1 task changed, at revision 245\n");
        assert!(told(&[], None).starts_with("nothing was written"));
        let answer = Table { columns: vec!["n".to_owned()], items: Vec::new(), is_cut: false };
        assert_eq!(told(&[answer], None), "N\n(0 at revision 7)\n");
    }

    #[test]
    fn columns_of_one_name_are_told_apart() {
        let number = |number| v1::SqlValue { value: Some(sql_value::Value::Integer(number)) };
        let rows = vec![v1::SqlRow { values: vec![number(1), number(2)] }];
        let table = Table::new(v1::SqlRows { columns: vec!["n".to_owned(), "n".to_owned()], rows, cut: false });
        assert_eq!(table.columns, ["n", "n:2"]);
        assert_eq!(table.items, [json!({ "n": 1, "n:2": 2 })]);
    }
}
