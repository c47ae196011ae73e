//! The output of a command.

use serde_json::Value;
use zyflow_machine::id::Revision;
use zyflow_sdk::Failure;

/// A result, and a failure where there is one in spite of it (`verify` shows all nodes and fails if they differ).
#[derive(Debug)]
pub struct Report {
    /// For stdout.
    pub output: Output,
    /// For stderr and the exit code.
    pub failure: Option<Failure>,
}

/// What is printed.
#[derive(Debug)]
pub enum Output {
    /// Nothing.
    Nothing,
    /// Exactly these bytes, where people read; the value, where programs do.
    Text {
        /// For people.
        text: Vec<u8>,
        /// For programs.
        value: Value,
    },
    /// Several things of a kind.
    List {
        /// Fields of the things that a table shows, in order.
        columns: &'static [&'static str],
        /// JSON objects.
        items: Vec<Value>,
        /// What it is true at.
        revision: Option<Revision>,
    },
    /// One thing.
    One {
        /// A JSON object.
        item: Value,
        /// What it is true at.
        revision: Option<Revision>,
    },
}

impl From<Output> for Report {
    fn from(output: Output) -> Self {
        Self { output, failure: None }
    }
}
