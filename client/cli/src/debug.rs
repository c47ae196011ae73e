//! `zyflow debug bundle`: what somebody needs who looks for a fault, in one text that can be read before it is sent.
//!
//! It has what the commands below say, the profile, and of this machine's node the configuration, the metrics and the warnings. No key, token or
//! text of a task is asked for. A reason may quote a line of a file, so each is cut where its first quotation begins.

mod journal;
mod node;

use std::fmt::Write as _;
use std::fs::File;
use std::future::Future;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::pin::Pin;

use clap::{Parser, Subcommand};
use serde_json::{Value, json};
use zyflow_commands::options::Format;
use zyflow_sdk::{Code, Failure};

use super::Cli;
use super::context::Context;
use super::render::render;
use super::report::{Output, Report};

/// What is asked: it says how things are, and changes nothing.
const COMMANDS: [&[&str]; 7] = [
    &["status"],
    &["doctor"],
    &["cluster", "status"],
    &["cluster", "upgrade"],
    &["retention", "show"],
    &["checkout", "status"],
    &["agent", "status"],
];

/// The services on this machine, as `journalctl` is told them.
const UNITS: [&[&str]; 2] = [&["-u", "zyflowd"], &["--user", "-u", "zyflow-agent-*"]];

#[derive(Debug, Subcommand)]
pub(super) enum DebugCommand {
    /// Write what a maintainer needs to find a fault into a text file. It is sent nowhere.
    Bundle {
        /// The file; it must not exist yet [default: zyflow-debug-TIME.txt].
        file: Option<PathBuf>,
        /// Configuration of a node on this machine, to add it without its secrets, and that node's metrics [default: that of the service].
        #[arg(long, value_name = "FILE")]
        config: Vec<PathBuf>,
        /// File with a token for the metrics, if the node sets `http.require_token`.
        #[arg(long, value_name = "FILE")]
        token_file: Option<PathBuf>,
    },
}

pub(super) async fn run(context: &Context, command: DebugCommand) -> Result<Report, Failure> {
    let DebugCommand::Bundle { file, config: mut configs, token_file } = command;
    let token = token_file.map(|path| {
        let failed = |error| Failure::new(Code::File, format!("cannot read {}: {error}", path.display()));
        std::fs::read_to_string(&path).map_err(failed)
    });
    let token = token.transpose()?;
    if configs.is_empty() {
        configs.push(Path::new(zyflow_admin::service::FOLDER).join("zyflowd.toml"));
    }
    let now = jiff::Timestamp::now();
    let file = file.unwrap_or_else(|| format!("zyflow-debug-{}.txt", now.strftime("%Y%m%d-%H%M%S")).into());
    let failed = |error: std::io::Error| Failure::new(Code::File, format!("cannot write {}: {error}", file.display()));
    // Before anything is asked: a name that is taken is told at once.
    let mut to = File::create_new(&file).map_err(failed)?;
    let mut text = format!("zyflow {}, {}, {now}\n", env!("CARGO_PKG_VERSION"), std::env::consts::OS);
    let mut add = |title: &str, section: &str| {
        // Writing to a string can't fail.
        let _ = writeln!(text, "\n== {title}\n{}", section.trim_end());
    };
    for words in COMMANDS {
        add(&format!("zyflow {}", words.join(" ")), &said(context, words).await);
    }
    if let Ok(profile) = context.profile() {
        add("profile", &format!("cluster {}, endpoints {}", profile.cluster, profile.endpoints.join(", ")));
    }
    for path in &configs {
        let title = format!("configuration {}", path.display());
        match node::Config::load(path) {
            Ok(config) => {
                add(&title, &config.without_secrets());
                add("metrics", &config.metrics(token.as_deref(), context.within()).await.unwrap_or_else(|why| why));
            }
            Err(why) => add(&title, &why),
        }
    }
    for unit in UNITS {
        add(&format!("journalctl {}", unit.join(" ")), &journal::warnings(unit));
    }
    to.write_all(text.as_bytes()).and_then(|()| to.sync_all()).map_err(failed)?;
    let note = "Read it before you send it to anybody: it names machines, people, projects and files. It has no keys and no text of a task.";
    let item = json!({ "file": file.display().to_string(), "bytes": text.len(), "note": note });
    Ok(Output::One { item, revision: None }.into())
}

/// What a command says to people, its failure included, without quotations.
async fn said(context: &Context, words: &[&str]) -> String {
    let cli = match Cli::try_parse_from(std::iter::once("zyflow").chain(words.iter().copied())) {
        Ok(cli) => cli,
        Err(error) => return error.to_string(),
    };
    // One command within another has a size that is known only on the heap.
    let done: Pin<Box<dyn Future<Output = Result<Report, Failure>> + '_>> =
        Box::pin(super::command(context, cli.command));
    let (mut output, failure) = match done.await {
        Ok(report) => (report.output, report.failure),
        Err(failure) => (Output::Nothing, Some(failure)),
    };
    // Value by value, so that a quotation costs no other cell of its row.
    match &mut output {
        Output::Nothing => {}
        Output::Text { text, .. } => *text = until_quotation(&String::from_utf8_lossy(text)).into_bytes(),
        Output::List { items, .. } => items.iter_mut().for_each(cut_quotations),
        Output::One { item, .. } => cut_quotations(item),
    }
    let mut text = String::from_utf8_lossy(&render(&output, Format::Table)).into_owned();
    if let Some(failure) = failure {
        let _ = write!(text, "{}: {}", failure.code.as_str(), until_quotation(&failure.message));
    }
    text
}

/// A text up to its first backtick or quotation mark. Where a quotation ends can't be known: it may hold such marks itself, and be cut short.
fn until_quotation(text: &str) -> String {
    text.split_once(['`', '"']).map_or_else(|| text.to_owned(), |(before, _)| format!("{before}[...]"))
}

/// The same for every text in a value.
fn cut_quotations(value: &mut Value) {
    match value {
        Value::String(text) => *text = until_quotation(text),
        Value::Array(items) => items.iter_mut().for_each(cut_quotations),
        Value::Object(members) => members.values_mut().for_each(cut_quotations),
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_of_a_quotation_is_left_whatever_it_holds() {
        for quoted in ["`secret` isn't read", "`use `secret` here`", "`a`secret", "\"a\\\" secret\"", "`a\nsecret`"] {
            assert_eq!(until_quotation(&format!("line 3 isn't read: {quoted}")), "line 3 isn't read: [...]");
        }
    }

    #[test]
    fn every_command_that_is_asked_exists() {
        for words in COMMANDS {
            let parsed = Cli::try_parse_from(std::iter::once("zyflow").chain(words.iter().copied()));
            assert!(parsed.is_ok(), "{words:?}");
        }
    }
}
